//! Waits until a restored hosted cluster serves, with all its nodes.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::hosted::{CapiMachine, HostedCluster, NodePool};
use windlass_cluster::views::{Conditions as _, Deployment, Pod, Status, View as _};
use windlass_cluster::{Cluster, NodeName};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{Concern, Reason, Verdict};
use windlass_common::poll;
use windlass_common::rbac::{Permission, within};
use windlass_common::silent::SilentNode;
use windlass_common::text::plural::count;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};

use super::teardown::writer_names;
use crate::guest::silent_reason;
use crate::pods::awaited_pods;
use crate::pools::observation::{
    LIST_MACHINES, is_held, read_machines, stays_paused, unpause_advice,
};
use crate::rbac::{CONTROL_PLANE, GET_HOSTED, LIST_NODE_POOLS};
use crate::silent::{FIND_STRANDED, Stranded};
use crate::target::HostedRef;

/// The restored etcd says that every node is Ready, until a heartbeat is 50 s overdue. Samples are
/// 30 s apart.
const SAMPLES: u32 = 4;

/// The operator starts nothing of a hosted cluster while one of these is false. It sets them even
/// during a pause.
pub(crate) const ACCEPTANCE: [&str; 3] =
    ["SupportedHostedCluster", "ValidConfiguration", "ValidReleaseImage"];

