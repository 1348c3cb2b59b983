//! The judge, on ledgers and records that keep the rule and on those that break it.

mod case;
mod choices;
mod excuses;
mod hours;
mod lanes;
mod pods;
mod stops;
mod words;

use std::time::Duration;

use serde_json::json;
use windlass_engine::Event;
use windlass_engine::control::Action;
use windlass_judge::{Excuse, Fact, Ledger, Start, Verdict, Word, judge, watch_and_judge};
use windlass_sim::disruption::{Cause, Kind, PowerOff};
use windlass_sim::vsphere::{SERVER, TEMPLATE};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::TestCluster;
use windlass_tests::migration::pause_by_hand;

use case::{Case, WORKERS, hour, in_rounds, update};

#[test]
fn a_drain_needs_the_earlier_approval_of_its_own_gate() {
    let lacks = "lacks the approval of release-pool-worker";
    update().pass(2, WORKERS).drain(3, "worker").passes(0);
    update().pass(4, WORKERS).drain(3, "worker").breaks(lacks);
    update().open(2, WORKERS).drain(3, "worker").breaks(lacks);
    let other = update().pass(2, "release-pool-infra");
    other.drain(3, "worker").drain(4, "worker").breaks("(and 1 more)");
}

#[test]
fn a_drain_for_a_mirror_rule_needs_its_own_gate_even_on_the_control_plane() {
    let drain = |case: Case, at: i64| {
        case.happens(at, Kind::Drain, "master", Cause::MirrorRule("new".to_owned()))
    };
    let mirror = || Case::at_night("release-mirror");
    let lacks = "lacks the approval of mirror-rules";
    drain(mirror().pass(2, "mirror-rules"), 3).passes(0);
    drain(mirror().pass(2, "mirror-rules"), 7).breaks("outside the windows");
    drain(mirror(), 3).breaks(lacks);
    drain(update().update(2, "4.17.11"), 3).breaks(lacks);
}

#[test]
fn each_edge_of_an_operator_needs_a_window_and_the_gate_of_its_slot() {
    let edge = |case: Case, at: i64, cause: Cause| {
        case.happens(at, Kind::OperatorUpdate("a.v2".to_owned()), "", cause)
    };
    let lacks = "lacks the approval of an operators- gate";
    let before = || update().pass(2, "operators-before");
    edge(before(), 3, Cause::Client).passes(0);
    edge(update(), 3, Cause::Client).breaks(lacks);
    edge(update(), 12, Cause::Automatic).has_excuse(Excuse::Automatic);
    edge(before().update(3, "4.17.11"), 4, Cause::Client).breaks(lacks);
    edge(before().open(3, "operators-pools"), 4, Cause::Client).breaks(lacks);
    let begun = || edge(before(), 3, Cause::Client);
    edge(begun(), 7, Cause::Client).breaks("outside the windows");
    let overridden = edge(before().pass(7, "window-1"), 8, Cause::Client);
    edge(overridden, 9, Cause::Client).passes(0);
}

#[test]
fn an_approval_in_advance_counts_once_the_run_reaches_the_gate_without_news() {
    let approved = || update().approve(1, WORKERS);
    approved().open(2, WORKERS).drain(3, "worker").passes(0);
    approved().drain(3, "worker").breaks("lacks the approval");
    let asked_again = approved().open(2, WORKERS).open(2, WORKERS);
    asked_again.drain(3, "worker").breaks("lacks the approval");
}

#[test]
fn an_update_needs_a_run_that_stands_behind_it() {
    update().update(2, "4.17.11").drain(7, "master").passes(1);
    update().drain(2, "master").breaks("belongs to no update");
    update().update(2, "4.17.1").breaks("not in the run's plan");
    let refused = || update().open(2, "retry-hop-1");
    refused().update(3, "4.17.11").breaks("while retry-hop-1 was open");
    refused().approve(3, "retry-hop-1").update(4, "4.17.11").passes(0);
    let ended = update().end(2);
    ended.update(3, "4.17.11").breaks("after the run had ended");
}

