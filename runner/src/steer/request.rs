//! Sends a request to a run through its worker, or writes it under the journal lock if there is
//! none.

use std::sync::Arc;
use std::time::Duration;

use windlass_engine::control::{
    Action, RECOVERY_SIGNAL, Refusal, Request, WITHDRAWAL_SIGNAL, record_offline_with,
};
use windlass_engine::journal::{Journal, JournalError};
use windlass_engine::remote::{Remote, RemoteError};
use windlass_engine::secrets::{scrub, scrub_json};
use windlass_engine::{Clock, RunId};
use windlass_history::run::recorded::{is_restore_check, is_start_hold, persons_reason};
use windlass_workflows::calendar::CALENDAR_SIGNAL;
use windlass_workflows::fleet::{CALENDARS_SIGNAL, CLUSTER_SIGNAL};

use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::host::identity::current_user;
use crate::inspect::workers::{connect_if_awake, offline_registry};
use crate::journal::open_for_writing;
use crate::runner::{Runner, RunnerFuture};
use crate::shared;
use crate::steer::identity::needs_identity;
use crate::steer::lost_reply::UnansweredRequest;

/// How the request was delivered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Delivery {
    /// The worker that drives the run; it acts at once.
    Worker,
    /// No worker drives the run; the next one acts on it.
    Offline,
}

/// A request that is in the journal.
#[derive(Clone, Copy, Debug)]
#[must_use = "pass it to `confirm_decisions`"]
pub struct SentRequest {
    pub(crate) run: RunId,
    pub(crate) is_decision: bool,
    /// A pause or cancel, which reaches its run through the cluster's list too.
    pub(crate) is_stop: bool,
    /// Set for a decision of the command's own person, whose identity is still to be recorded.
    pub(crate) signed: Option<Signed>,
    pub delivery: Delivery,
}

/// Which of the person's names a request has.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Signed {
    AsUser,
    AsTokenOwner,
}

/// A request from the current user, with any pasted secrets removed.
pub fn user_request(run: RunId, reason: Option<String>, mut what: Action) -> Request {
    if let Action::Note { text } | Action::MarkDone { evidence: text, .. } = &mut what {
        *text = scrub(text).into_owned();
    }
    if let Action::Signal { payload: json, .. } | Action::MarkDone { output: Some(json), .. } =
        &mut what
    {
        *json = scrub_json(json.clone());
    }
    let mut reason = reason.map(|reason| scrub(&reason).into_owned());
    if matches!(what, Action::Pause | Action::Cancel) {
        reason = reason.as_deref().map(persons_reason);
    }
    Request { run, by: current_user(), reason, what }
}

/// The signals that a restore of the journal must not lose.
const DECISIONS: [&str; 5] =
    [CALENDAR_SIGNAL, CALENDARS_SIGNAL, CLUSTER_SIGNAL, RECOVERY_SIGNAL, WITHDRAWAL_SIGNAL];

/// Retries for a worker that holds the lock but is not listening yet.
const CONNECT_ATTEMPTS: u32 = 20;
const CONNECT_INTERVAL: Duration = Duration::from_millis(100);

