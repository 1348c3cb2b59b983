//! The steps that the migrations share, in the order of the manual.

mod after;
mod before;
mod early_end;
mod prepare;
mod reboot;
mod recheck;
mod request;
mod rollback;
mod rounds;
mod switch;
mod timing;
mod waits;

use std::collections::BTreeSet;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::check::MigrationReport;
use windlass_activities::network::egress::Egress;
use windlass_activities::network::reboot::RebootMethod;
use windlass_activities::network::recheck::MigrationStage;
use windlass_activities::openshift::pool::PoolState;
use windlass_engine::{Approval, Timestamp, WorkflowResult};

pub(super) use early_end::Unfinished;

use super::NetworkMigration;
use crate::run::{Checked, Opening, Run};
use crate::steps::accounts::Accounts;

/// One run's migration from one plugin to another.
pub(crate) struct Migration<'a> {
    pub(super) run: &'a Run,
    pub(super) input: &'a NetworkMigration,
    pub(super) from: NetworkPlugin,
    pub(super) to: NetworkPlugin,
    /// The cluster's cloud, if known.
    pub(crate) cloud: Option<&'a str>,
    seen: Mutex<Seen>,
    accounts: Accounts,
}

/// What earlier steps have found out for later ones.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
struct Seen {
    nodes: u32,
    healthy: Checked,
    /// Whether a recheck has passed with that.
    is_rechecked: bool,
    next: MigrationStage,
    /// The host policies whose deletion is taken care of.
    policy_uids: BTreeSet<String>,
    /// What the new plugin must end up with. Kuryr has none, nor have the reports of older builds.
    egress: Option<Egress>,
    /// Where the last backup of the network is.
    copy: String,
    copied_at: Timestamp,
    /// When the last one ended, and how many came before it; `None` if it needs no renewal.
    etcd_backup: Option<(Timestamp, u32)>,
    /// Whether the migration is on record as unfinished.
    is_recorded: bool,
    /// The first window, and how much of it the rollouts needed then.
    first_window: Option<(Opening, Duration)>,
    /// As they were last read.
    pools: Vec<PoolState>,
    /// How much of a window the rollouts reserve, if a person has accepted that none is long enough.
    reserve: Option<Duration>,
    /// Whether the rollouts ahead take back an earlier migration.
    takes_back: bool,
    /// Whether the request takes egress IPs down until the switch.
    loses_egress_ips: bool,
    /// That of the rollouts.
    approval: Option<Approval>,
    /// The paused pools that have yet to finish their rounds, in their order.
    in_rounds: Vec<PoolState>,
    /// Whether rounds have left the health checks at work.
    has_resumed_checks: bool,
    /// Why the operator has not reported the switch.
    stall: Option<String>,
    /// The boot IDs of the prepared nodes, if they are known to be from before the switch.
    old_boot_ids: BTreeSet<String>,
}

impl<'a> Migration<'a> {
    pub(crate) fn new(
        run: &'a Run,
        input: &'a NetworkMigration,
        from: NetworkPlugin,
        to: NetworkPlugin,
    ) -> Self {
        let cloud = match &input.reboot_by {
            RebootMethod::OpenStack { cloud } => Some(cloud.as_str()),
            RebootMethod::Daemon | RebootMethod::Ssh { .. } => None,
        };
        Self { run, input, from, to, cloud, seen: Mutex::default(), accounts: Accounts::new(run) }
    }

    /// Never held across an await.
    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock()
    }

    pub(super) fn note_approval(&self, approval: Approval) {
        self.seen().approval = Some(approval);
    }

    /// The middle of `sdn_to_ovn`, for the procedures that share it.
    pub(crate) async fn prepare_switch_and_reboot(
        &self,
        found: &MigrationReport,
    ) -> WorkflowResult<()> {
        self.approve_preparation(found).await?;
        self.pause_health_checks_and_prepare_nodes().await?;
        self.switch_and_reboot().await
    }

    pub(super) async fn switch_and_reboot(&self) -> WorkflowResult<()> {
        self.verify_nodes_prepared().await?;
        let approval = self.approve_switch("the nodes stay prepared").await?;
        self.switch_plugin_in_window(&approval).await?;
        self.reboot_all_nodes().await?;
        self.reboot_again_where_pods_fail().await?;
        self.await_health_after_outage().await
    }
}

pub(super) fn count_nodes(pools: &[PoolState]) -> u32 {
    pools.iter().map(|pool| pool.nodes).sum()
}
