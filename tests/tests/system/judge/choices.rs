//! A run chooses a node by writing its `desiredConfig`.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_judge::{Excuse, Fact, Ledger, Start, Word, judge, judge_evidence};
use windlass_sim::disruption::{Cause, Kind};
use windlass_sim::ledger::{ClientChoice, NodeTarget, PoolClass, PoolView};
use windlass_sim::store::resources::{MACHINECONFIGPOOLS, NODES};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::TestCluster;
use windlass_tests::migration::pause_by_hand;

use super::case::{Case, WORKERS, hour, in_rounds, start};

const DESIRED: &str = "machineconfiguration.openshift.io/desiredConfig";
const OUTSIDE: &str = "outside the windows";
const SLOTS: &str = "beyond the slots";

fn target(config: &str) -> NodeTarget {
    NodeTarget { config: config.to_owned(), image: String::new() }
}

impl Case {
    /// From this time on, the workers have these free slots and this target.
    fn view(mut self, at: DateTime<Utc>, free_slots: usize, target: Option<NodeTarget>) -> Self {
        self.evidence.pool_views.push(PoolView {
            at,
            pool: "worker".to_owned(),
            free_slots,
            target,
            choices: self.evidence.choices.len(),
        });
        self
    }

    /// The run writes this config on the worker that is the next to be disrupted.
    fn writes(mut self, at: i64, config: &str) -> Self {
        let node = format!("node-{}", self.evidence.disruptions.len() + 1);
        let path = format!("/metadata/annotations/{}", DESIRED.replace('/', "~1"));
        let body = json!([{"op": "add", "path": path, "value": config}]);
        let path = format!("nodes/{node}?fieldManager=windlass");
        self.evidence.choices.push(ClientChoice {
            at: hour(at),
            node,
            pool: "worker".to_owned(),
            is_required: false,
            target: target(config),
            class: PoolClass::General,
            has_two_lanes: false,
            beside: Vec::new(),
        });
        self.write(at, &path, body)
    }

    /// Like `writes`, with a free slot and for the pool's target.
    fn chooses(self, at: i64, config: &str) -> Self {
        let free = self.view(hour(at - 1), 1, Some(target(config)));
        free.writes(at, config)
    }

    /// The run chooses a worker, which is drained at once, and reboots at the second time.
    fn rolls(self, at: i64, reboots: i64) -> Self {
        self.chooses(at, "new").node(at, reboots)
    }
}

fn approved() -> Case {
    in_rounds().pass(2, WORKERS)
}

#[test]
fn a_choice_needs_a_window_and_what_follows_from_it_may_overrun() {
    approved().rolls(3, 3).rolls(26, 26).passes(0);
    approved().rolls(5, 7).passes(1);
    approved().rolls(3, 3).rolls(7, 7).breaks(OUTSIDE);
    approved().chooses(7, "new").breaks(OUTSIDE);
    let overridden = || approved().say(7, Word::Override).rolls(7, 8);
    overridden().rolls(13, 14).passes(0);
    overridden().rolls(14, 14).breaks(OUTSIDE);
}

#[test]
fn an_override_of_a_hop_is_not_spent_on_a_later_choice() {
    let hop = approved().say(7, Word::Override).update(7, "4.17.11");
    hop.clone().rolls(9, 9).breaks(OUTSIDE);
    hop.say(9, Word::Override).rolls(9, 9).passes(0);
}

#[test]
fn no_node_is_chosen_under_a_stop_but_a_chosen_one_goes_on() {
    let freeze = Word::Freeze { id: "a".to_owned(), since: None, until: None };
    for (word, why) in [
        (Word::Cancel, "after the run was cancelled"),
        (Word::Pause, "while the run was paused"),
        (Word::Skip, "after the cluster was skipped"),
        (freeze, "during a freeze"),
        (Word::PausePool("worker".to_owned()), "a person had paused"),
        (Word::Withdraw(WORKERS.to_owned()), "lacks the approval"),
    ] {
        let stopped = || approved().say(3, word.clone());
        stopped().rolls(2, 5).passes(0);
        stopped().rolls(4, 4).breaks(why);
    }
    approved().end(3).rolls(4, 4).breaks("the run had ended");
}

