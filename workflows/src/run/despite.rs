//! The gate `despite-N`, at which a person accepts what a recheck has found. It stays open from the
//! day into the night, so the run keeps it, and not the wait that has opened it.
//!
//! An approval accepts the listed findings until they have healed. A rejection keeps the run from
//! asking about them for a day. A person can withdraw either answer, and the run then asks again,
//! at a gate with the next number.

use std::collections::{BTreeMap, BTreeSet};
use std::future::{pending, poll_fn, ready};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use windlass_activities::check::{AcceptedFindings, FindingKey};
use windlass_activities::openshift::recheck::{Obstacle, questions};
use windlass_activities::openshift::workloads::NODE_CHECK;
use windlass_engine::control::{WITHDRAWAL_SIGNAL, WithdrawnApproval};
use windlass_engine::{Approval, Gate, Timestamp, WorkflowError, WorkflowResult};

use super::{Boxed, NEWS, Run};

/// How the gate's name begins. Each question has a number of its own.
pub const DESPITE_GATE: &str = "despite-";

/// A person who has rejected a finding gets another chance to accept it.
pub const ASKS_AGAIN_AFTER: Duration = Duration::from_hours(24);

/// The checks whose findings the cluster itself waits for in a hop, and what would end that wait.
const HOLD_UP_HOPS: [(&str, &str); 2] = [
    ("operators", "the new release cures the operator: a hop needs every operator"),
    ("budgets", "someone relaxes the PDB: a hop drains the control-plane nodes"),
];

#[derive(Default)]
pub(super) struct DespiteState {
    number: u32,
    open: Option<OpenQuestion>,
    /// What a person would rather wait for, and when they said so.
    rejected: BTreeMap<FindingKey, Timestamp>,
    /// For each gate, the findings about which its answer is still in force.
    answered: BTreeMap<String, Vec<Obstacle>>,
    /// How many of the run's withdrawals it has looked at.
    withdrawals: usize,
}

impl DespiteState {
    pub(super) fn forget_answers_about(&mut self, key: &FindingKey) {
        for findings in self.answered.values_mut() {
            findings.retain(|it| it.key != *key);
        }
    }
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

    pub(super) fn is_asking_despite(&self) -> bool {
        self.state().despite.open.is_some()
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
        let findings = self.obstacles_like(&asked);
        let answered: AcceptedFindings = asked.into_iter().map(|it| it.key).collect();
        for key in &answered {
            self.state().despite.forget_answers_about(key);
        }
        self.state().despite.answered.insert(name, findings);
        let now = self.now();
        match answer {
            Ok(_) => self.accept_findings(answered),
            Err(WorkflowError::Rejected { .. }) => {
                let rejected = answered.into_iter().map(|key| (key, now));
                self.state().despite.rejected.extend(rejected);
            }
            Err(ending) => return Err(ending),
        }
        Ok(())
    }

    /// These findings, once for each step that they block.
    fn obstacles_like(&self, asked: &[Obstacle]) -> Vec<Obstacle> {
        let mut blocking = self.state().rechecks.obstacles.clone();
        blocking.retain(|it| asked.iter().any(|one| one.key == it.key));
        blocking
    }

    fn new_question(&self, asked: &[Obstacle]) -> OpenQuestion {
        let name = loop {
            self.state().despite.number += 1;
            let name = format!("{DESPITE_GATE}{}", self.state().despite.number);
            if !self.is_approved_in_advance(&name) {
                break name;
            }
        };
        let hop = self.state().rechecks.next_hop();
        // The gate `despite-N` opens when a recheck has found something that you may accept.
        let text = question(asked, &self.obstacles_like(asked), hop.as_deref());
        OpenQuestion {
            gate: Box::pin(self.gate(Gate::new(&name, text))),
            name,
            shown: asked.iter().map(|it| it.key.clone()).collect(),
        }
    }

