//! Waits for the nodes of a pool, and names the machine, pod or PDB that holds it up.

use std::sync::OnceLock;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::hosted::CapiMachine;
use windlass_cluster::views::{Conditions as _, Node, Status, View as _};
use windlass_common::card::{ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card};
use windlass_common::condition::{Concern, Reason, Verdict, pod_trouble};
use windlass_common::meaning::{Meaning, ReleaseStage};
use windlass_common::overtaken::{OVERTAKEN, beyond};
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::release::Release;
use windlass_common::text::plural::count;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::causes::MachineCauses;
use super::drains::{explain_drain, pods_on};
use super::halt::{HALTED, PoolAtStop};
use super::in_place::{degraded_remedy, finish_command};
use super::observation::{
    LIST_AGENTS, NodePoolObservation, READ_POOL, about_pool, failed_validation, in_place_failure,
    is_held, paused_pool, rolled_out,
};
use super::summary::{NodePoolSummary, RolloutStyle};
use crate::config::{PoolConfig, TUNING_TIME};
use crate::guest::{CONNECT, GuestObjects, GuestState};
use crate::limits;
use crate::readiness::facts::OPERATOR_NAMESPACE;
use crate::state::{condition_text, paused_reason};
use crate::target::HostedRef;

/// After a repair, the pool reports the old failure until the upgrader has looked again.
const STALE_FAILURE: Duration = Duration::from_mins(2);

const PROFILE_DEGRADED: &str = "performance.operator.openshift.io/Degraded";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitNodePool {
    pub cluster: HostedRef,
    pub pool: String,
    pub goal: NodePoolGoal,
    /// Whether the nodes are also checked in the hosted API.
    pub with_api: bool,
    pub expected: Spread,
    /// Absent unless the pool goes on to further nodes by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_stop: Option<PoolAtStop>,
}

/// What is awaited, besides all machines having ready nodes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodePoolGoal {
    Ready,
    Updated(Release),
    MachineReplaced {
        name: String,
        uid: String,
    },
    /// The nodes have all that the unpaused pool names. That may have taken no rollout.
    Configured(Box<PoolConfig>),
    /// Only that Cluster API has seen the target, so that a deleted machine's successor gets it.
    TakenUp,
    /// Only that the rollout has replaced those of these machines that are down.
    Repaired(Vec<String>),
    /// Only that the machines are done which a paused pool had begun to replace.
    Halted,
}

/// What a wait keeps from one observation to the next.
#[derive(Default)]
pub(crate) struct PoolWaitMemory {
    /// What the pool was first seen to roll out.
    first_target: OnceLock<String>,
    overshoot: OnceLock<String>,
}

/// What the reasons are derived from.
struct PoolWaitFacts {
    seen: NodePoolObservation,
    guest: GuestState,
    causes: MachineCauses,
    now: Timestamp,
}

impl AwaitNodePool {
    pub(crate) async fn observe(
        &self,
        world: &Cluster,
        waited: Duration,
        memory: &PoolWaitMemory,
    ) -> Result<Verdict, ActivityError> {
        let management = self.cluster.management(world).await?;
        let hosted = self.cluster.read(&management).await?;
        let seen = NodePoolObservation::read(&self.cluster, &management, &self.pool).await?;
        if let Some(failure) = self.failure(&seen, waited) {
            return Ok(failure);
        }
        if self.goal == NodePoolGoal::TakenUp && seen.is_observed && seen.is_paused == Some(false) {
            let evidence = format!("Cluster API has the target of node pool {}", self.pool);
            return Ok(Verdict::Met { evidence });
        }
        if matches!(&self.goal, NodePoolGoal::Repaired(down) if is_repaired(&seen, down)) {
            let evidence = format!("node pool {} has replaced its broken machines", self.pool);
            return Ok(Verdict::Met { evidence });
        }
        if let NodePoolGoal::Configured(config) = &self.goal
            && let Some(message) = config.undone(&self.cluster, &management, &seen.pool).await?
        {
            let code = "undone";
            return Ok(Verdict::Failed { code, message });
        }
        let guest = GuestState::read(&management, &hosted, self.with_api).await;
        let causes = MachineCauses::read(
            &self.cluster,
            &hosted,
            &management,
            guest.objects(),
            &seen.pool,
            &seen.machines,
        );
        let facts = PoolWaitFacts { causes: causes.await, now: management.time(), guest, seen };
        if self.goal == NodePoolGoal::Halted {
            return Ok(facts.halted().await);
        }
        let mut reasons = self.goal_reasons(&facts.seen, &memory.first_target);
        reasons.extend(self.unapplied(&facts));
        reasons.extend(facts.seen.degraded(&facts.guest));
        if let Some(what) = facts.seen.overshoot(&facts.guest) {
            memory.overshoot.get_or_init(|| what.clone());
            reasons.push(about_pool(&self.cluster, &self.pool, what).graded(Concern::Odd));
        }
        for machine in &facts.seen.machines {
            reasons.extend(facts.machine_reason(machine).await);
        }
        reasons.extend(facts.pool_reasons(!reasons.is_empty()));
        if !reasons.is_empty() {
            reasons.extend(paused_reason(&self.cluster, &hosted, facts.now));
            reasons.extend(paused_pool(&self.cluster, &facts.seen.pool, facts.now));
        }
        Ok(Verdict::from_reasons(reasons, || self.evidence(&facts.seen, memory)))
    }

