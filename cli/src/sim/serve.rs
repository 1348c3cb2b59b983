//! `windlass sim`

use std::fs::{DirBuilder, File, TryLockError};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use windlass_cluster::shell::quote;
use windlass_history::report::format;
use windlass_rehearsal::sim::cluster::{self, ShapeArgs};
use windlass_rehearsal::sim::kubeconfig::MergedKubeconfig;
use windlass_runner::{Failure, FailureClass, JournalView};
use windlass_sim::{FrozenCluster, SimClock, SimServer};

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::output::ui::NEXT;

/// Serve a simulated cluster on loopback until it is interrupted.
///
/// Prints the path of its kubeconfig. DIR/audit.jsonl gets one line for each write: {at, who, verb,
/// path, body, code}.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Directory for the kubeconfig and the audit log
    #[arg(long, value_name = "DIR", default_value = "windlass-sim")]
    dir: PathBuf,
    /// Number of clusters; with several, the kubeconfig has the contexts sim-1, sim-2, …
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=MOST_CLUSTERS))]
    clusters: u16,
    /// The port; 0 picks a free one
    #[arg(long, value_name = "PORT", default_value_t = 0)]
    port: u16,
    /// Speed-up factor: simulated seconds per real second
    #[arg(long, value_parser = cluster::speed, value_name = "FACTOR", default_value_t = 1.0)]
    speed: f64,
    /// What runs OVN's databases: a model, or the real servers of this machine's Open vSwitch, in
    /// real time
    #[arg(long, value_name = "KIND", value_enum, default_value_t = RaftMode::Modelled, requires = "kube_ovn")]
    raft: RaftMode,
    /// Run no controllers: serve only the objects of --from PATH, or none
    #[arg(long, conflicts_with_all = ["raft", "nodes", "pools", "version", "kube_ovn", "network", "seed", "faults", "with"])]
    frozen: bool,
    /// Delay of each API response, for instance 20ms
    #[arg(long, value_name = "TIME", value_parser = latency)]
    latency: Option<Duration>,
    #[command(flatten)]
    shape: ShapeArgs,
}

// Documented values would double the length of the help.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum RaftMode {
    Modelled,
    Real,
}

/// No client waits longer for a response.
const LONGEST_LATENCY: Duration = Duration::from_secs(60);

/// Each cluster has two listeners and an audit log, and many systems allow 1,024 open files.
const MOST_CLUSTERS: i64 = 100;

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    if let Some(help) = args.shape.faults_help() {
        return app.ui.data(&help).map(|()| Exit::Done);
    }
    let speed = cluster::checked_speed(args.speed)?;
    if args.clusters > 1 {
        return serve_several(app, args, speed).await;
    }
    if args.frozen {
        return serve_frozen(app, args, SimClock::new(chrono::Utc::now(), speed)).await;
    }
    // Clients get the clock speed from the kubeconfig; their clocks start together.
    let planned = args.shape.plan_served()?;
    let _claim = claim(&args.dir)?;
    planned.print_notes(&app.ui);
    let clock = SimClock::new(chrono::Utc::now(), speed);
    let sim = match args.raft {
        RaftMode::Modelled => planned.start(clock)?,
        RaftMode::Real => planned.start_on_real_raft(clock)?,
    };
    sim.service().set_latency(args.latency.unwrap_or_default());
    let server = sim
        .serve(&args.dir, args.port)
        .await
        .map_err(|e| Failure::io("serving from", &args.dir, &e))?;
    let faults = args.shape.faults().map_or_default(|faults| format!(", with faults {faults}"));
    let what = format!(
        "cluster {} listens at https://{}, {speed} times real time{faults}",
        sim.cluster_id(),
        server.address()
    );
    introduce(app, server.kubeconfig(), &what)?;
    if let Some(clouds) = server.clouds() {
        app.ui.info(&format!("      export OS_CLIENT_CONFIG_FILE={}", clouds.display()));
    }
    if let Some(catalogs) = server.catalogs() {
        app.ui.info(&format!(
            "each release's operator catalogs, for --catalog, are in {}",
            catalogs.display()
        ));
    }
    if let Some(updates) = server.update_service() {
        app.ui.info(&format!(
            "its update service listens at {updates}, with a certificate of the cluster's ingress"
        ));
    }
    until_stopped().await
}

/// Serves each cluster from a subdirectory, on one clock, with one kubeconfig for all.
async fn serve_several(app: &App, args: &Args, speed: f64) -> Outcome {
    refuse_unrepeatable(args)?;
    let planned = (0..args.clusters).map(|index| args.shape.plan_sibling(index));
    let planned = planned.collect::<Result<Vec<_>, _>>()?;
    let _claim = claim(&args.dir)?;
    let clock = SimClock::new(chrono::Utc::now(), speed);
    let mut merged = MergedKubeconfig::default();
    let mut running = Vec::new();
    for (index, planned) in (0..).zip(planned) {
        let context = format!("sim-{}", index + 1);
        let dir = args.dir.join(&context);
        let claim = claim(&dir)?;
        let sim = planned.start(clock.clone())?;
        sim.service().set_latency(args.latency.unwrap_or_default());
        let port = if args.port == 0 { 0 } else { args.port + index };
        let server = sim.serve(&dir, port).await;
        let server = server.map_err(|e| Failure::io("serving from", &dir, &e))?;
        merged.add(&context, server.kubeconfig())?;
        app.ui.info(&format!(
            "{context}: cluster {} listens at https://{}",
            sim.cluster_id(),
            server.address()
        ));
        running.push((claim, sim, server));
    }
    let kubeconfig = args.dir.join("kubeconfig");
    merged.write(&kubeconfig)?;
    let what = format!("{} clusters run at {speed} times real time", running.len());
    introduce(app, &kubeconfig, &what)?;
    until_stopped().await
}

