//! A cluster of three members and two workers with real database servers. Replaces a member with a
//! worker under write load, and checks the result.

mod data;
mod quorum;
mod together;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;
use serde_json::{Value, json};
use windlass_activities::ovn_central::{RaftStatus, ServerRef};
use windlass_engine::control::Action;
use windlass_engine::journal::Journal;
use windlass_engine::{AttemptHook, OpenCommand};
use windlass_sim::ClusterShape;
use windlass_sim::ovn_central::real::{RealRaft, RealSettings};
use windlass_sim::ovn_central::{Database, Health, KubeOvn, KubeOvnShape};
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::resources::NODES;

use crate::fixture::{RunOutcome, TestCluster};
use crate::raft::{DirectStatus, real_raft, until};
use data::{rows, write};
pub use quorum::watch_quorum;
pub use together::{Case, try_all, try_first};

/// Kubernetes runs accelerated; the databases run in real time.
const SPEED: f64 = 20.0;

/// A hung host stays hung: it has no kubelet to restart its containers.
const PERMANENTLY: Duration = Duration::from_secs(600);

/// Timeout for commands to a hung server; others take tens of milliseconds.
const COMMAND_LIMIT: Duration = Duration::from_secs(3);

/// The node that joins.
pub const JOINING: &str = "worker-0";

pub const REPLACE: &str = "ovn-central-replace";

/// The step that can't run on a dead node.
const DISK: &str = "move-ovn-directory-aside";

/// The state of the leaving member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LeavingMember {
    /// It leads neither database.
    Follower,
    /// It leads only the northbound database.
    NorthboundLeader,
    /// It leads both.
    LeaderOfBoth,
    /// Its servers are frozen; it led both.
    Hanging,
    /// Its node has no power; it led neither.
    DeadFollower,
    /// Its node has no power; it led both.
    DeadLeader,
}

impl LeavingMember {
    /// Whether its node has no power.
    pub fn is_dead(self) -> bool {
        matches!(self, Self::DeadFollower | Self::DeadLeader)
    }
}

/// The cluster and one member replacement.
pub struct RealOvnHarness {
    /// The cluster and the replacement run.
    pub cluster: TestCluster,
    /// The member's node.
    pub node: String,
    leaving: LeavingMember,
    /// The ids of the servers that leave.
    ids: BTreeMap<Database, String>,
    /// Acknowledged writes, by database.
    written: Mutex<BTreeSet<(Database, String)>>,
    _raft: Arc<RealRaft>,
}

impl RealOvnHarness {
    /// A healthy cluster with data in both databases and the leaving member in the given state;
    /// `None` without real servers.
    ///
    /// # Errors
    /// If it does not become healthy.
    pub async fn start(leaving: LeavingMember) -> Result<Option<Self>> {
        Self::start_with(leaving, RealSettings::default().restart_dead).await
    }

    /// Like [`RealOvnHarness::start`], with this delay before kubelets restart a dead server.
    ///
    /// # Errors
    /// Same as `start`.
    pub async fn start_with(
        leaving: LeavingMember,
        restart_dead: Duration,
    ) -> Result<Option<Self>> {
        Self::start_on(KubeOvnShape::default(), leaving, restart_dead).await
    }

