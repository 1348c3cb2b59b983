//! One run's status: current work, waits and their causes, and the user's options.

mod lead;
mod object;
mod rows;

use std::time::Duration;

use console::Style;
use windlass_engine::Pause;
use windlass_engine::view::{Decision, GateView, StepKind, StepState, StepView};
use windlass_workflows::recorded::is_freeze_timer;

use crate::local_time;
use crate::report::cause::abridged;
use crate::report::change::{self, ChangeFate, ChangeGroup};
use crate::report::format::{self, PushLine as _};
use crate::report::list::ago;
use crate::report::person::{self, GateToCome};
use crate::report::printable::{Printable, TextStyle, quoted};
use crate::report::progress::ClusterProgress;
use crate::report::result::{end_row, follow_up, left_out_by};
use crate::report::run_details::RunDetails;
use crate::report::schedule::RunSchedule;
use crate::report::suggestion::Suggestion;
use crate::report::watch::{WatchStatus, latest_unseen};
use crate::report::worse;
use crate::report::wrap::wrap;
use crate::report::{backups, gate_facts, logbook, options, parked, replica, rollout};
use crate::run::labels;
use crate::run::model::RunModel;
use crate::run::planned_gate::is_ahead;
use crate::run::recorded::{EndCause, PauseCause, is_about_findings, is_renewed};
use crate::run::state::RunState;

pub use object::Object;
pub use rows::StatusRow;

/// The column where header values start.
const HEAD: usize = 13;

/// A replica that works catches up within this time.
const USUAL_LAG: Duration = Duration::from_mins(5);

/// The plan lists all.
const GATES_TO_COME: usize = 5;

