//! Lists a run's needs.

use std::time::Duration;

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::openshift::round::FindRollout;
use windlass_activities::update::watch::Stage;
use windlass_engine::Timestamp;
use windlass_engine::view::{GateView, RunView, StepKind, StepState};
use windlass_workflows::fleet::short_name;
use windlass_workflows::{DESPITE_GATE, UNASKED_SIGNAL};

use super::event::NotifyEvent;
use super::findings::{add_findings, add_new_alerts, add_worse, gate_need};
use super::kind::Need;
use super::need::{NeedDeadline, NeedManner, NeedReading, RunNeed};
use super::timing::NeedTiming;
use super::{halts, runner};
use crate::local_time;
use crate::report::adviser::Adviser;
use crate::report::cause::StepTrouble;
use crate::report::format;
use crate::report::suggestion::Suggestion;
use crate::run::forgotten_freeze::{ForgottenFreeze, NOTICE};
use crate::run::model::RunModel;
use crate::run::recorded::PauseCause;
use crate::run::state::RunState;

/// Enough time to decide between overrunning the window and pausing.
const WINDOW_WARNING: Duration = Duration::from_mins(30);

/// How long a step that does not see its cluster is given to find that its work has ended.
const REGAINS_SIGHT: Duration = Duration::from_mins(10);

/// How the gates begin that only report a deadline of the cluster, which is days away.
const DEADLINE_GATE: &str = "deadline-";

impl RunModel {
    /// Everything that the run needs from a person, the most pressing first.
    pub fn needs(&self, now: Timestamp) -> Vec<RunNeed> {
        by_deadline(&NeedTiming::of(self, now), self.is_driven)
    }

    /// Like [`Self::needs`], for a runner that is about to leave the run.
    pub fn needs_without_runner(&self, now: Timestamp) -> Vec<RunNeed> {
        by_deadline(&NeedTiming::of(self, now), false)
    }

    /// The gravest need that holds the run up. An old copy of a run has none.
    pub fn first_need(&self, now: Timestamp) -> Option<RunNeed> {
        let first = by_gravity(&NeedTiming::of(self, now)).next();
        first.filter(|need| need.kind.is_some() && !self.is_old_copy())
    }

    /// The kind of [`Self::first_need`].
    pub fn need_at(&self, now: Timestamp) -> Option<Need> {
        self.first_need(now)?.kind
    }

    /// The headline of the gravest need that has one.
    pub(crate) fn headline(&self, now: Timestamp) -> Option<String> {
        by_gravity(&NeedTiming::of(self, now)).find_map(|need| need.headline)
    }

    /// The needs that `status` and the page list. An old copy of a run has none.
    pub fn shown_needs(&self, now: Timestamp) -> Vec<RunNeed> {
        if self.is_old_copy() {
            return Vec::new();
        }
        let mut needs = self.needs(now);
        needs.retain(|need| need.is_shown(now));
        needs
    }
}

fn by_deadline(timing: &NeedTiming<'_>, has_runner: bool) -> Vec<RunNeed> {
    let run = timing.run;
    let mut needs = list(timing, has_runner);
    needs.retain(|need| !need.is_silent);
    for need in &mut needs {
        if need.next.is_empty() {
            need.next = Adviser::of_own(&run.view.state).next(Suggestion::Explain);
        }
        need.text = run.hints.complete(&need.text);
        need.next = run.hints.complete(&need.next);
    }
    needs.sort_by_key(|need| need.deadline);
    needs
}

fn by_gravity(timing: &NeedTiming<'_>) -> std::vec::IntoIter<RunNeed> {
    let mut needs = list(timing, timing.run.is_driven);
    // While a person has paused the run, only the pause holds it up.
    if timing.state == RunState::Paused(PauseCause::Person) {
        needs.retain(|need| matches!(need.kind, None | Some(Need::Unfinished | Need::Overtaken)));
    }
    needs.sort_by_key(|need| (need.kind.is_none(), need.kind));
    needs.into_iter()
}

fn list(timing: &NeedTiming<'_>, has_runner: bool) -> Vec<RunNeed> {
    let NeedTiming { run, state, .. } = *timing;
    let mut needs = Vec::from_iter(halts::unfinished(timing));
    needs.extend(halts::damage(timing));
    if run.view.state.ended.is_none() {
        needs.extend(halts::pause(timing).or_else(|| halts::overtaken(run)));
        let awaits_decision = matches!(
            state,
            RunState::Ended(_)
                | RunState::Paused(PauseCause::Restored { .. } | PauseCause::Overtaken)
        );
        if !awaits_decision {
            needs.extend(halts::parked(timing));
            add_gates(timing, &mut needs);
            add_findings(timing, &mut needs);
            add_new_alerts(timing, &mut needs);
            add_worse(timing, &mut needs);
            add_failed_clusters(run, &mut needs);
            add_blocked_clusters(run, &mut needs);
            add_interference(timing, &mut needs);
            needs.extend(stuck(timing));
        }
        needs.extend(runner::obstacle(timing));
        needs.extend(missed_window(timing));
        needs.extend(window_end(timing));
        add_warnings(run, &mut needs);
        needs.extend(runner::login_end(timing));
        needs.extend(runner::full_replica(timing));
        needs.extend(forgotten_freeze(timing));
        if !has_runner {
            needs.push(runner::stopped(timing));
        }
    }
    needs
}

