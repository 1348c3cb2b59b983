//! Lets a node pull a release by its name at the source. That proves the mirror rule, the pull
//! secret, the registry's CA and the signature policy at once.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::Cluster;
use windlass_cluster::lease::NAMESPACE;
use windlass_cluster::views::{Pod, View as _};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow,
};
use windlass_common::helper_pod::{
    DELETE_PODS, delete_release_pods, ensure_release_pod, release_pod,
};
use windlass_common::rbac::{Permission, on, within};
use windlass_engine::{ActivityContext, ActivityError};

use crate::MirroredRelease;

pub const REMOVE_PODS_BY_HAND: &str = "oc -n windlass delete pod -l windlass.dev/release-images";

const LIMIT: Duration = minutes(15);
/// The kubelet has tried four times by then.
const REFUSED_LIMIT: Duration = minutes(2);

/// Returns the name of the node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PullRelease {
    pub release: MirroredRelease,
}

impl PullRelease {
    fn name(&self) -> String {
        let digest: String = self.release.image.digest.hex().chars().take(12).collect();
        format!("windlass-pull-{digest}")
    }

    fn pod(&self) -> Value {
        let image = self.release.image.to_string();
        let mut pod = release_pod(&self.name(), &image, &["true"], LIMIT * 2);
        let spec = &mut pod["spec"];
        // The cluster-version operator runs there, but a default node selector may rule them out.
        let role = json!({"key": "node-role.kubernetes.io/master", "operator": "Exists"});
        let preferred = json!([{"weight": 100, "preference": {"matchExpressions": [role]}}]);
        spec["affinity"] =
            json!({"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}});
        spec["tolerations"] = json!([role]);
        let sample = self.release.sample.iter().map(|it| ("component", it));
        let images = std::iter::once(("release", &self.release.image)).chain(sample);
        let containers = images.map(|(name, image)| {
            let mut container = spec["containers"][0].clone();
            container["name"] = name.into();
            container["image"] = image.to_string().into();
            container["imagePullPolicy"] = "Always".into();
            container
        });
        let containers: Value = containers.collect();
        spec["containers"] = containers;
        pod
    }
}

impl ClusterActivity for PullRelease {
    card!("pull-release", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("let a node pull {}", self.release)
    }

    fn requests(&self) -> Vec<String> {
        let pods = Pod::RESOURCE.path(Some(NAMESPACE));
        vec![format!("POST {pods} the unprivileged pod {}", self.name())]
    }

    fn assumed(&self) -> Option<String> {
        Some(String::new())
    }

    fn permissions() -> Vec<Permission> {
        let own = ["get", "create"].map(|verb| within(NAMESPACE, verb, "", "pods"));
        [DELETE_PODS, &own, &[on("list", "", "nodes")]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_RESTART
    }

    fn limits(&self) -> ActivityOptions {
        slow(LIMIT + minutes(5))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let cluster = cx.world();
        let began = cx.now();
        let mut refused_since = None;
        loop {
            let pod = ensure_release_pod(cluster, &self.name(), &self.pod()).await?;
            let node = pod.spec.node_name.as_deref().unwrap_or("a node");
            let is_leaving = pod.metadata.deletion_timestamp.is_some();
            if pod.status.phase.as_deref() == Some("Succeeded") && !is_leaving {
                return Ok(node.to_owned());
            }
            let statuses = pod.status.containers.iter();
            let mut waiting = statuses.filter_map(|it| it.state.waiting.as_ref());
            let refusal = waiting.find(|it| !it.message.is_empty() && !is_leaving);
            let why = refusal.map(|it| format!("{}: {}", it.reason, it.message));
            refused_since = why.as_ref().and(refused_since.or(Some(cx.now())));
            let why = why.or_else(|| pod.status.message.clone());
            let unplaced = pod.status.conditions.iter().find(|it| it.kind == "PodScheduled");
            let unplaced = unplaced.filter(|_| pod.spec.node_name.is_none());
            let why = why.or_else(|| unplaced.map(|it| it.explanation().to_owned()));
            let why = why.unwrap_or_else(|| "its pod has not run".to_owned());
            if pod.has_ended() && !is_leaving
                || cx.now().since(began) >= LIMIT
                || refused_since.is_some_and(|since| cx.now().since(since) >= REFUSED_LIMIT)
            {
                // The next try starts without the kubelet's back-off.
                delete_release_pods(cluster).await?;
                let message = format!(
                    "{node} can't pull {}: {why}; check that the cluster's pull secret has a login \
                     for the mirror, that additionalTrustedCA of image.config/cluster has its CA, \
                     and that its registrySources allow the release",
                    self.release
                );
                return Err(ActivityError::permanent("not-pulled", message));
            }
            cx.progress(format!("{node} pulls {}: {why}", self.release.version));
            cx.sleep(Duration::from_secs(5)).await;
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RemovePullPods {}

impl ClusterActivity for RemovePullPods {
    card!("remove-pull-pods", Guarded, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        "delete the pods that pull releases".to_owned()
    }

    fn requests(&self) -> Vec<String> {
        let pods = Pod::RESOURCE.path(Some(NAMESPACE));
        vec![format!("DELETE {pods}/… with its uid")]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        DELETE_PODS.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        Ok(delete_release_pods(cx.world()).await?)
    }
}
