//! An update's control plane and pools.

use windlass_activities::meaning::ReleaseStage;
use windlass_activities::openshift::pool::{
    AwaitPool, FindPools, ListPools, PoolRolledOut, PoolState, ReleasePool,
};
use windlass_activities::openshift::round::{FindRollout, PoolProgress};
use windlass_engine::Timestamp;
use windlass_engine::view::{RunView, StepView};
use windlass_workflows::hosted::hosted_cluster;
use windlass_workflows::{PlannedStep, paused_pool};

use super::{Part, PartProgress, PartState, is_completed, when};
use crate::report::rounds::{pool_before, pools_before};
use crate::run::cards::hops;
use crate::run::labels;
use crate::run::model::RunModel;
use crate::run::unfinished::steps;

/// The release of the last hop that has completed, and when the run saw that. `None` for a hosted
/// cluster.
pub fn release_reached(view: &RunView) -> Option<(String, Timestamp)> {
    let (last, release) = hops(view, ReleaseStage::Awaited).rfind(|(it, _)| steps::is_done(it))?;
    hosted_cluster(&view.state.input).is_none().then_some((release.title(), last.ended_at?))
}

/// Whether the run has taken back its request for a release since this step of the hop.
pub(crate) fn is_withdrawn_since(view: &RunView, hop: &StepView) -> bool {
    hops(view, ReleaseStage::Withdrawn).any(|(it, _)| it.command > hop.command)
}

pub(super) fn parts(run: &RunModel, now: Timestamp) -> Vec<PartProgress> {
    let mut parts = Vec::from_iter(control_plane(run, now));
    parts.extend(pools(run, now));
    parts
}

/// Whether its plan begins with the control plane at the target.
fn has_no_hop(run: &RunModel) -> bool {
    !run.planned.is_empty() && !run.planned.iter().any(PlannedStep::is_hop)
}

fn control_plane(run: &RunModel, now: Timestamp) -> Option<PartProgress> {
    let view = &run.view;
    let reached = release_reached(view);
    let first = labels::version(&view.state);
    let release = reached.as_ref().map(|(it, _)| it.as_str()).or(first);
    let target = labels::target(&view.state);
    let last = hops(view, ReleaseStage::Requested).next_back();
    let standing = last.filter(|(it, _)| steps::is_done(it) && !is_withdrawn_since(view, it));
    let hop = standing.and_then(|(step, to)| {
        let to = to.title();
        (Some(to.as_str()) != release).then_some((to, step.started_at))
    });
    let mut notes = Vec::new();
    let (state, value, next) = if let Some((to, since)) = &hop {
        notes.push(format!("since {}", when(*since, now)));
        let from = release.map_or_default(|it| format!("{it} "));
        (PartState::Updating, format!("{from}to {to}"), to.as_str())
    } else {
        let release = release?;
        let is_last = target == Some(release) && reached.is_some();
        let state = if is_last || has_no_hop(run) || is_completed(run) {
            PartState::Updated
        } else {
            PartState::Pending
        };
        let since = reached.as_ref().map(|(_, at)| when(*at, now));
        notes.extend(since.map(|at| format!("since {at}")));
        (state, release.to_owned(), release)
    };
    let later = target.filter(|target| *target != next && view.state.ended.is_none());
    notes.extend(later.map(|target| format!("{target} to come")));
    Some(PartProgress {
        value: Some(value),
        note: notes.join("; "),
        ..PartProgress::new(Part::ControlPlane, state)
    })
}

/// A pool, as far as the steps so far show it.
struct PoolCourse {
    name: String,
    nodes: usize,
    /// The nodes that are updated, and those under way.
    counts: (usize, usize),
    /// Whether the plan rolls it.
    is_planned: bool,
    /// Whether its own steps have begun. They know more than a list of all pools.
    is_reached: bool,
    has_open_step: bool,
    /// When it was first unpaused, if it rolls as a whole.
    released_at: Option<Timestamp>,
    done_at: Option<Timestamp>,
}

#[derive(Default)]
struct PoolCourses(Vec<PoolCourse>);

impl PoolCourses {
    fn entry(&mut self, name: &str) -> &mut PoolCourse {
        let known = self.0.iter().position(|pool| pool.name == name);
        let index = known.unwrap_or_else(|| {
            self.0.push(PoolCourse {
                name: name.to_owned(),
                nodes: 0,
                counts: (0, 0),
                is_planned: false,
                is_reached: false,
                has_open_step: false,
                released_at: None,
                done_at: None,
            });
            self.0.len() - 1
        });
        &mut self.0[index]
    }

    /// Before the last hop, a pool is up to date with an old release.
    fn on_list(&mut self, listed: Vec<PoolState>, is_at_target: bool) {
        for state in listed {
            if state.required || state.name.as_str() == "master" {
                continue;
            }
            let pool = self.entry(state.name.as_str());
            if pool.is_reached {
                continue;
            }
            pool.nodes = state.nodes as usize;
            // Nodes that have joined a paused pool may lack the configuration that its status names.
            let is_held = state.paused && pool.is_planned;
            pool.counts.0 = match state.updated {
                _ if !is_at_target => 0,
                _ if !is_held && state.target == state.rolled_out => pool.nodes,
                updated => updated.map_or(0, |it| it.get() as usize),
            };
        }
    }

