//! What a hosted cluster consists of outside the management cluster: its API's objects and its
//! machines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, Utc};
use parking_lot::{Mutex, MutexGuard};
use windlass_sim_common::api::ApiService;
use windlass_sim_common::disruption::{Cause, Kind};
use windlass_sim_common::faults::Match;
use windlass_sim_common::world::graph::Release;

use crate::ledger::{DestroyedMachine, DestructionCause, HostedLedger, NodeRoll};

/// A hosted cluster's API and machines. Both outlive its control planes.
#[derive(Debug)]
pub(crate) struct Guest {
    pub(crate) api: ApiService,
    name: String,
    ledger: Arc<Mutex<HostedLedger>>,
    inner: Mutex<GuestState>,
}

#[derive(Debug, Default)]
pub(crate) struct GuestState {
    /// By provider id.
    pub(crate) instances: BTreeMap<String, Instance>,
    /// The number of instances ever started.
    pub(crate) started: usize,
    /// Whether the nodes can't reach the API.
    pub(crate) stranded: bool,
    /// Nodes whose kubelets don't report.
    pub(crate) silent: BTreeSet<String>,
    /// By pool, what its machines are rolled to.
    pub(crate) targets: BTreeMap<String, String>,
    /// The user data for which the ignition server has no payload.
    pub(crate) unserved: BTreeSet<String>,
    /// The user data that paused pools use but no longer want, and since when.
    pub(crate) outdated: BTreeMap<String, DateTime<Utc>>,
    /// By hash, the release of each configuration that was offered to nodes in place.
    pub(crate) payloads: BTreeMap<String, Release>,
    pub(crate) kubeconfig: String,
    /// By the name of a workload claim, the uids of the claims that have had its data.
    pub(crate) data_holders: BTreeMap<String, BTreeSet<String>>,
    /// By management cluster, the rights that end with the control plane's namespace.
    pub(crate) namespace_rights: BTreeMap<usize, Vec<Match>>,
    /// The management clusters on which its control plane works.
    sites: BTreeSet<usize>,
    /// The management cluster that its DNS name leads to; `None` for any.
    leads_to: Option<usize>,
}

/// A cloud instance, virtual machine or host.
#[derive(Clone, Debug)]
pub(crate) struct Instance {
    pub(crate) machine: String,
    pub(crate) pool: String,
    pub(crate) node: String,
    pub(crate) release: Release,
    /// The address that it was given for an API without a name.
    pub(crate) api_address: Option<String>,
    /// When its kubelet first starts.
    pub(crate) joins_at: DateTime<Utc>,
    /// The readiness that its Node was last given; `None` before it registered.
    pub(crate) shown_ready: Option<bool>,
    /// When a reboot under way ends.
    pub(crate) back_at: Option<DateTime<Utc>>,
    /// Whether it was rolled since the start, or was started since then.
    pub(crate) is_fresh: bool,
    /// Why its Machine is being deleted.
    pub(crate) cause: Option<DestructionCause>,
}

impl Guest {
    pub(crate) fn new(api: ApiService, name: &str, ledger: Arc<Mutex<HostedLedger>>) -> Self {
        api.set_reachable(false);
        Self { api, name: name.to_owned(), ledger, inner: Mutex::default() }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, GuestState> {
        self.inner.lock()
    }

    /// Whether its API answers clients.
    pub(crate) fn is_up(&self) -> bool {
        let inner = self.lock();
        inner.leads_to.map_or(!inner.sites.is_empty(), |site| inner.sites.contains(&site))
    }

    /// Whether its control plane on this management cluster works.
    pub(crate) fn is_up_on(&self, site: usize) -> bool {
        self.lock().sites.contains(&site)
    }

    /// Returns whether that is a change.
    pub(crate) fn set_up_on(&self, site: usize, up: bool) -> bool {
        let changed =
            if up { self.lock().sites.insert(site) } else { self.lock().sites.remove(&site) };
        self.api.set_reachable(self.is_up());
        changed
    }

    /// Points its DNS name at one management cluster, or at whichever works.
    pub(crate) fn lead_to(&self, site: Option<usize>) {
        self.lock().leads_to = site;
        self.api.set_reachable(self.is_up());
    }

    /// Cuts all nodes off from the API, or reconnects them. Takes effect when controllers wake.
    pub(crate) fn set_stranded(&self, stranded: bool) {
        self.lock().stranded = stranded;
    }

    /// The provider ids of its living machines.
    pub(crate) fn instances(&self) -> Vec<String> {
        self.lock().instances.keys().cloned().collect()
    }

    pub(crate) fn instance(&self, provider_id: &str) -> Option<Instance> {
        self.lock().instances.get(provider_id).cloned()
    }

    pub(crate) fn change(&self, provider_id: &str, change: impl FnOnce(&mut Instance)) {
        if let Some(instance) = self.lock().instances.get_mut(provider_id) {
            change(instance);
        }
    }

    /// Records that a machine's deletion has begun, unless it never was a node.
    pub(crate) fn note_deletion(&self, provider_id: &str, cause: DestructionCause) {
        let joined = self.instance(provider_id).filter(|it| it.shown_ready.is_some());
        let Some(Instance { node, pool, .. }) = &joined else {
            return;
        };
        let cause = match cause {
            DestructionCause::Rollout => {
                Cause::Rollout(self.lock().targets.get(pool).cloned().unwrap_or_default())
            }
            DestructionCause::ScaleDown => Cause::ScaleDown,
            DestructionCause::PoolDeleted => Cause::PoolDeleted,
            DestructionCause::HealthCheck => Cause::HealthCheck,
            DestructionCause::ClusterDeleted => Cause::ClusterDeleted,
            DestructionCause::Client => Cause::Client,
        };
        let store = self.api.store();
        store.note_disruption(Kind::MachineDeletion, node, pool, cause);
    }

    /// Terminates an instance or wipes a host. A cause that was noted earlier prevails.
    pub(crate) fn destroy(&self, provider_id: &str, cause: DestructionCause) {
        self.note_deletion(provider_id, cause);
        let Some(instance) = self.lock().instances.remove(provider_id) else {
            return;
        };
        let cause = instance.cause.unwrap_or(cause);
        if cause == DestructionCause::Rollout && instance.shown_ready.is_some() {
            self.note_roll(&instance);
        }
        let destroyed = DestroyedMachine {
            cluster: self.name.clone(),
            pool: instance.pool,
            machine: instance.machine,
            node: instance.node,
            cause,
            at: self.api.store().clock().now(),
        };
        self.ledger().destroyed.push(destroyed);
    }

    pub(crate) fn note_roll(&self, instance: &Instance) {
        self.ledger().rolls.push(NodeRoll {
            cluster: self.name.clone(),
            pool: instance.pool.clone(),
            node: instance.node.clone(),
            again: instance.is_fresh,
            at: self.api.store().clock().now(),
        });
    }

    fn ledger(&self) -> MutexGuard<'_, HostedLedger> {
        self.ledger.lock()
    }
}