fn refuse_unrepeatable(args: &Args) -> Result<(), Failure> {
    let single = [
        ("--frozen", args.frozen),
        ("--from", args.shape.from.is_some()),
        ("--raft real", args.raft == RaftMode::Real),
    ];
    if let Some((option, _)) = single.iter().find(|(_, is_given)| *is_given) {
        return Err(Failure::usage(
            format!("{option} serves one cluster, not {}", args.clusters),
            format!("leave out {option} or --clusters"),
        ));
    }
    if args.port.checked_add(args.clusters - 1).is_none() {
        return Err(Failure::usage(
            format!("{} clusters don't fit from port {} on", args.clusters, args.port),
            "use a lower port, or leave out --port",
        ));
    }
    Ok(())
}

/// Locks the directory: a second cluster there would replace the only kubeconfig of the first.
fn claim(dir: &Path) -> Result<File, Failure> {
    let opened =
        DirBuilder::new().recursive(true).mode(0o700).create(dir).and_then(|()| File::open(dir));
    let claim = opened.map_err(|e| Failure::io("serving from", dir, &e))?;
    match claim.try_lock() {
        Err(TryLockError::WouldBlock) => Err(Failure::new(
            FailureClass::Busy,
            format!("another simulated cluster is running in {}", dir.display()),
            "end it with Ctrl-C in its terminal, or give this one its own directory with --dir DIR",
        )),
        // Some network file systems can't lock a directory.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(claim),
    }
}

/// Serves objects that only clients modify.
async fn serve_frozen(app: &App, args: &Args, clock: SimClock) -> Outcome {
    let frozen = args.shape.from.as_deref().map(load).transpose()?.unwrap_or_default();
    for skipped in frozen.skipped() {
        app.ui.info(&format!("note: {skipped}"));
    }
    for (kind, count) in frozen.left_out() {
        app.ui.info(&format!(
            "note: {kind} left out ({count}): the simulated API server has no such type"
        ));
    }
    let _claim = claim(&args.dir)?;
    let count = frozen.len();
    let service = frozen.serve(clock);
    service.set_latency(args.latency.unwrap_or_default());
    let server = SimServer::start(service, &args.dir, args.port).await;
    let server = server.map_err(|e| Failure::io("serving from", &args.dir, &e))?;
    let what =
        format!("serving {count} objects, without controllers, at https://{}", server.address());
    introduce(app, server.kubeconfig(), &what)?;
    until_stopped().await
}

fn load(path: &Path) -> Result<FrozenCluster, Failure> {
    FrozenCluster::load(path).map_err(|error| Failure::usage(error.to_string(), error.advice()))
}

/// Prints the kubeconfig path and the setup for another terminal, using a journal without real
/// runs.
fn introduce(app: &App, kubeconfig: &Path, what: &str) -> Result<(), Failure> {
    // The other terminal may be in another directory.
    let kubeconfig =
        std::path::absolute(kubeconfig).map_err(|e| Failure::io("using", kubeconfig, &e))?;
    let journal = kubeconfig.with_file_name("journal");
    let quoted = |path: &Path| quote(path.display());
    app.ui.data(&format!("{}\n", kubeconfig.display()))?;
    app.ui.info(&format!("{what}; Ctrl-C ends it"));
    if JournalView::open(&journal)
        .is_ok_and(|journal| journal.runs().runs.iter().any(|run| run.ended.is_none()))
    {
        app.ui.info(&format!(
            "note: open runs of an earlier simulated cluster can't continue here; to forget them: \
             rm -r {}",
            quoted(&journal)
        ));
    }
    app.ui.info(&format!("{NEXT}paste this into another terminal"));
    app.ui.info(&format!(
        "      export KUBECONFIG={} WINDLASS_JOURNAL={}",
        quoted(&kubeconfig),
        quoted(&journal)
    ));
    Ok(())
}

/// Parses `20ms` or `1s`.
fn latency(text: &str) -> Result<Duration, String> {
    let number = |text: &str| {
        text.parse()
            .ok()
            .filter(|number| *number <= LONGEST_LATENCY.as_millis().try_into().unwrap_or(u64::MAX))
    };
    let read = match text.strip_suffix("ms") {
        Some(millis) => number(millis).map(Duration::from_millis),
        None => format::parse_duration(text).ok().filter(|latency| *latency <= LONGEST_LATENCY),
    };
    read.ok_or_else(|| {
        format!("{text:?} is not a latency of at most a minute; write it as in 20ms")
    })
}

async fn until_stopped() -> Outcome {
    let listen = |kind| {
        signal(kind).map_err(|e| {
            Failure::new(FailureClass::Failed, format!("can't listen for signals: {e}"), "retry")
        })
    };
    let mut int = listen(SignalKind::interrupt())?;
    let mut term = listen(SignalKind::terminate())?;
    tokio::select! {
        _ = int.recv() => {}
        _ = term.recv() => {}
    }
    Ok(Exit::Done)
}
