//! A node that an update did not ask for had no guard, and is in the result.

use chrono::{DateTime, TimeDelta, Utc};
use windlass_engine::{OpenRun, RunEnd};
use windlass_judge::{Excuse, Excused};
use windlass_sim::AuditRecord;

use super::finding::FindingKind;
use super::play::Play;

/// From a run's last look at the nodes to its end.
const ENDING: TimeDelta = TimeDelta::seconds(2);

impl Play {
    pub(super) fn check_accounts(&mut self, index: usize, excused: &[Excused]) {
        let kinds = [Excuse::Reported, Excuse::LateAcceptance];
        let unasked: Vec<_> = excused.iter().filter(|it| kinds.contains(&it.excuse)).collect();
        self.clusters[index].exposure.unasked = unasked.len();
        if !self.setting.is_update() {
            return;
        }
        let sim = &self.clusters[index].sim;
        let mut writes = sim.audit().records();
        writes.retain(|it| it.code < 300);
        for one in sim.disruptions() {
            let Some(at) = one.chosen else { continue };
            let what = one.to_string();
            let is_reported = |it: &&Excused| it.excuse == Excuse::Reported && it.what == what;
            if !unasked.iter().any(is_reported) {
                continue;
            }
            if was_guarded(&writes, at) {
                return self
                    .find(FindingKind::RebootWithoutTicket, format!("{one}, chosen at {at}"));
            }
            let spans = &self.clusters[index].exposure.spans;
            let was_open = |run: &&OpenRun| {
                spans.get(&run.run).is_some_and(|it| (it.start..it.end - ENDING).contains(&at))
            };
            let result = self.runs.iter().find(was_open).and_then(result_of);
            if let Some(result) = result.filter(|it| !it.contains(&one.node)) {
                let text = format!("{one}, chosen at {at}, is not in the result: {result}");
                return self.find(FindingKind::RebootNotReported, text);
            }
        }
    }
}

fn was_guarded(writes: &[AuditRecord], at: DateTime<Utc>) -> bool {
    let mut earlier = writes.iter().rev().filter(|it| it.at < at);
    let last = earlier.find(|it| it.path.contains("/validatingadmissionpolicybindings"));
    last.is_some_and(|it| it.verb == "create")
}

/// A run that is abandoned ends without a look at its cluster.
fn result_of(run: &OpenRun) -> Option<String> {
    match run.ended.as_ref()? {
        RunEnd::Completed(result) => Some(result.to_value()["interference"].to_string()),
        RunEnd::Cancelled(error) if error.starts_with("abandoned") => None,
        RunEnd::Failed(error) | RunEnd::Cancelled(error) => Some(error.clone()),
    }
}
