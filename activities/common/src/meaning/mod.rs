//! What a step means to those who read a run's history.
//!
//! The runner and the views must know more of a step than its summary: what it relies on, what it
//! changes, and whether it begins an outage. Each activity says that on its card, as a [`Meaning`]
//! and a few [roles](StepRole), and generic folds in `windlass-history` read it. A meaning is a
//! function of the recorded input and output, so it also applies to the histories of earlier
//! releases.

mod field;
mod premise;
mod release_move;
mod role;
mod work;

use std::marker::PhantomData;
use std::time::Duration;

use windlass_cluster::PoolName;
use windlass_cluster::views::Node;
use windlass_engine::{Effect, Json};

use crate::card::ClusterActivity;
use crate::lasting::LastingWrite;

pub use field::{FieldReading, FieldValue};
pub use premise::{ObjectPart, Premise, PremiseDraft, PremiseReader};
pub use release_move::{ReleaseMove, ReleaseStage};
pub use role::StepRole;
pub use work::{Harm, WorkMark};

type OfInput<A, T> = fn(&A) -> T;
type OfResult<A, T> = fn(&A, &<A as ClusterActivity>::Output) -> T;
/// The output is `None` until the step has one.
type OfStep<A, T> = fn(&A, Option<&<A as ClusterActivity>::Output>) -> T;

/// The meaning of an activity's steps. A recorded step is decoded only for what its card says.
pub struct Meaning<A: ClusterActivity> {
    relies_on: Option<OfInput<A, Vec<Premise>>>,
    establishes: Option<OfResult<A, Vec<Premise>>>,
    changes: Option<OfInput<A, Vec<ObjectPart>>>,
    releases: Option<OfInput<A, ObjectPart>>,
    sends: Option<OfInput<A, FieldValue>>,
    sets: Option<OfInput<A, FieldValue>>,
    finds: Option<OfResult<A, Option<FieldReading>>>,
    marks: &'static [WorkMark],
    marks_by: Option<OfStep<A, Vec<WorkMark>>>,
    moves_release: Option<OfStep<A, Option<ReleaseMove>>>,
    may_leave_open: Option<OfInput<A, Option<PoolName>>>,
    expects_api_outage: Option<OfInput<A, Option<Duration>>>,
}

#[expect(clippy::return_self_not_must_use, reason = "a constant uses its value")]
impl<A: ClusterActivity> Meaning<A> {
    pub const NONE: Self = Self {
        relies_on: None,
        establishes: None,
        changes: None,
        releases: None,
        sends: None,
        sets: None,
        finds: None,
        marks: &[],
        marks_by: None,
        moves_release: None,
        may_leave_open: None,
        expects_api_outage: None,
    };

    /// What must hold while the step is open. A runner checks that before the first attempt of a
    /// write, and after each absence. An attempt may have been cut off, so the step's own write must
    /// not break these premises.
    pub const fn relies_on(mut self, premises: OfInput<A, Vec<Premise>>) -> Self {
        self.relies_on = Some(premises);
        self
    }

    /// What the completed step has found or made, and later steps rely on without looking again.
    /// Each premise lasts until the run schedules a step that changes what it is about.
    pub const fn establishes(mut self, premises: OfResult<A, Vec<Premise>>) -> Self {
        self.establishes = Some(premises);
        self
    }

    /// What the step changes beyond its exact [requests](ClusterActivity::requests). Without this,
    /// a write that has no exact request changes all of its [node](ClusterActivity::node).
    pub const fn changes(mut self, parts: OfInput<A, Vec<ObjectPart>>) -> Self {
        self.changes = Some(parts);
        self
    }

    /// What the run no longer relies on from this step on, although the step does not change it.
    pub const fn releases(mut self, part: OfInput<A, ObjectPart>) -> Self {
        self.releases = Some(part);
        self
    }

    /// A value that the driven field may have from this step on, whatever becomes of the step.
    pub const fn sends(mut self, value: OfInput<A, FieldValue>) -> Self {
        self.sends = Some(value);
        self
    }

