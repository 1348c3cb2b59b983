//! The input to the checks.

use std::collections::BTreeSet;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use windlass_cluster::views::hosted::{CapiCluster, CapiHealthCheck, CapiMachine, HostAgent};
use windlass_cluster::views::{
    ConfigMap, Deployment, Node, NodeHealthCheck, Pod, TlsSecret, View as _,
};
use windlass_cluster::{CallError, CertificateValidity, Cluster, Query};
use windlass_common::drain::ClusterCapacity;
use windlass_common::rbac::{Permission, on, within};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::OptionalRead;

use crate::guest::GuestState;
use crate::pools::drains::DrainForecast;
use crate::pools::observation::{
    GET_MACHINE_DEPLOYMENT, GET_MACHINE_SET, LIST_AGENTS, LIST_MACHINES, NodePoolObservation,
    read_agents, read_machines,
};
use crate::rbac::{CAPI, CONTROL_PLANE, HOSTED_API};
use crate::remediation::{LIST_CHECKS, node_health_checks};
use crate::state::{HostedObservation, READ_PLANE};
use crate::target::HostedRef;

/// Where the HyperShift operator runs, unless it was installed elsewhere.
pub(crate) const OPERATOR_NAMESPACE: &str = "hypershift";
const SERVING_CERTIFICATE: &str = "kas-server-crt";

/// A hosted API misses a request while its load balancer drops a pod.
const SECOND_TRY: Duration = Duration::from_secs(5);

/// What concerns the control plane.
pub(crate) struct PlaneFacts {
    pub(crate) state: HostedObservation,
    pub(crate) pods: Vec<Pod>,
    pub(crate) capi: Option<CapiCluster>,
    pub(crate) operator: OptionalRead<Deployment>,
    pub(crate) versions: OptionalRead<ConfigMap>,
    /// The API server's certificate, as its Secret has it.
    pub(crate) certificate: OptionalRead<CertificateValidity>,
    /// The pods for whose surge copies no node has room.
    pub(crate) cramped: OptionalRead<Vec<String>>,
}

impl PlaneFacts {
    pub(crate) fn permissions() -> Vec<Permission> {
        let own = [
            within(CONTROL_PLANE, "get", CAPI, "clusters"),
            within(CONTROL_PLANE, "get", "", "secrets").named(SERVING_CERTIFICATE),
            within(OPERATOR_NAMESPACE, "get", "apps", "deployments").named("operator"),
            within(OPERATOR_NAMESPACE, "get", "", "configmaps").named("supported-versions"),
            on("list", "", "nodes"),
            on("list", "", "pods"),
        ];
        [READ_PLANE, &own].concat()
    }

    pub(crate) async fn read(
        cx: &ActivityContext<Cluster>,
        cluster: &HostedRef,
        with_api: bool,
    ) -> Result<Self, ActivityError> {
        let management = cluster.management(cx.world()).await?;
        let mut state = HostedObservation::read(cluster, cx.world(), with_api).await?;
        if state.guest.outage().is_some() {
            cx.progress("trying the hosted API again");
            cx.sleep(SECOND_TRY).await;
            state.guest = GuestState::read(&management, &state.hosted, with_api).await;
        }
        let namespace = cluster.name.control_plane_namespace();
        let pods: Vec<Pod> = management.list(&cluster.in_control_plane(None)).await?;
        let operators = Some(OPERATOR_NAMESPACE);
        let infra_id = &state.hosted.spec.infra_id;
        Ok(Self {
            capi: management.get(Some(&namespace), infra_id).await?,
            operator: optional(management.get(operators, "operator").await)?,
            versions: optional(management.get(operators, "supported-versions").await)?,
            certificate: optional(certificate(&management, &namespace).await)?,
            cramped: OptionalRead::of(cramped(&management, &state, &pods).await)?,
            state,
            pods,
        })
    }

    /// `clusters/shop (Agent, HighlyAvailable)`.
    pub(crate) fn describe(&self) -> String {
        let spec = &self.state.hosted.spec;
        format!(
            "{} ({}, {})",
            self.state.cluster, spec.platform.kind, spec.controller_availability_policy
        )
    }
}

