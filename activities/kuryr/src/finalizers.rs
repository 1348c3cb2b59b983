//! Removes the finalizers orphaned by Kuryr, one object at a time, changing nothing else.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{
    KuryrLoadBalancer, KuryrNetwork, KuryrNetworkPolicy, KuryrPort, NetworkPolicy, Pod, Service,
    View,
};
use windlass_cluster::{CallError, Cluster, Patch, Query};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::rbac::{Permission, on, within};
use windlass_engine::{ActivityContext, ActivityError};

use crate::rbac::{LIST_SERVICES, OPENSTACK};

/// Maximum rereads after concurrent modifications.
const ROUNDS: u32 = 10;

/// Objects between progress reports.
const REPORT_EVERY: usize = 25;

/// A kind of object that Kuryr puts a finalizer on.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Finalized {
    Services,
    /// Kuryr's load balancer records.
    LoadBalancers,
    Pods,
    /// Kuryr's pod port records.
    Ports,
    NetworkPolicies,
    /// Kuryr's network policy records.
    KuryrNetworkPolicies,
    /// Kuryr's namespace network records, the cluster's only references to those networks.
    Networks,
}

impl Finalized {
    pub fn finalizer(self) -> &'static str {
        match self {
            Self::Services => "kuryr.openstack.org/service-finalizer",
            Self::LoadBalancers => "kuryr.openstack.org/kuryrloadbalancer-finalizers",
            Self::Pods => "kuryr.openstack.org/pod-finalizer",
            Self::Ports => "kuryr.openstack.org/kuryrport-finalizer",
            Self::NetworkPolicies | Self::KuryrNetworkPolicies => {
                "kuryr.openstack.org/networkpolicy-finalizer"
            }
            Self::Networks => "kuryrnetwork.finalizers.kuryr.openstack.org",
        }
    }

    /// The resource name for `oc`.
    pub fn plural(self) -> &'static str {
        match self {
            Self::Services => "services",
            Self::LoadBalancers => "kuryrloadbalancers",
            Self::Pods => "pods",
            Self::Ports => "kuryrports",
            Self::NetworkPolicies => "networkpolicies",
            Self::KuryrNetworkPolicies => "kuryrnetworkpolicies",
            Self::Networks => "kuryrnetworks",
        }
    }
}

/// Removes Kuryr's finalizer from every object of a kind.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RemoveFinalizers {
    pub of: Finalized,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FinalizersRemoved {
    /// Number of objects changed.
    pub removed: usize,
    pub evidence: String,
}

impl ClusterActivity for RemoveFinalizers {
    card!("remove-kuryr-finalizers", Guarded, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = FinalizersRemoved;

    fn summary(&self) -> String {
        format!("remove the finalizer {} from all {}", self.of.finalizer(), self.of.plural())
    }

    fn requests(&self) -> Vec<String> {
        let operation = "[{\"op\":\"remove\",\"path\":\"/metadata/finalizers/N\"}]";
        vec![format!("PATCH each of {} json {operation}", self.of.plural())]
    }

    fn assumed(&self) -> Option<FinalizersRemoved> {
        Some(FinalizersRemoved {
            removed: 0,
            evidence: windlass_common::text::requests::ASSUMED.to_owned(),
        })
    }

    fn permissions() -> Vec<Permission> {
        EDIT_FINALIZERS.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_ROLLOUT
    }

    /// Ten thousand pods, at five per second.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(2 * 60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<FinalizersRemoved, ActivityError> {
        let finalizer = self.of.finalizer();
        let removed = match self.of {
            Finalized::Services => strip::<Service>(&cx, finalizer).await?,
            Finalized::LoadBalancers => strip::<KuryrLoadBalancer>(&cx, finalizer).await?,
            Finalized::Pods => strip::<Pod>(&cx, finalizer).await?,
            Finalized::Ports => strip::<KuryrPort>(&cx, finalizer).await?,
            Finalized::NetworkPolicies => strip::<NetworkPolicy>(&cx, finalizer).await?,
            Finalized::KuryrNetworkPolicies => strip::<KuryrNetworkPolicy>(&cx, finalizer).await?,
            Finalized::Networks => strip::<KuryrNetwork>(&cx, finalizer).await?,
        };
        let evidence =
            format!("{removed} {} had {finalizer} removed; none has it any more", self.of.plural());
        Ok(FinalizersRemoved { removed, evidence })
    }
}

const NETWORKING: &str = "networking.k8s.io";

/// Cluster-wide, because Kuryr's finalizers are in every namespace.
const EDIT_FINALIZERS: &[Permission] = &[
    LIST_SERVICES,
    on("patch", "", "services"),
    on("list", "", "pods"),
    on("patch", "", "pods"),
    on("list", NETWORKING, "networkpolicies"),
    on("patch", NETWORKING, "networkpolicies"),
    on("list", OPENSTACK, "kuryrloadbalancers"),
    on("patch", OPENSTACK, "kuryrloadbalancers"),
    on("list", OPENSTACK, "kuryrports"),
    on("patch", OPENSTACK, "kuryrports"),
    on("list", OPENSTACK, "kuryrnetworkpolicies"),
    on("patch", OPENSTACK, "kuryrnetworkpolicies"),
    on("list", OPENSTACK, "kuryrnetworks"),
    on("patch", OPENSTACK, "kuryrnetworks"),
];

