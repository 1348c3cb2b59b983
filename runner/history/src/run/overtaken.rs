//! Decides whether people have *overtaken* a run: finished, undone or half done its work by hand.
//!
//! A run resumes where its history ends, and trusts what its earlier steps have found. But while
//! its runner was away, people may have carried on without it. The run would then do harm by merely
//! going on: it could request a release that the cluster has left behind, or reboot every node for
//! a migration that is complete.
//!
//! So an [`Expectation`] folds the history into what the cluster should look like, and
//! [`Expectation::judge`] compares that with what was read. There are three signs. The field that
//! the workflow drives, such as the release, has a value that the run has neither found nor sent. A
//! premise of the run's next steps no longer holds, such as that a node pool exists (`premises`). Or
//! work that the run has begun, such as a network outage, is over although the run has done nothing
//! to end it (`harms`). What could not be read is no sign, because the run may have an outage to
//! end. The fold knows no activity: each card says what its steps [mean](windlass_activities::meaning).
//!
//! This module has no I/O; `compare` in `runner/src/inspect/overtaken.rs` reads the cluster. The
//! runner asks when it takes up or adopts a run, and before the first attempt or restore after an
//! absence, which is usually ten minutes without a completed step (`runner/src/drive/lookout.rs`).
//! Commands that only read, such as `status`, ask about a run that stands still. On a sign, the
//! runner *holds* the run. The hold is an ordinary pause whose actor is `windlass cluster check`,
//! so no workflow has code for it. A person ends the run, or lifts the hold with `unpause`, which
//! overrules only the signs that the hold has named.
//!
//! The invariant is that after an absence, a run takes no step and restores no temporary change
//! until it has looked at the cluster, and does neither while it is held. Only protective writes
//! pass: closing a round that was left open, and starting a VM that was left off. A cancelled run
//! is never held, but if it is overtaken it restores nothing, unless it must close a round.
//! docs/dev/architecture.md lists the signs of each workflow.

mod harms;
mod premises;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use windlass_activities::meaning::{FieldValue, Harm, Premise, RecordedMeaning, StepRole};
use windlass_cluster::HostedName;
use windlass_engine::{CommandId, Event, Json, Record};
use windlass_workflows::fate::{MIGRATION, harm_of};
use windlass_workflows::hosted::hosted_cluster;
use windlass_workflows::{DrivenField, declaration_of};

pub use harms::lasting_harms;
pub(crate) use premises::Premises;

use super::cards::{has_role, meaning_of};
use super::recorded::{Overtaking, changed_clause, over_clause};

/// What a history expects of its cluster. It is small, so a runner keeps one for each run.
#[derive(Clone, Default)]
pub struct Expectation {
    field: Option<DrivenField>,
    /// The value that was last confirmed, and those that may have been sent since.
    values: Vec<FieldValue>,
    pub hosted: Option<HostedName>,
    /// The namespace of the field's object, if a step has had to find it.
    pub namespace: Option<String>,
    /// Those that the run may ever have had. With any, [`lasting_harms`] needs its steps.
    pub harms: BTreeSet<Harm>,
    pub premises: Premises,
    pub is_cancelled: bool,
    /// The hold that is in force, or in which the run was cancelled.
    pub held_for: Option<Overtaking>,
    overruled: Vec<Overtaking>,
    open: BTreeMap<CommandId, OpenStep>,
}

#[derive(Clone)]
struct OpenStep {
    activity: String,
    input: Json,
    meaning: &'static dyn RecordedMeaning,
}

