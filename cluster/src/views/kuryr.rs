use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::view;

/// Defines a metadata-only view.
macro_rules! bare {
    ($(#[$doc:meta])* $name:ident: $api_version:literal, $plural:literal) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
        #[serde(default)]
        pub struct $name {
            pub metadata: ObjectMeta,
        }
        view! { $name: $api_version, $plural, Namespaced }
    };
}

bare! {
    NetworkPolicy: "networking.k8s.io/v1", "networkpolicies"
}
bare! {
    /// Kuryr's record of a pod's cloud ports.
    KuryrPort: "openstack.org/v1", "kuryrports"
}

/// Kuryr's record of a namespace's cloud network.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct KuryrNetwork {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub status: KuryrNetworkStatus,
}
view! { KuryrNetwork: "openstack.org/v1", "kuryrnetworks", Namespaced }

/// The ids of a namespace's network.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct KuryrNetworkStatus {
    #[serde(deserialize_with = "super::nullable")]
    pub net_id: String,
    #[serde(deserialize_with = "super::nullable")]
    pub subnet_id: String,
    #[serde(deserialize_with = "super::nullable")]
    pub router_id: String,
}

/// Kuryr's record of a service's cloud load balancer.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct KuryrLoadBalancer {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub status: KuryrLoadBalancerStatus,
}
view! { KuryrLoadBalancer: "openstack.org/v1", "kuryrloadbalancers", Namespaced }

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct KuryrLoadBalancerStatus {
    #[serde(deserialize_with = "super::nullable")]
    pub loadbalancer: CloudId,
    /// The floating IP of a service of type `LoadBalancer`.
    #[serde(deserialize_with = "super::nullable")]
    pub service_pub_ip_info: KuryrPublicIp,
}

/// The floating IP that Kuryr attached to a load balancer.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct KuryrPublicIp {
    /// `198.51.100.7`.
    pub ip_addr: Option<String>,
}

/// A cloud resource ID.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CloudId {
    #[serde(deserialize_with = "super::nullable")]
    pub id: String,
}

/// Kuryr's record of a network policy in the cloud.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct KuryrNetworkPolicy {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub status: KuryrNetworkPolicyStatus,
}
view! { KuryrNetworkPolicy: "openstack.org/v1", "kuryrnetworkpolicies", Namespaced }

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct KuryrNetworkPolicyStatus {
    #[serde(deserialize_with = "super::nullable")]
    pub security_group_id: String,
}
