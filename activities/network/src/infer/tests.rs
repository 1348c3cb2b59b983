use windlass_cluster::{NodeName, PoolName, RenderedConfig};
use windlass_openshift::pool::PoolState;

use super::*;
use crate::NetworkPlugin;

const SDN: &str = "OpenShiftSDN";
const OVN: &str = "OVNKubernetes";

/// The switch time used in the fixtures.
fn switch() -> Timestamp {
    Timestamp::from_micros(1_772_431_200_000_000)
}

fn node(name: &str, unprepared: Option<&str>, booted: Result<Timestamp, String>) -> MigratingNode {
    MigratingNode {
        boot: Boot {
            node: NodeName::new(name),
            boot_id: format!("boot-of-{name}"),
            addresses: Vec::new(),
            control_plane: false,
            server: None,
        },
        control_plane: name.starts_with("master"),
        unprepared: unprepared.map(str::to_owned),
        is_updating: false,
        silent: None,
        booted,
    }
}

/// OpenShift SDN, with no migration started.
fn before() -> MigrationSnapshot {
    let pool = PoolState {
        name: PoolName::new("worker"),
        paused: false,
        target: RenderedConfig::new("rendered-worker-1"),
        rolled_out: RenderedConfig::new("rendered-worker-1"),
        nodes: 1,
        max_unavailable: "1".to_owned(),
        required: false,
        is_resized: false,
        updated: None,
        pause: None,
    };
    let not = Some("runs rendered-worker-1");
    MigrationSnapshot {
        from: NetworkPlugin::OpenShiftSdn,
        to: NetworkPlugin::OvnKubernetes,
        wished: SDN.to_owned(),
        applied: SDN.to_owned(),
        accepted: String::new(),
        asked: String::new(),
        otherwise: None,
        refused: None,
        old_settings: true,
        old_namespace: Some(("u1".to_owned(), false)),
        old_daemons: true,
        new_namespace: None,
        new_daemons: None,
        pools: vec![(pool, false)],
        nodes: vec![
            node("master-0", not, Err("not asked".to_owned())),
            node("worker-0", not, Err("not asked".to_owned())),
        ],
        unwell: Vec::new(),
    }
}

fn prepared() -> MigrationSnapshot {
    let mut picture = before();
    (picture.asked, picture.accepted) = (OVN.to_owned(), OVN.to_owned());
    picture.pools[0].1 = true;
    for node in &mut picture.nodes {
        node.unprepared = None;
    }
    picture
}

/// Switched; the nodes booted `seconds` after the switch.
fn switched(seconds: [i64; 2]) -> MigrationSnapshot {
    let mut picture = prepared();
    (picture.wished, picture.applied) = (OVN.to_owned(), OVN.to_owned());
    (picture.old_daemons, picture.new_namespace, picture.new_daemons) =
        (false, Some(switch()), Some(switch()));
    for (node, seconds) in picture.nodes.iter_mut().zip(seconds) {
        node.booted = Ok(Timestamp::from_micros(switch().as_micros() + seconds * 1_000_000));
    }
    picture
}

fn ended(seconds: [i64; 2]) -> MigrationSnapshot {
    let mut picture = switched(seconds);
    (picture.asked, picture.accepted) = (String::new(), String::new());
    picture
}

