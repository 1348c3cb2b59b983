//! Gets a request recorded: by the worker that holds its run's claim, or directly if there is none.

use std::sync::Arc;
use std::time::Duration;

use windlass_engine::control::{Action, Refusal, Request, record_offline_with};
use windlass_engine::journal::JournalError;
use windlass_engine::{Clock, OpenRun, Registry, WorkerHandle};
use windlass_etcd::{EtcdStore, InboxOutcome, InboxRequest, claim_unit};

use super::blocking::unblocked;
use super::member::JournalMember;
use crate::failure::{Failure, FailureClass};

/// How often a request follows a claim that changes hands, or a run that others write to.
const ATTEMPTS: u32 = 50;
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(50);

type RequestAnswer = Result<(), Refusal>;
type ClockOfRun = Arc<dyn Fn(Option<&str>) -> Arc<dyn Clock> + Send + Sync>;

/// What it takes to decide a request without a worker.
#[derive(Clone)]
pub(crate) struct RequestRules {
    pub(crate) registry: fn() -> Registry,
    pub(crate) clock_of: ClockOfRun,
    /// Whether an open run forbids the request to start another on its cluster.
    pub(crate) excludes: fn(&OpenRun, &Request) -> bool,
}

/// A new run that another one excludes is refused with [`Refusal::RunExists`], naming the other.
pub(crate) async fn deliver(
    store: &EtcdStore,
    rules: &RequestRules,
    own: Option<(&JournalMember, &WorkerHandle)>,
    request: &Request,
) -> Result<RequestAnswer, Failure> {
    let run = request.run;
    let cluster = if let Action::Start { cluster, .. } = &request.what {
        cluster.clone()
    } else {
        let store = store.clone();
        let Some(stored) = unblocked(move || store.run(run)).await? else {
            return Ok(Err(Refusal::NoSuchRun { run }));
        };
        stored.state.and_then(|state| state.cluster)
    };
    let unit = claim_unit(run, cluster.as_deref());
    let clock = (rules.clock_of)(cluster.as_deref());
    for _ in 0..ATTEMPTS {
        let answer = match own.filter(|(member, _)| member.held(&unit).is_some()) {
            Some((member, group)) => {
                let _turn = member.0.turn.lock().await;
                let answer = to_group(member, group, rules, &unit, request).await?;
                // A group that lives was refused by etcd. One that is gone may have lost the answer.
                if answer.is_none() && group.undriven().await.is_err() {
                    return Err(Failure::new(
                        FailureClass::Unavailable,
                        format!("the runner stopped before it answered a request for run {run:#}"),
                        format!("`windlass history {run:#}` shows whether it was recorded"),
                    ));
                }
                answer
            }
            None => to_others(store, rules, &unit, request, &clock).await?,
        };
        if let Some(answer) = answer {
            return Ok(answer);
        }
        tokio::time::sleep(ATTEMPT_INTERVAL).await;
    }
    Err(Failure::new(
        FailureClass::Busy,
        format!("run {run:#} keeps changing hands; the request was not recorded"),
        "retry",
    ))
}

/// Answers a request from another process, if this worker holds its claim.
pub(super) async fn answer(
    member: &JournalMember,
    group: &WorkerHandle,
    rules: &RequestRules,
    waiting: InboxRequest,
) -> Result<(), Failure> {
    let Some(_claim) = member.held(&waiting.unit) else {
        return Ok(());
    };
    let _turn = member.0.turn.lock().await;
    let session = member.session().clone();
    let taken = waiting.clone();
    if !unblocked(move || session.take(&taken)).await? {
        return Ok(());
    }
    let answer = to_group(member, group, rules, &waiting.unit, &waiting.request).await;
    let session = member.session().clone();
    let Ok(Some(answer)) = answer else {
        session.put_back(&waiting);
        return answer.map(drop);
    };
    Ok(unblocked(move || session.answer(&waiting, &answer)).await?)
}

/// `None` if nothing was recorded, because the claim or the worker is gone.
async fn to_group(
    member: &JournalMember,
    group: &WorkerHandle,
    rules: &RequestRules,
    unit: &str,
    request: &Request,
) -> Result<Option<RequestAnswer>, Failure> {
    // Kept until the answer, so that the append depends on the claim that the check was made under.
    let Some(_claim) = member.held(unit) else {
        return Ok(None);
    };
    if is_start(request)
        && let Some(refusal) = exclusion(member.store(), rules, unit, request).await?
    {
        return Ok(Some(Err(refusal)));
    }
    Ok(group.send(request.clone()).await.ok())
}

async fn to_others(
    store: &EtcdStore,
    rules: &RequestRules,
    unit: &str,
    request: &Request,
    clock: &Arc<dyn Clock>,
) -> Result<Option<RequestAnswer>, Failure> {
    let sent = (store.clone(), unit.to_owned(), request.clone());
    if let InboxOutcome::Answered(answer) = unblocked(move || sent.0.send(&sent.1, &sent.2)).await?
    {
        return Ok(Some(answer));
    }
    let store = store.clone();
    if !is_start(request) {
        let journal = unblocked(move || store.journal()).await?;
        return record(journal, rules, request, clock).await;
    }
    // The claim makes the check and the append one step.
    let starter = unblocked(move || JournalMember::join(&store)).await?;
    let Ok(claim) = starter.claim(unit).await? else {
        return Ok(None);
    };
    let answer = match exclusion(starter.store(), rules, unit, request).await? {
        Some(refusal) => Some(Err(refusal)),
        None => record(starter.session().journal(), rules, request, clock).await?,
    };
    claim.release().await;
    starter.leave().await;
    Ok(answer)
}

async fn record(
    mut journal: windlass_etcd::EtcdJournal,
    rules: &RequestRules,
    request: &Request,
    clock: &Arc<dyn Clock>,
) -> Result<Option<RequestAnswer>, Failure> {
    let registry = rules.registry;
    let request = request.clone();
    let now = clock.now();
    match unblocked(move || record_offline_with(&mut journal, &registry(), &request, now)).await {
        Ok(answer) => Ok(Some(answer)),
        Err(JournalError::Locked { .. } | JournalError::Conflict { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

async fn exclusion(
    store: &EtcdStore,
    rules: &RequestRules,
    unit: &str,
    request: &Request,
) -> Result<Option<Refusal>, Failure> {
    let store = store.clone();
    let run = request.run;
    let unit = unit.to_owned();
    let read = move || Ok::<_, windlass_etcd::EtcdError>((store.run(run)?, store.runs_of(&unit)?));
    let (same, runs) = unblocked(read).await?;
    if same.is_some() {
        return Ok(Some(Refusal::RunExists { run: request.run }));
    }
    let open = runs.into_iter().filter(|stored| !stored.head.ended);
    let other =
        open.filter_map(|stored| stored.state).find(|state| (rules.excludes)(state, request));
    Ok(other.map(|other| Refusal::RunExists { run: other.run }))
}

pub(super) const fn is_start(request: &Request) -> bool {
    matches!(request.what, Action::Start { .. })
}
