//! The point of no return: the plugin is switched, in a window.

use std::time::Duration;

use windlass_activities::network::reboot::{Boot, Boots, ReadBoots, RebootMethod};
use windlass_activities::network::switch::{AwaitMultus, SwitchPlugin};
use windlass_cluster::hosts::HostAccess;
use windlass_engine::{Approval, Gate, WorkflowError, WorkflowResult};

use super::waits::OPERATOR_LIMIT;
use super::{MigrationRun, OutageState, UNFINISHED_KEY};
use crate::run::window::in_window;

/// The Multus timeout from the vendor's tests. It can't roll out on nodes without a network.
const MULTUS_MINUTES: u32 = 5;

/// P90 from the switch to a healthy cluster: Multus, reboot requests, one bare-metal boot,
/// operators.
const OUTAGE_P90: Duration = Duration::from_secs(90 * 60);

/// The gate before the plugin is switched.
const SWITCH_GATE: &str = "switch-network";

impl MigrationRun<'_> {
    /// The point of no return: from here only reboots restore the network. Returns the pre-reboot
    /// boot ids.
    pub(super) async fn switch(&mut self) -> WorkflowResult<Vec<Boot>> {
        let approval = self.ask_to_switch("the nodes stay prepared").await?;
        self.outage_window(|| async {
            self.prepared("still-prepared").await?;
            self.healthy("in-window").await
        })
        .await?;
        self.switch_now(&approval).await
    }

    pub(super) async fn ask_to_switch(&self, if_rejected: &str) -> WorkflowResult<Approval> {
        let when = match &self.input.windows {
            Some(_) => "Approve to switch in the next maintenance window that is long enough.",
            None => "Approve to switch now.",
        };
        let question = format!(
            "Switch the network from {} to {}?\nThis is an outage: pods on all nodes lose their \
             network immediately, until all nodes have rebooted. The API is unavailable for 5 to \
             20 minutes, longer on bare metal.\n{when} It can't be undone, only migrated back. \
             Rejecting ends the run; {if_rejected}.",
            self.from, self.to
        );
        self.ctx.gate(Gate::new(SWITCH_GATE, question)).await
    }

    pub(super) async fn switch_now(&mut self, approval: &Approval) -> WorkflowResult<Vec<Boot>> {
        let ctx = self.ctx;
        ctx.status(format!("switching the network to {}", self.to));
        let switch = SwitchPlugin {
            from: self.from,
            to: self.to,
            cluster_network: self.input.cluster_network.clone(),
        };
        let switched = ctx.run(switch).approved(approval).await;
        // A request cancelled in flight may still have been applied.
        if !matches!(switched, Err(WorkflowError::Activity { .. })) {
            self.outage = OutageState::Switched;
        }
        switched?;
        self.applied(self.to, Some(self.to), "switched").await?;
        ctx.run(AwaitMultus {
            minutes: MULTUS_MINUTES,
        })
        .timeout(OPERATOR_LIMIT)
        .await?;
        // Read only now: a node that rebooted before the switch was applied runs the old plugin.
        let boots = ctx.run(ReadBoots {}).await?;
        self.request_reboots(boots).await
    }

    /// Requests reboots, control plane last, and returns all the nodes.
    pub(super) async fn request_reboots(&mut self, boots: Boots) -> WorkflowResult<Vec<Boot>> {
        self.ctx.status("telling nodes to reboot");
        match &self.input.reboot_by {
            RebootMethod::Daemon => self.arm_all(&boots, &HostAccess::Daemon).await?,
            RebootMethod::Ssh { user } => {
                self.arm_all(&boots, &HostAccess::Ssh { user: user.clone() })
                    .await?;
            }
            RebootMethod::OpenStack { cloud } => self.reboot_servers(&boots, cloud).await?,
        }
        let reboots: Vec<Boot> = boots
            .workers
            .into_iter()
            .chain(boots.control_plane)
            .collect();
        self.outage = OutageState::RebootsRequested(reboots.clone());
        Ok(reboots)
    }

    /// Waits for a window that fits the whole outage, and checks again when it opens: days may have
    /// passed.
    pub(super) async fn outage_window<F: Future<Output = WorkflowResult<()>>>(
        &self,
        check: impl Fn() -> F,
    ) -> WorkflowResult<()> {
        let Some(calendar) = &self.input.windows else {
            return Ok(());
        };
        loop {
            let latest_start = in_window(
                self.ctx,
                calendar,
                UNFINISHED_KEY,
                "switch the network",
                OUTAGE_P90 + self.intervals(self.nodes as usize),
            )
            .await?;
            check().await?;
            if latest_start.is_none_or(|latest| self.ctx.now() <= latest) {
                return Ok(());
            }
        }
    }
}
