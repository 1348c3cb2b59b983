//! An update's temporary changes, and how they are reverted on any outcome.

use std::collections::{BTreeMap, BTreeSet};

use windlass_activities::update::canary::{
    AwaitWaveDissolved, DeleteWavePool, ReadWave, UnlabelWave, Wave, WaveState,
};
use windlass_activities::update::machine_health::{
    HealthCheckResumed, ListHealthChecks, PauseHealthCheck, ResumeHealthCheck, is_ours,
};
use windlass_activities::update::node_health::{
    ListNodeHealthChecks, PauseNodeHealthCheck, ResumeNodeHealthCheck,
};
use windlass_activities::update::pool::{
    ListPools, PausePool, PoolPause, PoolReturned, PoolState, ReturnPool,
};
use windlass_cluster::{HealthCheckName, NodeName, PoolName};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use crate::declaration::{Activities, cards};
use crate::limits::{WAIT_RETRIES, WAVE_MOVE_LIMIT};

pub(crate) const HEALTH_CHECK_ACTIVITIES: &[Activities] = &[
    Activities::Always(cards![
        ListHealthChecks,
        PauseHealthCheck,
        ResumeHealthCheck
    ]),
    Activities::Conditional(cards![
        ListNodeHealthChecks,
        PauseNodeHealthCheck,
        ResumeNodeHealthCheck
    ]),
];

/// The pool of the control plane.
const MASTER: &str = "master";

/// The cause of node reboots while health checks are paused.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reboots {
    /// The machine-config operator, which gives them a new configuration.
    Rolling,
    /// The run itself, which reboots all nodes.
    AtOnce,
}

/// The temporary changes that have not been reverted yet.
#[derive(Default)]
pub(crate) struct TemporaryChanges {
    pools: BTreeSet<PoolName>,
    /// The pools that were already paused externally.
    found_paused: BTreeSet<PoolName>,
    /// Whether the pools stay paused and on record when the run ends.
    keeps_pools: bool,
    health_checks: BTreeSet<HealthCheckName>,
    node_health_checks: BTreeSet<HealthCheckName>,
    waves: BTreeMap<PoolName, Wave>,
    /// Descriptions of changes deliberately left in place.
    kept: Vec<String>,
    /// How to continue once the run has ended with pools still paused.
    continue_hint: String,
}

impl TemporaryChanges {
    /// Sets the command that continues the update. Any windows must be passed to it again.
    pub(crate) fn continued_by(command: &str, has_windows: bool) -> Self {
        let windows = if has_windows {
            ", with the same windows"
        } else {
            ""
        };
        Self {
            continue_hint: format!(
                "To continue with the pools that are still paused{windows}: {command}"
            ),
            ..Self::default()
        }
    }

    /// Pauses the health checks, then every non-empty pool that the control plane does not need.
    /// Returns those pools, smallest first. Skips health checks on a single-node cluster, where no
    /// machine can be replaced while the node is down. Adopts pools that an earlier run `left`
    /// paused.
    pub(crate) async fn pause_for_update(
        &mut self,
        ctx: &WorkflowContext,
        left: &[PoolName],
    ) -> WorkflowResult<Vec<PoolState>> {
        ctx.status("pausing the other pools and the health checks");
        let pools = if ctx.patched("pools-before-health-checks") {
            let pools = ctx.run(ListPools {}).await?;
            if !is_single_node(&pools) {
                self.pause_health_checks(ctx, Reboots::Rolling).await?;
            }
            pools
        } else {
            self.pause_health_checks(ctx, Reboots::Rolling).await?;
            ctx.run(ListPools {}).await?
        };
        let pools = pools_to_pause(pools);
        for pool in &pools {
            let found_paused = pool.paused && !left.contains(&pool.name);
            ctx.hold(pool_key(&pool.name), pool_text(pool), &found_paused)?;
            self.pools.insert(pool.name.clone());
            if found_paused {
                self.found_paused.insert(pool.name.clone());
            }
            ctx.run(PausePool {
                pool: pool.name.clone(),
                even_required: false,
            })
            .await?;
        }
        Ok(pools)
    }

    /// Adopts all paused pools that lag the control plane, regardless of who paused them. Does not
    /// change the cluster.
    pub(crate) fn take_over(
        &mut self,
        ctx: &WorkflowContext,
        pools: Vec<PoolState>,
    ) -> WorkflowResult<Vec<PoolState>> {
        let mut behind = pools_to_pause(pools);
        behind.retain(PoolState::waits_for_update);
        for pool in &behind {
            ctx.hold(pool_key(&pool.name), pool_text(pool), &false)?;
            self.pools.insert(pool.name.clone());
        }
        Ok(behind)
    }

