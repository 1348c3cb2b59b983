//! OpenStack's cloud controller: load balancers for services of that type, unless Kuryr is the
//! plugin.

use std::net::Ipv4Addr;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_sim_common::controllers::informer::ChangeSet;
use windlass_sim_common::controllers::{Controller, ReconcileContext};
use windlass_sim_common::store::resources::{NETWORKS_CONFIG, SERVICES};
use windlass_sim_common::world::json::{name, namespace, text};
use windlass_sim_common::world::network::Network;
use windlass_sim_common::world::shape::NetworkPlugin;

use crate::Tenant;
use crate::openstack::{CloudKind, CloudOwner, CloudState, OpenStack};

const FINALIZER: &str = "service.kubernetes.io/load-balancer-cleanup";
/// Description prefix of floating IPs that the controller allocated. It deletes only those.
const DESCRIPTION: &str = "Floating IP for Kubernetes external service";
/// How long the controller takes to restart with load balancers enabled.
const RESTART: TimeDelta = TimeDelta::minutes(2);
/// The longest back-off after an address was not available.
const RETRY: TimeDelta = TimeDelta::minutes(5);
/// Where the balancers' addresses start in the machines' subnet.
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 0, 240, 1);

pub struct CloudController {
    openstack: OpenStack,
    enabled_at: Option<DateTime<Utc>>,
    /// How many balancers it has created.
    created: u32,
}

impl CloudController {
    pub fn new(openstack: OpenStack) -> Self {
        Self { openstack, enabled_at: None, created: 0 }
    }

    /// Gives a service a balancer and returns its external address; `None` while the requested
    /// address is unavailable.
    fn ensure(&mut self, service: &Value, at: DateTime<Utc>) -> Option<String> {
        let mut state = self.openstack.lock();
        let called = balancer_name(service);
        let mut tenant = Tenant {
            state: &mut state,
            infra: String::new(),
            owner: CloudOwner::Cluster,
            tags: vec![called.clone()],
            at,
        };
        let port = if let Some(balancer) =
            find(tenant.state, CloudKind::LoadBalancer, "name", &called)
        {
            text(&balancer, "/vip_port_id").to_owned()
        } else {
            let of_machines = |subnet: &&Value| {
                tenant.state.owner(text(subnet, "/id")) == Some(&CloudOwner::Cluster)
            };
            let subnet = tenant.state.all(CloudKind::Subnet).find(of_machines)?.clone();
            let address = Ipv4Addr::from(u32::from(FIRST_ADDRESS) + self.created).to_string();
            self.created += 1;
            tenant.balancer(&called, text(&subnet, "/network_id"), text(&subnet, "/id"), &address).1
        };
        if let Some(attached) = find(tenant.state, CloudKind::FloatingIp, "port_id", &port) {
            return Some(text(&attached, "/floating_ip_address").to_owned());
        }
        let wanted = text(service, "/spec/loadBalancerIP");
        if wanted.is_empty() {
            let description = format!(
                "{DESCRIPTION} {}/{} from cluster kubernetes",
                namespace(service),
                name(service)
            );
            return Some(tenant.untagged().floating_ip(&description, &port).1);
        }
        let free = find(&state, CloudKind::FloatingIp, "floating_ip_address", wanted)
            .filter(|floating| floating["port_id"].is_null())?;
        let id = text(&free, "/id").to_owned();
        if state.owner(&id) == Some(&CloudOwner::Kuryr) {
            // The service depends on it from now on, so it is no longer a leftover.
            state.put(CloudKind::FloatingIp, Some(&CloudOwner::Cluster), free);
        }
        state.associate(&id, Some(&port));
        Some(wanted.to_owned())
    }

    fn delete_balancer(&self, service: &Value) {
        let mut state = self.openstack.lock();
        let Some(balancer) = find(&state, CloudKind::LoadBalancer, "name", &balancer_name(service))
        else {
            return;
        };
        let port = text(&balancer, "/vip_port_id");
        let floating = find(&state, CloudKind::FloatingIp, "port_id", port);
        if let Some(own) =
            floating.filter(|floating| text(floating, "/description").starts_with(DESCRIPTION))
        {
            state.release(CloudKind::FloatingIp, text(&own, "/id"));
        }
        state.release(CloudKind::Port, port);
        state.release(CloudKind::LoadBalancer, text(&balancer, "/id"));
    }
}

impl Controller for CloudController {
    fn name(&self) -> &'static str {
        "cloud-controller"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        change_set.of(&NETWORKS_CONFIG) || change_set.of(&SERVICES)
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        if Network::read(cx.store).running == NetworkPlugin::Kuryr {
            return None;
        }
        let enabled_at = *self.enabled_at.get_or_insert(cx.now + RESTART);
        if cx.now < enabled_at {
            return Some(enabled_at);
        }
        let mut waiting = false;
        for service in cx.store.list(&SERVICES) {
            let wanted = service["spec"]["type"] == "LoadBalancer"
                && service["metadata"]["deletionTimestamp"].is_null();
            let mut finalizers =
                service["metadata"]["finalizers"].as_array().cloned().unwrap_or_default();
            let held = finalizers.iter().any(|finalizer| finalizer == FINALIZER);
            let status = if wanted {
                finalizers.extend((!held).then(|| json!(FINALIZER)));
                self.ensure(&service, cx.now)
                    .map(|address| json!({ "ingress": [{ "ip": address }] }))
            } else if held {
                self.delete_balancer(&service);
                finalizers.retain(|finalizer| finalizer != FINALIZER);
                Some(json!({}))
            } else {
                continue;
            };
            waiting |= status.is_none();
            cx.modify(&SERVICES, Some(namespace(&service)), name(&service), |service| {
                if wanted != held {
                    service["metadata"]["finalizers"] = json!(finalizers);
                }
                if let Some(status) = status {
                    service["status"]["loadBalancer"] = status;
                }
            });
        }
        waiting.then(|| cx.now + RETRY)
    }
}

fn balancer_name(service: &Value) -> String {
    format!("kube_service_kubernetes_{}_{}", namespace(service), name(service))
}

fn find(state: &CloudState, kind: CloudKind, attribute: &str, value: &str) -> Option<Value> {
    state.all(kind).find(|object| object[attribute] == value).cloned()
}
