//! Rights that a client has only by a Role in a control plane's namespace, and that go with it.

use windlass_sim_common::api::ApiService;
use windlass_sim_common::faults::Match;
use windlass_sim_common::store::resources::NAMESPACES;

use crate::context::is_deleting;
use crate::state::{ClusterKey, HostedState};

pub(crate) fn grant(state: &HostedState, key: &ClusterKey, rights: &[Match]) {
    for (index, site) in state.sites.iter().enumerate() {
        forbid(site, "", rights);
        let mut guest = state.guests[key].lock();
        let held = guest.namespace_rights.entry(index).or_default();
        held.extend_from_slice(rights);
        drop(guest);
        expire(state, index, key);
    }
}

/// Ends the rights if the namespace is gone. A new one of the same name does not have the Role.
pub(crate) fn expire(state: &HostedState, index: usize, key: &ClusterKey) {
    let site = &state.sites[index];
    let ns = key.control_plane();
    let found = site.store().get(&NAMESPACES, None, &ns);
    if found.is_none_or(|found| is_deleting(&found)) {
        let rights = state.guests[key].lock().namespace_rights.remove(&index);
        forbid(site, &ns, &rights.unwrap_or_default());
    }
}

/// An empty `ns` stands for requests across all namespaces.
fn forbid(site: &ApiService, ns: &str, rights: &[Match]) {
    site.faults()
        .deny(rights.iter().map(|right| Match { namespace: Some(ns.to_owned()), ..right.clone() }));
}
