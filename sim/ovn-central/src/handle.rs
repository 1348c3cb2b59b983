//! The Kube-OVN side of a simulated cluster, for tests and faults.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use serde_json::Value;
use windlass_sim_common::containers::{Containers as _, Output};
use windlass_sim_common::scenario::WorldFault;
use windlass_sim_common::seams::OvnCentral;
use windlass_sim_common::store::resources::PODS;
use windlass_sim_common::store::{Removal, Store};
use windlass_sim_common::world::json::{label, name, text};
use windlass_sim_common::world::ovn_central::CENTRAL;
use windlass_sim_common::world::shape::ovn_central::KubeOvnShape;

use crate::containers::{Kick, OvnContainers};
use crate::disks::Disks;
use crate::model::Modelled;
use crate::{Backend, Database, Health};

/// The OVN databases of a simulated cluster.
#[derive(Clone)]
pub struct KubeOvn {
    pub(crate) store: Store,
    pub(crate) shape: Arc<KubeOvnShape>,
    /// The nodes that were members at the start.
    pub(crate) founders: Arc<[String]>,
    pub(crate) backend: Arc<dyn Backend>,
    /// The same backend, if it is a model.
    pub(crate) model: Option<Modelled>,
    pub(crate) disks: Arc<Disks>,
    pub(crate) containers: Arc<OvnContainers>,
}

impl std::fmt::Debug for KubeOvn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("KubeOvn")
    }
}

impl KubeOvn {
    /// The namespace of Kube-OVN's workloads.
    pub fn namespace(&self) -> &str {
        &self.shape.namespace
    }

    /// The ovn-central pod on a node, preferring one that is not terminating.
    pub fn pod(&self, node: &str) -> Option<String> {
        let pods = self.store.list(&PODS);
        let mut here: Vec<_> = pods
            .iter()
            .filter(|p| label(p, "app") == Some(CENTRAL) && text(p, "/spec/nodeName") == node)
            .collect();
        here.sort_by_key(|pod| pod["metadata"]["deletionTimestamp"].is_string());
        here.first().map(|pod| name(pod).to_owned())
    }

    /// The health of a node's ovn-central container.
    pub fn health(&self, node: &str) -> Option<Health> {
        Some(self.backend.health(&self.pod(node)?))
    }

    /// Runs a command in a node's ovn-central container.
    pub async fn exec(&self, node: &str, words: &[&str]) -> Option<Output> {
        let pod = self.store.get(&PODS, Some(self.namespace()), &self.pod(node)?)?;
        self.run(pod, CENTRAL.to_owned(), words.iter().map(|word| (*word).to_owned()).collect())
            .await
    }

    /// Runs a command in a container of a pod.
    pub async fn run(
        &self,
        pod: Arc<Value>,
        container: String,
        words: Vec<String>,
    ) -> Option<Output> {
        self.containers.exec(pod, container, words).await
    }

    /// The cluster status reported by a node's database server.
    pub async fn status(&self, node: &str, database: Database) -> Option<String> {
        let words = ["ovn-appctl", "-t", database.control(), "cluster/status", database.schema()];
        let output = self.exec(node, &words).await.filter(|output| output.code == 0)?;
        String::from_utf8(output.stdout).ok()
    }

    /// Local path of a node's database directory, which may not exist.
    pub fn directory(&self, node: &str) -> Option<PathBuf> {
        self.disks.on_host(node, &self.shape.directory)
    }

    /// Freezes or resumes the pod on a node.
    pub fn suspend(&self, node: &str, suspended: bool) {
        if let Some(pod) = self.pod(node) {
            self.backend.suspend(&pod, suspended);
        }
    }

    /// Crashes one server on a node.
    pub fn crash(&self, node: &str, database: Database) {
        if let Some(pod) = self.pod(node) {
            self.backend.crash(&pod, database);
        }
    }

    /// Force-deletes the pod on a node; its replica set replaces it.
    pub fn kill(&self, node: &str) {
        let removal = Removal { grace_seconds: Some(0), ..Removal::default() };
        if let Some(pod) = self.pod(node)
            && let Err(error) =
                self.store.delete_with(&PODS, Some(self.namespace()), &pod, &removal)
        {
            tracing::debug!(%error, pod, "a pod was already gone");
        }
    }

    /// Partitions or reconnects the pod on a node; commands in it still run. A real server is
    /// frozen instead.
    pub fn cut(&self, node: &str, cut: bool) {
        let Some(pod) = self.pod(node) else { return };
        match &self.model {
            Some(model) => model.cut(&pod, cut),
            None => self.backend.suspend(&pod, cut),
        }
    }

    /// Makes a node's servers stop or resume responding to commands, while they keep running. A
    /// real server is frozen instead.
    pub fn hang(&self, node: &str, hangs: bool) {
        let Some(pod) = self.pod(node) else { return };
        match &self.model {
            Some(model) => {
                for database in Database::BOTH {
                    model.hang(&pod, database, hangs);
                }
            }
            None => self.backend.suspend(&pod, hangs),
        }
    }

    /// Removes a node from both databases and rejoins it with new server ids, as another actor
    /// would. Model only.
    pub fn rejoin(&self, node: &str) {
        if let (Some(pod), Some(model)) = (self.pod(node), &self.model) {
            model.rejoin(&pod);
        }
    }

    /// Closes or opens a node's firewall for Raft, also for its later pods. The client ports stay
    /// open. Model only.
    pub fn close_raft_ports(&self, node: &str, closed: bool) {
        if let Some(model) = &self.model {
            model.close_raft_ports(node, closed);
        }
    }

    /// Leaves a member listed, but joining until its files are moved. Model only.
    pub fn stick_joining(&self, node: &str) {
        if let (Some(pod), Some(model)) = (self.pod(node), &self.model) {
            model.stick_joining(&pod);
        }
    }

    /// The model; `None` with real servers.
    pub fn model(&self) -> Option<&Modelled> {
        self.model.as_ref()
    }

    /// Every attempt to remove a server from a database.
    pub fn kicks(&self) -> Vec<Kick> {
        self.containers.kicks()
    }

    /// Counts of accepted kicks, by database and server name as given.
    pub fn accepted_kicks(&self) -> BTreeMap<(Database, String), usize> {
        let mut accepted = BTreeMap::new();
        for kick in self.kicks().into_iter().filter(|kick| kick.answer.code == 0) {
            *accepted.entry((kick.database, kick.server)).or_default() += 1;
        }
        accepted
    }
}

impl OvnCentral for KubeOvn {
    fn mount(&self, pod: &Value) -> bool {
        self.disks.mount(pod)
    }

    fn disturb(&self, fault: &WorldFault, node: &str, on: bool) {
        if matches!(fault, WorldFault::RaftCut { .. }) {
            self.cut(node, on);
        } else if matches!(fault, WorldFault::RaftHangs { .. }) {
            self.hang(node, on);
        } else if matches!(fault, WorldFault::RaftRejoins { .. }) {
            self.rejoin(node);
        } else {
            for database in Database::BOTH {
                self.crash(node, database);
            }
        }
    }
}