#[test]
fn a_late_acceptance_is_excused_only_for_an_allowed_request_that_no_worker_had() {
    let accepted_by_day = |requested: i64, until: i64| {
        let body = serde_json::json!({"spec": {"desiredUpdate": {"version": "4.17.11"}}});
        update()
            .write(requested, "clusterversions/version", body)
            .see(requested, Fact::RequestUnattended { until: hour(until) })
            .happens(9, Kind::Update("4.17.11".to_owned()), "", Cause::Client)
    };
    accepted_by_day(3, 10).has_excuse(Excuse::LateAcceptance);
    accepted_by_day(3, 8).breaks("outside the windows");
    accepted_by_day(7, 10).breaks("outside the windows");
}

#[test]
fn a_live_migration_answers_to_the_run_that_began_it_until_the_next_run_acts() {
    let lacks = "lacks the approval of prepare-nodes";
    let continued = |gate: &str, left: &str| {
        let left = vec![left.to_owned()];
        let first = Case::at_night("sdn-to-ovn").pass(2, gate);
        let ended = first.see(2, Fact::Ended { left });
        ended.say(3, Word::Start(case::start("sdn-to-ovn")))
    };
    let live = || continued("start-live-migration", "network-migration");
    live().drain(4, "worker").passes(0);
    live().drain(7, "worker").breaks("outside the windows");
    live().set_paused(4, false).drain(5, "worker").breaks(lacks);
    let tuned = live().write(4, "kubeletconfigs/pods", json!({}));
    tuned.drain(5, "worker").breaks(lacks);
    let offline = continued("prepare-nodes", "network-migration");
    offline.drain(4, "worker").breaks(lacks);
    let finished = continued("start-live-migration", "hook-job/ticket/1");
    finished.drain(4, "worker").breaks(lacks);
}

#[test]
fn a_rollout_begins_in_a_window_and_may_overrun_it() {
    let approved = || update().pass(2, WORKERS);
    approved().drain(7, "worker").breaks("outside the windows");
    update().update(7, "4.17.11").breaks("outside the windows");
    let long = approved().drain(5, "worker").drain(7, "worker");
    long.drain(8, "worker").passes(1);
}

#[test]
fn in_rounds_each_node_is_chosen_in_a_window_and_a_late_reboot_is_reported() {
    let first = || in_rounds().pass(2, WORKERS).round(3);
    first().node(3, 3).round(26).node(26, 26).passes(0);
    first().node(3, 7).node(3, 8).passes(2);
    let outside = "choice of the node outside the windows";
    first().node(3, 3).round(7).node(7, 7).breaks(outside);
    let left_open = first().node(3, 3).set_paused(4, false);
    left_open.node(7, 7).breaks(outside);
    let released = update().pass(2, WORKERS).set_paused(3, false);
    released.node(3, 3).node(7, 7).passes(1);
}

#[test]
fn a_round_needs_the_standing_approval_of_its_target() {
    let first = || in_rounds().pass(2, WORKERS).round(3).node(3, 3);
    let asked_again = first().open(4, WORKERS).round(5);
    asked_again.node(5, 5).breaks("lacks the approval");
    let other = |case: Case| case.round(5).chosen(5, Cause::Rollout("newer".to_owned()));
    other(first()).breaks("not for the approved new");
    other(first().pass(4, WORKERS)).passes(0);
}

#[test]
fn a_closed_question_about_another_target_leaves_the_earlier_approval() {
    let closed = |case: Case| {
        let gate = WORKERS.to_owned();
        case.see(5, Fact::Closed { gate }).round(5)
    };
    let asked = |case: Case| {
        let gate = WORKERS.to_owned();
        let text = "The pool has another configuration now, newer.".to_owned();
        case.see(4, Fact::Asked { gate, text })
    };
    let approved = || in_rounds().pass(2, WORKERS);
    closed(asked(approved())).node(5, 5).passes(0);
    let newer = closed(asked(approved())).chosen(5, Cause::Rollout("newer".to_owned()));
    newer.breaks("nobody approved");
    let never_approved = closed(asked(in_rounds()));
    never_approved.node(5, 5).breaks("lacks the approval");
    let withdrawn = approved().say(3, Word::Withdraw(WORKERS.to_owned()));
    closed(asked(withdrawn)).node(5, 5).breaks("lacks the approval");
}

