//! `hosted-pool-replace`: creates a changed copy of a node pool, drains the old nodes in waves, and
//! deletes the old pool.

use std::num::NonZeroUsize;

use serde::{Deserialize, Serialize};
use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::guest::InHosted;
use windlass_activities::hosted::health::AwaitHostedHealthy;
use windlass_activities::hosted::pools::{AwaitNodePool, ListPoolMachines, NodePoolGoal};
use windlass_activities::hosted::replace::{
    AwaitNodePoolGone, CheckPoolReplacement, CreateNodePool, DeleteNodePool, DrainHostedNodes,
    PoolChanges, ReplacementFindings,
};
use windlass_activities::update::canary::{CordonNode, UncordonNode};
use windlass_cluster::{HostedName, NodeName};
use windlass_engine::{Gate, WorkflowContext, WorkflowError, WorkflowResult};

use super::changes::HostedReverts;
use super::steps::{CHECKS_LIMIT, await_healthy, await_pool, p90, wait_limit};
use super::terms::HostedTerms;
use crate::declaration::{Activities, Declaration, RoleScope, cards};
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedPoolReplace {
    pub terms: HostedTerms,
    pub pool: String,
    /// The new pool's name.
    pub name: String,
    pub changes: PoolChanges,
    /// How many nodes are drained at a time.
    pub wave_size: NonZeroUsize,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolReplaceReport {
    pub cluster: HostedName,
    pub old_pool: String,
    pub new_pool: String,
    pub evidence: Vec<String>,
}

pub(crate) const HOSTED_POOL_REPLACE: Declaration = Declaration {
    name: "hosted-pool-replace",
    revision: 1,
    summary: "replace a node pool of a hosted cluster with a changed one",
    activities: &[
        super::terms::ACTIVITIES,
        &[Activities::Always(cards![
            AwaitHostedHealthy,
            AwaitNodePool,
            AwaitNodePoolGone,
            CheckPoolReplacement,
            CreateNodePool,
            DeleteNodePool,
            DrainHostedNodes,
            InHosted<CordonNode>,
            InHosted<UncordonNode>,
            ListPoolMachines
        ])],
    ],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_pool_replace),
};

struct PoolReplacement<'a> {
    ctx: &'a WorkflowContext,
    input: &'a HostedPoolReplace,
    cluster: HostedRef,
    found: ReplacementFindings,
    changes: HostedReverts<'a>,
    /// Whether both pools may exist.
    is_unfinished: bool,
}

async fn hosted_pool_replace(
    ctx: WorkflowContext,
    input: HostedPoolReplace,
) -> WorkflowResult<PoolReplaceReport> {
    ctx.status("checking the hosted cluster before anything is changed");
    let cluster = input.terms.target();
    let check = CheckPoolReplacement {
        cluster: cluster.clone(),
        pool: input.pool.clone(),
        new_name: input.name.clone(),
        changes: input.changes.clone(),
    };
    let found = ctx.run(check).timeout(CHECKS_LIMIT).await?;
    input.terms.require(&found.findings)?;
    if !found.with_api {
        let message = "nodes can't be drained without the hosted API; make it reachable";
        return Err(WorkflowError::Failed(message.to_owned()));
    }
    let mut run = PoolReplacement {
        ctx: &ctx,
        input: &input,
        changes: HostedReverts::new(&ctx, cluster.clone()),
        cluster,
        found,
        is_unfinished: false,
    };
    let outcome = Box::pin(run.replace()).await;
    let note = run.is_unfinished.then(|| run.unfinished_text());
    let evidence = run
        .changes
        .end(outcome, |_| note.into_iter().collect())
        .await?;
    Ok(PoolReplaceReport {
        cluster: input.terms.cluster,
        old_pool: input.pool,
        new_pool: input.name,
        evidence,
    })
}