    /// As [`RealOvnHarness::start_with`], with Kube-OVN installed this way.
    pub async fn start_on(
        installed: KubeOvnShape,
        leaving: LeavingMember,
        restart_dead: Duration,
    ) -> Result<Option<Self>> {
        let settings = RealSettings {
            restart_unready: PERMANENTLY,
            command_limit: COMMAND_LIMIT,
            restart_dead,
            ..RealSettings::default()
        };
        let Some(raft) = real_raft(settings) else {
            return Ok(None);
        };
        let kube_ovn = KubeOvnShape { address_base: raft.address(1), ..installed };
        let shape = ClusterShape { kube_ovn: Some(kube_ovn), ..ClusterShape::default() };
        let shape = shape.with_nodes("3+2").map_err(anyhow::Error::msg)?;
        let cluster = TestCluster::on_backend(REPLACE, shape, SPEED, DirectStatus::of(&raft));
        let node = String::new();
        let ids = BTreeMap::new();
        let written = Mutex::default();
        let mut real = Self { cluster, node, leaving, ids, written, _raft: raft };
        real.await_healthy().await?;
        for database in Database::BOTH {
            ensure!(
                real.write("control-plane-1", database, "before").await,
                "nothing can be written"
            );
        }
        real.node = real.choose().await?;
        real.ids = real.leaving_ids().await?;
        real.disable().await?;
        Ok(Some(real))
    }

    /// The databases.
    ///
    /// # Panics
    /// Never: the cluster always has them.
    pub fn kube_ovn(&self) -> &KubeOvn {
        self.cluster.sim.kube_ovn().expect("a Kube-OVN cluster")
    }

    /// The members that stay.
    pub fn others(&self) -> Vec<String> {
        self.kube_ovn()
            .central_nodes()
            .into_iter()
            .filter(|other| *other != self.node && other != JOINING)
            .collect()
    }

    /// Picks the leaving member's node, moving leadership as needed.
    async fn choose(&self) -> Result<String> {
        for database in Database::BOTH {
            ensure!(
                self.leads("control-plane-0", database).await?,
                "the first does not lead {database:?}"
            );
        }
        Ok(match self.leaving {
            LeavingMember::Follower | LeavingMember::DeadFollower => "control-plane-2".to_owned(),
            LeavingMember::LeaderOfBoth | LeavingMember::DeadLeader | LeavingMember::Hanging => {
                "control-plane-0".to_owned()
            }
            LeavingMember::NorthboundLeader => {
                self.hand_over("control-plane-0", Database::Northbound).await?
            }
        })
    }

    /// Moves a database's leadership to another member; returns the new leader.
    async fn hand_over(&self, from: &str, database: Database) -> Result<String> {
        let words =
            ["ovn-appctl", "-t", database.control(), "cluster/failure-test", "transfer-leadership"];
        self.kube_ovn().exec(from, &words).await.context("it runs")?;
        self.led_by(&["control-plane-1", "control-plane-2"], database).await
    }

    /// Waits until one of these leads a database, and returns which.
    async fn led_by(&self, nodes: &[&str], database: Database) -> Result<String> {
        until("another to lead", async || {
            let mut leaders = Vec::new();
            for node in nodes {
                leaders.extend(self.leads(node, database).await?.then(|| (*node).to_owned()));
            }
            ensure!(leaders.len() == 1, "{leaders:?} lead {database:?}");
            Ok(leaders.remove(0))
        })
        .await
    }

    /// Hangs the leaving member or kills its node, as configured. Waits until the others have a
    /// leader and Kubernetes has noticed.
    async fn disable(&self) -> Result<()> {
        if self.leaving.is_dead() {
            self.cluster.sim.disturb(WorldFault::NodeOff {
                when: When::default(),
                node: self.node.clone(),
                minutes: None,
            });
        } else if self.leaving == LeavingMember::Hanging {
            self.kube_ovn().suspend(&self.node, true);
        } else {
            return Ok(());
        }
        let others = self.others();
        let others: Vec<&str> = others.iter().map(String::as_str).collect();
        for database in Database::BOTH {
            self.led_by(&others, database).await?;
        }
        if !self.leaving.is_dead() {
            return Ok(());
        }
        until("the node to be unreachable", async || {
            let node =
                self.cluster.sim.store().get(&NODES, None, &self.node).context("the node")?;
            ensure!(!is_ready(&node), "it is ready");
            Ok(())
        })
        .await
    }

