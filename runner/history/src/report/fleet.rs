//! A fleet as one table, and what people can do about its clusters.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};
use windlass_activities::fleet::{CheckMember, Withdrawal};
use windlass_engine::control::Action;
use windlass_engine::{OpenCommand, OpenRun, Phase, RunId, Timestamp};
use windlass_workflows::fleet::{
    CLUSTER_SIGNAL, ClusterAction, ClusterOverride, DoneCluster, FleetHistory, FleetProgress,
    FleetWave, MemberProgress, MemberState, change_gate, is_change_gate, is_stopped, member_gate,
    short_name,
};

use crate::local_time;
use crate::report::adviser::Adviser;
use crate::report::hints::Hints;
use crate::report::list::step;
use crate::report::logbook::suspension_reason;
use crate::report::run_option::RunOption;
use crate::report::suggestion::Suggestion;
use crate::report::{change, format};
use crate::run::change::has_leftovers;
use crate::run::needs::{Need, NeedDeadline};
use crate::run::recorded::{cluster_left_out, is_about_findings};

/// Clusters that `explain` suggests commands for.
const SUGGESTED: usize = 3;

/// The JSON form is a public contract.
#[derive(Clone, Debug, Serialize)]
pub struct FleetTable {
    pub name: String,
    pub workflow: String,
    pub max_failures: usize,
    /// Whether failures keep further clusters from starting.
    pub stopped: bool,
    pub clusters: Vec<FleetRow>,
    /// The blocked clusters that it was started without. `clusters` lacks them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// When the last cluster is expected to be done, if gates are answered at once.
    #[serde(serialize_with = "as_rfc3339")]
    pub ends_at: Option<Timestamp>,
    /// The need of its most urgent cluster.
    #[serde(skip)]
    pub need: Option<Need>,
    /// When a cluster next needs a person, and for what.
    #[serde(skip)]
    pub next_needed: Option<String>,
    #[serde(skip)]
    pub run: RunId,
    #[serde(skip)]
    pub progress: FleetProgress,
    #[serde(skip)]
    pub now: Timestamp,
}

#[derive(Clone, Debug, Serialize)]
pub struct FleetRow {
    pub wave: String,
    pub canary: bool,
    pub cluster: String,
    pub cluster_id: String,
    /// Its name on screens.
    pub label: String,
    pub state: FleetRowState,
    pub reason: String,
    /// Its release when the fleet was planned.
    pub from: Option<String>,
    pub to: Option<String>,
    /// When its work has begun, or is expected to.
    #[serde(serialize_with = "as_rfc3339")]
    pub starts_at: Option<Timestamp>,
    /// When its run has completed, or is expected to.
    #[serde(serialize_with = "as_rfc3339")]
    pub ends_at: Option<Timestamp>,
    /// As in the status of its run.
    pub needs_person: Option<&'static str>,
    /// The gates that people have approved for it, and that it has not reached.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub approved_ahead: Vec<String>,
    /// Until it counts as done, with its soak time; unknown while it waits for a person.
    pub time_left_seconds: Option<u64>,
    pub run: Option<RunId>,
    /// Its runs before that one, oldest first.
    pub earlier_runs: Vec<RunId>,
    /// The temporary changes with which that run has ended.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub not_reverted: Vec<String>,
    /// How long it can wait, if it waits for a person.
    #[serde(skip)]
    pub(super) deadline: NeedDeadline,
    /// The fleet's gate that asks about it.
    #[serde(skip)]
    gate: Option<String>,
    /// Whether its run is paused; `None` unless that is open.
    #[serde(skip)]
    is_paused: Option<bool>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum FleetRowState {
    Pending,
    Starting,
    /// A finding keeps it from starting, and its first window has not passed.
    Blocked,
    Running,
    /// Its run, or its changed plan, waits for approval.
    Waiting,
    Paused,
    Parked,
    Soaking,
    Done,
    Failed,
    Skipped,
    /// The fleet ended before it knew the outcome.
    Unknown,
}

impl FleetRowState {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Starting => "starting",
            Self::Blocked => "blocked",
            Self::Running => "running",
            Self::Waiting => "waiting",
            Self::Paused => "paused",
            Self::Parked => "parked",
            Self::Soaking => "soaking",
            Self::Done => "done",
            Self::Failed => "failed",
            Self::Skipped => "skipped",
            Self::Unknown => "unknown",
        }
    }

    pub(super) fn needs_person(self) -> bool {
        matches!(self, Self::Blocked | Self::Waiting | Self::Paused | Self::Parked)
    }
}

