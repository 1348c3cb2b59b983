//! `windlass serve`

mod watches;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rustix::fs::{FileType, fstat};
use windlass_cluster::PlainHttp;
use windlass_runner::{ActiveWorker, Failure, FailureClass, ServeOptions};
use windlass_server::{
    BoundServer, DEFAULT_ADDRESS, FilesOnDisk, HttpOptions, NotifyTargets, ProxyOptions,
    RunningServer, ServedWorker, TlsFiles, WorkerMetrics,
};

use self::watches::WatchedContext;
use crate::app::App;
use crate::args::config::Config;
use crate::args::replica::ReplicaArgs;
use crate::exit::{Exit, Outcome};
use crate::live::signals::{FINISHES_FIRST, ServerOrder, ServerSignals};

/// Drive the open runs of all clusters, and each new one, until stopped. Serves a web page, an HTTP
/// API and metrics, and sends notifications.
///
/// Prints the address to open. `windlass start` hands its run over to this process. Ctrl-C or
/// SIGTERM leaves every run resumable. SIGHUP reloads the tokens, roles and certificate.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Maintenance files, or directories of them, that people may plan and start on the page and
    /// through the API
    #[arg(long, value_name = "PATH", num_args = 1..)]
    files: Vec<PathBuf>,
    /// Follow each update of this kubeconfig context's cluster, read-only; may be repeated
    #[arg(long, value_name = "CONTEXT")]
    watch: Vec<String>,
    /// The IP address and port to listen on; beyond loopback only with TLS
    #[arg(long, value_name = "ADDRESS", default_value = DEFAULT_ADDRESS)]
    listen: SocketAddr,
    /// The address that people use, for links and as an allowed host name [default: from --listen]
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// Who may log in: one `NAME TOKEN` or `NAME TOKEN read-only` per line [default: serve.token in
    /// the journal directory, created if missing]
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Who may do what: one `WHO ROLES CLUSTERS` or `require RULE CLUSTERS` per line [default:
    /// every login may do everything, unless its token is read-only]
    #[arg(long, value_name = "FILE")]
    roles_file: Option<PathBuf>,
    /// Print the address without the token, to keep it out of a log
    #[arg(long)]
    hide_token: bool,
    /// The server's certificate chain, in PEM format
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// The certificate's private key, in PEM format
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Also listen here for a proxy that logs people in: a loopback address, or the path of a Unix
    /// socket
    #[arg(long, value_name = "ADDRESS", requires = "proxy_header")]
    proxy_listen: Option<String>,
    /// The header in which the proxy names the user; trusted only on --proxy-listen
    #[arg(long, value_name = "NAME", requires = "proxy_listen")]
    proxy_header: Option<String>,
    /// The header in which the proxy lists the user's groups, for the roles file
    #[arg(long, value_name = "NAME", requires_all = ["proxy_listen", "roles_file"])]
    proxy_groups_header: Option<String>,
    #[command(flatten)]
    replica: ReplicaArgs,
}

impl Args {
    fn http_options(&self) -> HttpOptions {
        let tls = self.tls_cert.clone().zip(self.tls_key.clone());
        let proxy = self.proxy_listen.clone().zip(self.proxy_header.clone());
        HttpOptions {
            listen: self.listen,
            url: self.url.clone(),
            token_file: self.token_file.clone(),
            roles_file: self.roles_file.clone(),
            tls: tls.map(|(certificate, key)| TlsFiles { certificate, key }),
            proxy: proxy.map(|(listen, header)| ProxyOptions {
                listen,
                header,
                groups_header: self.proxy_groups_header.clone(),
            }),
        }
    }
}

/// Keeps a server that can't start over yet from trying in a tight loop.
const RESTART_PAUSE: Duration = Duration::from_millis(500);

/// After a restore of the journal, all that the server has in memory is wrong, so it starts over.
pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    if let Err(error) = windlass_native::keep_no_free_pages() {
        tracing::warn!(%error, "the allocator keeps free pages");
    }
    let mut signals = ServerSignals::new()?;
    let mut http = args.http_options();
    let mut has_started_over = false;
    loop {
        let failure = match serve(app, args, &mut http, &mut signals).await {
            Ok(exit) => return exit,
            Err(failure) => failure,
        };
        if app.runner.start_over(&failure).await? {
            has_started_over = true;
        } else if !has_started_over || failure.kind != FailureClass::Unavailable {
            return Err(failure);
        }
        app.ui.notice(&format!("{failure}; starting over"));
        tokio::select! {
            () = tokio::time::sleep(RESTART_PAUSE) => {}
            () = signals.interrupted() => return Ok(Exit::Done),
        }
    }
}