fn add_gates(timing: &NeedTiming<'_>, needs: &mut Vec<RunNeed>) {
    let view = &timing.run.view;
    for gate in view.open_gates() {
        if gate.name.starts_with(DESPITE_GATE) {
            continue;
        }
        let key = format!("gate/{}/{}/{}", gate.name, answers(view, gate), gate.digest());
        let mut need = gate_need(timing, gate, key);
        need.manner = NeedManner::Interrupting;
        if gate.name.starts_with(DEADLINE_GATE) {
            need.deadline = timing.any_morning();
        } else if timing.is_planned_gate(&gate.name) && timing.rests_at(gate) {
            need.deadline = timing.next_window();
        }
        needs.push(need);
    }
}

/// A gate that reopens unanswered, with the same question, is the same need.
fn answers(view: &RunView, gate: &GateView) -> usize {
    let answered = view.steps.iter().filter(|step| {
        matches!(&step.kind, StepKind::Gate { name } if *name == gate.name)
            && matches!(step.state, StepState::Done | StepState::Failed)
    });
    answered.count()
}

fn add_failed_clusters(run: &RunModel, needs: &mut Vec<RunNeed>) {
    for (cluster, why) in run.failed_clusters() {
        let at = cluster.finished_at.unwrap_or_default();
        let key = format!("cluster-failed/{}/{}", cluster.name, at.as_micros());
        let text = format!("{}: {why}", cluster.name);
        needs.push(RunNeed {
            kind: Some(Need::ClusterFailed),
            ..RunNeed::new(key, NotifyEvent::ClusterFailed, text, at)
        });
    }
}

fn add_blocked_clusters(run: &RunModel, needs: &mut Vec<RunNeed>) {
    for (cluster, blockage) in run.blocked_clusters() {
        let key = format!("cluster-blocked/{}", cluster.name);
        let text = format!(
            "{} is blocked, and fails at {} unless that is fixed: {}",
            short_name(&cluster.name),
            local_time::moment(blockage.fails_at),
            blockage.why
        );
        needs.push(RunNeed {
            occurrence: format!("{key}/{}", blockage.since.as_micros()),
            kind: Some(Need::ClusterBlocked),
            deadline: NeedDeadline::At(blockage.needed_by),
            ..RunNeed::new(key, NotifyEvent::Blocked, text, blockage.since)
        });
    }
}

fn add_interference(timing: &NeedTiming<'_>, needs: &mut Vec<RunNeed>) {
    let run = timing.run;
    for one in run.interference.iter().filter(|it| !it.is_inherited) {
        let key = format!("interference/{}", one.last_seq);
        let text = format!("interference: {}", one.line(&run.view.state));
        let mut need = RunNeed::new(key, NotifyEvent::Interference, text, one.last_at);
        need.manner = NeedManner::News;
        // An undone pause lets nodes reboot. What others do to a node at rest is over.
        if one.undone.key == UNASKED_SIGNAL && !timing.was_disrupting(one.last_at, Duration::ZERO) {
            need.deadline = timing.any_morning();
        }
        needs.push(need);
    }
}

fn stuck(timing: &NeedTiming<'_>) -> Option<RunNeed> {
    let NeedTiming { run, now, .. } = *timing;
    let situation = run.at(now);
    let (step, trouble) = situation.trouble()?;
    let why = trouble.to_string();
    let subject = stuck_subject(&why);
    // A watch starts a new step whenever any pool finishes, so the release stands for its step.
    let place = match &run.watch.stage {
        Some(stage @ Stage::ControlPlane { .. }) => format!("{}/control-plane", stage.version()),
        Some(stage) => format!("{}/pools", stage.version()),
        None => step.command.0.to_string(),
    };
    let report = situation.report(step);
    let mut need = RunNeed {
        occurrence: format!("stuck/{place}/{subject}"),
        kind: Some(match trouble {
            StepTrouble::Stuck { .. } => Need::Stuck,
            StepTrouble::Overdue { .. } => Need::Overdue,
        }),
        ..RunNeed::new(format!("stuck/{subject}"), NotifyEvent::Stuck, why, step.started_at)
    };
    need.reading = match situation.progress_of(step) {
        None => NeedReading::Missing,
        Some(progress) if report.blindness().is_some() => {
            if need.kind == Some(Need::Overdue) {
                need.due_at = progress.at.plus(REGAINS_SIGHT);
            }
            NeedReading::Since(Timestamp::default())
        }
        Some(progress) => NeedReading::Since(progress.at),
    };
    if report.findings.iter().any(|it| it.is_silent_node) {
        need.manner = NeedManner::Interrupting;
    }
    let Some(why) = run.watch_status(now).and_then(|watch| watch.blindness()) else {
        // An outage has its own need.
        let is_explained = report.blindness().is_some()
            && runner::obstacle(timing).is_some_and(|it| !it.is_pending(now));
        return (!is_explained).then_some(need);
    };
    // A gap is on record a moment before the report changes.
    let reported_at = situation.progress_of(step)?.at;
    let is_over = run.watch.gaps.last().is_some_and(|gap| gap.to > reported_at);
    if run.obstacle.is_some() || is_over {
        return None;
    }
    // The update may be going well.
    Some(RunNeed {
        key: "obstacle/work".to_owned(),
        occurrence: format!("stuck/{place}/gap/{}", run.watch.gaps.len()),
        event: NotifyEvent::Blocked,
        kind: Some(Need::Blind),
        text: format!("no view of the cluster: {why}"),
        reading: NeedReading::Needless,
        ..need
    })
}

