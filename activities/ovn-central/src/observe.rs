//! Observes ovn-central: its Deployment, pods and nodes, and all servers of both databases, queried
//! concurrently.
//!
//! Pods are found by the app label. The leader labels are missing exactly when this is needed most.

use std::net::IpAddr;
use std::time::Duration;

use futures::future::join_all;
use uuid::Uuid;
use windlass_cluster::command::CommandOutput;
use windlass_cluster::exec::{CommandEffect, Exec};
use windlass_cluster::views::{Conditions as _, Deployment, Node, Pod, PodSpec, Status, View as _};
use windlass_cluster::{CallError, Cluster, NodeName, Query};
use windlass_common::silent::SilentNode;
use windlass_engine::ActivityError;

use crate::placement::{check_readable, selects};
use crate::raft::{PodReport, StatusResponse};
use crate::status::RaftStatus;
use crate::{Central, CentralNode, CentralPod, Database, OvnNamespace, Raft};

/// The Deployment, its container, and the label of its pods.
pub(crate) const CENTRAL: &str = "ovn-central";

/// A frozen server never responds; a healthy one does within a second.
const LIMIT: Duration = Duration::from_secs(10);

/// Larger than any valid status.
const MAX_BYTES: u64 = 64 << 10;

/// Guard checks before a refusal is final: leaders can be briefly busy.
pub(crate) const POLLS: u32 = 5;

/// Poll interval.
pub(crate) const PAUSE: Duration = Duration::from_secs(2);

/// One observation.
pub(crate) struct CentralObservation {
    pub(crate) central: Central,
    /// Every node of the cluster.
    pub(crate) nodes: Vec<Node>,
    pub(crate) namespace: OvnNamespace,
    pub(crate) deployment: Deployment,
}

impl CentralObservation {
    pub(crate) fn template(&self) -> &PodSpec {
        &self.deployment.spec.template.spec
    }
}

impl Central {
    /// Observes ovn-central once, including each pod's status.
    ///
    /// # Errors
    /// If the API server is unreachable, a permission is missing, or ovn-central is not a
    /// Deployment using `NODE_IPS`. An unresponsive pod is a Raft problem, not an error.
    pub async fn look(cluster: &Cluster) -> Result<Self, ActivityError> {
        Ok(look(cluster, &OvnNamespace::find(cluster).await?).await?.central)
    }
}

pub(crate) async fn look(
    cluster: &Cluster,
    namespace: &OvnNamespace,
) -> Result<CentralObservation, ActivityError> {
    let deployment = deployment(cluster, namespace).await?;
    let settings = CentralSettings::of(&deployment)?;
    let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
    let pods = pods(cluster, namespace, &nodes, &settings.node_ips).await?;
    let answers =
        join_all(Database::BOTH.map(|database| ask(cluster, namespace, database, &pods, &nodes)))
            .await;
    let raft = |(database, answers): (Database, Result<Vec<StatusResponse>, CallError>)| {
        Ok::<_, CallError>(Raft::of_cluster(database, None, &answers?))
    };
    let databases = Database::BOTH.into_iter().zip(answers).map(raft).collect::<Result<_, _>>()?;
    let central = Central {
        version: version_of(&settings.image),
        image: settings.image,
        replicas: settings.replicas,
        nodes: central_nodes(&deployment.spec.template.spec, &nodes, &pods, &settings.node_ips),
        node_ips: settings.node_ips,
        pods,
        databases,
    };
    Ok(CentralObservation { central, nodes, namespace: namespace.clone(), deployment })
}

/// Observes one database, and also returns all nodes. `known` is the expected cluster ID, if any.
pub(crate) async fn look_at(
    cluster: &Cluster,
    namespace: &OvnNamespace,
    database: Database,
    known: Option<Uuid>,
) -> Result<(Raft, Vec<Node>), ActivityError> {
    let settings = CentralSettings::of(&deployment(cluster, namespace).await?)?;
    let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
    let pods = pods(cluster, namespace, &nodes, &settings.node_ips).await?;
    let answers = ask(cluster, namespace, database, &pods, &nodes).await?;
    Ok((Raft::of_cluster(database, known, &answers), nodes))
}

pub(crate) async fn deployment(
    cluster: &Cluster,
    namespace: &OvnNamespace,
) -> Result<Deployment, ActivityError> {
    let found = cluster.get(Some(namespace.as_str()), CENTRAL).await?;
    found.ok_or_else(|| other_mode("there is none (a hosted control plane has a StatefulSet)"))
}

/// Settings read from the Deployment.
struct CentralSettings {
    image: String,
    replicas: u32,
    node_ips: Vec<IpAddr>,
}

