//! The server's life: bound before anything is driven, then run on a thread of its own.

use std::net::SocketAddr;
use std::path::Path;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use futures::future::try_join_all;
use secrecy::ExposeSecret as _;
use tokio::sync::{Notify, oneshot, watch};
use windlass_engine::WorkerHandle;
use windlass_engine::journal::LockOwner;
use windlass_history::report::unfinished::work_before_exit;
use windlass_runner::{Failure, FailureClass, JournalMember, Runner};

use crate::drivers::RunDrivers;
use crate::files::{FilesOnDisk, ServedFiles};
use crate::http::{BoundListener, Credentials, HttpOptions, PublicUrl, Site, accept};
use crate::metrics::WorkerMetrics;
use crate::notify::{self, NotifyTargets};
use crate::tracker::{LogSink, Tracker};

/// Set once the server has read the journal.
type SharedTracker = Arc<OnceLock<Weak<Tracker>>>;

/// A server whose options are valid and whose sockets are bound.
pub struct BoundServer {
    main: BoundListener,
    proxy: Option<BoundListener>,
    credentials: Credentials,
    reloads: Arc<Notify>,
    tracker: SharedTracker,
    is_stop_requested: Arc<AtomicBool>,
    url: PublicUrl,
    address: SocketAddr,
    files: Option<Arc<ServedFiles>>,
}

/// The worker that a server shows, and where the server reports.
pub struct ServedWorker {
    pub runner: Runner,
    pub handle: WorkerHandle,
    pub owner: LockOwner,
    /// With a journal in etcd.
    pub member: Option<JournalMember>,
    pub metrics: WorkerMetrics,
    pub targets: NotifyTargets,
    pub log: LogSink,
}

/// Runs until its worker has stopped.
#[must_use = "`finish` waits for the last notifications"]
pub struct RunningServer {
    done: oneshot::Receiver<Result<(), Failure>>,
    outcome: Option<Result<(), Failure>>,
    is_stop_requested: Arc<AtomicBool>,
    reloads: Arc<Notify>,
    tracker: SharedTracker,
}

impl BoundServer {
    /// Changes nothing in the journal directory, which need not exist.
    pub fn bind(options: &HttpOptions, journal: &Path) -> Result<Self, Failure> {
        let url = options.url.as_deref().map(PublicUrl::parse).transpose()?;
        let credentials = Credentials::read(options, journal)?;
        let (main, address) = BoundListener::main(options)?;
        Ok(Self {
            main,
            proxy: options.proxy.as_ref().map(BoundListener::for_proxy).transpose()?,
            credentials,
            reloads: Arc::default(),
            is_stop_requested: Arc::default(),
            tracker: Arc::default(),
            address,
            url: url.unwrap_or_else(|| PublicUrl::of_listener(address, options.tls.is_some())),
            files: None,
        })
    }

    /// Refuses a journal whose rules about approvals this server could not keep.
    pub fn check_rules(&self, runner: &Runner) -> Result<(), Failure> {
        self.credentials.check_rules(runner)
    }

    /// With the port that was chosen, if the options left that open.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Lets people plan and start these files.
    #[must_use]
    pub fn with_files(self, files: Option<FilesOnDisk>) -> Self {
        Self { files: files.map(ServedFiles::new), ..self }
    }

    /// Lines for the log, without a secret.
    pub fn summary(&self) -> Vec<String> {
        let proxy = self.proxy.iter();
        let mut lines = vec![format!("listening on {}", self.main.address())];
        lines.extend(proxy.map(|proxy| format!("listening for the proxy on {}", proxy.address())));
        lines
            .push(format!("log in with a token from {}", self.credentials.tokens.path().display()));
        lines
    }

    /// The address of the first page. Only the journal's own token is ever included, and its
    /// private host is as secret as that.
    pub fn link(&self, with_token: bool) -> String {
        let token = self.credentials.tokens.shared().filter(|_| with_token);
        let query = token.map(|token| {
            let encoded = form_urlencoded::byte_serialize(token.expose_secret().as_bytes());
            format!("?token={}", encoded.collect::<String>())
        });
        let private = self.credentials.tokens.shared_host().filter(|_| with_token);
        let origin = private.and_then(|host| self.url.under(&host));
        let origin = origin.as_deref().unwrap_or(self.url.as_str());
        format!("{origin}/{}", query.unwrap_or_default())
    }

