//! The recheck of an update, a change of the configuration, and the replacement of a pool. It reads
//! the hosted cluster once, and judges each step by the checks whose findings can harm that step.

use std::collections::BTreeSet;

use windlass_cluster::Cluster;
use windlass_cluster::views::View as _;
use windlass_cluster::views::hosted::{CapiMachine, NodePool};
use windlass_common::card::ClusterActivity as _;
use windlass_common::check::{AcceptedFindings, Check, CheckVerdict, FindingKey};
use windlass_common::condition::Concern;
use windlass_common::condition::health::{Bearing, MISSES_A_NODE};
use windlass_common::release::Minor;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};
use windlass_openshift::preflight::table::{INSTALLED_OPERATORS, STORAGE, WEBHOOKS};
use windlass_openshift::preflight::{CheckFindings, shared};
use windlass_openshift::recheck::{PASSING, RecheckFindings};

use super::findings::{StepFindings, Writes};
use super::steps::{CheckedStep, HopChecks, PoolChecks, RolloutChecks, RolloutStep};
use crate::checks;
use crate::config::{ChangeHostedConfig, ConfigLists, ConfigScope, PoolConfig, SetPoolConfig};
use crate::etcd::CheckEtcd;
use crate::health::{
    NOT_READY, PAUSED, Trouble, TroubleKind, asks_for_acknowledgement, health_key, not_upgradeable,
    troubles,
};
use crate::interference::{FindHostedInterference, HostedChange};
use crate::pools::observation::is_held;
use crate::pools::{NodePoolSummary, is_down, outgrown};
use crate::readiness::facts::{MachineFacts, PlaneFacts};
use crate::readiness::pools::{RESIZING, remediation_key};
use crate::readiness::{cluster, management, pools};
use crate::replace::{self, DeleteNodePool};
use crate::state::HostedObservation;
use crate::target::HostedRef;
use crate::update::{RequestHostedRelease, RequestPoolRelease, skew};

pub(super) async fn find(
    cx: &ActivityContext<Cluster>,
    cluster: &HostedRef,
    work: &RolloutChecks,
    accepted: &AcceptedFindings,
) -> Result<RecheckFindings, ActivityError> {
    let plane = Box::pin(PlaneFacts::read(cx, cluster, work.with_api)).await?;
    let machines = Box::pin(MachineFacts::read(cx.world(), &plane.state)).await?;
    let management = cluster.management(cx.world()).await?;
    let mut rollout = Rollout {
        cx,
        management: &management,
        plane: &plane,
        state: &plane.state,
        machines: &machines,
        work,
        accepted,
        before_drains: Vec::new(),
    };
    let mut steps = work.steps.iter();
    if let Some(first) = steps.find_map(|it| rollout.drain_change(it)) {
        rollout.before_drains = Box::pin(rollout.interference(first)).await?;
    }
    let mut found = RecheckFindings::default();
    for step in &work.steps {
        found.merge(Box::pin(rollout.judge(step)).await?);
    }
    Ok(found)
}

struct Rollout<'a> {
    cx: &'a ActivityContext<Cluster>,
    management: &'a Cluster,
    plane: &'a PlaneFacts,
    state: &'a HostedObservation,
    machines: &'a MachineFacts,
    work: &'a RolloutChecks,
    accepted: &'a AcceptedFindings,
    /// The checks inside the hosted cluster. They list all its pods, so the pools share one run.
    before_drains: Vec<Check>,
}

