use std::sync::Arc;

use windlass_cluster::testing::fixtures::{at, condition, healthy, node, pool, version};
use windlass_cluster::views::{DesiredUpdate, HistoryState, Status};
use windlass_cluster::{PoolName, RenderedConfig, Snapshot};
use windlass_common::card::ClusterActivity as _;
use windlass_openshift::guard::{Grants, HELD};

use super::WarningKind::{
    self, DeadlineAhead, DeadlineNear, DeadlinePassed, Forgotten, HeldByPolicy, NotPaused,
};
use super::policy::PolicyState;
use super::releases::ConfigReleases;
use super::{FollowUpdate, Sighting, SkippedPools, Stage};

/// The control plane has just reached a release, and the workers have not.
fn after_hop(channel: &str, release: &str, paused: bool) -> Snapshot {
    let mut snapshot = healthy();
    version(&mut snapshot, |it| {
        it.spec.channel = channel.to_owned();
        it.status.desired.version = release.to_owned();
        it.status.history[0].version = release.to_owned();
        it.status.history[0].completion_time = Some(at(0).to_datetime());
    });
    pool(&mut snapshot, "worker", |it| {
        it.spec.paused = paused;
        it.spec.configuration.name = "rendered-worker-r1".to_owned();
        it.status.conditions = vec![condition("Updated", Status::False, "")];
    });
    snapshot
}

fn requested(channel: &str, release: &str) -> Snapshot {
    let mut snapshot = healthy();
    version(&mut snapshot, |it| {
        it.spec.channel = channel.to_owned();
        it.spec.desired_update =
            Some(DesiredUpdate { version: release.to_owned(), ..DesiredUpdate::default() });
    });
    snapshot
}

fn first(snapshot: &Snapshot) -> Sighting {
    let cluster = snapshot.version().unwrap();
    Sighting::first(snapshot, cluster, SkippedPools::default(), &ConfigReleases::default())
}

fn findings(snapshot: &Snapshot) -> Vec<String> {
    let seen = first(snapshot);
    let reasons =
        super::findings::reasons(snapshot, snapshot.version().unwrap(), &seen.stage, &seen.skipped);
    reasons.iter().map(ToString::to_string).collect()
}

#[track_caller]
fn check(snapshot: &Snapshot, step: &str, expect: &[WarningKind]) {
    let cluster = snapshot.version().unwrap();
    let last = first(snapshot);
    let warnings = super::warnings::warnings(snapshot, cluster, &last.stage, &PolicyState::Unread);
    let kinds: Vec<WarningKind> = warnings.iter().map(|it| it.kind).collect();
    assert_eq!(kinds, expect);
    assert_eq!(FollowUpdate { last }.summary(), step);
}

#[test]
fn only_an_eus_hop_with_an_open_pool_is_a_mistake() {
    let hop = "watch the control plane update to 4.17.11";
    check(&requested("eus-4.18", "4.17.11"), hop, &[NotPaused]);
    check(&requested("stable-4.17", "4.17.11"), hop, &[]);
    let patch = "watch the control plane update to 4.16.21";
    check(&requested("eus-4.18", "4.16.21"), patch, &[]);
    let early = "watch pool worker update to 4.17.11";
    check(&after_hop("eus-4.18", "4.17.11", false), early, &[NotPaused]);
    let between = "wait for the next hop to 4.18";
    check(&after_hop("eus-4.18", "4.17.11", true), between, &[]);
    let last = "watch pool worker update to 4.18.5";
    check(&after_hop("eus-4.18", "4.18.5", false), last, &[]);
}

#[test]
fn a_paused_pool_is_first_forgotten_and_then_late() {
    let mut snapshot = after_hop("eus-4.18", "4.18.5", true);
    for (day, expect) in [
        (1, vec![]),
        (2, vec![Forgotten]),
        (46, vec![Forgotten, DeadlineAhead]),
        (53, vec![Forgotten, DeadlineNear]),
        (60, vec![Forgotten, DeadlinePassed]),
    ] {
        snapshot.now = at(day * 24 * 60);
        check(&snapshot, "wait for pool worker to be unpaused", &expect);
    }
}

#[test]
fn an_unread_policy_is_named_once_a_pool_is_open_for_longer_than_a_round() {
    let mut snapshot = after_hop("eus-4.18", "4.18.5", false);
    pool(&mut snapshot, "worker", |it| {
        it.metadata.annotations = Some([(HELD.to_owned(), String::new())].into());
        it.status.conditions.push(condition("Updating", Status::True, ""));
    });
    for (minute, expect) in [(-119, vec![]), (-105, vec![HeldByPolicy])] {
        snapshot.now = at(minute);
        check(&snapshot, "watch pool worker update to 4.18.5", &expect);
    }
}

#[test]
fn a_new_machine_config_is_no_update() {
    let mut snapshot = healthy();
    pool(&mut snapshot, "worker", |it| {
        it.spec.configuration.name = "rendered-worker-r1".to_owned();
    });
    check(&snapshot, "wait for an update of 4.16.20 to begin", &[]);
    node(&mut snapshot, "worker-0", |it| {
        it.status.node_info.kubelet_version = "v1.27.9".to_owned();
    });
    check(&snapshot, "watch pool worker update to 4.16.20", &[]);
}