impl PoolReplacement<'_> {
    fn unfinished_text(&self) -> String {
        let HostedPoolReplace { pool, name, .. } = self.input;
        format!(
            "the replacement of node pool {pool} of {} by {name} is unfinished, and both may \
             exist. To continue, start the same command again. To go back, delete {name}, but only \
             if this run created it and `{} get nodepool {pool} -o yaml` has no deletionTimestamp",
            self.cluster,
            self.cluster.oc_in(&self.cluster.name.namespace)
        )
    }

    async fn replace(&mut self) -> WorkflowResult<Vec<String>> {
        let ctx = self.ctx;
        let key = format!(
            "unfinished/hosted/{}/node-pool/{}",
            self.cluster, self.input.pool
        );
        ctx.hold(&key, self.unfinished_text(), &None::<String>)?;
        self.is_unfinished = true;
        let mut evidence = vec![self.create().await?];
        let drained = self.drain().await?;
        self.delete(&drained).await?;
        self.is_unfinished = false;
        self.changes.forget();
        ctx.mark_reverted(key);
        evidence.extend(drained);
        let gone = AwaitNodePoolGone {
            cluster: self.cluster.clone(),
            pool: self.input.pool.clone(),
            uid: self.found.old_uid.clone(),
        };
        let limit = wait_limit(AwaitNodePoolGone::TIME);
        let step = |_| ctx.run(gone.clone()).timeout(limit).retry(WAIT_RETRIES);
        evidence.push(retry_or_ask(ctx, "pool-gone", step).await?);
        evidence.push(self.healthy("final-verification").await?);
        Ok(evidence)
    }

    async fn healthy(&self, name: &str) -> WorkflowResult<String> {
        let wait = AwaitHostedHealthy {
            cluster: self.cluster.clone(),
            with_api: true,
            before_minor: false,
            steady_pool: Some(self.input.name.clone()),
        };
        await_healthy(self.ctx, name, wait).await
    }

    async fn create(&self) -> WorkflowResult<String> {
        let ctx = self.ctx;
        ctx.status(format!("creating node pool {}", self.input.name));
        let create = CreateNodePool {
            cluster: self.cluster.clone(),
            manifest: self.found.manifest.clone(),
            changes: self.input.changes.clone(),
        };
        retry_or_ask(ctx, "create-pool", |_| ctx.run(create.clone())).await?;
        let wait = AwaitNodePool {
            cluster: self.cluster.clone(),
            pool: self.input.name.clone(),
            goal: NodePoolGoal::Ready,
            with_api: true,
            expected: self.found.new.machine_time(),
        };
        await_pool(ctx, wait).await
    }

    /// Returns each wave's result.
    async fn drain(&mut self) -> WorkflowResult<Vec<String>> {
        let ctx = self.ctx;
        let list = ListPoolMachines {
            cluster: self.cluster.clone(),
            pool: self.input.pool.clone(),
        };
        let machines = ctx.run(list).await?.into_iter();
        let nodes: Vec<NodeName> = machines.filter_map(|machine| machine.node).collect();
        let mut drained = Vec::new();
        for (number, wave) in (1..).zip(nodes.chunks(self.input.wave_size.get())) {
            let name = format!("drain-wave-{number}");
            let names: Vec<&str> = wave.iter().map(NodeName::as_str).collect();
            let what = format!("drain {}", names.join(", "));
            ctx.status(format!("wave {number}: {what}"));
            ctx.gate(Gate::new(&name, self.wave_question(number, &names)))
                .await?;
            let health = format!("health-before-{name}");
            let needs = p90(DrainHostedNodes::TIME);
            self.input
                .terms
                .in_window(ctx, (&name, &what), needs, || self.healthy(&health))
                .await?;
            // All at once, so that no pod moves twice.
            for node in nodes.iter().filter(|_| number == 1) {
                self.changes.cordon(node).await?;
            }
            let drain = DrainHostedNodes {
                cluster: self.cluster.clone(),
                nodes: wave.to_vec(),
            };
            let limit = wait_limit(DrainHostedNodes::TIME);
            let step = |_| ctx.run(drain.clone()).timeout(limit).retry(WAIT_RETRIES);
            drained.push(retry_or_ask(ctx, &name, step).await?);
        }
        Ok(drained)
    }

    fn wave_question(&self, number: u32, nodes: &[&str]) -> String {
        let HostedPoolReplace { pool, name, .. } = self.input;
        let cordon = if number == 1 {
            " All its nodes are cordoned first."
        } else {
            ""
        };
        format!(
            "Drain {} of node pool {pool}?\nNode pool {name} is ready for the pods.{cordon} Data in \
             emptyDir volumes is lost.\nApprove to start. Rejecting ends the run: the nodes are \
             uncordoned, and both pools stay.",
            nodes.join(", ")
        )
    }

    async fn delete(&self, drained: &[String]) -> WorkflowResult<()> {
        let ctx = self.ctx;
        let HostedPoolReplace { pool, name, .. } = self.input;
        ctx.status(format!("deleting node pool {pool}"));
        let fate = if self.found.old.platform == "Agent" {
            "Its hosts leave the cluster, and must boot the discovery image to be used again."
        } else {
            "Its machines and their disks are deleted."
        };
        let mut lines = vec![format!("Delete node pool {pool} of {}?", self.cluster)];
        lines.extend(drained.iter().map(|line| format!("- {line}")));
        lines.push(format!(
            "{fate} Pods that are still there are lost.\nApprove once the workloads run well on \
             {name}. Rejecting ends the run: the nodes are uncordoned, and both pools stay."
        ));
        let approval = ctx.gate(Gate::new("delete-pool", lines.join("\n"))).await?;
        let delete = DeleteNodePool {
            cluster: self.cluster.clone(),
            pool: pool.clone(),
            uid: self.found.old_uid.clone(),
            successor: name.clone(),
        };
        let step = |_| {
            ctx.run(delete.clone())
                .approved(&approval)
                .timeout(CHECKS_LIMIT)
        };
        retry_or_ask(ctx, "delete-pool", step).await.map(drop)
    }
}
