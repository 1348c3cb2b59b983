//! `/metrics`, and the alert rules and the dashboard that read it.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use chrono::{TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_activities::windows::Calendar;
use windlass_engine::{CommandId, Event, Json, RunId};
use windlass_tests::manual::{assert_generated, table};
use windlass_tests::served::{Served, synthetic, try_until};

/// If set, a missing promtool fails a test instead of skipping it.
const MUST: &str = "WINDLASS_REAL_PROMTOOL";

/// Waits for a line that starts with `sample`, and returns the whole scrape.
#[track_caller]
pub fn await_sample(served: &Served, sample: &str) -> String {
    try_until(sample, || {
        let scrape = served.get("/metrics").body;
        if scrape.lines().any(|line| line.starts_with(sample)) { Ok(scrape) } else { Err(scrape) }
    })
}

pub fn started(input: &Value) -> Event {
    Event::RunStarted {
        workflow: "eus-update".to_owned(),
        revision: 1,
        build: "0.1.0".to_owned(),
        input: Json::of(input).expect("it is JSON"),
        cluster: None,
        by: "ana@bastion".to_owned(),
    }
}

/// Writes a run whose window is open for this many more minutes. Also returns when it ends.
pub fn run_in_closing_window(served: &Served, minutes: i64) -> (RunId, i64) {
    let now = Utc::now();
    let ends = now + TimeDelta::minutes(minutes);
    let begins = now - TimeDelta::hours(1);
    let window = format!("daily {}-{} UTC", begins.format("%H:%M"), ends.format("%H:%M"));
    let calendar = Calendar::from_flags(&[window], &[], "UTC").expect("the window is valid");
    let history = vec![started(&json!({"windows": calendar}))];
    (synthetic::write(&served.journal(), [history])[0], ends.timestamp() / 60 * 60)
}

fn packaged(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../packaging/monitoring").join(file)
}

#[track_caller]
fn promtool(args: &[&str], file: &Path) {
    let mut command = Command::new("promtool");
    command.args(args).stdin(Stdio::null());
    if args == ["check", "metrics"] {
        command.stdin(fs::File::open(file).expect("the file exists"));
    } else {
        command.arg(file);
    }
    match command.output() {
        Ok(output) => assert!(output.status.success(), "promtool {args:?}: {output:?}"),
        Err(error) => {
            assert!(std::env::var_os(MUST).is_none(), "can't run promtool: {error}");
            eprintln!("skipped, there is no promtool: {error}");
        }
    }
}

#[track_caller]
fn check_format(served: &Served, scrape: &str) {
    fs::write(served.path("scrape"), scrape).expect("the file can be written");
    promtool(&["check", "metrics"], &served.path("scrape"));
}

/// The value of the first series of a metric that has `label` among its labels.
fn value(scrape: &str, metric: &str, label: &str) -> Option<i64> {
    let mut lines = scrape.lines().filter(|line| line.starts_with(&format!("{metric}{{")));
    lines.find(|line| line.contains(label))?.rsplit(' ').next()?.parse().ok()
}

fn dashboard_queries() -> Vec<String> {
    let text = fs::read_to_string(packaged("dashboard.json")).expect("there is a dashboard");
    let dashboard: Value = serde_json::from_str(&text).expect("it is JSON");
    let list = |value: &Value| value.as_array().expect("a list").clone();
    let panels = list(&dashboard["panels"]);
    let targets = panels.iter().flat_map(|panel| list(&panel["targets"]));
    targets.map(|target| target["expr"].as_str().expect("a query").to_owned()).collect()
}

fn metric_names(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words
        .filter(|word| word.starts_with("windlass_") || word.starts_with("process_"))
        .map(|name| name.trim_end_matches("_bucket"))
        .collect()
}

#[test]
fn promtool_accepts_the_rules_and_their_cases() {
    promtool(&["check", "rules"], &packaged("alerts.yaml"));
    promtool(&["test", "rules"], &packaged("alerts-test.yaml"));
}

#[test]
fn promtool_accepts_every_dashboard_query() {
    let rule = |(n, query)| json!({"record": format!("panel:query{n}"), "expr": query});
    let rules: Vec<_> = dashboard_queries().into_iter().enumerate().map(rule).collect();
    assert!(!rules.is_empty());
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, json!({"groups": [{"name": "panels", "rules": rules}]}).to_string()).unwrap();
    promtool(&["check", "rules"], file.path());
}

