//! What `status` begins with: how far the cluster is, what comes next, and who is needed.

use super::aligned;
use crate::local_time;
use crate::report::cause::{abridged, rough};
use crate::report::forecast::{Forecast, TimeRemaining, ends_about};
use crate::report::format::PushLine as _;
use crate::report::progress::{self, ClusterProgress};
use crate::report::recheck;
use crate::report::run_details::RunDetails;
use crate::report::wrap::wrap;
use crate::run::labels;

impl RunDetails<'_> {
    /// `prod-1: eus-update from 4.16.21 to 4.18.5, waiting for window`.
    pub(super) fn title(&self) -> String {
        let name = labels::name(&self.run.view.state).map(|name| name + ": ");
        let purpose = progress::purpose(self.run);
        format!("{}{purpose}, {}", name.unwrap_or_default(), self.label())
    }

    pub(super) fn lead(&self, progress: &ClusterProgress, width: usize) -> String {
        let mut text = String::new();
        for line in progress::table(&progress.parts, Some(width.saturating_sub(2))) {
            text.line(format!("  {line}"));
        }
        if let Some(at) = progress.as_of {
            let moment = local_time::moment(at);
            let age = rough(self.now.since(at));
            for line in wrap(&format!("  last recorded at {moment} ({age} ago)"), width, 2) {
                text.line(line);
            }
        }
        text + &aligned(self.lead_rows(progress), width)
    }

    pub(super) fn lead_rows(&self, progress: &ClusterProgress) -> Vec<(&'static str, String)> {
        let mut rows = Vec::new();
        let state = self.describe_state();
        if state != self.state().label() {
            rows.push(("state", state));
        }
        if !self.run.is_old_copy() && self.run.overtaking().is_none() {
            let next = self.next_window(progress);
            rows.extend(next.or_else(|| self.after_freeze(progress)));
            rows.extend(self.end().map(|end| ("forecast", end)));
        }
        let mut rechecked = abridged(recheck::lines(self.run, self.now));
        if recheck::is_left_to_person(self.run) {
            rechecked.push("no runner repeats it; `windlass preflight` does".to_owned());
        }
        let cures = Vec::from_iter(recheck::remedies(self.run.blockers()));
        let advice = [
            ("preflight", rechecked.join("\n")),
            ("accepted", recheck::acceptance_lines(self.run).join("\n")),
            ("to fix it", cures.join("\n")),
            ("needs you", self.next_needed().unwrap_or_default()),
        ];
        rows.extend(advice.map(|(name, text)| (name, self.run.hints.complete(&text))));
        let further = abridged(self.further_needs());
        rows.push(("also needs", further.join("\n")));
        rows.extend(self.run.note.as_ref().map(|it| ("note", it.to_string())));
        rows
    }

    pub(super) fn next_window(&self, progress: &ClusterProgress) -> Option<(&'static str, String)> {
        let state = &self.run.view.state;
        if state.ended.is_some() || state.cancelling {
            return None;
        }
        let (window, mut text) = Forecast::of(self.situation()).next_window(self.run, progress)?;
        if self.state().stands_still() && self.run.blockers().is_empty() {
            text.push_str(", if it goes on in time");
        }
        let is_open = window.begins <= self.now;
        Some((if is_open { "this window" } else { "next window" }, text))
    }

    /// The first reboots after a freeze with an end, for a run that has no window to name.
    fn after_freeze(&self, progress: &ClusterProgress) -> Option<(&'static str, String)> {
        self.situation().freeze()?;
        let forecast = Forecast::of(self.situation());
        let first = forecast.reboots(self.run, progress).into_iter().next()?;
        let goes_on = !self.state().stands_still() && self.run.blockers().is_empty();
        let caveat = if goes_on { "" } else { ", if it goes on in time" };
        let at = local_time::moment(first.at);
        let text = format!("about {at}: {}{caveat}", first.summary());
        forecast.holds_until(first.at).then_some(("after freeze", text))
    }

    fn end(&self) -> Option<String> {
        if let Some(fleet) = &self.fleet {
            let ends = fleet.ends_at.map(ends_about);
            return ends.map(|ends| format!("{ends}, if gates are answered at once"));
        }
        if !self.run.blockers().is_empty() {
            return None;
        }
        Some(match self.situation().time_remaining() {
            // Time without a worker does not count as delay.
            TimeRemaining::Overdue(_) if !self.run.is_driven => return None,
            TimeRemaining::Unknown => return None,
            TimeRemaining::Ends(at) if !self.run.is_driven => {
                format!("{} if resumed in time", ends_about(at))
            }
            TimeRemaining::Ends(at) => ends_about(at),
            TimeRemaining::Overdue(late) => format!("overdue by {}", rough(late)),
        })
    }
}
