//! `preflight` passes nothing that `plan` refuses.

use windlass_sim::FaultScript;
use windlass_sim::api::Verb;
use windlass_sim::faults::{ApiFault, FaultEffect, FaultTrigger, Match};

use super::{TestCluster, expect};

#[test]
fn a_login_with_some_writes_is_told_which_it_lacks() {
    let cluster = TestCluster::new();
    let api = vec![ApiFault {
        on: Match { verbs: vec![Verb::Patch], ..Match::default() },
        when: FaultTrigger::default(),
        effect: FaultEffect::Forbidden,
    }];
    cluster.sim.faults().add(FaultScript { api });
    let output = cluster.run("preflight eus-update --to 4.18");
    expect(&output, 1, "permission missing: patch clusterversions");
    expect(&output, 1, "--etcd-backup DIR");
}

#[test]
fn a_refusal_of_the_plan_that_no_check_makes_blocks_too() {
    let cluster = TestCluster::new();
    for (options, text) in [
        ("--window 'Sat 22:00-01:00 UTC' --pause-days 1", "schedule:"),
        ("--channel eus-4.99", "eus-4.99"),
    ] {
        let run = |command| cluster.run(&format!("{command} eus-update --to 4.18 {options}"));
        assert_ne!(run("plan").code, 0);
        let output = run("preflight");
        expect(&output, 1, "BLOCK  plan");
        expect(&output, 1, text);
    }
}
