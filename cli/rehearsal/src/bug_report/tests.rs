use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use windlass_engine::journal::JournalReader;
use windlass_engine::{Event, Record};

use super::pseudonyms::Pseudonyms;
use super::strings::strings_in;
use super::{BugReport, ReplayCheck, ReportSource, compose};

fn corpus() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/histories")
}

fn runs_in(dir: &Path) -> Vec<Vec<Record>> {
    let reader = JournalReader::open(dir).expect("it is a journal");
    let mut runs = Vec::new();
    for head in reader.runs().runs {
        let records: Result<_, _> = reader.records_of(head.run).collect();
        runs.push(records.expect("it decodes"));
    }
    runs
}

/// A recorded run, with some of its text changed.
fn recorded(name: &str, changes: &[(&str, &str)]) -> Vec<Record> {
    let mut records = runs_in(&corpus().join(name)).remove(0);
    for record in &mut records {
        let mut text = json!(record.event).to_string();
        for (old, new) in changes {
            text = text.replace(old, new);
        }
        record.event = serde_json::from_str(&text).expect("it is an event");
    }
    records
}

fn report(records: &[Record], named: &[String]) -> BugReport {
    let source = ReportSource {
        run: records[0].run,
        records,
        is_cut_short: false,
        layout: Err("this is a test"),
        named,
    };
    compose(&source).expect("it makes a report").0
}

fn replaced(events: &[Value]) -> Value {
    let pseudonyms = Pseudonyms::of(events, &strings_in(events), &[]);
    events.iter().map(|it| pseudonyms.event(it)).collect()
}

/// Catches: a stored word that is not in the list; an id or an order that a workflow derives.
#[tokio::test]
async fn recorded_histories_replay_without_their_names() {
    let mut count = 0;
    for entry in std::fs::read_dir(corpus()).expect("the corpus is there") {
        let dir = entry.expect("it can be listed").path();
        if !dir.is_dir() {
            continue;
        }
        for records in runs_in(&dir) {
            let report = report(&records, &[]);
            assert_eq!(report.replay, ReplayCheck::Replays, "{}", dir.display());
            let text = serde_json::to_string(&report).expect("it is JSON");
            let run = records[0].run.to_string();
            for name in ["harbour", "shop", "ana@", "example.com", "172.18.", &run] {
                assert!(!text.contains(name), "{}: {name}", dir.display());
            }
            count += 1;
        }
    }
    assert!(count > 50, "{count}");
}

const PLANTED: [&str; 9] = [
    "zebrabank",
    "Müller",
    "銀行",
    "10.77.3.41",
    "10-77-3-42",
    "fd77:1:2::41",
    "52:54:00:12:34:56",
    "4929 1234 5678 9012",
    "shell.com",
];

