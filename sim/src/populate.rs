//! Fills a store with the common objects and those of each subject.

use windlass_sim_common::store::{ApiError, Store};
use windlass_sim_common::world::graph::UpdateGraph;
use windlass_sim_common::world::shape::ClusterShape;
use windlass_sim_common::world::{
    BuildContext, databases, openshift, pools, store_drafts, virtual_machines,
};

/// Stores every object of a cluster of this shape.
pub(crate) fn populate(
    store: &Store,
    shape: &ClusterShape,
    graph: &UpdateGraph,
) -> Result<(), ApiError> {
    let now = store.clock().now();
    let mut plan = BuildContext::new(shape, graph, now);
    let drafts = match &shape.kube_ovn {
        Some(kube_ovn) => windlass_sim_ovn_central::drafts(&mut plan, kube_ovn),
        None => openshift(&mut plan),
    };
    if shape.kube_ovn.is_none() {
        pools::offer_pinned_images(store, &plan.release);
    }
    store_drafts(store, drafts, now)?;
    if let Some(copied) = &shape.copied {
        copied.lay_over(store)?;
        return windlass_sim_operators::install(store, shape);
    }
    windlass_sim_operators::install(store, shape)?;
    if shape.egress {
        windlass_sim_network::install_egress(store, shape.network, shape.platform)?;
    }
    virtual_machines::install(store, shape)?;
    databases::install(store, shape)
}