/// The inner outcome is that of a stop that was asked for.
async fn serve(
    app: &App,
    args: &Args,
    http: &mut HttpOptions,
    signals: &mut ServerSignals,
) -> Result<Outcome, Failure> {
    let targets = notify_targets(app)?;
    let watched = WatchedContext::all(app, &args.watch)?;
    let bound = BoundServer::bind(http, &app.journal()?)?;
    let bound = bound.with_files(maintenance_files(app, &args.files)?);
    http.listen = bound.address();
    bound.check_rules(&app.runner)?;
    let metrics = WorkerMetrics::default();
    let observer = metrics.clone();
    let options = ServeOptions {
        replica: args.replica.options(),
        metrics: Some(Arc::new(move |metric| observer.observe(metric))),
    };
    let mut worker = app.runner.serve(options).await?;
    let mut server = match start_server(app, args, bound, &worker, metrics, targets).await {
        Ok(server) => server,
        Err(failure) => {
            worker.handle().stop();
            worker.finish().await?;
            return Err(failure);
        }
    };
    let watching = WatchedContext::spawn(watched, worker.handle());
    let is_requested = loop {
        tokio::select! {
            order = signals.next() => match order {
                ServerOrder::Reload => server.reload(),
                ServerOrder::Stop => {
                    server.expect_stop();
                    break true;
                }
            },
            () = worker.stopped() => break false,
            () = server.stopped() => break false,
        }
    };
    if is_requested {
        tokio::select! {
            () = finish_work(app, &server) => {}
            () = worker.stopped() => {}
            () = signals.interrupted() => {}
        }
    }
    drop(watching);
    app.ui.info("stopping");
    worker.handle().stop();
    let stopped = tokio::select! {
        (driving, serving) = async { tokio::join!(worker.finish(), server.finish()) } => {
            driving.and(serving)
        }
        () = signals.interrupted() => {
            return Ok(Err(failed("stopped at once; leases may still be held until they expire")));
        }
    };
    if !is_requested {
        stopped?;
        return Err(failed("the runner stopped by itself"));
    }
    Ok(stopped.map(|()| {
        app.ui.hint("stopped; `windlass serve` or `windlass resume` continues the open runs");
        Exit::Done
    }))
}

/// Waits until no run is in the middle of work that must be finished, such as an outage.
async fn finish_work(app: &App, server: &RunningServer) {
    for work in server.work_before_exit() {
        app.ui.info(&format!("{work} {FINISHES_FIRST}"));
    }
    while !server.work_before_exit().is_empty() {
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
}

async fn start_server(
    app: &App,
    args: &Args,
    bound: BoundServer,
    worker: &ActiveWorker,
    metrics: WorkerMetrics,
    targets: NotifyTargets,
) -> Result<RunningServer, Failure> {
    let owner = match worker.member() {
        Some(member) => Some(member.owner().clone()),
        None => app.runner.worker().await,
    };
    let summary = bound.summary();
    let link = bound.link(!args.hide_token && !is_stdout_a_socket());
    let ui = app.ui.clone();
    let server = bound.start(ServedWorker {
        runner: app.runner.clone(),
        handle: worker.handle().clone(),
        owner: owner.ok_or_else(|| failed("the runner does not answer on its socket"))?,
        member: worker.member().cloned(),
        metrics,
        targets,
        log: Box::new(move |line| ui.info(line)),
    })?;
    for line in &summary {
        app.ui.info(line);
    }
    app.ui.exact(&format!("{link}\n"))?;
    report_own_cluster(app);
    Ok(server)
}

/// A bad file is logged, and stops neither the server nor another file.
fn maintenance_files(app: &App, paths: &[PathBuf]) -> Result<Option<FilesOnDisk>, Failure> {
    if paths.is_empty() {
        return Ok(None);
    }
    let files = app.served_files(paths)?;
    for failure in files.list().into_iter().filter_map(|one| one.summary.err()) {
        app.ui.notice(&format!("warning: {failure}"));
    }
    Ok(Some(files))
}

/// In the background, because a pod's API server may be away.
fn report_own_cluster(app: &App) {
    let runner = app.runner.clone();
    let ui = app.ui.clone();
    tokio::spawn(async move {
        match runner.own_cluster().await {
            Ok(None) => {}
            Ok(Some(id)) => ui.info(&format!("running in cluster {id}, which it won't maintain")),
            Err(failure) => ui.notice(&format!("warning: {failure}; {}", failure.next)),
        }
    });
}

/// That is how systemd connects a service to the system log.
fn is_stdout_a_socket() -> bool {
    fstat(std::io::stdout())
        .is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Socket)
}

/// Reads the targets' addresses and keys.
fn notify_targets(app: &App) -> Result<NotifyTargets, Failure> {
    let plain_http = PlainHttp(app.global.allow_http.clone());
    let configured = Config::load()?.targets;
    let targets =
        configured.iter().map(|target| target.resolve(&plain_http, app.notify.policy.quiet));
    Ok(NotifyTargets {
        targets: targets.collect::<Result<_, _>>()?,
        command: app.notify.command.clone(),
        policy: app.notify.policy,
    })
}

fn failed(message: &str) -> Failure {
    Failure::new(
        FailureClass::Failed,
        message,
        "start `windlass serve` again; no progress was lost",
    )
}
