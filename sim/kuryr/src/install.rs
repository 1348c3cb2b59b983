//! Populates the cloud with a cluster and its neighbours at startup.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::machine_daemon::Units;
use windlass_sim_common::store::resources::{
    INFRASTRUCTURES, KURYRLOADBALANCERS, KURYRNETWORKPOLICIES, KURYRNETWORKS, KURYRPORTS, MACHINES,
    NAMESPACES, NETWORKPOLICIES, NODES, PODS, SERVICES,
};
use windlass_sim_common::store::{ApiError, ResourceType, Store};
use windlass_sim_common::world::CLUSTER_AGE;
use windlass_sim_common::world::json::{name, namespace, text};
use windlass_sim_common::world::network::is_connected;
use windlass_sim_common::world::nodes::address_of;
use windlass_sim_common::world::shape::kuryr::KuryrShape;
use windlass_sim_common::world::shape::{ClusterShape, NetworkPlugin};

use crate::cloud::{self, Base};
use crate::machine_network::{self, MachineNetwork};
use crate::objects::{self, PodPort, ServiceBalancer};
use crate::openstack::objects::Device;
use crate::openstack::{CloudOwner, CloudState, OpenStack};
use crate::tenant::Tenant;
use crate::{POD_FINALIZER, POLICY_FINALIZER, SERVICE_FINALIZER};

/// The namespace of Kuryr's own pods.
const KURYR: &str = "openshift-kuryr";

/// Builds the cloud for the stored cluster and its neighbours, plus Kuryr's objects if the cluster
/// uses it.
pub fn install(
    store: &Store,
    shape: &ClusterShape,
    machines: Arc<Units>,
) -> Result<OpenStack, ApiError> {
    let mut state = CloudState::new(shape.seed);
    let at = store.clock().now() - CLUSTER_AGE;
    let infra = store.get(&INFRASTRUCTURES, None, "cluster");
    let infra =
        infra.map_or(String::new(), |infra| text(&infra, "/status/infrastructureName").to_owned());
    let nodes: Vec<(String, String)> = store
        .list(&NODES)
        .iter()
        .map(|node| (name(node).to_owned(), address_of(node).to_owned()))
        .collect();
    let tags = vec![format!("openshiftClusterID={infra}")];
    let mut tenant = Tenant { state: &mut state, infra, owner: CloudOwner::Cluster, tags, at };
    let has_kuryr = shape.network == NetworkPlugin::Kuryr;
    let machine_network = machine_network::provision(&mut tenant, &nodes, shape.kuryr);
    set_provider_ids(store, &machine_network)?;
    if has_kuryr {
        KuryrInstaller {
            store,
            tenant: tenant.of(CloudOwner::Kuryr),
            machine_network: &machine_network,
            shape,
            applications: 0,
        }
        .provision()?;
    }
    neighbours(&mut state, at);
    Ok(OpenStack::new(state, store.clock().clone(), machines))
}

/// Writes the server ids to nodes and machines.
fn set_provider_ids(store: &Store, machine_network: &MachineNetwork) -> Result<(), ApiError> {
    for (node, server) in &machine_network.servers {
        let provider = json!(format!("openstack:///{server}"));
        store.modify(&NODES, None, node, |node| {
            node["spec"]["providerID"] = provider.clone();
        })?;
    }
    for machine in store.list(&MACHINES) {
        let Some(server) = machine_network.servers.get(text(&machine, "/status/nodeRef/name"))
        else {
            continue;
        };
        let provider = json!(format!("openstack:///{server}"));
        store.modify(&MACHINES, Some(namespace(&machine)), name(&machine), |m| {
            m["spec"]["providerID"] = provider;
        })?;
    }
    Ok(())
}

/// Creates Kuryr's objects for the stored cluster.
struct KuryrInstaller<'a> {
    store: &'a Store,
    tenant: Tenant<'a>,
    machine_network: &'a MachineNetwork,
    shape: &'a ClusterShape,
    /// Application namespaces set up so far.
    applications: usize,
}

/// How a service is reached from outside.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Exposure {
    Internal,
    /// By a floating IP that Kuryr allocates.
    Allocated,
    /// By a user's floating IP, which the service names.
    Fixed,
}

