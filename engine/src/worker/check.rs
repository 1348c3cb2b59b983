//! The one check before each attempt of a write: may it begin now?

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::activity::{ActivityError, Attempt, Effect, StartCheck};
use crate::context::Policy;
use crate::control::{Action, Request};
use crate::event::Event;
use crate::ids::{CommandId, RunId};
use crate::permit::{PendingWrite, Permission, Permit};
use crate::replay::ReplayMachine;
use crate::retry::RetryPolicy;
use crate::state::Phase;
use crate::time::Clock;
use crate::worker::deadlines::Due;
use crate::worker::hook::AttemptInfo;
use crate::worker::keep::{Keeper, require_kept};
use crate::worker::mailbox::MailboxSender;
use crate::worker::{Message, Worker, WorkerError};

/// The wait after a postponed attempt.
const POSTPONEMENT: RetryPolicy =
    RetryPolicy::doubling(Duration::from_secs(15), Duration::from_mins(15));

impl Worker {
    /// Decides on the run's newest state whether an attempt may begin. `outside` is what the permits
    /// have said. Every attempt starts through this.
    pub(super) fn may_begin(
        &self,
        run: RunId,
        command: CommandId,
        outside: Permission,
    ) -> Result<(), ActivityError> {
        let machine = self.runs.get(&run).and_then(|it| it.machine.as_ref());
        let open = machine.and_then(|it| Some((it, it.state.activity(command)?)));
        let Some((machine, step)) = open else {
            return Err(postponed("the step is no longer open"));
        };
        let policy = machine.options(command);
        let is_write = step.class != Effect::Observe;
        if let Some(refusal) = refusal_after_cancel(machine, command) {
            return Err(refusal);
        }
        if let Some(why) = policy.expired(self.clock.as_ref()) {
            return Err(expired(why));
        }
        if let Some(refusal) = refusal_after_news(machine, &policy) {
            return Err(refusal);
        }
        if is_write && machine.holds_back(&policy) {
            return Err(postponed("the run is paused or parked"));
        }
        match outside {
            Permission::Granted => Ok(()),
            // Only a workflow that cleans up with ordinary steps gets here after the cancellation.
            Permission::Stopped { .. } if machine.state.cancelling => Ok(()),
            Permission::Stopped { by, .. } => Err(postponed(format!("{by} has stopped the run"))),
            Permission::Postponed(why) => Err(postponed(why)),
        }
    }

    /// What an attempt has to ask before [`Self::may_begin`].
    pub(super) fn inquiry(&self, info: &AttemptInfo, policy: &Policy) -> Inquiry {
        let mut inquiry = Inquiry {
            attempt: info.attempt,
            lookout: self.lookout(info.attempt.run).and_then(|it| it.check()),
            keepers: Vec::new(),
            permits: None,
            slots: None,
            worker: self.sender.clone(),
        };
        if policy.can_expire() {
            inquiry.keepers = self.keepers(info.attempt.run);
        }
        let permits = &self.registry.permits;
        let is_checked = info.class != Effect::Observe && !policy.is_revert;
        if is_checked {
            inquiry.slots.clone_from(&self.registry.write_slots);
        }
        if is_checked && !permits.is_empty() {
            let is_drastic = policy.checked.is_some() || info.class == Effect::Irreversible;
            let write = PendingWrite {
                run: info.attempt.run,
                activity: info.activity.clone(),
                class: info.class,
                latest_start: policy.start_by,
                disrupts: is_drastic && !policy.finishes,
            };
            inquiry.permits = Some((permits.clone(), write));
        }
        inquiry
    }

    /// Answers an attempt whose inquiry is over. A stop from outside goes on record first.
    pub(super) fn on_inquiry(&mut self, answered: Answered) -> Result<(), WorkerError> {
        let Answered { attempt: Attempt { run, command, .. }, outside, reply } = answered;
        if let Permission::Stopped { by, reason } = &outside {
            let cancel =
                Request { run, by: by.clone(), reason: reason.clone(), what: Action::Cancel };
            if let Err(refusal) = self.apply_request(&cancel)? {
                tracing::debug!(%run, "the stop of {by} is not recorded now: {refusal}");
            }
        }
        // The attempt may have been aborted.
        let _ = reply.send(self.may_begin(run, command, outside));
        Ok(())
    }

    /// After a request, ends the steps that it has overtaken: those that wait for an attempt which is
    /// sure to be refused, and those that may be interrupted.
    pub(super) fn end_overtaken_steps(&mut self, run: RunId) {
        let open = self.state(run).map(|state| state.open.keys().copied());
        let open: Vec<CommandId> = open.into_iter().flatten().collect();
        for command in open {
            if let Some((attempt, refusal)) = self.overtaken(run, command) {
                self.give_up(run, command);
                self.fail(run, command, attempt, refusal);
            }
        }
    }

    fn overtaken(&self, run: RunId, command: CommandId) -> Option<(u32, ActivityError)> {
        let driven = self.runs.get(&run)?;
        let machine = driven.machine.as_ref()?;
        let step = machine.state.activity(command)?;
        let policy = machine.options(command);
        let is_interrupted = policy.is_interruptible && driven.attempts.contains_key(&command);
        let is_waiting = matches!(step.phase, Phase::RetryDue { .. });
        if !(is_interrupted || is_waiting) || machine.holds_back(&policy) {
            return None;
        }
        if is_interrupted && machine.is_cancelled(command) {
            let stopped = ActivityError::unknown(ActivityError::STOPPED, CANCELLED);
            return Some((step.attempt, stopped));
        }
        Some((step.attempt, refusal_after_news(machine, &policy)?))
    }