    /// Pauses only the health checks, for pools that roll out in turn.
    pub(crate) async fn pause_health_checks_for_rollout(
        &mut self,
        ctx: &WorkflowContext,
    ) -> WorkflowResult<()> {
        self.pause_health_checks(ctx, Reboots::Rolling).await
    }

    /// Pauses only the health checks, for nodes that all reboot at once.
    pub(crate) async fn pause_health_checks_for_reboot(
        &mut self,
        ctx: &WorkflowContext,
    ) -> WorkflowResult<()> {
        self.pause_health_checks(ctx, Reboots::AtOnce).await
    }

    /// The same for an adopted procedure. Checks that an ended run left paused are resumed when
    /// this one finishes.
    pub(crate) async fn adopt_health_checks(
        &mut self,
        ctx: &WorkflowContext,
    ) -> WorkflowResult<()> {
        for check in ctx.run(ListHealthChecks {}).await? {
            let is_left = check.paused.as_deref().is_some_and(is_ours);
            if check.paused.is_none() || is_left {
                self.pause(ctx, check.name, check.paused).await?;
            }
        }
        self.pause_node_health_checks(ctx, Reboots::AtOnce).await
    }

    async fn pause_health_checks(
        &mut self,
        ctx: &WorkflowContext,
        reboots: Reboots,
    ) -> WorkflowResult<()> {
        for check in ctx.run(ListHealthChecks {}).await? {
            if check.paused.is_none() {
                self.pause(ctx, check.name, None).await?;
            }
        }
        self.pause_node_health_checks(ctx, reboots).await
    }

    async fn pause_node_health_checks(
        &mut self,
        ctx: &WorkflowContext,
        reboots: Reboots,
    ) -> WorkflowResult<()> {
        if !ctx.patched("node-health-checks") {
            return Ok(());
        }
        for check in ctx.run(ListNodeHealthChecks {}).await? {
            if check.spares_updates && reboots == Reboots::Rolling {
                continue;
            }
            ctx.hold(
                node_health_key(&check.name),
                node_health_text(&check.name),
                &check.pause_requests,
            )?;
            self.node_health_checks.insert(check.name.clone());
            ctx.run(PauseNodeHealthCheck { name: check.name }).await?;
        }
        Ok(())
    }

    async fn pause(
        &mut self,
        ctx: &WorkflowContext,
        name: HealthCheckName,
        left_by: Option<String>,
    ) -> WorkflowResult<()> {
        ctx.hold(health_key(&name), health_text(&name), &None::<String>)?;
        self.health_checks.insert(name.clone());
        ctx.run(PauseHealthCheck { name, left_by }).await.map(drop)
    }

    /// Pauses pools, including the control plane's. Records `advice` in place of the unpause
    /// command.
    pub(crate) async fn pause_pools(
        &mut self,
        ctx: &WorkflowContext,
        pools: &[PoolState],
        advice: &str,
    ) -> WorkflowResult<()> {
        for PoolState { name, paused, .. } in pools {
            ctx.hold(
                pool_key(name),
                format!("pool {name} is paused. {advice}"),
                paused,
            )?;
            self.pools.insert(name.clone());
            if *paused {
                self.found_paused.insert(name.clone());
            } else {
                ctx.run(PausePool {
                    pool: name.clone(),
                    even_required: true,
                })
                .await?;
            }
        }
        Ok(())
    }

    /// Sets whether an early end leaves the pools paused, even those with nothing to roll out yet.
    pub(crate) fn keep_pools(&mut self, keep: bool) {
        self.keeps_pools = keep;
    }

    /// Records that a pool was released by its own step.
    pub(crate) fn mark_pool_released(&mut self, ctx: &WorkflowContext, pool: &PoolName) {
        if self.pools.remove(pool) {
            ctx.mark_reverted(pool_key(pool));
        }
    }

    /// Records a wave's pool and node labels, right before they are created.
    pub(crate) fn record_wave(&mut self, ctx: &WorkflowContext, wave: &Wave) -> WorkflowResult<()> {
        ctx.hold(wave_key(&wave.pool), wave_text(wave), &None::<PoolName>)?;
        self.waves.insert(wave.pool.clone(), wave.clone());
        Ok(())
    }

    /// Records that a wave was dissolved by its own step.
    pub(crate) fn mark_wave_reverted(&mut self, ctx: &WorkflowContext, pool: &PoolName) {
        if self.waves.remove(pool).is_some() {
            ctx.mark_reverted(wave_key(pool));
        }
    }

