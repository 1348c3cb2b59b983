//! Renders a board as a frame. Pure, for testability.

use std::collections::BTreeMap;
use std::time::Duration;

use console::Style;
use windlass_activities::condition::Severity;
use windlass_engine::view::{StepKind, StepState, StepView};
use windlass_engine::{OpenRun, Timestamp};
use windlass_history::report::cause::{self, Situation, rough};
use windlass_history::report::forecast::{Forecast, TimeRemaining, ends_about};
use windlass_history::report::hints::Hints;
use windlass_history::report::unfinished::Alarm;
use windlass_history::report::watch::{WatchStatus, unseen};
use windlass_history::report::{format, logbook, recheck, rollout};
use windlass_history::run::labels;
use windlass_history::run::model::RunModel;
use windlass_history::run::state::RunState;

use crate::live::canvas::Canvas;

/// Number of finished steps listed.
const DONE: usize = 2;

/// A daemon's message can fill a screen.
const PROBLEM_LENGTH: usize = 400;

/// Number of upcoming steps listed.
const AHEAD: usize = 3;

/// Line limit for ordinary waits; `windlass status` shows them all.
const WAITS: usize = 3;

/// Undone changes that are named; `windlass status` has all.
const INTERFERENCE: usize = 2;

/// Minimum useful table height: title, header and two nodes.
const TABLE: usize = 4;

/// Draws one run.
pub(crate) fn frame(board: &RunModel, now: Timestamp, canvas: &Canvas) -> Vec<String> {
    if let Some(watch) = board.watch_status(now) {
        return watch_frame(board, &watch, canvas);
    }
    let situation = board.at(now);
    let mut lines = header(board, &situation, canvas);
    let mut done = done(board, canvas);
    let mut ahead = ahead(&situation, canvas);
    let under_way = under_way(&situation, &board.hints, canvas);
    // Keep one line for the cursor. When space is short, drop upcoming steps first, then finished
    // steps, then nodes.
    let mut room = canvas.height.saturating_sub(lines.len() + under_way.len() + 1);
    let table = rollouts(&situation, &BTreeMap::new(), canvas, usize::MAX).len().min(TABLE);
    if done.len() + table + ahead.len() > room {
        ahead.truncate(1);
    }
    if done.len() + table + ahead.len() > room {
        done.truncate(1);
    }
    room = room.saturating_sub(done.len() + ahead.len());
    lines.extend(done);
    lines.extend(under_way);
    lines.extend(rollouts(&situation, &BTreeMap::new(), canvas, room));
    lines.extend(ahead);
    lines.truncate(canvas.height.saturating_sub(1).max(1));
    lines
}

/// A watch has no steps worth listing, so the cluster gets their room.
fn watch_frame(board: &RunModel, watch: &WatchStatus<'_>, canvas: &Canvas) -> Vec<String> {
    let situation = &watch.situation;
    let mut lines = header(board, situation, canvas);
    if watch.sees_cluster() {
        lines.extend(under_way(situation, &board.hints, canvas));
        for warning in &watch.log.warnings {
            let remedy = board.hints.complete(&warning.remedy);
            lines.extend(canvas.text(&format!(" ! {}", warning.text), &canvas.bad));
            lines.extend(canvas.text(&format!("      {remedy}"), &canvas.dim));
        }
    } else {
        lines.extend(canvas.text(&format!(" ! {}", watch.headline(None)), &canvas.bad));
    }
    for line in watch.progress_table(None) {
        lines.push(canvas.row(&format!("   {line}"), "", &Style::new()));
    }
    for line in watch.alerts().iter().take(WAITS) {
        lines.push(canvas.row(&format!("   alert: {line}"), "", &canvas.dim));
    }
    if let Some(gap) = unseen(watch.log).pop() {
        lines.extend(canvas.text(&format!(" – not seen: {gap}"), &canvas.dim));
    }
    let height = canvas.height.saturating_sub(1).max(1);
    if watch.sees_cluster() {
        lines.extend(rollouts(
            situation,
            &watch.node_releases(),
            canvas,
            height.saturating_sub(lines.len()),
        ));
    }
    lines.truncate(height);
    lines
}

/// Draws one of several runs: its header and current step.
pub(crate) fn brief(board: &RunModel, now: Timestamp, canvas: &Canvas) -> Vec<String> {
    let situation = board.at(now);
    let mut lines = header(board, &situation, canvas);
    lines.extend(under_way(&situation, &board.hints, canvas));
    lines
}