/// Repeats until no listed object has the finalizer, since objects come and go.
async fn strip<K: View>(
    cx: &ActivityContext<Cluster>,
    finalizer: &str,
) -> Result<usize, ActivityError> {
    let cluster = cx.world();
    let mut removed = 0;
    for _ in 0..ROUNDS {
        let objects: Vec<K> = match cluster.list_metadata::<K>(&Query::default()).await {
            Err(error) if error.is_not_found() => return Ok(removed),
            listed => listed?,
        };
        let held: Vec<(K, Patch)> = objects
            .into_iter()
            .filter_map(|object| without(&object, finalizer).map(|patch| (object, patch)))
            .collect();
        if held.is_empty() {
            return Ok(removed);
        }
        let count = held.len();
        for (done, (object, patch)) in held.into_iter().enumerate() {
            if done % REPORT_EVERY == 0 {
                cx.progress(format!("{done} of {count} {} are done", K::RESOURCE.plural));
            }
            match cluster.patch::<K>(Some(object.namespace_name()), object.name(), &patch).await {
                Ok(_) => removed += 1,
                Err(error) if is_overtaken(&error) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    let message = format!(
        "{} with {finalizer} keep appearing; find out what creates them, then retry",
        K::RESOURCE.plural
    );
    Err(ActivityError::transient("keep-coming", message))
}

/// The object was deleted or changed since listing; the next list will show which.
fn is_overtaken(error: &CallError) -> bool {
    error.is_not_found() || error.is_precondition()
}

/// A patch that removes the finalizer, if present, provided the object is unchanged.
fn without<K: View>(object: &K, finalizer: &str) -> Option<Patch> {
    let at = object.meta().finalizers.as_ref()?.iter().position(|own| own == finalizer)?;
    let path = format!("/metadata/finalizers/{at}");
    Some(Patch::Json(json!([
        {"op": "test", "path": "/metadata/uid", "value": object.uid_text()},
        {"op": "test", "path": "/metadata/resourceVersion", "value": object.meta_version()},
        {"op": "test", "path": path, "value": finalizer},
        {"op": "remove", "path": path},
    ])))
}

const NAMESPACE: &str = "openshift-kuryr";

/// The placeholder service for the service network's gateway.
const GATEWAY: &str = "service-subnet-gateway-ip";

/// Deletes the service that reserved the service network's gateway address.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DeleteGatewayService {}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct GatewayServiceGone {
    pub already: bool,
}

impl ClusterActivity for DeleteGatewayService {
    card!("delete-gateway-service", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = GatewayServiceGone;

    fn summary(&self) -> String {
        format!("delete service {NAMESPACE}/{GATEWAY}")
    }

    fn requests(&self) -> Vec<String> {
        vec![format!("DELETE {}/{GATEWAY}", Service::RESOURCE.path(Some(NAMESPACE)))]
    }

    fn assumed(&self) -> Option<GatewayServiceGone> {
        Some(GatewayServiceGone { already: false })
    }

    fn permissions() -> Vec<Permission> {
        vec![
            within("openshift-kuryr", "get", "", "services").named("service-subnet-gateway-ip"),
            within("openshift-kuryr", "delete", "", "services").named("service-subnet-gateway-ip"),
        ]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<GatewayServiceGone, ActivityError> {
        let found: Option<Service> = cx.world().get_metadata(Some(NAMESPACE), GATEWAY).await?;
        let Some(found) = found.filter(|found| found.metadata.deletion_timestamp.is_none()) else {
            return Ok(GatewayServiceGone { already: true });
        };
        match cx.world().delete::<Service>(Some(NAMESPACE), GATEWAY, found.uid_text()).await {
            Err(error) if !error.is_not_found() => Err(error.into()),
            Ok(()) | Err(_) => Ok(GatewayServiceGone { already: false }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_only_kuryrs_finalizer_and_only_if_unchanged() {
        let pod = |finalizers: &[&str]| -> Pod {
            let metadata = json!({
                "name": "p",
                "namespace": "n",
                "uid": "u1",
                "resourceVersion": "7",
                "finalizers": finalizers,
            });
            serde_json::from_value(json!({"metadata": metadata})).unwrap()
        };
        let finalizer = Finalized::Pods.finalizer();
        assert_eq!(without(&pod(&[]), finalizer), None);
        assert_eq!(without(&pod(&["other.example.com/f"]), finalizer), None);
        let Some(Patch::Json(patch)) =
            without(&pod(&["other.example.com/f", finalizer]), finalizer)
        else {
            panic!("no patch")
        };
        assert_eq!(patch[0]["value"], "u1");
        assert_eq!(patch[1]["value"], "7");
        assert_eq!(
            patch[2],
            json!({"op": "test", "path": "/metadata/finalizers/1", "value": finalizer})
        );
        assert_eq!(patch[3], json!({"op": "remove", "path": "/metadata/finalizers/1"}));
    }
}