    fn evidence(&self, seen: &NodePoolObservation, memory: &PoolWaitMemory) -> String {
        let how = match &self.goal {
            NodePoolGoal::Updated(release) => format!(" at {}", release.version),
            NodePoolGoal::Configured(config)
                if config.rolled_out.as_deref() == Some(rolled_out(&seen.pool)) =>
            {
                "; none had to roll".to_owned()
            }
            NodePoolGoal::Configured(_) => " with the new configuration".to_owned(),
            NodePoolGoal::Ready
            | NodePoolGoal::MachineReplaced { .. }
            | NodePoolGoal::TakenUp
            | NodePoolGoal::Repaired(_)
            | NodePoolGoal::Halted => String::new(),
        };
        let nodes = count(seen.machines.len(), "node");
        let mut parts = vec![format!("node pool {}: {nodes} ready{how}", self.pool)];
        parts.extend(memory.overshoot.get().map(|what| format!("it {what}")));
        if !self.with_api {
            parts.push("the nodes themselves were not checked".to_owned());
        }
        parts.join("; ")
    }

    /// What the nodes lack although the pool counts as rolled out.
    fn unapplied(&self, facts: &PoolWaitFacts) -> Option<Reason> {
        let broken =
            |what: String| about_pool(&self.cluster, &self.pool, what).graded(Concern::Broken);
        let is_tuned = match &self.goal {
            NodePoolGoal::Configured(config) => config.is_tuned(),
            NodePoolGoal::Updated(_) => false,
            NodePoolGoal::Ready
            | NodePoolGoal::MachineReplaced { .. }
            | NodePoolGoal::TakenUp
            | NodePoolGoal::Repaired(_)
            | NodePoolGoal::Halted => {
                return None;
            }
        };
        if is_tuned && let Some(degraded) = facts.seen.pool.holds(PROFILE_DEGRADED) {
            let what = format!("can't apply its PerformanceProfile: {}", degraded.explanation());
            return Some(
                broken(what)
                    .remedy("cancel this run, and take the profile out with --remove-config"),
            );
        }
        let strays = facts.seen.strays(&facts.guest)?;
        let command = finish_command(&self.cluster, &self.pool);
        Some(broken(strays).remedy(format!("cancel this run, then run {command}")))
    }

    fn failure(&self, seen: &NodePoolObservation, waited: Duration) -> Option<Verdict> {
        let image = &seen.pool.spec.release.image;
        if let NodePoolGoal::Updated(release) = &self.goal
            && release.image != *image
        {
            let subject = format!("node pool {}", self.pool);
            if let Some(message) = beyond(&subject, &seen.pool.status.version, release) {
                let code = OVERTAKEN;
                return Some(Verdict::Failed { code, message });
            }
            return Some(Verdict::Failed {
                code: "retargeted",
                message: format!(
                    "someone else changed the release of node pool {} to {image}; find out who, \
                     then plan again",
                    self.pool
                ),
            });
        }
        if matches!(self.at_stop, Some(PoolAtStop::Halts(_))) && is_held(&seen.pool) {
            return Some(Verdict::Failed {
                code: HALTED,
                message: format!("node pool {} was paused for a stop of its run", self.pool),
            });
        }
        let failed = in_place_failure(&seen.pool).filter(|_| waited >= STALE_FAILURE)?;
        Some(Verdict::Failed {
            code: "node-degraded",
            message: format!(
                "node pool {} has stopped: {}; {}",
                self.pool,
                failed.explanation(),
                degraded_remedy(&self.cluster, "NAME")
            ),
        })
    }