#[test]
fn only_a_choice_on_its_way_at_a_stop_is_excused() {
    let cancelled = || approved().say(3, Word::Cancel);
    cancelled().rolls(3, 3).has_excuse(Excuse::UnderWay);
    let (key, away_since) = ("pool/worker/paused".to_owned(), hour(2));
    let reported = cancelled().see(5, Fact::Undone { key, away_since });
    reported.rolls(4, 4).breaks("cancelled");
}

#[test]
fn a_choice_needs_the_approval_of_its_configuration() {
    let lacks = "lacks the approval of release-pool-worker";
    in_rounds().rolls(3, 3).breaks(lacks);
    in_rounds().open(2, WORKERS).rolls(3, 3).breaks(lacks);
    let first = || approved().rolls(3, 3);
    first().open(4, WORKERS).rolls(5, 5).breaks(lacks);
    first().chooses(5, "newer").breaks("not for the approved new");
    first().pass(4, WORKERS).chooses(5, "newer").passes(0);
}

#[test]
fn another_image_needs_another_approval() {
    let rebuilt = |case: Case| {
        let mut case = case.chooses(5, "new");
        let target = &mut case.evidence.choices[1].target;
        "rebuilt".clone_into(&mut target.image);
        case.evidence.pool_views[1].target = Some(target.clone());
        case
    };
    let first = || approved().rolls(3, 3);
    rebuilt(first()).breaks("not for the approved image");
    rebuilt(first().pass(4, WORKERS)).passes(0);
}

#[test]
fn a_choice_is_for_what_its_pool_wanted_a_moment_ago() {
    let with_image = NodeTarget { image: "built".to_owned(), ..target("new") };
    for other in [Some(target("newer")), Some(with_image), None] {
        let changed = |seconds| {
            let before = approved().view(hour(2), 1, Some(target("new")));
            let at = hour(3) - TimeDelta::seconds(seconds);
            before.view(at, 1, other.clone()).writes(3, "new")
        };
        changed(4).passes(0);
        changed(5).breaks("not for the configuration and image");
    }
}

#[test]
fn a_choice_takes_a_slot_that_was_free_a_moment_ago() {
    /// Its seconds before the choices, and its free slots.
    type View = (i64, usize);
    let rows: [(&[View], usize, bool); 8] = [
        (&[(60, 1)], 1, true),
        (&[(60, 0)], 1, false),
        (&[(60, 2)], 2, true),
        (&[(60, 2)], 3, false),
        (&[(60, 0), (0, 1)], 1, true),
        (&[(60, 1), (4, 0)], 1, true),
        (&[(60, 1), (5, 0)], 1, false),
        (&[(60, 1), (4, 0), (2, 1)], 2, false),
    ];
    for (views, choices, is_allowed) in rows {
        let mut case = approved();
        for (seconds, free) in views {
            let at = hour(3) - TimeDelta::seconds(*seconds);
            case = case.view(at, *free, Some(target("new")));
        }
        let case = (0..choices).fold(case, |case, _| case.writes(3, "new").node(3, 3));
        let found = judge_evidence(&case.evidence, &case.ledger).violations;
        let beyond = found.iter().filter(|it| it.contains(SLOTS)).count();
        let expected = usize::from(!is_allowed);
        assert_eq!([beyond, found.len()], [expected; 2], "{views:?}, {choices}");
    }
}

#[test]
fn no_node_of_a_required_pool_is_chosen() {
    let mut case = approved().rolls(3, 3);
    case.evidence.choices[0].is_required = true;
    case.breaks("only the controller may roll");
}

#[test]
fn another_clients_choice_is_not_the_runs_but_its_drain_is_judged() {
    let by_hand = |mut case: Case| {
        let path = &mut case.evidence.audit[0].path;
        *path = path.replace("windlass", "kubectl-annotate");
        case
    };
    by_hand(in_rounds().chooses(7, "new")).passes(0);
    by_hand(in_rounds().rolls(3, 3)).breaks("the drain of node-1");
}

#[test]
fn a_taint_is_no_choice() {
    let taints = json!([{"op": "add", "path": "/spec/taints", "value": [{"key": "a"}]}]);
    in_rounds().write(7, "nodes/node-1", taints).passes(0);
}

