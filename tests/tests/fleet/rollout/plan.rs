use serde_json::Value;
use windlass_engine::{Clock as _, RunId, SystemClock};
use windlass_tests::served::{Served, try_until};

use super::support::{UPDATE, await_completed, plan_with, simulated, stderr, waves_of, write};

const START: [&str; 4] = ["start", "fleet", "--file", "fleet.yaml"];

/// The times of a run's first and last event.
fn span(served: &Served, run: RunId) -> (i64, i64) {
    let records = served.records(run);
    (records[0].at.as_micros(), records.last().unwrap().at.as_micros())
}

#[test]
fn the_example_of_the_manual_updates_its_clusters_in_waves() {
    let page = include_str!("../../../../docs/teams/fleet.md");
    let example = page.split("```yaml\n").nth(1).unwrap();
    let mut served = simulated(3);
    write(&served, "fleet.yaml", example.split("```").next().unwrap());
    let plan = plan_with(&served, 0);
    assert_eq!(waves_of(&plan), "canary: sim-1; rest: sim-2 sim-3");

    let unasked = served.run(&START);
    assert_eq!(unasked.status.code(), Some(3), "{}", stderr(&unasked));
    let digest = plan["digest"].as_str().unwrap();
    assert!(stderr(&unasked).contains(&format!("--digest {digest}")));
    let other = served.run(&[&START[..], &["--digest", "0123"]].concat());
    assert_eq!(other.status.code(), Some(2));
    assert_eq!(served.runs(), []);

    served.serve(&[]);
    served.succeed(&[&START[..], &["--yes", "--detach", "--digest", digest]].concat());
    await_completed(&served, 3);
    let spans: Vec<_> = served.runs().into_iter().map(|run| span(&served, run)).collect();
    let [_fleet, canary, second, third] = spans[..] else {
        panic!("{} runs", spans.len());
    };
    assert!(canary.1 < second.0 && canary.1 < third.0);
    for cluster in 0..3 {
        let is_update = |write: &Value| write["body"].to_string().contains("desiredUpdate");
        assert!(served.audit(cluster).iter().any(is_update));
    }

    assert_eq!(plan["waves"][0]["added_by_windows_seconds"], 0);
    let mirror = |run: &str| {
        let status = served.succeed(&["status", "-v", run]);
        let line = status.lines().find(|line| line.starts_with("replica"));
        line.map(str::to_owned)
    };
    try_until("the canary's copy to be complete", || {
        let line = mirror("sim-1").unwrap_or_default();
        line.ends_with("up to date").then_some(()).ok_or(line)
    });
    assert_eq!(mirror("patch night"), None);

    let again = served.succeed(&[&["-o", "json"], &START[..], &["--yes"]].concat());
    let again: Value = serde_json::from_str(&again).unwrap();
    assert_eq!(again["done"].as_array().unwrap().len(), 3);
    assert_eq!(served.runs().len(), 4);
}

const SOURCES: &str = "\
clusters:
- contexts: sim-*
  labels: {env: prod}
- folder: logins
overrides:
- clusters: sim-2
  options: {window: 'Sat 01:00-23:00 UTC', blackout: 2020-01-02}
waves:
- {name: first, clusters: twin}
strategy: {progressDeadline: 10m, approveWaves: true}
";

