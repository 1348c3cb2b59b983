//! `hosted-pool-replace`: creates a changed copy of a node pool, drains the old nodes in waves, and
//! deletes the old pool.

use std::num::NonZeroUsize;

use serde::{Deserialize, Serialize};
use windlass_activities::card::WAIT_RETRIES;
use windlass_activities::hosted::config::ConfigChanges;
use windlass_activities::hosted::guest::{InHosted, hosted_oc};
use windlass_activities::hosted::health::AwaitHostedHealthy;
use windlass_activities::hosted::interference::HostedChange;
use windlass_activities::hosted::pools::{AwaitNodePool, ListPoolMachines, NodePoolGoal};
use windlass_activities::hosted::recheck::{
    CheckedStep, HostedChecks, HostedWork, RolloutChecks, RolloutStep,
};
use windlass_activities::hosted::replace::{
    AwaitNodePoolGone, CheckPoolReplacement, CreateNodePool, DeleteNodePool, DrainHostedNodes,
    PoolChanges, ReplacementFindings,
};
use windlass_activities::openshift::cordon::{CordonNode, UncordonNode};
use windlass_activities::text::recorded::{revert_by_hand, with_advice};
use windlass_cluster::{HostedName, NodeName};
use windlass_engine::{Approval, WorkflowError, WorkflowResult};

use super::settings::HostedSettings;
use super::steps::{HostedRun, Latest, p90, was_shown};
use crate::activities::{Activities, cards};
use crate::declaration::{Declaration, InputForm, RoleScope};
use crate::patch::Patch;
use crate::run::{Basis, Change, Opening, Rank, Reverted, Run};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedPoolReplace {
    #[serde(rename = "terms")]
    pub settings: HostedSettings,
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
        super::settings::ACTIVITIES,
        super::recheck::ACTIVITIES,
        &[Activities::Always(cards! {
            hosted::health::{AwaitHostedHealthy},
            hosted::pools::{AwaitNodePool, ListPoolMachines},
            hosted::replace::{AwaitNodePoolGone, CheckPoolReplacement, CreateNodePool,
                DeleteNodePool, DrainHostedNodes};
            InHosted<CordonNode>, InHosted<UncordonNode>
        })],
    ],
    scope: RoleScope::Hosted,
    input: InputForm::Hosted,
    options: |input| Ok(input.to::<HostedPoolReplace>()?.settings.into()),
    goal: None,
    drives: None,
    inherits_from: None,
    register: |declaration, registry| declaration.bind(registry, hosted_pool_replace),
};

/// Starts the description of the deletion in its wait for a window.
pub(crate) const DELETE_POOL: &str = "delete node pool";

async fn hosted_pool_replace(
    run: Run,
    input: HostedPoolReplace,
) -> WorkflowResult<PoolReplaceReport> {
    let run = HostedRun::new(run, &input.settings);
    let replacement = preflight(&run, &input).await?;
    let unfinished = replacement.record_unfinished()?;
    let mut evidence = vec![replacement.create_new_pool().await?];

    run.note_new_pool(&input.name);
    let nodes = replacement.old_nodes().await?;
    let mut drained = Vec::new();
    for (number, wave) in (1..).zip(nodes.chunks(input.wave_size.get())) {
        // All at once, so that no pod moves twice.
        let to_cordon = if number == 1 { &nodes[..] } else { &[] };
        drained.push(replacement.drain_wave(number, wave, to_cordon).await?);
    }

    let approval = replacement.approve_deletion(&drained).await?;
    replacement.delete_old_pool(&approval).await?;
    run.forget(Rank::HostedNode);
    run.settle(&unfinished);
    evidence.extend(drained);
    let text = format!("the deletion of node pool {}, which can't be undone", input.pool);
    run.name_request_at_end("deletion", |_| text);
    evidence.push(replacement.await_old_pool_gone().await?);
    run.settle_request("deletion");
    evidence.push(run.verify(replacement.health()).await?);
    Ok(PoolReplaceReport {
        cluster: input.settings.cluster,
        old_pool: input.pool,
        new_pool: input.name,
        evidence,
    })
}

struct PoolReplacement<'a> {
    run: &'a HostedRun,
    input: &'a HostedPoolReplace,
    found: ReplacementFindings,
}