/// The stable part of a reason. The text after the second colon varies over time.
fn stuck_subject(why: &str) -> String {
    let before_details = why.split('(').next().unwrap_or(why);
    let parts: Vec<&str> = before_details.splitn(3, ':').take(2).collect();
    parts.join(":").trim().to_owned()
}

fn missed_window(timing: &NeedTiming<'_>) -> Option<RunNeed> {
    let missed = timing.schedule.missed(timing.now)?;
    let key = format!("missed/{}", missed.latest_start);
    let awaited = timing.schedule.awaited(timing.now);
    let awaited = awaited.map(|awaited| format!(". It now waits {awaited}"));
    let text = missed.summary() + &awaited.unwrap_or_default();
    // The history has the time only as text, and a miss is seen before it is recorded.
    let since = timing.run.view.state.started_at;
    Some(RunNeed {
        deadline: NeedDeadline::None,
        manner: NeedManner::News,
        ..RunNeed::new(key, NotifyEvent::WindowMissed, text, since)
    })
}

fn window_end(timing: &NeedTiming<'_>) -> Option<RunNeed> {
    let NeedTiming { run, now, .. } = *timing;
    // A run in rounds stops by itself, and asks if a node is late.
    if !timing.is_disrupting() || rolls_in_rounds(&run.view) {
        return None;
    }
    let window = timing.schedule.calendar()?.windows_from(now).next()?;
    let is_ending = window.begins <= now && window.ends.since(now) <= WINDOW_WARNING;
    if !is_ending || timing.schedule.awaited_step().is_some() {
        return None;
    }
    let key = format!("window/{}", window.ends.as_micros());
    let text = format!(
        "the maintenance window ends at {} with work left and {} in place",
        local_time::weekday_moment(window.ends),
        format::count(run.view.state.held.len(), "temporary change")
    );
    let since = Timestamp::from(window.ends.to_datetime() - WINDOW_WARNING);
    Some(RunNeed {
        // An interval would use up the warning.
        manner: NeedManner::Interrupting,
        ..RunNeed::new(key, NotifyEvent::WindowEnding, text, since)
    })
}

fn rolls_in_rounds(view: &RunView) -> bool {
    view.steps.iter().any(|step| {
        matches!(&step.kind, StepKind::Activity { name, .. } if name == FindRollout::NAME.as_str())
    })
}

fn add_warnings(run: &RunModel, needs: &mut Vec<RunNeed>) {
    for warning in &run.watch.warnings {
        let key = format!("warning/{:?}/{:?}", warning.pool, warning.kind);
        let since = run.view.state.started_at;
        needs.push(RunNeed {
            kind: Some(Need::Warning),
            ..RunNeed::new(key, NotifyEvent::Warning, warning.text.clone(), since)
        });
    }
}

/// It is pending between two windows, so that only the freeze's end resolves it.
fn forgotten_freeze(timing: &NeedTiming<'_>) -> Option<RunNeed> {
    let NeedTiming { run, now, .. } = *timing;
    run.at(now).freeze()?;
    let due = ForgottenFreeze::of(run, now);
    let kind = due.is_some().then_some(Need::Freeze);
    let forgotten = due.or_else(|| {
        let mut windows = timing.schedule.calendar()?.windows_from(now);
        ForgottenFreeze::of(run, windows.find(|it| it.begins > now)?.begins)
    })?;
    let ForgottenFreeze { freeze, window } = forgotten;
    let key = format!("frozen/{}", freeze.id);
    let due_at = Timestamp::from(window.begins.to_datetime() - NOTICE);
    Some(RunNeed {
        occurrence: format!("frozen/{}", window.ends.as_micros()),
        kind,
        next: Adviser::of(run).next(Suggestion::LiftFreeze(&freeze.id)),
        deadline: NeedDeadline::At(window.begins),
        ..RunNeed::new(key, NotifyEvent::Frozen, forgotten.to_string(), due_at)
    })
}