impl RunDetails<'_> {
    /// The status as text, within the terminal width.
    pub fn text(&self, style: TextStyle) -> Printable {
        self.summary(style).then(&self.particulars(style))
    }

    /// The same for a person who is about to take the run over. The summary comes last, so that it is
    /// on the screen together with the question.
    pub fn text_before_takeover(&self, style: TextStyle) -> Printable {
        let gates = self.run.view.gates.iter();
        let ahead = gates.filter(|it| is_ahead(it) && it.decision.is_some());
        let ahead: Vec<&str> = ahead.map(|it| it.name.as_str()).collect();
        let mut rows = Vec::new();
        if !ahead.is_empty() {
            rows.push(("approved", format!("in advance: {}", ahead.join(", "))));
        }
        let rows = aligned(rows, style.width.unwrap_or(usize::MAX));
        let particulars = self.particulars(style).plain("\n");
        particulars.then(&self.summary(style)).plain(&rows)
    }

    /// What is wrong, how far the run is, and when it needs a person.
    fn summary(&self, style: TextStyle) -> Printable {
        let bold = Style::new().bold().force_styling(style.coloured);
        let width = style.width.unwrap_or(usize::MAX);
        let red = bold.clone().red();
        let mut text = Printable::default();
        for alarm in self.alarms() {
            let mut lines = wrap(&alarm.text, width, 2);
            if let Some(next) = &alarm.next {
                lines.extend([alarm.lead().to_owned(), format!("  {next}")]);
            }
            for line in lines {
                text = text.styled(&line, &red).plain("\n");
            }
        }
        let found = super::overtaken::headline(self.run).into_iter();
        for line in found.chain(super::overtaken::what_is_left(self.run)) {
            for line in wrap(&line, width, 2) {
                text = text.styled(&line, &bold).plain("\n");
            }
        }
        let progress = self.progress();
        for line in wrap(&self.title(), width, 2) {
            text = text.styled(&line, &bold).plain("\n");
        }
        text.plain(&self.lead(&progress, width))
    }

    fn particulars(&self, style: TextStyle) -> Printable {
        let bold = Style::new().bold().force_styling(style.coloured);
        let width = style.width.unwrap_or(usize::MAX);
        let progress = self.progress();
        let mut text = Printable::of("\n").plain(&self.head(width, style.verbose));
        let mut section = |title: &str, lines: Vec<String>| {
            let lines: String = lines
                .iter()
                .flat_map(|line| wrap(&format!("  {}", local_time::local_times(line)), width, 2))
                .map(|line| line + "\n")
                .collect();
            if !lines.is_empty() {
                text = std::mem::take(&mut text)
                    .plain("\n")
                    .styled(title, &bold)
                    .plain("\n")
                    .plain(&lines);
            }
        };
        for (title, lines) in self.findings(style.verbose) {
            section(title, lines);
        }
        for (title, lines) in self.present(&progress, width, style.verbose) {
            section(title, lines);
        }
        section("not seen", latest_unseen(&self.run.watch));
        if let Some(fleet) = &self.fleet {
            section("clusters", fleet.lines(Some(width.saturating_sub(2))));
        }
        section("gates", self.gates(width, style.verbose));
        let approvals = [self.approval_lines(), self.withdrawal_lines()];
        section("approvals", approvals.concat());
        for (title, lines) in self.background(style.verbose) {
            section(title, lines);
        }
        if self.run.view.state.is_suspended() || self.run.overtaking().is_some() {
            let halt = match PauseCause::of_run(&self.run.view.state) {
                Some(PauseCause::Restored { .. } | PauseCause::Overtaken) => "held",
                Some(_) if self.run.view.state.parked.is_none() => "paused",
                Some(_) | None => "parked",
            };
            section(halt, parked::explain(&self.run.view.state, &self.run.hints));
            let mut options = options::of_run(self);
            self.fit_options(&mut options);
            let lines = options.into_iter().flat_map(|mut option| {
                option.add_hints(&self.run.hints);
                option.lines(width.saturating_sub(2))
            });
            section("next", lines.collect());
        }
        text
    }

    /// The sections on what has gone wrong around the run, or stands in its way.
    fn findings(&self, in_full: bool) -> Vec<(&'static str, Vec<String>)> {
        let state = &self.run.view.state;
        let compared = &self.run.worse.now;
        let mut sections = vec![(worse::WORSE, worse::lines(compared, in_full))];
        if state.ended.is_none() {
            sections.push(("workloads", compared.warnings.values().cloned().collect()));
        }
        let interference = self.run.interference.iter().map(|one| one.line(state));
        sections.push(("interference", interference.collect()));
        sections.push(("stops", self.stop_lines()));
        sections
    }

    /// Unless `in_full`, only what is wrong, and what a person may have to deal with.
    fn background(&self, in_full: bool) -> Vec<(&'static str, Vec<String>)> {
        let view = &self.run.view;
        let has_ended = view.state.ended.is_some();
        let schedule = RunSchedule::of(view);
        let mut deadlines = schedule.deadlines(self.now, in_full);
        let mut sections = if in_full {
            deadlines.extend(self.situation().next_check());
            vec![
                ("gates to come", self.gates_to_come()),
                ("alerts", self.alerts().collect()),
                ("backups", backups::lines(view, self.is_missing)),
                ("windows", schedule.windows(self.now)),
            ]
        } else if has_ended {
            vec![("backups", backups::places(view, self.is_missing))]
        } else {
            vec![
                ("backups", backups::missing(view, self.is_missing)),
                ("windows", schedule.warnings(self.now)),
            ]
        };
        sections.push(("deadlines", deadlines));
        for group in change::groups(self.run) {
            let needs_person = match group.fate {
                ChangeFate::MustBeFinished => true,
                ChangeFate::Stays => !self.run.is_driven,
                ChangeFate::Reverted => false,
            };
            if in_full || has_ended || needs_person {
                sections.push((group.title, self.changes(&group)));
            }
        }
        sections
    }

    /// Without those that the run has put into its error, or into the notes of its cancel.
    fn alerts(&self) -> impl DoubleEndedIterator<Item = String> {
        let end = end_row(&self.run.view.state).map_or_default(|(_, text)| text.replace('\n', " "));
        let notes = self.run.alerts.iter().map(|note| note.0.replace('\n', " "));
        notes.filter(move |note| !end.contains(note))
    }

    /// The rows that stand for sections of `-v`.
    fn folded(&self, width: usize) -> Vec<(&'static str, String)> {
        let alerts = self.alerts().rev().collect::<Vec<_>>().join("; ");
        let mut rows = vec![("alerts", format::one_line(&alerts, width.clamp(40, 100) - HEAD))];
        for group in change::groups(self.run) {
            if group.fate == ChangeFate::Reverted && self.run.view.state.ended.is_none() {
                let changes = format::count(group.changes.len(), "temporary change");
                rows.push(("on record", format!("{changes}; -v shows all")));
            }
        }
        rows
    }

    fn head(&self, width: usize, in_full: bool) -> String {
        let mut rows = [self.origin(in_full), self.outcome(in_full)].concat();
        if !in_full {
            rows.extend(self.folded(width));
        }
        aligned(rows, width)
    }

    fn origin(&self, in_full: bool) -> Vec<(&'static str, String)> {
        let state = &self.run.view.state;
        let mut rows = vec![("run", state.run.to_string())];
        if in_full {
            let subject = super::list::subject(state);
            let build = &self.run.view.build;
            rows.push((
                "workflow",
                format!("{subject} (revision {}, windlass {build})", state.revision),
            ));
        }
        // The title has the cluster's name.
        if in_full || self.fleet.is_some() || labels::cluster(state).is_none() {
            rows.push(self.target());
        }
        let started = local_time::moment(state.started_at);
        rows.push(("started", format!("{started} by {}", self.run.view.by)));
        rows.extend(labels::reason(state).map(|reason| ("reason", reason.to_owned())));
        if let Some(ended) = self.run.view.ended_at {
            rows.push((
                "ended",
                format!(
                    "{}, after {}",
                    local_time::moment(ended),
                    format::duration(ended.since(state.started_at))
                ),
            ));
        } else {
            if in_full {
                rows.push(("running for", format::duration(self.now.since(state.started_at))));
            }
            rows.push(("driven by", self.run.hints.complete(&self.driver())));
        }
        rows
    }

    /// What holds the run up, or how it has ended.
    fn outcome(&self, in_full: bool) -> Vec<(&'static str, String)> {
        let state = &self.run.view.state;
        let mut rows = Vec::new();
        if let Some(why) = self.run.obstacle().filter(|_| state.ended.is_none()) {
            rows.push(("held up by", self.run.hints.complete(why)));
        }
        if let Some(status) = self.replica
            && (in_full
                || status.since.is_some_and(|at| self.now.since(at) > USUAL_LAG)
                || status.state.error.is_some())
        {
            rows.push(("replica", replica::text(status, self.now)));
        }
        rows.extend(end_row(state).map(|(name, text)| (name, self.run.hints.complete(&text))));
        rows.push(("left out", left_out_by(&self.run.view).join("\n")));
        rows.extend(follow_up(state).iter().map(|line| ("", self.run.hints.complete(line))));
        if let Some((names, at)) = gate_facts::critical_alerts(self.run) {
            let at = local_time::moment(at);
            rows.push(("critical", format!("firing at {at}: {names}")));
        }
        rows
    }

    fn target(&self) -> (&'static str, String) {
        match (&self.fleet, &self.run.view.state.cluster) {
            (Some(fleet), _) => {
                let text = format!("{}: {}, {}", fleet.name, fleet.workflow, fleet.summary());
                ("fleet", text)
            }
            (None, cluster) => {
                let id = cluster.as_deref().unwrap_or("none");
                let named =
                    labels::cluster(&self.run.view.state).map(|name| format!("{name} ({id})"));
                ("cluster", named.unwrap_or_else(|| id.to_owned()))
            }
        }
    }

    fn describe_state(&self) -> String {
        let view = &self.run.view;
        if let Some(why) = parked::hold(&view.state) {
            return format!("held: {why}");
        }
        let state = self.state();
        let mut text = state.label().to_owned();
        if let (RunState::Ended(EndCause::Cancelled), Some(cancel)) = (state, &view.cancel) {
            let why = cancel.reason.as_ref().map(|reason| format!(": {reason}"));
            return format!("{text} by {}{}", cancel.by, why.unwrap_or_default());
        }
        if let RunState::Ended(_) | RunState::Paused(PauseCause::Overtaken) = state {
            return text;
        }
        if let Some(Pause { by, reason, since, .. }) = &view.state.paused {
            let at = local_time::moment(*since);
            text = if state == RunState::Paused(PauseCause::PlanUnapproved) {
                format!("{text} of its plan")
            } else if matches!(state, RunState::Paused(_)) {
                format!("{text} by {by} at {at}: {reason}")
            } else {
                format!("{text}, paused by {by} at {at}: {reason}")
            };
        }
        let Some(cancel) = &view.cancel else {
            return text;
        };
        let why = cancel.reason.as_ref().map(|reason| format!(": {reason}"));
        let cancelled = format!("being cancelled by {}{}", cancel.by, why.unwrap_or_default());
        if state == RunState::Cancelling { cancelled } else { format!("{text}, {cancelled}") }
    }

    fn driver(&self) -> String {
        let has_open_pool =
            crate::run::open_pool::open_pool_warning(&self.run.view.state).is_some();
        if self.worker.is_none()
            && self.elsewhere.is_none()
            && self.run.overtaking().is_some()
            && !has_open_pool
        {
            return "not running".to_owned();
        }
        if let Some(elsewhere) = self.elsewhere {
            let idle = || format!("not running; its journal is on {}", elsewhere.machine());
            return elsewhere.driver.clone().unwrap_or_else(idle);
        }
        let adviser = self.adviser();
        if let (None, Some(warning)) = (self.worker, adviser.open_pool_warning()) {
            return format!("not running; {warning}");
        }
        match self.worker {
            Some(owner) => {
                let warning = self.run.cut_off_warning().map(|it| format!("; {it}"));
                format!("pid {} on {}{}", owner.pid, owner.host, warning.unwrap_or_default())
            }
            None if self.run.obstacle().is_some()
                || super::unreplayable::is_parked(&self.run.view.state)
                || adviser.fit(Suggestion::Resume) != Some(Suggestion::Resume) =>
            {
                "not running".to_owned()
            }
            None => {
                let before = RunSchedule::of(&self.run.view).needed_before(self.now);
                format!(
                    "not running; continue with `{}`{}",
                    adviser.next(Suggestion::Resume),
                    before.map_or_default(|it| format!(" {it}"))
                )
            }
        }
    }

    /// The sections on what is happening now.
    fn present(
        &self,
        progress: &ClusterProgress,
        width: usize,
        in_full: bool,
    ) -> Vec<(&'static str, Vec<String>)> {
        let Some(watch) = self.watch_status() else {
            return vec![("now", self.under_way(progress, width, in_full))];
        };
        let width = Some(width.saturating_sub(2));
        let mut now = vec![watch.summary(width)];
        if watch.sees_cluster() {
            now.extend(watch.situation.rest_of_headline(width));
        }
        if let Some(look) = watch.cause().and_then(|cause| cause.look) {
            now.push(format!("  {}", self.run.hints.complete(&look)));
        }
        now.extend(watch.brief_findings(width));
        vec![
            ("now", now),
            ("warnings", self.warnings(&watch)),
            ("alerts", abridged(watch.alerts())),
            ("progress", watch.progress_table(width)),
            ("nodes", watch.node_tables(width)),
        ]
    }

    fn warnings(&self, watch: &WatchStatus<'_>) -> Vec<String> {
        let mut lines = Vec::new();
        for warning in &self.run.watch.warnings {
            lines.push(watch.warning(warning));
            if watch.sees_cluster() {
                lines.push(format!("  {}", self.run.hints.complete(&warning.remedy)));
            }
        }
        lines
    }

    /// The current work, blockers first.
    fn under_way(&self, progress: &ClusterProgress, width: usize, in_full: bool) -> Vec<String> {
        let situation = self.situation();
        let inner = Some(width.saturating_sub(2));
        let mut lines: Vec<String> = situation.headline(inner).into_iter().collect();
        lines.extend(situation.rest_of_headline(inner));
        lines.extend(
            situation
                .cause()
                .and_then(|cause| cause.look)
                .map(|look| format!("  {}", self.run.hints.complete(&look))),
        );
        let has_window_row = self.has_awaited_window_row(progress);
        let shown = |step: &StepView| {
            in_full || !has_window_row || !matches!(step.kind, StepKind::Timer { .. })
        };
        lines.extend(self.with_work(abridged(situation.others()), progress, width, shown));
        lines
    }

    /// Whether a row names the window that the run waits for. Its timer then says nothing more.
    pub fn has_awaited_window_row(&self, progress: &ClusterProgress) -> bool {
        self.run.awaits_window() && self.next_window(progress).is_some()
    }

    /// The details below the headline: findings, updating nodes and steps.
    pub fn evidence(&self, width: usize) -> Vec<String> {
        let no_table = ClusterProgress::default();
        self.with_work(self.situation().others(), &no_table, width, |_| true)
    }

    /// Adds the updating nodes and the `shown` steps. It counts no pool that `progress` has.
    pub fn with_work(
        &self,
        findings: Vec<String>,
        progress: &ClusterProgress,
        width: usize,
        shown: impl Fn(&StepView) -> bool,
    ) -> Vec<String> {
        if self.fleet.is_some() {
            // Its table says more than its steps.
            return Vec::new();
        }
        let situation = self.situation();
        let mut lines = findings;
        for pool in situation.rollouts() {
            let width = Some(width.saturating_sub(2));
            lines.extend(match progress.pool(&pool.pool) {
                Some(_) => rollout::under_way(&pool, self.now, width),
                None => rollout::table(&pool, self.now, width, usize::MAX),
            });
        }
        // A gate has its own lines, and so has the freeze that a timer waits for.
        let is_told = |step: &StepView| {
            matches!(step.kind, StepKind::Gate { .. })
                || is_freeze_timer(&step.summary) && situation.freeze().is_some()
        };
        let steps = situation.steps().into_iter();
        let steps = steps.filter(|step| !is_told(step) && shown(step));
        lines.extend(steps.flat_map(|step| self.step(step)));
        lines
    }

    /// Renders an open step.
    pub fn step(&self, step: &StepView) -> Vec<String> {
        let attempt =
            if step.attempts > 1 { format!(", attempt {}", step.attempts) } else { String::new() };
        let mut lines = vec![match &step.kind {
            StepKind::Timer { .. } if is_renewed(step) => {
                format!("{} {}", step.command, step.summary)
            }
            StepKind::Timer { due_at } => {
                format!(
                    "{} {}, until {}, {}",
                    step.command,
                    step.summary,
                    local_time::moment(*due_at),
                    self.situation().pace(step)
                )
            }
            StepKind::Activity { .. } | StepKind::Signal { .. } | StepKind::Gate { .. } => {
                format!(
                    "{} {}, since {} ({}{attempt})",
                    step.command,
                    step.summary,
                    local_time::moment(step.started_at),
                    self.situation().pace(step)
                )
            }
        }];
        match step.state {
            StepState::RetryDue { due_at } if !self.run.view.state.is_suspended() => {
                lines.push(format!("  next attempt at {}", local_time::moment(due_at)));
            }
            StepState::InDoubt => {
                lines.push("  interrupted: it may or may not have taken effect".to_owned());
            }
            StepState::RetryDue { .. }
            | StepState::Running
            | StepState::Waiting
            | StepState::Done
            | StepState::Skipped
            | StepState::Failed
            | StepState::GivenUp => {}
        }
        if let Some(limit) = step.timeout {
            lines.push(format!("  timeout of each attempt: {}", format::duration(limit)));
        }
        if let Some(error) = &step.error {
            lines.push(self.run.hints.complete(&format!("  last error: {error}")));
        }
        lines
    }

    fn gates(&self, width: usize, in_full: bool) -> Vec<String> {
        let mut lines = Vec::new();
        for gate in &self.run.view.gates {
            match (&gate.decision, gate.opened_at) {
                (None, Some(opened)) => {
                    let name = if is_about_findings(&gate.name) {
                        "accept the findings"
                    } else {
                        &gate.name
                    };
                    lines.push(format!(
                        "{name}: open since {} ({})",
                        local_time::moment(opened),
                        ago(opened, self.now)
                    ));
                    let text = self.run.hints.complete(&gate.text);
                    lines.extend(quoted(&text).iter().map(|line| format!("  {line}")));
                    let facts =
                        gate_facts::lines(self.run, gate, self.now, width.saturating_sub(4));
                    lines.extend(facts.iter().map(|line| format!("  {line}")));
                    let approval = options::approval(self, gate);
                    lines.extend(
                        approval.map(|it| self.run.hints.complete(&format!("  {}", it.text))),
                    );
                }
                (Some(decision), _) if in_full => lines.push(decided(self.run, gate, decision)),
                (_, _) => {}
            }
        }
        lines
    }

    fn gates_to_come(&self) -> Vec<String> {
        let gates = person::gates_to_come(self.run, self.now);
        let line =
            |next: &GateToCome<'_>| format!("{}: about {}", next.gate, local_time::moment(next.at));
        let mut lines: Vec<String> = gates.iter().take(GATES_TO_COME).map(line).collect();
        if gates.len() > GATES_TO_COME {
            lines.push(format!("and {} more", gates.len() - GATES_TO_COME));
        }
        lines
    }

    fn changes(&self, group: &ChangeGroup<'_>) -> Vec<String> {
        let mut lines = Vec::new();
        for held in &group.changes {
            let since = local_time::moment(held.since);
            lines.push(format!("{}, since {since}", change::describe(held)));
            if group.is_for_hands {
                lines.extend(change::with_revert_command(held).into_iter().skip(1));
            }
        }
        lines.extend(group.caveat.map(str::to_owned));
        if group.fate == ChangeFate::Reverted {
            lines.extend(self.age_of_pauses());
        }
        let hints = &self.run.hints;
        lines.iter().map(|line| hints.complete(line)).collect()
    }
}

/// Names and their values, in two columns.
fn aligned(rows: Vec<(&str, String)>, width: usize) -> String {
    let mut text = String::new();
    for (mut name, value) in rows {
        let value = local_time::local_times(&value);
        let lines = value.lines();
        for line in lines.flat_map(|line| wrap(line, width.saturating_sub(HEAD), 0)) {
            text.line(format!("{:<HEAD$}{line}", std::mem::take(&mut name)));
        }
    }
    text
}

/// A gate decision, its authors and its scope.
pub fn decided(run: &RunModel, gate: &GateView, decision: &Decision) -> String {
    let verb = if !decision.approved {
        "rejected"
    } else if is_ahead(gate) {
        "approved in advance"
    } else {
        "approved"
    };
    let why = decision.reason.as_ref().map_or_default(|why| format!(": {why}"));
    let bound = logbook::bound_to(decision.seen.as_deref(), decision.plan.as_deref());
    let earlier = run.co_approvers.get(&gate.name);
    let mut names = earlier.filter(|_| decision.approved).cloned().unwrap_or_default();
    names.push(decision.by.clone());
    format!(
        "{}: {verb} by {} at {}{bound}{why}",
        gate.name,
        names.join(" and "),
        local_time::moment(decision.at)
    )
}
