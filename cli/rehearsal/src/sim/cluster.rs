//! Builds a simulated cluster from command-line options, and exposes its clock to the engine.

use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use windlass_activities::parse;
use windlass_apply::Messages;
use windlass_cluster::openstack::{CloudAccess, Secret};
use windlass_engine::{Clock, Timestamp};
use windlass_history::report::format::PushLine as _;
use windlass_runner::{Failure, FailureClass};
use windlass_sim::hazards::{self, Faults};
use windlass_sim::ovn_central::real::{RealRaft, RealSettings};
use windlass_sim::ovn_central::{self, KubeOvnShape};
use windlass_sim::scenario::BUILT_IN;
use windlass_sim::serve::random_id;
use windlass_sim::shape::{NetworkPlugin, PoolShape};
use windlass_sim::snapshot::SnapshotFile;
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};

use crate::bug_report::BugReport;
use crate::sim::reported;

/// The heading of all but the everyday options.
const CLUSTER: &str = "Simulated cluster";

/// The shape of a simulated cluster.
#[derive(clap::Args, Clone, Debug)]
pub struct ShapeArgs {
    /// Number of control-plane nodes and workers, for instance 3+6
    #[arg(long, value_name = "CONTROL+WORKERS", global = true)]
    nodes: Option<String>,
    /// Worker pools and their nodes, for instance worker=4,infra=2
    #[arg(long, value_name = "NAME=COUNT,…", global = true, help_heading = CLUSTER)]
    pub pools: Option<String>,
    /// The installed release
    #[arg(long, value_name = "VERSION", global = true, help_heading = CLUSTER)]
    version: Option<String>,
    /// Kube-OVN of this version on plain Kubernetes, instead of OpenShift
    #[arg(long, value_name = "VERSION", num_args = 0..=1, default_missing_value = ovn_central::VERSION, value_parser = kube_ovn_version,
        global = true, help_heading = CLUSTER)]
    kube_ovn: Option<String>,
    /// Pod network plugin
    #[arg(long, value_name = "PLUGIN", value_parser = network, conflicts_with = "kube_ovn", global = true, help_heading = CLUSTER)]
    network: Option<NetworkPlugin>,
    /// What else the cluster has: windows, rhel, rhel-not-ready, image-mode, virtual-machines,
    /// databases, node-health-checks, aro, aro-health-check, vsphere, bare-metal, multi-arch,
    /// disconnected, stale-mirror, update-service, hosted, second-management, operators,
    /// virtualization, odf, sr-iov, multicluster-engine
    #[arg(long, value_name = "NAME,…", conflicts_with_all = ["kube_ovn", "from"], global = true, help_heading = CLUSTER)]
    pub with: Option<String>,
    /// Simulate the cluster of this must-gather, dump or snapshot
    #[arg(long, value_name = "PATH", conflicts_with_all = ["nodes", "pools", "version", "kube_ovn"], global = true)]
    pub from: Option<PathBuf>,
    /// Random seed [default: 1; `windlass sim` also gives each cluster a new id]
    #[arg(long, value_name = "NUMBER", global = true, help_heading = CLUSTER)]
    seed: Option<u64>,
    /// Faults to inject, separated by commas: numbers (F1,F7), built-in scenarios (harsh) and
    /// scenario files; `help` lists them
    #[arg(long, value_name = "NAME|FILE,…", global = true)]
    faults: Option<String>,
}

/// The default seed.
const SEED: u64 = 1;

impl ShapeArgs {
    pub fn seed(&self) -> u64 {
        self.seed.unwrap_or(SEED)
    }

    pub fn faults(&self) -> Option<&str> {
        self.faults.as_deref()
    }

    /// The help text, if `--faults help` was given.
    pub fn faults_help(&self) -> Option<String> {
        matches!(self.faults.as_deref().map(str::trim), Some("help" | "list" | "?"))
            .then(faults_help)
    }