/// Those that are false, with their messages.
pub(crate) fn refusals(hosted: &HostedCluster) -> Vec<String> {
    let found = ACCEPTANCE.iter().filter_map(|kind| hosted.condition(kind));
    let refused = found.filter(|one| one.status == Status::False);
    refused.map(|one| format!("{} is false: {}", one.kind, one.explanation())).collect()
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitHostedServing {
    pub cluster: HostedRef,
    /// A paused pool reports the health of its nodes, but not their number.
    pub pools_paused: bool,
}

/// Why a hosted cluster does not serve.
pub(crate) struct ServingTroubles {
    pub(crate) plane: Vec<Reason>,
    pub(crate) nodes: Vec<Reason>,
    /// What to report if there are none.
    evidence: String,
}

impl AwaitHostedServing {
    async fn observe(&self, world: &Cluster) -> Result<Verdict, ActivityError> {
        let ServingTroubles { plane, nodes, evidence } = self.troubles(world).await?;
        Ok(Verdict::from_reasons([plane, nodes].concat(), || evidence))
    }

    pub(crate) async fn troubles(&self, world: &Cluster) -> Result<ServingTroubles, ActivityError> {
        let cluster = &self.cluster;
        let management = cluster.management(world).await?;
        let hosted = cluster.read(&management).await?;
        let pools = cluster.pools(&management).await?;
        let deployments: Vec<Deployment> = management.list(&cluster.in_control_plane(None)).await?;
        let mut reasons = self.of_cluster(&hosted);
        let is_down = |one: &&Deployment| {
            let wanted = one.spec.replicas.unwrap_or(1).max(1);
            writer_names().any(|name| name == one.name()) && one.status.available_replicas < wanted
        };
        let down: Vec<&Deployment> = deployments.iter().filter(is_down).collect();
        reasons.extend(self.stranded(&management, &down).await?);
        reasons.extend(down.iter().map(|one| {
            Reason::waiting(format!("deployment {}", one.name()), "is not available yet")
                .look(format!("{} describe deployment {}", cluster.oc(), one.name()))
        }));
        let mut nodes: Vec<Reason> = pools.iter().filter_map(|pool| self.of_pool(pool)).collect();
        let machines = read_machines(cluster, &management, None).await?;
        nodes.extend(machines.iter().filter_map(|it| self.of_machine(it)));
        nodes.extend(self.silent_nodes(&machines));
        let ready = count(machines.len(), "ready node");
        let mut evidence = vec![format!("{cluster} is available, with {ready}")];
        for pool in pools.iter().filter(|pool| is_held(pool)) {
            let advice = unpause_advice(cluster, pool);
            evidence.push(format!("node pool {} stays paused: {advice}", pool.name()));
        }
        Ok(ServingTroubles { plane: reasons, nodes, evidence: evidence.join("; ") })
    }

    /// The silent nodes of the management cluster that keep these deployments down.
    async fn stranded(
        &self,
        management: &Cluster,
        down: &[&Deployment],
    ) -> Result<Vec<Reason>, ActivityError> {
        if down.is_empty() {
            return Ok(Vec::new());
        }
        let cluster = &self.cluster;
        let pods: Vec<Pod> = management.list(&cluster.in_control_plane(None)).await?;
        let mut awaited = Vec::new();
        for one in down {
            let wanted = one.spec.replicas.unwrap_or(1);
            awaited.extend(awaited_pods(&pods, one.name(), wanted, management.time()));
        }
        let stranded = Stranded::find(cluster, management).await;
        let holding = stranded.iter().filter_map(|it| it.holding(cluster, &awaited));
        Ok(holding.collect())
    }

    /// The hosted nodes that stay silent although others have found the API. This step can't count
    /// on the hosted API, so it reads Cluster API's copy of each node's conditions.
    /// upstream: machine-copies-silence
    fn silent_nodes(&self, machines: &[CapiMachine]) -> Vec<Reason> {
        if machines.iter().all(|it| it.holds("NodeHealthy").is_none()) {
            return Vec::new();
        }
        let reason = |machine: &CapiMachine| {
            let health = machine.condition("NodeHealthy")?;
            if health.status != Status::Unknown || health.reason != "NodeConditionsFailed" {
                return None;
            }
            let silent = SilentNode { node: NodeName::new(machine.node()?), since: health.since() };
            let mut reason = silent_reason(&self.cluster, &silent, Some(machine.name()));
            if self.pools_paused {
                reason.remedy = Some(format!(
                    "bring {} back; if it is lost, skip this step, since a paused pool replaces no \
                     machine",
                    silent.node
                ));
            }
            Some(reason)
        };
        machines.iter().filter_map(reason).collect()
    }

    fn of_cluster(&self, hosted: &HostedCluster) -> Vec<Reason> {
        let name = &self.cluster.name;
        let subject = format!("hosted cluster {}", self.cluster);
        let oc = self.cluster.oc_in(&name.namespace);
        let look = format!("{oc} describe hostedcluster {}", name.name);
        let mut reasons = Vec::new();
        let identity = hosted.condition("ValidAWSIdentityProvider");
        if let Some(identity) = identity.filter(|one| one.status == Status::False) {
            let what = format!("has no valid AWS identity: {}", identity.explanation());
            let remedy = format!(
                "if this lasts, run `hypershift fix dr-oidc-iam --hc-namespace {} --hc-name {}`",
                name.namespace, name.name
            );
            let reason = Reason::waiting(&subject, what).look(look.clone());
            reasons.push(reason.graded(Concern::Broken).remedy(remedy));
        }
        let refused = refusals(hosted).into_iter();
        reasons.extend(refused.map(|what| {
            let reason = Reason::waiting(&subject, format!("is refused by the operator: {what}"));
            reason.graded(Concern::Broken).look(look.clone())
        }));
        if hosted.holds("Available").is_none() {
            let why = hosted.condition("Available");
            let why = why.map_or("it has no status", |one| one.explanation());
            reasons.push(Reason::waiting(subject, format!("is not available: {why}")).look(look));
        }
        reasons
    }

    /// A restored machine has no conditions at first, and its pool counts that as healthy.
    fn of_machine(&self, machine: &CapiMachine) -> Option<Reason> {
        if machine.condition("NodeHealthy").is_some() {
            return None;
        }
        let subject = SubjectKind::Machine.named(machine.name());
        let look = format!("{} logs deployment/cluster-api", self.cluster.oc());
        Some(Reason::waiting(subject, "has not found its node yet").look(look))
    }

    fn of_pool(&self, pool: &NodePool) -> Option<Reason> {
        // It has no machines, and never reports a node.
        if pool.spec.platform.kind == "None" {
            return None;
        }
        let ready = pool.status.replicas;
        let health = pool.condition("AllNodesHealthy");
        let is_healthy = pool.holds("AllNodesHealthy").is_some();
        let what = match pool.spec.replicas {
            Some(0) => return None,
            Some(wanted) if ready < wanted && !self.pools_paused && !stays_paused(pool) => {
                format!("has {ready} of {wanted} nodes ready")
            }
            // An autoscaled pool may be empty.
            None if ready == 0 && health.is_some_and(|one| one.reason == "NotFound") => {
                return None;
            }
            Some(_) | None if is_healthy => return None,
            Some(_) | None => "has nodes that are not ready".to_owned(),
        };
        let why = health.filter(|_| !is_healthy);
        let why = why.map_or_else(String::new, |one| format!(": {}", one.explanation()));
        let look = format!("{} get machines.cluster.x-k8s.io", self.cluster.oc());
        let reason = Reason::waiting(format!("node pool {}", pool.name()), what + &why).look(look);
        if !self.pools_paused {
            return Some(reason);
        }
        Some(reason.remedy(format!(
            "if this lasts, check that the API's DNS name leads to the address in `{} get \
             services,routes`",
            self.cluster.oc()
        )))
    }
}

impl ClusterActivity for AwaitHostedServing {
    card!("await-hosted-serving", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        if self.pools_paused {
            return format!("wait until the nodes have followed {}", self.cluster);
        }
        format!("wait until {} is available, with all its nodes", self.cluster)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        let deployments = within(CONTROL_PLANE, "list", "apps", "deployments");
        let own = [GET_HOSTED, LIST_NODE_POOLS, LIST_MACHINES, deployments];
        [&own[..], &FIND_STRANDED].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread { p50_seconds: 10 * 60, p90_seconds: 30 * 60 }
    }

    /// New machines boot in parallel.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        poll::until_met(&cx, SAMPLES, &|| Box::pin(self.observe(cx.world()))).await
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_common::testing::view;

    use super::*;
    use crate::testing::{condition, shop};

    #[test]
    fn a_silent_node_needs_a_person_once_another_has_found_the_api() {
        let wait = AwaitHostedServing { cluster: shop(), pools_paused: false };
        let machine = |status: &str| -> CapiMachine {
            let health = condition("NodeHealthy", status, "NodeConditionsFailed", 3);
            let status = json!({"nodeRef": {"name": "n1"}, "conditions": [health]});
            view(json!({"metadata": {"name": "m1"}, "status": status}))
        };
        let found = |statuses: [&str; 2]| wait.silent_nodes(&statuses.map(machine));
        assert_eq!(found(["Unknown", "Unknown"]), []);
        assert_eq!(found(["True", "False"]), []);
        let reason = found(["True", "Unknown"]).remove(0);
        assert_eq!(reason.concern, Concern::Broken);
        assert!(reason.remedy.unwrap().ends_with("machines.cluster.x-k8s.io m1`"));
    }

    /// upstream: silent-machine-is-healthy
    #[test]
    fn each_machine_must_report_its_node_and_a_pool_without_machines_need_not() {
        let wait = AwaitHostedServing { cluster: shop(), pools_paused: true };
        let healthy = json!({"status": {"conditions": [condition("NodeHealthy", "True", "", 1)]}});
        assert!(wait.of_machine(&view(healthy)).is_none());
        assert!(wait.of_machine(&CapiMachine::default()).is_some());
        let pool = |kind: &str| view(json!({"spec": {"replicas": 2, "platform": {"type": kind}}}));
        assert!(wait.of_pool(&pool("None")).is_none());
        assert!(wait.of_pool(&pool("AWS")).is_some());
    }
}
