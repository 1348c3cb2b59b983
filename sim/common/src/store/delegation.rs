//! Leaves evictions and the pods of replica sets to a real control plane that mirrors the store.

use std::collections::BTreeSet;

use super::Store;

impl Store {
    /// From now on replica sets neither create nor delete pods, and drains only ask for evictions.
    pub fn delegate_pods(&self) {
        self.lock().wanted_evictions.get_or_insert_default();
    }

    /// The namespace and name of each pod that a drain has asked to evict since the last call.
    pub fn take_evictions(&self) -> BTreeSet<(String, String)> {
        let mut state = self.lock();
        let wanted = state.wanted_evictions.as_mut();
        wanted.map_or_default(std::mem::take)
    }

    pub(crate) fn delegates_pods(&self) -> bool {
        self.lock().wanted_evictions.is_some()
    }

    /// Returns false if the simulator decides about evictions itself.
    pub fn delegate_eviction(&self, pod: &(String, String)) -> bool {
        let mut state = self.lock();
        let wanted = state.wanted_evictions.as_mut();
        wanted.map(|wanted| wanted.insert(pod.clone())).is_some()
    }
}