    fn on_round(&mut self, seen: &PoolProgress, step: &StepView) {
        let pool = self.entry(seen.pool.as_str());
        let nodes = seen.nodes as usize;
        let under_way = seen.under_way.len();
        let updated = nodes.saturating_sub(seen.waiting as usize + under_way + seen.lost.len());
        pool.is_reached = true;
        pool.has_open_step = step.ended_at.is_none();
        (pool.nodes, pool.counts) = (nodes, (updated, under_way));
        pool.done_at = pool.done_at.or(step.ended_at).filter(|_| updated == nodes);
    }

    fn on_step(&mut self, step: &StepView, is_at_target: bool) -> Option<()> {
        let output = step.output.as_ref();
        if steps::is::<ListPools>(step) || steps::is::<FindPools>(step) {
            self.on_list(output?.to().ok()?, is_at_target);
        } else if steps::is::<FindRollout>(step) {
            self.on_round(&output?.to().ok()?, step);
        } else if steps::is::<ReleasePool>(step) && steps::is_done(step) {
            let pool = self.entry(steps::input::<ReleasePool>(step)?.pool.as_str());
            pool.is_reached = true;
            pool.released_at.get_or_insert(step.started_at);
        } else if steps::is::<AwaitPool>(step) {
            let pool = self.entry(steps::input::<AwaitPool>(step)?.pool.as_str());
            pool.has_open_step = step.ended_at.is_none();
            let rolled: PoolRolledOut = output?.to().ok()?;
            if rolled.is_done() {
                pool.nodes = pool.nodes.max(rolled.pool.nodes as usize);
                pool.counts = (pool.nodes, 0);
                pool.done_at = rolled.completed_at.or(step.ended_at);
            }
        } else {
            for before in pools_before(step) {
                let after = output.and_then(|it| it.to::<PoolProgress>().ok());
                let after = after.filter(|it| it.pool == before.pool);
                self.on_round(&after.unwrap_or(before), step);
            }
        }
        Some(())
    }
}

fn pools(run: &RunModel, now: Timestamp) -> Vec<PartProgress> {
    let mut pools = PoolCourses::default();
    for name in run.planned.iter().filter_map(|step| step.pool.as_deref()) {
        let pool = pools.entry(name);
        pool.is_planned = true;
        pool.nodes = run.planned_pools.get(name).copied().unwrap_or_default();
    }
    let is_at_target = has_no_hop(run);
    for step in &run.view.steps {
        pools.on_step(step, is_at_target);
    }
    let with_nodes = pools.0.iter().filter(|pool| pool.nodes > 0);
    with_nodes.map(|pool| of_pool(pool, run, now)).collect()
}

/// Only the pools whose rounds the run has reached.
pub(super) fn pools_in_rounds(run: &RunModel, now: Timestamp) -> Vec<PartProgress> {
    let mut pools = PoolCourses::default();
    let is_of_rounds = |it: &&StepView| steps::is::<FindRollout>(it) || pool_before(it).is_some();
    for step in run.view.steps.iter().filter(is_of_rounds) {
        pools.on_step(step, false);
    }
    pools.0.iter().map(|pool| of_pool(pool, run, now)).collect()
}

/// How many of the nodes that were under way when the open step began have the target now.
fn back_since_last_look(run: &RunModel, pool: &str) -> usize {
    let mut rounds = run.view.current().flat_map(pools_before);
    let Some(seen) = rounds.find(|it| it.pool.as_str() == pool) else {
        return 0;
    };
    let nodes = seen.under_way.keys().filter_map(|it| run.nodes.get(it.as_str()));
    nodes.filter(|it| it.is_settled() && it.state.config == seen.target.as_str()).count()
}

fn of_pool(pool: &PoolCourse, run: &RunModel, now: Timestamp) -> PartProgress {
    let name = pool.name.as_str();
    let is_rolling = pool.has_open_step && run.view.state.ended.is_none();
    let mut part = PartProgress::new(Part::Pool(name.to_owned()), PartState::Pending);
    part.total = pool.nodes;
    let mut live = run.at(now).rollouts();
    live.retain(|it| is_rolling && it.pool == name);
    match (live.first(), pool.released_at) {
        _ if is_completed(run) => part.count((pool.nodes, 0)),
        (Some(live), _) => {
            part.total = live.total;
            let started = live.total.saturating_sub(live.waiting);
            part.count((live.updated, started.saturating_sub(live.updated)));
        }
        (None, Some(since)) if pool.done_at.is_none() => {
            let (updated, under_way) = run.nodes.rollout(Some(name), since);
            part.count((updated.max(pool.counts.0), under_way));
        }
        (None, _) => {
            let back = back_since_last_look(run, name).min(pool.counts.1);
            part.count((pool.counts.0 + back, pool.counts.1 - back));
        }
    }
    let mut held = run.view.state.held.keys();
    if part.updated == part.total {
        part.state = PartState::Updated;
        let since = pool.done_at.map(|at| format!("since {}", when(at, now)));
        part.note = since.unwrap_or_default();
    } else if is_rolling || part.under_way > 0 {
        part.state = PartState::Updating;
    } else if held.any(|key| paused_pool(key) == Some(name)) {
        part.state = PartState::Paused;
    }
    part
}
