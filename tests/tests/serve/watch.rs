//! `serve --watch`, and the role for it.

use serde_json::Value;
use windlass_tests::served::{Served, poll};

#[test]
fn each_context_keeps_one_watch_and_gets_no_write() {
    let mut served = Served::new();
    served.simulate(2, &["--speed", "1"]);
    let unknown = served.run(&["serve", "--listen", "127.0.0.1:0", "--watch", "sim-3"]);
    assert_eq!(unknown.status.code(), Some(2));

    let await_watches = |served: &Served, count| {
        poll("the watches", || {
            (served.log().matches("watching sim-").count() == count).then_some(())
        });
    };
    served.serve(&["--watch", "sim-1", "--watch", "sim-2"]);
    await_watches(&served, 2);
    served.kill();
    served.restart();
    await_watches(&served, 4);
    assert_eq!(served.runs().len(), 2);

    served.succeed(&["cancel", "sim-1"]);
    await_watches(&served, 5);
    assert_eq!(served.runs().len(), 3);
    assert!(served.terminate().success());
    assert!(served.audit(0).is_empty() && served.audit(1).is_empty());
}

#[test]
fn page_and_metrics_treat_a_watch_as_a_watch() {
    let mut served = Served::new();
    served.simulate(2, &["--speed", "1"]);
    served.serve(&["--watch", "sim-1"]);
    let scrape = poll("a view of the cluster", || {
        let scrape = served.get("/metrics").body;
        let mut lines = scrape.lines();
        let sees = lines.any(|it| it.starts_with("windlass_watch_sees") && it.ends_with(" 1"));
        sees.then_some(scrape)
    });
    assert!(!scrape.contains("windlass_cluster_claimed{"), "{scrape}");

    let status = served.run(&["status", "-o", "json"]).stdout;
    let status: Value = serde_json::from_slice(&status).unwrap();
    assert_eq!(status["watch"]["stage"]["kind"], "idle");
    let path = format!("/runs/{}", status["run"].as_str().unwrap());
    let page = served.get(&path).body;
    for part in ["no update has started", "End watch"] {
        assert!(page.contains(part), "{part}: {page}");
    }
    for part in ["/pause", "/retry", "/plan", "reverts what"] {
        assert!(!page.contains(part), "{part}: {page}");
    }
}

#[test]
fn the_role_of_a_watch_only_reads_and_has_no_secrets() {
    let printed = Served::new().run(&["rbac", "watch", "-o", "json"]).stdout;
    let roles: Vec<Value> = serde_json::from_slice(&printed).unwrap();
    assert_eq!(roles[0]["kind"], "ClusterRole");
    for rule in roles.iter().flat_map(|it| it["rules"].as_array().unwrap()) {
        let resource = rule["resources"][0].as_str().unwrap();
        assert!(resource != "secrets" && !resource.contains('/'), "{rule}");
        for verb in rule["verbs"].as_array().unwrap() {
            assert!(matches!(verb.as_str(), Some("get" | "list" | "watch")), "{rule}");
        }
    }
}