impl CentralSettings {
    fn of(deployment: &Deployment) -> Result<Self, ActivityError> {
        let container = deployment
            .spec
            .template
            .spec
            .containers
            .iter()
            .find(|container| container.name == CENTRAL);
        let container = container.ok_or_else(|| other_mode("it has no container of that name"))?;
        let text = container.variable("NODE_IPS").unwrap_or_default();
        let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
        let node_ips = parts
            .map(|part| part.trim_matches(['[', ']']).parse().map_err(|_| part))
            .collect::<Result<Vec<IpAddr>, _>>();
        let node_ips = node_ips.map_err(|part| {
            other_mode(&format!("NODE_IPS has {part:?}, which is not an IP address"))
        })?;
        if node_ips.is_empty() {
            return Err(other_mode(
                "it has no NODE_IPS: a single replica with its own volume is not a raft cluster",
            ));
        }
        check_readable(&deployment.spec.template.spec)?;
        let replicas = deployment.spec.replicas.unwrap_or(1);
        Ok(Self {
            image: container.image.clone(),
            replicas: u32::try_from(replicas).unwrap_or_default(),
            node_ips,
        })
    }
}

fn other_mode(why: &str) -> ActivityError {
    let rule = "members can only be changed where the Deployment ovn-central has their addresses \
         in NODE_IPS";
    ActivityError::permanent(
        "not-node-ips",
        format!(
            "{rule}, but {why}; as an administrator, see `kubectl get \
             deployment,statefulset -A`"
        ),
    )
}

async fn pods(
    cluster: &Cluster,
    namespace: &OvnNamespace,
    nodes: &[Node],
    node_ips: &[IpAddr],
) -> Result<Vec<CentralPod>, CallError> {
    let query = Query {
        namespace: Some(namespace.to_string()),
        labels: Some(format!("app={CENTRAL}")),
        ..Query::default()
    };
    let mut pods: Vec<Pod> = cluster.list(&query).await?;
    pods.sort_by(|a, b| a.name().cmp(b.name()));
    let address = |pod: &Pod| {
        let node = pod
            .spec
            .node_name
            .as_ref()
            .and_then(|name| nodes.iter().find(|node| node.name() == name));
        node.and_then(|node| address_of(node, node_ips))
            .or_else(|| pod.status.host_ip.as_ref()?.parse().ok())
    };
    let of = |pod: &Pod| CentralPod {
        name: pod.name().to_owned(),
        uid: pod.uid_text().to_owned(),
        node: pod.spec.node_name.as_deref().map(NodeName::from),
        address: address(pod),
        ready: pod.is_ready(),
        runs: pod.runs(),
    };
    Ok(pods.iter().map(of).collect())
}

/// A node's address: the one that ovn-central knows, else the first of the family that ovn-central
/// uses.
pub(crate) fn address_of(node: &Node, node_ips: &[IpAddr]) -> Option<IpAddr> {
    let family = |address: &IpAddr| {
        node_ips.first().is_none_or(|first| first.is_ipv4() == address.is_ipv4())
    };
    let known = node.internal_addresses().find(|address| node_ips.contains(address));
    known
        .or_else(|| node.internal_addresses().find(family))
        .or_else(|| node.internal_addresses().next())
}

fn central_nodes(
    template: &PodSpec,
    nodes: &[Node],
    pods: &[CentralPod],
    node_ips: &[IpAddr],
) -> Vec<CentralNode> {
    let carries = |node: &Node| {
        pods.iter().any(|pod| pod.node.as_ref().is_some_and(|name| name.as_str() == node.name()))
    };
    let of = |node: &Node| {
        Some(CentralNode {
            name: NodeName::from(node.name()),
            address: address_of(node, node_ips)?,
            labelled: selects(template, node),
            ready: node.says("Ready") == Status::True,
        })
    };
    let mut found: Vec<CentralNode> = nodes
        .iter()
        .filter(|node| selects(template, node) || carries(node))
        .filter_map(of)
        .collect();
    found.sort_by(|a, b| a.name.cmp(&b.name));
    found
}

/// The Kube-OVN version from an image tag, with or without a digest: `kubeovn/kube-ovn:v1.13.2`.
pub(crate) fn version_of(image: &str) -> Option<semver::Version> {
    let (name, _) = image.split_once('@').unwrap_or((image, ""));
    let (_, tag) = name.rsplit_once(':')?;
    semver::Version::parse(tag.strip_prefix('v').unwrap_or(tag)).ok()
}

/// Queries all pods concurrently about one database. Only API server rejections are errors.
async fn ask(
    cluster: &Cluster,
    namespace: &OvnNamespace,
    database: Database,
    pods: &[CentralPod],
    nodes: &[Node],
) -> Result<Vec<StatusResponse>, CallError> {
    let each = pods.iter().map(|pod| async move {
        let mut report = if pod.runs {
            pod_report(cluster, namespace, database, &pod.name).await?
        } else {
            PodReport::Nothing("the pod is not running".to_owned())
        };
        if let PodReport::Nothing(why) = &mut report
            && let Some(name) = &pod.node
            && let Some(node) = nodes.iter().find(|node| node.name() == name.as_str())
            && let Some(silent) = SilentNode::of(node)
        {
            *why = format!("{silent} ({why})");
        }
        Ok(StatusResponse { pod: pod.name.clone(), address: pod.address, runs: pod.runs, report })
    });
    join_all(each).await.into_iter().collect()
}