pub(crate) fn optional<T>(
    read: Result<Option<T>, CallError>,
) -> Result<OptionalRead<T>, ActivityError> {
    read.transpose().map_or(Ok(OptionalRead::Absent), OptionalRead::of)
}

async fn certificate(
    management: &Cluster,
    namespace: &str,
) -> Result<Option<CertificateValidity>, CallError> {
    let secret =
        management.get_value(TlsSecret::RESOURCE, Some(namespace), SERVING_CERTIFICATE).await?;
    Ok(secret.and_then(|secret| {
        let pem = STANDARD.decode(secret["data"]["tls.crt"].as_str()?).ok()?;
        CertificateValidity::of_pem(std::str::from_utf8(&pem).ok()?)
    }))
}

/// Components with one or two replicas start a new pod before they stop an old one.
async fn cramped(
    management: &Cluster,
    state: &HostedObservation,
    pods: &[Pod],
) -> Result<Vec<String>, CallError> {
    let surging = state.workloads.iter().filter(|one| one.wanted < 3);
    let surging: Vec<&Pod> = surging
        .filter_map(|one| {
            let is_its = |pod: &&Pod| pod.name().rsplitn(3, '-').last() == Some(&one.name);
            pods.iter().find(is_its)
        })
        .collect();
    let mut nodes: Vec<Node> = management.list(&Query::default()).await?;
    let hosts_plane = |node: &Node| {
        let name = Some(node.name());
        pods.iter().any(|pod| pod.spec.node_name.as_deref() == name)
    };
    nodes.sort_by_key(|node| !hosts_plane(node));
    // A management cluster has thousands of pods, so read only as many nodes' as needed.
    let mut running: Vec<Pod> = Vec::new();
    let mut lacking = Vec::new();
    for (index, node) in nodes.iter().enumerate() {
        let query =
            Query { fields: Some(format!("spec.nodeName={}", node.name())), ..Query::default() };
        running.extend(management.list::<Pod>(&query).await?);
        let room = ClusterCapacity::new(&nodes[..=index], &running, &[]);
        lacking = room.lacking(&BTreeSet::new(), &surging);
        if lacking.is_empty() {
            break;
        }
    }
    Ok(lacking.iter().map(|(pod, _)| pod.name().to_owned()).collect())
}

/// What concerns the machines and nodes.
pub(crate) struct MachineFacts {
    pub(crate) machines: Vec<CapiMachine>,
    pub(crate) pools: OptionalRead<Vec<NodePoolObservation>>,
    pub(crate) machine_checks: Vec<CapiHealthCheck>,
    pub(crate) agents: OptionalRead<Vec<HostAgent>>,
    pub(crate) node_checks: Vec<NodeHealthCheck>,
    /// `None` without the hosted API.
    pub(crate) forecast: Option<DrainForecast>,
}

impl MachineFacts {
    pub(crate) const PERMISSIONS: &[Permission] = &[
        HOSTED_API,
        LIST_MACHINES,
        LIST_CHECKS,
        LIST_AGENTS,
        GET_MACHINE_DEPLOYMENT,
        GET_MACHINE_SET,
    ];

    pub(crate) async fn read(
        world: &Cluster,
        state: &HostedObservation,
    ) -> Result<Self, ActivityError> {
        let cluster = &state.cluster;
        let management = cluster.management(world).await?;
        let machines = read_machines(cluster, &management, None).await?;
        let pools =
            NodePoolObservation::of_all(cluster, &management, &state.pools, &machines).await;
        let mut facts = Self {
            machines,
            pools: OptionalRead::of(pools)?,
            machine_checks: management.list_if_served(&cluster.in_control_plane(None)).await?,
            agents: OptionalRead::of(read_agents(&management, &state.hosted).await)?,
            node_checks: Vec::new(),
            forecast: None,
        };
        if let Some(guest) = state.guest.objects() {
            facts.node_checks = node_health_checks(&guest.api).await?;
            facts.forecast = Some(DrainForecast::read(&guest.api, state.now).await?);
        }
        Ok(facts)
    }
}
