//! Waits for the nodes of a pool, and names the machine, pod or PDB that holds it up.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::hosted::{CapiMachine, HostAgent};
use windlass_cluster::views::{Conditions as _, Status, View as _, timestamp};
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect, Timestamp};

use super::drains::explain_drain;
use super::observation::{
    LIST_AGENTS, NodePoolObservation, READ_POOL, about_pool, failed_validation, free_agents,
    in_place_failure, paused_pool, read_agents, selector_text,
};
use super::summary::NodePoolSummary;
use crate::card::{ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card};
use crate::condition::{Concern, Reason, Verdict};
use crate::hosted::guest::{CONNECT, GuestObjects, GuestState, hosted_oc};
use crate::hosted::limits;
use crate::hosted::state::{condition_text, paused_reason};
use crate::hosted::target::HostedRef;
use crate::hosted::wait::poll;
use crate::rbac::Permission;
use crate::text::plural::count;
use crate::text::requests::ASSUMED;
use crate::update::release::Release;

/// After a repair, the pool reports the old failure until the upgrader has looked again.
const STALE_FAILURE: Duration = Duration::from_secs(2 * 60);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitNodePool {
    pub cluster: HostedRef,
    pub pool: String,
    pub goal: NodePoolGoal,
    /// Whether the nodes are also checked in the hosted API.
    pub with_api: bool,
    pub expected: Spread,
}

/// What is awaited, besides all machines having ready nodes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodePoolGoal {
    Ready,
    Updated(Release),
    MachineReplaced { name: String, uid: String },
}

/// What the reasons are derived from.
struct PoolWaitFacts {
    seen: NodePoolObservation,
    guest: GuestState,
    /// `None` if not needed, or not readable.
    agents: Option<Vec<HostAgent>>,
    now: Timestamp,
}

impl AwaitNodePool {
    pub(crate) async fn observe(
        &self,
        world: &Cluster,
        waited: Duration,
    ) -> Result<Verdict, ActivityError> {
        let management = self.cluster.management(world).await?;
        let hosted = self.cluster.read(&management).await?;
        let seen = NodePoolObservation::read(&self.cluster, &management, &self.pool).await?;
        if let Some(failure) = self.failure(&seen, waited) {
            return Ok(failure);
        }
        let lacks_host = seen.pool.spec.platform.kind == "Agent"
            && seen.machines.iter().any(|one| one.node().is_none());
        let facts = PoolWaitFacts {
            guest: GuestState::read(&management, &hosted, self.with_api).await,
            // They only add detail.
            agents: if lacks_host {
                read_agents(&management, &hosted).await.ok()
            } else {
                None
            },
            now: management.time(),
            seen,
        };
        let mut reasons = self.goal_reasons(&facts.seen);
        for machine in &facts.seen.machines {
            reasons.extend(facts.machine_reason(machine).await);
        }
        reasons.extend(facts.pool_reasons());
        if !reasons.is_empty() {
            reasons.extend(paused_reason(&self.cluster, &hosted, facts.now));
            reasons.extend(paused_pool(&self.cluster, &facts.seen.pool, facts.now));
        }
        Ok(Verdict::from_reasons(reasons, || {
            let nodes = count(facts.seen.machines.len(), "node");
            match &self.goal {
                NodePoolGoal::Updated(release) => {
                    format!(
                        "node pool {}: {nodes} ready at {}",
                        self.pool, release.version
                    )
                }
                NodePoolGoal::Ready | NodePoolGoal::MachineReplaced { .. } => {
                    format!("node pool {}: {nodes} ready", self.pool)
                }
            }
        }))
    }

