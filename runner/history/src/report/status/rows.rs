//! The rows of `status` for a view that has its own layout, so that it need word no state itself.

use crate::report::progress::ClusterProgress;
use crate::report::run_details::RunDetails;
use crate::report::schedule::RunSchedule;
use crate::report::{backups, worse};

/// The rows and sections that tell of something wrong, or of something in the way.
const WARNINGS: [&str; 11] = [
    "also needs",
    "critical",
    "error",
    "held up by",
    "interference",
    "left out",
    "notes",
    "stops",
    "windows",
    "workloads",
    worse::WORSE,
];

pub struct StatusRow {
    /// Empty if its lines speak for themselves.
    pub name: &'static str,
    pub lines: Vec<String>,
    pub is_warning: bool,
}

impl RunDetails<'_> {
    /// The run's state, needs, warnings and outcome. A view adds its progress, work, clusters, gates,
    /// deadlines and changes.
    pub fn rows(&self, progress: &ClusterProgress) -> Vec<StatusRow> {
        let view = &self.run.view;
        let mut rows = split([self.lead_rows(progress), self.outcome(false)].concat());
        rows.extend(self.findings(false));
        rows.push(("approvals", self.approval_lines()));
        if view.state.ended.is_none() {
            rows.push(("windows", RunSchedule::of(view).warnings(self.now)));
        }
        rows.push(("alerts", self.alerts().next_back().into_iter().collect()));
        rows.push(("backups", backups::lines(view, self.is_missing)));
        let is_blocked = !self.run.blockers().is_empty();
        finish(rows, |name| WARNINGS.contains(&name) || name == "preflight" && is_blocked)
    }

    /// Which run it is, who has started it, and who drives it.
    pub fn origin_rows(&self) -> Vec<StatusRow> {
        finish(split(self.origin(true)), |_| false)
    }
}

fn split(rows: Vec<(&'static str, String)>) -> Vec<(&'static str, Vec<String>)> {
    let lines = |(name, text): (_, String)| (name, text.lines().map(str::to_owned).collect());
    rows.into_iter().map(lines).collect()
}

fn finish(
    rows: Vec<(&'static str, Vec<String>)>,
    is_warning: impl Fn(&str) -> bool,
) -> Vec<StatusRow> {
    let filled = rows.into_iter().filter(|(_, lines)| !lines.is_empty());
    let row = |(name, lines)| StatusRow { name, lines, is_warning: is_warning(name) };
    filled.map(row).collect()
}
