//! How far each run has come, kept on the lease so that it outlasts a restore of the journal.
//!
//! A position is a text of the caller's. Older ones must sort first.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Map, Value, json};
use tokio::sync::Notify;
use windlass_engine::RunId;

use super::record::{LeaseRecord, POSITION};

/// The oldest are dropped. A position takes about 170 bytes, and each write reads them all.
const MAX_POSITIONS: usize = 200;

/// The positions of a lease that we hold. Each reaches the lease before our next write to the
/// cluster, and with the next renewal or the release. Clones share them.
#[derive(Clone, Default)]
pub struct RunPositions {
    known: Arc<Mutex<KnownPositions>>,
    pub(super) urgent: Arc<Notify>,
}

#[derive(Default)]
struct KnownPositions {
    /// As last read.
    on_lease: BTreeMap<RunId, String>,
    /// For each of our runs, all that the lease may show; the newest last.
    noted: BTreeMap<RunId, Vec<String>>,
}

impl RunPositions {
    /// A run's position on the lease, as last read.
    pub fn on_lease(&self, run: RunId) -> Option<String> {
        self.known.lock().on_lease.get(&run).cloned()
    }

    /// Notes a position that is durable in the journal.
    pub fn note(&self, run: RunId, position: String) {
        let KnownPositions { on_lease, noted } = &mut *self.known.lock();
        let found = || on_lease.get(&run).cloned().into_iter().collect();
        noted.entry(run).or_insert_with(found).push(position);
    }

    /// Renews the lease now, if it lacks a position.
    pub fn publish(&self) {
        if self.is_behind() {
            self.urgent.notify_one();
        }
    }

    pub(super) fn is_behind(&self) -> bool {
        let known = self.known.lock();
        let mut noted = known.noted.iter();
        noted.any(|(run, all)| all.last() != known.on_lease.get(run))
    }

    /// Takes in a reading. False if one of our runs has a position that we did not note: this
    /// process was restored from a snapshot of its machine, and has already gone on once.
    pub(super) fn agree_with(&self, current: &LeaseRecord) -> bool {
        let mut known = self.known.lock();
        known.on_lease.clone_from(&current.positions);
        let mut noted = known.noted.iter();
        noted.all(|(run, all)| current.positions.get(run).is_none_or(|it| all.contains(it)))
    }

    /// Adds what the lease lacks to a patch. Returns whether there was any.
    pub(super) fn add_to(&self, parts: &mut Value, current: &LeaseRecord) -> bool {
        let known = self.known.lock();
        let newest = known.noted.iter();
        let newest = newest.filter_map(|(run, all)| Some((*run, all.last()?.as_str())));
        let changes = changes(current, &newest.collect());
        let has_changes = !changes.is_empty();
        if has_changes {
            parts["metadata"]["annotations"] = Value::Object(changes);
        }
        has_changes
    }
}

/// The annotations that give the lease these positions.
pub(super) fn changes(current: &LeaseRecord, wanted: &BTreeMap<RunId, &str>) -> Map<String, Value> {
    let key = |run: &RunId| format!("{POSITION}{run}");
    let mut changes: Map<String, Value> = wanted
        .iter()
        .filter(|(run, new)| current.positions.get(run).is_none_or(|old| old != *new))
        .map(|(run, new)| (key(run), json!(new)))
        .collect();
    if !changes.is_empty() {
        let others = current.positions.iter();
        let mut others: Vec<_> = others.filter(|(run, _)| !wanted.contains_key(run)).collect();
        others.sort_by_key(|(_, position)| *position);
        others.truncate((others.len() + wanted.len()).saturating_sub(MAX_POSITIONS));
        changes.extend(others.into_iter().map(|(run, _)| (key(run), Value::Null)));
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(number: usize) -> RunId {
        RunId::of_key("test", &number.to_string())
    }

    fn lease(positions: impl IntoIterator<Item = (usize, String)>) -> LeaseRecord {
        let annotation = |(number, text)| (format!("{POSITION}{}", run(number)), json!(text));
        let annotations: Map<String, Value> = positions.into_iter().map(annotation).collect();
        let lease = json!({"metadata": {"annotations": annotations}, "spec": {}});
        LeaseRecord::of(&serde_json::from_value(lease).unwrap())
    }

    #[test]
    fn a_full_lease_drops_the_oldest_position_that_is_not_ours() {
        let full = lease((0..MAX_POSITIONS).map(|number| (number, format!("{number:04}"))));
        let positions = RunPositions::default();
        positions.note(run(0), "0000".to_owned());
        let mut patch = json!({});
        assert!(!positions.add_to(&mut patch, &full));
        positions.note(run(999), "0999".to_owned());
        assert!(positions.add_to(&mut patch, &full));
        let key = |number| format!("{POSITION}{}", run(number));
        let expected = json!({key(1): null, key(999): "0999"});
        assert_eq!(patch["metadata"]["annotations"], expected);
    }

    /// Catches: a machine that is restored with its memory still counts as the holder.
    #[test]
    fn a_position_that_we_did_not_note_is_noticed() {
        let at = |text: &str| lease([(1, text.to_owned()), (2, format!("other {text}"))]);
        let positions = RunPositions::default();
        assert!(positions.agree_with(&at("a")));
        positions.note(run(1), "b".to_owned());
        assert!(positions.agree_with(&at("a")) && positions.is_behind());
        assert!(positions.agree_with(&at("b")) && !positions.is_behind());
        assert!(!positions.agree_with(&at("c")));
    }
}
