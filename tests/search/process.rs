//! A command line that runs in this process as if it had one of its own, and can be killed.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::LocalBoxFuture;
use http::header::AUTHORIZATION;
use http::{Method, Request, Response};
use http_body_util::BodyExt as _;
use kube::client::Body;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::AbortHandle;
use tower::{BoxError, ServiceExt as _};
use windlass::in_process::{Exit, Outcome, Output, ParsedCommand, SimulatedProcess};
use windlass_cluster::{Connection, Settings};
use windlass_engine::{Clock, Record, Update, WorkerHandle};
use windlass_runner::{
    ActiveWorker, DrivenRun, Failure, ReplicaOptions, Runner, ServeOptions, SimulatedHost,
};
use windlass_sim::Rng;
use windlass_sim::api::ResponseBody;

use super::cast::{BASTION, COLLEAGUE, STOP};
use super::machine::{Machine, cluster_of};
use super::pager::Pager;

/// Each way of a write takes this long, so that an event can fall before its effect or its reply.
const LATENCY: Duration = Duration::from_millis(10);

/// What a process tells the story.
pub(super) enum News {
    WorkerStarted,
    Recorded(Arc<Record>),
    /// A cluster has carried out a write other than to the lease or the replica.
    Wrote,
    Exited(Arc<Process>),
}

pub(super) struct Process {
    pub(super) machine: Arc<Machine>,
    pub(super) is_server: bool,
    /// The machine's number goes with each message.
    news: (usize, UnboundedSender<(usize, News)>),
    is_dead: AtomicBool,
    state: Mutex<ProcessState>,
}

pub(super) struct ProcessState {
    pub(super) stdout: String,
    pub(super) stderr: Vec<String>,
    pub(super) outcome: Option<Outcome>,
    pub(super) worker: Option<WorkerHandle>,
    tasks: Vec<AbortHandle>,
    rng: Rng,
}

impl Process {
    pub(super) fn spawn(
        machine: &Arc<Machine>,
        news: (usize, UnboundedSender<(usize, News)>),
        words: &[String],
        rng: Rng,
    ) -> Arc<Self> {
        let process = Arc::new(Self {
            machine: machine.clone(),
            is_server: words.first().is_some_and(|word| word == "serve"),
            news,
            is_dead: AtomicBool::new(false),
            state: Mutex::new(ProcessState {
                stdout: String::new(),
                stderr: Vec::new(),
                outcome: None,
                worker: None,
                tasks: Vec::new(),
                rng,
            }),
        });
        let main = Box::pin(process.clone().main(words.to_vec()));
        let task = tokio::task::spawn_local(main);
        process.state().tasks.push(task.abort_handle());
        process
    }