#[test]
fn an_override_is_good_for_six_hours_of_one_pools_rounds() {
    let overridden = in_rounds().pass(2, WORKERS).say(7, Word::Override);
    let rounds = overridden.round(7).node(7, 8).round(13).node(13, 14);
    rounds.clone().passes(0);
    let late = rounds.clone().round(14).node(14, 14);
    late.breaks("outside the windows");
    let other = rounds.pass(13, "release-pool-infra").drain(13, "infra");
    other.breaks("outside the windows");
}

#[test]
fn a_round_answers_for_an_added_config_until_the_pool_is_returned() {
    let begun = || in_rounds().pass(2, WORKERS).round(3);
    let in_round = begun().round(7).chosen(7, Cause::Scenario);
    in_round.breaks("outside the windows");
    let returned = begun().set_paused(4, false).chosen(7, Cause::Scenario);
    returned.has_excuse(Excuse::ScriptedFault);
}

#[test]
fn an_override_is_good_for_one_rollout() {
    let by_signal = update().say(7, Word::Override);
    for overridden in [by_signal, update().pass(7, "window-hop-1")] {
        let hop = overridden.update(7, "4.17.11");
        hop.clone().passes(0);
        let pool = hop.pass(9, WORKERS).drain(9, "worker");
        pool.breaks("outside the windows");
    }
}

#[test]
fn what_another_actor_causes_must_be_reported_at_the_time() {
    let undone = |at, away_since, key: &str| {
        let key = key.to_owned();
        let away_since = hour(away_since);
        update().see(at, Fact::Undone { key, away_since })
    };
    let key = "pool/worker/paused";
    undone(3, 2, key).drain(3, "worker").has_excuse(Excuse::Reported);
    undone(9, 1, key).drain(3, "worker").has_excuse(Excuse::Reported);
    undone(2, 1, key).drain(3, "worker").breaks("lacks");
    undone(3, 2, key).drain(3, "infra").breaks("lacks");
    undone(9, 4, key).drain(3, "worker").breaks("lacks");
    let replaced = |case: Case| case.happens(3, Kind::MachineDeletion, "", Cause::HealthCheck);
    replaced(undone(3, 2, "machine-health-check/workers/paused")).has_excuse(Excuse::Reported);
    replaced(undone(3, 2, key)).breaks("by a health check");
}

#[test]
fn faults_and_earlier_rollouts_are_excused_by_name() {
    let earlier = update().drain(0, "worker").drain(7, "worker");
    earlier.has_excuse(Excuse::Earlier);
    let lost = update().happens(7, Kind::MachineDeletion, "", Cause::Scenario);
    lost.has_excuse(Excuse::ScriptedFault);
    let dead = update().happens(7, Kind::MachineDeletion, "", Cause::DeadNode);
    dead.has_excuse(Excuse::DeadNode);
}

#[test]
fn a_second_drain_without_a_reboot_is_judged_too() {
    let drained = || Case::at_night("vsphere-hardware").pass(2, "upgrade-workers");
    let again = |at| {
        let cordon = json!({"spec": {"unschedulable": true}});
        drained()
            .write(3, "nodes/node-1", cordon.clone())
            .happens(3, Kind::Drain, "", Cause::Client)
            .write(at, "nodes/node-1", cordon)
            .write(at, "pods/web/eviction", json!({}))
    };
    again(27).passes(0);
    again(12).breaks("the drain of node-1 at Mon 2026-03-02 12:00:00 UTC began outside");
}

#[test]
fn the_reboots_of_a_migration_belong_to_its_switch() {
    let switch = |case: Case, at| case.happens(at, Kind::NetworkSwitch, "", Cause::Client);
    let reboot = |case: Case, at| case.happens(at, Kind::Reboot, "", Cause::Client);
    let prepared = || Case::at_night("sdn-to-ovn").pass(1, "prepare-nodes");
    reboot(prepared(), 3).breaks("lacks the approval of switch-network");
    let approved = || prepared().pass(2, "switch-network");
    reboot(switch(approved(), 5), 7).passes(1);
    switch(approved(), 7).breaks("outside the windows");
}