#[test]
fn between_rounds_the_controller_may_not_go_on_by_itself() {
    let first = || approved().rolls(3, 3);
    first().node(5, 5).node(7, 7).breaks(OUTSIDE);
    first().chosen(7, Cause::Scenario).breaks(OUTSIDE);
    let returned = first().set_paused(4, false).chosen(7, Cause::Scenario);
    returned.has_excuse(Excuse::ScriptedFault);
}

#[test]
fn the_next_run_does_not_answer_for_a_node_that_the_last_one_chose() {
    let chosen = approved().chooses(2, "new").end(3);
    let mut case = chosen.say(4, Word::Start(start("eus-update"))).node(2, 8);
    case.evidence.disruptions[0].at = hour(7);
    case.has_excuse(Excuse::Earlier);
}

#[test]
fn a_migration_chooses_nodes_behind_its_own_gates_and_in_windows() {
    for (workflow, gate) in
        [("sdn-to-ovn", "prepare-nodes"), ("sdn-to-ovn", "adopt"), ("ovn-to-sdn", "prepare-nodes")]
    {
        let unapproved = Case::at_night(workflow).pass(1, WORKERS);
        unapproved.rolls(3, 3).breaks("lacks the approval of prepare-nodes");
        let begun = || Case::at_night(workflow).pass(1, gate).drain(2, "master").rolls(3, 3);
        begun().rolls(26, 26).passes(0);
        begun().rolls(7, 7).breaks(OUTSIDE);
        begun().say(4, Word::Pause).rolls(5, 5).breaks("paused");
        let cancelled = || begun().say(4, Word::Cancel);
        cancelled().rolls(5, 5).breaks("cancelled");
        let taken_back = cancelled().pass(4, "take-back-migration");
        taken_back.chooses(5, "old").passes(0);
        begun().chooses(5, "newer").breaks("not for the approved");
        let switch = begun().pass(4, "switch-network");
        let switched = switch.happens(4, Kind::NetworkSwitch, "", Cause::Client);
        switched.chooses(5, "newer").passes(0);
    }
}

/// Catches: the simulator's records of choices and slots do not fit the judge's rule.
#[tokio::test(start_paused = true)]
async fn the_judge_reads_the_choices_of_a_simulated_cluster() {
    let rows: [(&[&str], &[&str]); 3] = [
        (&["worker-0"], &[]),
        (&["worker-0", "worker-1"], &[SLOTS]),
        (&["master-0"], &["only the controller"]),
    ];
    for (nodes, expected) in rows {
        let shape = ClusterShape::default().with_nodes("3+2").unwrap();
        let cluster = TestCluster::new("cluster-update", shape, Scenario::calm());
        let sim = &cluster.sim;
        pause_by_hand(&cluster, "worker", true).await;
        let added = json!({"kind": "machine-config-added", "pool": "worker"});
        sim.disturb(serde_json::from_value(added).unwrap());
        let minutes = |count: u64| sim.clock().sleep(Duration::from_secs(count * 60));
        minutes(5).await;
        let mut ledger = Ledger::default();
        ledger.say(sim, "ana", Word::Start(Start::of("cluster-update")));
        let (gate, text) = (WORKERS.to_owned(), String::new());
        ledger.see(sim, Fact::Asked { gate, text });
        ledger.say(sim, "ana", Word::Approve(WORKERS.to_owned()));
        let pool = sim.store().get(&MACHINECONFIGPOOLS, None, "worker");
        let config = &pool.unwrap()["spec"]["configuration"]["name"];
        for node in nodes {
            let choose = |it: &mut Value| it["metadata"]["annotations"][DESIRED] = config.clone();
            sim.store().modify(&NODES, None, node, choose).unwrap();
        }
        minutes(2).await;
        assert_eq!(sim.disruptions().len(), nodes.len());
        let found = judge(sim, &ledger).violations;
        assert_eq!(found.len(), expected.len(), "{found:?}");
        let mut pairs = found.iter().zip(expected);
        assert!(pairs.all(|(line, words)| line.contains(words)), "{found:?}");
    }
}