    /// Like `plan`, for a served cluster. It gets a unique id, like a real one, unless a seed is
    /// given.
    pub fn plan_served(&self) -> Result<PlannedSim, Failure> {
        let mut planned = self.plan(ClusterShape::extend_past_sdn)?;
        if self.seed.is_none() && planned.shape.copied.is_none() {
            let id = random_id().map_err(|e| {
                Failure::new(
                    FailureClass::Failed,
                    format!("can't create a random id: {e}"),
                    "add --seed 1",
                )
            })?;
            planned.shape.cluster_id = Some(id.to_string());
        }
        Ok(planned)
    }

    /// Like `plan_served`, for one of several clusters. The next seed gives each its own id and
    /// timing.
    pub fn plan_sibling(&self, index: u16) -> Result<PlannedSim, Failure> {
        let mut planned = self.plan_served()?;
        planned.shape.seed = self.seed().wrapping_add(index.into());
        Ok(planned)
    }

    /// The requested cluster, with its initial and later faults. `adapt` fits it to a workflow,
    /// overriding the options.
    pub fn plan(&self, adapt: impl Fn(&mut ClusterShape)) -> Result<PlannedSim, Failure> {
        let faults = Faults::read(self.faults.as_deref().unwrap_or_default())
            .map_err(|e| usage_failure(&e.to_string()))?;
        let from = self.from.as_deref();
        let report = from.map(BugReport::read).transpose()?.flatten();
        let mut notes = Vec::new();
        let copied = if let Some(report) = &report {
            let (cluster, origin) = reported::cluster_at_start(report)?;
            notes.push(origin.to_owned());
            cluster
        } else {
            from.map(SnapshotFile::load).transpose().map_err(|e| usage_failure(&e.to_string()))?
        };
        let epoch = copied.as_ref().map_or_else(epoch, |copied| copied.taken);
        notes.extend(copied.iter().flat_map(SnapshotFile::notes));
        // A bug report's troubles are what it is rehearsed for.
        let dumped = copied.as_ref().filter(|_| report.is_none());
        let stuck = dumped.map_or_default(SnapshotFile::stuck);
        let mut shape = match copied {
            Some(copied) => copied.shape(self.seed()),
            None => self.shape()?,
        };
        adapt(&mut shape);
        faults.apply(&mut shape);
        let mut scenario = faults.scenario(&shape).map_err(|e| usage_failure(&e.to_string()))?;
        if let Some(report) = &report {
            notes.extend(reported::add_faults(report, &shape, &mut scenario));
        }
        Ok(PlannedSim { shape, scenario, epoch, notes, stuck, has_faults: !faults.is_empty() })
    }

    fn shape(&self) -> Result<ClusterShape, Failure> {
        let mut shape = ClusterShape { seed: self.seed(), ..ClusterShape::default() };
        if let Some(version) = &self.version {
            shape = shape.clone().with_version(&full_version(version, &shape.version)?);
        }
        if let Some(version) = &self.kube_ovn {
            shape.kube_ovn =
                Some(KubeOvnShape { version: version.clone(), ..KubeOvnShape::default() });
        }
        if let Some(plugin) = self.network {
            shape.network = plugin;
            // Naming a plugin implies testing migrations, so add egress. Kuryr has no equivalent.
            shape.egress = plugin != NetworkPlugin::Kuryr;
        }
        if shape.network == NetworkPlugin::Kuryr {
            shape.use_kuryr();
        }
        if let Some(pools) = &self.pools {
            shape = shape.with_pools(pools).map_err(|e| usage_failure(&e.to_string()))?;
        }
        if let Some(nodes) = &self.nodes {
            let pools = shape.pools.clone();
            shape = shape.with_nodes(nodes).map_err(|e| usage_failure(&e.to_string()))?;
            if let Some(named) = &self.pools {
                refuse_other_sizes(nodes, named, &pools, &shape.pools)?;
            }
        }
        if let Some(names) = &self.with {
            shape = shape.with_add_ons(names).map_err(|e| usage_failure(&e.to_string()))?;
        }
        Ok(shape)
    }
}