    /// Waits until both databases agree on the members in `NODE_IPS` and every pod is ready.
    ///
    /// # Errors
    /// On timeout.
    pub async fn await_healthy(&self) -> Result<()> {
        until("ovn-central to be healthy", async || {
            let violations = self.kube_ovn().violations().await;
            ensure!(violations.is_empty(), "{violations:?}");
            for node in self.kube_ovn().central_nodes() {
                let health = self.kube_ovn().health(&node);
                ensure!(health == Some(Health::Ready), "{node}: {health:?}");
            }
            Ok(())
        })
        .await
    }

    /// A node's address.
    ///
    /// # Errors
    /// If there is no such node.
    pub fn address_of(&self, node: &str) -> Result<String> {
        let node = self.cluster.sim.store().get(&NODES, None, node).context("a node")?;
        Ok(node["status"]["addresses"][0]["address"].as_str().context("an address")?.to_owned())
    }

    /// A member's status for a database.
    ///
    /// # Errors
    /// If it reports none.
    pub async fn status(&self, node: &str, database: Database) -> Result<RaftStatus> {
        let text = self
            .kube_ovn()
            .status(node, database)
            .await
            .with_context(|| format!("{node} does not answer"))?;
        Ok(RaftStatus::parse(&text)?)
    }

    /// Whether a member reports being a database's leader.
    ///
    /// # Errors
    /// If it reports no status.
    pub async fn leads(&self, node: &str, database: Database) -> Result<bool> {
        Ok(self.status(node, database).await?.leader == ServerRef::Oneself)
    }

    /// The ids of the leaving node's servers.
    async fn leaving_ids(&self) -> Result<BTreeMap<Database, String>> {
        let mut ids = BTreeMap::new();
        for database in Database::BOTH {
            ids.insert(database, self.status(&self.node, database).await?.server.to_string());
        }
        Ok(ids)
    }

    /// The input of the run and the gates that are approved from the start.
    pub fn input_and_gates(&self) -> (Value, Vec<String>) {
        (
            json!({"node": self.node, "with": JOINING}),
            vec![format!("kick-{}", self.node), "switch-node-label".to_owned()],
        )
    }

    /// Runs one worker, which starts or resumes the run as far as its journal and hook allow. On a
    /// dead node, skips the disk step once it has failed.
    ///
    /// # Errors
    /// If the worker fails for a reason other than its journal.
    pub async fn drive(
        &self,
        journal: impl Journal + 'static,
        hook: Option<Arc<dyn AttemptHook>>,
    ) -> Result<RunOutcome> {
        let (input, approvals) = self.input_and_gates();
        let first = match self.cluster.state() {
            None => Some(self.cluster.creation(&input, &approvals).await?),
            Some(_) => None,
        };
        let driven = self.cluster.drive(Box::new(journal), first, hook);
        tokio::select! {
            driven = driven => driven?,
            watched = self.watch_the_disk() => watched?,
        }
        // The skip request may have been lost with the worker.
        self.give_up_the_disk().await?;
        Ok(self.cluster.ending())
    }

