//! Journal, worker and socket in one.

use std::ops::Deref;
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

use super::client::ClientBackend;
use super::directory::{DirectoryClient, with_codec};
use super::running::RunningWorker;
use super::schedule::{SCHEDULE, follow};
use super::{Client, ClientCall, EngineError, Filter};
use crate::journal::{Codec, Journal, JournalOptions};
use crate::remote::Listener;
use crate::replay::panic_text;
use crate::time::{Clock, SystemClock, Timestamp};
use crate::worker::{
    Metric, MetricsHook, Until, Worker, WorkerError, WorkerHandle, WorkerOptions, WorkerReport,
};
use crate::workflow::Registry;

/// A running engine. It has every method of a [`Client`]: [`start`](Client::start),
/// [`find`](Client::find), [`search`](Client::search).
///
/// Its worker is a task of your tokio runtime. It runs until [`shutdown`](Self::shutdown), or until
/// the engine and all its clients and handles are dropped. Leaving `main` or being killed loses
/// nothing: the next engine on the journal continues every open run.
#[derive(Debug)]
pub struct Engine {
    client: Client,
    running: Arc<RunningWorker>,
    task: JoinHandle<Result<WorkerReport, EngineError>>,
}

impl Engine {
    /// Opens the journal in a directory, which is created if it is missing, and continues its open
    /// runs.
    ///
    /// One process at a time can have it; others use [`Client::open`].
    pub async fn open(dir: impl AsRef<Path>, registry: Registry) -> Result<Self, EngineError> {
        Self::builder(registry).open(dir).await
    }

    /// Runs on any journal and clock. Like [`EngineBuilder::open_with`], but takes the parts of a
    /// [`Worker`].
    pub async fn open_with(
        journal: Box<dyn Journal>,
        registry: Registry,
        clock: Arc<dyn Clock>,
        options: WorkerOptions,
    ) -> Result<Self, EngineError> {
        let builder = EngineBuilder { clock, ..Self::builder(registry).worker_options(options) };
        builder.check()?;
        builder.launch(journal, None).await
    }

    /// Configures an engine with non-default settings.
    pub fn builder(registry: Registry) -> EngineBuilder {
        EngineBuilder {
            registry: registry.define(&SCHEDULE, follow),
            clock: Arc::new(SystemClock),
            worker: WorkerOptions::service(),
            journal: JournalOptions::default(),
            codec: None,
            metrics: None,
            retention: None,
        }
    }

    /// A client to hand to other tasks.
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// The worker itself, to [watch](WorkerHandle::watch) it or to read the
    /// [progress](WorkerHandle::progress) of steps.
    pub fn worker(&self) -> &WorkerHandle {
        &self.running.worker
    }

    /// Waits for the worker to stop and returns the reason. It only stops by itself when the
    /// journal fails, so a service should await this and exit.
    pub async fn stopped(&self) -> EngineError {
        self.running.stopped().await
    }

    /// Stops the worker and closes the journal. Steps that are changing something get 5 s to
    /// finish. Open runs stay open.
    pub async fn shutdown(self) -> Result<WorkerReport, EngineError> {
        self.running.worker.stop();
        self.task.await.unwrap_or(Err(EngineError::Stopped))
    }
}

impl Deref for Engine {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

/// The settings of an [`Engine`].
///
/// ```no_run
/// # use {std::time::Duration, windlass_engine::*};
/// # async fn open(registry: Registry, key: [u8; 32]) -> Result<(), EngineError> {
/// let engine = Engine::builder(registry)
///     .named("shop", env!("CARGO_PKG_VERSION"))
///     .retention(Duration::from_secs(30 * 24 * 3600))
///     .codec(journal::Encryption::new(key))
///     .metrics(|metric| {
///         if let Metric::RunParked { workflow, run, .. } = metric {
///             eprintln!("{workflow} {run} needs a person");
///         }
///     })
///     .open("shop.journal")
///     .await?;
/// # Ok(()) }
/// ```
#[must_use]
pub struct EngineBuilder {
    registry: Registry,
    clock: Arc<dyn Clock>,
    worker: WorkerOptions,
    journal: JournalOptions,
    codec: Option<Arc<dyn Codec>>,
    metrics: Option<MetricsHook>,
    retention: Option<Duration>,
}

impl EngineBuilder {
    /// The program and build names for messages and histories. Default: the executable's name, and
    /// no build.
    pub fn named(self, program: &str, build: &str) -> Self {
        Self { worker: self.worker.named(program, build), ..self }
    }

    /// [Prunes](Client::prune) runs this long after their end. It is done at the start and then
    /// every tenth of this time, but at least once a day and at most once a second. Default: runs
    /// are kept.
    pub fn retention(self, keep: Duration) -> Self {
        Self { retention: Some(keep), ..self }
    }

