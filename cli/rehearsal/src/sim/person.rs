//! The person in a rehearsal, who starts the run, answers its gates and keeps the judge's ledger.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use windlass_engine::control::{Action, Request, text_digest};
use windlass_engine::{ActivityError, Event, Record, Update, WorkerHandle};
use windlass_history::run::recheck::blocked_for;
use windlass_judge::{Ledger, Moment, Start, Verdict, Word};
use windlass_runner::PreparedRun;
use windlass_sim::Sim;
use windlass_workflows::{DESPITE_GATE, Plan};

use crate::sim::rule::RuleReport;
use crate::sim::transcript::{hours_of, note_shown, start_of, word_in};

const NAME: &str = "rehearsal";

/// Simulated time that a person spends at a gate.
const APPROVAL_DELAY: Duration = Duration::from_mins(15);

/// A wait for health never parks its run. Each attempt takes an hour, so this is three days.
const MOST_TIMEOUTS: u32 = 72;

const LONGEST_BLOCK: Duration = Duration::from_hours(72);

pub struct Person<'a> {
    sim: &'a Sim,
    ledger: Ledger,
    /// The gates that were approved with the plan.
    approved: Vec<String>,
    /// Those that asked all the same.
    answered: Vec<String>,
    /// The part of the calendar that the judge can't read.
    unread: Option<String>,
    /// False if the user answers the gates.
    pub answers_gates: bool,
    /// Rings with each call about a gate. With it, the person learns of a finding only from a call.
    pub pager: Option<Arc<Notify>>,
    /// What the run was waiting for when the person stopped it.
    pub given_up_on: Option<String>,
}

impl<'a> Person<'a> {
    /// Confirms the plan, and approves these gates in advance.
    pub fn starting(sim: &'a Sim, prepared: &PreparedRun, approvals: &[String]) -> Self {
        let PreparedRun { plan, input, .. } = prepared;
        let (hours, unread) = match hours_of(&plan.workflow, input) {
            Ok(hours) => (hours, None),
            Err(part) => (None, Some(part)),
        };
        let start =
            Start { hours, versions: Some(versions_in(plan)), ..start_of(&plan.workflow, input) };
        let mut ledger = Ledger::default();
        ledger.say(sim, NAME, Word::Start(start));
        for gate in approvals {
            ledger.say(sim, NAME, Word::Approve(gate.clone()));
        }
        Self {
            sim,
            ledger,
            approved: approvals.to_vec(),
            answered: Vec::new(),
            unread,
            answers_gates: true,
            pager: None,
            given_up_on: None,
        }
    }

    /// Approves every gate that opens, a while later, until `work` has ended.
    pub async fn approve_during<T>(
        &mut self,
        worker: WorkerHandle,
        work: impl Future<Output = T>,
    ) -> T {
        let updates = worker.watch();
        tokio::pin!(work);
        tokio::select! {
            biased;
            () = self.approve_all(&worker, updates) => work.await,
            outcome = &mut work => outcome,
        }
    }

    async fn approve_all(&mut self, worker: &WorkerHandle, mut updates: Receiver<Update>) {
        let pager = self.pager.clone();
        // The last question about findings, until a call makes the person look at it.
        let mut unnoticed = None;
        loop {
            let called = async {
                match &pager {
                    Some(pager) => pager.notified().await,
                    None => std::future::pending().await,
                }
            };
            let (noticed, at) = tokio::select! {
                biased;
                update = updates.recv() => match update {
                    Ok(Update::Recorded(record)) => {
                        if let Some(cause) = waits_in_vain(&record) {
                            self.given_up_on = Some(cause);
                            worker.stop();
                        }
                        if pager.is_some() && asks_about_findings(&record) {
                            unnoticed = Some(record);
                            continue;
                        }
                        let at = record.at.to_datetime();
                        (Some(record), at)
                    }
                    Ok(_) | Err(RecvError::Lagged(_)) => continue,
                    Err(RecvError::Closed) => return,
                },
                () = called => (unnoticed.take(), self.sim.clock().now()),
            };
            let Some(record) = noticed.filter(|_| self.answers_gates) else {
                continue;
            };
            let Event::GateOpened { gate, text, .. } = &record.event else {
                continue;
            };
            self.sim.clock().sleep_until(at + APPROVAL_DELAY).await;
            let request = Request {
                run: record.run,
                by: NAME.to_owned(),
                reason: Some("approved by the rehearsal".to_owned()),
                what: Action::Approve {
                    gate: gate.clone(),
                    in_advance: false,
                    seen: Some(text_digest(text)),
                    plan: None,
                },
            };
            let now = Moment::from(self.sim);
            // Refused if the gate was approved in advance.
            if let Ok(Ok(())) = worker.send(request).await {
                self.ledger.say(now, NAME, Word::Approve(gate.clone()));
                self.answered.push(gate.clone());
            }
        }
    }

    /// Adds what the run has shown, and what others have said at a prompt or from another terminal.
    pub fn read(&mut self, history: &[Record]) -> &Ledger {
        note_shown(&mut self.ledger, history);
        // The history begins with the start and its approvals.
        for record in history.iter().skip(1 + self.approved.len()) {
            if let Some((who, word)) = word_in(&record.event)
                && who != NAME
            {
                self.ledger.say(record.at.to_datetime(), who, word);
            }
        }
        &self.ledger
    }

    /// The violations, and all else that a reader must know of the verdict.
    pub fn report(self, verdict: Verdict) -> (Vec<String>, RuleReport) {
        let report = RuleReport {
            overruns: verdict.overruns,
            excused: verdict.excused.into_iter().map(Into::into).collect(),
            approved_gates: self.approved,
            answered_gates: self.answered,
            unjudged_window: self.unread,
        };
        (verdict.violations, report)
    }
}

fn asks_about_findings(record: &Record) -> bool {
    matches!(&record.event, Event::GateOpened { gate, .. } if gate.starts_with(DESPITE_GATE))
}

/// No one repairs a simulated cluster, so a rehearsal must give up.
fn waits_in_vain(record: &Record) -> Option<String> {
    if let Event::ActivityRetryScheduled { attempt, error, .. } = &record.event
        && error.code == ActivityError::TIMED_OUT
        && *attempt >= MOST_TIMEOUTS
    {
        return Some(error.message.clone());
    }
    blocked_for(record, LONGEST_BLOCK)
}

/// The versions that the plan's steps name.
fn versions_in(plan: &Plan) -> Vec<String> {
    let words = plan.steps.iter().flat_map(|step| step.summary.split([' ', ',', ':']));
    let versions = words.filter(|word| word.starts_with(|first: char| first.is_ascii_digit()));
    versions.map(str::to_owned).collect()
}