impl FleetTable {
    /// `open_child` gives the state of a run that has not ended. The table has no expected times
    /// and no needs yet; [`Self::with_outlook`] adds them.
    pub fn of(
        fleet: &OpenRun,
        history: &FleetHistory,
        open_child: impl Fn(RunId) -> Option<OpenRun>,
        now: Timestamp,
    ) -> Self {
        let progress = &history.progress;
        let input = &progress.input;
        let mut clusters = Vec::new();
        for (position, wave) in input.waves.iter().enumerate() {
            clusters.extend(wave.done.iter().map(|done| (position, FleetRow::done(wave, done))));
        }
        for ((wave, planned), member) in input.members().zip(&progress.members) {
            let child = member.run.and_then(&open_child);
            let sources = RowSources { fleet, member, child: child.as_ref() };
            let forecast = planned.forecast.as_ref();
            let mut approved_ahead = Vec::new();
            if member.open_run().is_none()
                && !member.has_changed_plan()
                && member.finished_at.is_none()
                && member.completed_at.is_none()
            {
                let gates = forecast.iter().flat_map(|it| &it.gates).flatten();
                let is_kept =
                    |gate: &&String| fleet.approved.contains(&member_gate(gate, &planned.name));
                approved_ahead.extend(gates.filter(is_kept).cloned());
            }
            let (state, reason) = sources.state();
            let row = FleetRow {
                wave: wave.name.clone(),
                canary: wave.canary,
                cluster: planned.name.clone(),
                cluster_id: planned.id.clone(),
                label: planned.label().to_owned(),
                state,
                reason,
                from: forecast.and_then(|it| it.from.clone()),
                to: forecast.and_then(|it| it.to.clone()),
                starts_at: None,
                ends_at: member.completed_at,
                needs_person: None,
                approved_ahead,
                time_left_seconds: None,
                run: member.run,
                earlier_runs: member.earlier_runs.clone(),
                not_reverted: Vec::new(),
                deadline: match (&member.blockage, state) {
                    (Some(blockage), _) => NeedDeadline::At(blockage.needed_by),
                    (None, FleetRowState::Paused) => NeedDeadline::None,
                    (None, _) => NeedDeadline::Now,
                },
                gate: sources.gate(),
                is_paused: child.as_ref().map(|child| child.paused.is_some()),
            };
            clusters.push((member.wave, row));
        }
        clusters.sort_by_key(|(wave, _)| *wave);
        let left_out = input.warnings.iter().filter_map(|it| cluster_left_out(it));
        Self {
            name: input.name.clone(),
            workflow: input.workflow.clone(),
            max_failures: input.max_failures(None),
            stopped: is_stopped(progress),
            clusters: clusters.into_iter().map(|(_, row)| row).collect(),
            left_out: left_out.map(str::to_owned).collect(),
            ends_at: None,
            need: None,
            next_needed: None,
            run: fleet.run,
            progress: progress.clone(),
            now,
        }
    }

    /// Adds what the runs of the clusters that are not done have left. `state_of` gives a run's state.
    #[must_use]
    pub fn with_leftovers(mut self, state_of: impl Fn(RunId) -> Option<OpenRun>) -> Self {
        use FleetRowState::{Failed, Skipped, Unknown};
        for row in &mut self.clusters {
            let is_given_up = matches!(row.state, Failed | Skipped | Unknown);
            let run = row.run.filter(|_| is_given_up).and_then(&state_of);
            if let Some(run) = run.filter(has_leftovers) {
                let changes = run.held.values().map(change::headline);
                row.not_reverted = changes.map(str::to_owned).collect();
            }
        }
        self
    }

    /// Completes the commands in each reason, with the hints of the fleet.
    #[must_use]
    pub fn completed(mut self, hints: &Hints) -> Self {
        for row in &mut self.clusters {
            let name = format!("{}: ", row.cluster);
            let complete = |line| hints.complete(&format!("{name}{line}")).split_off(name.len());
            row.reason = row.reason.split_inclusive('\n').map(complete).collect();
        }
        self
    }

