//! What the gates and rollouts of all pools in an update share.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use windlass_activities::openshift::pool::PoolState;
use windlass_activities::release::Release;
use windlass_activities::update::canary::Wave;
use windlass_cluster::{PoolName, RenderedConfig};
use windlass_engine::WorkflowResult;

use super::changes::Changes;
use super::lanes::Lanes;
use super::mirror::Mirror;
use super::rhel::Playbooks;
use super::safeguards::Safeguards;
use super::settings::UpdateSettings;
use super::steps::form_canary_waves;
use crate::run::{Rest, Run};

/// Rolls out the pools that are paused while the control plane updates.
pub(crate) struct WorkerPools<'a> {
    pub(crate) run: &'a Run,
    pub(crate) settings: &'a UpdateSettings,
    /// The evidence of the preflight, which the plan showed too.
    pub(crate) shown: &'a str,
    /// The same for each pool's `maxUnavailable`.
    pub(crate) planned_sizes: &'a BTreeMap<PoolName, String>,
    /// What the approvals of the pools cover now.
    pub(super) approved_sizes: Mutex<BTreeMap<PoolName, String>>,
    /// The infra and storage pools, which the plan showed too.
    pub(crate) side_pools: &'a [PoolName],
    /// The approved configurations of the pools whose gates watch for another one.
    pub(super) watched_targets: Mutex<BTreeMap<PoolName, Vec<RenderedConfig>>>,
    /// Whether a pool that is done stays paused, because that pause is someone else's.
    pub(super) has_left_pause: AtomicBool,
    /// Set with `--to current`.
    pub(crate) changes: Option<&'a Changes>,
    pub(crate) mirror: &'a Mirror<'a>,
    pub(crate) safeguards: &'a Safeguards<'a>,
    pub(crate) playbooks: &'a Playbooks<'a>,
}

impl WorkerPools<'_> {
    /// Moves the canary nodes into pools of their own, which reboots nothing.
    pub(crate) async fn form_canary_waves(&self) -> WorkflowResult<Vec<Wave>> {
        form_canary_waves(self.run, self.settings).await
    }

    /// Those of the pools that roll side by side, if any do.
    pub(super) fn lanes(&self, pools: &[PoolState], waves: &[Wave]) -> Option<Lanes> {
        Lanes::of(pools, self.side_pools, waves).filter(|_| self.settings.side_by_side)
    }

    /// Pauses every pool but `master`, and returns them in the order of their rollouts.
    pub(crate) async fn pause(
        &self,
        from: &Release,
        waves: &[Wave],
    ) -> WorkflowResult<Vec<PoolState>> {
        let pause = self.safeguards.pause_health_checks_and_pools(from, waves);
        self.run.resting(Rest::AtAnyStep, pause).await
    }
}