impl Rollout<'_> {
    async fn judge(&self, step: &CheckedStep) -> Result<RecheckFindings, ActivityError> {
        let mut found = StepFindings::new(&step.name);
        let down = self.excused(step);
        self.judge_health(&mut found, step, &down);
        found.add(&[cluster::access(self.state, "the run needs it")]);
        if self.state.guest.outage().is_some() {
            let inside = [STORAGE.id, WEBHOOKS.id, INSTALLED_OPERATORS.id];
            found.mark_unread(&inside);
            found.mark_unread(&[checks::HEALTH.id, checks::REMEDIATION.id]);
        }
        match &step.kind {
            // Nothing follows that another finding could harm.
            RolloutStep::End => return Ok(found.found),
            RolloutStep::Engine => Box::pin(self.judge_engine(&mut found)).await?,
            RolloutStep::Hop(hop) => Box::pin(self.judge_hop(&mut found, hop)).await?,
            RolloutStep::Config(spec) => {
                let change =
                    ChangeHostedConfig { cluster: self.state.cluster.clone(), spec: spec.clone() };
                Box::pin(self.judge_config(&mut found, &change)).await?;
            }
            RolloutStep::Pool(pool) => Box::pin(self.judge_pool(&mut found, pool, &down)).await?,
            RolloutStep::Drain { pool, successor } => {
                self.judge_replacement(&mut found, pool, successor);
                let hanging = replace::obstacles(self.machines, &self.besides(&down), pool);
                found.add(&[pools::drains(hanging)]);
                self.judge_drains_of(&mut found, Some(pool));
            }
            RolloutStep::PoolDeletion { pool, successor } => {
                Box::pin(self.judge_deletion(&mut found, pool, successor)).await?;
            }
        }
        self.judge_any_step(&mut found, step, &down);
        Ok(found.found)
    }

    fn judge_any_step(
        &self,
        found: &mut StepFindings<'_>,
        step: &CheckedStep,
        down: &[CapiMachine],
    ) {
        let mut continued: Vec<&str> = Vec::new();
        for step in &self.work.steps {
            if let RolloutStep::Pool(checks) = &step.kind
                && self.is_under_way(checks)
            {
                continued.push(&checks.approved.name);
            }
        }
        // Someone else's pause of a pool only holds up the steps that change that pool.
        let mut changed: Vec<&str> = Vec::new();
        match &step.kind {
            RolloutStep::Pool(checks) => changed.push(&checks.approved.name),
            RolloutStep::Drain { pool, successor } => {
                changed.extend([pool.as_str(), &successor.name]);
            }
            RolloutStep::PoolDeletion { pool, .. } => {
                changed.push(pool);
                continued.push(pool);
            }
            RolloutStep::Engine
            | RolloutStep::Hop(_)
            | RolloutStep::Config(_)
            | RolloutStep::End => {}
        }
        changed.retain(|name| self.pool(name).is_some_and(|pool| !is_held(pool)));
        let is_hop = matches!(step.kind, RolloutStep::Hop(_));
        found.add(&[
            cluster::leftovers(self.plane, &changed, is_hop),
            pools::steady(self.state, self.machines, &continued),
            pools::remediation(self.machines),
            management::operator(self.plane),
        ]);
        // A machine that joins or leaves in its usual time changes nothing that the step relies on.
        found.leave_out(|key| key.symptom == RESIZING);
        found.leave_out(|key| down.iter().any(|it| remediation_key(it) == *key));
        // The operator acts on nothing that is paused, and the step itself uses the hosted API.
        found.make_firm(|key| {
            key.check == checks::ACCESS.id
                || key.check == checks::LEFTOVERS.id && key.symptom == PAUSED
        });
    }

    fn judge_health(&self, found: &mut StepFindings<'_>, step: &CheckedStep, down: &[CapiMachine]) {
        let is_repair = !self.work.repaired_pools(step).is_empty();
        let step = &step.kind;
        let all = troubles(self.state, down);
        let faults: Vec<&Trouble> =
            all.iter().filter(|it| it.kind == TroubleKind::OperatorFault).collect();
        let has_accepted_node =
            all.iter().any(|it| it.key.symptom == NOT_READY && self.accepted.contains(&it.key));
        let echoes_node = |key: &FindingKey| has_accepted_node && key.symptom == MISSES_A_NODE;
        let is_accepted = |it: &&Trouble| self.accepted.contains(&it.key) || echoes_node(&it.key);
        let has_only_accepted_faults = !faults.is_empty() && faults.iter().all(is_accepted);
        if !down.is_empty() {
            found.keep_acceptance(FindingKey::plain(checks::HEALTH.id));
        }
        let hop = match step {
            RolloutStep::Hop(hop) => Some(hop),
            RolloutStep::Engine
            | RolloutStep::Config(_)
            | RolloutStep::Pool(_)
            | RolloutStep::Drain { .. }
            | RolloutStep::PoolDeletion { .. }
            | RolloutStep::End => None,
        };
        for Trouble { key, reason, kind } in &all {
            let is_harmless = match kind {
                TroubleKind::Fault => false,
                // The configuration that the step takes back may have broken them.
                TroubleKind::OperatorFault | TroubleKind::Echo if is_repair => true,
                // The person who has accepted the node is not asked about its missing pods too.
                TroubleKind::OperatorFault => hop.is_none() && echoes_node(key),
                // The condition follows its operators some minutes later, and says nothing new.
                TroubleKind::Echo => has_only_accepted_faults && !self.accepted.contains(key),
                // The nodes that go are drained, and need nothing from the control plane.
                TroubleKind::ComponentRollout => matches!(step, RolloutStep::PoolDeletion { .. }),
                // Only a hop waits for operators. One that is broken often never stops progressing.
                TroubleKind::OperatorRollout => {
                    hop.is_none() || faults.iter().any(|it| it.key.object == key.object)
                }
            };
            if is_harmless {
                found.keep_acceptance(key.clone());
                continue;
            }
            let mut reason = reason.clone();
            let mut bearing = Bearing::Asks;
            match hop {
                Some(hop) if hop.leaves_minor => bearing = Bearing::Holds,
                // A patch release may be the cure.
                Some(_) => reason.what.push_str("; unless the update cures that, it will hang"),
                None => {}
            }
            found.add_reason(key.clone(), reason, bearing);
        }
    }

    async fn judge_engine(&self, found: &mut StepFindings<'_>) -> Result<(), ActivityError> {
        self.judge_etcd(found).await?;
        self.judge_new_pods(found).await
    }

    async fn judge_hop(
        &self,
        found: &mut StepFindings<'_>,
        hop: &HopChecks,
    ) -> Result<(), ActivityError> {
        let state = self.state;
        let is_answered_later = !hop.is_acknowledged && asks_for_acknowledgement(state);
        if hop.leaves_minor
            && !is_answered_later
            && let Some(Trouble { key, reason, .. }) = not_upgradeable(state)
        {
            found.add_reason(key, reason, Bearing::Holds);
        }
        let mut chosen = Vec::new();
        for step in &self.work.steps {
            if let RolloutStep::Pool(checks) = &step.kind {
                chosen.extend(self.pool(&checks.approved.name));
            }
        }
        let releases = hop.releases();
        found.add(&[
            management::supported(self.plane, releases, hop.updates_engine),
            skew(state, Some(&hop.path), &chosen),
            management::images(state, releases),
            cluster::certificates(self.plane, false),
        ]);
        self.judge_offer(found, hop).await?;
        self.judge_etcd(found).await?;
        let change = HostedChange::Update {
            hops: releases.iter().map(|it| Minor::of(&it.version)).collect(),
            pools: Vec::new(),
            with_api: state.guest.objects().is_some(),
            config: None,
        };
        found.add(&Box::pin(self.interference(change)).await?);
        let request = RequestHostedRelease(hop.change.clone());
        self.judge_writes(found, Writes::default().with(&request)).await
    }

    /// The check `hosted-path`, for a release that was withdrawn or has a new risk.
    async fn judge_offer(
        &self,
        found: &mut StepFindings<'_>,
        hop: &HopChecks,
    ) -> Result<(), ActivityError> {
        let Some(offer) = &hop.offer else {
            return Ok(());
        };
        let last = self.state.hosted.status.version.history.first();
        let completed = last.and_then(|it| it.completion_time).map(Timestamp::from);
        // After an update, the version operator needs some minutes for its new list.
        let is_list_due = completed.is_some_and(|at| self.state.now.since(at) < PASSING);
        let verdict = Box::pin(offer.observe(self.cx.world())).await?;
        for reason in verdict.reasons() {
            if !is_list_due || reason.concern == Concern::Broken {
                let release = format!("release {}", offer.release.version);
                let key = FindingKey::new(checks::PATH.id, release, "not-offered");
                found.add_reason(key, reason.clone(), Bearing::Holds);
            }
        }
        Ok(())
    }

    /// Only the engine and a hop may restart the members of etcd, so the later steps leave it out.
    async fn judge_etcd(&self, found: &mut StepFindings<'_>) -> Result<(), ActivityError> {
        let cluster = self.state.cluster.clone();
        let report = Box::pin(CheckEtcd { cluster }.run(self.cx.clone())).await?;
        found.add(&report.findings.checks);
        Ok(())
    }

    async fn judge_config(
        &self,
        found: &mut StepFindings<'_>,
        change: &ChangeHostedConfig,
    ) -> Result<(), ActivityError> {
        found.add(&[management::images(self.state, &[]), cluster::certificates(self.plane, false)]);
        self.judge_changes(found, &[]).await?;
        self.judge_new_pods(found).await?;
        self.judge_writes(found, Writes::default().with(change)).await
    }

    /// A pool restarts no part of the control plane, so its certificates and etcd are left out.
    async fn judge_pool(
        &self,
        found: &mut StepFindings<'_>,
        checks: &PoolChecks,
        down: &[CapiMachine],
    ) -> Result<(), ActivityError> {
        let name = checks.approved.name.as_str();
        // The step itself reports a pool that is gone.
        let Some(pool) = self.pool(name) else {
            return Ok(());
        };
        let hanging = pools::obstacles_on(self.machines, &self.besides(down), &[pool]);
        found.add(&[pools::drains(hanging), management::images(self.state, &[])]);
        self.judge_drains_of(found, Some(name));
        // The rest concerns only the request that starts a rollout.
        if self.has_request(checks) {
            return Ok(());
        }
        let continued = checks.config.iter().filter(|it| it.is_rolling());
        let continued: Vec<&str> = continued.map(|it| it.name.as_str()).collect();
        found.add(&[
            outgrown(&checks.approved, &NodePoolSummary::of(pool)),
            pools::surge(self.machines, &[pool], &continued),
        ]);
        let mut writes = Writes::default().with(&RequestPoolRelease(checks.change.clone()));
        if let Some(config) = &checks.config {
            self.judge_changes(found, &[pool]).await?;
            if config.from != config.to {
                writes = writes.with(&SetPoolConfig::of(&self.state.cluster, config));
            }
        }
        self.judge_writes(found, writes).await
    }

    /// The new pool is complete by now, so it needs no spare machines.
    fn judge_replacement(
        &self,
        found: &mut StepFindings<'_>,
        pool: &str,
        planned: &NodePoolSummary,
    ) {
        let name = &planned.name;
        let mut findings = CheckFindings::default();
        let key = |symptom| {
            FindingKey::new(checks::POOLS_STEADY.id, format!("node pool {name}"), symptom)
        };
        let gone = |it: &NodePool| it.metadata.deletion_timestamp.is_some();
        match self.pool(name).filter(|it| !gone(it)) {
            None => {
                let line = format!("node pool {name}, which replaces {pool}, has been deleted");
                findings.hold_on(key("deleted"), line);
            }
            Some(now) if planned.nodes > 0 && NodePoolSummary::of(now).nodes == 0 => {
                let line = format!("node pool {name}, which replaces {pool}, is scaled to 0");
                findings.block_on([key("empty")], line);
            }
            Some(_) => {}
        }
        let remedy = "give the pods a place, or cancel this run, which uncordons the old nodes";
        found.add(&[checks::POOLS_STEADY.judge(findings, remedy)]);
    }

    /// No PDB or webhook matters any more: the nodes are drained, and the step confirms that.
    async fn judge_deletion(
        &self,
        found: &mut StepFindings<'_>,
        pool: &str,
        successor: &NodePoolSummary,
    ) -> Result<(), ActivityError> {
        self.judge_replacement(found, pool, successor);
        if self.pool(&successor.name).is_some() {
            let ready = replace::readiness(self.cx.world(), &self.state.cluster, &successor.name);
            for reason in Box::pin(ready).await?.reasons() {
                let key = health_key(reason, NOT_READY);
                found.add_reason(key, reason.clone(), Bearing::Holds);
            }
        }
        self.judge_drains_of(found, None);
        found.leave_out(|key| key.check == WEBHOOKS.id);
        let writes = Writes::default().with_rights_of::<DeleteNodePool>();
        self.judge_writes(found, writes).await
    }

    /// The check `hosted-changes`, for the HostedCluster and these pools.
    async fn judge_changes(
        &self,
        found: &mut StepFindings<'_>,
        pools: &[&NodePool],
    ) -> Result<(), ActivityError> {
        let changes = &self.work.changes;
        let read =
            ConfigScope::read(self.management, self.state, self.machines, changes, pools, None);
        found.add(&[Box::pin(read).await?.check(false)]);
        Ok(())
    }

    async fn judge_new_pods(&self, found: &mut StepFindings<'_>) -> Result<(), ActivityError> {
        let namespace = self.state.cluster.name.control_plane_namespace();
        found.add(&[shared::before_new_pods(self.cx, self.management, &namespace).await?]);
        Ok(())
    }

    async fn judge_writes(
        &self,
        found: &mut StepFindings<'_>,
        writes: Writes,
    ) -> Result<(), ActivityError> {
        let cluster = &self.state.cluster;
        found.add_writes(self.management, cluster, writes).await
    }

    /// `None` for a step that drains no node, and without the hosted API.
    fn drain_change(&self, step: &CheckedStep) -> Option<HostedChange> {
        self.state.guest.objects()?;
        match &step.kind {
            RolloutStep::Pool(checks) => Some(HostedChange::Update {
                hops: Vec::new(),
                pools: vec![checks.approved.name.clone()],
                with_api: true,
                config: None,
            }),
            RolloutStep::Drain { pool, .. } | RolloutStep::PoolDeletion { pool, .. } => {
                Some(HostedChange::PoolRemoval(pool.clone()))
            }
            RolloutStep::Engine
            | RolloutStep::Hop(_)
            | RolloutStep::Config(_)
            | RolloutStep::End => None,
        }
    }

    async fn interference(&self, change: HostedChange) -> Result<Vec<Check>, ActivityError> {
        let cluster = self.state.cluster.clone();
        let find = FindHostedInterference { cluster, change };
        Ok(find.run(self.cx.clone()).await?.checks)
    }

    /// Leaves out the findings that concern only the drain of other nodes than this pool's.
    fn judge_drains_of(&self, found: &mut StepFindings<'_>, pool: Option<&str>) {
        let machines = self.machines.machines.iter();
        let own = machines.filter(|it| pool.is_some() && it.pool() == pool);
        let drained: BTreeSet<&str> = own.filter_map(CapiMachine::node).collect();
        let mut checks = self.before_drains.clone();
        for check in &mut checks {
            let had_findings = !check.blocks_on.is_empty();
            for other in check.blocks_on.iter().filter(|it| !it.concerns(&drained)) {
                found.keep_acceptance(other.key.clone());
            }
            check.blocks_on.retain(|it| it.concerns(&drained));
            if had_findings && check.blocks_on.is_empty() {
                check.verdict = CheckVerdict::Warn;
            }
        }
        found.add(&checks);
    }

    fn pool(&self, name: &str) -> Option<&NodePool> {
        self.state.pools.iter().find(|pool| pool.name() == name)
    }

    /// Whether the pool was asked for all that it gets, by this run or by someone else.
    fn has_request(&self, checks: &PoolChecks) -> bool {
        self.pool(&checks.approved.name).is_some_and(|pool| {
            let has_lists = |config: &PoolConfig| ConfigLists::of(pool) == config.to;
            pool.spec.release.image == checks.change.to.image
                && !is_held(pool)
                && checks.config.iter().all(has_lists)
        })
    }

    /// Whether the pool's rollout is the run's own, or one that the run has come to repair.
    fn is_under_way(&self, checks: &PoolChecks) -> bool {
        self.has_request(checks) || checks.config.iter().any(PoolConfig::is_rolling)
    }

    /// The machines that are down, and that the step repairs or deletes.
    fn excused(&self, step: &CheckedStep) -> Vec<CapiMachine> {
        let mut pools = self.work.repaired_pools(step);
        if let RolloutStep::PoolDeletion { pool, .. } = &step.kind {
            pools.push(pool);
        }
        let mut down = self.machines.machines.clone();
        down.retain(|it| {
            it.pool().is_some_and(|pool| pools.contains(&pool))
                || step.excused.iter().any(|name| name == it.name())
        });
        down.retain(|it| is_down(it, &self.state.guest));
        down
    }

    /// The pods of a dead node never finish terminating, which must not hold up its replacement.
    fn besides(&self, down: &[CapiMachine]) -> Vec<CapiMachine> {
        let mut others = self.machines.machines.clone();
        others.retain(|it| down.iter().all(|one| one.name() != it.name()));
        others
    }
}
