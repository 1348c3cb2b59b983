//! Chooses the steps that a plan lists from those of its dry run.

use windlass_activities::alerts::{SilenceAlerts, SilenceGoal};
use windlass_activities::openshift::pool::AwaitPool;
use windlass_activities::openshift::round::{AwaitRound, PoolProgress, RoundGoal};
use windlass_activities::windows::FindWindow;
use windlass_engine::Json;
use windlass_engine::dry_run::{ActivityRequest, DryRunStep};

use super::PlannedStep;
use super::predicted::{is, is_unknown_until_hop};
use super::reworded::reworded_from;
use super::sources::{PlanSources, is_step};
use super::waits::wait_for_window;

/// The steps shown to users: writes, waits and checks. Omits short reads and sleeps.
///
/// Also returns the activities among them, each with the index of its step.
pub(super) fn steps<'a>(
    sources: &PlanSources<'a>,
) -> (Vec<PlannedStep>, Vec<(usize, &'a ActivityRequest)>) {
    let mut listed = Vec::new();
    let mut steps: Vec<PlannedStep> = Vec::new();
    for (timed, spread) in sources.draft.steps().iter().zip(&sources.draft.spreads) {
        match &timed.what {
            // An approaching deadline is a warning, not a step.
            DryRunStep::Gate { gate, .. } if gate.starts_with("deadline-") => {}
            DryRunStep::Gate { gate, .. } => steps.push(PlannedStep {
                gate: Some(gate.clone()),
                expected_at: Some(timed.begins),
                ..PlannedStep::new(format!("gate {gate}"), "")
            }),
            DryRunStep::Activity { asked, result: Ok(output) } if is::<FindWindow>(asked) => {
                let wait = wait_for_window(timed.begins, asked, output);
                // A step that waited is placed once more when its window opens.
                steps.extend(
                    wait.filter(|wait| steps.iter().all(|step| step.summary != wait.summary)),
                );
            }
            // A pool that ends after its first window is waited for twice.
            DryRunStep::Activity { asked, .. }
                if is::<AwaitRound>(asked)
                    && steps.last().is_some_and(|last| repeats(asked, last)) => {}
            DryRunStep::Activity { asked, .. } if is_silence_upkeep(asked, &steps) => {}
            DryRunStep::Activity { asked, result } if is_step(asked) => {
                listed.push((steps.len(), asked));
                steps.push(PlannedStep {
                    summary: asked.summary.clone(),
                    reworded_from: reworded_from(&asked.activity, &asked.input, &asked.summary),
                    activity: asked.activity.clone(),
                    pool: rolled_pool(asked, result.as_ref().ok()),
                    window_to: None,
                    class: asked.class,
                    gate: asked.approval.clone(),
                    requests: requests(sources, asked),
                    p50_seconds: spread.p50_seconds,
                    p90_seconds: spread.p90_seconds,
                    expected_at: Some(timed.begins),
                });
            }
            DryRunStep::Activity { .. }
            | DryRunStep::Sleep
            | DryRunStep::Hold { .. }
            | DryRunStep::GiveBack { .. } => {}
        }
    }
    (steps, listed)
}

fn repeats(asked: &ActivityRequest, step: &PlannedStep) -> bool {
    let released = reworded_from(&asked.activity, &asked.input, &asked.summary);
    step.released_summary() == released.as_deref().unwrap_or(&asked.summary)
}

/// How often a step's silence is shortened and renewed depends on windows and gates.
fn is_silence_upkeep(asked: &ActivityRequest, steps: &[PlannedStep]) -> bool {
    let is_tail = |step: SilenceAlerts| step.goal == SilenceGoal::Tail;
    is::<SilenceAlerts>(asked)
        && (asked.input.to().is_ok_and(is_tail) || steps.iter().any(|step| repeats(asked, step)))
}

/// Values that are not known yet are not shown as known.
fn requests(sources: &PlanSources<'_>, asked: &ActivityRequest) -> Vec<String> {
    if is_unknown_until_hop(asked) {
        Vec::new()
    } else {
        sources.registry.requests(&asked.activity, &asked.input)
    }
}

/// The dry run's request behind each step of the plan; `None` for a gate or a wait for a window.
pub(super) fn asked_by_step<'a>(sources: &PlanSources<'a>) -> Vec<Option<&'a ActivityRequest>> {
    let (steps, listed) = steps(sources);
    let mut all = vec![None; steps.len()];
    for (index, asked) in listed {
        all[index] = Some(asked);
    }
    all
}

/// The pool whose nodes reboot while the run waits in this activity.
/// Of two that roll side by side, it is the one that the wait returns.
fn rolled_pool(asked: &ActivityRequest, output: Option<&Json>) -> Option<String> {
    if is::<AwaitRound>(asked) {
        let wait: AwaitRound = asked.input.to().ok()?;
        let rolled: PoolProgress = output?.to().ok()?;
        (wait.goal == RoundGoal::Room).then(|| rolled.pool.to_string())
    } else if is::<AwaitPool>(asked) {
        Some(asked.input.to::<AwaitPool>().ok()?.pool.to_string())
    } else {
        None
    }
}
