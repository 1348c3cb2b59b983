//! The handle on the cloud that tests and the cluster's own controllers hold.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::account::SimAccount;
use super::protocol::CloudApi;
use super::state::{CloudKind, CloudObject, CloudRecord, CloudState, Transition};
use crate::clock::SimClock;
use crate::machine_daemon::Units;

/// The cloud under the cluster; clones are the same one.
#[derive(Clone)]
pub struct OpenStack {
    pub(super) state: Arc<Mutex<CloudState>>,
    pub(super) clock: SimClock,
    /// The machines that the servers are.
    pub(super) machines: Arc<Units>,
    pub(super) faults: Arc<Mutex<CloudFaults>>,
}

impl fmt::Debug for OpenStack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OpenStack")
    }
}

/// What goes wrong between clients and services.
#[derive(Debug, Default)]
pub(super) struct CloudFaults {
    /// Which mutating calls, counted from 1, lose their answer.
    pub(super) lost: Vec<usize>,
    /// Mutating calls so far.
    pub(super) calls: usize,
    /// When which services are out of service; all, if none is named.
    pub(super) away: Vec<(Option<CloudApi>, DateTime<Utc>, DateTime<Utc>)>,
}

impl OpenStack {
    pub(crate) fn new(state: CloudState, clock: SimClock, machines: Arc<Units>) -> Self {
        Self { state: Arc::new(Mutex::new(state)), clock, machines, faults: Arc::default() }
    }

    /// The state, with everything in it that is due.
    pub(crate) fn lock(&self) -> MutexGuard<'_, CloudState> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.settle(self.clock.now());
        state.settle_servers(self.clock.now());
        state
    }

    /// The credentials that are let in.
    pub fn account(&self) -> SimAccount {
        self.lock().account.clone()
    }

    /// Every request that changed something or tried to, in order.
    pub fn audit(&self) -> Vec<CloudRecord> {
        self.lock().audit.clone()
    }

    /// Every object, with whose it is.
    pub fn objects(&self) -> Vec<CloudObject> {
        self.lock().objects()
    }

    /// Lets the `nth` mutating request (the first is 1) be carried out and its answer be lost.
    pub fn lose_reply(&self, nth: usize) {
        self.faults().lost.push(nth);
    }

    /// Lets all services answer 503 from now on, for so long.
    pub fn be_unavailable(&self, minutes: i64) {
        let now = self.clock.now();
        self.faults().away.push((None, now, now + TimeDelta::minutes(minutes)));
    }

    /// Changes an object past the services, as if somebody had done it long ago.
    pub fn change(&self, kind: CloudKind, id: &str, change: impl FnOnce(&mut Value)) {
        if let Some(object) = self.lock().get_mut(kind, id) {
            change(object);
        }
    }

    /// Keeps a load balancer in PENDING_UPDATE for so long.
    pub fn hold_load_balancer(&self, id: &str, time: Duration) {
        let until = self.clock.now() + TimeDelta::from_std(time).unwrap_or(TimeDelta::MAX);
        let mut state = self.lock();
        if let Some(balancer) = state.get_mut(CloudKind::LoadBalancer, id) {
            balancer["provisioning_status"] = json!("PENDING_UPDATE");
            state.transitions.insert(id.to_owned(), Transition::active(until));
        }
    }

    /// Puts a load balancer into a provisioning status, in which it stays; `DELETED` takes it away.
    pub fn set_load_balancer(&self, id: &str, status: &str) {
        let mut state = self.lock();
        state.transitions.remove(id);
        if status == "DELETED" {
            state.drop_load_balancer(id);
        } else if let Some(balancer) = state.get_mut(CloudKind::LoadBalancer, id) {
            balancer["provisioning_status"] = json!(status);
        }
    }

    /// Lets the next deletion of a load balancer end in ERROR.
    pub fn fail_deletion(&self, id: &str) {
        self.lock().stubborn.insert(id.to_owned());
    }

    /// Lets a load balancer go while it is read for the first time after its deletion was asked for.
    pub fn go_while_read(&self, id: &str) {
        self.lock().fleeting.insert(id.to_owned());
    }

    pub(super) fn faults(&self) -> MutexGuard<'_, CloudFaults> {
        self.faults.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
