//! What an update changes temporarily, and how that is reverted on every ending.

use std::collections::{BTreeMap, BTreeSet};

use windlass_activities::update::canary::{AwaitWaveDissolved, DeleteWavePool, ReadWave, UnlabelWave, Wave, WaveState};
use windlass_activities::update::machine_health::{
    HealthCheckResumed, ListHealthChecks, PauseHealthCheck, ResumeHealthCheck, is_ours,
};
use windlass_activities::update::node_health::{ListNodeHealthChecks, PauseNodeHealthCheck, ResumeNodeHealthCheck};
use windlass_activities::update::pool::{ListPools, PausePool, PoolPause, PoolReturned, PoolState, ReturnPool};
use windlass_cluster::{HealthCheckName, NodeName, PoolName};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use crate::declaration::{Activities, cards};
use crate::limits::{WAIT_RETRIES, WAVE_MOVE_LIMIT};

pub(crate) const HEALTH_CHECK_ACTIVITIES: &[Activities] = &[
    Activities::Always(cards![ListHealthChecks, PauseHealthCheck, ResumeHealthCheck]),
    Activities::Conditional(cards![ListNodeHealthChecks, PauseNodeHealthCheck, ResumeNodeHealthCheck]),
];

/// The pool of the control plane.
const MASTER: &str = "master";

/// What reboots the nodes while the health checks are paused.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reboots {
    /// The machine-config operator, which gives them a new configuration.
    Rolling,
    /// The run itself, all of them.
    AtOnce,
}

/// The temporary changes that have not been reverted yet.
#[derive(Default)]
pub(crate) struct TemporaryChanges {
    pools: BTreeSet<PoolName>,
    /// Those of them that someone else had paused before the run.
    found_paused: BTreeSet<PoolName>,
    /// Whether the pools stay paused and on record when the run ends.
    keeps_pools: bool,
    health_checks: BTreeSet<HealthCheckName>,
    node_health_checks: BTreeSet<HealthCheckName>,
    waves: BTreeMap<PoolName, Wave>,
    /// What is not reverted on purpose, in words.
    kept: Vec<String>,
    /// How to continue once the run has ended with pools still paused.
    continue_hint: String,
}

impl TemporaryChanges {
    /// The changes of an update that this command continues; with windows, those have to be named once more.
    pub(crate) fn continued_by(command: &str, has_windows: bool) -> Self {
        let windows = if has_windows { ", with the same windows" } else { "" };
        Self { continue_hint: format!("To continue with the pools that are still paused{windows}: {command}"), ..Self::default() }
    }

