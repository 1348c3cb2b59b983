//! A Kube-OVN cluster: the objects, the controllers, and OVN's databases in the pods of
//! ovn-central, modelled or real.
//!
//! Seam: the common controllers call it through [`windlass_sim_common::seams::OvnCentral`].

pub mod backend;
mod check;
mod commands;
mod containers;
mod controller;
mod database;
mod disks;
mod handle;
mod log_file;
mod model;
mod objects;
pub mod real;
mod script;

use std::net::Ipv4Addr;
use std::sync::Arc;

use windlass_sim_common::store::resources::PODS;
use windlass_sim_common::store::{ApiError, Store};
use windlass_sim_common::world::json::{label, name};
use windlass_sim_common::world::ovn_central::CENTRAL;
use windlass_sim_common::world::shape::ClusterShape;
use windlass_sim_common::world::workloads::mark_ready;

use disks::Disks;

pub use backend::{Backend, Database, Dialed, Health, Member};
pub use containers::Kick;
pub(crate) use containers::OvnContainers;
pub use controller::CentralController;
pub use handle::KubeOvn;
pub use model::Modelled;
pub use objects::{KUBELET, drafts};
pub use windlass_sim_common::world::shape::ovn_central::{
    InstallerShape, KubeOvnShape, MemberSelection, VERSION,
};

/// The address of the removed node.
const GHOST: Ipv4Addr = Ipv4Addr::new(172, 18, 255, 250);

/// Installs the databases for a stored cluster, using this backend or a model of established
/// servers.
pub fn install(
    store: &Store,
    shape: &ClusterShape,
    kube_ovn: &KubeOvnShape,
    backend: Option<Arc<dyn Backend>>,
) -> Result<(Arc<OvnContainers>, KubeOvn), ApiError> {
    let disks = Disks::new(kube_ovn).map_err(|error| {
        ApiError::new(500, "InternalError", format!("can't create disks for the nodes: {error}"))
    })?;
    let disks = Arc::new(disks);
    let (backend, model) = if let Some(backend) = backend {
        let is_central = |pod: &&Arc<serde_json::Value>| label(pod, "app") == Some(CENTRAL);
        for pod in store.list(&PODS).iter().filter(is_central) {
            let now = store.clock().now();
            store.modify(&PODS, Some(&kube_ovn.namespace), name(pod), |pod| {
                mark_ready(pod, false, now);
            })?;
        }
        (backend, None)
    } else {
        let model = Modelled::new(store.clock().clone(), shape.seed);
        model.found(&members(store, shape, kube_ovn, &disks), kube_ovn.ghost.then_some(GHOST));
        let members = kube_ovn.member_nodes(shape).len();
        for (node, address) in kube_ovn.nodes(shape).into_iter().skip(members) {
            model.close_raft_ports(&node, kube_ovn.closed_raft_ports);
            if kube_ovn.stale_files
                && let Some(directory) = disks.on_host(&node, &kube_ovn.directory)
            {
                model.leave_files(&directory, address);
            }
        }
        (Arc::new(model.clone()) as Arc<dyn Backend>, Some(model))
    };
    let containers = Arc::new(OvnContainers::new(
        Arc::clone(&backend),
        Arc::clone(&disks),
        store.clock().clone(),
    ));
    let founders = kube_ovn.member_nodes(shape).into_iter().map(|(node, _)| node).collect();
    let shape = Arc::new(kube_ovn.clone());
    let handle = KubeOvn {
        store: store.clone(),
        shape,
        founders,
        backend,
        model,
        disks,
        containers: Arc::clone(&containers),
    };
    Ok((containers, handle))
}

/// The initial members.
fn members(
    store: &Store,
    shape: &ClusterShape,
    kube_ovn: &KubeOvnShape,
    disks: &Disks,
) -> Vec<Member> {
    let pods = store.list(&PODS);
    let nodes = kube_ovn.member_nodes(shape);
    let node_ips: Vec<_> = nodes.iter().map(|(_, address)| *address).collect();
    let members = nodes.iter().filter_map(|(node, address)| {
        let pod = pods
            .iter()
            .find(|p| label(p, "app") == Some(CENTRAL) && p["spec"]["nodeName"] == **node)?;
        Some(Member {
            pod: name(pod).to_owned(),
            node: node.clone(),
            address: *address,
            node_ips: node_ips.clone(),
            directory: disks.on_host(node, &kube_ovn.directory)?,
            version: kube_ovn.version.clone(),
        })
    });
    members.collect()
}