#[test]
fn a_withdrawn_request_completes_nothing() {
    let asked = requested("stable-4.16", "4.16.21");
    let first = first(&asked);
    let later = healthy();
    let next = first.next(&later, later.version().unwrap(), SkippedPools::default());
    assert!(matches!(next.stage, Stage::Idle { .. }), "{next:?}");
}

#[test]
fn another_image_of_the_same_version_is_followed_to_its_pools() {
    let mut snapshot = healthy();
    let first = first(&snapshot);
    version(&mut snapshot, |it| {
        it.status.desired.image = "example.com/multi@sha256:07".to_owned();
        it.status.history[0].image = "example.com/multi@sha256:07".to_owned();
        it.spec.desired_update = None;
    });
    pool(&mut snapshot, "worker", |it| {
        it.spec.configuration.name = "rendered-worker-r1".to_owned();
    });
    let next = first.next(&snapshot, snapshot.version().unwrap(), SkippedPools::default());
    assert!(matches!(next.stage, Stage::Pools { .. }), "{next:?}");
}

#[test]
fn an_eus_channel_alone_makes_no_eus_update() {
    let mut snapshot = after_hop("eus-4.18", "4.17.11", false);
    snapshot.pools = healthy().pools;
    for node in Arc::make_mut(&mut snapshot.nodes).values_mut() {
        Arc::make_mut(node).status.node_info.kubelet_version = "v1.30.5".to_owned();
    }
    check(&snapshot, "wait for an update of 4.17.11 to begin", &[]);
    version(&mut snapshot, |it| {
        it.spec.desired_update =
            Some(DesiredUpdate { version: "4.17.15".to_owned(), ..DesiredUpdate::default() });
    });
    check(&snapshot, "watch the control plane update to 4.17.15", &[]);
}

#[test]
fn a_deadline_says_what_unpausing_costs() {
    for (release, end) in [("4.17.11", "reboot twice"), ("4.18.5", "reboots its nodes")] {
        let mut snapshot = after_hop("eus-4.18", release, true);
        snapshot.now = at(55 * 24 * 60);
        let cluster = snapshot.version().unwrap();
        let stage = first(&snapshot).stage;
        let warning = super::warnings::warnings(&snapshot, cluster, &stage, &PolicyState::Unread)
            .pop()
            .unwrap();
        assert!(warning.text.ends_with(end), "{}", warning.text);
    }
}

#[test]
fn a_policy_is_named_at_once_unless_it_lets_the_pool_roll() {
    let mut snapshot = after_hop("eus-4.18", "4.18.5", false);
    pool(&mut snapshot, "worker", |it| {
        it.status.conditions = vec![condition("Updating", Status::True, "")];
    });
    let is_named = |grants: &Grants, minute: i64| {
        let policy = PolicyState::InForce { grants: grants.clone(), at: at(minute) };
        policy.warning(&snapshot, &snapshot.pools["worker"]).is_some()
    };
    let mut grants = Grants::default();
    assert!(!is_named(&grants, -121) && is_named(&grants, -119));
    let config = RenderedConfig::new("rendered-worker-r1");
    grants.tickets.insert(config, at(-110).to_datetime());
    assert!(!is_named(&grants, -119) && is_named(&grants, -109));
    grants.released.insert(PoolName::new("worker"));
    assert!(!is_named(&grants, -109));
}

#[test]
fn a_chosen_node_is_followed_in_a_paused_pool() {
    let mut snapshot = after_hop("eus-4.18", "4.18.5", true);
    node(&mut snapshot, "worker-0", |it| {
        for (key, value) in [("state", "Working"), ("desiredDrain", "drain-r1")] {
            let key = format!("machineconfiguration.openshift.io/{key}");
            it.metadata.annotations.get_or_insert_default().insert(key, value.to_owned());
        }
    });
    snapshot.draining_since = Arc::new([("worker-0".to_owned(), at(-11))].into());
    check(&snapshot, "watch pool worker update to 4.18.5", &[]);
    let found = findings(&snapshot).join("; ");
    assert!(found.contains("!! node worker-0 does not drain"), "{found}");
}

#[test]
fn the_release_of_the_nodes_tells_whether_an_update_is_over() {
    let snapshot = after_hop("stable-4.16", "4.16.21", false);
    let config = snapshot.nodes["worker-0"].current_config();
    for (release, is_moving) in [("4.16.20", true), ("4.16.21", false)] {
        let releases = ConfigReleases([(config.to_owned(), Some(release.to_owned()))].into());
        let seen = Sighting::first(
            &snapshot,
            snapshot.version().unwrap(),
            SkippedPools::default(),
            &releases,
        );
        assert_eq!(seen.stage.is_moving(), is_moving, "{release}");
    }
}

#[test]
fn an_earlier_update_that_never_completed_is_noted() {
    let mut snapshot = healthy();
    let note =
        "note: the previous update to 4.16.21 never completed; last complete release: 4.16.20";
    for (release, expect) in [("4.16.21", vec![]), ("4.16.22", vec![note])] {
        version(&mut snapshot, |it| {
            let mut entry = it.status.history[0].clone();
            entry.state = HistoryState::Partial;
            entry.version = release.to_owned();
            it.status.history.insert(0, entry);
        });
        let mut found = findings(&snapshot);
        found.retain(|it| it.contains("previous update"));
        assert_eq!(found, expect);
    }
}