    /// Pauses the health checks, then every pool with nodes that the control plane does not need; those come back, smallest
    /// first. The health checks of a single node are left alone: none of its machines could be replaced while it is away. A pool that an
    /// earlier run `left` paused is this run's from now on.
    pub(crate) async fn pause_for_update(&mut self, ctx: &WorkflowContext, left: &[PoolName]) -> WorkflowResult<Vec<PoolState>> {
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
            ctx.run(PausePool { pool: pool.name.clone(), even_required: false }).await?;
        }
        Ok(pools)
    }

    /// Takes over the pools that an update left paused behind the control plane, whoever paused them; changes nothing on the cluster.
    pub(crate) fn take_over(&mut self, ctx: &WorkflowContext, pools: Vec<PoolState>) -> WorkflowResult<Vec<PoolState>> {
        let mut behind = pools_to_pause(pools);
        behind.retain(PoolState::waits_for_update);
        for pool in &behind {
            ctx.hold(pool_key(&pool.name), pool_text(pool), &false)?;
            self.pools.insert(pool.name.clone());
        }
        Ok(behind)
    }

    /// Pauses the health checks alone, for pools that roll out one after the other.
    pub(crate) async fn pause_health_checks_for_rollout(&mut self, ctx: &WorkflowContext) -> WorkflowResult<()> {
        self.pause_health_checks(ctx, Reboots::Rolling).await
    }

    /// Pauses the health checks alone, for nodes that all reboot at once.
    pub(crate) async fn pause_health_checks_for_reboot(&mut self, ctx: &WorkflowContext) -> WorkflowResult<()> {
        self.pause_health_checks(ctx, Reboots::AtOnce).await
    }

    /// The same for a procedure that somebody began: what a run of it that ended has left paused goes on when this one is done.
    pub(crate) async fn adopt_health_checks(&mut self, ctx: &WorkflowContext) -> WorkflowResult<()> {
        for check in ctx.run(ListHealthChecks {}).await? {
            let is_left = check.paused.as_deref().is_some_and(is_ours);
            if check.paused.is_none() || is_left {
                self.pause(ctx, check.name, check.paused).await?;
            }
        }
        self.pause_node_health_checks(ctx, Reboots::AtOnce).await
    }

    async fn pause_health_checks(&mut self, ctx: &WorkflowContext, reboots: Reboots) -> WorkflowResult<()> {
        for check in ctx.run(ListHealthChecks {}).await? {
            if check.paused.is_none() {
                self.pause(ctx, check.name, None).await?;
            }
        }
        self.pause_node_health_checks(ctx, reboots).await
    }

    async fn pause_node_health_checks(&mut self, ctx: &WorkflowContext, reboots: Reboots) -> WorkflowResult<()> {
        if !ctx.patched("node-health-checks") {
            return Ok(());
        }
        for check in ctx.run(ListNodeHealthChecks {}).await? {
            if check.spares_updates && reboots == Reboots::Rolling {
                continue;
            }
            ctx.hold(node_health_key(&check.name), node_health_text(&check.name), &check.pause_requests)?;
            self.node_health_checks.insert(check.name.clone());
            ctx.run(PauseNodeHealthCheck { name: check.name }).await?;
        }
        Ok(())
    }

    async fn pause(&mut self, ctx: &WorkflowContext, name: HealthCheckName, left_by: Option<String>) -> WorkflowResult<()> {
        ctx.hold(health_key(&name), health_text(&name), &None::<String>)?;
        self.health_checks.insert(name.clone());
        ctx.run(PauseHealthCheck { name, left_by }).await.map(drop)
    }

    /// Pauses pools, the control plane's too, with this advice on record in place of the command that unpauses them.
    pub(crate) async fn pause_pools(&mut self, ctx: &WorkflowContext, pools: &[PoolState], advice: &str) -> WorkflowResult<()> {
        for PoolState { name, paused, .. } in pools {
            ctx.hold(pool_key(name), format!("pool {name} is paused. {advice}"), paused)?;
            self.pools.insert(name.clone());
            if *paused {
                self.found_paused.insert(name.clone());
            } else {
                ctx.run(PausePool { pool: name.clone(), even_required: true }).await?;
            }
        }
        Ok(())
    }

    /// Says whether an early end leaves the pools paused, even those that have nothing to roll out yet.
    pub(crate) fn keep_pools(&mut self, keep: bool) {
        self.keeps_pools = keep;
    }

    /// Notes that a pool was let go by its own step.
    pub(crate) fn mark_pool_released(&mut self, ctx: &WorkflowContext, pool: &PoolName) {
        if self.pools.remove(pool) {
            ctx.mark_reverted(pool_key(pool));
        }
    }

    /// Notes the pool of a wave and the labels of its nodes, right before they are made.
    pub(crate) fn record_wave(&mut self, ctx: &WorkflowContext, wave: &Wave) -> WorkflowResult<()> {
        ctx.hold(wave_key(&wave.pool), wave_text(wave), &None::<PoolName>)?;
        self.waves.insert(wave.pool.clone(), wave.clone());
        Ok(())
    }

    /// Notes that a wave was given back by its own step.
    pub(crate) fn mark_wave_reverted(&mut self, ctx: &WorkflowContext, pool: &PoolName) {
        if self.waves.remove(pool).is_some() {
            ctx.mark_reverted(wave_key(pool));
        }
    }

    /// Lets the health checks that this run paused go on.
    pub(crate) async fn resume_health_checks(&mut self, ctx: &WorkflowContext) -> WorkflowResult<()> {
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
            ctx.run(ResumeNodeHealthCheck { name: name.clone() }).await?;
            self.node_health_checks.remove(&name);
            ctx.mark_reverted(node_health_key(&name));
        }
        Ok(())
    }

    /// Leaves the health checks that this run paused as they are, still on record, for a reason that the run's end tells.
    pub(crate) fn keep_health_checks(&mut self, why: &str) {
        let names: Vec<&str> = self.health_checks.iter().chain(&self.node_health_checks).map(HealthCheckName::as_str).collect();
        let names = if names.is_empty() { String::new() } else { format!(" ({})", names.join(", ")) };
        self.kept.push(format!("{why}{names}"));
        self.health_checks.clear();
        self.node_health_checks.clear();
    }

    /// Reverts what can be reverted without rebooting anything. The rest stays on record; what the record does not say is returned.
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
                notes.push(format!("Pool {pool} is still paused, as it was before this run."));
                behind = true;
                continue;
            }
            match ctx.run(ReturnPool { pool: pool.clone() }).await? {
                PoolReturned::Returned | PoolReturned::AlreadyReturned | PoolReturned::Gone => ctx.mark_reverted(pool_key(&pool)),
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

    /// Ends a run, however it went: reverts what can be reverted, and adds to the error what a person should know besides.
    pub(crate) async fn end<T>(mut self, ctx: &WorkflowContext, outcome: WorkflowResult<T>) -> WorkflowResult<T> {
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

    /// Comes after the pauses: nodes go back only into a pool that takes them.
    async fn revert_waves(&mut self, ctx: &WorkflowContext) -> WorkflowResult<Vec<String>> {
        let mut notes = Vec::new();
        for (pool, wave) in std::mem::take(&mut self.waves) {
            let state = ctx.run(ReadWave { wave: wave.clone() }).await?;
            match revert_wave(ctx, state).await {
                Ok(None) => ctx.mark_reverted(wave_key(&pool)),
                Ok(Some(why)) => notes.push(format!("The nodes of wave {} stay in pool {pool}: {why}.", wave.name)),
                // The rest is reverted all the same.
                Err(WorkflowError::Activity { error, .. }) => {
                    notes.push(format!("The nodes of wave {} stay in pool {pool}: {error}.", wave.name));
                }
                Err(other) => return Err(other),
            }
        }
        Ok(notes)
    }
}

/// Gives a wave back in the one safe order: label off, nodes back, pool deleted. Says what is owed if that would reboot nodes.
pub(crate) async fn revert_wave(ctx: &WorkflowContext, state: WaveState) -> WorkflowResult<Option<String>> {
    let (uid, wave) = match state {
        WaveState::Gone => return Ok(None),
        WaveState::Owed { why } => return Ok(Some(why)),
        WaveState::Movable { uid, wave } => (uid, wave),
    };
    ctx.run(UnlabelWave { wave: wave.clone() }).await?;
    if let Some(uid) = uid {
        let back = ctx.run(AwaitWaveDissolved { wave: wave.clone() }).timeout(WAVE_MOVE_LIMIT).retry(WAIT_RETRIES).await?;
        ctx.run(DeleteWavePool { pool: wave.pool.clone(), uid }).await?;
        if !back.rebooted.is_empty() {
            let nodes: Vec<&str> = back.rebooted.iter().map(NodeName::as_str).collect();
            ctx.status(format!("canary wave {}: {} rebooted unexpectedly while moving back", wave.name, nodes.join(", ")));
        }
    }
    Ok(None)
}

/// The pools that an update holds still, in the order in which they are let go: smallest first, so that a bad release is found
/// where it hurts least.
pub(crate) fn pools_to_pause(mut pools: Vec<PoolState>) -> Vec<PoolState> {
    pools.retain(|pool| pool.name.as_str() != MASTER && !pool.required && pool.nodes > 0);
    pools.sort_by(|a, b| (a.nodes, &a.name).cmp(&(b.nodes, &b.name)));
    pools
}

/// Whether the only node is a control-plane node.
fn is_single_node(pools: &[PoolState]) -> bool {
    let mut with_nodes = pools.iter().filter(|pool| pool.nodes > 0);
    with_nodes.next().is_some_and(|pool| pool.name.as_str() == MASTER && pool.nodes == 1) && with_nodes.next().is_none()
}

fn pool_key(pool: &PoolName) -> String {
    format!("pool/{pool}/paused")
}

/// The pool whose pause a key names: the keys are on record, and other programs read them.
pub fn paused_pool(key: &str) -> Option<&str> {
    key.strip_prefix("pool/")?.strip_suffix("/paused")
}

fn pool_text(pool: &PoolState) -> String {
    let PoolState { name, pause, .. } = pool;
    let found = match pause {
        Some(PoolPause { by, since }) => format!(" (by {by} since {})", since.to_datetime().format("%Y-%m-%d %H:%M UTC")),
        None if pool.paused => " (since before this run)".to_owned(),
        None => String::new(),
    };
    format!(
        "pool {name} is paused{found}. To unpause it by hand, which reboots its nodes if an update is waiting: \
         oc patch mcp/{name} --type=merge -p '{{\"spec\":{{\"paused\":false}}}}'"
    )
}

fn wave_key(pool: &PoolName) -> String {
    format!("pool/{pool}/wave")
}

fn wave_text(wave: &Wave) -> String {
    format!("pool {} exists for this run's canary wave. To remove it by hand, {}", wave.pool, wave.by_hand())
}

fn health_key(check: &HealthCheckName) -> String {
    format!("machine-health-check/{check}/paused")
}

fn health_text(check: &HealthCheckName) -> String {
    format!(
        "machine health check {check} is paused. To resume it by hand: oc -n openshift-machine-api annotate mhc/{check} cluster.x-k8s.io/paused-"
    )
}

fn node_health_key(check: &HealthCheckName) -> String {
    format!("node-health-check/{check}/paused")
}

fn node_health_text(check: &HealthCheckName) -> String {
    format!(
        "node health check {check} is paused. To resume it by hand: oc edit nodehealthcheck {check}, and remove windlass/… from pauseRequests"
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
    fn pools_that_the_control_plane_needs_are_not_held() {
        let pools = vec![
            pool("arbiter", 1, true),
            // Recorded before pools were asked whether they are required.
            pool("master", 2, false),
            pool("worker", 5, false),
            pool("infra", 3, false),
            pool("empty", 0, false),
        ];
        let changes: Vec<PoolName> = pools_to_pause(pools).into_iter().map(|pool| pool.name).collect();
        assert_eq!(changes, ["infra".into(), "worker".into()]);
    }
}