    /// Between two waits nothing awaits the gate, and during a write it alone hears of a cancel.
    pub(crate) fn take_cancel_of_despite_gate(&self) -> WorkflowResult<()> {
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

    /// Undoes the answers that a person has withdrawn since the last call. False if there are none.
    pub(super) fn take_withdrawn_answers(&self) -> bool {
        let signals = self.unread(WITHDRAWAL_SIGNAL);
        let seen = std::mem::replace(&mut self.state().despite.withdrawals, signals.len());
        let mut has_any = false;
        for signal in signals.iter().skip(seen) {
            // The engine has dealt with a gate that was still to come.
            if let Ok(WithdrawnApproval { gate, is_passed: true, .. }) = signal.to()
                && gate.starts_with(DESPITE_GATE)
            {
                self.undo_answer(&gate);
                has_any = true;
            }
        }
        has_any
    }

    pub(super) async fn await_withdrawn_answer(&self) {
        while !self.take_withdrawn_answers() {
            let seen = self.state().despite.withdrawals;
            self.more_unread(WITHDRAWAL_SIGNAL, seen).await;
        }
    }

    fn undo_answer(&self, gate: &str) {
        // Without a runner, the answer and its withdrawal arrive together.
        let is_unread = self.state().despite.open.as_ref().is_some_and(|it| it.name == gate);
        if is_unread {
            self.close_despite_gate();
        }
        let findings = self.state().despite.answered.remove(gate).unwrap_or_default();
        let mut reopened = AcceptedFindings::new();
        for Obstacle { key, .. } in &findings {
            self.state().despite.rejected.remove(key);
            if self.end_acceptance(key) {
                reopened.insert(key.clone());
            }
        }
        let findings = findings.into_iter().filter(|it| reopened.contains(&it.key));
        self.state().rechecks.restore(findings.collect());
    }
}

/// `blocking` has each of the `asked` findings for each step that it blocks.
fn question(asked: &[Obstacle], blocking: &[Obstacle], next_hop: Option<&str>) -> String {
    let lines: String = asked.iter().flat_map(|it| ["\n- ", &it.text]).collect();
    let steps: BTreeSet<&str> = blocking.iter().map(|it| it.step.as_str()).collect();
    let mut hangs = Vec::new();
    for (check, cause) in HOLD_UP_HOPS {
        let mut findings = blocking.iter().filter(|it| it.key.check == check);
        if let Some(hop) = next_hop.filter(|hop| findings.any(|it| it.step == *hop)) {
            hangs.push(format!(
                "If you approve, {hop} hangs half-way, with the health checks paused, unless {cause}.\n"
            ));
        }
    }
    let closes = if asked.iter().any(|it| it.key.check == NODE_CHECK) {
        "The question about a lost node stays open until you answer, also once it is replaced."
    } else {
        "The question closes by itself once they are fixed."
    };
    format!(
        "Go on despite these findings of the preflight?{lines}\n{}They block only {}. Approving \
         accepts them until they have healed, and cures nothing. Rejecting keeps the run waiting \
         there, and it asks again in a day. {closes}\n{NEWS}",
        hangs.concat(),
        Vec::from_iter(steps).join(", ")
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_gate_says_when_accepting_makes_the_hop_hang() {
        for (check, step, next_hop, hangs) in [
            ("operators", "hop-1", Some("hop-1"), true),
            ("budgets", "hop-1", Some("hop-1"), true),
            ("budgets", "pool-a", Some("hop-1"), false),
            ("os-images", "hop-1", Some("hop-1"), false),
            ("operators", "pool-a", None, false),
        ] {
            let found = json!([{"step": step, "check": check, "object": "x", "symptom": "y",
                "text": "x has y"}]);
            let found: Vec<Obstacle> = serde_json::from_value(found).unwrap();
            let text = question(&found, &found, next_hop);
            assert_eq!(text.contains("hop-1 hangs"), hangs, "{text}");
        }
    }
}