    /// Like [`Self::sends`], and the driven field has no other value once the step is done.
    pub const fn sets(mut self, value: OfInput<A, FieldValue>) -> Self {
        self.sets = Some(value);
        self.sends(value)
    }

    /// What the step has read of the driven field.
    pub const fn finds(mut self, reading: OfResult<A, Option<FieldReading>>) -> Self {
        self.finds = Some(reading);
        self
    }

    /// What the step does to work that must be finished.
    pub const fn marks(mut self, marks: &'static [WorkMark]) -> Self {
        self.marks = marks;
        self
    }

    /// Further [marks](Self::marks), which depend on the step's input or output.
    pub const fn marks_by(mut self, marks: OfStep<A, Vec<WorkMark>>) -> Self {
        self.marks_by = Some(marks);
        self
    }

    /// What the step does to a release. For a control plane, a request also [sends](Self::sends)
    /// the release, and a wait [sets](Self::sets) it.
    pub const fn moves_release(mut self, change: OfStep<A, Option<ReleaseMove>>) -> Self {
        self.moves_release = Some(change);
        self
    }

    /// The pool that may be open if a history ends at this step. Rounds before 0.8 unpaused theirs.
    pub const fn may_leave_open(mut self, pool: OfInput<A, Option<PoolName>>) -> Self {
        self.may_leave_open = Some(pool);
        self
    }

    /// For how long after its start the step expects the API server to be away.
    pub const fn expects_api_outage(mut self, limit: OfInput<A, Option<Duration>>) -> Self {
        self.expects_api_outage = Some(limit);
        self
    }
}

/// A [`Meaning`] for recorded inputs and outputs. A step that this build can't decode means nothing.
pub trait RecordedMeaning: Sync {
    /// Whether the card says what its open steps rely on.
    fn has_premises(&self) -> bool;
    fn premises_during(&self, input: &Json) -> Vec<Premise>;
    fn premises_after(&self, input: &Json, output: &Json) -> Vec<Premise>;
    /// What the step changes or releases, and so ends the premises about.
    fn parts_ended(&self, input: &Json) -> Vec<ObjectPart>;
    fn value_sent(&self, input: &Json) -> Option<FieldValue>;
    fn value_set(&self, input: &Json) -> Option<FieldValue>;
    fn reading(&self, input: &Json, output: &Json) -> Option<FieldReading>;
    fn work_marks(&self, input: &Json, output: Option<&Json>) -> Vec<WorkMark>;
    fn release_move(&self, input: &Json, output: Option<&Json>) -> Option<ReleaseMove>;
    fn pool_left_open(&self, input: &Json) -> Option<PoolName>;
    fn api_outage(&self, input: &Json) -> Option<Duration>;
}

/// Reads the card's constant, so that what a card does not say compiles to nothing.
pub(crate) struct MeaningOf<A>(pub(crate) PhantomData<A>);

impl<A: ClusterActivity> RecordedMeaning for MeaningOf<A> {
    fn has_premises(&self) -> bool {
        A::MEANING.relies_on.is_some()
    }

    fn premises_during(&self, input: &Json) -> Vec<Premise> {
        of_input(A::MEANING.relies_on, input).unwrap_or_default()
    }

    fn premises_after(&self, input: &Json, output: &Json) -> Vec<Premise> {
        of_result(A::MEANING.establishes, input, output).unwrap_or_default()
    }

    fn parts_ended(&self, input: &Json) -> Vec<ObjectPart> {
        let mut parts = Vec::from_iter(of_input(A::MEANING.releases, input));
        if A::EFFECT != Effect::Observe
            && let Ok(step) = input.to::<A>()
        {
            let said = A::MEANING.changes.map(|changes| changes(&step));
            let node = step.node().map(windlass_cluster::NodeName::as_str);
            parts.extend(changed(&step.requests(), said, node));
        }
        parts
    }

    fn value_sent(&self, input: &Json) -> Option<FieldValue> {
        of_input(A::MEANING.sends, input).or_else(|| {
            let change = self.release_move(input, None)?;
            change.pool.is_none().then(|| change.release.into())
        })
    }