impl Runner {
    /// Sends a request to the journal's worker, or records it if none runs. Returns once it is
    /// durable, and a decision is [confirmed](Self::confirm_decisions).
    pub fn send<'a>(
        &'a self,
        request: Request,
        clock: &'a Arc<dyn Clock>,
    ) -> RunnerFuture<'a, Delivery> {
        Box::pin(async move {
            // The decision about a restored run is about this journal's copy.
            let is_recovery =
                matches!(&request.what, Action::Signal { signal, .. } if signal == RECOVERY_SIGNAL);
            if !is_recovery && !is_restore_check(&request.by) {
                let run = request.run;
                let approved = if let Action::Approve { gate, .. } = &request.what {
                    Some(gate.as_str())
                } else {
                    None
                };
                let unanswered = Box::pin(self.prepare_copy(run, approved)).await?;
                // A decision warns when it can't be put on the lease.
                if let Some(Failure { message, .. }) = unanswered.filter(|_| !is_decision(&request))
                {
                    self.report(RunnerEvent::JournalWarning(&format!(
                        "not checked whether another machine has taken over run {run:#}: {message}"
                    )));
                }
            }
            let sent = self.send_unconfirmed(request, clock).await?;
            self.confirm_decisions(&[sent]).await;
            Ok(sent.delivery)
        })
    }

    /// For requests to several runs: a cluster that is slow to confirm must not delay the next stop.
    pub fn send_unconfirmed<'a>(
        &'a self,
        request: Request,
        clock: &'a Arc<dyn Clock>,
    ) -> RunnerFuture<'a, SentRequest> {
        Box::pin(async move {
            if !is_restore_check(&request.by) {
                Box::pin(self.update_fleet(request.run)).await;
            }
            let request = self.after_hold(request, clock).await?;
            let mut sent = SentRequest::of(&request, Delivery::Offline);
            sent.signed = self.signed(&request);
            sent.delivery = self.record_request(request, clock).await?;
            Ok(sent)
        })
    }

    /// Like [`send_unconfirmed`](Self::send_unconfirmed) for each, at a cost that grows only with
    /// their number if this runner is [following](Self::following) their runs. Without a worker, it
    /// opens the journal once.
    pub fn send_each<'a>(
        &'a self,
        requests: Vec<Request>,
        clock: &'a Arc<dyn Clock>,
    ) -> RunnerFuture<'a, Vec<Result<SentRequest, Failure>>> {
        Box::pin(async move {
            // A worker has the lock, or each request meets the same error below.
            if !self.is_shared()
                && let Ok(mut journal) = open_for_writing(self.journal_dir()?, clock)
            {
                let record = |request| self.record_locked(&mut journal, request, clock);
                let sent = requests.into_iter().map(record).collect();
                Box::new(journal).close()?;
                return Ok(sent);
            }
            let mut all = Vec::new();
            for request in requests {
                let send = async {
                    let request = self.after_hold(request, clock).await?;
                    let mut sent = SentRequest::of(&request, Delivery::Worker);
                    if matches!(self.hand_in(request, clock).await?, Recorder::Command) {
                        sent.delivery = Delivery::Offline;
                    }
                    Ok::<_, Failure>(sent)
                };
                all.push(send.await);
            }
            let undriven = self.undriven().await;
            for sent in all.iter_mut().flatten() {
                if undriven.get(&sent.run) == Some(&None) {
                    sent.delivery = Delivery::Offline;
                }
            }
            Ok(all)
        })
    }

    /// Like [`send`](Self::send) for each of many approvals to one fleet. A fleet's history grows
    /// with its clusters, so only the first approval checks what is true of the whole run.
    pub fn send_approvals<'a>(
        &'a self,
        fleet: RunId,
        approvals: Vec<Request>,
        clock: &'a Arc<dyn Clock>,
    ) -> RunnerFuture<'a, Vec<Result<(), Failure>>> {
        Box::pin(async move {
            let runner = self.following(&[fleet])?;
            let (mut answers, mut unconfirmed) = (Vec::new(), Vec::new());
            let mut is_checked = false;
            for request in approvals {
                let send = async {
                    if !is_checked {
                        return runner.send(request, clock).await.map(drop);
                    }
                    let request = runner.admit(request).await?;
                    let mut sent = SentRequest::of(&request, Delivery::Worker);
                    sent.signed = runner.signed(&request);
                    runner.hand_in(request, clock).await?;
                    unconfirmed.push(sent);
                    Ok(())
                };
                let answer = send.await;
                is_checked |= answer.is_ok();
                answers.push(answer);
            }
            runner.confirm_decisions(&unconfirmed).await;
            Ok(answers)
        })
    }

    fn signed(&self, request: &Request) -> Option<Signed> {
        if self.own_kubeconfig.is_none() || !needs_identity(&request.what) {
            None
        } else if request.by == current_user() {
            Some(Signed::AsUser)
        } else {
            (request.by == self.user_name()).then_some(Signed::AsTokenOwner)
        }
    }

    /// Records a hold that is missing, and admits the request.
    async fn after_hold(
        &self,
        request: Request,
        clock: &Arc<dyn Clock>,
    ) -> Result<Request, Failure> {
        if let Some(hold) = self.missing_hold(&request)? {
            self.record_request(hold, clock).await?;
        }
        // If the history can't be read, the request itself says what is wrong.
        if let Action::Reject { gate } = &request.what
            && let Ok(history) = self.history(request.run)
            && let Some(refusal) = super::dropped_gate::refusal(history, &offline_registry(), gate)
        {
            return Err(refusal);
        }
        self.admit(request).await
    }

    fn record_locked(
        &self,
        journal: &mut dyn Journal,
        request: Request,
        clock: &Arc<dyn Clock>,
    ) -> Result<SentRequest, Failure> {
        let registry = offline_registry();
        if let Some(hold) = self.missing_hold(&request)? {
            record_offline_with(journal, &registry, &hold, clock.now())??;
        }
        let request = self.admitted(request)?;
        record_offline_with(journal, &registry, &request, clock.now())??;
        Ok(SentRequest::of(&request, Delivery::Offline))
    }

    pub(crate) fn record_request<'a>(
        &'a self,
        request: Request,
        clock: &'a Arc<dyn Clock>,
    ) -> RunnerFuture<'a, Delivery> {
        Box::pin(async move {
            let run = request.run;
            // The hold of a restored run is about this journal's copy.
            let is_hold = matches!(request.what, Action::Pause) && is_restore_check(&request.by);
            let undriven = match self.hand_in(request, clock).await? {
                Recorder::Command => [(run, None)].into(),
                Recorder::Worker(mut worker) => worker.undriven().await.unwrap_or_default(),
                Recorder::Etcd => self.undriven().await,
            };
            if undriven.get(&run) != Some(&None) {
                return Ok(Delivery::Worker);
            }
            if !is_hold && !self.is_shared() {
                self.note_unreplicated(run);
            }
            Ok(Delivery::Offline)
        })
    }

    async fn hand_in(&self, request: Request, clock: &Arc<dyn Clock>) -> Result<Recorder, Failure> {
        let Some(store) = self.etcd()? else {
            return deliver(self, clock, request).await;
        };
        let mut rules = self.request_rules();
        let clock = clock.clone();
        rules.clock_of = Arc::new(move |_| clock.clone());
        shared::deliver(&store, &rules, None, &request).await??;
        Ok(Recorder::Etcd)
    }
}