    /// `2 of 5 clusters done, 1 running, 2 pending`
    pub fn summary(&self) -> String {
        use FleetRowState as State;
        let count = |state| self.rows_in(state).count();
        let all = self.clusters.len();
        let mut parts = vec![format!("{} of {all} clusters done", count(State::Done))];
        for state in [
            State::Failed,
            State::Unknown,
            State::Parked,
            State::Blocked,
            State::Waiting,
            State::Paused,
            State::Starting,
            State::Running,
            State::Soaking,
            State::Skipped,
            State::Pending,
        ] {
            let count = count(state);
            parts.extend((count > 0).then(|| format!("{count} {}", state.as_str())));
        }
        if !self.left_out.is_empty() {
            parts.push(format!("{} left out", self.left_out.len()));
        }
        parts.join(", ")
    }

    /// What a fleet is doing that is neither paused nor at a gate.
    pub fn headline(&self) -> String {
        let summary = self.summary();
        let canary = self.progress.failures().find(|(one, _)| one.has_relapsed);
        if let Some((one, why)) = canary {
            return format!("The canary {} has failed: {why}. {summary}.", one.name);
        }
        match self.most_urgent() {
            Some(row) => format!("{} needs a person: {}. {summary}.", row.label, row.reason),
            None if self.stopped => {
                format!("Stopped for its failures; what is under way may finish: {summary}.")
            }
            None => match self.progress.failures().next() {
                Some((one, why)) => format!("{} has failed: {why}. {summary}.", one.name),
                None => format!("In progress: {summary}."),
            },
        }
    }

    /// The first of the clusters that can wait least for a person.
    fn most_urgent(&self) -> Option<&FleetRow> {
        let waiting = self.clusters.iter().filter(|row| row.waits_for_person());
        waiting.min_by_key(|row| row.deadline)
    }

    /// Whether that is a cluster whose run needs a person.
    pub(super) fn is_run_most_urgent(&self) -> bool {
        self.most_urgent().is_some_and(|row| row.needs_person.is_some())
    }

    pub(super) fn needs_person(&self) -> bool {
        self.clusters.iter().any(FleetRow::waits_for_person)
    }

    /// Commands for the first clusters that need a person or have failed.
    pub(super) fn options(&self, adviser: &Adviser<'_>) -> Vec<RunOption> {
        let mut options = Vec::new();
        let waiting = self.clusters.iter().filter(|row| row.waits_for_person());
        for row in waiting.take(SUGGESTED) {
            let name = &row.cluster;
            if row.gate.is_some() {
                let effect = format!("shows what has changed on {name}");
                options.extend(adviser.option(Suggestion::Status, &effect));
            } else if row.state == FleetRowState::Blocked {
                let retry = Suggestion::RetryCluster(name);
                options.extend(adviser.option(retry, "checks the cluster again at once"));
                let skip = Suggestion::SkipCluster(name);
                options.extend(adviser.option(skip, "leaves the cluster out"));
            } else if let Some(run) = row.run {
                let effect = format!("shows what {name} needs");
                options.extend(adviser.option(Suggestion::ExplainOther(run), &effect));
            }
        }
        for row in self.rows_in(FleetRowState::Failed).take(SUGGESTED) {
            let retry = Suggestion::RetryCluster(&row.cluster);
            options.extend(adviser.option(retry, "tries the cluster again"));
            let skip = Suggestion::SkipCluster(&row.cluster);
            options.extend(adviser.option(skip, "leaves the cluster out"));
        }
        options
    }

    /// The open children that are paused, or those that are not.
    pub fn open_children(&self, paused: bool) -> Vec<RunId> {
        let rows = self.clusters.iter();
        let wanted = rows.filter(|row| row.is_paused == Some(paused));
        wanted.filter_map(|row| row.run).collect()
    }

    /// The runs that the fleet has not seen end.
    pub fn open_runs(&self) -> Vec<RunId> {
        let members = self.progress.members.iter();
        members.filter_map(MemberProgress::open_run).collect()
    }