    /// Resumes the health checks that this run paused.
    pub(crate) async fn resume_health_checks(
        &mut self,
        ctx: &WorkflowContext,
    ) -> WorkflowResult<()> {
        while let Some(name) = self.health_checks.first().cloned() {
            let outcome = ctx.run(ResumeHealthCheck { name: name.clone() }).await?;
            self.health_checks.remove(&name);
            match outcome {
                HealthCheckResumed::Resumed
                | HealthCheckResumed::AlreadyActive
                | HealthCheckResumed::PausedByOther { .. }
                | HealthCheckResumed::Gone => ctx.mark_reverted(health_key(&name)),
            }
        }
        while let Some(name) = self.node_health_checks.first().cloned() {
            ctx.run(ResumeNodeHealthCheck { name: name.clone() })
                .await?;
            self.node_health_checks.remove(&name);
            ctx.mark_reverted(node_health_key(&name));
        }
        Ok(())
    }

    /// Keeps this run's health checks paused and recorded. `why` is reported when the run ends.
    pub(crate) fn keep_health_checks(&mut self, why: &str) {
        let names: Vec<&str> = self
            .health_checks
            .iter()
            .chain(&self.node_health_checks)
            .map(HealthCheckName::as_str)
            .collect();
        let names = if names.is_empty() {
            String::new()
        } else {
            format!(" ({})", names.join(", "))
        };
        self.kept.push(format!("{why}{names}"));
        self.health_checks.clear();
        self.node_health_checks.clear();
    }

    /// Reverts everything that needs no reboot; the rest stays recorded. Returns notes that the
    /// record does not cover.
    async fn revert(&mut self, ctx: &WorkflowContext) -> WorkflowResult<Vec<String>> {
        if self.keeps_pools {
            self.pools.clear();
        }
        let checks = self.health_checks.len() + self.node_health_checks.len();
        if !self.pools.is_empty() || checks > 0 || !self.waves.is_empty() {
            ctx.status("reverting the temporary changes");
        }
        let mut notes = Vec::new();
        let mut behind = false;
        for pool in std::mem::take(&mut self.pools) {
            if self.found_paused.contains(&pool) && ctx.patched("found-paused-stays-paused") {
                ctx.mark_reverted(pool_key(&pool));
                notes.push(format!(
                    "Pool {pool} is still paused, as it was before this run."
                ));
                behind = true;
                continue;
            }
            match ctx.run(ReturnPool { pool: pool.clone() }).await? {
                PoolReturned::Returned | PoolReturned::AlreadyReturned | PoolReturned::Gone => {
                    ctx.mark_reverted(pool_key(&pool));
                }
                PoolReturned::Owed { .. } => behind = true,
            }
        }
        notes.extend(self.revert_waves(ctx).await?);
        self.resume_health_checks(ctx).await?;
        if behind && !self.continue_hint.is_empty() {
            notes.push(std::mem::take(&mut self.continue_hint));
        }
        Ok(notes)
    }

    /// Ends a run on any outcome: reverts what it can, and appends notes for the user to the error.
    pub(crate) async fn end<T>(
        mut self,
        ctx: &WorkflowContext,
        outcome: WorkflowResult<T>,
    ) -> WorkflowResult<T> {
        let mut notes = self.revert(ctx).await?;
        notes.append(&mut self.kept);
        let notes = notes.join("\n");
        match outcome {
            outcome if notes.is_empty() => outcome,
            Err(WorkflowError::Cancelled) => Err(WorkflowError::Failed(notes)),
            Err(error) => Err(WorkflowError::Failed(format!("{error}\n{notes}"))),
            Ok(done) => Ok(done),
        }
    }

    /// Runs after the pauses are reverted: nodes can only return to a pool that accepts them.
    async fn revert_waves(&mut self, ctx: &WorkflowContext) -> WorkflowResult<Vec<String>> {
        let mut notes = Vec::new();
        for (pool, wave) in std::mem::take(&mut self.waves) {
            let state = ctx.run(ReadWave { wave: wave.clone() }).await?;
            match revert_wave(ctx, state).await {
                Ok(None) => ctx.mark_reverted(wave_key(&pool)),
                Ok(Some(why)) => notes.push(format!(
                    "The nodes of wave {} stay in pool {pool}: {why}.",
                    wave.name
                )),
                // Still revert the rest.
                Err(WorkflowError::Activity { error, .. }) => {
                    notes.push(format!(
                        "The nodes of wave {} stay in pool {pool}: {error}.",
                        wave.name
                    ));
                }
                Err(other) => return Err(other),
            }
        }
        Ok(notes)
    }
}