fn header(board: &RunModel, situation: &Situation<'_>, canvas: &Canvas) -> Vec<String> {
    let state = &board.view.state;
    let elapsed =
        format::duration(board.view.ended_at.unwrap_or(situation.now).since(state.started_at));
    let mut lines = vec![canvas.row(
        &title(state, canvas.width.saturating_sub(elapsed.len() + 2)),
        &elapsed,
        &canvas.head,
    )];
    for alarm in Alarm::of(board, situation.now) {
        lines.extend(canvas.text(&format!(" ! {}", alarm.line()), &canvas.bad));
    }
    let run_state = board.state_at(situation.now);
    let label = recheck::state_label(board, run_state).to_owned();
    let detail = match run_state {
        RunState::Paused(_) => logbook::suspension_reason(state),
        RunState::Ended(_)
        | RunState::Damaged
        | RunState::Parked
        | RunState::AtGate { is_working: false }
        | RunState::Interrupted => Some(label),
        RunState::Frozen | RunState::WaitingForWindow | RunState::Waiting => {
            board.status.clone().or(Some(label))
        }
        // The steps below show these.
        RunState::AtGate { is_working: true }
        | RunState::Blocked(_)
        | RunState::Watching(_)
        | RunState::Stuck
        | RunState::Overdue
        | RunState::ClusterFailed
        | RunState::Cancelling
        | RunState::Retrying
        | RunState::Working => board.status.clone(),
    };
    let cancelling =
        if state.cancelling && state.ended.is_none() { "being cancelled: " } else { "" };
    let time_remaining = match situation.time_remaining() {
        TimeRemaining::Unknown => String::new(),
        TimeRemaining::Ends(at) => ends_about(at),
        TimeRemaining::Overdue(late) => format!("overdue by {}", rough(late)),
    };
    if detail.is_some() || !time_remaining.is_empty() {
        lines.push(canvas.row(
            &format!("{cancelling}{}", detail.unwrap_or_default()),
            &time_remaining,
            &canvas.dim,
        ));
    }
    if let Some(blocked) = recheck::headline(board) {
        let blocked = format::one_line(&blocked, PROBLEM_LENGTH);
        lines.extend(canvas.text(&format!(" ! {blocked}"), &canvas.bad));
    }
    for one in board.interference.iter().take(INTERFERENCE) {
        lines.extend(canvas.text(&format!(" ! {}", one.line(state)), &canvas.bad));
    }
    lines
}

/// `east  eus-update to 4.18  run 3f2a91cc`. A cluster without a name follows as space allows.
fn title(run: &OpenRun, room: usize) -> String {
    let to = windlass_history::report::list::to_release(run);
    let title = format!("{}{to}  run {:#}", windlass_history::report::list::subject(run), run.run);
    if let Some(name) = labels::name(run) {
        // It comes first, so that a narrow terminal keeps it.
        return format!("{}  {title}", format::one_line(&name, room / 2));
    }
    let cluster = run.cluster.as_deref().unwrap_or_default();
    let short = cluster.split('-').next().unwrap_or_default();
    let mut whole = [cluster, short]
        .into_iter()
        .filter(|id| !id.is_empty())
        .map(|id| format!("{title}  cluster {id}"));
    whole.find(|title| title.len() <= room).unwrap_or(title)
}

fn done(board: &RunModel, canvas: &Canvas) -> Vec<String> {
    let over: Vec<&StepView> = board
        .view
        .steps
        .iter()
        .filter(|step| step.state.is_over() && cause::is_shown(step))
        .collect();
    let (folded, named) = over.split_at(over.len().saturating_sub(DONE));
    let mut lines = Vec::new();
    if !folded.is_empty() {
        let failed = folded
            .iter()
            .filter(|step| {
                step.state == StepState::Failed
                    && !matches!(step.kind, StepKind::Gate { .. })
                    && cause::not_started(step).is_none()
            })
            .count();
        let failed = if failed == 0 { String::new() } else { format!(", {failed} of them failed") };
        lines.push(canvas.row(
            &format!(" ✓ {} done{failed}", format::count(folded.len(), "step")),
            "",
            &canvas.dim,
        ));
    }
    for step in named {
        if let Some(why) = cause::not_started(step) {
            let text = format!(" – not started: {}: {why}", step.summary);
            lines.push(canvas.row(&text, "", &canvas.dim));
            continue;
        }
        let took = step.ended_at.map_or_default(|end| format::duration(end.since(step.started_at)));
        let tries =
            if step.attempts > 1 { format!("attempt {}, ", step.attempts) } else { String::new() };
        let (mark, style) = match step.state {
            StepState::Failed => ("✗", &canvas.bad),
            StepState::GivenUp | StepState::Skipped => ("–", &canvas.dim),
            StepState::Done
            | StepState::Running
            | StepState::Waiting
            | StepState::InDoubt
            | StepState::RetryDue { .. } => ("✓", &canvas.good),
        };
        lines.push(canvas.row(
            &format!(" {mark} {}", recheck::step_title(step)),
            &format!("{tries}{took}"),
            style,
        ));
    }
    lines
}