fn faults_help() -> String {
    let mut text = "Built-in scenarios:\n".to_owned();
    for (name, what) in BUILT_IN {
        text.line(format!("  {name:<10} {what}"));
    }
    let groups = [
        ("OpenShift updates and reboots", hazards::all().collect::<Vec<_>>()),
        ("Network migrations", hazards::NETWORK.iter().collect()),
        ("Kube-OVN", hazards::KUBE_OVN.iter().collect()),
        ("Alerts, etcd backups and pre-pulls", hazards::AROUND_UPDATES.iter().collect()),
        ("Hosted control planes", hazards::of_hosted_clusters()),
        ("Operators", hazards::OPERATORS.iter().collect()),
        ("Disconnected clusters", hazards::MIRROR.iter().collect()),
        ("Silent failures", hazards::SILENT.iter().collect()),
        ("A node is off", hazards::NODE_OFF.iter().collect()),
    ];
    for (title, hazards) in groups {
        text.push('\n');
        text.line(format!("{title}:"));
        for hazard in hazards {
            text.line(format!("  F{:<3} {}", hazard.number, hazard.title));
        }
    }
    text.push('\n');
    text.line(
        "Join several with commas: --faults F1,F7,harsh. \
         docs/reference/simulator.md has the format of scenario files.",
    );
    text
}

/// Refuses a node count that contradicts the pool sizes. An empty pool takes the remainder.
fn refuse_other_sizes(
    nodes: &str,
    named: &str,
    before: &[PoolShape],
    after: &[PoolShape],
) -> Result<(), Failure> {
    let kept = |pool: &PoolShape| {
        pool.nodes == 0 || after.iter().any(|now| now.name == pool.name && now.nodes == pool.nodes)
    };
    if before.iter().all(kept) {
        return Ok(());
    }
    let workers: usize = before.iter().map(|pool| pool.nodes).sum();
    Err(Failure::usage(
        format!(
            "--nodes {nodes} and --pools {named} contradict each other: the pools have {workers} \
             workers"
        ),
        "leave out one of them",
    ))
}

/// A simulated cluster that is not built yet.
pub struct PlannedSim {
    pub shape: ClusterShape,
    /// The start of simulated time.
    pub epoch: DateTime<Utc>,
    scenario: Scenario,
    notes: Vec<String>,
    stuck: Vec<String>,
    has_faults: bool,
}

/// The age of initial faults when first observed. Operators report within minutes.
const SETTLING: Duration = Duration::from_mins(5);

impl PlannedSim {
    /// Builds the cluster and starts its controllers.
    pub fn start(self, clock: SimClock) -> Result<Sim, Failure> {
        Sim::start(self.shape, self.scenario, clock).map_err(|e| {
            Failure::usage(
                format!("the simulated cluster can't be built: {e}"),
                "change its nodes, pools or snapshot",
            )
        })
    }

    /// Like `start`, but backs Kube-OVN with real local database servers.
    pub fn start_on_real_raft(mut self, clock: SimClock) -> Result<Sim, Failure> {
        let Some(kube_ovn) = &mut self.shape.kube_ovn else {
            return Err(Failure::usage("--raft needs Kube-OVN", "add --kube-ovn"));
        };
        let raft = RealRaft::new(RealSettings::default()).map_err(|e| {
            Failure::new(
                FailureClass::Failed,
                format!("can't run real raft servers here: {e}"),
                "leave out --raft real",
            )
        })?;
        kube_ovn.address_base = raft.address(1);
        let unbuildable = |e| {
            Failure::usage(
                format!("the simulated cluster can't be built: {e}"),
                "change its nodes, pools or snapshot",
            )
        };
        Sim::start_with(self.shape, self.scenario, clock, Arc::new(raft)).map_err(unbuildable)
    }

    /// The simulation starts after the current hop, which would hide that it does not finish.
    pub fn refuse_stuck(&self) -> Result<(), Failure> {
        if self.stuck.is_empty() {
            return Ok(());
        }
        let causes = self.stuck.join("\n");
        Err(Failure::new(
            FailureClass::Failed,
            format!("the update in this dump is stuck, so its rest can't be rehearsed:\n{causes}"),
            "fix that, and take a new dump; `windlass watch` follows the update on the cluster",
        ))
    }