#[test]
fn a_plan_names_twins_windows_and_what_blocks() {
    let served = simulated(2);
    let login = std::fs::read_to_string(served.path("sim/sim-1/kubeconfig")).unwrap();
    write(&served, "logins/twin.yaml", &login);
    write(&served, "logins/stale/auth/kubeconfig", &login.replace("token: ", "token: old"));
    write(&served, ".config/windlass/config.yaml", "blackout: 2020-01-01\n");
    write(&served, "fleet.yaml", &format!("{UPDATE}{SOURCES}"));
    let plan = plan_with(&served, 1);
    assert_eq!(waves_of(&plan), "first: sim-1; rest: sim-2");
    assert_eq!(plan["waves"][0]["clusters"][0]["other_names"][0], "twin");
    assert_eq!(plan["blocked"][0]["name"], "stale");
    assert_eq!(plan["gates"][0], "wave-rest");
    let calendar = &plan["waves"][1]["clusters"][0]["calendar"];
    assert_eq!(calendar["slots"].as_array().unwrap().len(), 1);
    assert_eq!(calendar["blackouts"].as_array().unwrap().len(), 2, "{calendar}");
    assert!(plan["warnings"][0].as_str().unwrap().contains("miss progressDeadline"));

    let refused = served.run(&[&START[..], &["--yes"]].concat());
    assert_eq!(refused.status.code(), Some(1));
    assert!(stderr(&refused).contains("--yes --leave-out-blocked"), "{}", stderr(&refused));
    assert_eq!(served.runs(), []);
    let text = served.succeed(&["plan", "fleet", "-f", "fleet.yaml", "--leave-out-blocked"]);
    assert!(text.contains("sim-1 = twin"), "{text}");

    let sunday = SOURCES.replace("Sat", "Sun");
    write(&served, "fleet.yaml", &format!("{UPDATE}{sunday}"));
    assert_ne!(plan_with(&served, 1)["digest"], plan["digest"], "a cluster's plan has changed");

    let twins = SOURCES.replace("clusters: sim-2", "clusters: twin");
    for (window, why) in [("23:00", "different options"), ("01:05", "twin is blocked")] {
        let file = format!("{UPDATE}{}", twins.replace("23:00", window));
        write(&served, "fleet.yaml", &file);
        let refused = served.run(&[&START[..], &["--yes", "--leave-out-blocked"]].concat());
        assert!(stderr(&refused).contains(why), "{}", stderr(&refused));
    }

    let lost = SOURCES.replace("clusters: twin", "canary: true, clusters: stale");
    write(&served, "fleet.yaml", &format!("{UPDATE}{lost}"));
    let refused = served.run(&[&START[..], &["--yes", "--leave-out-blocked"]].concat());
    assert!(stderr(&refused).contains("no cluster of the canary wave"), "{}", stderr(&refused));
}

#[test]
fn a_plan_orders_by_windows_and_says_what_a_list_costs() {
    let served = simulated(2);
    let day = |days: u64| {
        let at = SystemClock.now().plus(std::time::Duration::from_secs(days * 86_400));
        at.to_datetime().format("%a").to_string()
    };
    let file = format!(
        "{UPDATE}clusters: [{{contexts: [sim-1, sim-2]}}]\nstrategy: {{maxConcurrency: 2}}\n\
         overrides:\n\
         - {{clusters: sim-1, options: {{window: '{} 10:00-18:00 UTC'}}}}\n\
         - {{clusters: sim-2, options: {{window: '{} 10:00-18:00 UTC'}}}}\n",
        day(6),
        day(3)
    );
    let with_waves = |served: &Served, waves: &str| {
        write(served, "fleet.yaml", &format!("{file}{waves}"));
        plan_with(served, 0)
    };
    let listed = with_waves(&served, "waves: [{name: rest-of, clusters: [sim-1, sim-2]}]");
    assert_eq!(waves_of(&listed), "rest-of: sim-1 sim-2");
    let warnings = listed["warnings"].to_string();
    for part in ["in the order of its windows it would end", "softFailureLimit"] {
        assert!(warnings.contains(part), "{warnings}");
    }
    let by_windows = with_waves(&served, "waves: [{name: rest-of, clusters: sim-*}]");
    assert_eq!(waves_of(&by_windows), "rest-of: sim-2 sim-1");
    assert_ne!(by_windows["digest"], listed["digest"]);

    let digest = listed["digest"].as_str().unwrap();
    let refused = served.run(&[&START[..], &["--digest", digest]].concat());
    let why = stderr(&refused);
    assert!(why.contains("the plan for this fleet is now"), "{why}");
}

#[test]
fn a_wave_that_is_at_its_target_promises_no_soak() {
    let served = simulated(2);
    let rest = "\
clusters: {contexts: sim-*}
overrides: [{clusters: sim-1, options: {to: 4.16.21}}]
waves: [{name: stage, clusters: sim-1, soak: 4d}]
";
    write(&served, "fleet.yaml", &format!("{UPDATE}{rest}"));
    plan_with(&served, 0);
    let plan = served.succeed(&["plan", "-f", "fleet.yaml"]);
    assert!(plan.contains("wave stage has no work to do, so it does not soak"), "{plan}");
    assert!(!plan.contains("4 d after"), "{plan}");
}
