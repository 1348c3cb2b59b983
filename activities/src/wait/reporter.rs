//! Reports what is waited for, and everything that a person who waits should know.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_cluster::{Cluster, Snapshot};
use windlass_engine::{ActivityContext, Timestamp};

use super::drains::DrainTracker;
use super::machines::MachineTracker;
use crate::condition::{Diagnostics, HELD_UP, Reason, Severity, Verdict, WaitReport, merged, rollouts, summarize_reasons};
use crate::update::estimate::span;

/// Reports what is waited for when that changes, and now and then all the same, so that the attempt counts as alive.
pub(super) struct Reporter<'a> {
    cx: &'a ActivityContext<Cluster>,
    said: String,
    report: WaitReport,
    diagnostics: Diagnostics,
    drains: DrainTracker,
    machines: MachineTracker,
    began: Timestamp,
    /// Problems that there were, by their subject.
    troubles: BTreeMap<String, WaitProblem>,
}

/// A problem that held a wait up, whether or not it still does.
struct WaitProblem {
    text: String,
    since: Timestamp,
    until: Timestamp,
}

/// What lasted for less is not worth a line in the history.
const WORTH_A_LINE: Duration = Duration::from_secs(10 * 60);

impl<'a> Reporter<'a> {
    pub(super) fn new(cx: &'a ActivityContext<Cluster>) -> Self {
        Self {
            cx,
            said: String::new(),
            report: WaitReport::default(),
            diagnostics: Diagnostics::default(),
            drains: DrainTracker::default(),
            machines: MachineTracker::default(),
            began: cx.now(),
            troubles: BTreeMap::new(),
        }
    }

    /// The evidence of a wait that has ended, with what held it up: in the morning people ask why it took so long.
    pub(super) fn with_troubles(&self, evidence: String) -> String {
        let lasting = self.troubles.values().filter(|trouble| trouble.until.since(trouble.since) >= WORTH_A_LINE);
        let line =
            |trouble: &WaitProblem| format!("{HELD_UP}{}: {}", span(trouble.until.since(trouble.since).as_secs()), trouble.text);
        std::iter::once(evidence).chain(lasting.map(line)).collect::<Vec<_>>().join("\n")
    }

    fn remember(&mut self, report: &WaitReport) {
        let now = self.cx.now();
        for finding in report.findings.iter().filter(|finding| finding.severity == Severity::Problem) {
            let subject = finding.text.split(':').next().unwrap_or_default().to_owned();
            let since = finding.since.unwrap_or(now).max(self.began);
            let trouble = self.troubles.entry(subject).or_insert_with(|| WaitProblem { text: String::new(), since, until: now });
            trouble.text.clone_from(&finding.text);
            trouble.until = now;
        }
    }

    /// Reports something that no reason stands for.
    pub(super) fn report_progress(&mut self, text: String) {
        self.send(text, WaitReport::default());
    }

    /// Reports reasons, the gravest first.
    pub(super) fn give(&mut self, reasons: &[Reason]) {
        self.send(summarize_reasons(reasons).join(";\n"), WaitReport::of(reasons));
    }

    fn send(&mut self, text: String, report: WaitReport) {
        self.remember(&report);
        if self.said != text || self.report != report {
            (self.said, self.report) = (text, report);
            self.beat();
        }
    }

    /// Says nothing until there is something new: somebody else speaks.
    pub(super) fn clear_report(&mut self) {
        self.said.clear();
    }

    pub(super) fn beat(&self) {
        if !self.said.is_empty() {
            self.cx.progress_with(self.said.clone(), &self.report);
        }
    }

    /// Compares the picture with those before it; every picture must pass here, or a change goes unseen.
    pub(super) fn compare(&mut self, snapshot: &Snapshot) -> Vec<Reason> {
        self.diagnostics.look(snapshot)
    }

    /// Says why the condition does not hold yet, with what was noticed beside it.
    pub(super) async fn explain(&mut self, verdict: &Verdict, mut noticed: Vec<Reason>, snapshot: &Snapshot) {
        noticed.extend(self.drains.look(self.cx.world(), snapshot, verdict.reasons()).await);
        noticed.extend(self.machines.look(self.cx.world(), snapshot).await);
        let each = merged(verdict.reasons(), noticed);
        let reasons = self.drains.gathered(&each);
        let report = WaitReport { rollouts: rollouts(snapshot, &each), ..WaitReport::of(&reasons) };
        self.send(summarize_reasons(&reasons).join(";\n"), report);
    }

    /// How long until something is to be looked at, if anything is.
    pub(super) fn pause(&self, snapshot: &Snapshot) -> Option<Duration> {
        [self.drains.pause(snapshot.now), self.machines.pause(snapshot.now)].into_iter().flatten().min()
    }
}
