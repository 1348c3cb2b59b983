//! A new configuration: the HostedCluster's while all pools are paused, and each pool's after its gate.

use windlass_activities::hosted::config::{
    AwaitHostedConfig, AwaitPoolConfigValid, CONFIG_TIME, ChangeHostedConfig, CreateNodeConfigMap,
    PoolConfig, SetPoolConfig,
};
use windlass_activities::hosted::health::AwaitHostedHealthy;
use windlass_activities::text::recorded::revert_with_caveat;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::PoolRollout;
use crate::hosted::steps::p90;
use crate::run::{Basis, Change, Rank, Reverted, Run};

impl PoolRollout<'_> {
    pub(crate) fn config_of(&self, pool: &str) -> Option<&PoolConfig> {
        self.config?.pool(pool)
    }

    pub(crate) fn changes_cluster(&self) -> bool {
        self.config.is_some_and(|work| !work.spec.is_empty())
    }

    /// They stay, whatever becomes of the run: other hosted clusters may use them by then.
    pub(crate) async fn create_config_maps(&self) -> WorkflowResult<()> {
        let Some(work) = self.config else {
            return Ok(());
        };
        let missing = self.changes.maps.iter().filter(|it| work.missing.contains(&it.name));
        let maps: Vec<_> = missing.chain(&work.rerolls).cloned().collect();
        for map in maps {
            let cluster = self.run.target();
            self.run.step(CreateNodeConfigMap { cluster, map }).await?;
        }
        Ok(())
    }

    /// An ending does not take this back, and leaves the pools paused that it would roll.
    pub(crate) async fn change_cluster(&self) -> WorkflowResult<Option<String>> {
        let changes = self.changes;
        let Some(work) = self.config.filter(|_| !changes.spec.is_empty()) else {
            return Ok(None);
        };
        let run = self.run;
        let what = format!("set {}", changes.spec.fields().join(", "));
        run.status(what.clone());
        if self.changes_cluster() {
            let pause = || self.hold_all(&work.holds);
            // While the step waits for another window, holds that nothing needs yet are lifted.
            let is_first = run.pending(Rank::HostedPause).is_empty();
            let lifted: &[Rank] = if is_first { &[Rank::HostedPause] } else { &[] };
            let health = || AwaitHostedHealthy { excused: self.excused(None), ..self.health() };
            let subject = self.checks_after(Vec::new());
            let disruption = run
                .disruption("config", &what, p90(CONFIG_TIME), &subject)
                .checking(|_| self.healthy_before(&subject, health()))
                .relying_on(lifted, pause);
            let clearance = disruption.ready(Basis::Nothing).await?;
            clearance.enter().await?;
            pause().await?;
            self.advise(false, 0, true);
            let text = "the new settings may restart the control plane whenever its operators \
                 act, and so may a return to the old ones";
            run.name_request("config", text)?;
            let change = ChangeHostedConfig { cluster: run.target(), spec: work.spec.clone() };
            run.step(change).starts(&clearance).or_ask("config").await?;
        }
        let wait = AwaitHostedConfig {
            cluster: run.target(),
            spec: changes.spec.clone(),
            with_api: self.with_api,
        };
        let evidence = run.step(wait).or_ask("config").await?;
        run.settle_request("config");
        self.advise(true, 0, true);
        run.finish_disruption().await?;
        Ok(Some(evidence))
    }

    /// Pauses the pool, gives it its ConfigMaps, and waits for the operator to find them valid.
    pub(crate) async fn stage(&self, pool: Option<&str>) -> WorkflowResult<()> {
        let Some((config, held)) = pool.and_then(|it| self.config_of(it).zip(self.hold_of(it)))
        else {
            return Ok(());
        };
        let run = self.run;
        let cluster = run.target();
        self.hold(held).await?;
        if config.from != config.to {
            let set = SetPoolConfig::of(&cluster, config);
            let back = set.reverse();
            let name = &config.name;
            let key = format!("hosted/{cluster}/node-pool/{name}/config");
            let text = revert_with_caveat(
                format!(
                    "node pool {name} of {cluster} has its new ConfigMaps, unless it starts to \
                     roll"
                ),
                "put the old ones back",
                "while it is paused",
                back.command(),
            );
            let change = Change::new(&key, text, Rank::PoolConfig).with_prior(&config.from);
            let old = config.reverse();
            run.change(change, |run| unstage(run, back, old))?;
            run.step(set).await?;
        }
        let config = config.clone();
        let wait = AwaitPoolConfigValid { cluster, config };
        run.step(wait).await.map(drop)
    }
}

/// If it is left, so is the pool's hold.
async fn unstage(run: Run, back: SetPoolConfig, config: PoolConfig) -> WorkflowResult<Reverted> {
    let cluster = back.cluster.clone();
    if !run.step(back).await? {
        let pool = &config.name;
        run.note(format!("Node pool {pool} keeps what another client left it with."));
    } else if config.is_tuned() {
        // The MachineConfig of the withdrawn profile may still come, and go again.
        match run.step(AwaitPoolConfigValid { cluster, config }).await {
            Err(WorkflowError::Activity { .. }) => return Ok(Reverted::Left),
            outcome => outcome?,
        };
    }
    Ok(Reverted::Done)
}
