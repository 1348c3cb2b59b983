//! When each scripted fault was in force, for the parts of the cluster that look it up on demand.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use parking_lot::Mutex;

use super::fault::WorldFault;

/// A fault that has begun.
#[derive(Clone, Debug)]
pub(crate) struct FaultSpan {
    pub(crate) fault: WorldFault,
    pub(crate) from: DateTime<Utc>,
    /// `None` while it lasts.
    pub(crate) to: Option<DateTime<Utc>>,
    strikes: u32,
}

/// The faults that have begun, by their place in the script; clones share them.
#[derive(Clone, Debug, Default)]
pub struct FaultLog(Arc<Mutex<BTreeMap<usize, FaultSpan>>>);

impl FaultLog {
    pub(crate) fn begin(&self, index: usize, fault: &WorldFault, now: DateTime<Utc>) {
        self.0.lock().entry(index).or_insert_with(|| FaultSpan {
            fault: fault.clone(),
            from: now,
            to: None,
            strikes: 0,
        });
    }

    pub(crate) fn end(&self, index: usize, now: DateTime<Utc>) {
        if let Some(span) = self.0.lock().get_mut(&index) {
            span.to.get_or_insert(now);
        }
    }

    pub(crate) fn spans(&self) -> Vec<FaultSpan> {
        self.0.lock().values().cloned().collect()
    }

    /// Whether such a fault is in force. Uses up one of its `times`, if it has a limit.
    pub fn strikes(&self, is_wanted: impl Fn(&WorldFault) -> bool) -> bool {
        let mut spans = self.0.lock();
        let found = spans.values_mut().find(|span| {
            let is_spent = span.fault.times().is_some_and(|all| span.strikes >= all);
            span.to.is_none() && !is_spent && is_wanted(&span.fault)
        });
        found.map(|span| span.strikes = span.strikes.saturating_add(1)).is_some()
    }
}