impl Expectation {
    pub fn of(history: &[Record]) -> Self {
        let mut expectation = Self::default();
        for record in history {
            expectation.apply(&record.event);
        }
        expectation
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others change nothing")]
    pub fn apply(&mut self, event: &Event) {
        match event {
            Event::RunStarted { workflow, input, .. } => {
                self.premises.on_started(input);
                self.hosted = hosted_cluster(input);
                self.field = declaration_of(workflow).and_then(|it| it.drives);
            }
            Event::ActivityScheduled { command, activity, input, .. } => {
                let Some(meaning) = meaning_of(activity) else {
                    return;
                };
                let step = OpenStep { activity: activity.clone(), input: input.clone(), meaning };
                // Without a former value, a write that has not landed would look like another's.
                if !self.values.is_empty() {
                    self.values.extend(meaning.value_sent(input));
                }
                self.premises.on_scheduled(*command, &step);
                self.open.insert(*command, step);
            }
            Event::ActivityCompleted { command, output, .. } => {
                if let Some(step) = self.open.remove(command) {
                    self.premises.on_completed(*command, &step, output);
                    self.on_completed(&step, output);
                }
            }
            Event::ActivityFailed { command, error, .. } => {
                if let Some(step) = self.open.remove(command) {
                    self.premises.on_failed(*command, &step, error);
                }
            }
            Event::StepSkipped { command, .. }
            | Event::StepMarkedDone { command, .. }
            | Event::CommandCancelled { target: command, .. } => {
                self.open.remove(command);
                self.premises.on_closed(*command);
            }
            Event::ChangeHeld { key, .. } if key == MIGRATION => {
                self.harms.insert(Harm::NetworkOutage);
            }
            Event::ChangeHeld { key, .. } => self.harms.extend(harm_of(key)),
            // An adoption expects people to go on until this gate is answered, and reads again.
            Event::GateOpened { gate, .. } if gate == "adopt" => self.values.clear(),
            Event::GateOpened { gate, .. } => self.premises.on_gate(gate),
            Event::RunPaused { by, reason } => self.held_for = Overtaking::in_pause(by, reason),
            Event::RunUnpaused { .. } => self.overruled.extend(self.held_for.take()),
            Event::CancelRequested { .. } => self.is_cancelled = true,
            _ if event.ends_run() => *self = Self::default(),
            _ => {}
        }
    }

    fn on_completed(&mut self, step: &OpenStep, output: &Json) {
        if let Some(value) = step.meaning.value_set(&step.input) {
            self.values = vec![value];
        } else if let Some(reading) = step.meaning.reading(&step.input, output)
            && (self.values.is_empty() || !reading.is_first_only)
        {
            self.values = reading.values;
            self.namespace = reading.namespace;
        }
        if has_role(&step.activity, StepRole::ConfirmsOutage) {
            self.overruled.clear();
        }
    }

    /// `None` until the run has read it.
    pub fn field(&self) -> Option<DrivenField> {
        self.field.filter(|_| !self.values.is_empty())
    }

    /// Whether there is nothing to compare.
    pub fn is_blank(&self) -> bool {
        self.field().is_none() && self.harms.is_empty() && self.premises.all().next().is_none()
    }

    /// The outcome of a round that has unpaused its pool is known only once that is paused, and a
    /// cancel waits for that.
    pub fn must_close_round(&self) -> bool {
        let mut open = self.open.values();
        self.is_cancelled
            && open.any(|step| {
                has_role(&step.activity, StepRole::OpensRound)
                    && step.meaning.pool_left_open(&step.input).is_some()
            })
    }

    /// The decision. `found` is the field's value, `over` are the harms that the cluster shows to be
    /// over, and `lasting` those that only someone else can have ended. What could not be read is
    /// absent, and holds no run.
    pub fn judge(
        &self,
        found: Option<&FieldValue>,
        broken: &[&Premise],
        over: &[Harm],
        lasting: &[Harm],
    ) -> Option<Overtaking> {
        let is_news = |clause: &str| !self.overruled.iter().any(|it| it.has(clause));
        let mut clauses = Vec::new();
        if let Some((field, found)) = self.field().zip(found)
            && !self.values.iter().any(|value| value.matches(found))
        {
            clauses.push(changed_clause(field.label(), &found.name));
        }
        clauses.extend(broken.iter().map(|premise| premise.broken_clause.clone()));
        let mut is_overtaken = clauses.iter().any(|clause| is_news(clause));
        for harm in over {
            is_overtaken |= lasting.contains(harm) && is_news(over_clause(*harm));
            clauses.push(over_clause(*harm).to_owned());
        }
        is_overtaken.then(|| Overtaking::new(clauses))
    }
}

/// What an overtaken run leaves to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Rest {
    /// With a sentence: `it is at 4.18.5`.
    Nothing(String),
    Work {
        /// A few words on it.
        what: String,
        /// The command that plans it.
        command: String,
        /// The workflow and input with the run's options, if a new run of its own can do it.
        input: Option<(&'static str, Json)>,
    },
}
