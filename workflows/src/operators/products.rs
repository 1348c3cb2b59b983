//! The waits for what products do by themselves.

use windlass_activities::operators::act::{AwaitProduct, AwaitVmMigrations, LIST_OUTDATED};
use windlass_activities::operators::{ObjectRule, OperatorForecast};
use windlass_cluster::PoolName;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::Operators;
use crate::patch::Patch;

impl Operators<'_> {
    /// Comes before pools are paused: a product that drains nodes pauses and unpauses pools itself.
    /// Once a run has left them paused, such a product waits for them instead.
    pub(crate) async fn await_rest(&self, left_paused: &[PoolName]) -> WorkflowResult<()> {
        if !left_paused.is_empty() || !self.progress.get().holds.left.is_empty() {
            return Ok(());
        }
        for operator in self.all {
            let mut rules = operator.rules_at_start();
            if rules != operator.rule.before && !self.run.patched(Patch::ProductsReadyAtStart) {
                rules.clone_from(&operator.rule.before);
            }
            self.await_product(operator, rules).await?;
        }
        Ok(())
    }

    /// Comes after the pools, so that these drains are within the run and its accounts.
    pub(crate) async fn await_deferred_drains(&self) -> WorkflowResult<()> {
        for operator in self.ours().filter(|it| it.rule.drains) {
            self.await_product(operator, operator.rule.before.clone()).await?;
        }
        Ok(())
    }

    async fn await_product(
        &self,
        operator: &OperatorForecast,
        rules: Vec<ObjectRule>,
    ) -> WorkflowResult<()> {
        if rules.is_empty() {
            return Ok(());
        }
        let wait = AwaitProduct {
            product: operator.rule.title().to_owned(),
            state: "at rest".to_owned(),
            rules,
            version: operator.installed.version.clone(),
        };
        self.run.step(wait).or_ask("operators-at-rest").await
    }

    /// A machine that does not migrate stops nothing: the drain of its node moves it too.
    pub(super) async fn await_migrations(&self) -> WorkflowResult<()> {
        let Some(expected) = self.forecast.migrations else {
            return Ok(());
        };
        let run = self.run;
        let text =
            format!("the update of the VMs, which migrate at any hour; see `{LIST_OUTDATED}`");
        run.name_request_at_end("migrations", |_| text);
        match run.step(AwaitVmMigrations { expected }).fail_when_exhausted().await {
            Err(failure @ WorkflowError::Activity { .. }) => {
                run.notice(format!("{failure}\nsee `{LIST_OUTDATED}`"));
            }
            waited => waited?,
        }
        run.settle_request("migrations");
        Ok(())
    }
}