    /// Reports where the simulation differs from the snapshot.
    pub fn print_notes(&self, messages: &dyn Messages) {
        for note in &self.notes {
            messages.info(&format!("note: {note}"));
        }
    }

    /// Like `start`, but waits until the initial faults are visible, and missing pods run.
    pub async fn start_settled(self, clock: SimClock) -> Result<Sim, Failure> {
        let copied = self.shape.copied.as_ref();
        let is_unsettled = self.has_faults || copied.is_some_and(|it| it.lacks_replicas());
        let sim = self.start(clock)?;
        if is_unsettled {
            sim.clock().sleep(SETTLING).await;
        }
        Ok(sim)
    }
}

/// Parses a release. A bare minor version gets the patch number of `usual`.
fn full_version(text: &str, usual: &str) -> Result<String, Failure> {
    let wrong = |error| Failure::usage(error, "write it as in: --version 4.16.30");
    if let (Ok(minor), Err(_)) = (parse::minor(text), parse::version(text)) {
        let patch = usual.rsplit('.').next().unwrap_or("0");
        return Ok(format!("{minor}.{patch}"));
    }
    parse::version(text).map(|version| version.to_string()).map_err(wrong)
}

/// Parses a Kube-OVN version. Any other word after the option was not meant as its value.
fn kube_ovn_version(text: &str) -> Result<String, String> {
    let version = text.trim_start_matches('v');
    let describe = |_| {
        format!(
            "{text:?} is not a version; write it as in --kube-ovn=1.13.2, or put --kube-ovn last"
        )
    };
    semver::Version::parse(version).map(|version| version.to_string()).map_err(describe)
}

fn network(text: &str) -> Result<NetworkPlugin, String> {
    let known = NetworkPlugin::ALL.map(NetworkPlugin::name).join(", ");
    NetworkPlugin::named(text)
        .ok_or_else(|| format!("{text:?} is not a simulated network plugin; use one of: {known}"))
}

/// Simulator errors have the form `problem: advice`.
fn usage_failure(text: &str) -> Failure {
    match text.rsplit_once("; ").or_else(|| text.split_once(": ")) {
        Some((what, advice)) => Failure::usage(format!("can't {what}"), advice),
        None => Failure::usage(text, "see `windlass sim --help`"),
    }
}

/// Simulated time starts on this Monday morning, so rehearsals with the same seed match to the
/// second.
const EPOCH_SECONDS: i64 = 1_762_156_800;

/// Where simulated time begins, unless it is a real cluster's.
fn epoch() -> DateTime<Utc> {
    DateTime::from_timestamp(EPOCH_SECONDS, 0).unwrap_or_default()
}

/// Parses a factor: `600`, `600x`.
pub fn speed(text: &str) -> Result<f64, String> {
    let factor = text.trim().trim_end_matches(['x', 'X', ' ']);
    factor.parse().map_err(|_| format!("{text:?} is not a factor, as in 600"))
}

/// Refuses speeds at which nothing would happen.
pub fn checked_speed(speed: f64) -> Result<f64, Failure> {
    if speed.is_finite() && speed > 0.0 {
        return Ok(speed);
    }
    Err(Failure::new(
        FailureClass::Usage,
        format!("{speed} is not a valid speed"),
        "write it as in: --speed 600",
    ))
}

/// The simulated cluster's time, as the engine's clock.
#[derive(Clone, Debug)]
pub struct SimulatedTime(pub SimClock);

impl Clock for SimulatedTime {
    fn now(&self) -> Timestamp {
        self.0.now().into()
    }

    fn sleep_until(&self, at: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(self.0.sleep_until(at.to_datetime()))
    }
}

/// Credentials for the simulated cluster's cloud, if any.
pub fn cloud_access(sim: &Sim) -> Option<CloudAccess> {
    let account = sim.openstack()?.account();
    let url = format!("http://openstack.sim{}", account.auth_path);
    let secret = Secret::new(account.application_credential_secret);
    Some(CloudAccess::application(&url, &account.application_credential_id, secret))
}
