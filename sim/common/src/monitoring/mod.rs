//! The cluster's monitoring stack: what Thanos Querier and Alertmanager know.

mod matcher;
mod silences;

use std::sync::Arc;

use chrono::{DateTime, Utc};
use parking_lot::{Mutex, MutexGuard};
use serde_json::Value;

use crate::rng::Rng;
use crate::scenario::{FaultLog, FaultSpan, MonitoringFailure, WorldFault};
use crate::store::Store;
use crate::world::alerts::{self, Alert};
use crate::world::graph::UpdateGraph;
use crate::world::shape::{AlertShape, ClusterShape};
pub use matcher::Matcher;
pub use silences::Silence;
pub(crate) use silences::{Alertmanager, SilenceError};

/// The end of every ServiceAccount token, so that a test can search for leaked ones.
pub const TOKEN_MARK: &str = "c2ltdWxhdGVkLXNpZ25hdHVyZQ";

#[derive(Debug)]
pub struct Monitoring {
    store: Store,
    scripted: Vec<AlertShape>,
    graph: Arc<Mutex<UpdateGraph>>,
    faults: FaultLog,
    state: Mutex<MonitoringState>,
}

#[derive(Debug)]
pub struct MonitoringState {
    /// The token that the API under `/prometheus` requires, if any.
    pub probe_token: Option<String>,
    /// The alerts on objects that have fired and are over.
    pub(crate) resolved: Vec<Alert>,
    pub(crate) alertmanager: Alertmanager,
    pub(crate) replies_to_lose: u32,
}

impl Monitoring {
    pub fn new(
        store: Store,
        shape: &ClusterShape,
        graph: Arc<Mutex<UpdateGraph>>,
        faults: FaultLog,
    ) -> Self {
        let state = MonitoringState {
            probe_token: None,
            resolved: vec![],
            alertmanager: Alertmanager::new(Rng::new(shape.seed).fork("silences")),
            replies_to_lose: 0,
        };
        Self { store, scripted: shape.alerts.clone(), graph, faults, state: Mutex::new(state) }
    }

    /// Every silence that ever existed, oldest first.
    pub fn silences(&self) -> Vec<Silence> {
        self.state().alertmanager.all.clone()
    }

    /// The silences that were active at a time.
    pub fn silences_at(&self, at: DateTime<Utc>) -> Vec<Silence> {
        let mut all = self.silences();
        all.retain(|silence| silence.is_active_at(at));
        all
    }

    /// The next `count` writes to Alertmanager take effect, and then their connections break.
    pub fn lose_replies(&self, count: u32) {
        self.state().replies_to_lose = count;
    }

    pub fn state(&self) -> MutexGuard<'_, MonitoringState> {
        let mut state = self.state.lock();
        let restarts = self.spans(MonitoringFailure::AlertmanagerRestarts);
        let mut restarts: Vec<_> = restarts.map(|span| span.from).collect();
        restarts.sort_unstable();
        state.alertmanager.follow_restarts(&restarts);
        state
    }

    pub(crate) fn fails(&self, how: MonitoringFailure) -> bool {
        self.spans(how).any(|span| span.to.is_none())
    }

    fn spans(&self, wanted: MonitoringFailure) -> impl Iterator<Item = FaultSpan> + use<> {
        self.faults.spans().into_iter().filter(move |span| {
            matches!(span.fault, WorldFault::MonitoringFails { how, .. } if how == wanted)
        })
    }

    /// Every alert that is pending or firing, as `/api/v1/alerts` lists it.
    pub(crate) fn active(&self) -> Vec<Value> {
        let now = self.store.clock().now();
        // A Prometheus that has started again counts every rule's wait from then.
        let started = self.spans(MonitoringFailure::NoAlerts);
        let started = started.filter_map(|span| span.to).max();
        let all = self.alerts().into_iter();
        all.filter(|alert| alert.is_active(now)).map(|alert| alert.to_value(started, now)).collect()
    }

    /// The labels of the alerts that have fired since a time.
    pub(crate) fn fired_since(&self, from: DateTime<Utc>) -> Vec<Value> {
        let now = self.store.clock().now();
        let mut all = self.alerts();
        all.extend(self.state().resolved.iter().cloned());
        let mut found = vec![];
        for alert in all.iter().filter(|alert| alert.fired_between(from, now)) {
            let labels = alert.labels();
            if !found.contains(&labels) {
                found.push(labels);
            }
        }
        found
    }

    fn alerts(&self) -> Vec<Alert> {
        if self.fails(MonitoringFailure::NoAlerts) {
            return vec![];
        }
        alerts::all(&self.store, &self.scripted, &self.faults.spans())
    }

    /// Whether the named risk applies; `None` if unknown.
    pub(crate) fn risk(&self, name: &str) -> Option<bool> {
        let graph = self.graph.lock();
        graph.applies(name)
    }
}