    fn failure(&self, seen: &NodePoolObservation, waited: Duration) -> Option<Verdict> {
        let image = &seen.pool.spec.release.image;
        if matches!(&self.goal, NodePoolGoal::Updated(release) if release.image != *image) {
            return Some(Verdict::Failed {
                code: "retargeted",
                message: format!(
                    "someone else changed the release of node pool {} to {image}; find out who, \
                     then plan again",
                    self.pool
                ),
            });
        }
        let failed = in_place_failure(&seen.pool).filter(|_| waited >= STALE_FAILURE)?;
        Some(Verdict::Failed {
            code: "node-degraded",
            message: format!(
                "node pool {} has stopped: {}; repair the node, see `{} get nodes`",
                self.pool,
                failed.explanation(),
                hosted_oc(&self.cluster.name)
            ),
        })
    }

    fn goal_reasons(&self, seen: &NodePoolObservation) -> Vec<Reason> {
        let about = |what: String| about_pool(&self.cluster, &self.pool, what);
        let version = match &self.goal {
            NodePoolGoal::Ready => return Vec::new(),
            NodePoolGoal::MachineReplaced { name, uid } => {
                let is_there = seen.machines.iter().any(|one| one.uid_text() == uid);
                let there = is_there.then(|| about(format!("still has machine {name}")));
                return there.into_iter().collect();
            }
            NodePoolGoal::Updated(release) => release.version.to_string(),
        };
        let mut reasons = Vec::new();
        let is_in_place = NodePoolSummary::of(&seen.pool).is_in_place();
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
            let progress = progress
                .find("Total Nodes")
                .map_or(progress, |at| &progress[at..]);
            reasons.push(about(format!("is not at {version} yet: {progress}")));
        }
        if let Some(config) = seen.pool.holds("UpdatingConfig") {
            let what = format!(
                "also rolls out a changed configuration; if it was changed during this update, \
                 updated nodes roll a second time: {}",
                config.explanation()
            );
            reasons.push(about(what).since(config.since()).graded(Concern::Odd));
        }
        reasons
    }
}

impl PoolWaitFacts {
    fn pool_reasons(&self) -> Vec<Reason> {
        let NodePoolObservation {
            cluster,
            pool,
            group,
            is_observed,
            machines,
        } = &self.seen;
        let about = |what: String| about_pool(cluster, pool.name(), what);
        let mut reasons: Vec<Reason> = self.guest.outage().into_iter().collect();
        reasons.extend(
            failed_validation(pool)
                .filter(|condition| condition.kind != "ReconciliationActive")
                .map(|one| about(format!("has {}", condition_text(one))).graded(Concern::Broken)),
        );
        match group
            .as_ref()
            .filter(|_| *is_observed)
            .map(|group| group.replicas.unwrap_or(1))
        {
            None => reasons.push(about("waits for Cluster API to take it up".to_owned())),
            Some(wanted) if usize::try_from(wanted) != Ok(machines.len()) => {
                let machines = count(machines.len(), "machine");
                reasons.push(about(format!("has {machines}, and wants {wanted}")));
            }
            Some(_) => {}
        }
        reasons
    }

    fn about(&self, machine: &CapiMachine, what: String) -> Reason {
        let name = machine.name();
        Reason::waiting(format!("machine {name}"), what).look(format!(
            "{} describe machines.cluster.x-k8s.io {name}",
            self.seen.cluster.oc()
        ))
    }

    async fn machine_reason(&self, machine: &CapiMachine) -> Option<Reason> {
        if let Some(deleted) = &machine.metadata.deletion_timestamp {
            return Some(self.leaving(machine, timestamp(deleted)).await);
        }
        let Some(name) = machine.node() else {
            return Some(self.starting(machine));
        };
        match self.guest.objects() {
            Some(guest) => self.node_reason(guest, name).await,
            None => machine
                .condition("NodeHealthy")
                .filter(|health| health.status != Status::True)
                .map(|health| self.about(machine, format!("has {}", condition_text(health)))),
        }
    }

