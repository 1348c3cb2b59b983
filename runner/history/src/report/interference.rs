//! Temporary changes that another actor has undone, and nodes that drained or rebooted unasked.

use windlass_activities::openshift::pause::is_about_empty_pools;
use windlass_engine::{Event, OpenRun, Record, Timestamp, UNDONE_SIGNAL, Undone};

use crate::local_time;

/// All recorded undoings of one temporary change that read the same.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Interference {
    pub undone: Undone,
    /// A change that is undone again and again is not recorded each time.
    pub times: u32,
    pub last_at: Timestamp,
    /// The number of the last one's event.
    pub last_seq: u64,
    /// Whether it was last seen before the run was adopted, by a worker with its own notifications.
    pub is_inherited: bool,
}

impl Interference {
    /// Adds a record to a list that has the latest first.
    pub fn collect(list: &mut Vec<Self>, record: &Record) {
        if matches!(record.event, Event::RunAdopted { .. }) {
            for one in &mut *list {
                one.is_inherited = true;
            }
        }
        let Some(undone) = interference_in(&record.event) else {
            return;
        };
        let earlier = list.iter().position(|one| one.undone == undone);
        let latest = Self {
            undone,
            times: earlier.map_or(0, |at| list.remove(at).times) + 1,
            last_at: record.at,
            last_seq: record.seq,
            is_inherited: false,
        };
        list.insert(0, latest);
    }

    /// `pool worker was unpaused by argocd; the run restores it (seen …)`. A worker records only some
    /// of the repeats.
    pub fn line(&self, run: &OpenRun) -> String {
        let what = if run.ended.is_none() && run.held.contains_key(&self.undone.key) {
            sentence(&self.undone)
        } else {
            self.undone.what.clone()
        };
        let at = local_time::moment(self.last_at);
        // Names come from the cluster, and must not start a line.
        let what = what.replace('\n', " ");
        match self.times {
            1 => format!("{what} (seen at {at})"),
            times => format!("{what} (seen {times} times or more, last recorded at {at})"),
        }
    }
}

pub fn interference_in(event: &Event) -> Option<Undone> {
    let undone = undone_in(event).filter(|it| !is_about_empty_pools(&it.what));
    undone.or_else(|| windlass_workflows::news_in(event))
}

pub(super) fn undone_in(event: &Event) -> Option<Undone> {
    let Event::SignalReceived { signal, payload, .. } = event else {
        return None;
    };
    (signal == UNDONE_SIGNAL).then(|| payload.to().ok())?
}

pub(super) fn sentence(undone: &Undone) -> String {
    format!("{}; the run restores it", undone.what)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::report::scene::model;

    #[test]
    fn a_new_pool_is_interference_only_if_it_has_nodes() {
        for (what, count) in
            [("pool gpu is new, and has no nodes", 0), ("pool gpu was created without a pause", 1)]
        {
            let signal = json!({"SignalReceived": {"signal": "change-undone", "by": "windlass",
                "payload": {"key": "new-pools", "what": what}}});
            let run = model("eus-update", &json!({}), &[signal]);
            assert_eq!(run.interference.len(), count, "{what}");
        }
    }
}