fn under_way(situation: &Situation<'_>, hints: &Hints, canvas: &Canvas) -> Vec<String> {
    situation.steps().into_iter().flat_map(|step| current(situation, step, hints, canvas)).collect()
}

/// An open step and its blockers: problems in full, the rest abridged.
fn current(
    situation: &Situation<'_>,
    step: &StepView,
    hints: &Hints,
    canvas: &Canvas,
) -> Vec<String> {
    let mark = match (&step.kind, step.state) {
        (StepKind::Gate { .. }, _) => "?",
        (_, StepState::RetryDue { .. } | StepState::InDoubt) => "!",
        (_, _) => "▸",
    };
    let mut lines = canvas.rows(
        &format!(" {mark} {}", recheck::step_title(step)),
        &situation.pace(step),
        &canvas.now,
    );
    let below = |text: &str| canvas.text(&format!("   {text}"), &canvas.dim);
    if let StepState::RetryDue { due_at } = step.state {
        let next = format::duration(due_at.since(situation.now));
        lines
            .extend(below(&format!("attempt {} failed, the next one is in {next}", step.attempts)));
    }
    if step.state == StepState::InDoubt {
        lines.extend(below("interrupted: checking whether it took effect"));
    }
    let report = situation.report(step);
    if let (true, Some(error)) = (report.findings.is_empty(), &step.error) {
        lines.extend(below(&hints.complete(&error.message)));
    }
    let (grave, light): (Vec<_>, Vec<_>) =
        report.findings.iter().partition(|finding| finding.severity <= Severity::Slow);
    for finding in grave.iter().take(cause::MOST_FINDINGS) {
        let line = format::one_line(&cause::line(finding, situation.now), PROBLEM_LENGTH);
        lines.extend(canvas.text(&format!("   {line}"), &canvas.bad));
        lines.extend(
            finding.look.iter().flat_map(|look| below(&format!("   {}", hints.complete(look)))),
        );
    }
    let light = light.into_iter().filter(|finding| !cause::is_in_table(finding, &report.rollouts));
    let light = light.map(|finding| {
        canvas.row(&format!("   {}", cause::line(finding, situation.now)), "", &canvas.dim)
    });
    lines.extend(light.take(if grave.is_empty() { WAITS } else { 1 }));
    if let (true, Some(quiet)) = (grave.is_empty(), situation.quiet_for(step)) {
        lines.extend(below(&format!("(nothing new for {})", rough(quiet))));
    }
    lines
}

/// The nodes of updating pools, in at most `room` lines.
fn rollouts(
    situation: &Situation<'_>,
    releases: &BTreeMap<String, String>,
    canvas: &Canvas,
    room: usize,
) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for pool in situation.rollouts() {
        let room = room.saturating_sub(lines.len());
        // The title, header and omitted count take a line each.
        let table = |rows: usize| {
            rollout::table_with_releases(
                &pool,
                releases,
                situation.now,
                Some(canvas.width.saturating_sub(3)),
                rows,
            )
        };
        let whole = table(usize::MAX);
        let table = if whole.len() <= room { whole } else { table(room.saturating_sub(3)) };
        lines.extend(
            table
                .into_iter()
                .take(room)
                .map(|line| canvas.row(&format!("   {line}"), "", &Style::new())),
        );
    }
    lines
}

fn ahead(situation: &Situation<'_>, canvas: &Canvas) -> Vec<String> {
    if situation.view.status().is_end() {
        return Vec::new();
    }
    let ahead = Forecast::of(*situation).ahead();
    let mut lines: Vec<String> = Vec::new();
    for planned in ahead.iter().take(AHEAD) {
        let gate = if planned.is_gate() { ": asks for approval" } else { "" };
        let expected = Duration::from_secs(planned.p50_seconds);
        let expected = if expected.as_secs() > 60 {
            format!("about {}", rough(expected))
        } else {
            String::new()
        };
        lines.push(canvas.row(&format!(" · {}{gate}", planned.summary), &expected, &canvas.dim));
    }
    if ahead.len() > AHEAD {
        lines.push(canvas.row(
            &format!(" · {} more", format::count(ahead.len() - AHEAD, "step")),
            "",
            &canvas.dim,
        ));
    }
    lines
}

#[cfg(test)]
mod tests;