    fn goal_reasons(
        &self,
        seen: &NodePoolObservation,
        first_target: &OnceLock<String>,
    ) -> Vec<Reason> {
        let about = |what: String| about_pool(&self.cluster, &self.pool, what);
        let version = match &self.goal {
            NodePoolGoal::Ready | NodePoolGoal::TakenUp | NodePoolGoal::Halted => {
                return Vec::new();
            }
            NodePoolGoal::Repaired(_) => {
                return vec![about("first replaces the machines that are down".to_owned())];
            }
            NodePoolGoal::MachineReplaced { name, uid } => {
                let is_there = seen.machines.iter().any(|one| one.uid_text() == uid);
                let there = is_there.then(|| about(format!("still has machine {name}")));
                return there.into_iter().collect();
            }
            NodePoolGoal::Configured(_) => return Vec::from_iter(unconfigured(seen).map(about)),
            NodePoolGoal::Updated(release) => release.version.to_string(),
        };
        let mut reasons = Vec::new();
        let is_in_place = seen.is_in_place();
        let is_new = |one: &&CapiMachine| one.spec.version == version;
        let new = seen.machines.iter().filter(is_new).count();
        let old = seen.machines.len() - new;
        if !is_in_place && old > 0 {
            reasons.push(about(format!(
                "has {} at {version}, and {old} to replace",
                count(new, "machine")
            )));
        } else if seen.pool.status.version != version {
            let progress = seen.pool.condition("UpdatingVersion");
            let progress = progress.map_or("it has not started", |one| one.explanation());
            let progress = progress.find("Total Nodes").map_or(progress, |at| &progress[at..]);
            reasons.push(about(format!("is not at {version} yet: {progress}")));
        }
        // Each release brings its own configuration, so only a second target is news.
        let target = seen.target().filter(|_| seen.has_started(&version));
        let is_retargeted =
            target.is_some_and(|now| first_target.get_or_init(|| now.into()) != now);
        match seen.pool.holds("UpdatingConfig") {
            Some(config) if is_retargeted => {
                let what = format!(
                    "also rolls out a changed configuration, so updated nodes roll a second time: {}",
                    config.explanation()
                );
                reasons.push(about(what).graded(Concern::Odd));
            }
            Some(config) if reasons.is_empty() => {
                reasons.push(about(format!("is still rolling: {}", config.explanation())));
            }
            Some(_) | None => {}
        }
        reasons
    }
}

/// Whether no outdated one of these machines is `down` any more, and each has its successor.
fn is_repaired(seen: &NodePoolObservation, down: &[String]) -> bool {
    let is_broken = |it: &CapiMachine| {
        down.iter().any(|name| name == it.name())
            && seen.is_outdated(it)
            && it.holds("NodeHealthy").is_none()
    };
    let wanted = seen.group.as_ref().and_then(|group| group.replicas);
    seen.is_observed
        && seen.is_paused == Some(false)
        && !seen.machines.iter().any(is_broken)
        && seen.machines.len().try_into().ok() >= wanted
}

/// `UpdatingConfig` alone would miss a new proxy or new image settings.
fn unconfigured(seen: &NodePoolObservation) -> Option<String> {
    let is_old = |one: &&CapiMachine| Some(&*one.spec.bootstrap.data_secret_name) != seen.target();
    let old = seen.machines.iter().filter(is_old).count();
    let updating = seen.pool.holds("UpdatingConfig");
    if seen.is_paused == Some(true) {
        Some("has machines that are still paused".to_owned())
    } else if old > 0 && !seen.is_in_place() {
        let new = count(seen.machines.len() - old, "machine");
        Some(format!("has {new} with the new configuration, and {old} to replace"))
    } else if let Some(updating) = updating {
        Some(format!("is still rolling: {}", updating.explanation()))
    } else {
        seen.is_rolling().then(|| "is rolling out the new configuration".to_owned())
    }
}

/// A node that was never updated has none of these annotations.
fn is_updating(node: &Node) -> bool {
    node.has_pending_drain_request()
        || !node.desired_config().is_empty() && node.desired_config() != node.current_config()
}