    /// Schedules the next attempt after one that was postponed.
    pub(super) fn postpone(&mut self, attempt: Attempt, error: ActivityError) {
        let Attempt { run, command, number } = attempt;
        let due_at = self.now.plus(POSTPONEMENT.delay_after(number));
        let event = Event::ActivityRetryScheduled { command, attempt: number, error, due_at };
        self.record(run, event);
        self.deadlines.insert(due_at, run, command, Due::Retry);
    }
}

/// The refusal of a step that a signal or a pause has made expire.
pub(super) fn refusal_after_news(
    machine: &ReplayMachine,
    policy: &Policy,
) -> Option<ActivityError> {
    let shared = machine.shared.lock();
    for (signal, seen) in policy.seen_signals.into_iter().flatten() {
        if shared.unread_signals(signal) > seen {
            return Some(expired(format!("the run got the signal {signal}")));
        }
    }
    let is_paused = shared.pauses.expires(policy);
    is_paused.then(|| expired("the run was paused"))
}

/// Why a write of a cancelled run may not begin. No later event changes this answer.
pub(super) fn refusal_after_cancel(
    machine: &ReplayMachine,
    command: CommandId,
) -> Option<ActivityError> {
    let step = machine.state.activity(command)?;
    let policy = machine.options(command);
    if step.class == Effect::Observe || !machine.state.cancelling || policy.is_revert {
        return None;
    }
    // A step of a class with an outcome check is tried again only if it has had no effect.
    let is_untouched = step.attempt == 1 || step.class.needs_outcome_check();
    let was_open = machine.is_cancelled(command);
    if was_open && policy.can_expire() && !policy.stops_at_cancel {
        Some(expired(CANCELLED))
    } else if is_untouched && (was_open || policy.stops_at_cancel) {
        Some(ActivityError::permanent(ActivityError::STOPPED, CANCELLED))
    } else if policy.stops_at_cancel {
        Some(ActivityError::unknown(ActivityError::STOPPED, CANCELLED))
    } else {
        None
    }
}

/// The parts of the check that take time, and so run in the attempt's task.
pub(super) struct Inquiry {
    attempt: Attempt,
    /// Pauses the run if it is overtaken.
    lookout: Option<BoxFuture<'static, bool>>,
    /// The changes that must be in force.
    keepers: Vec<Arc<Keeper>>,
    permits: Option<(Vec<Arc<dyn Permit>>, PendingWrite)>,
    slots: Option<Arc<Semaphore>>,
    worker: MailboxSender,
}

/// An [`Inquiry`] that waits for the worker's decision.
pub(super) struct Answered {
    attempt: Attempt,
    outside: Permission,
    reply: oneshot::Sender<Result<(), ActivityError>>,
}

impl Inquiry {
    pub(super) fn is_empty(&self) -> bool {
        self.lookout.is_none()
            && self.keepers.is_empty()
            && self.permits.is_none()
            && self.slots.is_none()
    }

    /// For the attempt to ask the permits and the worker again.
    pub(super) fn repeatable(&self, policy: Policy, clock: Arc<dyn Clock>) -> Arc<dyn StartCheck> {
        Arc::new(RepeatedInquiry {
            attempt: self.attempt,
            permits: self.permits.clone(),
            worker: self.worker.clone(),
            policy,
            clock,
        })
    }

    /// Waits until fewer writes run than the registry allows. The attempt holds the slot to its end.
    pub(super) async fn take_slot(&mut self) -> Option<OwnedSemaphorePermit> {
        // The semaphore is never closed.
        self.slots.take()?.acquire_owned().await.ok()
    }

    /// The worker has the last word, so that a request that arrives in the meantime counts.
    pub(super) async fn make(self) -> Result<(), ActivityError> {
        if let Some(lookout) = self.lookout {
            lookout.await;
        }
        require_kept(&self.keepers).await?;
        let (reply, decision) = oneshot::channel();
        let answered = Answered {
            attempt: self.attempt,
            outside: Self::ask_permits(self.permits).await,
            reply,
        };
        // If the worker is gone, there is no decision.
        let _ = self.worker.send(Message::Inquiry(Box::new(answered)));
        let decision = decision.await;
        decision.unwrap_or_else(|_| Err(postponed("the runner has stopped")))
    }

    async fn ask_permits(permits: Option<(Vec<Arc<dyn Permit>>, PendingWrite)>) -> Permission {
        let Some((permits, write)) = &permits else {
            return Permission::Granted;
        };
        let mut answer = Permission::Granted;
        for permit in permits {
            match permit.check(write).await {
                Permission::Granted => {}
                stopped @ Permission::Stopped { .. } => return stopped,
                postponed @ Permission::Postponed(_) => answer = postponed,
            }
        }
        answer
    }
}

struct RepeatedInquiry {
    attempt: Attempt,
    permits: Option<(Vec<Arc<dyn Permit>>, PendingWrite)>,
    worker: MailboxSender,
    policy: Policy,
    clock: Arc<dyn Clock>,
}

impl StartCheck for RepeatedInquiry {
    fn repeat(&self) -> BoxFuture<'static, Result<(), ActivityError>> {
        let inquiry = Inquiry {
            attempt: self.attempt,
            lookout: None,
            keepers: Vec::new(),
            permits: self.permits.clone(),
            slots: None,
            worker: self.worker.clone(),
        };
        Box::pin(inquiry.make())
    }

    fn expired(&self) -> Option<String> {
        self.policy.expired(self.clock.as_ref())
    }
}

const CANCELLED: &str = "the run was cancelled";

fn expired(why: impl Into<String>) -> ActivityError {
    ActivityError::permanent(ActivityError::EXPIRED, why)
}

fn postponed(why: impl Into<String>) -> ActivityError {
    ActivityError::transient(ActivityError::POSTPONED, why)
}
