//! The load balancer in front of a hosted API, and its address.

use serde_json::{Value, json};
use windlass_sim_common::store::resources::{HOSTEDCLUSTERS, SERVICES};
use windlass_sim_common::world::json::{annotation, namespace, text};

use crate::components::KUBE_APISERVER;
use crate::context::{HostedContext, owned_by};
use crate::state::ClusterKey;

const ADDRESS: &str = "/status/loadBalancer/ingress/0/ip";
const WANTED_ADDRESS: &str = "metallb.io/loadBalancerIPs";

/// How a HostedCluster or HostedControlPlane publishes a service.
pub(crate) fn strategy<'a>(object: &'a Value, service: &str) -> &'a Value {
    let mut services = object["spec"]["services"].as_array().into_iter().flatten();
    let found = services.find(|one| one["service"] == service);
    found.map_or(&Value::Null, |one| &one["servicePublishingStrategy"])
}

/// Whether the API is known only by the address of its load balancer.
pub(crate) fn is_unnamed(object: &Value) -> bool {
    let api = strategy(object, "APIServer");
    api["type"] == "LoadBalancer" && text(api, "/loadBalancer/hostname").is_empty()
}

/// The present address of an API that has no name.
pub(crate) fn bare_address(cx: &HostedContext<'_>, key: &ClusterKey) -> Option<String> {
    cx.get(&HOSTEDCLUSTERS, &key.namespace, &key.name).filter(|cluster| is_unnamed(cluster))?;
    let service = cx.get(&SERVICES, &key.control_plane(), KUBE_APISERVER);
    Some(text(&service.unwrap_or_default(), ADDRESS).to_owned())
}

/// The control-plane operator's part.
pub(crate) fn publish(cx: &HostedContext<'_>, plane: &Value) {
    if strategy(plane, "APIServer")["type"] == "LoadBalancer" {
        cx.ensure(&SERVICES, namespace(plane), KUBE_APISERVER, || {
            json!({
                "metadata": { "ownerReferences": owned_by(plane) },
                "spec": {
                    "type": "LoadBalancer",
                    "selector": { "app": KUBE_APISERVER },
                    "ports": [{ "port": 6443, "protocol": "TCP", "targetPort": "client" }],
                },
            })
        });
    }
}

/// Gives the Service the address that it asks for. Otherwise it never gets one that was used before.
pub(crate) fn assign(cx: &HostedContext<'_>, key: &ClusterKey) {
    let service = cx.living(&SERVICES, &key.control_plane(), KUBE_APISERVER);
    let Some(service) = service.filter(|service| service["spec"]["type"] == "LoadBalancer") else {
        return;
    };
    let present = text(&service, ADDRESS);
    let choices =
        [annotation(&service, WANTED_ADDRESS), text(&service, "/spec/loadBalancerIP"), present];
    let chosen = choices.into_iter().find(|address| !address.is_empty());
    let address = chosen.map_or_else(|| cx.state.new_address(), str::to_owned);
    if address != present {
        cx.edit(&SERVICES, &service, |service| {
            service["status"]["loadBalancer"] = json!({ "ingress": [{ "ip": address }] });
        });
        // The control-plane operator and the kubelets depend on it.
        cx.state.wake();
    }
}