impl KuryrInstaller<'_> {
    fn provision(mut self) -> Result<(), ApiError> {
        let base = cloud::base(&mut self.tenant, self.machine_network);
        let mut by_namespace: BTreeMap<String, Vec<Arc<Value>>> = BTreeMap::new();
        for pod in self.store.list(&PODS).into_iter().filter(|pod| is_connected(pod)) {
            by_namespace.entry(namespace(&pod).to_owned()).or_default().push(pod);
        }
        for (index, (ns, pods)) in by_namespace.iter().enumerate() {
            self.namespace(&base, ns, index, pods)?;
        }
        self.create(&SERVICES, gateway_service())
    }

    fn namespace(
        &mut self,
        base: &Base,
        ns: &str,
        index: usize,
        pods: &[Arc<Value>],
    ) -> Result<(), ApiError> {
        let project = self.tenant.state.project().to_owned();
        let object = self.store.get(&NAMESPACES, None, ns).filter(|_| !self.shape.kuryr.old_names);
        let uid = object.as_deref().map(|object| text(object, "/metadata/uid"));
        let network = cloud::namespace(&mut self.tenant, base, ns, uid, index);
        let is_application = !ns.starts_with("openshift-");
        if !(is_application && self.applications == 0 && self.shape.kuryr.forgotten_network) {
            self.create(&KURYRNETWORKS, objects::network(ns, &project, &base.router.id, &network))?;
        }
        let policy =
            if is_application && index.is_multiple_of(2) { Some(self.policy(ns)?) } else { None };
        let groups: Vec<&str> =
            [Some(base.group.as_str()), policy.as_deref()].into_iter().flatten().collect();
        for (nth, pod) in pods.iter().take(self.shape.kuryr.pods_per_namespace.max(1)).enumerate() {
            let node = text(pod, "/spec/nodeName");
            let Some(trunk) = self.machine_network.trunks.get(node) else {
                continue;
            };
            let address = cloud::address(&network, nth + 1);
            let port =
                cloud::pod_port(&mut self.tenant, &network, name(pod), &address, trunk, &groups);
            let uid = text(pod, "/metadata/uid");
            let address = address.as_str();
            let of = PodPort { ns, pod: name(pod), uid, node, port: &port, address };
            self.create(&KURYRPORTS, objects::port(&of, &network))?;
            self.keep(&PODS, ns, name(pod), POD_FINALIZER)?;
        }
        self.spare_port(base, &network, pods);
        if is_application {
            self.application(base, ns, index)?;
        }
        Ok(())
    }

    /// Preallocates a port for future pods.
    fn spare_port(&mut self, base: &Base, network: &cloud::NamespaceNetwork, pods: &[Arc<Value>]) {
        if let Some(trunk) = pods
            .first()
            .and_then(|pod| self.machine_network.trunks.get(text(pod, "/spec/nodeName")))
        {
            let spare = ("kuryr-pool-port", cloud::address(network, 200));
            cloud::pod_port(&mut self.tenant, network, spare.0, &spare.1, trunk, &[&base.group]);
        }
    }

    /// Creates the services of an application namespace.
    fn application(&mut self, base: &Base, ns: &str, index: usize) -> Result<(), ApiError> {
        let exposure = if self.applications.is_multiple_of(3) {
            Exposure::Allocated
        } else {
            Exposure::Internal
        };
        self.service(
            base,
            ns,
            "web",
            &format!("172.30.{}.{}", 10 + index / 250, 1 + index % 250),
            exposure,
        )?;
        if self.applications == 0 && self.shape.kuryr.fixed_address {
            self.service(base, ns, "fixed", "172.30.9.1", Exposure::Fixed)?;
        }
        self.applications += 1;
        Ok(())
    }

    /// Creates a network policy and its security group; returns the group's id.
    fn policy(&mut self, ns: &str) -> Result<String, ApiError> {
        let policy = "allow-same-namespace";
        let group = cloud::policy_group(&mut self.tenant, &format!("{ns}/{policy}"));
        let spec = json!({
            "podSelector": {},
            "policyTypes": ["Ingress"],
            "ingress": [{ "from": [{ "podSelector": {} }] }],
        });
        self.create(
            &NETWORKPOLICIES,
            json!({ "metadata": { "name": policy, "namespace": ns }, "spec": spec }),
        )?;
        self.keep(&NETWORKPOLICIES, ns, policy, POLICY_FINALIZER)?;
        self.create(&KURYRNETWORKPOLICIES, objects::policy(ns, policy, &group))?;
        Ok(group)
    }

    fn service(
        &mut self,
        base: &Base,
        ns: &str,
        service: &str,
        address: &str,
        exposure: Exposure,
    ) -> Result<(), ApiError> {
        let kind = if exposure == Exposure::Internal { "ClusterIP" } else { "LoadBalancer" };
        let (balancer, port) = self.tenant.balancer(
            &format!("{ns}/{service}"),
            &base.service_network,
            &base.service_subnet,
            address,
        );
        if self.shape.kuryr.stubborn_balancer && self.tenant.state.stubborn.is_empty() {
            self.tenant.state.stubborn.insert(balancer.clone());
        }
        let mut object = service_object(ns, service, kind, address);
        object["spec"]["selector"] = json!({ "app": service });
        let project = self.tenant.state.project().to_owned();
        let balancer = balancer.as_str();
        let port = port.as_str();
        let subnet = base.service_subnet.as_str();
        let of = ServiceBalancer {
            ns,
            service,
            kind,
            project: &project,
            balancer,
            port,
            subnet,
            address,
        };
        let mut record = objects::balancer(&of);
        let floating = match exposure {
            Exposure::Internal => None,
            Exposure::Allocated => Some((self.tenant.floating_ip("kuryr_lb", port), "pool")),
            Exposure::Fixed => {
                Some((self.tenant.of(CloudOwner::Person).untagged().floating_ip("", port), "user"))
            }
        };
        if let Some(((id, external), method)) = floating {
            object["status"]["loadBalancer"]["ingress"] = json!([{ "ip": external }]);
            record["status"]["service_pub_ip_info"] =
                json!({ "ip_id": id, "ip_addr": external, "alloc_method": method });
            if exposure == Exposure::Fixed {
                object["spec"]["loadBalancerIP"] = json!(external);
                record["spec"]["lb_ip"] = json!(external);
            }
        }
        self.create(&SERVICES, object)?;
        self.keep(&SERVICES, ns, service, SERVICE_FINALIZER)?;
        self.create(&KURYRLOADBALANCERS, record)
    }

    /// Stores an object backdated to the cluster's creation.
    fn create(&self, r: &ResourceType, object: Value) -> Result<(), ApiError> {
        let ns = namespace(&object).to_owned();
        if self.store.get(&NAMESPACES, None, &ns).is_none() {
            let meta = json!({ "name": ns });
            let status = json!({ "phase": "Active" });
            self.store.create(
                &NAMESPACES,
                json!({
                    "metadata": meta,
                    "spec": { "finalizers": ["kubernetes"] },
                    "status": status,
                }),
            )?;
        }
        let stored = self.store.create(r, object)?;
        self.store
            .modify(r, Some(&ns), name(&stored), |o| {
                o["metadata"]["creationTimestamp"] = json!(rfc3339(self.tenant.at));
            })
            .map(drop)
    }

    fn keep(
        &self,
        r: &ResourceType,
        ns: &str,
        name: &str,
        finalizer: &str,
    ) -> Result<(), ApiError> {
        self.store
            .modify(r, Some(ns), name, |object| {
                object["metadata"]["finalizers"] = json!([finalizer]);
            })
            .map(drop)
    }
}