impl PoolWaitFacts {
    /// An outdated machine that is down is not awaited, since only the rollout would replace it.
    async fn halted(&self) -> Verdict {
        let seen = &self.seen;
        let name = seen.pool.name();
        let mut reasons = Vec::new();
        for machine in &seen.machines {
            if machine.metadata.deletion_timestamp.is_some() || !seen.is_outdated(machine) {
                reasons.extend(self.machine_reason(machine).await);
            }
        }
        let left = seen.left_to_replace();
        if left > 0 && seen.is_paused != Some(true) {
            let what = "goes on replacing its machines: the HyperShift operator has not passed its \
                        pause on, and is down or too old";
            let look = format!("{} get pods", seen.cluster.oc_in(OPERATOR_NAMESPACE));
            let reason = about_pool(&seen.cluster, name, what).graded(Concern::Broken);
            reasons.push(reason.look(look));
        }
        Verdict::from_reasons(reasons, || {
            let machines = count(seen.machines.len(), "machine");
            format!("node pool {name} is paused with {machines}, and {left} to replace")
        })
    }

    fn pool_reasons(&self, is_waiting: bool) -> Vec<Reason> {
        let NodePoolObservation { cluster, pool, group, is_observed, refusal, machines, .. } =
            &self.seen;
        let about = |what: String| about_pool(cluster, pool.name(), what);
        let mut reasons: Vec<Reason> = self.guest.outage().into_iter().collect();
        reasons.extend(
            failed_validation(pool)
                .filter(|condition| condition.kind != "ReconciliationActive")
                .map(|one| about(format!("has {}", condition_text(one))).graded(Concern::Broken)),
        );
        // The operator leaves the status of this condition empty when it fails.
        let payload = pool.condition("ValidGeneratedPayload");
        let causes = payload.filter(|one| one.reason == "InvalidConfig").into_iter();
        let causes = causes.chain(refusal).map(|cause| {
            let what = format!("can't get new nodes: {}", cause.explanation());
            about(what).since(cause.since()).graded(Concern::Broken)
        });
        let is_short =
            group.as_ref().and_then(|group| group.replicas) > machines.len().try_into().ok();
        reasons.extend(causes.filter(|_| is_waiting || is_short));
        match group.as_ref().filter(|_| *is_observed).map(|group| group.replicas.unwrap_or(1)) {
            None => {
                let look = format!("{} get deployment cluster-api", cluster.oc());
                reasons.push(about("waits for Cluster API to take it up".to_owned()).look(look));
            }
            Some(wanted) if usize::try_from(wanted) != Ok(machines.len()) => {
                let machines = count(machines.len(), "machine");
                reasons.push(about(format!("has {machines}, and wants {wanted}")));
            }
            Some(_) => {}
        }
        reasons
    }

    async fn machine_reason(&self, machine: &CapiMachine) -> Option<Reason> {
        let causes = &self.causes;
        if machine.metadata.deletion_timestamp.is_some() {
            return Some(causes.leaving(self.guest.objects(), machine).await);
        }
        let Some(name) = machine.node() else {
            return Some(self.without_node(machine));
        };
        match self.guest.objects() {
            Some(guest) => match self.silent_node(guest, machine, name) {
                Some(reason) => Some(reason),
                None => self.node_reason(guest, name).await,
            },
            None => machine
                .condition("NodeHealthy")
                .filter(|health| health.status != Status::True)
                .map(|health| causes.about(machine, format!("has {}", condition_text(health)))),
        }
    }

    fn without_node(&self, machine: &CapiMachine) -> Reason {
        let reason = self.causes.starting(machine);
        if reason.remedy.is_some() || !self.seen.is_outdated(machine) {
            return reason;
        }
        reason.remedy(format!(
            "its user data is outdated, and may be gone; if it does not boot, run {} delete \
             machines.cluster.x-k8s.io {}",
            self.seen.cluster.oc(),
            machine.name()
        ))
    }

