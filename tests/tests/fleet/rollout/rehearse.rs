use serde_json::Value;
use windlass_tests::served::Served;

use super::support::{UPDATE, write};

fn rehearse(strategy: &str, args: &[&str]) -> Value {
    let served = Served::new();
    write(&served, "fleet.yaml", &format!("{UPDATE}clusters: {{contexts: none}}\n{strategy}"));
    let command = ["rehearse", "fleet", "-f", "fleet.yaml", "--nodes", "3+2", "-o", "json"];
    serde_json::from_str(&served.succeed(&[&command, args].concat())).unwrap()
}

fn sum(report: &Value, key: &str) -> u64 {
    let waves = report["waves"].as_array().unwrap();
    waves.iter().map(|wave| wave[key].as_u64().unwrap()).sum()
}

#[test]
fn a_rehearsal_shows_where_the_strategy_stops() {
    let strategy = "strategy: {maxConcurrency: 5, maxFailures: 3, minSuccessTime: 1h}";
    let report = rehearse(strategy, &["--clusters", "200", "--fail", "10%"]);
    assert_eq!(report["state"], "stopped");
    assert_eq!(report["simulated"], 8);
    assert_eq!(report["waves"][0]["most_at_once"], 4);
    assert_eq!(sum(&report, "failed"), 4);
    assert!(sum(&report, "not_started") > 0);
    assert_eq!(sum(&report, "done") + sum(&report, "not_started"), 196);
}

#[test]
fn a_rehearsal_goes_on_past_its_stops_and_repeats_with_its_seed() {
    let strategy = "waves: {name: a, canary: true, clusters: x}\nstrategy: {approveWaves: true}";
    let args = ["--clusters", "2", "--fail", "1", "--go-on", "--seed", "3"];
    let report = rehearse(strategy, &args);
    assert_eq!(report["state"], "ended with failures");
    assert_eq!((sum(&report, "done"), sum(&report, "failed")), (1, 1));
    assert_eq!(report, rehearse(strategy, &args));
}

/// Catches: the judge sees only runs without the file's windows, or none at all.
#[test]
fn a_rehearsal_judges_a_run_with_the_files_windows_and_options() {
    let served = Served::new();
    let options = "{to: latest, expect-hop: 20m, window: 'daily 09:00-09:37 UTC'}";
    let file = format!("workflow: cluster-update\noptions: {options}\nclusters: {{contexts: x}}\n");
    write(&served, "fleet.yaml", &file);
    let command = "rehearse fleet -f fleet.yaml --nodes 3+2 --clusters 1";
    let report = served.succeed(&command.split(' ').collect::<Vec<_>>());
    assert!(report.contains("all options and windows: completed"), "{report}");
    assert!(report.contains("overran: the drain of master-"), "{report}");
    assert!(!report.contains("Verified"), "{report}");
}

#[test]
fn a_rehearsal_counts_from_the_week_of_a_start_date_and_a_soak_holds_no_place() {
    let served = Served::new();
    let file = "\
workflow: cluster-update
options: {to: latest, window: 'daily from 2026-03-03 20:00-08:00 UTC'}
clusters: {contexts: x}
waves: [{name: stage, count: 2, soak: 4d}]
";
    write(&served, "fleet.yaml", file);
    let command = "rehearse fleet -f fleet.yaml --nodes 3+2 --clusters 2 -o json";
    let report = served.succeed(&command.split(' ').collect::<Vec<_>>());
    let report: Value = serde_json::from_str(&report).unwrap();
    assert_eq!(report["rule"]["state"], "completed", "{report}");
    assert_eq!(report["waves"][0]["most_at_once"], 1, "{report}");
    // From Monday morning to Tuesday night, and then the soak.
    assert_eq!(report["simulated_seconds"].as_u64().unwrap() / 86_400, 5);
}