    /// Encodes values and texts before they are stored, for instance with
    /// [`Encryption`](crate::journal::Encryption). Default: plain JSON.
    pub fn codec(self, codec: impl Codec) -> Self {
        Self { codec: Some(Arc::new(codec)), ..self }
    }

    /// Calls `hook` for each [`Metric`], on the worker's thread: it must not block. Default: none.
    pub fn metrics(self, hook: impl Fn(Metric<'_>) + Send + Sync + 'static) -> Self {
        Self { metrics: Some(Arc::new(hook)), ..self }
    }

    /// For tests, a [`TokioClock`](crate::TokioClock). Default: [`SystemClock`].
    pub fn clock(self, clock: impl Clock) -> Self {
        Self { clock: Arc::new(clock), ..self }
    }

    /// Replaces the worker's options, including the names; `until` is ignored. Default:
    /// [`WorkerOptions::service`].
    pub fn worker_options(self, worker: WorkerOptions) -> Self {
        Self { worker: WorkerOptions { until: Until::Stopped, ..worker }, ..self }
    }

    /// How [`open`](Self::open) opens the journal. Default: [`JournalOptions::default`].
    pub fn journal_options(self, journal: JournalOptions) -> Self {
        Self { journal, ..self }
    }

    /// As [`Engine::open`].
    pub async fn open(self, dir: impl AsRef<Path>) -> Result<Engine, EngineError> {
        self.check()?;
        let directory = DirectoryClient { path: dir.as_ref().to_owned(), codec: None };
        let journal = directory.open(&self.clock, &self.journal).await?;
        let listener = Listener::bind(&directory.path).map_err(|error| {
            EngineError::Journal(format!(
                "creating the socket in {}: {error}",
                directory.path.display()
            ))
        })?;
        self.launch(Box::new(journal), Some(listener)).await
    }

    /// Runs on a journal of your own, such as a [`MemoryJournal`](crate::journal::MemoryJournal).
    /// Other processes can't reach it.
    pub async fn open_with(self, journal: impl Journal + 'static) -> Result<Engine, EngineError> {
        self.check()?;
        self.launch(Box::new(journal), None).await
    }

    fn check(&self) -> Result<(), EngineError> {
        self.registry.check().map_err(|error| EngineError::Setup(error.to_string()))
    }

    async fn launch(
        self,
        journal: Box<dyn Journal>,
        listener: Option<Listener>,
    ) -> Result<Engine, EngineError> {
        let program = self.worker.program().name().into();
        let cluster = self.worker.cluster.clone();
        let mut worker = Worker::new(
            with_codec(journal, self.codec)?,
            self.registry,
            self.clock.clone(),
            self.worker,
        );
        if let Some(hook) = self.metrics {
            worker = worker.with_metrics(move |metric| hook(metric));
        }
        worker.start_watchdog().map_err(|error| {
            EngineError::Setup(format!("starting the watchdog's thread: {error}"))
        })?;
        let mut helpers = JoinSet::new();
        if let Some(listener) = listener {
            helpers.spawn(listener.serve(worker.handle(), cluster));
        }
        if let Some(keep) = self.retention {
            helpers.spawn(retain(worker.handle(), self.clock, keep));
        }
        let (ended, end) = watch::channel(None);
        let running = Arc::new(RunningWorker { worker: worker.handle(), end });
        let task = tokio::spawn(async move {
            let report = match AssertUnwindSafe(worker.run()).catch_unwind().await {
                Ok(report) => report.map_err(|WorkerError::Journal(error)| error.into()),
                Err(panic) => Err(EngineError::NoAnswer(format!(
                    "the runner panicked: {}",
                    panic_text(panic.as_ref())
                ))),
            };
            helpers.shutdown().await;
            let report =
                report.inspect_err(|error| tracing::error!("the engine has stopped: {error}"));
            ended
                .send_replace(Some(report.as_ref().err().cloned().unwrap_or(EngineError::Stopped)));
            report
        });
        let client = Client { route: ClientBackend::Worker(running.clone()), program };
        // The first call returns once the open runs are loaded.
        client.summaries(&[], &Filter::new()).await?;
        Ok(Engine { client, running, task })
    }
}

async fn retain(worker: WorkerHandle, clock: Arc<dyn Clock>, keep: Duration) {
    let pause = (keep / 10).clamp(Duration::from_secs(1), Duration::from_hours(24));
    let keep = i64::try_from(keep.as_micros()).unwrap_or(i64::MAX);
    while let Ok(answer) = worker
        .call(ClientCall::Prune(Timestamp::from_micros(
            clock.now().as_micros().saturating_sub(keep),
        )))
        .await
    {
        if let Err(error) = answer {
            tracing::warn!("ended runs could not be pruned: {error}");
        }
        clock.sleep(pause).await;
    }
}
