//! The procedure of an update whose control plane is at its target already.

use windlass_activities::openshift::accounts::Opened;
use windlass_activities::openshift::pool::ListPools;
use windlass_activities::update::canary::{FindLeftWaves, WaveBaseline};
use windlass_engine::WorkflowResult;

use super::canary;
use super::parts::Update;
use super::pool_approval::{Rollout, groups};
use super::rollout::run_group;
use super::steps::{UpdateReport, soak_if_canary};
use crate::patch::Patch;
use crate::steps::health_checks::{Reboots, pause_health_checks};
use crate::steps::pools::pools_to_pause;

impl Update<'_> {
    /// Continues an update that stopped with the control plane at its target, or rolls the changes
    /// that wait.
    pub(super) async fn finish_paused_pools(&self) -> WorkflowResult<UpdateReport> {
        let Self { run, settings, route, safeguards, slots, workers, .. } = *self;
        run.status("finding the pools that are still behind");
        let left_waves = run.step(FindLeftWaves {}).await?;
        let mut formed = Vec::new();
        if let Some(changes) = route.changes.filter(|_| left_waves.is_empty()) {
            if settings.chooses_nodes && settings.canary.is_some() {
                // The change waits already, so anyone who unpauses a pool now reboots its nodes.
                safeguards.accounts.begin(Opened::Nothing).await?;
            }
            formed = changes.form_waves(run, settings).await?;
        }
        let waves = [left_waves.as_slice(), &formed].concat();
        let mut listed = run.step(ListPools {}).await?;
        if let Some(changes) = route.changes {
            changes.mark_waiting(&mut listed, &formed);
            changes.keep_pauses_at_end(run, &waves);
        }
        let pools = safeguards.take_over_pools(&listed, route.from, &waves).await?;
        let all = pools_to_pause(settings.resized(listed));
        if let Some(changes) = route.changes {
            changes.hold_until_all_are_done(run, &pools, &waves);
        }

        let while_paused = async {
            workers.playbooks.finish_left_rhel_nodes(&all).await?;
            slots.finish_operators(&all).await?;
            // A previously failed wave is observed again before the others follow.
            for wave in &waves {
                if pools.iter().all(|pool| pool.name != wave.pool) {
                    soak_if_canary(run, settings, &wave.pool, &waves, WaveBaseline::new()).await?;
                }
            }
            if pools.is_empty() {
                if run.patched_onward(Patch::LeftChecksWithoutPools) {
                    pause_health_checks(run, Reboots::Over).await?;
                }
                canary::take_over(run, &left_waves).await?;
            }
            let lanes = workers.lanes(&pools, &waves);
            let groups = groups(&pools, lanes.as_ref(), |pool| &pool.rolled_out);
            for (index, group) in groups.into_iter().enumerate() {
                let rollouts = Rollout::approve_group(workers, group, &waves).await?;
                // Nothing changes until the first pool has its approval and its window.
                if index == 0 {
                    if !settings.rounds {
                        pause_health_checks(run, Reboots::Rolling).await?;
                    }
                    canary::take_over(run, &left_waves).await?;
                }
                run_group(rollouts, &waves).await?;
            }
            workers.unpause_held_pools(&pools, &waves).await?;
            self.clean_up_and_verify(Vec::new(), &pools, &waves).await
        };
        safeguards.keeping_watch(&pools, while_paused).await
    }
}