    /// The latest runs of the clusters that are not done, and that no person has given up on. By
    /// cluster id.
    pub fn unchecked(&self) -> BTreeMap<String, RunId> {
        let members = self.progress.input.members().zip(&self.progress.members);
        let open = members.filter(|(_, one)| {
            one.state == MemberState::Pending || one.is_unsettled() || one.is_counted_failure()
        });
        open.filter_map(|((_, planned), one)| Some((planned.id.clone(), one.run?))).collect()
    }

    /// The open runs that a request to the fleet cancels, each with its cluster: all for a
    /// rejection, one for a skip. The fleet itself cancels a run that is starting.
    pub fn withdrawn_by(&self, action: &Action) -> Vec<(String, RunId)> {
        let skipped = if let Action::Signal { signal, payload } = action
            && signal == CLUSTER_SIGNAL
            && let Ok(wanted) = payload.to::<ClusterOverride>()
        {
            (wanted.action == ClusterAction::Skip).then_some(wanted.cluster)
        } else {
            None
        };
        let is_meant = |member: &&MemberProgress| {
            member.state != MemberState::Starting
                && (matches!(action, Action::Reject { gate } if !is_change_gate(gate))
                    || skipped.as_ref() == Some(&member.name))
        };
        let members = self.progress.members.iter().filter(is_meant);
        let open = members.filter_map(|member| Some((member.name.clone(), member.open_run()?)));
        open.collect()
    }

    fn rows_in(&self, state: FleetRowState) -> impl Iterator<Item = &FleetRow> {
        self.clusters.iter().filter(move |row| row.state == state)
    }
}

impl FleetRow {
    fn done(wave: &FleetWave, cluster: &DoneCluster) -> Self {
        Self {
            wave: wave.name.clone(),
            canary: wave.canary,
            cluster: cluster.name.clone(),
            cluster_id: cluster.id.clone(),
            label: short_name(&cluster.name).to_owned(),
            state: FleetRowState::Done,
            reason: cluster.why.clone(),
            from: None,
            to: None,
            starts_at: None,
            ends_at: None,
            needs_person: None,
            approved_ahead: Vec::new(),
            time_left_seconds: None,
            run: None,
            earlier_runs: Vec::new(),
            not_reverted: Vec::new(),
            deadline: NeedDeadline::None,
            gate: None,
            is_paused: None,
        }
    }

    /// `4.16.21 to 4.18.5`, and only the latter once its run has completed.
    pub fn release(&self) -> String {
        let has_arrived = matches!(self.state, FleetRowState::Soaking | FleetRowState::Done);
        match (&self.from, &self.to) {
            (Some(from), Some(to)) if from != to && !has_arrived => format!("{from} to {to}"),
            (from, to) => to.as_ref().or(from.as_ref()).cloned().unwrap_or_default(),
        }
    }

    /// Why a person has to look at it, if so.
    pub fn need(&self) -> Option<&str> {
        (self.waits_for_person() || self.state == FleetRowState::Failed).then_some(&self.reason)
    }

    pub(super) fn waits_for_person(&self) -> bool {
        self.state.needs_person() || self.needs_person.is_some()
    }

    pub fn allows(&self, action: ClusterAction) -> bool {
        use FleetRowState::{Blocked, Done, Failed, Skipped};
        match action {
            ClusterAction::Skip => !matches!(self.state, Done | Skipped),
            ClusterAction::Retry => matches!(self.state, Blocked | Failed | Skipped),
        }
    }
}

#[expect(clippy::ref_option, reason = "serde passes the field by reference")]
fn as_rfc3339<S: Serializer>(at: &Option<Timestamp>, serializer: S) -> Result<S::Ok, S::Error> {
    at.map(format::rfc3339).serialize(serializer)
}

struct RowSources<'a> {
    fleet: &'a OpenRun,
    member: &'a MemberProgress,
    child: Option<&'a OpenRun>,
}

