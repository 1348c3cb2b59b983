use serde_json::json;
use windlass_cluster::PoolName;
use windlass_cluster::testing::fixtures::{at, healthy, node, operator, pool};
use windlass_cluster::views::Status;
use windlass_common::testing::annotate;

use super::*;

#[test]
fn a_daemon_that_ignores_its_round_calls_a_person_after_ten_minutes() {
    for (state, minutes, is_broken) in
        [("Done", 9, false), ("Done", 10, true), ("Working", 10, false)]
    {
        let mut snapshot = healthy();
        node(&mut snapshot, "worker-0", |it| {
            annotate(it, &[("desiredConfig", "rendered-worker-new"), ("state", state)]);
        });
        let mut seen = PoolProgress::unseen(&PoolName::new("worker"));
        seen.under_way.insert("worker-0".into(), at(-minutes));
        let wait = AwaitRound {
            seen,
            goal: RoundGoal::Rest,
            until: None,
            stall_seconds: None,
            accepted: AcceptedFindings::new(),
            is_guarded: false,
            is_in_lane: false,
            beside: None,
        };
        let round = wait.seen.round(&snapshot, &PoolImage::Release).unwrap();
        let found = wait.objections(&round, &snapshot, &HeldDrains::new());
        let calls = found.iter().any(|it| it.concern == Concern::Broken);
        assert_eq!(calls, is_broken, "{state} {minutes}: {found:?}");
    }
}

/// Catches: one reboot of over ten minutes degrades an operator, and so stops all rounds.
#[test]
fn the_echo_of_its_own_slow_node_passes_within_limits() {
    const DAEMON: &str = "MachineConfigDaemonFailed";
    for (cause, ready, minutes_down, slots, minutes_left, holds) in [
        (DAEMON, Status::Unknown, 29, 2, 90, false),
        (DAEMON, Status::Unknown, 30, 2, 90, true),
        (DAEMON, Status::Unknown, 59, 3, 90, false),
        (DAEMON, Status::Unknown, 60, 3, 90, true),
        (DAEMON, Status::Unknown, 15, 3, 30, true),
        (DAEMON, Status::True, 15, 3, 90, true),
        ("RenderConfigFailed", Status::Unknown, 15, 3, 90, true),
    ] {
        let mut snapshot = healthy();
        pool(&mut snapshot, "worker", |it| {
            it.spec.max_unavailable = serde_json::from_value(json!(slots)).unwrap();
        });
        operator(&mut snapshot, "machine-config", |it| {
            it.status.conditions[2].status = Status::True;
            it.status.conditions[2].reason = cause.to_owned();
        });
        node(&mut snapshot, "worker-0", |it| {
            it.status.conditions[0].status = ready;
            it.status.conditions[0].last_transition_time = Some(at(-minutes_down).to_datetime());
            let key = "machineconfiguration.openshift.io/state".to_owned();
            let notes = it.metadata.annotations.get_or_insert_default();
            notes.insert(key, "Working".to_owned());
        });
        let wait = AwaitRound {
            seen: PoolProgress::unseen(&PoolName::new("worker")),
            goal: RoundGoal::Room,
            until: Some(at(minutes_left)),
            stall_seconds: None,
            accepted: AcceptedFindings::new(),
            is_guarded: true,
            is_in_lane: false,
            beside: None,
        };
        let round = wait.seen.round(&snapshot, &PoolImage::Release).unwrap();
        let found = wait.troubles(&round, &snapshot);
        let is_named = found.iter().any(|it| it.subject == "operator machine-config");
        assert_eq!(is_named, holds, "{minutes_down} {minutes_left}: {found:?}");
    }
}

/// The pools `worker` and `master` stand for two lanes. A node of `worker` is down.
#[test]
fn a_node_of_the_other_lane_and_its_echo_hold_no_round() {
    for (has_beside, minutes_down, minutes_left, holds) in
        [(true, 15, 90, false), (true, 15, 30, false), (true, 30, 90, true), (false, 15, 90, true)]
    {
        let mut snapshot = healthy();
        operator(&mut snapshot, "machine-config", |it| {
            it.status.conditions[2].status = Status::True;
            it.status.conditions[2].reason = "MachineConfigDaemonFailed".to_owned();
        });
        node(&mut snapshot, "worker-0", |it| {
            it.status.conditions[0].status = Status::Unknown;
            it.status.conditions[0].last_transition_time = Some(at(-minutes_down).to_datetime());
            annotate(it, &[("state", "Working")]);
        });
        let other = PoolProgress::unseen(&PoolName::new("worker"));
        let wait = AwaitRound {
            seen: PoolProgress::unseen(&PoolName::new("master")),
            goal: RoundGoal::Room,
            until: Some(at(minutes_left)),
            stall_seconds: None,
            accepted: AcceptedFindings::new(),
            is_guarded: false,
            is_in_lane: true,
            beside: has_beside.then(|| Box::new(other)),
        };
        let round = wait.seen.round(&snapshot, &PoolImage::Release).unwrap();
        let found = wait.troubles(&round, &snapshot);
        assert_eq!(!found.is_empty(), holds, "{minutes_down}: {found:?}");

        std::sync::Arc::make_mut(&mut snapshot.draining_since)
            .insert("worker-0".into(), at(-minutes_down));
        let round = wait.seen.round(&snapshot, &PoolImage::Release).unwrap();
        let blocked = HeldDrains::from([("worker-0".into(), DrainHold::Lasting)]);
        assert_eq!(wait.tolerates(&round, &snapshot, &blocked), has_beside);
    }
}
