use std::process::Output;

use serde_json::Value;
use windlass_engine::Event;
use windlass_tests::served::{Served, poll, try_seldom};

/// The cheapest update, on the smallest clusters.
pub(super) const UPDATE: &str = "workflow: cluster-update\noptions: {to: latest}\n";

pub(super) fn simulated(clusters: usize) -> Served {
    let mut served = Served::new();
    served.simulate(clusters, &["--nodes", "3+2", "--speed", "1000"]);
    served
}

pub(super) fn write(served: &Served, name: &str, text: &str) {
    let path = served.path(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, text).unwrap();
}

pub(super) fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// The plan of fleet.yaml, once the new clusters' operators have reported.
pub(super) fn plan_with(served: &Served, blocked: usize) -> Value {
    try_seldom("the clusters to have no blockers", || {
        let output = served.run(&["plan", "fleet", "--file", "fleet.yaml", "-o", "json"]);
        assert_ne!(output.status.code(), Some(2), "{}", stderr(&output));
        let plan: Value = serde_json::from_slice(&output.stdout).map_err(|_| stderr(&output))?;
        if plan["blocked"].as_array().unwrap().len() != blocked {
            return Err(plan["blocked"].to_string());
        }
        assert_eq!(output.status.code(), Some(i32::from(blocked > 0)));
        Ok(plan)
    })
}

/// `canary: a; rest: b c`
pub(super) fn waves_of(plan: &Value) -> String {
    let name = |named: &Value| named["name"].as_str().unwrap().to_owned();
    let wave = |wave: &Value| {
        let clusters: Vec<_> = wave["clusters"].as_array().unwrap().iter().map(name).collect();
        format!("{}: {}", name(wave), clusters.join(" "))
    };
    let waves: Vec<_> = plan["waves"].as_array().unwrap().iter().map(wave).collect();
    waves.join("; ")
}

/// Waits for each cluster's run, which outlasts a simulator that lags, and then for the fleet's.
pub(super) fn await_completed(served: &Served, clusters: usize) {
    for position in (1..=clusters).chain([0]) {
        let run = poll("the next run", || served.runs().get(position).copied());
        let end = served.await_end(run);
        assert!(matches!(end, Event::RunCompleted { .. }), "{end:?}");
    }
    assert_eq!(served.runs().len(), clusters + 1);
}