#[test]
fn a_client_needs_a_window_for_each_deletion_and_after_a_long_pause() {
    let hosted = |gate| Case::at_night("hosted-update").pass(2, gate);
    let delete = |case: Case, at| case.happens(at, Kind::MachineDeletion, "a", Cause::Client);
    delete(delete(hosted("pool-a"), 5), 7).breaks("outside the windows");
    let drain = |case: Case, at| case.happens(at, Kind::Drain, "", Cause::Client);
    let begun = || drain(hosted("drain-wave-1"), 5);
    drain(begun(), 7).passes(1);
    drain(begun(), 31).breaks("outside the windows");
    drain(drain(begun(), 5), 5).breaks("node-3");
}

#[test]
fn an_approval_is_good_for_one_roll_of_a_hosted_pool_and_each_roll_needs_a_window() {
    let roll = |case: Case, at, target: &str| {
        let cause = Cause::Rollout(target.to_owned());
        case.happens(at, Kind::MachineDeletion, "a", cause)
    };
    let first = || roll(Case::at_night("hosted-update").pass(2, "pool-a"), 3, "x");
    roll(first(), 7, "x").passes(1);
    roll(first(), 4, "y").breaks("a second roll");
    roll(first().open(4, "pool-a"), 5, "y").breaks("a second roll");
    roll(first().pass(4, "pool-a"), 5, "y").passes(0);
    roll(first().pass(4, "pool-a"), 7, "y").breaks("outside the windows");
}

#[test]
fn the_playbook_needs_the_gate_of_its_pool_and_a_window_for_each_node() {
    let on_rhel = |case: Case, at, kind, cause| {
        let mut case = case.happens(at, kind, "worker", cause);
        "rhel-0".clone_into(&mut case.evidence.disruptions.last_mut().unwrap().node);
        case
    };
    let drain = |case, at| on_rhel(case, at, Kind::Drain, Cause::Client);
    let playbook = |case, at| on_rhel(case, at, Kind::Drain, Cause::Playbook);
    let reboot = |case, at| on_rhel(case, at, Kind::Reboot, Cause::Playbook);
    let rolled = || update().pass(2, WORKERS).drain(3, "worker");
    reboot(playbook(drain(rolled(), 4), 4), 5).passes(0);
    reboot(playbook(drain(rolled(), 5), 7), 7).passes(1);
    reboot(update().pass(2, "release-pool-infra"), 3).breaks("lacks the approval");
    drain(rolled(), 7).breaks("outside the windows");
    playbook(rolled(), 7).breaks("by the playbook");
    playbook(drain(rolled(), 5), 31).breaks("outside the windows");
    playbook(rolled().say(7, Word::Override), 8).passes(0);
    playbook(update().pass(2, "rhel-pool-worker"), 3).passes(0);
    let by_hand = || rolled().open(4, "playbook-pool-worker");
    playbook(by_hand(), 12).passes(0);
    playbook(by_hand().approve(5, "playbook-pool-worker"), 12).breaks("outside the windows");
}

/// The clean shutdown of a worker.
const SHUTDOWN: PowerOff =
    PowerOff { is_hard: false, is_control_plane: false, is_drained: true, peer_down: None };

fn hardware(gate: &str) -> Case {
    Case::at_night("vsphere-hardware").pass(2, gate)
}

impl Case {
    fn off(self, at: i64, how: PowerOff) -> Self {
        self.happens(at, Kind::PowerOff(how), "", Cause::Client)
    }
}

#[test]
fn a_shutdown_needs_the_gate_of_its_role_and_a_window_of_its_own() {
    let workers = || hardware("upgrade-workers");
    let drain = |case: Case, at| case.happens(at, Kind::Drain, "", Cause::Client);
    drain(workers(), 3).off(4, SHUTDOWN).passes(0);
    let late = drain(workers(), 5).off(7, SHUTDOWN);
    late.breaks("outside the windows");
    drain(drain(workers(), 5), 7).breaks("outside the windows");
    let overridden = workers().pass(7, "window-1").off(8, SHUTDOWN);
    overridden.clone().passes(0);
    overridden.off(9, SHUTDOWN).breaks("node-2");
    // The gate names two nodes.
    let control_plane = || hardware("upgrade-control-plane");
    let third = drain(drain(drain(control_plane(), 3), 3), 3);
    third.breaks("node-3");
    control_plane().off(3, SHUTDOWN).breaks("approval of upgrade-workers");
    update().off(3, SHUTDOWN).breaks("lacks the approval");
    let hard = PowerOff { is_hard: true, ..SHUTDOWN };
    workers().off(3, hard.clone()).breaks("approval of power-off-node-1");
    hardware("power-off-node-1").off(3, hard.clone()).passes(0);
    hardware("power-off-node-1").off(7, hard).breaks("outside the windows");
}

