//! Kuryr's controller: allocates and releases pod ports while Kuryr is the network plugin.
//!
//! After a plugin switch, nothing removes Kuryr's finalizers, so objects that have one remain.

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::controllers::informer::{ChangeSet, PodKey};
use windlass_sim_common::controllers::{Controller, ReconcileContext};
use windlass_sim_common::store::Preconditions;
use windlass_sim_common::store::resources::{INFRASTRUCTURES, KURYRNETWORKS, KURYRPORTS, PODS};
use windlass_sim_common::world::json::{name, namespace, text};
use windlass_sim_common::world::network::{Network, is_connected};
use windlass_sim_common::world::shape::NetworkPlugin;

use crate::cloud::{self, NamespaceNetwork};
use crate::objects::{self, PodPort};
use crate::openstack::{CloudKind, CloudOwner, OpenStack};
use crate::{POD_FINALIZER, Tenant};

pub struct Kuryr {
    openstack: OpenStack,
}

impl Kuryr {
    pub fn new(openstack: OpenStack) -> Self {
        Self { openstack }
    }

    /// Allocates a port for a new pod, up to its namespace's limit, or releases a deleted pod's
    /// port.
    fn on_pod_changed(&self, cx: &ReconcileContext<'_>, key: &PodKey) {
        match cx.informer.pod(key) {
            Some(pod) if pod.terminating => self.release_pod(cx, key, &pod.object),
            Some(pod)
                if !pod.node.is_empty() && is_connected(&pod.object) && !is_kept(&pod.object) =>
            {
                self.connect(cx, key, &pod.object, &pod.node);
            }
            Some(_) => {}
            None => self.forget(cx, key),
        }
    }

    fn release_pod(&self, cx: &ReconcileContext<'_>, key: &PodKey, pod: &Value) {
        if !is_kept(pod) {
            return;
        }
        self.forget(cx, key);
        cx.modify(&PODS, Some(&key.0), &key.1, |pod| {
            if let Some(finalizers) = pod["metadata"]["finalizers"].as_array_mut() {
                finalizers.retain(|finalizer| finalizer != POD_FINALIZER);
            }
        });
    }

    /// Deletes a pod's port from the cluster and the cloud.
    fn forget(&self, cx: &ReconcileContext<'_>, key: &PodKey) {
        let Some(port) = cx.store.get(&KURYRPORTS, Some(&key.0), &key.1) else {
            return;
        };
        let id = text(&port, "/status/vifs/eth0/vif/versioned_object.data/id").to_owned();
        {
            let mut state = self.openstack.lock();
            let trunks: Vec<String> =
                state.all(CloudKind::Trunk).map(|trunk| text(trunk, "/id").to_owned()).collect();
            for trunk in trunks {
                if let Some(subs) = state
                    .get_mut(CloudKind::Trunk, &trunk)
                    .and_then(|trunk| trunk["sub_ports"].as_array_mut())
                {
                    subs.retain(|sub| sub["port_id"] != id);
                }
            }
            state.remove(CloudKind::Port, &id);
        }
        cx.modify(&KURYRPORTS, Some(&key.0), &key.1, |port| {
            port["metadata"]["finalizers"] = json!([]);
        });
        if cx.store.delete(&KURYRPORTS, Some(&key.0), &key.1, &Preconditions::default()).is_err() {
            tracing::debug!(ns = key.0, name = key.1, "a pod's port was already gone");
        }
    }

    fn connect(&self, cx: &ReconcileContext<'_>, key: &PodKey, pod: &Value, node: &str) {
        let ns = key.0.as_str();
        let pod_name = key.1.as_str();
        let Some(network) = cx.store.get(&KURYRNETWORKS, Some(ns), ns) else {
            return;
        };
        let ports = cx.store.list(&KURYRPORTS);
        let has: Vec<&str> =
            ports.iter().filter(|port| namespace(port) == ns).map(|port| name(port)).collect();
        if has.len() >= cx.shared.shape.kuryr.pods_per_namespace.max(1) {
            return;
        }
        let made = network_of(&network);
        let infra = cx.store.get(&INFRASTRUCTURES, None, "cluster");
        let infra = infra
            .map_or(String::new(), |infra| text(&infra, "/status/infrastructureName").to_owned());
        let mut state = self.openstack.lock();
        let Some(trunk) = trunk_of(&state, &infra, node) else {
            return;
        };
        let groups = groups_of(&state, &infra);
        let groups: Vec<&str> = groups.iter().map(String::as_str).collect();
        let used = state
            .all(CloudKind::Port)
            .filter(|port| port["network_id"] == made.network.as_str())
            .count();
        let address = cloud::address(&made, 200 + used);
        let tags = vec![format!("openshiftClusterID={infra}")];
        let mut tenant =
            Tenant { state: &mut state, infra, owner: CloudOwner::Kuryr, tags, at: cx.now };
        let port = cloud::pod_port(&mut tenant, &made, pod_name, &address, &trunk, &groups);
        drop(state);
        let uid = text(pod, "/metadata/uid");
        let of = PodPort { ns, pod: pod_name, uid, node, port: &port, address: &address };
        cx.create(&KURYRPORTS, objects::port(&of, &made));
        cx.modify(&PODS, Some(ns), pod_name, |pod| {
            pod["metadata"]["finalizers"] = json!([POD_FINALIZER]);
        });
    }
}

impl Controller for Kuryr {
    fn name(&self) -> &'static str {
        "kuryr"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        !change_set.pods.is_empty()
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        if Network::read(cx.store).running == NetworkPlugin::Kuryr {
            for key in &cx.change_set.pods {
                self.on_pod_changed(cx, key);
            }
        }
        None
    }
}

fn is_kept(pod: &Value) -> bool {
    pod["metadata"]["finalizers"]
        .as_array()
        .is_some_and(|all| all.iter().any(|f| f == POD_FINALIZER))
}

fn network_of(network: &Value) -> NamespaceNetwork {
    let cidr = text(network, "/status/subnetCIDR").to_owned();
    NamespaceNetwork {
        network: text(network, "/status/netId").to_owned(),
        subnet: text(network, "/status/subnetId").to_owned(),
        index: cloud::index_of(&cidr),
        cidr,
    }
}

fn trunk_of(state: &crate::openstack::CloudState, infra: &str, node: &str) -> Option<String> {
    let wanted = format!("{infra}-{node}-trunk");
    state
        .all(CloudKind::Trunk)
        .find(|trunk| trunk["name"] == wanted.as_str())
        .map(|trunk| text(trunk, "/id").to_owned())
}

fn groups_of(state: &crate::openstack::CloudState, infra: &str) -> Vec<String> {
    let wanted = format!("{infra}-kuryr-pods-security-group");
    let groups =
        state.all(CloudKind::SecurityGroup).filter(|group| group["name"] == wanted.as_str());
    groups.map(|group| text(group, "/id").to_owned()).collect()
}
