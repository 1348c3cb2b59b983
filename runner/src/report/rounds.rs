//! Groups the rounds of a pool by night, so that a view shows one line for hundreds of steps.

use std::collections::BTreeSet;

use windlass_activities::update::health::ProbeHealth;
use windlass_activities::update::round::{AwaitRound, OpenRound, PoolProgress};
use windlass_engine::view::{RunView, StepKind, StepState, StepView};
use windlass_engine::{Activity as _, CommandId, Json, Timestamp};

use crate::report::cause::{is_watch, not_started};
use crate::report::format;

/// Rounds of one pool with no other work or wait between them.
pub struct Rounds {
    pub pool: String,
    /// Those of its steps that have ended as usual. Others keep their own lines.
    pub steps: BTreeSet<CommandId>,
    pub started_at: Timestamp,
    pub ended_at: Timestamp,
    rounds: usize,
    nodes: u32,
    waiting: u32,
}

impl Rounds {
    pub fn all(view: &RunView) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        let mut current: Option<Self> = None;
        for step in view.steps.iter().filter(|step| !is_watch(step)) {
            let StepKind::Activity { name, input, .. } = &step.kind else {
                all.extend(current.take());
                continue;
            };
            let opens = name == OpenRound::NAME.as_str();
            let before = opens.then(|| input.to::<PoolProgress>().ok()).flatten();
            if let Some(before) = &before {
                current.get_or_insert_with(|| Self::new(before, step.started_at));
            } else if name != AwaitRound::NAME.as_str() && name != ProbeHealth::NAME.as_str() {
                all.extend(current.take());
            }
            if let Some(rounds) = &mut current {
                rounds.add(step, before.as_ref());
            }
        }
        all.extend(current);
        all.retain(|rounds| rounds.rounds > 0);
        all
    }

    fn new(before: &PoolProgress, started_at: Timestamp) -> Self {
        Self {
            pool: before.pool.to_string(),
            steps: BTreeSet::new(),
            started_at,
            ended_at: started_at,
            rounds: 0,
            nodes: 0,
            waiting: before.waiting,
        }
    }

    /// `before` is the state of the pool if the step opens it.
    fn add(&mut self, step: &StepView, before: Option<&PoolProgress>) {
        let is_usual = step.state == StepState::Done || not_started(step).is_some();
        let Some(ended_at) = step.ended_at.filter(|_| is_usual) else {
            return;
        };
        self.steps.insert(step.command);
        self.ended_at = ended_at;
        let after = step.output.as_ref().map(Json::to::<PoolProgress>);
        if let (Some(before), Some(Ok(after))) = (before, after) {
            self.rounds += 1;
            self.nodes += before.waiting.saturating_sub(after.waiting);
            self.waiting = after.waiting;
        }
    }

    /// `roll pool worker: 46 nodes in 23 rounds, 11 left`.
    pub fn summary(&self) -> String {
        let nodes = format::count(self.nodes as usize, "node");
        let rounds = format::count(self.rounds, "round");
        format!(
            "roll pool {}: {nodes} in {rounds}, {} left",
            self.pool, self.waiting
        )
    }
}