    fn value_set(&self, input: &Json) -> Option<FieldValue> {
        of_input(A::MEANING.sets, input).or_else(|| {
            let change = self.release_move(input, None)?;
            let is_set = change.is_of_control_plane(ReleaseStage::Awaited);
            is_set.then(|| change.release.into())
        })
    }

    fn reading(&self, input: &Json, output: &Json) -> Option<FieldReading> {
        of_result(A::MEANING.finds, input, output)?
    }

    fn work_marks(&self, input: &Json, output: Option<&Json>) -> Vec<WorkMark> {
        let mut marks = of_step(A::MEANING.marks_by, input, output).unwrap_or_default();
        marks.extend(A::MEANING.marks);
        marks
    }

    fn release_move(&self, input: &Json, output: Option<&Json>) -> Option<ReleaseMove> {
        of_step(A::MEANING.moves_release, input, output)?
    }

    fn pool_left_open(&self, input: &Json) -> Option<PoolName> {
        of_input(A::MEANING.may_leave_open, input)?
    }

    fn api_outage(&self, input: &Json) -> Option<Duration> {
        of_input(A::MEANING.expects_api_outage, input)?
    }
}

fn of_input<A: ClusterActivity, T>(said: Option<OfInput<A, T>>, input: &Json) -> Option<T> {
    Some(said?(&input.to().ok()?))
}

fn of_result<A: ClusterActivity, T>(
    said: Option<OfResult<A, T>>,
    input: &Json,
    output: &Json,
) -> Option<T> {
    Some(said?(&input.to().ok()?, &output.to().ok()?))
}

fn of_step<A: ClusterActivity, T>(
    said: Option<OfStep<A, T>>,
    input: &Json,
    output: Option<&Json>,
) -> Option<T> {
    let said = said?;
    let output: Option<A::Output> = output.and_then(|it| it.to().ok());
    Some(said(&input.to().ok()?, output.as_ref()))
}

/// See [`Meaning::changes`].
fn changed(
    requests: &[String],
    said: Option<Vec<ObjectPart>>,
    node: Option<&str>,
) -> Vec<ObjectPart> {
    let writes = LastingWrite::of_requests(requests).into_iter();
    let mut parts: Vec<ObjectPart> = writes.map(ObjectPart::written_by).collect();
    match (said, node) {
        (Some(said), _) => parts.extend(said),
        (None, Some(node)) if parts.is_empty() => {
            parts.push(ObjectPart::of::<Node>(None, node, ""));
        }
        (None, _) => {}
    }
    parts
}

#[cfg(test)]
mod tests {
    use windlass_engine::ActivityName;

    use super::*;

    #[test]
    fn a_write_ends_only_the_premises_about_what_it_changes() {
        let cordon = Premise::about::<Node>(None, "a", "spec.unschedulable")
            .broken_if(String::new(), |node| node.is_none());
        let patch = |node: &str, body: &str| format!("PATCH /api/v1/nodes/{node} merge {body}");
        let set = r#"{"spec":{"unschedulable":true}}"#;
        let label = r#"{"metadata":{"labels":{"a.b/c":""}}}"#;
        let any = ObjectPart::of_any::<Node>("spec");
        let reboot = || "ssh a reboot".to_owned();
        for (request, said, node, expected) in [
            (patch("a", set), None, None, true),
            (patch("b", set), None, None, false),
            (patch("a", r#"{"spec":null}"#), None, None, true),
            (patch("a", r#"{"spec":{"un":1}}"#), None, None, false),
            (patch("a", label), None, Some("a"), false),
            ("DELETE /api/v1/nodes/a".to_owned(), None, None, true),
            ("DELETE /api/v1/namespaces/a".to_owned(), None, None, false),
            (reboot(), None, Some("a"), true),
            (reboot(), None, Some("b"), false),
            (reboot(), Some(Vec::new()), Some("a"), false),
            (reboot(), Some(vec![any]), None, true),
        ] {
            let parts = changed(std::slice::from_ref(&request), said, node);
            assert_eq!(cordon.ends_before("step", &parts), expected, "{request}");
            let kept = cordon.clone().only_until(ActivityName::new("other"));
            assert!(!kept.ends_before("step", &parts) && kept.ends_before("other", &[]));
        }
    }
}
