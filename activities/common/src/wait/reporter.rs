//! Reports a wait's progress and diagnostics.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_cluster::{Cluster, NodeName, Snapshot};
use windlass_engine::{ActivityContext, Timestamp};

use super::causes::put_causes_first;
use super::drains::DrainTracker;
use super::machines::MachineTracker;
use super::motion::drain_moves;
use super::neighbours::NeighbourTracker;
use super::unblocking::regrade;
use super::yielding::count_delay;
use crate::condition::recorded::delay;
use crate::condition::{
    Concern, Diagnostics, Reason, Severity, Verdict, WaitReport, merged, name_silent_nodes,
    rollouts, summarize_reasons,
};
use crate::recorder::record_holds;
use crate::text::duration::span;

/// Reports progress on change, and periodically as the attempt's heartbeat.
pub struct Reporter<'a> {
    cx: &'a ActivityContext<Cluster>,
    last_text: String,
    report: WaitReport,
    diagnostics: Diagnostics,
    drains: DrainTracker,
    machines: MachineTracker,
    neighbours: NeighbourTracker,
    began: Timestamp,
    /// Problems seen so far, by subject.
    troubles: BTreeMap<String, WaitProblem>,
}

/// A past or current problem that delayed the wait.
struct WaitProblem {
    text: String,
    since: Timestamp,
    until: Timestamp,
}

/// Shorter problems are left out of the history.
const WORTH_A_LINE: Duration = Duration::from_mins(10);

impl<'a> Reporter<'a> {
    pub fn new(cx: &'a ActivityContext<Cluster>) -> Self {
        Self {
            cx,
            last_text: String::new(),
            report: WaitReport::default(),
            diagnostics: Diagnostics::default(),
            drains: DrainTracker::default(),
            machines: MachineTracker::default(),
            neighbours: NeighbourTracker::default(),
            began: cx.now(),
            troubles: BTreeMap::new(),
        }
    }

    /// Adds the delays to a finished wait's evidence, to explain later why it took so long.
    pub fn with_troubles(&self, evidence: String) -> String {
        let lasting = self
            .troubles
            .values()
            .filter(|trouble| trouble.until.since(trouble.since) >= WORTH_A_LINE);
        let line = |trouble: &WaitProblem| {
            delay(&span(trouble.until.since(trouble.since).as_secs()), &trouble.text)
        };
        std::iter::once(evidence).chain(lasting.map(line)).collect::<Vec<_>>().join("\n")
    }

    fn remember(&mut self, report: &WaitReport) {
        let now = self.cx.now();
        for finding in
            report.findings.iter().filter(|finding| finding.severity == Severity::Problem)
        {
            let subject = finding.text.split(':').next().unwrap_or_default().to_owned();
            let since = finding.since.unwrap_or(now).max(self.began);
            let trouble = self.troubles.entry(subject).or_insert_with(|| WaitProblem {
                text: String::new(),
                since,
                until: now,
            });
            trouble.text.clone_from(&finding.text);
            trouble.until = now;
        }
    }

    /// Reports free-form text.
    pub fn report_progress(&mut self, text: String) {
        self.send(text, self.report_of(&[]));
    }

    /// Reports reasons, most severe first.
    pub fn give(&mut self, reasons: &[Reason]) {
        self.send(describe(reasons), self.report_of(reasons));
    }

    fn report_of(&self, reasons: &[Reason]) -> WaitReport {
        let step = self.cx.attempt().command;
        WaitReport {
            budget_delay: count_delay(step, reasons, self.began, self.cx.now()),
            ..WaitReport::of(reasons)
        }
    }

    fn send(&mut self, text: String, report: WaitReport) {
        self.remember(&report);
        if self.last_text != text || self.report != report {
            (self.last_text, self.report) = (text, report);
            self.beat();
        }
    }

    /// Stays silent until something changes, while another reporter is active.
    pub(super) fn clear_report(&mut self) {
        self.last_text.clear();
    }

    pub fn beat(&self) {
        if !self.last_text.is_empty() {
            self.cx.progress_with(self.last_text.clone(), &self.report);
        }
    }

    /// Compares a snapshot with earlier ones. Must see every snapshot, or changes are missed.
    pub(super) fn compare(&mut self, snapshot: &Snapshot) -> Vec<Reason> {
        for name in snapshot.draining_since.keys() {
            let is_master = snapshot.nodes.get(name).is_some_and(|it| it.is_control_plane());
            let node = NodeName::new(name);
            // A drain behind a PDB has its own alarm.
            if is_master && (drain_moves(&node, snapshot.now) || self.drains.may_yield(&node)) {
                self.diagnostics.note_progress();
            }
        }
        self.diagnostics.look(snapshot)
    }

    /// Reports why the condition is not met, with diagnostics.
    pub(super) async fn explain(
        &mut self,
        verdict: &Verdict,
        mut noticed: Vec<Reason>,
        snapshot: &Snapshot,
    ) {
        noticed.extend(self.drains.look(self.cx.world(), snapshot, verdict.reasons()).await);
        noticed.extend(self.machines.look(self.cx.world(), snapshot).await);
        let causes = self.neighbours.look(self.cx.world(), snapshot).await;
        // A cause goes before what it makes late.
        noticed.splice(..0, causes.iter().cloned());
        let mut each = merged(verdict.reasons(), noticed);
        each.retain(|reason| !self.drains.is_false_alarm(reason, snapshot.now));
        name_silent_nodes(&mut each, verdict.reasons(), snapshot);
        self.machines.regrade(&mut each);
        put_causes_first(&mut each, snapshot);
        record_holds(&each, snapshot.now);
        regrade(&mut each, &self.drains, self.cx.now());
        let reasons = self.drains.gathered(&each);
        let report = WaitReport { rollouts: rollouts(snapshot, &each), ..self.report_of(&reasons) };
        self.send(describe(&reasons), report);
    }

    /// Time until the next check, if any.
    pub(super) fn pause(&self, snapshot: &Snapshot) -> Option<Duration> {
        [self.drains.pause(snapshot.now), self.machines.pause(snapshot.now)]
            .into_iter()
            .flatten()
            .min()
    }
}

/// The text of a wait's progress. A timeout keeps only this text, for the parked run or its gate, so
/// it ends with the remedy of the first reason that needs a person.
fn describe(reasons: &[Reason]) -> String {
    let text = summarize_reasons(reasons).join(";\n");
    let mut broken = reasons.iter().filter(|it| it.concern == Concern::Broken);
    match broken.find_map(|it| it.remedy.as_ref()) {
        Some(remedy) => format!("{text}; {remedy}"),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wait_that_needs_a_person_has_its_remedy_in_its_text() {
        let reason = Reason::waiting("node a", "is silent").remedy("bring it back");
        for (concern, text) in [
            (Concern::Slow, "slow: node a is silent"),
            (Concern::Broken, "!! node a is silent; bring it back"),
        ] {
            assert_eq!(describe(&[reason.clone().graded(concern)]), text);
        }
    }
}
