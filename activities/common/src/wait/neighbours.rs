//! Reads the objects next to what is late: the signing requests while a node is away, the daemon's
//! pod of a node that does not start, and the pods of a slow operator.

use std::collections::BTreeSet;
use std::time::Duration;

use windlass_cluster::shell::quote;
use windlass_cluster::views::{Conditions as _, Node, Pod, SigningRequest, View, timestamp};
use windlass_cluster::{CallError, Cluster, Query, Snapshot};
use windlass_engine::Timestamp;

use crate::condition::recorded::{SIGNING_REQUEST, SubjectKind};
use crate::condition::{Concern, Reason, not_ready, operator_troubles, pod_trouble};

/// The interval between two looks. Only what is late in both is looked into.
const PAUSE: Duration = Duration::from_secs(55);
/// A node that is not ready for less than this is just starting.
const STARTING: Duration = Duration::from_mins(5);
/// A node's own requests are approved within seconds.
const APPROVAL: Duration = Duration::from_secs(60);
/// At most so many reads for one look, and objects named for one read.
const FEW: usize = 3;

#[derive(Default)]
pub(super) struct NeighbourTracker {
    next: Option<Timestamp>,
    wanted: BTreeSet<NeighbourRead>,
    found: Vec<Reason>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum NeighbourRead {
    SigningRequests,
    DaemonOf(String),
    Operator(String),
}

impl NeighbourTracker {
    pub(super) async fn look(&mut self, cluster: &Cluster, snapshot: &Snapshot) -> &[Reason] {
        if self.next.is_some_and(|next| next > snapshot.now) {
            return &self.found;
        }
        self.next = Some(snapshot.now.plus(PAUSE));
        let before = std::mem::replace(&mut self.wanted, wanted(snapshot));
        self.found.clear();
        for read in self.wanted.intersection(&before).take(FEW) {
            match read.causes(cluster, snapshot).await {
                Ok(causes) => self.found.extend(causes.into_iter().take(FEW)),
                Err(error) => {
                    let what = format!("may not be shown: {error}");
                    let unread = Reason::waiting("the cause of a delay", what);
                    self.found.push(unread.graded(Concern::Odd));
                }
            }
        }
        &self.found
    }
}

fn wanted(snapshot: &Snapshot) -> BTreeSet<NeighbourRead> {
    let of_node = |node: &Node| match not_ready(node) {
        Some(away) => {
            lasts(away.since, STARTING, snapshot).then_some(NeighbourRead::SigningRequests)
        }
        None => (node.config_state() == "Done" && node.current_config() != node.desired_config())
            .then(|| NeighbourRead::DaemonOf(node.name().to_owned())),
    };
    let slow = snapshot.operators.values().filter(|operator| {
        let troubles = operator_troubles(operator, snapshot.now);
        troubles.iter().any(|it| it.concern <= Concern::Slow)
    });
    snapshot
        .restless_nodes()
        .filter_map(of_node)
        .chain(slow.map(|operator| NeighbourRead::Operator(operator.name().to_owned())))
        .collect()
}

fn lasts(since: Option<Timestamp>, limit: Duration, snapshot: &Snapshot) -> bool {
    since.is_some_and(|since| snapshot.now.since(since) >= limit)
}

fn created(object: &impl View) -> Option<Timestamp> {
    object.meta().creation_timestamp.as_ref().map(timestamp)
}

impl NeighbourRead {
    async fn causes(
        &self,
        cluster: &Cluster,
        snapshot: &Snapshot,
    ) -> Result<Vec<Reason>, CallError> {
        let pods_of = |namespace: &str, fields| Query {
            namespace: Some(namespace.to_owned()),
            fields,
            labels: None,
        };
        let (whose, queries) = match self {
            Self::SigningRequests => {
                let requests: Vec<SigningRequest> = cluster.list(&Query::default()).await?;
                return Ok(pending(&requests, snapshot));
            }
            Self::DaemonOf(node) => {
                let here = Some(format!("spec.nodeName={node}"));
                let query = pods_of("openshift-machine-config-operator", here);
                (SubjectKind::Node.named(node), vec![query])
            }
            Self::Operator(name) => {
                let operator = snapshot.operators.get(name);
                let namespaces = operator.iter().flat_map(|it| &it.status.namespaces);
                let queries = namespaces.map(|namespace| pods_of(namespace, None));
                (SubjectKind::Operator.named(name), queries.collect())
            }
        };
        let mut causes = Vec::new();
        for query in queries {
            let pods: Vec<Pod> = cluster.list(&query).await?;
            causes.extend(pods.iter().filter_map(|pod| unready(pod, &whose, snapshot)));
        }
        Ok(causes)
    }
}

/// The kubelets' requests that have got no answer since a node went away. Many clusters have older
/// ones, or some of their ready nodes, and work all the same.
fn pending(requests: &[SigningRequest], snapshot: &Snapshot) -> Vec<Reason> {
    let away = snapshot.nodes.values().filter_map(|it| not_ready(it)?.since);
    let first_away = away.min();
    let is_pending = |request: &&SigningRequest| {
        let asker = request.spec.username.strip_prefix("system:node:");
        let node = asker.and_then(|name| snapshot.nodes.get(name));
        request.conditions().is_empty()
            && node.is_none_or(|node| not_ready(node).is_some())
            && created(*request) >= first_away
            && request.spec.signer_name.contains("kubelet")
            && lasts(created(*request), APPROVAL, snapshot)
    };
    let describe = |request: &SigningRequest| {
        let name = request.name();
        let asker = &request.spec.username;
        let stranger =
            asker.strip_prefix("system:node:").filter(|node| !snapshot.nodes.contains_key(*node));
        let remedy = match stranger {
            Some(host) => format!(
                "no node is called {host}: if a host has started without its name, repair its DNS \
                 or DHCP and restart its kubelet; do not approve the request"
            ),
            None => {
                format!("if it comes from your node: oc adm certificate approve {}", quote(name))
            }
        };
        let what = format!("of {asker} is pending while a node is not ready");
        Reason::waiting(format!("{SIGNING_REQUEST} {name}"), what)
            .since(created(request))
            .remedy(remedy)
            .graded(Concern::Slow)
    };
    requests.iter().filter(is_pending).map(describe).collect()
}

fn unready(pod: &Pod, whose: &str, snapshot: &Snapshot) -> Option<Reason> {
    let what = format!("of {whose} {}", pod_trouble(pod, snapshot.now)?);
    let namespace = pod.metadata.namespace.as_deref()?;
    let name = pod.name();
    // Its events name a volume that does not attach, or a network that is not set up.
    let look = format!("oc -n {} describe pod {}", quote(namespace), quote(name));
    let reason = Reason::waiting(format!("pod {namespace}/{name}"), what);
    Some(reason.look(look).graded(Concern::Slow))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::testing::FakeApiServer;
    use windlass_cluster::testing::fixtures::{at, healthy, node, operator};
    use windlass_cluster::views::{ClusterOperator, Status};

    use super::*;

    /// The causes that are known a minute into a wait.
    async fn causes(server: &FakeApiServer, mut snapshot: Snapshot) -> Vec<Reason> {
        let cluster = server.cluster().await;
        let mut tracker = NeighbourTracker::default();
        assert_eq!(tracker.look(&cluster, &snapshot).await, []);
        snapshot.now = at(1);
        tracker.look(&cluster, &snapshot).await.to_vec()
    }

    /// upstream: node-waits-for-certificate
    #[tokio::test(start_paused = true)]
    async fn a_node_that_is_away_is_explained_by_pending_requests() {
        let server = FakeApiServer::healthy();
        for (name, asker, signer, conditions) in [
            ("a", "localhost", "kubelet-serving", json!([])),
            ("b", "worker-0", "kubelet-serving", json!([])),
            ("c", "worker-0", "kubelet-serving", json!([{"type": "Approved"}])),
            ("old", "worker-0", "kubelet-serving", json!([])),
            ("e", "worker-1", "kubelet-serving", json!([])),
            ("d", "worker-0", "kube-apiserver-client", json!([])),
        ] {
            let created = at(if name == "old" { -600 } else { -3 });
            let request = json!({
                "metadata": {"name": name, "creationTimestamp": created.to_datetime()},
                "spec": {
                    "username": format!("system:node:{asker}"),
                    "signerName": format!("kubernetes.io/{signer}"),
                },
                "status": {"conditions": conditions},
            });
            server.put::<SigningRequest>(&serde_json::from_value(request).unwrap());
        }
        assert_eq!(causes(&server, healthy()).await, []);
        let mut snapshot = healthy();
        node(&mut snapshot, "worker-0", |node| {
            node.status.conditions[0].status = Status::Unknown;
        });
        let found = causes(&server, snapshot).await;
        let remedies: Vec<&str> = found.iter().filter_map(|it| it.remedy.as_deref()).collect();
        assert_eq!(remedies.len(), 2, "{found:?}");
        assert!(found.iter().all(|it| it.concern == Concern::Slow));
        assert!(remedies[0].starts_with("no node is called localhost"));
        assert!(remedies[1].ends_with("oc adm certificate approve b"));
    }

    /// upstream: operator-names-its-namespaces
    #[tokio::test(start_paused = true)]
    async fn a_slow_operator_and_an_idle_node_are_explained_by_their_pods() {
        const ENDED: &str = "container c ended with code 1 (Error)";
        const NAMESPACE: &str = "openshift-machine-config-operator";
        let server = FakeApiServer::healthy();
        let waiting = json!({"waiting": {"reason": "ImagePullBackOff", "message": "no route"}});
        let ended = json!({"terminated": {"exitCode": 1, "reason": "Error", "message": "pw=1"}});
        let pod = json!({
            "metadata": {"name": "p", "namespace": NAMESPACE, "creationTimestamp": at(-9).to_datetime()},
            "spec": {"nodeName": "worker-0"},
            "status": {"containerStatuses": [{"name": "c", "state": waiting, "lastState": ended}]},
        });
        server.put::<Pod>(&serde_json::from_value(pod).unwrap());
        let related = json!([{"resource": "namespaces", "name": NAMESPACE}, {"resource": "dnses"}]);
        let own = json!({"status": {"relatedObjects": related}});
        let own: ClusterOperator = serde_json::from_value(own).unwrap();
        let mut snapshot = healthy();
        operator(&mut snapshot, "dns", |dns| {
            dns.status.conditions[2].status = Status::True;
            dns.status.namespaces = own.status.namespaces;
        });
        node(&mut snapshot, "worker-0", |node| {
            let key = "machineconfiguration.openshift.io/desiredConfig".to_owned();
            let annotations = node.metadata.annotations.get_or_insert_default();
            annotations.insert(key, "rendered-worker-r1".to_owned());
        });
        let found = causes(&server, snapshot).await;
        let lines: Vec<&str> = found.iter().map(|it| it.what.as_str()).collect();
        let expect = ["node worker-0", "operator dns"]
            .map(|whose| format!("of {whose} is in ImagePullBackOff: no route; {ENDED}"));
        assert_eq!(lines, expect);
    }
}
