//! How long the pools roll: how many of their nodes are down at once, and how much of a window they
//! reserve. A run that was planned before 0.8 has no estimates, and reserves the time of one node.

use std::time::Duration;

use windlass_activities::network::egress::Egress;
use windlass_activities::network::fit::{self, FIRST_NODE_P90, Schedule, Stretch};
use windlass_activities::openshift::max_unavailable::{refusals, resized};
use windlass_activities::openshift::pool::ListPools;
use windlass_engine::WorkflowResult;

use super::Migration;
use super::before::refuse;
use crate::duration::format_duration;
use crate::run::{Exception, Rank};
use crate::steps::pools::{hold_size, resize_pool};

impl Migration<'_> {
    /// Returns whether they are news. A rollback, and the live method, lose none by a pause.
    pub(super) fn note_egress_ips(&self, egress: Option<&Egress>) -> bool {
        let is_new = self.prepares_in_rounds()
            && !self.to.is_prepared_after_switch()
            && egress.is_some_and(Egress::has_ips);
        self.seen().loses_egress_ips |= is_new;
        is_new
    }

    fn stretch(&self) -> Stretch {
        let seen = self.seen();
        if self.input.live {
            Stretch::Live
        } else if seen.takes_back {
            Stretch::AllPools
        } else if seen.loses_egress_ips {
            Stretch::UntilSwitch(self.input.reboot_interval_seconds.unwrap_or(0))
        } else {
            Stretch::ControlPlane
        }
    }

    /// P90 of what nothing can stop, for the pools as they were last read.
    fn length(&self) -> Option<Duration> {
        let pools = resized(&self.input.max_unavailable, self.seen().pools.clone());
        let estimates = self.input.estimates.as_ref()?;
        Some(self.stretch().length(estimates, &pools))
    }

    /// A rollback may be what repairs the cluster, so it waits for no long window.
    fn reserves_length(&self) -> bool {
        self.input.estimates.is_some() && !self.to.is_prepared_after_switch()
    }

    /// What must be left of a window for the rollouts to start.
    pub(super) fn needs(&self) -> Duration {
        let Some(length) = self.length().filter(|_| self.reserves_length()) else {
            return FIRST_NODE_P90;
        };
        self.seen().reserve.map_or(length, |it| it.min(length))
    }

    /// Reads the pools again, which may have grown during a wait.
    pub(super) async fn measure_pools(&self) -> WorkflowResult<()> {
        if self.reserves_length() {
            self.list_pools().await?;
        }
        Ok(())
    }

    /// For the check that the rollouts fit a window. Those of an adopted migration have begun.
    pub(super) fn schedule(&self) -> Option<Schedule> {
        let estimates = self.input.estimates.clone()?;
        let calendar = self.input.windows.clone()?;
        let rollouts = self.rollouts_in_window(Exception::Harmless.into());
        (self.reserves_length() && !self.input.adopt).then(|| Schedule {
            calendar,
            estimates,
            hook_seconds: rollouts.overhead().as_secs(),
            reboot_interval_seconds: self.input.reboot_interval_seconds.unwrap_or(0),
        })
    }

    /// The sentences for the gate of the rollouts, each after a space.
    pub(crate) fn describe_timing(&self) -> String {
        let (length, needs) = (self.length(), self.needs());
        let takes = length.map(|it| format!(" That takes up to {}.", format_duration(it)));
        let (before, after) = match self.stretch() {
            Stretch::ControlPlane if self.has_rounds() => (
                " The control plane goes first, and can't be stopped.",
                " The other pools follow in rounds, which keep to windows and stops.",
            ),
            Stretch::UntilSwitch(_) => (
                " Egress IPs are down until the switch, so all pools roll at once, can't be \
                 stopped, and the switch should follow without delay.",
                " Approve switch-network in advance if no one will be there.",
            ),
            Stretch::ControlPlane | Stretch::AllPools | Stretch::Live => ("", ""),
        };
        let starts = match length.filter(|_| self.reserves_length()) {
            _ if self.input.windows.is_none() => String::new(),
            Some(length) if length > needs => format!(
                " It starts in the longest maintenance window, and may go on for up to {} after \
                 that closes.",
                fit::overrun(length, needs)
            ),
            Some(_) => " It starts in the first maintenance window that is long enough.".to_owned(),
            None => " It starts in the open or next maintenance window, and does not stop when \
                     that closes."
                .to_owned(),
        };
        format!("{before}{}{starts}{after}", takes.unwrap_or_default())
    }

    /// Refuses a `--max-unavailable` for a pool that can't have one. An adoption also takes over the
    /// values that an earlier run has left, and puts them back.
    pub(crate) async fn check_sizes(&self) -> WorkflowResult<()> {
        let Self { run, input, .. } = *self;
        let takes_over = input.adopt && input.estimates.is_some();
        if input.max_unavailable.is_empty() && !takes_over {
            return Ok(());
        }
        let pools = run.step(ListPools {}).await?;
        refuse(&refusals(&input.max_unavailable, &pools))?;
        for pool in pools.iter().filter(|it| takes_over && it.is_resized) {
            hold_size(run, &pool.name)?;
        }
        self.seen().pools = pools;
        Ok(())
    }

    /// Holds until [`Self::restore_sizes`], or the end of the run.
    pub(crate) async fn resize_pools(&self) -> WorkflowResult<()> {
        for (pool, value) in &self.input.max_unavailable {
            resize_pool(self.run, pool, value).await?;
        }
        Ok(())
    }

    pub(super) async fn restore_sizes(&self) -> WorkflowResult<()> {
        self.run.revert(Rank::MaxUnavailable).await
    }
}
