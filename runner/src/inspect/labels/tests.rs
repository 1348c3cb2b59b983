use serde_json::json;
use windlass_engine::{Event, Record, RunEnd, RunId, Timestamp};
use windlass_history::run::labels::begin;

use super::*;

fn record(number: u8, seq: u64, event: Event) -> Record {
    Record {
        global: seq,
        run: RunId::from_bytes([number; 16]),
        seq,
        at: Timestamp::from_micros(number.into()),
        event,
    }
}

fn started(number: u8, cluster: &str) -> Record {
    let event = Event::RunStarted {
        workflow: "eus-update".to_owned(),
        revision: 1,
        build: String::new(),
        input: Json::null(),
        cluster: Some(cluster.to_owned()),
        by: "ana".to_owned(),
    };
    record(number, 1, event)
}

fn signal(payload: &impl Serialize) -> Event {
    Event::SignalReceived {
        signal: "any".to_owned(),
        payload: Json::of(payload).expect("it is JSON"),
        by: "ana".to_owned(),
    }
}

/// A higher number starts later. One from `0x80` to `0x8f` belongs to a fleet.
pub(crate) fn open(number: u8, cluster: &str, name: &str) -> OpenRun {
    let labels = signal(&RunLabels::default().with(CLUSTER, Some(name)));
    begin([started(number, cluster), record(number, 2, labels)]).expect("it has started")
}

pub(crate) fn ended(number: u8, cluster: &str, name: &str) -> OpenRun {
    let mut run = open(number, cluster, name);
    run.ended = Some(RunEnd::Cancelled(String::new()));
    run
}

fn known(context: &str, server: &str) -> KnownContext {
    let known = json!({"cluster": "a", "kubeconfig": "", "context": context, "server": server});
    serde_json::from_value(known).expect("it is a context")
}

const LOGIN: &str = "default/api-prod:6443/ana";
const SERVER: &str = "https://api.prod:6443";

#[test]
fn a_name_from_people_outranks_the_server_and_one_from_a_fleet_stays() {
    let name = |runs: &[OpenRun], context, is_shared| {
        next_name(runs, &known(context, SERVER), is_shared).unwrap_or_default()
    };
    assert_eq!(name(&[], LOGIN, false), "prod");
    assert_eq!(name(&[ended(1, "a", "prod")], "east", true), "east");
    let named = [ended(1, "a", "east")];
    assert_eq!(name(&named, LOGIN, false), "east");
    assert_eq!(name(&named, "mine", false), "mine");
    assert_eq!(name(&named, "mine", true), "east");
    let in_fleet = [ended(0x80, "a", "eu-east"), ended(0x90, "a", "east")];
    assert_eq!(name(&in_fleet, "mine", false), "eu-east");
    for tunnel in ["https://127.0.0.1:7443", "https://[::1]:6443", "https://localhost:1"] {
        assert_eq!(next_name(&[], &known("admin", tunnel), false), None);
    }
}

#[test]
fn a_fleet_of_generated_contexts_gets_readable_names() {
    let name = |member| RunLabels::default().in_fleet(member, Some(&known(LOGIN, SERVER)));
    assert_eq!(name(LOGIN).0[CLUSTER], "prod");
    assert_eq!(name("eu/east").0[CLUSTER], "eu/east");
}

#[test]
fn labels_are_one_short_line_without_secrets() {
    let reason = format!("CHG-1\npassword=tangerine-walrus \u{1b}[2J{}", "x".repeat(900));
    let label = &RunLabels::default().with(REASON, Some(&reason)).0[REASON];
    assert!(label.starts_with("CHG-1 ") && label.chars().count() <= LONGEST);
    assert!(!label.contains("walrus") && !label.contains('\u{1b}'), "{label}");
}

#[test]
fn a_signal_with_malformed_labels_has_none() {
    for payload in [json!(LABELS_FIELD), json!({LABELS_FIELD: {"cluster": 1}})] {
        let run = OpenRun::fold(&[started(1, "a"), record(1, 2, signal(&payload))]);
        assert_eq!(run.expect("it has started").labels, BTreeMap::new());
    }
}