/// Dissolves a wave in the only safe order: remove the label, move nodes back, delete the pool. If
/// that would reboot nodes, returns the pending revert instead.
pub(crate) async fn revert_wave(
    ctx: &WorkflowContext,
    state: WaveState,
) -> WorkflowResult<Option<String>> {
    let (uid, wave) = match state {
        WaveState::Gone => return Ok(None),
        WaveState::Owed { why } => return Ok(Some(why)),
        WaveState::Movable { uid, wave } => (uid, wave),
    };
    ctx.run(UnlabelWave { wave: wave.clone() }).await?;
    if let Some(uid) = uid {
        let back = ctx
            .run(AwaitWaveDissolved { wave: wave.clone() })
            .timeout(WAVE_MOVE_LIMIT)
            .retry(WAIT_RETRIES)
            .await?;
        ctx.run(DeleteWavePool {
            pool: wave.pool.clone(),
            uid,
        })
        .await?;
        if !back.rebooted.is_empty() {
            let nodes: Vec<&str> = back.rebooted.iter().map(NodeName::as_str).collect();
            ctx.status(format!(
                "canary wave {}: {} rebooted unexpectedly while moving back",
                wave.name,
                nodes.join(", ")
            ));
        }
    }
    Ok(None)
}

/// The pools that an update pauses, in release order: smallest first, to limit the impact of a bad
/// release.
pub(crate) fn pools_to_pause(mut pools: Vec<PoolState>) -> Vec<PoolState> {
    pools.retain(|pool| pool.name.as_str() != MASTER && !pool.required && pool.nodes > 0);
    pools.sort_by(|a, b| (a.nodes, &a.name).cmp(&(b.nodes, &b.name)));
    pools
}

/// Whether the only node is a control-plane node.
fn is_single_node(pools: &[PoolState]) -> bool {
    let mut with_nodes = pools.iter().filter(|pool| pool.nodes > 0);
    with_nodes
        .next()
        .is_some_and(|pool| pool.name.as_str() == MASTER && pool.nodes == 1)
        && with_nodes.next().is_none()
}

fn pool_key(pool: &PoolName) -> String {
    format!("pool/{pool}/paused")
}

/// The pool that a pause key refers to. Keys are persisted, and other programs read them.
pub fn paused_pool(key: &str) -> Option<&str> {
    key.strip_prefix("pool/")?.strip_suffix("/paused")
}

fn pool_text(pool: &PoolState) -> String {
    let PoolState { name, pause, .. } = pool;
    let found = match pause {
        Some(PoolPause { by, since }) => format!(
            " (by {by} since {})",
            since.to_datetime().format("%Y-%m-%d %H:%M UTC")
        ),
        None if pool.paused => " (since before this run)".to_owned(),
        None => String::new(),
    };
    format!(
        "pool {name} is paused{found}. To unpause it by hand, which reboots its nodes if an \
         update is waiting: oc patch mcp/{name} --type=merge -p \
         '{{\"spec\":{{\"paused\":false}}}}'"
    )
}

fn wave_key(pool: &PoolName) -> String {
    format!("pool/{pool}/wave")
}

fn wave_text(wave: &Wave) -> String {
    format!(
        "pool {} exists for this run's canary wave. To remove it by hand, {}",
        wave.pool,
        wave.by_hand()
    )
}

fn health_key(check: &HealthCheckName) -> String {
    format!("machine-health-check/{check}/paused")
}

fn health_text(check: &HealthCheckName) -> String {
    format!(
        "machine health check {check} is paused. To resume it by hand: oc -n \
         openshift-machine-api annotate mhc/{check} cluster.x-k8s.io/paused-"
    )
}

fn node_health_key(check: &HealthCheckName) -> String {
    format!("node-health-check/{check}/paused")
}

fn node_health_text(check: &HealthCheckName) -> String {
    format!(
        "node health check {check} is paused. To resume it by hand: oc edit nodehealthcheck \
         {check}, and remove windlass/… from pauseRequests"
    )
}

#[cfg(test)]
mod tests {
    use windlass_cluster::RenderedConfig;

    use super::*;

    fn pool(name: &str, nodes: u32, required: bool) -> PoolState {
        let config = RenderedConfig::new(format!("rendered-{name}-1"));
        PoolState {
            name: name.into(),
            paused: false,
            target: config.clone(),
            rolled_out: config,
            nodes,
            max_unavailable: "1".to_owned(),
            required,
            pause: None,
        }
    }

    /// upstream: arbiter-required-for-upgrade
    #[test]
    fn pools_required_by_the_control_plane_are_not_paused() {
        let pools = vec![
            pool("arbiter", 1, true),
            // Recorded before pools had the required flag.
            pool("master", 2, false),
            pool("worker", 5, false),
            pool("infra", 3, false),
            pool("empty", 0, false),
        ];
        let changes: Vec<PoolName> = pools_to_pause(pools)
            .into_iter()
            .map(|pool| pool.name)
            .collect();
        assert_eq!(changes, ["infra".into(), "worker".into()]);
    }
}