#[test]
fn each_step_is_inferred_from_cluster_state() {
    let check = |picture: MigrationSnapshot,
                 edit: &dyn Fn(&mut MigrationSnapshot),
                 step: MigrationStep,
                 left: &[&str]| {
        let mut picture = picture;
        edit(&mut picture);
        let found = decide(&picture);
        assert_eq!((found.step, found.refusals.as_slice()), (Some(step), [].as_slice()));
        let names: Vec<&str> = found.left.all().map(|boot| boot.node.as_str()).collect();
        assert_eq!(names, left);
        assert!(
            !found.evidence.is_empty() && !found.done.is_empty() && !found.next.is_empty(),
            "{found:?}"
        );
    };
    check(prepared(), &|_| {}, MigrationStep::Prepared, &[]);
    check(prepared(), &|picture| picture.accepted = String::new(), MigrationStep::Preparing, &[]);
    check(
        prepared(),
        &|picture| picture.nodes[1].unprepared = Some("behind".to_owned()),
        MigrationStep::Preparing,
        &[],
    );
    check(switched([-900, -900]), &|_| {}, MigrationStep::Switched, &["worker-0", "master-0"]);
    check(switched([-900, 300]), &|_| {}, MigrationStep::Switched, &["master-0"]);
    check(switched([300, 300]), &|_| {}, MigrationStep::Rebooted, &[]);
    check(ended([300, 300]), &|_| {}, MigrationStep::CleanedInPart, &[]);
    check(
        ended([300, 300]),
        &|picture| picture.old_settings = false,
        MigrationStep::CleanedInPart,
        &[],
    );
    let cleaned = |picture: &mut MigrationSnapshot| {
        (picture.old_settings, picture.old_namespace) = (false, None);
    };
    check(ended([300, 300]), &cleaned, MigrationStep::Done, &[]);
    // Installed with OVN-Kubernetes, so boot times are irrelevant.
    check(ended([-900, -900]), &cleaned, MigrationStep::Done, &[]);
}

fn assert_refused(
    mut picture: MigrationSnapshot,
    edit: &dyn Fn(&mut MigrationSnapshot),
    parts: &[&str],
) {
    edit(&mut picture);
    let found = decide(&picture);
    let refusals = found.refusals.join("\n");
    assert!(found.step.is_none() && found.left.all().next().is_none(), "{found:?}");
    for part in parts {
        assert!(refusals.contains(part), "{refusals}");
    }
}

fn set(
    field: fn(&mut MigrationSnapshot) -> &mut String,
    text: &'static str,
) -> impl Fn(&mut MigrationSnapshot) {
    move |picture: &mut MigrationSnapshot| text.clone_into(field(picture))
}

#[test]
fn mixed_or_contradictory_state_is_refused_with_advice() {
    assert_refused(
        before(),
        &|_| {},
        &["no migration to OVNKubernetes has started yet", "windlass start sdn-to-ovn"],
    );
    assert_refused(
        before(),
        &|picture| picture.nodes[0].unprepared = None,
        &["1 of 2 nodes", "they are being rolled back", "oc get mcp"],
    );
    assert_refused(
        before(),
        &set(|picture| &mut picture.accepted, OVN),
        &["they are being rolled back"],
    );
    assert_refused(before(), &|picture| picture.nodes.clear(), &["no nodes"]);
    assert_refused(
        prepared(),
        &|picture| picture.otherwise = Some(OtherNetworkChange::Live),
        &["windlass adopt-procedure sdn-to-ovn --live"],
    );
    let refused = |picture: &mut MigrationSnapshot| {
        picture.refused = Some("cannot change ServiceNetwork during migration.".to_owned());
    };
    assert_refused(
        prepared(),
        &refused,
        &["cannot change ServiceNetwork", "oc get clusteroperator network"],
    );
    assert_refused(
        prepared(),
        &set(|picture| &mut picture.asked, "Calico"),
        &["a migration to Calico was requested"],
    );
    assert_refused(
        prepared(),
        &set(|picture| &mut picture.applied, "Kuryr"),
        &["the cluster's network is Kuryr"],
    );
    assert_refused(
        prepared(),
        &set(|picture| &mut picture.wished, OVN),
        &["the network operator is working on it; wait until"],
    );
    assert_refused(
        prepared(),
        &set(|picture| &mut picture.wished, "Calico"),
        &["set it back to OpenShiftSDN"],
    );
    assert_refused(
        prepared(),
        &|picture| picture.new_daemons = Some(switch()),
        &["has the daemons of", "get daemonset ovnkube-node"],
    );
}

