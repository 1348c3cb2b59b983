//! Accounts for every drain and reboot during an update, also while no worker ran.

mod deed;
mod ledger;
mod marks;
mod survey;

use std::time::Duration;

use ledger::{FittingNodes, LastFitting};
pub use ledger::{NodeLedger, Opened, Unasked};
use serde::{Deserialize, Serialize};
pub use survey::NodeSurvey;
use windlass_cluster::{Cluster, Snapshot};
use windlass_common::card::{ClusterActivity, PlanState, Planning, Spread, card, minutes};
use windlass_common::rbac::{LIST_MACHINES, LIST_POOLS, Permission, WAIT, on};
use windlass_engine::{ActivityContext, ActivityError, Observer, Upkeep};

/// The nodes of one pass of the controller are reported together.
const GATHERING: Duration = Duration::from_secs(10);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadNodes {}

impl ClusterActivity for ReadNodes {
    card!("read-node-accounts", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = NodeSurvey;

    fn summary(&self) -> String {
        "read which nodes have drained or rebooted".to_owned()
    }

    fn assumed(&self) -> Option<NodeSurvey> {
        Some(NodeSurvey::default())
    }

    fn permissions() -> Vec<Permission> {
        vec![LIST_POOLS, on("list", "", "nodes"), LIST_MACHINES]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::ZERO
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<NodeSurvey, ActivityError> {
        NodeSurvey::read(cx.world()).await
    }
}

/// The watch between two of those steps.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WatchNodes(pub NodeLedger);

impl ClusterActivity for WatchNodes {
    card!("watch-nodes", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    const UPKEEP: Upkeep = Upkeep::Always;
    type Output = Option<Unasked>;

    fn summary(&self) -> String {
        "look for nodes that drain or reboot unasked".to_owned()
    }

    fn assumed(&self) -> Option<Self::Output> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        let check = |last: &mut LastFitting| {
            let snapshots = cx.world().snapshots_in_background();
            self.is_accounted_for(&snapshots.borrow(), last.for_ledger(&self.0))
        };
        let is_accounted_for = match Observer::current() {
            Some(observer) => observer.with_memory(check),
            None => check(&mut LastFitting::default()),
        };
        if is_accounted_for {
            return Ok(None);
        }
        // The watches may be older than the ledger, and have no field managers.
        Ok(self.0.unasked_so_far(&NodeSurvey::read(cx.world()).await?))
    }

    async fn await_undone(&self, cx: ActivityContext<Cluster>) {
        let mut snapshots = cx.world().snapshots_in_background();
        snapshots.mark_unchanged();
        let mut fitting = FittingNodes::default();
        loop {
            tokio::select! {
                biased;
                // If the watches have ended, the timer remains.
                Ok(()) = snapshots.changed() => cx.sleep(GATHERING).await,
                () = cx.sleep(minutes(60)) => return,
            }
            if !self.is_accounted_for(&snapshots.borrow_and_update(), &mut fitting) {
                return;
            }
        }
    }
}

impl WatchNodes {
    fn is_accounted_for(&self, snapshot: &Snapshot, fitting: &mut FittingNodes) -> bool {
        self.0.is_as_expected(snapshot, fitting)
            || NodeSurvey::of(snapshot)
                .is_some_and(|survey| self.0.unasked_so_far(&survey).is_none())
    }
}

/// Puts into the history what a step has found before the watch did.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReportUnasked(pub Unasked);

impl ClusterActivity for ReportUnasked {
    card!("report-unasked-nodes", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    const DISPLAY_FIELDS: &'static [&'static str] = &["what"];
    type Output = ();

    fn summary(&self) -> String {
        format!("report that {}", self.0.what)
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    async fn run(self, _: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        Ok(())
    }
}
