//! The objects of a cluster from a file, served as they are: no controller changes them.

mod files;
mod read;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;
use windlass_input::InputError;

use crate::api::ApiService;
use crate::clock::SimClock;
use crate::rng::Rng;
use crate::store::resources::{ALL, CLUSTEROPERATORS, NODES, every};
use crate::store::{ResourceType, Store};
use crate::world::json::{name, namespace, text};

/// The objects of a cluster, status included.
///
/// ```no_run
/// # use windlass_sim::{FrozenCluster, SimClock};
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let cluster = FrozenCluster::load("cluster.yaml".as_ref())?;
/// let api = cluster.serve(SimClock::new(chrono::Utc::now(), 1.0)); // for kube::Client::new or Server::start
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, Default)]
pub struct FrozenCluster {
    objects: Vec<(&'static ResourceType, Value)>,
    left_out: BTreeMap<String, usize>,
}

/// A file whose objects can't be served.
#[derive(Debug, thiserror::Error)]
#[error("{}", error.of_file(path))]
pub struct FrozenError {
    path: PathBuf,
    error: InputError,
}

impl FrozenError {
    fn new(path: &Path, error: impl Into<InputError>) -> Self {
        Self {
            path: path.into(),
            error: error.into(),
        }
    }

    /// The suggested fix.
    pub fn advice(&self) -> &str {
        &self.error.advice
    }
}

impl FrozenCluster {
    /// Reads the output of `oc get … -o yaml` or `windlass snapshot`: documents, lists or a
    /// snapshot, as YAML or JSON. Of a directory, such as a must-gather, it reads all YAML files.
    pub fn load(path: &Path) -> Result<Self, FrozenError> {
        let mut cluster = read::read(path)?;
        cluster.identify();
        Ok(cluster)
    }

    pub fn len(&self) -> usize {
        self.objects.len()
    }

    pub fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    /// Object counts for types in the file that the simulated API server does not support.
    pub fn left_out(&self) -> &BTreeMap<String, usize> {
        &self.left_out
    }

    /// An API server with exactly these objects.
    pub fn serve(self, clock: SimClock) -> ApiService {
        let version = self.kubernetes();
        let is_usual = |r: &ResourceType| ALL.iter().any(|usual| usual.same(r));
        let is_all_usual = self.objects.iter().all(|(resource, _)| is_usual(resource));
        let store = Store::new(clock, 0);
        for (resource, object) in self.objects {
            store.restore(resource, object);
        }
        if !is_all_usual {
            store.serve(every());
        }
        let service = ApiService::new(store);
        if let Some(version) = version {
            service.set_version(&version);
        }
        service
    }

    /// The release of Kubernetes that the control plane runs.
    fn kubernetes(&self) -> Option<String> {
        let of = |wanted: ResourceType| {
            self.objects
                .iter()
                .filter(move |(r, _)| **r == wanted)
                .map(|(_, object)| object)
        };
        let operator = of(CLUSTEROPERATORS).find(|object| name(object) == "kube-apiserver");
        let versions = operator
            .and_then(|object| object["status"]["versions"].as_array())
            .into_iter()
            .flatten();
        let operand = versions
            .filter(|v| v["name"] == "kube-apiserver")
            .find_map(|v| v["version"].as_str());
        let kubelet = || {
            of(NODES)
                .map(|node| text(node, "/status/nodeInfo/kubeletVersion"))
                .find(|version| !version.is_empty())
        };
        operand
            .map(|version| format!("v{version}"))
            .or_else(|| kubelet().map(str::to_owned))
    }

    /// Assigns missing uids and updates owner references; snapshots have no uids.
    fn identify(&mut self) {
        let mut rng = Rng::new(0).fork("frozen");
        let mut uids = BTreeMap::new();
        for (_, object) in &mut self.objects {
            if text(object, "/metadata/uid").is_empty() {
                object["metadata"]["uid"] = rng.uuid().to_string().into();
            }
            let key = (
                text(object, "/kind").to_owned(),
                namespace(object).to_owned(),
                name(object).to_owned(),
            );
            uids.insert(key, object["metadata"]["uid"].clone());
        }
        for (_, object) in &mut self.objects {
            let ns = namespace(object).to_owned();
            let owners = object
                .pointer_mut("/metadata/ownerReferences")
                .and_then(Value::as_array_mut);
            for owner in owners
                .into_iter()
                .flatten()
                .filter(|owner| owner["uid"].is_null())
            {
                let key = |ns: &str| {
                    (
                        text(owner, "/kind").to_owned(),
                        ns.to_owned(),
                        name_of(owner),
                    )
                };
                if let Some(uid) = uids.get(&key(&ns)).or_else(|| uids.get(&key(""))) {
                    owner["uid"] = uid.clone();
                }
            }
        }
    }
}

fn name_of(owner: &Value) -> String {
    text(owner, "/name").to_owned()
}
