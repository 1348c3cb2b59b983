//! Updates a node pool straight to the control plane's release.

use std::time::Duration;

use windlass_activities::card::Spread;
use windlass_activities::hooks::StageKind;
use windlass_activities::hosted::health::AwaitHostedHealthy;
use windlass_activities::hosted::pools::{
    AwaitNodePool, CheckPoolDrains, DeletePoolMachine, ListPoolMachines, NodePoolGoal,
    NodePoolSummary, RolloutStyle,
};
use windlass_activities::hosted::update::ReleaseChange;
use windlass_engine::{Approval, WorkflowResult};

use super::changes::{is_at_rest, is_under_way};
use super::holds::WHILE_HELD;
use super::run::Update;
use crate::duration::format_duration;
use crate::hosted::steps::{Latest, p90, was_shown};
use crate::run::{Disruption, Rank};

impl Update<'_> {
    pub(super) async fn soak_before(&self, pool: &NodePoolSummary) -> WorkflowResult<()> {
        let Some(seconds) = self.input.soak_seconds else {
            return Ok(());
        };
        let reason = format!("the soak time before node pool {}", pool.name);
        self.run.status(format!("waiting for {reason}"));
        let length = Duration::from_secs(seconds);
        self.run.rest_until(self.run.now().plus(length)).await?;
        self.run.sleep(length).because(reason).await
    }

    pub(super) async fn update_pool(
        &self,
        index: usize,
        pool: &NodePoolSummary,
        approval: &Approval,
    ) -> WorkflowResult<String> {
        let target = self.path.target();
        let change = ReleaseChange {
            cluster: self.run.target(),
            pool: Some(pool.name.clone()),
            from: pool.image.clone(),
            to: target.clone(),
            held: self.held(&pool.name).cloned(),
        };
        // An OnDelete pool can stop between two machines, so each needs its own window.
        let on_delete = pool.style == RolloutStyle::OnDelete;
        let time = if on_delete {
            pool.node_time(self.input.node_time)
        } else {
            pool.rollout_time(self.input.node_time)
        };
        let is_new = pool.image != target.image || change.held.is_some();
        let steady_pool = Latest::new(is_new.then(|| pool.name.clone()));
        let health = || AwaitHostedHealthy {
            steady_pool: steady_pool.get(),
            ..self.health()
        };
        let name = format!("pool-{}", pool.name);
        let what = format!("update node pool {}", pool.name);
        let pause = || self.pause_health_checks(Some(&pool.name));
        let disruption = self
            .run
            .disruption(&name, &what, p90(time))
            .of_kind(StageKind::Pool)
            .checking(|_| self.healthy_before(&name, health()))
            .relying_on(&[Rank::HostedNode], pause);
        // A rollout that an earlier run started does not wait, and its nodes are not at rest.
        let ahead = (is_new || on_delete).then_some(&disruption);
        self.start(&name, &change, Some(approval), ahead).await?;
        if on_delete {
            steady_pool.set(None);
            self.replace_machines(pool, time, approval, &disruption)
                .await?;
        }
        let rest = if on_delete { Spread::RECONCILE } else { time };
        let goal = NodePoolGoal::Updated(target.clone());
        let evidence = self.await_goal(pool, goal, rest).await?;
        self.advise(true, index + 1, true);
        self.resume_health_checks().await?;
        self.run.finish_disruption().await?;
        Ok(evidence)
    }

    async fn await_goal(
        &self,
        pool: &NodePoolSummary,
        goal: NodePoolGoal,
        expected: Spread,
    ) -> WorkflowResult<String> {
        let wait = AwaitNodePool {
            cluster: self.run.target(),
            pool: pool.name.clone(),
            goal,
            with_api: self.found.with_api,
            expected,
        };
        let gate = format!("rollout-{}", pool.name);
        self.run.step(wait).or_ask(gate).await
    }

    /// Deletes the outdated machines one at a time, each after the previous one's successor is ready.
    async fn replace_machines(
        &self,
        pool: &NodePoolSummary,
        time: Spread,
        approval: &Approval,
        disruption: &Disruption<'_>,
    ) -> WorkflowResult<()> {
        let run = self.run;
        is_at_rest(run);
        self.await_goal(pool, NodePoolGoal::Ready, Spread::SETTLE)
            .await?;
        let list = ListPoolMachines {
            cluster: self.run.target(),
            pool: pool.name.clone(),
        };
        let mut machines = run.step(list).await?;
        let version = self.path.target().version.to_string();
        machines.retain(|machine| machine.version != version);
        for (index, machine) in machines.into_iter().enumerate() {
            if index > 0 {
                self.resume_health_checks().await?;
                disruption.ready().await?;
                self.pause_health_checks(Some(&pool.name)).await?;
            }
            let name = machine.name.clone();
            let uid = machine.uid.clone();
            let cluster = self.run.target();
            let delete = run.step(DeletePoolMachine { cluster, machine });
            let delete = delete.approved(approval).starts(disruption);
            delete.or_ask(format!("pool-{}", pool.name)).await?;
            is_under_way(run, format!("The replacement of machine {name}"));
            self.await_goal(pool, NodePoolGoal::MachineReplaced { name, uid }, time)
                .await?;
            is_at_rest(run);
        }
        Ok(())
    }

    pub(super) async fn approve_pool(&self, pool: &NodePoolSummary) -> WorkflowResult<Approval> {
        self.run.status(format!("node pool {}", pool.name));
        let target = self.path.target();
        let mut lines = vec![format!(
            "Update node pool {} of {} from {} to {}?",
            pool.name, self.run.cluster, pool.version, target.version
        )];
        let about = Duration::from_secs(pool.rollout_time(self.input.node_time).p50_seconds);
        lines.push(format!(
            "It has {}; this takes about {}.",
            pool.describe(),
            format_duration(about)
        ));
        lines.push(
            match pool.style {
                RolloutStyle::Rolling { .. } => {
                    "Data on the nodes' own disks is lost. Only a pause of the pool stops it."
                }
                RolloutStyle::OnDelete => {
                    "Data on the nodes' own disks is lost. The pool is one node short at a time."
                }
                RolloutStyle::InPlace { .. } => {
                    "Once started, not even a pause of the pool stops it."
                }
            }
            .to_owned(),
        );
        let is_held = self.held(&pool.name).is_some();
        if is_held {
            lines.push(format!("It is paused until then. {WHILE_HELD}"));
        }
        let mut hanging = Vec::new();
        if self.found.with_api {
            let check = CheckPoolDrains {
                cluster: self.run.target(),
                pool: pool.clone(),
            };
            hanging = self.run.step(check).await?;
        }
        if !hanging.is_empty() {
            lines.push("These drains hang until someone fixes the cause:".to_owned());
            lines.extend(hanging.iter().map(|line| format!("- {line}")));
        }
        let when = match &self.input.terms.windows {
            _ if pool.image == target.image && !is_held => {
                "take over the update that was requested earlier"
            }
            Some(_) => "start in the next maintenance window that is long enough",
            None => "start",
        };
        lines.push(format!(
            "Approve to {when}. Rejecting ends the run; the pool stays as it is."
        ));
        // Another pod of a known PDB is no news.
        hanging.retain(|line| {
            let cause = line.rfind("(PDB ").map_or(line.as_str(), |at| &line[at..]);
            !was_shown(&self.found.findings, cause)
        });
        let gate = format!("pool-{}", pool.name);
        let question = lines.join("\n");
        self.run.ask_with_news(&gate, question, &hanging).await
    }
}
