//! A run that ends early leaves the health checks paused while nodes are still going to boot: they
//! would replace those nodes.

use std::time::Duration;

use windlass_activities::network::reboot::AwaitReboots;
use windlass_activities::text::recorded::with_advice;
use windlass_engine::WorkflowResult;

use super::Migration;
use crate::network::UNFINISHED_KEY;
use crate::patch::Patch;
use crate::run::{Rank, Reverted};
use crate::steps::health_checks::leave_health_checks;
use crate::steps::pools::UNPAUSE;

pub(super) const NODES_OUT: &str = "nodes-out";

/// What goes on, or remains to be done, without the run.
#[derive(Clone)]
pub(crate) enum Unfinished {
    /// The pools roll out. They look idle for the first minute.
    Rollouts,
    /// The run has switched the plugin, but not every node got a reboot request.
    Switch,
    /// The same if it has adopted the switch, or reboots nodes again.
    Reboots,
    /// Every node got one. The run ends only after this wait, which has this limit.
    Boots(AwaitReboots, Duration),
    Live,
}

impl Migration<'_> {
    /// Records the migration as pending until it ends.
    pub(crate) fn record_unfinished(&self) -> WorkflowResult<()> {
        let text = with_advice(
            format!("the migration of the network to {} is not finished", self.to),
            format!("continue: {}", self.adopt_command()),
        );
        self.seen().is_recorded = true;
        self.run.hold(UNFINISHED_KEY, text, &self.from)
    }

    /// Holds until the next call, or [`Self::nodes_are_back`].
    pub(crate) fn on_early_end(&self, unfinished: Unfinished) {
        let Self { run, from, to, .. } = *self;
        let mut command = self.adopt_command();
        let state = match unfinished {
            Unfinished::Rollouts => {
                // Ending an earlier migration leaves nothing to adopt.
                if !self.seen().is_recorded {
                    command = format!("windlass start {}", self.workflow());
                }
                let pools = if self.seen().in_rounds.is_empty() {
                    "The pools"
                } else {
                    "The pools that are not paused"
                };
                format!("{pools} drain and reboot their nodes without this run")
            }
            Unfinished::Switch | Unfinished::Reboots | Unfinished::Boots(..) => format!(
                "The network was switched from {from} to {to}, but this run has not seen every \
                 node reboot"
            ),
            Unfinished::Live => format!(
                "The network operator continues the live migration to {to} without this run"
            ),
        };
        let why = format!(
            "{state}. To continue: {command}. Machine health checks stay paused until then, or \
             they would replace nodes that are booting"
        );
        run.on_end(NODES_OUT, Rank::Migration, |run| async move {
            // A paused pool looks safe to unpause until it has its new configuration.
            if matches!(unfinished, Unfinished::Rollouts) {
                run.leave(Rank::Pool);
            }
            let is_out = match unfinished {
                Unfinished::Switch | Unfinished::Live => true,
                Unfinished::Rollouts | Unfinished::Reboots => {
                    run.patched_onward(Patch::HealthChecksOutlastMigration)
                }
                Unfinished::Boots(wait, limit) => {
                    run.status("waiting for rebooting nodes before health checks are resumed");
                    run.step(wait).timeout(limit).await.is_err()
                }
            };
            if is_out {
                leave_health_checks(&run, &why);
            } else {
                run.settle_request("reboots");
            }
            Ok(Reverted::Done)
        });
    }

    pub(crate) fn nodes_are_back(&self) {
        self.run.settle(NODES_OUT);
        self.run.settle_request("reboots");
        self.run.settle_request(UNPAUSE);
    }

    fn adopt_command(&self) -> String {
        format!("windlass adopt-procedure {}", self.workflow())
    }

    fn workflow(&self) -> String {
        let live = if self.input.live { " --live" } else { "" };
        format!("{}{live}", self.from.workflow())
    }
}
