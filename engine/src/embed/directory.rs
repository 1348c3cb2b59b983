//! Accesses a journal by directory: through its worker, or else by opening it briefly.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::call::JournalQuery;
use super::{CallResult, ClientCall, EngineError, WaitResult, reply, to_start};
use crate::control::{Refusal, Request, record_offline};
use crate::event::{Event, NewEvent};
use crate::journal::{Codec, CodedJournal, DiskJournal, Journal, JournalOptions, is_encoded};
use crate::origin::Lineages;
use crate::remote::{Remote, RemoteError};
use crate::stored_run::StoredRun;
use crate::time::{Clock, SystemClock};

/// How long a journal may be locked while no worker listens: by a client, or by a worker that
/// starts or stops.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);

const PAUSE: Duration = Duration::from_millis(10);

#[derive(Clone)]
pub(super) struct DirectoryClient {
    pub(super) path: PathBuf,
    pub(super) codec: Option<Arc<dyn Codec>>,
}

impl DirectoryClient {
    pub(super) async fn call(&self, call: ClientCall) -> CallResult {
        let mut deadline = LockDeadline::new();
        loop {
            let error = match Remote::connect(&self.path).await {
                Ok(mut remote) => match remote.call(call.clone()).await {
                    Ok(Err(EngineError::Stopped)) => EngineError::Stopped,
                    Ok(answer) => return answer,
                    Err(error)
                        if matches!(call, ClientCall::Tell(_))
                            || matches!(error, RemoteError::Protocol(_)) =>
                    {
                        return Err(EngineError::NoAnswer(error.to_string()));
                    }
                    // The worker exited, and all other calls are safe to retry.
                    Err(error) => EngineError::NoAnswer(error.to_string()),
                },
                Err(RemoteError::NoWorker) => {
                    let directory = self.clone();
                    let call = call.clone();
                    match blocking(move || directory.call_offline(call)).await {
                        Err(locked @ EngineError::Locked(_)) => locked,
                        answer => return answer,
                    }
                }
                // Its backlog of connections is full.
                Err(RemoteError::Io(error)) if error.kind() == std::io::ErrorKind::WouldBlock => {
                    EngineError::Journal(error.to_string())
                }
                Err(error) => {
                    return Err(EngineError::Journal(format!("{}: {error}", self.path.display())));
                }
            };
            if matches!(call, ClientCall::Wait { .. }) {
                return reply(&None::<WaitResult>);
            }
            deadline.wait(error).await?;
        }
    }

    /// Opens the journal for a worker; waits for clients, but not for another worker.
    pub(super) async fn open(
        &self,
        clock: &Arc<dyn Clock>,
        options: &JournalOptions,
    ) -> Result<DiskJournal, EngineError> {
        let mut deadline = LockDeadline::new();
        loop {
            let path = self.path.clone();
            let clock = clock.clone();
            let options = options.clone();
            match blocking(move || Ok(DiskJournal::open(&path, &clock, options)?)).await {
                Err(locked @ EngineError::Locked(_)) if !self.has_worker().await => {
                    deadline.wait(locked).await?;
                }
                opened => return opened,
            }
        }
    }

    /// A stopping or just-killed worker may still have its socket, but accepts no calls.
    async fn has_worker(&self) -> bool {
        let Ok(mut remote) = Remote::connect(&self.path).await else {
            return false;
        };
        let answer = tokio::time::timeout(
            LOCK_TIMEOUT,
            remote.call(ClientCall::Read(JournalQuery::Runs { only_open: true })),
        )
        .await;
        matches!(answer, Ok(Ok(Ok(_)) | Err(RemoteError::Protocol(_))))
    }

    fn call_offline(self, call: ClientCall) -> CallResult {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock);
        let mut opened = with_codec(
            Box::new(DiskJournal::open(&self.path, &clock, JournalOptions::default())?),
            self.codec,
        )?;
        let journal = opened.as_mut();
        let now = clock.now();
        let lineages = Lineages::of(&journal.runs()?);
        let answer = match call {
            ClientCall::Start { run, new, again } => {
                let run = lineages.newest(run);
                let run = to_start(run, StoredRun::read(journal, run)?.as_ref(), again);
                let build = new.origin.by.clone();
                journal.append(
                    run.map(|run| NewEvent {
                        run,
                        seq: 1,
                        at: now,
                        event: new.started(&build, None),
                    })
                    .as_slice(),
                )?;
                reply(&run.is_some())
            }
            ClientCall::Tell(request) => reply(&record_offline(
                journal,
                &Request { run: lineages.newest(request.run), ..request },
                now,
            )??),
            ClientCall::Wait { run, goal } => {
                let found = StoredRun::read(journal, lineages.newest(run))?
                    .ok_or(Refusal::NoSuchRun { run })?;
                reply(&WaitResult::of(&found.state, &goal))
            }
            ClientCall::Query { .. } => Err(EngineError::Stopped),
            ClientCall::Prune(ended_before) => reply(&journal.prune(ended_before)?),
            ClientCall::Read(read) => read.answer(journal, &lineages),
        };
        opened.close()?;
        answer
    }
}

/// Refuses a missing codec or a wrong key before anything is written, judging by the newest run.
pub(super) fn with_codec(
    journal: Box<dyn Journal>,
    codec: Option<Arc<dyn Codec>>,
) -> Result<Box<dyn Journal>, EngineError> {
    let mut journal = match codec {
        Some(codec) => Box::new(CodedJournal::new(journal, codec)),
        None => journal,
    };
    let mut is_missing = false;
    if let Some(newest) = journal.runs()?.pop() {
        journal.replay(newest.run, &mut |first| {
            is_missing = matches!(&first.event, Event::RunStarted { by, .. } if is_encoded(by));
            ControlFlow::Break(())
        })?;
    }
    if is_missing {
        let message = "the journal was written with a codec; pass it to EngineBuilder::codec or \
             Client::codec";
        return Err(EngineError::Setup(message.to_owned()));
    }
    Ok(journal)
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, EngineError> + Send + 'static,
) -> Result<T, EngineError> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|error| EngineError::NoAnswer(error.to_string()))?
}

struct LockDeadline(Instant);

impl LockDeadline {
    fn new() -> Self {
        Self(Instant::now())
    }

    /// Sleeps before the next try, or returns the error after the deadline.
    async fn wait(&mut self, error: EngineError) -> Result<(), EngineError> {
        if self.0.elapsed() >= LOCK_TIMEOUT {
            return Err(error);
        }
        tokio::time::sleep(PAUSE).await;
        Ok(())
    }
}