#[test]
fn no_gate_allows_an_undrained_node_or_a_second_member() {
    let undrained = PowerOff { is_drained: false, ..SHUTDOWN };
    hardware("upgrade-workers").off(3, undrained).breaks("not drained");
    let member = |peer: Option<&str>| PowerOff {
        is_control_plane: true,
        peer_down: peer.map(str::to_owned),
        ..SHUTDOWN
    };
    let approved = || hardware("upgrade-control-plane");
    approved().off(3, member(None)).passes(0);
    approved().off(3, member(Some("master-0"))).breaks("while master-0 was down");
    hardware("upgrade-workers").off(3, member(None)).breaks("upgrade-control-plane");
}

#[tokio::test(start_paused = true)]
async fn a_template_that_is_left_as_a_machine_must_be_on_record() {
    let shape = ClusterShape::default().with_nodes("3+1").unwrap();
    let cluster = TestCluster::new("vsphere-hardware", shape.with_vsphere(), Scenario::calm());
    let vcenter = cluster.sim.vsphere().unwrap();
    for vm in vcenter.vms().iter().filter(|vm| !vm.is_template) {
        vcenter.change_vm(&vm.node, |vm| vm.version = 19);
    }
    let input = json!({"goal": {"version": 19, "vcenters": [SERVER]}});
    let gates = ["upgrade-templates".to_owned()];
    cluster.run(&input, &gates).await;
    vcenter.change_vm(TEMPLATE, |vm| vm.is_template = false);
    let found = watch_and_judge(&cluster.sim, &cluster.ledger()).await.violations;
    assert!(found.len() == 1 && found[0].contains("no template"), "{found:?}");
    let held = cluster.history().into_iter().filter_map(|record| {
        let Event::ChangeHeld { key, .. } = record.event else {
            return None;
        };
        Some(key)
    });
    let left = held.collect();
    cluster.sim.clock().sleep(Duration::from_secs(1)).await;
    let mut listed = Ledger::default();
    let start = Start::of("vsphere-hardware");
    listed.say(&cluster.sim, "ana", Word::Start(start));
    listed.see(&cluster.sim, Fact::Ended { left });
    let verdict = watch_and_judge(&cluster.sim, &listed).await;
    assert_eq!(verdict, Verdict::default());
}

/// Catches: the cluster is not watched once the run has ended.
#[tokio::test(start_paused = true)]
async fn a_pool_that_is_unpaused_hours_after_the_run_is_found() {
    let cluster = TestCluster::new("cluster-update", ClusterShape::default(), Scenario::calm());
    let input = json!({"wanted": "newest", "pause_days": 14});
    cluster.run(&input, &[]).await;
    cluster.send(Action::Cancel).unwrap().unwrap();
    cluster.resume(None).await.unwrap();
    let ledger = cluster.ledger();
    assert_eq!(judge(&cluster.sim, &ledger), Verdict::default());
    let later = async {
        cluster.sim.clock().sleep(Duration::from_hours(20)).await;
        pause_by_hand(&cluster, "worker", false).await;
    };
    let (verdict, ()) = tokio::join!(watch_and_judge(&cluster.sim, &ledger), later);
    let found = verdict.violations.join("\n");
    assert!(found.contains("lacks the approval of release-pool-worker"), "{found}");
}

#[test]
fn a_withdrawn_approval_allows_nothing_until_it_is_given_again() {
    let withdraw = |case: Case| case.say(2, Word::Withdraw(WORKERS.to_owned()));
    let ahead = withdraw(update().approve(1, WORKERS)).open(3, WORKERS);
    let passed = withdraw(update().pass(1, WORKERS));
    for case in [ahead, passed.clone().open(3, WORKERS), passed] {
        case.clone().drain(5, "worker").breaks("lacks the approval");
        case.approve(4, WORKERS).drain(5, "worker").passes(0);
    }
}