    pub(super) fn state(&self) -> MutexGuard<'_, ProcessState> {
        self.state.lock()
    }

    pub(super) fn is_alive(&self) -> bool {
        !self.is_dead.load(Ordering::Relaxed)
    }

    pub(super) fn has_worker(&self) -> bool {
        self.state().worker.is_some()
    }

    /// `kill -9`.
    pub(super) fn kill(&self) {
        self.is_dead.store(true, Ordering::Relaxed);
        let mut state = self.state();
        state.worker = None;
        state.tasks.drain(..).for_each(|task| task.abort());
    }

    /// Ctrl-C.
    pub(super) fn interrupt(&self) {
        let worker = self.state().worker.clone();
        match worker {
            Some(worker) => worker.stop(),
            None => self.kill(),
        }
    }

    /// Tells the story what the runner records, until it stops.
    async fn follow(&self, worker: ActiveWorker) -> Result<Vec<DrivenRun>, Failure> {
        let mut updates = worker.handle().watch();
        self.state().worker = Some(worker.handle().clone());
        self.state().tasks.push(worker.abort_handle());
        self.tell(News::WorkerStarted);
        let mut pager = Pager::new(&self.machine, worker.handle());
        let mut paging = Box::pin(pager.run());
        let mut finished = worker.finish_each();
        let mut is_open = true;
        let runs = loop {
            tokio::select! {
                biased;
                update = updates.recv(), if is_open => match update {
                    Ok(Update::Recorded(record)) => self.tell(News::Recorded(record)),
                    Ok(Update::Progress(_) | Update::Status { .. }) => {}
                    Err(RecvError::Closed) => is_open = false,
                    Err(RecvError::Lagged(missed)) => panic!("the story missed {missed} updates"),
                },
                runs = &mut finished => break runs,
                never = &mut paging => match never {},
            }
        };
        drop(paging);
        pager.leave();
        self.state().worker = None;
        runs
    }

    fn tell(&self, news: News) {
        let (machine, sender) = &self.news;
        // No one listens once the story is over.
        let _ = sender.send((*machine, news));
    }

    async fn main(self: Arc<Self>, words: Vec<String>) {
        let command = self.parse(&words);
        let outcome = if self.is_server {
            self.serve(command.runner(), &words).await
        } else {
            command.run().await
        };
        self.state().outcome = Some(outcome);
        // What it has left running in the background ends with it.
        self.is_dead.store(true, Ordering::Relaxed);
        self.tell(News::Exited(self.clone()));
    }

    pub(super) fn parse(self: &Arc<Self>, words: &[String]) -> ParsedCommand {
        let mut line: Vec<OsString> = vec!["windlass".into()];
        line.extend(["--journal".into(), self.machine.journal().into()]);
        line.extend(["--kubeconfig".into(), self.machine.kubeconfig().into()]);
        line.extend(words.iter().map(OsString::from));
        let parsed = ParsedCommand::new(&line, self.clone(), Arc::new(Host(self.clone())));
        parsed.unwrap_or_else(|error| panic!("{words:?}: {error}"))
    }

    /// The server's worker. Its page and API need real sockets and threads, which a paused clock
    /// would outrun.
    async fn serve(&self, runner: &Runner, words: &[String]) -> Outcome {
        let named = words.iter().skip_while(|word| *word != "--replica").nth(1);
        let options = ServeOptions {
            replica: ReplicaOptions {
                target: named.cloned(),
                required: words.iter().any(|word| word == "--replica-required"),
                lost: None,
                defaults_to_cluster: true,
            },
            metrics: None,
        };
        self.follow(runner.serve(options).await?).await?;
        Ok(Exit::Done)
    }

    async fn request(
        self: Arc<Self>,
        cluster: usize,
        mut request: Request<Body>,
    ) -> Result<Response<ResponseBody>, BoxError> {
        if let Some(token) = self.machine.token() {
            let bearer = format!("Bearer {token}").parse().unwrap();
            request.headers_mut().insert(AUTHORIZATION, bearer);
        }
        let uri = request.uri().to_string();
        let is_write = request.method() != Method::GET && is_of_a_step(&uri);
        if is_write {
            tokio::time::sleep(LATENCY).await;
        }
        self.connected().await?;
        let service = self.machine.sims[cluster].service();
        let response = service.oneshot(request).await?;
        if is_write {
            self.tell(News::Wrote);
            tokio::time::sleep(LATENCY).await;
        }
        self.connected().await?;
        if uri.contains("/leases") && self.machine.state().is_blind_to_stops {
            let (head, body) = response.into_parts();
            let text = String::from_utf8(body.collect().await?.to_bytes().to_vec())?;
            let blinded = text.replace(STOP, "windlass.dev/junk-");
            return Ok(Response::from_parts(head, ResponseBody::whole(blinded)));
        }
        if !uri.contains("watch=") {
            return Ok(response);
        }
        Ok(response.map(|body| {
            ResponseBody::stream(body.into_data_stream().then(move |chunk| {
                let process = self.clone();
                async move { process.connected().await.and(chunk) }
            }))
        }))
    }

    /// A dead process gets no further. One that has slept finds its connection broken.
    async fn connected(&self) -> io::Result<()> {
        if !self.is_alive() {
            std::future::pending::<()>().await;
        }
        if self.machine.state().is_asleep {
            self.machine.awake().await;
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        Ok(())
    }
}

impl Output for Process {
    fn stdout(&self, text: &str) -> io::Result<()> {
        self.state().stdout.push_str(text);
        Ok(())
    }

    fn stderr(&self, lines: &str) {
        self.state().stderr.push(lines.to_owned());
    }
}

impl SimulatedProcess for Process {
    fn config_file(&self) -> Option<PathBuf> {
        Some(self.machine.config()).filter(|path| path.exists())
    }

    fn settings(&self, connection: &Connection) -> Settings {
        self.machine.settings(connection)
    }

    fn work(&self, worker: ActiveWorker) -> LocalBoxFuture<'_, Result<Vec<DrivenRun>, Failure>> {
        Box::pin(self.follow(worker))
    }
}

/// Whether a request is for more than the lease, the replica or a plan.
fn is_of_a_step(uri: &str) -> bool {
    let routine = ["/leases", "/namespaces/windlass/secrets", "dryRun", "reviews"];
    !routine.iter().any(|part| uri.contains(part))
}

struct Host(Arc<Process>);

impl SimulatedHost for Host {
    fn client(&self, connection: &Connection) -> kube::Client {
        let process = self.0.clone();
        let cluster = cluster_of(connection);
        let service = tower::service_fn(move |request| process.clone().request(cluster, request));
        kube::Client::new(service, "default")
    }

    fn clock(&self) -> Arc<dyn Clock> {
        self.0.machine.clock()
    }

    fn entropy(&self) -> [u8; 10] {
        self.0.state().rng.bytes()
    }

    fn user(&self) -> Option<String> {
        if self.0.machine.token().is_some() {
            return Some(format!("{}@laptop", self.0.machine.name));
        }
        (self.0.news.0 == BASTION).then(|| format!("{COLLEAGUE}@{}", self.0.machine.name))
    }
}