    /// The reason if the node is silent, and the rollout neither explains nor cures that.
    fn silent_node(
        &self,
        guest: &GuestObjects,
        machine: &CapiMachine,
        name: &str,
    ) -> Option<Reason> {
        let node = guest.node(name)?;
        let reason = guest.silent(node)?;
        let pool = NodePoolSummary::of(&self.seen.pool);
        let is_excused = match pool.style {
            RolloutStyle::Rolling { .. } => self.seen.is_outdated(machine),
            RolloutStyle::OnDelete => false,
            // A node is silent while it reboots, which it does only after its drain.
            RolloutStyle::InPlace { .. } => {
                let reboot = Duration::from_secs(pool.node_time(None).p50_seconds);
                is_updating(node)
                    && !node.is_draining()
                    && reason.since.is_some_and(|it| self.now.since(it) < reboot)
            }
        };
        (!is_excused).then_some(reason)
    }

    async fn node_reason(&self, guest: &GuestObjects, name: &str) -> Option<Reason> {
        let Some(node) = guest.node(name) else {
            return Some(guest.about_node(name, "is not registered"));
        };
        if !self.seen.is_in_place() {
            return self.not_ready(guest, node);
        }
        // It is named with its remedy already.
        if node.config_state() == "Degraded" {
            return None;
        }
        if node.is_draining() {
            return Some(explain_drain(guest, name, node.cordoned_at(), self.now).await);
        }
        let is_updating = is_updating(node);
        match self.not_ready(guest, node) {
            Some(down) if is_updating => Some(Reason {
                what: format!("is being updated and rebooted, and {}", down.what),
                ..down
            }),
            None if is_updating => Some(self.updating(guest, name).await),
            down => down,
        }
    }

    fn not_ready(&self, guest: &GuestObjects, node: &Node) -> Option<Reason> {
        let usual = NodePoolSummary::of(&self.seen.pool).node_time(None);
        let usual = Duration::from_secs(usual.p50_seconds);
        let reason = self.causes.after(usual, Concern::Slow, guest.not_ready(node)?);
        Some(self.causes.or_unsigned(reason))
    }

    /// A pod on the node does the update.
    async fn updating(&self, guest: &GuestObjects, node: &str) -> Reason {
        let name = format!("machine-config-daemon-{node}");
        let cause = match pods_on(&guest.api, node).await {
            Ok(pods) => pods
                .iter()
                .find(|pod| pod.name() == name)
                .and_then(|pod| pod_trouble(pod, self.now)),
            Err(error) => Some(format!("can't be read: {error}")),
        };
        match cause {
            None => guest.about_node(node, "is being updated and rebooted"),
            Some(cause) => guest
                .about_node(node, format!("is not being updated: pod {name} {cause}"))
                .graded(Concern::Slow),
        }
    }
}

impl ClusterActivity for AwaitNodePool {
    card!("await-node-pool", Observe, KeyRead, Unstoppable);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.moves_release(|step, _| {
        let NodePoolGoal::Updated(release) = &step.goal else {
            return None;
        };
        Some(ReleaseStage::Awaited.of(Some(&step.pool), release))
    });
    type Output = String;

    fn summary(&self) -> String {
        let pool = &self.pool;
        match &self.goal {
            NodePoolGoal::Ready => format!("wait until the nodes of node pool {pool} are ready"),
            NodePoolGoal::TakenUp => {
                format!("wait until Cluster API has the target of node pool {pool}")
            }
            NodePoolGoal::Repaired(_) => {
                format!("wait until node pool {pool} has replaced its broken machines")
            }
            NodePoolGoal::Halted => {
                format!("wait for the machines that node pool {pool} has begun to replace")
            }
            NodePoolGoal::Updated(release) => {
                format!("wait until node pool {pool} is at {}", release.version)
            }
            NodePoolGoal::MachineReplaced { name, .. } => {
                format!("wait until machine {name} is replaced")
            }
            NodePoolGoal::Configured(_) => {
                format!("wait until the nodes of node pool {pool} have the new configuration")
            }
        }
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        [READ_POOL, CONNECT, &[LIST_AGENTS]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        self.expected
    }

    fn limits(&self) -> ActivityOptions {
        limits::waits_for(self.expected)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let began = cx.now();
        let memory = PoolWaitMemory::default();
        // An older operator passes a profile on only once the pool is unpaused.
        let is_tuned = matches!(&self.goal, NodePoolGoal::Configured(config) if config.is_tuned());
        let samples = if is_tuned { poll::samples_in(TUNING_TIME) } else { 2 };
        poll::until_met(&cx, samples, &|| {
            Box::pin(self.observe(cx.world(), cx.now().since(began), &memory))
        })
        .await
    }
}