async fn pod_report(
    cluster: &Cluster,
    namespace: &OvnNamespace,
    database: Database,
    pod: &str,
) -> Result<PodReport, CallError> {
    let status = match appctl(cluster, namespace, database, pod, "cluster/status").await? {
        Ok(text) => text,
        Err(PodReport::Nothing(why)) if why.lines().next() == Some(UNKNOWN_CLUSTER) => {
            return Ok(PodReport::NotServed);
        }
        Err(report) => return Ok(report),
    };
    let status = match RaftStatus::parse(&status) {
        Ok(status) => status,
        Err(error) => return Ok(PodReport::Unreadable(error.to_string())),
    };
    let storage =
        appctl(cluster, namespace, database, pod, "ovsdb-server/get-db-storage-status").await?;
    Ok(match storage {
        Ok(storage) => PodReport::Status(Box::new(status), storage),
        Err(report) => report,
    })
}

/// A server's response for a database it does not serve.
pub(crate) const UNKNOWN_CLUSTER: &str = "unknown cluster";

/// A command's output, or the report that says why there is none. Output with warnings is
/// unreadable, as their effect is unknown.
async fn appctl(
    cluster: &Cluster,
    namespace: &OvnNamespace,
    database: Database,
    pod: &str,
    command: &str,
) -> Result<Result<String, PodReport>, CallError> {
    let words = ["ovn-appctl", "-t", database.control(), command, database.schema()];
    match cluster.exec(&exec(namespace, pod, &words, CommandEffect::Read)).await {
        Err(error) if error.is_forbidden() || error.is_unauthorized() => Err(error),
        Err(error) => Ok(Err(PodReport::Nothing(error.to_string()))),
        Ok(CommandOutput { code: 0, stdout, stderr }) if stderr.is_empty() => {
            Ok(String::from_utf8(stdout)
                .map_err(|_| PodReport::Unreadable(format!("the output of {command} is not text"))))
        }
        Ok(ended) if ended.code == 0 => Ok(Err(PodReport::Unreadable(ended.describe()))),
        Ok(ended) => Ok(Err(PodReport::Nothing(ended.describe()))),
    }
}

/// A command in the container of ovn-central's pod.
pub(crate) fn exec<'a>(
    namespace: &'a OvnNamespace,
    pod: &'a str,
    words: &'a [&'a str],
    effect: CommandEffect,
) -> Exec<'a> {
    Exec {
        namespace: namespace.as_str(),
        pod,
        container: CENTRAL,
        words,
        effect,
        limit: LIMIT,
        max_bytes: MAX_BYTES,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn version_is_parsed_from_the_image_tag() {
        let check = |image: &str, expect: Option<&str>| {
            assert_eq!(
                version_of(image).map(|version| version.to_string()).as_deref(),
                expect,
                "{image}"
            );
        };
        check("docker.io/kubeovn/kube-ovn:v1.13.2", Some("1.13.2"));
        check("registry:5000/kube-ovn:v1.12.22-mc1", Some("1.12.22-mc1"));
        check("kube-ovn:1.15.9@sha256:aa", Some("1.15.9"));
        check("kube-ovn:latest", None);
        check("kube-ovn", None);
        check("registry:5000/kube-ovn", None);
    }

    #[test]
    fn detects_the_deployment_mode() {
        let check = |containers: serde_json::Value, expect: Result<&[&str], &str>| {
            let selector = json!({"kube-ovn/role": "master"});
            let spec = json!({
                "replicas": 3,
                "template": {"spec": {"containers": containers, "nodeSelector": selector}},
            });
            let found = CentralSettings::of(
                &serde_json::from_value(json!({"metadata": {}, "spec": spec})).unwrap(),
            );
            match (found, expect) {
                (Ok(found), Ok(ips)) => {
                    assert_eq!(
                        found.node_ips.iter().map(ToString::to_string).collect::<Vec<_>>(),
                        ips
                    );
                    assert_eq!(found.replicas, 3);
                }
                (Err(error), Err(part)) => assert!(error.message.contains(part), "{error}"),
                (found, expect) => {
                    panic!("{:?} is not {expect:?}", found.map(|found| found.node_ips))
                }
            }
        };
        let central = |ips: &str| {
            json!([{
                "name": "ovn-central",
                "env": [{"name": "NODE_IPS", "value": ips}],
            }])
        };
        check(central("172.18.0.3,172.18.0.4"), Ok(&["172.18.0.3", "172.18.0.4"]));
        check(central("[fd00::3], fd00::4"), Ok(&["fd00::3", "fd00::4"]));
        check(central(""), Err("no NODE_IPS"));
        check(central("172.18.0.3,node-b"), Err("NODE_IPS has \"node-b\""));
        check(json!([{"name": "ovn-central"}]), Err("no NODE_IPS"));
        check(json!([{"name": "other"}]), Err("no container of that name"));
    }
}