async fn preflight<'a>(
    run: &'a HostedRun,
    input: &'a HostedPoolReplace,
) -> WorkflowResult<PoolReplacement<'a>> {
    run.status("checking the hosted cluster before anything is changed");
    let check = CheckPoolReplacement {
        cluster: run.target(),
        pool: input.pool.clone(),
        new_name: input.name.clone(),
        changes: input.changes.clone(),
    };
    let found = run.step(check).await?;
    input.settings.require(run, &found.findings)?;
    if !found.with_api {
        let message = "nodes can't be drained without the hosted API; make it reachable";
        return Err(WorkflowError::Failed(message.to_owned()));
    }
    let change = HostedChange::PoolRemoval(input.pool.clone());
    run.settings.refuse_interference(run, change).await?;
    Ok(PoolReplacement { run, input, found })
}

impl PoolReplacement<'_> {
    /// Returns the record's key.
    fn record_unfinished(&self) -> WorkflowResult<String> {
        let HostedPoolReplace { pool, name, .. } = self.input;
        let key = format!("unfinished/hosted/{}/node-pool/{pool}", self.run.cluster);
        let text = with_advice(
            format!(
                "the replacement of node pool {pool} of {} by {name} is unfinished, and both may \
                 exist",
                self.run.cluster
            ),
            format!(
                "continue, start the same command again. To go back, delete {name}, but only if \
                 this run created it and `{} get nodepool {pool} -o yaml` has no \
                 deletionTimestamp",
                self.run.cluster.oc_in(&self.run.cluster.name.namespace)
            ),
        );
        let change = Change::new(&key, text.clone(), Rank::Advice);
        self.run.change(change, |run| async move {
            run.note(text);
            Ok(Reverted::Left)
        })?;
        Ok(key)
    }

    fn health(&self) -> AwaitHostedHealthy {
        AwaitHostedHealthy {
            steady_pool: Some(self.input.name.clone()),
            excused: self.found.down.names(),
            ..AwaitHostedHealthy::of(self.run.target(), true)
        }
    }

    fn checks_of(&self, name: &str, kind: RolloutStep) -> HostedChecks {
        let step = CheckedStep { name: name.to_owned(), kind, excused: self.found.down.names() };
        let checks =
            RolloutChecks { with_api: true, changes: ConfigChanges::default(), steps: vec![step] };
        self.run.checks_of(HostedWork::Rollout(Box::new(checks)))
    }

    fn deletion_checks(&self) -> HostedChecks {
        let kind = RolloutStep::PoolDeletion {
            pool: self.input.pool.clone(),
            successor: self.found.new.clone(),
        };
        self.checks_of("delete-pool", kind)
    }

    async fn create_new_pool(&self) -> WorkflowResult<String> {
        let run = self.run;
        let name = &self.input.name;
        run.status(format!("creating node pool {name}"));
        let create = CreateNodePool {
            cluster: self.run.target(),
            manifest: self.found.manifest.clone(),
            changes: self.input.changes.clone(),
        };
        run.step(create).or_ask("create-pool").await?;
        let wait = AwaitNodePool {
            cluster: self.run.target(),
            pool: self.input.name.clone(),
            goal: NodePoolGoal::Ready,
            with_api: true,
            expected: self.found.new.machine_time(),
            at_stop: None,
        };
        run.step(wait).or_ask(format!("rollout-{name}")).await
    }

    async fn old_nodes(&self) -> WorkflowResult<Vec<NodeName>> {
        let list = ListPoolMachines {
            except: None,
            cluster: self.run.target(),
            pool: self.input.pool.clone(),
        };
        let machines = self.run.step(list).await?.into_iter();
        Ok(machines.filter_map(|machine| machine.node).collect())
    }

    async fn drain_wave(
        &self,
        number: u32,
        wave: &[NodeName],
        to_cordon: &[NodeName],
    ) -> WorkflowResult<String> {
        let run = self.run;
        let name = format!("drain-wave-{number}");
        let names: Vec<&str> = wave.iter().map(NodeName::as_str).collect();
        let what = format!("drain {}", names.join(", "));
        run.status(format!("wave {number}: {what}"));
        let subject = self.checks_of(
            &name,
            RolloutStep::Drain { pool: self.input.pool.clone(), successor: self.found.new.clone() },
        );
        run.recheck_by_day(&subject);
        // Approving `drain-wave-N` drains a group of the old pool's nodes.
        run.ask(&name, self.wave_question(number, &names)).await?;
        let health = format!("health-before-{name}");
        let rounds = Latest::new(0);
        // A drain that hangs times out, and by then its decision has expired.
        let check = |_| async {
            if rounds.get() == WAIT_RETRIES.attempts {
                let question = format!(
                    "Try again to {what}? It has not ended so far.\nSee which pods are left \
                     there, and their PDBs. Fix the cause, then approve. Rejecting ends the run."
                );
                run.ask(format!("retry-{name}"), question).await?;
                rounds.set(0);
            }
            rounds.set(rounds.get() + 1);
            run.await_healthy_for(&subject, self.health(), &health).await.map(drop)
        };
        let needs = p90(DrainHostedNodes::TIME);
        let disruption = run.disruption(&name, &what, needs, &subject).checking(check);
        let clearance = disruption.ready(Basis::Nothing).await?;
        for node in to_cordon {
            self.cordon(node).await?;
        }
        let drain = DrainHostedNodes { cluster: self.run.target(), nodes: wave.to_vec() };
        let drain = run.step(drain).starts(&clearance).interruptible();
        drain.or_ask(&name).await
    }

    async fn cordon(&self, node: &NodeName) -> WorkflowResult<()> {
        let run = self.run;
        let cluster = &self.run.cluster;
        let key = format!("hosted/{cluster}/node/{node}/cordoned");
        let text = revert_by_hand(
            format!("node {node} of {cluster} is cordoned"),
            "uncordon it",
            format!("{} adm uncordon {node}", hosted_oc(&cluster.name)),
        );
        let uncordon = InHosted::new(cluster, UncordonNode { node: node.clone() });
        run.change_undone_by(Change::new(&key, text, Rank::HostedNode), uncordon)?;
        let cordon = InHosted::new(cluster, CordonNode { node: node.clone() });
        run.make_and_keep(key, cordon).await
    }

    fn wave_question(&self, number: u32, nodes: &[&str]) -> String {
        let HostedPoolReplace { pool, name, .. } = self.input;
        let cordon = if number == 1 { " All its nodes are cordoned first." } else { "" };
        format!(
            "Drain {} of node pool {pool}?\nNode pool {name} is ready for the pods.{cordon} Data in \
             emptyDir volumes is lost.\nApprove to start. Rejecting ends the run: the nodes are \
             uncordoned, and both pools stay.",
            nodes.join(", ")
        )
    }

    async fn approve_deletion(&self, drained: &[String]) -> WorkflowResult<Approval> {
        let HostedPoolReplace { pool, name, .. } = self.input;
        self.run.status(format!("deleting node pool {pool}"));
        self.run.recheck_by_day(&self.deletion_checks());
        let fate = if self.found.old.platform == "Agent" {
            "Its hosts leave the cluster, and must boot the discovery image to be used again."
        } else {
            "Its machines and their disks are deleted."
        };
        let mut lines = vec![format!("Delete node pool {pool} of {}?", self.run.cluster)];
        lines.extend(drained.iter().map(|line| format!("- {line}")));
        lines.push(format!(
            "{fate} Pods that are still there are lost.\nApprove once the workloads run well on \
             {name}. Rejecting ends the run: the nodes are uncordoned, and both pools stay."
        ));
        let results = drained.iter().map(String::as_str);
        let left = results.flat_map(DrainHostedNodes::pods_left);
        let news = left.filter(|pod| !was_shown(&self.found.findings, pod));
        let news: Vec<String> = news.map(str::to_owned).collect();
        let question = lines.join("\n");
        // Approving `delete-pool` deletes the old pool.
        self.run.ask_with_news("delete-pool", question, &news).await
    }

    async fn delete_old_pool(&self, approval: &Approval) -> WorkflowResult<()> {
        let Self { run, input, .. } = self;
        let what = format!("{DELETE_POOL} {}", input.pool);
        // The step itself checks both pools once more.
        let deletion = run.disruption(
            "delete-pool",
            &what,
            p90(AwaitNodePoolGone::TIME),
            &self.deletion_checks(),
        );
        let basis = if run.patched_onward(Patch::PoolDeletionInWindow) {
            Basis::Nothing
        } else {
            Basis::WindowOnly(Opening::default())
        };
        let deletion = deletion.ready(basis).await?;
        let delete = DeleteNodePool {
            cluster: self.run.target(),
            pool: input.pool.clone(),
            uid: self.found.old_uid.clone(),
            successor: input.name.clone(),
        };
        let step = run.step(delete).approved(approval).starts(&deletion);
        step.or_ask("delete-pool").await.map(drop)
    }

    async fn await_old_pool_gone(&self) -> WorkflowResult<String> {
        let gone = AwaitNodePoolGone {
            cluster: self.run.target(),
            pool: self.input.pool.clone(),
            uid: self.found.old_uid.clone(),
        };
        self.run.step(gone).or_ask("pool-gone").await
    }
}