#[test]
fn incomplete_or_reverted_switch_is_refused() {
    assert_refused(
        switched([300, 300]),
        &set(|picture| &mut picture.wished, SDN),
        &["someone is switching it back"],
    );
    assert_refused(
        switched([300, 300]),
        &set(|picture| &mut picture.accepted, ""),
        &["has not applied its configuration yet"],
    );
    assert_refused(
        switched([300, 300]),
        &|picture| picture.old_daemons = true,
        &["has not applied its configuration yet"],
    );
    assert_refused(
        switched([300, 300]),
        &|picture| picture.new_daemons = None,
        &["has not applied its configuration yet"],
    );
}

#[test]
fn a_silent_node_does_not_keep_the_others_from_their_reboots() {
    let silence = |picture: &mut MigrationSnapshot| {
        let node = &mut picture.nodes[1];
        node.booted = Err("it is not ready".to_owned());
        node.silent = Some("node worker-0 is silent".to_owned());
    };
    let mut picture = switched([-300, 300]);
    silence(&mut picture);
    let found = decide(&picture);
    assert_eq!(found.step, Some(MigrationStep::Switched));
    assert_eq!(found.left.all().count(), 2);
    assert_refused(
        switched([300, 300]),
        &silence,
        &["since the switch: node worker-0 is silent; then adopt again"],
    );
}

#[test]
fn no_one_is_told_only_to_wait_for_an_operator_that_has_failed() {
    let fail = |picture: &mut MigrationSnapshot| {
        picture.new_daemons = None;
        picture.unwell = vec!["network".to_owned()];
    };
    assert_refused(switched([300, 300]), &fail, &["the operator is degraded"]);
}

#[test]
fn uncertain_unsafe_or_missed_reboot_is_refused() {
    assert_refused(
        switched([30, 300]),
        &|_| {},
        &["whether master-0 has rebooted", "too close to the switch", "oc debug node/master-0"],
    );
    assert_refused(switched([-30, 300]), &|_| {}, &["too close to the switch"]);
    let hangs = |picture: &mut MigrationSnapshot| {
        picture.nodes[1].booted = Err("it is not ready".to_owned());
    };
    assert_refused(
        switched([300, 300]),
        &hangs,
        &["can't tell whether worker-0 has rebooted since the switch: it is not ready"],
    );
    // A namespace from an earlier migration: boots between its creation and the DaemonSet's are
    // inconclusive.
    let old = |picture: &mut MigrationSnapshot| {
        picture.new_namespace = Some(Timestamp::from_micros(1_770_000_000_000_000));
    };
    assert_refused(
        switched([-900, 300]),
        &old,
        &["whether master-0 has rebooted", "some time between"],
    );
    let bare = |picture: &mut MigrationSnapshot| {
        picture.nodes[0].unprepared = Some("master-0 runs old".to_owned());
    };
    assert_refused(
        switched([-900, 300]),
        &bare,
        &["master-0 runs old: it would come back from its reboot without a network"],
    );
    assert_refused(
        ended([-900, 300]),
        &|_| {},
        &["the migration was ended, but master-0 have not rebooted", "shutdown -r +1"],
    );
    let unwell = |picture: &mut MigrationSnapshot| {
        (picture.old_settings, picture.old_namespace) = (false, None);
        picture.unwell = vec!["ingress".to_owned()];
    };
    assert_refused(ended([-900, 300]), &unwell, &["the migration was ended, but master-0"]);
}

#[test]
fn an_approval_covers_fewer_reboots_and_no_other_step() {
    let both = decide(&switched([-900, -900]));
    let one = decide(&switched([-900, 300]));
    let mut again = one.clone();
    again.left.control_plane[0].boot_id = "another".to_owned();
    assert!(both.covers(&one) && both.covers(&both));
    assert!(!one.covers(&both), "a node more would reboot");
    assert!(!one.covers(&again), "it is in another boot than the one that was agreed to end");
    assert!(!both.covers(&decide(&switched([300, 300]))), "another step");
    assert!(!both.covers(&decide(&ended([-900, 300]))), "refused");
}