fn service_object(ns: &str, name: &str, kind: &str, address: &str) -> Value {
    let ports = json!([{ "name": "http", "port": 80, "protocol": "TCP", "targetPort": 8080 }]);
    json!({
        "metadata": { "name": name, "namespace": ns },
        "status": { "loadBalancer": {} },
        "spec": {
            "type": kind,
            "clusterIP": address,
            "clusterIPs": [address],
            "ports": ports,
            "sessionAffinity": "None",
        },
    })
}

/// Reserves the service gateway's address so that no service gets it.
fn gateway_service() -> Value {
    service_object(KURYR, "service-subnet-gateway-ip", "ClusterIP", "172.30.255.254")
}

/// Creates another Kuryr cluster and some user-owned resources.
fn neighbours(state: &mut CloudState, at: DateTime<Utc>) {
    let infra = "quayside-x7k2p".to_owned();
    let tags = vec![format!("openshiftClusterID={infra}")];
    let mut tenant = Tenant { state, infra, owner: CloudOwner::OtherCluster, tags, at };
    let nodes =
        ["master-0", "worker-0", "worker-1"].map(|node| (node.to_owned(), "10.0.64.7".to_owned()));
    let machine_network = machine_network::provision(
        &mut tenant,
        &nodes,
        KuryrShape { own_router: true, ..KuryrShape::default() },
    );
    let base = cloud::base(&mut tenant, &machine_network);
    for (index, ns) in ["shop-0", "shop-1"].into_iter().enumerate() {
        let uid = tenant.state.id();
        let network = cloud::namespace(&mut tenant, &base, ns, Some(&uid), index);
        let policy = cloud::policy_group(&mut tenant, &format!("{ns}/allow-same-namespace"));
        for (nth, trunk) in machine_network.trunks.values().enumerate() {
            let address = cloud::address(&network, nth + 1);
            cloud::pod_port(
                &mut tenant,
                &network,
                &format!("web-{nth}"),
                &address,
                trunk,
                &[&base.group, &policy],
            );
        }
        let address = format!("172.30.10.{}", index + 1);
        let (_, port) = tenant.balancer(
            &format!("{ns}/web"),
            &base.service_network,
            &base.service_subnet,
            &address,
        );
        tenant.floating_ip("kuryr_lb", &port);
    }
    user_resources(state, at);
}

/// Creates resources that belong to no cluster.
fn user_resources(state: &mut CloudState, at: DateTime<Utc>) {
    let mut person =
        Tenant { state, infra: String::new(), owner: CloudOwner::Person, tags: vec![], at };
    let router = person.router("lab-router", "", false);
    let (network, subnet) = person.network(
        ["lab".to_owned(), "lab-subnet".to_owned()],
        "192.168.24.0/24",
        "192.168.24.1",
        None,
    );
    person.interface(&router, &network, &subnet, ["192.168.24.1", "192.168.24.2"]);
    let group = person.security_group("lab-ssh", "Kuryr-Kubernetes Network Policy experiments");
    let server = person.server("lab-vm", "", "192.168.24.10");
    let device = Device { id: &server, owner: "compute:nova" };
    person.port("lab-vm", &network, &subnet, "192.168.24.10", &device, &[&group]);
    person.balancer("lab-lb", &network, &subnet, "192.168.24.20");
}