/// Who has put a request into the journal.
enum Recorder {
    Command,
    Worker(Box<Remote>),
    Etcd,
}

impl SentRequest {
    fn of(request: &Request, delivery: Delivery) -> Self {
        Self {
            run: request.run,
            is_decision: is_decision(request),
            is_stop: matches!(request.what, Action::Pause | Action::Cancel),
            signed: None,
            delivery,
        }
    }
}

fn is_decision(request: &Request) -> bool {
    match &request.what {
        Action::Signal { signal, .. } => DECISIONS.contains(&signal.as_str()),
        // A new run has no worker to confirm its hold, and its id is enough to bring that back.
        Action::Pause => !is_restore_check(&request.by) && !is_start_hold(&request.by),
        Action::Cancel | Action::Reject { .. } | Action::Skip { .. } | Action::MarkDone { .. } => {
            true
        }
        Action::Start { .. }
        | Action::Approve { .. }
        | Action::Note { .. }
        | Action::Unpark
        | Action::Unpause
        | Action::Retry { .. }
        | Action::SetTimeout { .. } => false,
    }
}

async fn deliver(
    runner: &Runner,
    clock: &Arc<dyn Clock>,
    request: Request,
) -> Result<Recorder, Failure> {
    let mut unanswered = None;
    let delivered = try_writers(runner, clock, &request, &mut unanswered).await;
    delivered.map_err(|failure| match unanswered {
        Some(_) => in_doubt(failure),
        None => failure,
    })
}

/// Leaves in `unanswered` a request that was sent, and neither answered nor looked up.
async fn try_writers<'a>(
    runner: &'a Runner,
    clock: &Arc<dyn Clock>,
    request: &'a Request,
    unanswered: &mut Option<UnansweredRequest<'a>>,
) -> Result<Recorder, Failure> {
    let dir = runner.journal_dir()?;
    for _ in 0..CONNECT_ATTEMPTS {
        match connect_if_awake(dir).await? {
            Ok(mut remote) => {
                if is_recorded(unanswered.take())? {
                    return Ok(Recorder::Worker(Box::new(remote)));
                }
                let sent = UnansweredRequest::before_sending(runner, dir, request);
                if is_answered(remote.send(request.clone()).await)? {
                    return Ok(Recorder::Worker(Box::new(remote)));
                }
                *unanswered = Some(sent);
            }
            Err(RemoteError::NoWorker) => {}
            Err(error) => return Err(error.into()),
        }
        match open_for_writing(dir, clock) {
            Ok(mut journal) => {
                let answer = if is_recorded(unanswered.take())? {
                    Ok(())
                } else {
                    record_offline_with(&mut journal, &offline_registry(), request, clock.now())?
                };
                Box::new(journal).close()?;
                answer?;
                return Ok(Recorder::Command);
            }
            Err(JournalError::Locked { .. }) => tokio::time::sleep(CONNECT_INTERVAL).await,
            Err(error) => return Err(error.into()),
        }
    }
    open_for_writing(dir, clock).map_or_else(|error| Err(error.into()), |_| Err(no_answer()))
}

fn is_answered(reply: Result<Result<(), Refusal>, RemoteError>) -> Result<bool, Failure> {
    match reply {
        Ok(Ok(())) => Ok(true),
        // The command found the run in the journal, so the worker is exiting.
        Ok(Err(Refusal::NoSuchRun { .. })) | Err(RemoteError::NoWorker | RemoteError::Io(_)) => {
            Ok(false)
        }
        Ok(Err(refusal)) => Err(refusal.into()),
        Err(error) => Err(error.into()),
    }
}

fn is_recorded(unanswered: Option<UnansweredRequest<'_>>) -> Result<bool, Failure> {
    let found = unanswered.map_or(Ok(false), UnansweredRequest::look_up);
    found.map_err(|error| in_doubt(error.into()))
}

fn in_doubt(mut failure: Failure) -> Failure {
    let check = "the request may be recorded, so check `windlass history` first";
    failure.next = format!("{check}; {}", failure.next);
    failure
}

fn no_answer() -> Failure {
    Failure::new(FailureClass::Busy, "the runner on this journal has just stopped", "retry")
}
