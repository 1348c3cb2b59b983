//! The cluster's own update service, which offers what it finds in the mirror.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{ApiResource, ClusterVersion, Node};
use windlass_cluster::{Channel, Cluster, Patch, Query};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow,
};
use windlass_common::lasting::{LastingWrite, WriteTarget};
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::{Permission, READ_GRAPH, READ_VERSION, on};
use windlass_common::release::{Release, present};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::graph::hop::architecture;
use windlass_openshift::graph::{GraphQuery, UpdateGraph, service};
use windlass_openshift::registry::Image;

use crate::MirroredRelease;

/// The service scans the mirror every five minutes.
const LIMIT: Duration = minutes(20);
const PAUSE: Duration = Duration::from_secs(30);

const GROUP: &str = "updateservice.operator.openshift.io";
const SERVICES: ApiResource<'_> =
    ApiResource { api_version: "updateservice.operator.openshift.io/v1", plural: "updateservices" };

fn own_service(version: &ClusterVersion) -> Option<&str> {
    let upstream = version.spec.upstream.as_deref();
    upstream.filter(|url| !url.is_empty() && *url != service::DEFAULT)
}

/// Waits until the cluster's update service has each edge. Returns false if there is no service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitEdges {
    pub channel: Channel,
    /// The oldest first.
    pub releases: Vec<MirroredRelease>,
}

impl AwaitEdges {
    /// `None` without a service. Otherwise what it lacks.
    async fn lacking(&self, cluster: &Cluster) -> Result<Option<Vec<String>>, ActivityError> {
        let version: ClusterVersion = cluster.must_get(None, "version").await?;
        let Some(upstream) = own_service(&version) else {
            return Ok(None);
        };
        let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
        let from = present(&version)?;
        let query = GraphQuery {
            channel: &self.channel,
            architecture: architecture(&version, &nodes),
            from: &from,
        };
        let ahead = self.releases.iter().filter(|it| it.version >= from.version);
        let ahead =
            ahead.map(|it| Release { version: it.version.clone(), image: it.image.to_string() });
        let ahead: Vec<Release> = ahead.collect();
        Ok(Some(match service::fetch(cluster, Some(upstream), &query).await {
            Ok((graph, _)) => gaps(&graph, &ahead),
            Err(why) => vec![why],
        }))
    }
}

/// The service names releases by the mirror, so only digests are compared.
///
/// upstream: update-service-scan
fn gaps(graph: &UpdateGraph, path: &[Release]) -> Vec<String> {
    let absent = path.iter().filter(|release| !graph.has(release));
    let absent: Vec<_> = absent.map(|it| format!("it lacks {}", it.version)).collect();
    if !absent.is_empty() {
        return absent;
    }
    let edges = path.iter().zip(path.iter().skip(1));
    let absent = edges.filter(|(from, to)| {
        let successors = graph.successors(&from.version);
        !successors.iter().any(|it| it.release.version == to.version)
    });
    absent
        .map(|(from, to)| format!("it has no edge from {} to {}", from.version, to.version))
        .collect()
}

impl ClusterActivity for AwaitEdges {
    card!("await-edges", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = bool;

    fn summary(&self) -> String {
        format!(
            "wait until the cluster's update service, if it has one, offers the path in {}",
            self.channel
        )
    }

    fn assumed(&self) -> Option<bool> {
        Some(false)
    }

    fn permissions() -> Vec<Permission> {
        READ_GRAPH.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    fn limits(&self) -> ActivityOptions {
        slow(LIMIT + minutes(10))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        poll::until(&cx, PAUSE, Limit::After(LIMIT), || async {
            let lacking = match self.lacking(cx.world()).await? {
                Some(lacking) if !lacking.is_empty() => lacking.join(", "),
                found => return Ok(Look::Done(found.is_some())),
            };
            let message = format!(
                "the update service does not offer the path in channel {}: {lacking}; give its \
                 UpdateService a newer graphDataImage, and check that its `releases` is the \
                 mirror's openshift/release-images",
                self.channel
            );
            Ok(Look::NotYet {
                why: format!("waiting for the update service: {lacking}"),
                at_limit: Err(ActivityError::permanent("not-offered", message)),
            })
        })
        .await
    }
}

/// Gives new graph data to the UpdateService that the cluster asks.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SetGraphData {
    pub image: Image,
}

impl ClusterActivity for SetGraphData {
    card!("set-graph-data", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("give the update service the graph data {}", self.image)
    }

    fn requests(&self) -> Vec<String> {
        vec!["SET spec.graphDataImage of the cluster's UpdateService".to_owned()]
    }

    fn lasting_writes(&self) -> Vec<LastingWrite> {
        let services = WriteTarget::matching(SERVICES, None, |_| true);
        let image = json!(self.image.to_string());
        let advice = "leave out --graph-image, and commit the new image to Git after the run";
        vec![services.set("spec.graphDataImage", Some(image)).with_advice(advice)]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        let on_services = |verb| on(verb, GROUP, SERVICES.plural);
        vec![READ_VERSION, on_services("list"), on_services("patch")]
    }

    /// upstream: update-service-scan
    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let cluster = cx.world();
        let version: ClusterVersion = cluster.must_get(None, "version").await?;
        let upstream = own_service(&version).unwrap_or_default();
        let services = cluster.list_untyped(SERVICES, None).await?;
        let asked = services.iter().find(|service| {
            let address = service.status["policyEngineURI"].as_str();
            address.is_some_and(|it| upstream.starts_with(&format!("{it}/")))
        });
        let asked = asked.ok_or_else(|| {
            let message = "no UpdateService on this cluster has the address in spec.upstream of \
                 its ClusterVersion; set graphDataImage where the service runs, and leave out \
                 --graph-image";
            ActivityError::permanent("no-update-service", message)
        })?;
        let image = self.image.to_string();
        if asked.spec["graphDataImage"] != image {
            let patch = Patch::Merge(json!({"spec": {"graphDataImage": image}}));
            cluster.patch_untyped(SERVICES, asked, &patch).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use windlass_common::testing::release;

    use super::*;

    #[test]
    fn a_path_is_offered_with_its_digests_and_edges_under_any_name() {
        let path = ["4.16.1", "4.17.1"].map(release);
        let gaps = |digest: &str, edges: &[[u8; 2]]| {
            let nodes = [("4.16.1", path[0].digest()), ("4.17.1", digest)];
            let nodes = nodes.map(|it| json!({"version": it.0, "payload": format!("m@{}", it.1)}));
            let graph = serde_json::from_value(json!({"nodes": nodes, "edges": edges}));
            gaps(&graph.unwrap(), &path).join(", ")
        };
        assert_eq!(gaps(path[1].digest(), &[[0, 1]]), "");
        assert_eq!(gaps("sha256:other", &[[0, 1]]), "it lacks 4.17.1");
        assert_eq!(gaps(path[1].digest(), &[]), "it has no edge from 4.16.1 to 4.17.1");
    }
}