/// Adds the names to each string, and as a key to each object.
fn plant(value: &mut Value, names: &str) {
    match value {
        Value::String(text) => *text = format!("{text}, {names}"),
        Value::Array(items) => {
            for item in items {
                plant(item, names);
            }
        }
        Value::Object(fields) => {
            for field in fields.values_mut() {
                plant(field, names);
            }
            fields.insert(names.to_owned(), Value::Null);
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[tokio::test]
async fn names_planted_in_all_fields_are_gone() {
    let records = recorded("eus-update-r2-overrides", &[]);
    let mut events: Vec<Value> = records.iter().map(|it| json!(it.event)).collect();
    for event in &mut events {
        plant(event, &PLANTED.join(", "));
    }
    // Texts that no workflow reads can have them in a whole report, and so can a layout.
    let changes = ["summary", "site", "text", "by", "build"].map(|field| format!(r#""{field}":""#));
    let planted = changes.clone().map(|start| start + &PLANTED.join(", ") + ", ");
    let changes: Vec<_> =
        changes.iter().zip(&planted).map(|(old, new)| (old.as_str(), new.as_str())).collect();
    let source = ReportSource {
        run: records[0].run,
        records: &recorded("eus-update-r2-overrides", &changes),
        is_cut_short: false,
        layout: Ok(json!({ "objects": events })),
        named: &[],
    };
    let (whole, legend) = compose(&source).expect("it makes a report");
    let text = json!([whole, replaced(&events)]).to_string();
    for name in PLANTED {
        assert!(!text.contains(name), "{name}");
        assert!(legend.values().any(|word| word == name), "{name}");
    }
}

#[test]
fn texts_keep_their_form() {
    let check = |text: &str, expect: &str| assert_eq!(replaced(&[json!(text)])[0], expect);
    check("release-pool-zebra of pool zebra", "release-pool-x0001 of pool x0001");
    check("tcp:[10.0.0.10]:6643, 10.0.0.9/24", "tcp:[240.0.0.2]:6643, 240.0.0.1/24");
    check("[fd00::7]:443", "[2001:db8::1]:443");
    check("ip-10-0-3-4", "ip-x0001");
    check("https://api.next.co.uk:6443", "https://api.x0001.example:6443");
    check("read /home/mark/config", "read /x0001/config");
    check("ask will.green@redhat.com", "ask x0001");
    check("account 4711007", "account 10001");
    check("since 2026-03-01 11:54:05Z", "since 2026-03-01 11:54:05Z");
    check("abcdef012345 of abcdef0123456789", "900000010000 of 9000000100000000");
    check(
        "ae50443d631baec00e651313ab41ff30 ends in ab41ff30",
        "90000002000000000000000090000002 ends in 90000002",
    );
    let public = "4.16.21 → 4.18.5 at 2026-03-01T11:54:00Z for 1h30m, 16Gi of quay.io/openshift";
    check(public, public);
}

#[test]
fn people_and_their_texts_go_although_their_words_are_public() {
    let events = [
        json!({"GateRejected": {"by": "mark", "reason": "the vendor is down"}}),
        json!({"NoteAdded": {"by": "mark", "text": "keep this secret"}}),
        json!({"RunFailed": {"error": "risk-engine/a: the vendor is down"}}),
        json!({"namespace": "risk-engine"}),
        json!({"SignalReceived": {"by": "mark", "payload": {"username": "mark"}}}),
    ];
    let expect = json!([
        {"GateRejected": {"by": "x0002", "reason": "x0001"}},
        {"NoteAdded": {"by": "x0002", "text": "x0003"}},
        {"RunFailed": {"error": "x0004/a: x0001"}},
        {"namespace": "x0004"},
        {"SignalReceived": {"by": "x0002", "payload": {"username": "x0002"}}},
    ]);
    assert_eq!(replaced(&events), expect);
}

#[test]
fn names_keep_their_order_among_public_ones() {
    let names = [
        "acme", "infra", "infrared", "master", "quant", "quant-2", "quants", "worker", "workerz",
        "zebra",
    ];
    let backwards: Vec<_> = names.iter().rev().collect();
    let after = replaced(&[json!({ "pools": backwards })]);
    let pools = after[0]["pools"].as_array().expect("it is a list");
    assert!(pools.is_sorted_by(|a, b| a.as_str() > b.as_str()), "{after}");
}

/// Catches: a name is sorted among the fields of other objects, which gives its start away.
#[test]
fn a_pseudonym_is_ordered_only_among_its_kind() {
    let after = replaced(&[
        json!({"output": {"acme": 1, "master": 3}}),
        json!({"output": {"acknowledged": 1, "added": 1}}),
    ]);
    assert_eq!(after[0], json!({"output": {"ax0001": 1, "master": 3}}));
}

/// So no guess at a name can be checked against the report.
#[tokio::test]
async fn other_names_give_the_same_report() {
    let with = |pool| json!(report(&recorded("eus-update-r1-calm", &[("infra", pool)]), &[]));
    let one = with("acme");
    assert_eq!(one["replay"], "replays");
    assert_eq!(one, with("goldfinch"));
}

#[tokio::test]
async fn a_report_says_why_it_does_not_replay() {
    let mut records = recorded("eus-update-r1-calm", &[]);
    let without_pool = report(&records, &["infra".to_owned()]);
    assert_eq!(without_pool.replay, ReplayCheck::Replays);
    assert!(!json!(without_pool).to_string().contains("pool infra"));
    let without_step = report(&records, &["preflight".to_owned()]);
    assert_eq!(without_step.replay, ReplayCheck::BrokenByReplacement);
    for record in &mut records {
        if let Event::ActivityScheduled { activity, .. } = &mut record.event {
            activity.push_str("-again");
        }
    }
    assert_eq!(report(&records, &[]).replay, ReplayCheck::RunDeviates);
}

#[test]
fn a_label_of_public_words_is_replaced() {
    let labelled = |app: &str| json!({"labels": {"app": app}, "matchLabels": {"app": app}});
    let events = [labelled("secret-merge-project")];
    assert_eq!(replaced(&events), json!([labelled("x0001")]));
}
