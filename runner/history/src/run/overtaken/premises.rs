//! Which premises a run has at one point of its history. The cards of its steps supply them.

use windlass_activities::meaning::{ObjectPart, Premise, StepRole};
use windlass_activities::openshift::premises::no_pool;
use windlass_cluster::views::Node;
use windlass_engine::{ActivityError, CommandId, Json};
use windlass_workflows::UpdateSettings;

use super::OpenStep;
use crate::run::cards::has_role;

#[derive(Clone, Default)]
pub struct Premises {
    known: Vec<(PremiseSource, Premise)>,
    /// The activity that has failed, and has not passed since. The run has named what is in its way,
    /// and expects people to work on that.
    failing: Option<String>,
    /// Whether the run may have switched a node off. What people do to other nodes must not keep it off.
    is_node_off: bool,
}

#[derive(Clone, PartialEq, Eq)]
enum PremiseSource {
    Plan,
    /// This open step relies on the premise.
    Open(CommandId),
    /// A step of this activity has established the premise.
    Done(String),
}

impl Premises {
    /// Those that hold the run if they are broken.
    pub fn all(&self) -> impl Iterator<Item = &Premise> {
        let cordons = cordons();
        self.known.iter().filter_map(move |(source, premise)| {
            let is_other_node =
                premise.concerns(&cordons) && !matches!(source, PremiseSource::Open(_));
            let is_set_aside = self.failing.is_some() || (self.is_node_off && is_other_node);
            (!premise.is_yielding || !is_set_aside).then_some(premise)
        })
    }

    /// The plan of an update has found no pool of a wave, unless the run takes over from another.
    pub(super) fn on_started(&mut self, input: &Json) {
        #[derive(serde::Deserialize)]
        struct Update {
            terms: UpdateSettings,
        }
        if let Ok(Update { terms }) = input.to()
            && terms.left_waves.is_empty()
            && terms.left_paused.is_empty()
        {
            for wave in terms.canary.iter().flat_map(|spec| &spec.waves) {
                self.add(PremiseSource::Plan, no_pool(&wave.pool()));
            }
        }
    }

    pub(super) fn on_scheduled(&mut self, command: CommandId, step: &OpenStep) {
        if !self.known.is_empty() {
            let parts = step.meaning.parts_ended(&step.input);
            self.known.retain(|(_, it)| !it.ends_before(&step.activity, &parts));
        }
        for premise in step.meaning.premises_during(&step.input) {
            self.add(PremiseSource::Open(command), premise);
        }
        self.is_node_off |= has_role(&step.activity, StepRole::StopsNode);
        self.is_node_off &= !has_role(&step.activity, StepRole::ReturnsNode);
    }

    pub(super) fn on_completed(&mut self, command: CommandId, step: &OpenStep, output: &Json) {
        self.on_closed(command);
        self.failing.take_if(|it| *it == step.activity);
        for premise in step.meaning.premises_after(&step.input, output) {
            self.add(PremiseSource::Done(step.activity.clone()), premise);
        }
    }

    pub(super) fn on_failed(&mut self, command: CommandId, step: &OpenStep, error: &ActivityError) {
        self.on_closed(command);
        if error.code != ActivityError::EXPIRED {
            self.failing = Some(step.activity.clone());
        }
    }

    /// For a step that is over, whatever its outcome.
    pub(super) fn on_closed(&mut self, command: CommandId) {
        self.known.retain(|(source, _)| *source != PremiseSource::Open(command));
    }

    /// At these gates people run the playbook, which cordons the nodes.
    pub(super) fn on_gate(&mut self, gate: &str) {
        if gate.starts_with("playbook-pool-") {
            let cordons = cordons();
            self.known.retain(|(_, premise)| !premise.concerns(&cordons));
        }
    }

    /// If a step is repeated, what it found first stays.
    fn add(&mut self, source: PremiseSource, new: Premise) {
        let lacks_companion = new.beside.is_some_and(|activity| {
            let companion = PremiseSource::Done(activity.as_str().to_owned());
            self.known.iter().all(|(source, _)| *source != companion)
        });
        let mut known = self.known.iter();
        let is_known =
            known.any(|(own, it)| it.broken_clause == new.broken_clause && *own == source);
        if !is_known && !lacks_companion {
            self.known.push((source, new));
        }
    }
}

fn cordons() -> ObjectPart {
    ObjectPart::of_any::<Node>("spec.unschedulable")
}
