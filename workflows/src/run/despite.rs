//! The gate `despite-N`, at which a person accepts what a recheck has found. It stays open from the
//! day into the night, so the run keeps it, and not the wait that has opened it.

use std::collections::{BTreeMap, BTreeSet};
use std::future::{pending, poll_fn, ready};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use windlass_activities::check::{AcceptedFindings, FindingKey};
use windlass_activities::openshift::recheck::{Obstacle, questions};
use windlass_engine::{Approval, Gate, Timestamp, WorkflowError, WorkflowResult};

use super::{Boxed, NEWS, Run};

/// How the gate's name begins. Each question has a number of its own.
pub const DESPITE_GATE: &str = "despite-";

/// A person who has rejected a finding gets another chance to accept it.
const ASKS_AGAIN_AFTER: Duration = Duration::from_secs(24 * 3600);

#[derive(Default)]
pub(super) struct DespiteState {
    number: u32,
    open: Option<OpenQuestion>,
    /// What a person would rather wait for, and when they said so.
    rejected: BTreeMap<FindingKey, Timestamp>,
    /// By gate.
    approved: BTreeMap<String, AcceptedFindings>,
}

struct OpenQuestion {
    name: String,
    shown: AcceptedFindings,
    gate: Boxed<'static, Approval>,
}

impl Run {
    pub(super) fn has_questions(&self) -> bool {
        !self.open_questions().is_empty()
    }

    fn open_questions(&self) -> Vec<Obstacle> {
        let now = self.now();
        let state = self.state();
        let mut open = questions(&state.rechecks.obstacles);
        open.retain(|it| {
            let rejected = state.despite.rejected.get(&it.key);
            !state.accepted.contains(&it.key)
                && rejected.is_none_or(|at| now.since(*at) >= ASKS_AGAIN_AFTER)
        });
        open.into_iter().cloned().collect()
    }

    /// Returns after either answer, and never if there is nothing to ask.
    pub(super) async fn ask_despite(&self) -> WorkflowResult<()> {
        self.take_cancel_of_despite_gate()?;
        let asked = self.open_questions();
        if asked.is_empty() {
            self.close_despite_gate();
            return pending().await;
        }
        let before = self.state().despite.open.take();
        let before = before.filter(|open| asked.iter().all(|it| open.shown.contains(&it.key)));
        let question = before.unwrap_or_else(|| self.new_question(&asked));
        self.state().despite.open = Some(question);
        let (OpenQuestion { name, .. }, answer) = poll_fn(|cx| {
            let Some(mut question) = self.state().despite.open.take() else {
                return Poll::Pending;
            };
            if let Poll::Ready(answer) = question.gate.as_mut().poll(cx) {
                return Poll::Ready((question, answer));
            }
            self.state().despite.open = Some(question);
            Poll::Pending
        })
        .await;
        // What was shown and has healed since is not answered.
        let answered: AcceptedFindings = asked.into_iter().map(|it| it.key).collect();
        let now = self.now();
        match answer {
            Ok(_) => {
                self.accept_findings(answered.clone());
                self.state().despite.approved.insert(name, answered);
            }
            Err(WorkflowError::Rejected { .. }) => {
                let rejected = answered.into_iter().map(|key| (key, now));
                self.state().despite.rejected.extend(rejected);
            }
            Err(ending) => return Err(ending),
        }
        Ok(())
    }

    fn new_question(&self, asked: &[Obstacle]) -> OpenQuestion {
        let name = loop {
            self.state().despite.number += 1;
            let name = format!("{DESPITE_GATE}{}", self.state().despite.number);
            if !self.is_approved_in_advance(&name) {
                break name;
            }
        };
        let lines: String = asked.iter().flat_map(|it| ["\n- ", &it.text]).collect();
        let mut blocking = self.state().rechecks.obstacles.clone();
        blocking.retain(|it| asked.iter().any(|one| one.key == it.key));
        let steps: BTreeSet<&str> = blocking.iter().map(|it| it.step.as_str()).collect();
        let text = format!(
            "Go on despite these findings of the preflight?{lines}\nThey block only {}. Approving \
             accepts them for the rest of this run, and cures nothing. Rejecting keeps the run \
             waiting there, and it asks again in a day. The question closes by itself once they \
             are fixed.\n{NEWS}",
            Vec::from_iter(steps).join(", ")
        );
        OpenQuestion {
            gate: Box::pin(self.gate(Gate::new(&name, text))),
            name,
            shown: asked.iter().map(|it| it.key.clone()).collect(),
        }
    }

    /// Between two waits nothing awaits the gate, and during a write it alone hears of a cancel.
    pub(super) fn take_cancel_of_despite_gate(&self) -> WorkflowResult<()> {
        let Some(mut question) = self.state().despite.open.take() else {
            return Ok(());
        };
        let mut cx = Context::from_waker(Waker::noop());
        let polled = question.gate.as_mut().poll(&mut cx);
        match polled {
            Poll::Ready(Err(WorkflowError::Cancelled)) => return Err(WorkflowError::Cancelled),
            Poll::Ready(answer) => question.gate = Box::pin(ready(answer)),
            Poll::Pending => {}
        }
        self.state().despite.open = Some(question);
        Ok(())
    }

    pub(super) fn close_despite_gate(&self) {
        let open = self.state().despite.open.take();
        drop(open);
    }

    /// Takes back what this gate has accepted, so that the next recheck asks again. False for any
    /// other gate.
    pub(super) fn withdraw_acceptance(&self, gate: &str) -> bool {
        let mut state = self.state();
        if let Some(findings) = state.despite.approved.remove(gate) {
            state.accepted.retain(|key| !findings.contains(key));
        }
        gate.starts_with(DESPITE_GATE)
    }
}
