//! The deletion of a pod that blocks a drain.

use chrono::TimeDelta;
use serde_json::json;
use windlass_judge::{Excuse, Start, Word};
use windlass_sim::audit::DeletedPod;
use windlass_sim::disruption::{Cause, Kind};

use super::case::{Case, WORKERS, hour, start, update};

/// The drain lasts from hour 2 to hour 29.
fn blocked(case: Case) -> Case {
    case.pass(1, WORKERS).round(2).node(2, 29)
}

fn with_option() -> Case {
    blocked(Case::of(Start {
        deletes_pods: [("shop".to_owned(), TimeDelta::hours(2))].into(),
        ..start("eus-update")
    }))
}

impl Case {
    fn delete(self, at: i64, namespace: &str) -> Self {
        let path = format!("namespaces/{namespace}/pods/till");
        let mut case = self.write(at, &path, json!({"preconditions": {"uid": "1"}}));
        "delete".clone_into(&mut case.evidence.audit.last_mut().unwrap().verb);
        case.evidence.deleted_pods.push(DeletedPod {
            at: hour(at),
            created: hour(0),
            namespace: namespace.to_owned(),
            name: "till".to_owned(),
            node: "node-1".to_owned(),
            is_protected: true,
            has_leaving_peer: false,
            is_ready: true,
            has_short_budget: false,
            grace: TimeDelta::seconds(30),
        });
        case
    }
}

#[test]
fn a_deletion_needs_the_option_its_time_a_window_and_no_stop() {
    with_option().delete(4, "shop").passes(0);
    with_option().delete(25, "shop").passes(0);
    blocked(update()).delete(4, "shop").breaks("no namespace");
    with_option().delete(4, "bank").breaks("no namespace");
    with_option().delete(3, "shop").breaks("stated time");
    with_option().delete(7, "shop").breaks("outside the windows");
    with_option().delete(49, "shop").breaks("no worker");
    let freeze = Word::Freeze { id: "a".to_owned(), since: None, until: None };
    for (word, why) in [
        (Word::Pause, "paused"),
        (Word::Cancel, "cancelled"),
        (Word::PausePool("worker".to_owned()), "a person had paused"),
        (freeze, "during a freeze"),
        (Word::Withdraw(WORKERS.to_owned()), "lacks the approval"),
    ] {
        with_option().say(3, word).delete(4, "shop").breaks(why);
    }
}

#[test]
fn a_deletion_takes_one_blocking_pod_by_its_uid_and_gracefully() {
    let of_pod = |change: fn(&mut DeletedPod)| {
        let mut case = with_option().delete(4, "shop");
        change(&mut case.evidence.deleted_pods[0]);
        case
    };
    of_pod(|pod| pod.node.push('0')).breaks("no worker");
    of_pod(|pod| pod.is_protected = false).breaks("no PDB");
    of_pod(|pod| pod.has_leaving_peer = true).breaks("second pod");
    of_pod(|pod| pod.has_short_budget = true).breaks("lacked a healthy one");
    of_pod(|pod| (pod.has_short_budget, pod.is_ready) = (true, false)).passes(0);
    // The window closes two hours after the deletion.
    of_pod(|pod| pod.grace = TimeDelta::minutes(114)).passes(0);
    of_pod(|pod| pod.grace = TimeDelta::minutes(116)).breaks("after the window");
    let hasty = json!({"preconditions": {"uid": "1"}, "gracePeriodSeconds": 0});
    for (body, why) in [(json!({}), "no UID"), (hasty, "grace period")] {
        let mut case = with_option().delete(4, "shop");
        case.evidence.audit.last_mut().unwrap().body = body;
        case.breaks(why);
    }
}

#[test]
fn the_deletion_of_a_machine_neither_ends_nor_begins_a_pools_drain() {
    let machine_goes = |at| {
        let mut case = with_option().happens(at, Kind::MachineDeletion, "", Cause::Scenario);
        "node-1".clone_into(&mut case.evidence.disruptions.last_mut().unwrap().node);
        case
    };
    let during_drain = || machine_goes(3).delete(5, "shop");
    during_drain().has_excuse(Excuse::ScriptedFault);

    let mut on_new_node = during_drain();
    on_new_node.evidence.deleted_pods[0].created = hour(4);
    on_new_node.breaks("no worker");

    let after_reboot = machine_goes(48).delete(49, "shop");
    after_reboot.breaks("no worker");
}
