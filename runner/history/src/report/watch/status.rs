//! An open watch at one moment. What it does not see now is shown with its age, or not at all.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_activities::condition::{Finding, Severity};
use windlass_activities::update::watch::{Stage, Warning, WarningKind, WatchLog, WatchReport};
use windlass_engine::Timestamp;

use super::progress::{describe_hop, parts};
use crate::local_time;
use crate::report::cause::{Situation, abridged, rough};
use crate::report::progress::{PartProgress, table};
use crate::report::wrap::{reading_width, two_lines};
use crate::report::{format, rollout};

/// A watch looks every minute. One that has not for this long hangs in a request.
const FRESH: Duration = Duration::from_mins(5);

pub struct WatchStatus<'a> {
    pub situation: Situation<'a>,
    pub log: &'a WatchLog,
    pub(crate) stage: &'a Stage,
    pub(crate) is_driven: bool,
    pub(crate) obstacle: Option<&'a str>,
    pub(crate) last_look: Option<Timestamp>,
}

impl WatchStatus<'_> {
    pub fn sees_cluster(&self) -> bool {
        self.blindness().is_none()
    }

    /// Why it does not see the cluster now.
    pub fn blindness(&self) -> Option<String> {
        if let Some(why) = self.obstacle {
            return Some(why.to_owned());
        }
        if !self.is_driven {
            return Some("no windlass process runs this watch".to_owned());
        }
        let Some(step) = self.situation.view.current().next() else {
            let is_suspended = self.situation.view.state.is_suspended();
            return is_suspended.then(|| "the watch is paused or parked".to_owned());
        };
        let report = self.situation.report(step);
        let login = report.findings.iter().find(|it| it.is_about_login());
        let why = report.blindness().or(login.map(|it| it.text.as_str()));
        why.map(str::to_owned)
    }

    /// The most important thing to know, in one sentence.
    pub fn headline(&self, width: Option<usize>) -> String {
        match self.log.warnings.first() {
            Some(warning) if self.sees_cluster() && self.cause().is_none() => {
                two_lines(&format!("Warning: {}", warning.text), width)
            }
            Some(_) | None => self.summary(width),
        }
    }

    /// The headline of a view that lists the warnings below it.
    pub fn summary(&self, width: Option<usize>) -> String {
        if let Some(why) = self.blindness() {
            return format!("No view of the cluster: {why}");
        }
        if let Some(cause) = self.situation.headline(width) {
            return cause;
        }
        let stage = describe(self.stage);
        if !self.stage.is_moving() {
            return format!("Watching: {stage}.");
        }
        let mut steps = self.situation.view.current();
        match steps.find_map(|step| self.situation.doubt(step)) {
            Some(doubt) => format!("In progress, {doubt}: {stage}."),
            None => format!("In progress: {stage}."),
        }
    }

    /// The finding that the headline is about.
    pub(crate) fn cause(&self) -> Option<Finding> {
        if self.obstacle.is_some() {
            return None;
        }
        self.situation.cause()
    }

    /// The findings besides the headline; without a view, what it saw last.
    fn findings(&self, length: Option<usize>) -> Vec<String> {
        let at = local_time::moment(self.last_seen_at());
        let seen = format!("last seen at {at} ({} ago)", self.age());
        if !self.sees_cluster() {
            return vec![format!("{seen}: {}", describe(self.stage))];
        }
        let mut lines = if !self.stage.is_moving() && self.cause().is_none() {
            // The others repeat the stage.
            self.situation.notes()
        } else {
            self.situation.others_cut_at(length)
        };
        if self.situation.now.since(self.last_seen_at()) > FRESH {
            lines.insert(0, seen);
        }
        lines
    }

    /// The first findings, in about two lines each.
    pub(crate) fn brief_findings(&self, width: Option<usize>) -> Vec<String> {
        abridged(self.findings(Some(reading_width(width) * 3 / 2)))
    }

    /// All findings, after the cause in full if the headline has no room for it.
    pub fn whole_findings(&self, width: Option<usize>) -> Vec<String> {
        let mut lines = self.findings(None);
        if self.sees_cluster() {
            lines.splice(..0, self.situation.whole_cause(width));
        }
        lines
    }

    /// A line for each alert that concerns the update, or for why none can be read.
    pub fn alerts(&self) -> Vec<String> {
        let alerts = match self.report().and_then(|it| it.alerts) {
            Some(Ok(alerts)) => alerts,
            Some(Err(why)) => return vec![format!("not checked: {why}")],
            None => return Vec::new(),
        };
        let lines = alerts.into_iter().map(|alert| match alert.since {
            Some(since) => {
                format!("for {}: {}", rough(self.situation.now.since(since)), alert.text)
            }
            None => alert.text,
        });
        lines.collect()
    }

    /// Its text, with its age if it may be out of date.
    pub fn warning(&self, warning: &Warning) -> String {
        if self.sees_cluster() {
            return warning.text.clone();
        }
        format!("as of {} ago: {}", self.age(), warning.text)
    }

    /// The versions and times of the latest hop.
    pub fn hop(&self) -> Option<String> {
        describe_hop(self.stage, &self.report()?, self.is_stuck(), self.situation.now)
    }

    pub fn parts(&self) -> Vec<PartProgress> {
        match self.report() {
            Some(report) => parts(self.stage, &report, self.is_stuck()),
            None => Vec::new(),
        }
    }

    /// The hop, then a line for the control plane and for each pool.
    pub fn progress_table(&self, width: Option<usize>) -> Vec<String> {
        let mut lines: Vec<String> = self.hop().into_iter().collect();
        lines.extend(table(&self.parts(), width));
        lines
    }

    /// The nodes of the pools that are rolling out.
    pub fn node_tables(&self, width: Option<usize>) -> Vec<String> {
        let mut lines = Vec::new();
        if self.sees_cluster() {
            let releases = self.node_releases();
            for pool in self.situation.rollouts() {
                lines.extend(rollout::table_with_releases(
                    &pool,
                    &releases,
                    self.situation.now,
                    width,
                    usize::MAX,
                ));
            }
        }
        lines
    }

    /// The nearest limit of a paused pool. It comes closer whether or not anyone looks.
    pub fn deadline(&self) -> Option<Timestamp> {
        let overview = match self.report() {
            Some(report) => report.overview,
            None => self.log.last.as_ref()?.overview.clone(),
        };
        overview.pools.iter().filter_map(|pool| pool.deadline).min()
    }

    /// The JSON form of any watch, with `open` unless it has ended; a public contract.
    pub(crate) fn object(log: &WatchLog, open: Option<&Self>) -> Option<Value> {
        let stage = log.stage.as_ref()?;
        let mut gaps = Vec::new();
        for gap in &log.gaps {
            let [from, to] = [gap.from, gap.to].map(format::rfc3339);
            gaps.push(json!({"from": from, "to": to, "cause": gap.cause}));
        }
        let mut progress = Vec::new();
        for part in open.map_or_default(Self::parts) {
            progress.push(json!({
                "pool": part.pool(),
                "state": part.state.as_str(),
                "updated": part.updated,
                "total": part.total,
                "seconds_left": part.left.map(|left| left.as_secs()),
            }));
        }
        let alerts = open.and_then(Self::report).and_then(|it| it.alerts?.ok());
        let alerts: Option<Vec<Value>> = alerts.map(|alerts| {
            let each = alerts.iter();
            each.map(|it| json!({"text": it.text, "since": it.since.map(format::rfc3339)}))
                .collect()
        });
        Some(json!({
            "stage": stage,
            "sees_cluster": open.is_some_and(Self::sees_cluster),
            "last_seen_at": open.map(Self::last_seen_at).map(format::rfc3339),
            "joined_at": log.joined_at.map(format::rfc3339),
            "progress": progress,
            "node_releases": open.map_or_default(Self::node_releases),
            "alerts": alerts,
            "warnings": log.warnings,
            "gaps": gaps,
        }))
    }

    /// No one can tell how long a stuck update will take.
    fn is_stuck(&self) -> bool {
        let mut warnings = self.log.warnings.iter();
        self.cause().is_some_and(|it| it.severity == Severity::Problem)
            || warnings.any(|it| it.kind == WarningKind::HeldByPolicy)
    }

    pub fn node_releases(&self) -> BTreeMap<String, String> {
        let pools = self.report().unwrap_or_default().releases;
        pools.into_values().flat_map(|pool| pool.nodes).collect()
    }

    fn report(&self) -> Option<WatchReport> {
        if !self.sees_cluster() {
            return None;
        }
        let step = self.situation.view.current().next()?;
        let details = self.situation.progress_of(step)?.details.as_ref()?;
        details.to().ok()
    }

    /// The latest time at which it is known to have seen the cluster.
    pub fn last_seen_at(&self) -> Timestamp {
        if self.sees_cluster() && self.last_look.is_none() {
            return self.situation.now;
        }
        let recorded = self.log.last.as_ref().map(|last| last.at);
        let back = self.log.gaps.last().map(|gap| gap.to);
        let known = self.last_look.max(recorded).max(back);
        known.unwrap_or(self.situation.view.state.started_at)
    }

    fn age(&self) -> String {
        rough(self.situation.now.since(self.last_seen_at()))
    }
}

fn describe(stage: &Stage) -> String {
    match stage {
        Stage::Idle { version } => {
            format!("the cluster is at {version}, and no update has started")
        }
        Stage::ControlPlane { version } => format!("the control plane is updating to {version}"),
        Stage::BetweenHops { version, goal } => {
            format!("the control plane is at {version}, on its way to {goal}")
        }
        Stage::Pools { version, pools } => {
            let pools = format::count(pools.len(), "pool");
            format!("the control plane is at {version}, with {pools} updating")
        }
        Stage::Paused { version, pools } => {
            let pools = format::count(pools.len(), "pool");
            format!("the control plane is at {version}, with {pools} still paused")
        }
        Stage::Complete { version } => format!("the cluster is at {version}"),
    }
}