impl RowSources<'_> {
    fn gate(&self) -> Option<String> {
        let MemberState::Changed(change) = &self.member.state else {
            return None;
        };
        Some(change_gate(&self.member.name, change))
    }

    fn state(&self) -> (FleetRowState, String) {
        let failure = self.member.last_failure.as_deref();
        let before = failure.map_or_else(String::new, |why| format!("before: {why}"));
        let goes_on = match (self.child, self.member.withdrawal) {
            (Some(child), _) if child.cancelling => "; its run is being cancelled",
            (Some(_), _) if self.member.is_skipped() => "; its run stops before its next change",
            (Some(_), Some(Withdrawal::GoesOn)) => "; its run has changed the cluster, and goes on",
            (Some(_), _) => "; its run is still open",
            (None, Some(Withdrawal::GoesOn)) => "; its run had changed the cluster, and has ended",
            (None, Some(Withdrawal::Cancelled)) => "; its run was cancelled before any change",
            (None, Some(Withdrawal::Stopped)) => "; its run had started, and was cancelled",
            (None, Some(Withdrawal::Ended) | None) => "",
        };
        match &self.member.state {
            MemberState::Changed(_) | MemberState::Blocked if self.fleet.cancelling => {
                (FleetRowState::Pending, before)
            }
            _ if self.fleet.ended.is_some() && self.member.is_unsettled() => {
                let reason = format!("the fleet ended before the cluster was checked{goes_on}");
                (FleetRowState::Unknown, reason)
            }
            MemberState::Pending => (FleetRowState::Pending, before),
            MemberState::Changed(change) => {
                let gate = change_gate(&self.member.name, change);
                let first = change.lines.first().map_or("", String::as_str);
                let reason = format!("approval at gate {gate}: {first}");
                (FleetRowState::Waiting, reason)
            }
            MemberState::Starting | MemberState::Blocked => match &self.member.blockage {
                Some(blockage) => {
                    let end = local_time::moment(blockage.fails_at);
                    let reason = format!("{}; the fleet checks again until {end}", blockage.why);
                    (FleetRowState::Blocked, reason)
                }
                None => (FleetRowState::Starting, self.last_error()),
            },
            MemberState::Running { .. } => self.running(),
            MemberState::Soaking { .. } | MemberState::WaveSoak { .. } => {
                (FleetRowState::Soaking, self.last_error())
            }
            MemberState::Done => {
                let found = self.member.worse.as_ref().or(self.member.at_target.as_ref());
                let found = found.map_or("", String::as_str);
                let between = failure.filter(|_| !found.is_empty()).map_or("", |_| "; ");
                (FleetRowState::Done, format!("{found}{between}{before}"))
            }
            MemberState::Failed { is_accepted } => {
                let accepted = if *is_accepted { " (accepted)" } else { "" };
                let why = failure.unwrap_or_default();
                (FleetRowState::Failed, format!("{why}{goes_on}{accepted}"))
            }
            MemberState::Skipped { by, reason } => {
                let between = failure.map_or("", |_| "; ");
                let blocked = self.member.skipped_blockage.as_ref();
                let blocked = blocked.map_or_default(|why| format!("; it was blocked: {why}"));
                let reason = format!("by {by}: {reason}{blocked}{goes_on}{between}{before}");
                (FleetRowState::Skipped, reason)
            }
        }
    }

    fn running(&self) -> (FleetRowState, String) {
        let Some(child) = self.child else {
            return (FleetRowState::Running, "its run has ended".to_owned());
        };
        if let Some(why) = suspension_reason(child) {
            return match child.parked {
                Some(_) => (FleetRowState::Parked, why),
                None => (FleetRowState::Paused, why),
            };
        }
        match child.open_gates().next() {
            Some(gate) if is_about_findings(gate) => {
                (FleetRowState::Waiting, "blocked by the preflight".to_owned())
            }
            Some(gate) => (FleetRowState::Waiting, format!("approval at gate {gate}")),
            None => (FleetRowState::Running, step(child).unwrap_or_default()),
        }
    }

    /// Why the fleet's step for this cluster waits for another attempt.
    fn last_error(&self) -> String {
        let error = |open: &OpenCommand| {
            let OpenCommand::Activity(step) = open else {
                return None;
            };
            let Phase::RetryDue { error, .. } = &step.phase else {
                return None;
            };
            // Each of the fleet's steps names its cluster.
            let CheckMember { cluster } = step.input.to().ok()?;
            (cluster == self.member.name).then(|| format!("retrying: {error}"))
        };
        self.fleet.open.values().find_map(error).unwrap_or_default()
    }
}
