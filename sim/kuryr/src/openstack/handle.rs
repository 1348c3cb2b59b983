//! The cloud handle used by tests and the cluster's controllers.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use windlass_sim_common::clock::SimClock;
use windlass_sim_common::machine_daemon::Units;

use super::account::Account;
use super::protocol::CloudApi;
use super::state::{CloudKind, CloudObject, CloudRecord, CloudState, Transition};

/// The cluster's cloud; clones share state.
#[derive(Clone)]
pub struct OpenStack {
    pub(super) state: Arc<Mutex<CloudState>>,
    pub(super) clock: SimClock,
    /// The machines backing the servers.
    pub(super) machines: Arc<Units>,
    pub(super) faults: Arc<Mutex<CloudFaults>>,
}

impl fmt::Debug for OpenStack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OpenStack")
    }
}

/// Faults between clients and services.
#[derive(Debug, Default)]
pub(super) struct CloudFaults {
    /// The mutating calls, counted from 1, whose response is lost.
    pub(super) lost: Vec<usize>,
    /// Mutating calls so far.
    pub(super) calls: usize,
    /// Outage windows by service; `None` means all services.
    pub(super) away: Vec<(Option<CloudApi>, DateTime<Utc>, DateTime<Utc>)>,
}

impl OpenStack {
    pub(crate) fn new(state: CloudState, clock: SimClock, machines: Arc<Units>) -> Self {
        Self { state: Arc::new(Mutex::new(state)), clock, machines, faults: Arc::default() }
    }

    /// The state, with all due transitions applied.
    pub fn lock(&self) -> MutexGuard<'_, CloudState> {
        let mut state = self.state.lock();
        state.settle(self.clock.now());
        state.settle_servers(self.clock.now());
        state
    }

    /// The valid credentials.
    pub fn account(&self) -> Account {
        self.lock().account.clone()
    }

    /// Every request that changed something or tried to, in order.
    pub fn audit(&self) -> Vec<CloudRecord> {
        self.lock().audit.clone()
    }

    /// Every object, with its owner.
    pub fn objects(&self) -> Vec<CloudObject> {
        self.lock().objects()
    }

    /// Executes the `nth` mutating request (from 1) but drops its response.
    pub fn lose_reply(&self, nth: usize) {
        self.faults().lost.push(nth);
    }

    /// Makes all services return 503 for the next `minutes`.
    pub fn be_unavailable(&self, minutes: i64) {
        let now = self.clock.now();
        self.faults().away.push((None, now, now + TimeDelta::minutes(minutes)));
    }

    /// Changes an object directly, bypassing the services, as if it had happened long ago.
    pub fn change(&self, kind: CloudKind, id: &str, change: impl FnOnce(&mut Value)) {
        if let Some(object) = self.lock().get_mut(kind, id) {
            change(object);
        }
    }

    /// Keeps a load balancer in PENDING_UPDATE for `time`.
    pub fn hold_load_balancer(&self, id: &str, time: Duration) {
        let until = self.clock.now() + TimeDelta::from_std(time).unwrap_or(TimeDelta::MAX);
        let mut state = self.lock();
        if let Some(balancer) = state.get_mut(CloudKind::LoadBalancer, id) {
            balancer["provisioning_status"] = json!("PENDING_UPDATE");
            state.transitions.insert(id.to_owned(), Transition::active(until));
        }
    }

    /// Pins a load balancer's provisioning status; `DELETED` removes it.
    pub fn set_load_balancer(&self, id: &str, status: &str) {
        let mut state = self.lock();
        state.transitions.remove(id);
        if status == "DELETED" {
            state.drop_load_balancer(id);
        } else if let Some(balancer) = state.get_mut(CloudKind::LoadBalancer, id) {
            balancer["provisioning_status"] = json!(status);
        }
    }

    /// Makes a load balancer's next deletion end in ERROR.
    pub fn fail_deletion(&self, id: &str) {
        self.lock().stubborn.insert(id.to_owned());
    }

    /// Makes a load balancer vanish during the first read after its delete request.
    pub fn go_while_read(&self, id: &str) {
        self.lock().fleeting.insert(id.to_owned());
    }

    pub(super) fn faults(&self) -> MutexGuard<'_, CloudFaults> {
        self.faults.lock()
    }
}