    pub fn start(self, worker: ServedWorker) -> Result<RunningServer, Failure> {
        self.credentials.save(&worker.runner)?;
        let reloads = self.reloads.clone();
        let tracker = self.tracker.clone();
        let is_stop_requested = self.is_stop_requested.clone();
        let (report, done) = oneshot::channel();
        let thread = std::thread::Builder::new().name("server".to_owned());
        thread
            .spawn(move || {
                // The command may have been told not to wait.
                let _ = report.send(self.run_to_end(worker));
            })
            .map_err(|error| cannot_start(&error))?;
        Ok(RunningServer { done, outcome: None, is_stop_requested, reloads, tracker })
    }

    fn run_to_end(self, worker: ServedWorker) -> Result<(), Failure> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| cannot_start(&error))?;
        let outcome = runtime.block_on(self.run(worker));
        // A name lookup that hangs must not block the exit.
        runtime.shutdown_background();
        outcome
    }

    async fn run(self, worker: ServedWorker) -> Result<(), Failure> {
        let drivers = RunDrivers { own: worker.owner, member: worker.member };
        let (tracker, inbox) =
            Tracker::load(worker.runner, worker.handle, drivers, self.files, worker.log).await?;
        let tracker = Arc::new(tracker);
        self.tracker.get_or_init(|| Arc::downgrade(&tracker));
        let (running, stopping) = watch::channel(());
        let url = self.url.as_str().to_owned();
        let metrics = worker.metrics;
        let site =
            Site::new(tracker.clone(), metrics.clone(), self.credentials, self.url, stopping);
        let site = Arc::new(site);
        let notifying = notify::run(
            tracker.clone(),
            worker.targets,
            metrics,
            url,
            self.is_stop_requested,
            site.stopping(),
        );
        let listeners = std::iter::once(self.main).chain(self.proxy);
        let serving = try_join_all(listeners.map(|listener| accept(site.clone(), listener)));
        let follower = tracker.clone();
        let following = tracker.drivers.aside("tracker", async move {
            let outcome = follower.follow(inbox).await;
            drop(running);
            outcome
        })?;
        let reloading = async {
            let mut stopping = pin!(site.stopping());
            loop {
                tokio::select! {
                    () = self.reloads.notified() => site.reload().await,
                    () = &mut stopping => break Ok(()),
                }
            }
        };
        let working = async {
            let outcome = tokio::try_join!(following, serving, reloading).map(drop);
            // A failure waits for the last notifications, unless another server can send them.
            match tracker.drivers.member {
                Some(_) => outcome.map(Ok),
                None => Ok(outcome),
            }
        };
        tokio::try_join!(notifying, working)?.1
    }
}

impl RunningServer {
    /// What its worker must finish before it stops, in a line for each run.
    pub fn work_before_exit(&self) -> Vec<String> {
        let Some(tracker) = self.tracker.get().and_then(Weak::upgrade) else {
            return Vec::new();
        };
        let runs = tracker.open().into_iter();
        runs.filter(|run| tracker.drivers.is_own(run.state()))
            .filter_map(|run| {
                let work = work_before_exit(&run.watched, run.now())?;
                Some(format!("{}: {work}", run.cluster))
            })
            .collect()
    }

    /// Has it read its tokens, roles and certificate again. The log says what came of it.
    pub fn reload(&self) {
        self.reloads.notify_one();
    }

    /// Says that the worker is about to be stopped on purpose. Any other end calls a person about
    /// each run that it leaves without a runner.
    pub fn expect_stop(&self) {
        self.is_stop_requested.store(true, Ordering::SeqCst);
    }

    /// Waits until the server has ended. Cancel safe.
    pub async fn stopped(&mut self) {
        if self.outcome.is_none() {
            self.outcome = Some((&mut self.done).await.unwrap_or_else(|_| Err(crashed())));
        }
    }

    /// Stop the worker first.
    pub async fn finish(mut self) -> Result<(), Failure> {
        self.stopped().await;
        self.outcome.unwrap_or(Ok(()))
    }
}

fn cannot_start(error: &std::io::Error) -> Failure {
    Failure::new(
        FailureClass::Failed,
        format!("can't start the server: {error}"),
        "raise the limits on open files and processes (ulimit -n, ulimit -u), then retry",
    )
}

fn crashed() -> Failure {
    Failure::new(
        FailureClass::Failed,
        "the server crashed",
        "start it again; no progress was lost. This is a bug in windlass, please report it",
    )
}
