//! A simulated Kube-OVN cluster for testing single activities outside a run.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use chrono::{TimeZone as _, Utc};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tempfile::TempDir;
use windlass_activities::card::ClusterActivity;
use windlass_activities::ovn_central::kick::KickServer;
use windlass_activities::ovn_central::label::{LabelNode, NodeLabel};
use windlass_activities::ovn_central::{Central, Database, MemberPlacement, OvnNamespace};
use windlass_cluster::{Cluster, NodeName, Settings};
use windlass_engine::{
    ActivityContext, ActivityError, Attempt, Clock, CommandId, FailureKind, RunId, Timestamp,
};
use windlass_sim::ovn_central::real::RealRaft;
use windlass_sim::ovn_central::{KubeOvn, KubeOvnShape};
use windlass_sim::store::ApiError;
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};

use crate::fixture::SimulatedTime;
use crate::raft::until;

/// The cluster and one worker's connection. With modelled Raft, create it on a paused
/// current-thread runtime.
pub struct OvnHarness {
    pub sim: Sim,
    pub cluster: Arc<Cluster>,
    /// The backup directory.
    pub files: TempDir,
    clock: Arc<dyn Clock>,
    progress_log: Arc<Mutex<Vec<String>>>,
}

impl OvnHarness {
    /// Three members and two more nodes. Returns once every server has a leader.
    pub async fn begin(version: &str) -> anyhow::Result<Self> {
        Self::begin_with(version, Scenario::default()).await
    }

    /// Like `begin`, with a fault scenario.
    pub async fn begin_with(version: &str, scenario: Scenario) -> anyhow::Result<Self> {
        let kube_ovn = KubeOvnShape { version: version.to_owned(), ..KubeOvnShape::default() };
        let harness = Self::of(kube_ovn, |shape, clock| Sim::start(shape, scenario, clock)).await?;
        tokio::time::sleep(Duration::from_secs(60)).await;
        Ok(harness)
    }

    /// Like `begin`, with real database servers in real time.
    pub async fn begin_real(raft: Arc<RealRaft>) -> anyhow::Result<Self> {
        let kube_ovn = KubeOvnShape { address_base: raft.address(1), ..KubeOvnShape::default() };
        let harness = Self::of(kube_ovn, |shape, clock| {
            Sim::start_with(shape, Scenario::default(), clock, raft)
        })
        .await?;
        until("both databases to be healthy", async || {
            let central = harness.look().await?;
            let members = central
                .databases
                .iter()
                .map(|raft| raft.voters().filter(|_| raft.is_healthy()).count());
            anyhow::ensure!(members.eq([3, 3]), "{:?}", central.databases);
            Ok(())
        })
        .await?;
        Ok(harness)
    }

    async fn of(
        kube_ovn: KubeOvnShape,
        start: impl FnOnce(ClusterShape, SimClock) -> Result<Sim, ApiError>,
    ) -> anyhow::Result<Self> {
        let shape = ClusterShape { kube_ovn: Some(kube_ovn), ..ClusterShape::default() };
        let shape = shape.with_nodes("3+2").map_err(anyhow::Error::msg)?;
        let epoch = Utc.with_ymd_and_hms(2026, 3, 2, 6, 0, 0).single().unwrap_or_default();
        let sim = start(shape, SimClock::new(epoch, 1.0))?;
        let clock: Arc<dyn Clock> = Arc::new(SimulatedTime(sim.clock().clone()));
        let client = kube::Client::new(sim.service(), "default");
        let cluster =
            Arc::new(Cluster::from_client(client, Settings::simulated(clock.clone())).await?);
        let files = tempfile::tempdir()?;
        cluster.keep_files_in(files.path().to_owned());
        Ok(Self { sim, cluster, files, clock, progress_log: Arc::default() })
    }

    /// The cluster's databases.
    pub fn kube_ovn(&self) -> &KubeOvn {
        self.sim.kube_ovn().expect("the shape is one of Kube-OVN")
    }

    /// Reads the state of ovn-central.
    pub async fn look(&self) -> Result<Central, ActivityError> {
        Central::look(&self.cluster).await
    }

    /// Runs one attempt of an activity as step number `step`.
    pub async fn attempt<A: ClusterActivity>(
        &self,
        step: u32,
        activity: &A,
    ) -> Result<A::Output, ActivityError> {
        let run = RunId::new(Timestamp::from_micros(0), [1; 10]);
        let attempt = Attempt { run, command: CommandId(step), number: 1 };
        let progress_log = self.progress_log.clone();
        let note = move |text: String| {
            progress_log.lock().push(text);
        };
        activity
            .clone()
            .run(ActivityContext::new(
                self.cluster.clone(),
                attempt,
                self.clock.clone(),
                Arc::new(note),
            ))
            .await
    }

    /// Retries an activity until it succeeds, as a worker does after lost replies; returns the
    /// attempt count.
    pub async fn retry<A: ClusterActivity>(
        &self,
        step: u32,
        activity: &A,
    ) -> anyhow::Result<(A::Output, usize)> {
        for tried in 1..10 {
            match self.attempt(step, activity).await {
                Ok(output) => return Ok((output, tried)),
                Err(error) if error.kind == FailureKind::Permanent => return Err(error.into()),
                Err(_) => {}
            }
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
        anyhow::bail!("{} does not succeed", activity.summary())
    }

    /// Removes a node's member from both databases and unlabels the node; its pod stays.
    pub async fn remove_member(&self, node: &NodeName) -> anyhow::Result<()> {
        for (step, database) in (101..).zip(Database::BOTH) {
            let central = self.look().await?;
            let found = central
                .nodes
                .iter()
                .find(|one| one.name == *node)
                .context("a node of ovn-central")?;
            let raft = central.raft(database).context("a database")?;
            let server = raft.at(found.address).context("a member")?;
            let voters = raft.voters().map(|server| server.address).collect();
            let cluster = raft.cluster.context("a cluster")?;
            let id = server.id;
            let short = server.short.clone();
            let kick = KickServer {
                database,
                cluster,
                address: found.address,
                id,
                short,
                voters,
                along: Vec::new(),
                namespace: OvnNamespace::default(),
                placement: MemberPlacement::default(),
            };
            self.attempt(step, &kick).await?;
            tokio::time::sleep(Duration::from_secs(30)).await;
        }
        self.attempt(
            103,
            &LabelNode { node: node.clone(), central: false, label: NodeLabel::default() },
        )
        .await?;
        Ok(())
    }

    /// Progress messages so far.
    pub fn progress_log(&self) -> Vec<String> {
        self.progress_log.lock().clone()
    }

    /// The mutating requests and their bodies, excluding read-only commands.
    pub fn writes(&self) -> Vec<(String, Value)> {
        let records = self.sim.audit().records().into_iter();
        let writes = records
            .filter(|record| record.code < 300 && !record.path.contains("selfsubjectaccessreview"));
        writes
            .map(|record| (format!("{} {}", record.verb, path_of(&record.path)), record.body))
            .collect()
    }

    /// Injects this fault into the nth write from now.
    pub fn fault(&self, nth: usize, effect: &Value) {
        let on = json!({"verbs": ["create", "update", "patch", "delete"]});
        let fault =
            json!({"api": [{"on": on, "when": {"nth": nth, "times": 1}, "effect": effect}]});
        self.sim.faults().add(serde_json::from_value(fault).expect("a fault"));
    }
}

fn path_of(path: &str) -> &str {
    path.split('?').next().unwrap_or_default()
}