    async fn leaving(&self, machine: &CapiMachine, since: Timestamp) -> Reason {
        let drain = machine.condition("DrainingSucceeded");
        let is_drained = drain.is_some_and(|drain| drain.status == Status::True);
        if let (Some(guest), Some(node), false) = (self.guest.objects(), machine.node(), is_drained)
        {
            let reason = explain_drain(guest, node, Some(since), self.now).await;
            return Reason {
                subject: format!("machine {} with {}", machine.name(), reason.subject),
                ..reason
            };
        }
        let detail = drain
            .filter(|_| !is_drained)
            .map(|drain| format!(": {}", drain.explanation()))
            .unwrap_or_default();
        self.about(machine, format!("is being deleted{detail}"))
            .since(Some(since))
    }

    fn starting(&self, machine: &CapiMachine) -> Reason {
        let since = machine.metadata.creation_timestamp.as_ref().map(timestamp);
        let selector = &self.seen.pool.spec.platform.agent.agent_label_selector;
        let own = Some(machine.spec.infrastructure_ref.name.as_str());
        let lacks_agent = self.agents.as_ref().is_some_and(|agents| {
            agents.iter().all(|agent| agent.machine() != own) && free_agents(agents, selector) == 0
        });
        if lacks_agent {
            let what = format!(
                "has no host: no free agent matches {}",
                selector_text(selector)
            );
            return self
                .about(machine, what)
                .since(since)
                .graded(Concern::Broken)
                .remedy("boot a host into the discovery image, then approve its agent");
        }
        let usual = NodePoolSummary::of(&self.seen.pool).machine_time();
        let is_late = since.is_some_and(|at| self.now.since(at).as_secs() > usual.p90_seconds);
        let concern = match machine.status.phase.as_str() {
            "Failed" => Concern::Broken,
            _ if is_late => Concern::Slow,
            _ => Concern::Waiting,
        };
        let cause = machine
            .condition("InfrastructureReady")
            .filter(|ready| ready.status == Status::False)
            .map(|ready| format!(": {}", ready.explanation()))
            .unwrap_or_default();
        self.about(machine, format!("has no node yet{cause}"))
            .since(since)
            .graded(concern)
    }

    async fn node_reason(&self, guest: &GuestObjects, name: &str) -> Option<Reason> {
        let Some(node) = guest.node(name) else {
            return Some(guest.about_node(name, "is not registered"));
        };
        if !NodePoolSummary::of(&self.seen.pool).is_in_place() {
            return guest.not_ready(node);
        }
        if node.config_state() == "Degraded" {
            let what = format!("is degraded: {}", node.config_reason());
            return Some(guest.about_node(name, what).graded(Concern::Broken));
        }
        if node.is_draining() {
            return Some(explain_drain(guest, name, node.cordoned_at(), self.now).await);
        }
        // A node that was never updated has none of these annotations.
        let is_updating = node.has_pending_drain_request()
            || !node.desired_config().is_empty() && node.desired_config() != node.current_config();
        if is_updating {
            return Some(guest.about_node(name, "is being updated and rebooted"));
        }
        guest.not_ready(node)
    }
}

impl Activity for AwaitNodePool {
    const NAME: ActivityName = ActivityName::new("await-node-pool");
    const EFFECT: Effect = Effect::Observe;
    type World = Cluster;
    type Output = String;

    fn summary(&self) -> String {
        let pool = &self.pool;
        match &self.goal {
            NodePoolGoal::Ready => format!("wait until the nodes of node pool {pool} are ready"),
            NodePoolGoal::Updated(release) => {
                format!("wait until node pool {pool} is at {}", release.version)
            }
            NodePoolGoal::MachineReplaced { name, .. } => {
                format!("wait until machine {name} is replaced")
            }
        }
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let began = cx.now();
        poll(&cx, 2, &|| {
            Box::pin(self.observe(cx.world(), cx.now().since(began)))
        })
        .await
    }
}

impl ClusterActivity for AwaitNodePool {
    const PLANNING: Planning<Self> = Planning::Assume;
    card!();

    fn permissions() -> Vec<Permission> {
        [READ_POOL, CONNECT, &[LIST_AGENTS]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        self.expected
    }

    fn limits(&self) -> ActivityOptions {
        limits::waits_for(self.expected)
    }
}
