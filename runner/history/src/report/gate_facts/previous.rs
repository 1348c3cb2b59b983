//! How the last hop or pool went.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::condition::recorded::delays_in;
use windlass_activities::hosted::pools::{AwaitNodePool, NodePoolGoal};
use windlass_activities::meaning::ReleaseStage;
use windlass_activities::openshift::pool::{AwaitPool, PoolRolledOut};
use windlass_activities::openshift::round::PoolProgress;
use windlass_engine::Timestamp;
use windlass_engine::view::{StepKind, StepState, StepView};

use super::GateFact;
use crate::report::cause::{not_started, rough};
use crate::report::cluster_history::finished_unseen;
use crate::report::format;
use crate::report::rounds::pool_before;
use crate::run::cards::release_move;
use crate::run::model::RunModel;

/// For a text from the cluster.
const WIDTH: usize = 160;

pub(super) fn fact(run: &RunModel, now: Timestamp) -> Option<GateFact> {
    let all = run.view.steps.iter().filter(|it| not_started(it).is_none());
    let all = all.filter_map(|step| Some((subject(step)?, step)));
    let all: Vec<(String, &StepView)> = all.collect();
    // A migration waits for several pools at once.
    let work = all.chunk_by(|one, next| one.0 == next.0);
    let work = work.max_by_key(|work| work.last().map(|(_, it)| it.ended_at.unwrap_or(now)))?;
    let (subject, last) = work.last()?;
    let steps: Vec<&StepView> = work.iter().map(|(_, step)| *step).collect();

    // A sum leaves out the days between two windows.
    let took: Duration = steps.iter().map(|step| time_of(step, now)).sum();
    let is_finished = is_finished(last);
    let verb = if is_finished { "took" } else { "is not finished after" };
    let nodes = nodes(&steps).map_or_default(|it| format!(" ({it})"));
    let (planned, is_late) = match planned(run, &steps, now) {
        Some((median, longest)) => (format!(", planned {}", rough(median)), took > longest),
        None => (String::new(), false),
    };
    let trouble = trouble(run, &steps);
    let text = format!(
        "{subject}{nodes} {verb} {}{planned}; {}",
        rough(took),
        format::one_line(trouble.as_deref().unwrap_or("no delay on record"), WIDTH)
    );
    let fact = GateFact::new("previous", text);
    let fact = fact.warning(!is_finished || is_late || trouble.is_some());
    Some(fact.seen_at(last.ended_at.unwrap_or(run.view.state.last_at)))
}

/// What a step rolls out, or waits for.
fn subject(step: &StepView) -> Option<String> {
    let StepKind::Activity { name, input, .. } = &step.kind else {
        return None;
    };
    if name == AwaitPool::NAME.as_str() {
        Some(format!("pool {}", input.to::<AwaitPool>().ok()?.pool))
    } else if name == AwaitNodePool::NAME.as_str() {
        let AwaitNodePool { pool, goal, .. } = input.to().ok()?;
        (goal != NodePoolGoal::Ready).then(|| format!("node pool {pool}"))
    } else if let Some(progress) = pool_before(step) {
        Some(format!("pool {}", progress.pool))
    } else {
        let hop = release_move(step).filter(|it| it.is_of_control_plane(ReleaseStage::Awaited))?;
        Some(format!("the hop to {}", hop.release.title()))
    }
}

fn time_of(step: &StepView, now: Timestamp) -> Duration {
    let ended_at = step.ended_at.unwrap_or(now);
    let output = step.output.as_ref();
    let unseen = output.and_then(|output| finished_unseen(output, step.started_at, ended_at));
    unseen.unwrap_or(ended_at).since(step.started_at)
}

fn rounds_after(step: &StepView) -> Option<PoolProgress> {
    step.output.as_ref()?.to().ok()
}

fn rolled_out(step: &StepView) -> Option<PoolRolledOut> {
    step.output.as_ref()?.to().ok()
}

fn is_finished(last: &StepView) -> bool {
    last.state == StepState::Done
        && rounds_after(last).is_none_or(|it| it.waiting == 0 && it.under_way.is_empty())
        && rolled_out(last).is_none_or(|it| it.is_done())
}

fn nodes(steps: &[&StepView]) -> Option<String> {
    let count = |nodes: u32| format::count(nodes as usize, "node");
    steps.iter().rev().find_map(|step| match rounds_after(step) {
        Some(pool) if pool.waiting > 0 => {
            Some(format!("{}, {} to go", count(pool.nodes), pool.waiting))
        }
        Some(pool) => Some(count(pool.nodes)),
        None => Some(count(rolled_out(step)?.pool.nodes)),
    })
}

/// The median and the P90. One step of the plan stands for all rounds.
fn planned(run: &RunModel, steps: &[&StepView], now: Timestamp) -> Option<(Duration, Duration)> {
    let expected = steps.iter().filter_map(|step| run.at(now).expected(step));
    let expected: BTreeMap<_, _> = expected.map(|step| (&step.summary, step)).collect();
    if expected.is_empty() {
        return None;
    }
    Some((
        Duration::from_secs(expected.values().map(|step| step.p50_seconds).sum()),
        Duration::from_secs(expected.values().map(|step| step.p90_seconds).sum()),
    ))
}

/// The latest that is on record.
fn trouble(run: &RunModel, steps: &[&StepView]) -> Option<String> {
    for step in steps.iter().rev() {
        if let Some(error) = &step.error {
            return Some(format!("error: {}", error.message));
        }
        let output = step.output.as_ref().map(windlass_engine::Json::to_value);
        let output = output.unwrap_or_default();
        let evidence = output.get("evidence").unwrap_or(&output).as_str();
        if let Some(delay) = delays_in(evidence.unwrap_or_default()).last() {
            return Some(delay.to_owned());
        }
    }
    if let Some((at, hold)) = &run.last_hold
        && *at >= steps.first()?.started_at
        && steps.last()?.ended_at.is_none_or(|end| *at <= end)
    {
        return Some(format!("held up: {} {}", hold.subject, hold.what));
    }
    let was_repeated = steps.iter().any(|step| step.attempts > 1);
    was_repeated.then(|| "its wait was interrupted or failed, and was repeated".to_owned())
}