#[test]
fn rules_dashboard_and_manual_name_only_exposed_metrics() {
    let mut served = Served::new();
    served.serve(&[]);
    let answer = served.get("/metrics");
    assert_eq!(answer.header("content-type"), Some("text/plain; version=0.0.4; charset=utf-8"));
    check_format(&served, &answer.body);
    let families = answer.body.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let exposed: BTreeSet<_> = families.flat_map(metric_names).collect();
    for file in ["alerts.yaml", "dashboard.json"] {
        let text = fs::read_to_string(packaged(file)).unwrap();
        let named = metric_names(&text);
        assert!(!named.is_empty() && named.is_subset(&exposed), "{:?}", &named - &exposed);
    }
    let helps = answer.body.lines().filter_map(|line| line.strip_prefix("# HELP "));
    let mut rows: Vec<String> = helps
        .filter_map(|rest| rest.split_once(' '))
        .map(|(name, help)| format!("`{name}` | {help}"))
        .collect();
    rows.sort();
    assert_eq!(rows.len(), exposed.len());
    assert_generated("metrics.md", "Metrics", &[table("Metric | Value", rows)]);
}

/// Catches: a parked run's cluster counts as unclaimed; an ended run keeps its series; a label
/// breaks out of its quotes.
#[test]
fn gauges_describe_the_open_runs() {
    let mut served = Served::new();
    let parked = synthetic::parked(&served.journal(), 2)[0];
    let (windowed, window_ends) = run_in_closing_window(&served, 20);
    let gate = Event::GateOpened {
        command: CommandId(0),
        gate: "a\"b\\c\nwindlass_forged 1".to_owned(),
        text: "Go?".to_owned(),
        site: "eus.rs:1".to_owned(),
    };
    let ends = [gate, Event::RunCompleted { output: Json::null() }];
    let runs =
        synthetic::write(&served.journal(), ends.map(|last| vec![started(&json!({})), last]));
    served.serve(&[]);

    let scrape =
        await_sample(&served, "windlass_runs{workflow=\"eus-update\",state=\"blocked\"} 2");
    check_format(&served, &scrape);
    let of = |metric, run: RunId| value(&scrape, metric, &format!("{run:#}"));
    assert_eq!(value(&scrape, "windlass_runs", "parked"), Some(2));
    assert_eq!(of("windlass_held_changes", parked), Some(1));
    assert_eq!(of("windlass_cluster_claimed", parked), None);
    assert_eq!(of("windlass_step_started_timestamp_seconds", parked), None);
    assert_eq!(of("windlass_cluster_claimed", windowed), Some(0));
    assert_eq!(of("windlass_window_end_timestamp_seconds", windowed), Some(window_ends));
    let opened = served.records(runs[0])[1].at.to_datetime().timestamp();
    assert_eq!(of("windlass_gate_opened_timestamp_seconds", runs[0]), Some(opened));
    assert!(scrape.contains(r#"gate="a\"b\\c\nwindlass_forged 1""#), "{scrape}");
    assert!(!scrape.contains(&runs[1].to_string()), "{scrape}");
}

#[test]
fn a_run_that_has_left_a_pool_paused_keeps_its_gauge() {
    let mut served = Served::new();
    let run = synthetic::gated(&served.journal(), "Go?");
    served.succeed(&["cancel", &run.to_string(), "--abandon", "--reason", "a test"]);
    served.serve(&[]);
    let scrape = await_sample(&served, "windlass_held_changes{");
    assert_eq!(value(&scrape, "windlass_held_changes", &format!("{run:#}")), Some(1));
}

#[test]
fn a_simulated_update_is_measured() {
    let mut served = Served::new();
    // At this speed the first hop takes over a minute, so a scrape is certain to see it.
    served.simulate(1, &["--speed", "60"]);
    fs::create_dir(served.path("mirror")).unwrap();
    served.serve(&["--replica", served.path("mirror").to_str().unwrap()]);
    let run = served.start_gated(0);
    let scrape = await_sample(&served, &format!("windlass_step_expected_seconds{{run=\"{run}\""));
    check_format(&served, &scrape);
    assert_eq!(value(&scrape, "windlass_runs", "working"), Some(1));
    assert_eq!(value(&scrape, "windlass_cluster_claimed", "\"sim\""), Some(1));
    assert!(value(&scrape, "windlass_attempts_total", "completed") > Some(0), "{scrape}");
    assert!(value(&scrape, "windlass_step_duration_seconds_count", "") > Some(0), "{scrape}");
    assert!(value(&scrape, "windlass_journal_append_duration_seconds_bucket", "+Inf") > Some(0));
    await_sample(&served, "windlass_mirror_behind_events{cluster=\"sim\"} 0");

    served.succeed(&["pause", &run.to_string(), "--reason", "lunch"]);
    let scrape = await_sample(&served, "windlass_runs{workflow=\"eus-update\",state=\"paused\"} 1");
    assert_eq!(value(&scrape, "windlass_cluster_claimed", ""), None);
}
