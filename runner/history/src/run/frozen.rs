//! Whether a freeze holds a run. The cluster's stops say for how long, and never the run's timer.

use std::cmp::Reverse;

use windlass_cluster::lease::{Stop, StopKind};
use windlass_engine::Timestamp;
use windlass_workflows::recorded::is_freeze_timer;

use crate::local_time;
use crate::report::cause::Situation;

/// `Frozen until someone lifts it`, or until its date.
pub fn frozen_until(freeze: &Stop) -> String {
    match freeze.until {
        Some(end) => format!("Frozen until {}", local_time::moment(end.into())),
        None => "Frozen until someone lifts it".to_owned(),
    }
}

impl<'a> Situation<'a> {
    /// The longest freeze in force, or else the announced one that the next step would run into.
    pub fn freeze(&self) -> Option<&'a Stop> {
        let is_awaited = self.view.current().any(|it| is_freeze_timer(&it.summary));
        let holding = self.freezes().filter(|it| is_awaited || it.freezes_at(self.now));
        holding.min_by_key(|it| (self.start_of(it), it.until.is_some(), Reverse(it.until)))
    }

    /// Whether no freeze is in force between these two times.
    pub(crate) fn is_clear_between(&self, from: Timestamp, to: Timestamp) -> bool {
        let is_over = |it: &Stop| it.until.is_some_and(|end| Timestamp::from(end) <= from);
        self.freezes().all(|it| is_over(it) || self.start_of(it) > to)
    }

    fn freezes(&self) -> impl Iterator<Item = &'a Stop> + use<'a> {
        let now = self.now;
        let is_open = self.view.state.ended.is_none();
        let stops = self.stops.iter();
        stops.filter(move |it| is_open && it.kind == StopKind::Freeze && !it.has_expired(now))
    }

    fn start_of(&self, freeze: &Stop) -> Timestamp {
        freeze.since.map_or(self.now, Timestamp::from).max(self.now)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_engine::view::RunView;
    use windlass_workflows::stops::STOPS_SIGNAL;

    use super::*;
    use crate::report::scene;
    use crate::run::model::RunModel;

    #[test]
    fn a_run_that_finishes_half_done_work_is_not_frozen() {
        let freeze = Stop { kind: StopKind::Freeze, ..Stop::default() };
        let told = json!({"SignalReceived": {"signal": STOPS_SIGNAL, "by": "windlass",
            "payload": {"lease": "a", "freezes": [freeze]}}});
        let marker = |patch: &str| json!({"PatchMarked": {"command": 0, "patch": patch}});
        let finishing = marker("finishing-passes-freezes");
        for (events, is_frozen) in [
            ([told.clone(), marker("interference")], true),
            ([told.clone(), finishing.clone()], false),
            ([finishing, told], false),
        ] {
            let records = scene::records("ovn-central-add", &json!({}), &events);
            let mut run = RunModel::new(RunView::begin(&records[0]).unwrap());
            for record in &records {
                run.apply(record);
            }
            let found = run.at(run.view.state.last_at).freeze();
            assert_eq!(found.is_some(), is_frozen, "{events:?}");
        }
    }
}