    async fn watch_the_disk(&self) -> Result<()> {
        loop {
            self.give_up_the_disk().await?;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Skips a dead node's disk step, as an operator would, if it is open and has failed.
    async fn give_up_the_disk(&self) -> Result<()> {
        let Some(state) = self.leaving.is_dead().then(|| self.cluster.state()).flatten() else {
            return Ok(());
        };
        let failed = |open: &OpenCommand| matches!(open, OpenCommand::Activity(one) if one.name == DISK && one.failures > 0);
        if state.open.values().any(failed) {
            let skip = Action::Skip { step: DISK.to_owned() };
            // Refused if the step has already ended.
            let _ = self.cluster.send_with_reason(skip, "the node has no power").await?;
        }
        Ok(())
    }

    /// Drives the run to completion while writing through the remaining members.
    ///
    /// # Errors
    /// If it does not complete, or almost no writes succeed.
    pub async fn exchanged(&self) -> Result<()> {
        let driven = self.drive(self.cluster.journal.reopen(), None);
        let (ending, acknowledged) = self.writing(driven).await;
        ensure!(
            ending? == RunOutcome::Completed,
            "{:?}: {}",
            self.cluster.ending(),
            self.cluster.last_failure()
        );
        ensure!(acknowledged > 4, "almost no writes succeeded in the meantime");
        Ok(())
    }

    /// Runs `doing` while writing to both databases; also returns the number of acknowledged
    /// writes.
    pub async fn writing<T>(&self, doing: impl Future<Output = T>) -> (T, usize) {
        let nodes = self.others();
        let before = self.written().len();
        let write_on = async {
            for number in 0..usize::MAX {
                let node = &nodes[number % nodes.len()];
                let database = Database::BOTH[(number / 2) % 2];
                self.write(node, database, &format!("during-{number}")).await;
                tokio::time::sleep(Duration::from_millis(300)).await;
            }
        };
        let done = tokio::select! {
            done = doing => done,
            () = write_on => unreachable!("the writer never returns"),
        };
        (done, self.written().len() - before)
    }

    fn written(&self) -> BTreeSet<(Database, String)> {
        self.written.lock().clone()
    }

    /// Writes a name through a node. Records it and returns true if acknowledged.
    pub async fn write(&self, node: &str, database: Database, name: &str) -> bool {
        let done = write(self.kube_ovn(), node, database, name).await;
        if done {
            self.written.lock().insert((database, name.to_owned()));
        }
        done
    }

    /// Checks that the run is complete and [the cluster](Self::verify_cluster) is correct.
    ///
    /// # Errors
    /// If a check fails.
    pub async fn verify(&self) -> Result<()> {
        ensure!(
            self.cluster.ending() == RunOutcome::Completed,
            "{:?}: {}",
            self.cluster.ending(),
            self.cluster.last_failure()
        );
        self.verify_cluster().await
    }

    /// Checks that the members are healthy, and the old ids are gone after one kick each. All
    /// earlier writes, and a new one through each member, must be replicated everywhere.
    ///
    /// # Errors
    /// If a check fails.
    pub async fn verify_cluster(&self) -> Result<()> {
        self.await_healthy().await?;
        let kube_ovn = self.kube_ovn();
        let accepted = kube_ovn.accepted_kicks();
        ensure!(accepted.len() == 2 && accepted.values().all(|times| *times == 1), "{accepted:?}");
        let nodes = kube_ovn.central_nodes();
        ensure!(nodes.len() == 3 && nodes.contains(JOINING), "{nodes:?}");
        for (node, database) in
            nodes.iter().flat_map(|node| Database::BOTH.map(|database| (node, database)))
        {
            let status = self.status(node, database).await?;
            // The list has only four digits of an id, which two servers may share.
            let address = format!("[{}]", self.address_of(&self.node)?);
            ensure!(
                status.server.to_string() != self.ids[&database]
                    && status.servers.len() == nodes.len()
                    && status.servers.iter().all(|it| !it.address.contains(&address)),
                "{node} lists the old server {} at {address}: {status:?}",
                self.ids[&database]
            );
            let name = format!("after-{node}");
            ensure!(
                self.write(node, database, &name).await,
                "{node} takes nothing into {database:?} after the run"
            );
        }
        until("all that was written to be everywhere", async || {
            for (node, database) in
                nodes.iter().flat_map(|node| Database::BOTH.map(|database| (node, database)))
            {
                let rows = rows(kube_ovn, node, database).await?;
                for (_, name) in self.written().iter().filter(|(of, _)| *of == database) {
                    ensure!(
                        rows.contains(&format!("{name} ")),
                        "{node} lacks {name} of {database:?}: {rows}"
                    );
                }
            }
            Ok(())
        })
        .await
    }
}

fn is_ready(node: &Value) -> bool {
    let conditions = node["status"]["conditions"].as_array().into_iter().flatten();
    conditions
        .into_iter()
        .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}
