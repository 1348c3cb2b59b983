//! Replacing follower, leader, hung and dead ovn-central members on real Raft, under write load.
//! Skipped with a notice if there are no database servers.
//!
//! Catches: an ovs-ovn rollout blocked by a dead node waits indefinitely.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::FutureExt as _;
use windlass_sim::ovn_central::real::RealSettings;
use windlass_sim::ovn_central::{KubeOvnShape, MemberSelection};
use windlass_tests::real::{Case, LeavingMember, RealOvnHarness, try_first, watch_quorum};

async fn exchange(leaving: LeavingMember) -> Result<()> {
    exchange_on("kube-ovn/role=master", leaving).await
}

async fn exchange_on(label: &str, leaving: LeavingMember) -> Result<()> {
    let shape = KubeOvnShape { label: label.to_owned(), ..KubeOvnShape::default() };
    let Some(real) = RealOvnHarness::start_on(shape, leaving, RealSettings::default().restart_dead)
        .await
        .context("the cluster")?
    else {
        return Ok(());
    };
    real.exchanged().await?;
    real.verify().await
}

/// The new member joins first. The vendor's order restarts a two-member cluster, which loses quorum
/// by design.
async fn exchange_in_quorum(label: &str, selection: MemberSelection) -> Result<()> {
    let shape = KubeOvnShape {
        label: label.to_owned(),
        selection: Some(selection),
        ..KubeOvnShape::talos()
    };
    let Some(real) = RealOvnHarness::start_on(
        shape,
        LeavingMember::Follower,
        RealSettings::default().restart_dead,
    )
    .await?
    else {
        return Ok(());
    };
    let (mut input, gates) = real.input_and_gates();
    input["add_first"] = true.into();
    let run = Box::pin(real.writing(real.cluster.start(&input, &gates, None, None)));
    let ((driven, written), lapses) =
        watch_quorum(real.kube_ovn(), Duration::from_millis(100), run).await;
    driven?;
    ensure!(lapses.is_empty() && written > 4, "{written} writes, {lapses:?}");
    real.verify().await
}

const CONTROL_PLANE: &str = "node-role.kubernetes.io/control-plane";

/// The last case only combines a label and a selection that the other cases have.
const CASES: [Case; 8] = [
    ("selected by the control plane's label", || {
        exchange_in_quorum(CONTROL_PLANE, MemberSelection::Selector).boxed_local()
    }),
    ("selected by an affinity", || {
        exchange_in_quorum("example.com/ovn=db", MemberSelection::Affinity).boxed_local()
    }),
    ("the leader of one database", || exchange(LeavingMember::NorthboundLeader).boxed_local()),
    ("the leader of both databases", || {
        exchange_on(CONTROL_PLANE, LeavingMember::LeaderOfBoth).boxed_local()
    }),
    ("a member that hangs", || exchange(LeavingMember::Hanging).boxed_local()),
    ("a dead follower", || exchange_on(CONTROL_PLANE, LeavingMember::DeadFollower).boxed_local()),
    ("a dead leader", || exchange(LeavingMember::DeadLeader).boxed_local()),
    ("selected by the default label", || {
        exchange_in_quorum("kube-ovn/role=master", MemberSelection::Selector).boxed_local()
    }),
];

#[test]
fn any_member_can_be_replaced() -> Result<()> {
    try_first(CASES.len() - 1, &CASES)
}
