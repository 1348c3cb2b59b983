//! The objects of a cluster from a dump, served as they are: no controller changes them.

mod alerts;
mod coverage;
mod documents;
mod files;
mod insights;
mod layout;
mod place;
mod read;
mod slim;

pub use files::{DUMP, DUMP_FILES};
pub(crate) use layout::read_layout;
pub use read::DUMP_KEPT_BYTES;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use chrono::{DateTime, Datelike as _, Utc};
use serde_json::Value;
use windlass_input::InputError;

use crate::api::ApiService;
use crate::clock::SimClock;
use crate::rng::Rng;
use crate::store::resources::{
    ALL, CLUSTEROPERATORS, IMAGES_CONFIG, MUTATINGWEBHOOKS, NODES, WEBHOOKS, every,
};
use crate::store::{ResourceType, Store};
use crate::world::json::{name, namespace, text, time};
use crate::world::snapshot::YEARS;
use coverage::DumpCoverage;
use read::{ObjectReader, ReadMode};

const MOST_NAMED: usize = 100;

/// The objects of a cluster, status included.
#[derive(Clone, Debug, Default)]
pub struct FrozenCluster {
    objects: Vec<(&'static ResourceType, Value)>,
    left_out: BTreeMap<String, usize>,
    /// Why each file or object could not be read.
    skipped: Vec<String>,
    coverage: DumpCoverage,
    alerts: Option<Vec<Value>>,
    /// If the dump states it.
    taken: Option<DateTime<Utc>>,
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
        Self { path: path.into(), error: error.into() }
    }

    /// The suggested fix.
    pub fn advice(&self) -> &str {
        &self.error.advice
    }
}

impl FrozenCluster {
    /// Like [`Self::load_dump`], but a single file is taken exactly as it is, or refused.
    pub fn load(path: &Path) -> Result<Self, FrozenError> {
        Self::read(path, ReadMode::Exact)
    }

    /// Reads a must-gather, the output of `oc adm inspect` or `oc get`, or a snapshot: a file, a
    /// directory or an archive. Secrets lose their data, and what can't be read is skipped.
    pub fn load_dump(path: &Path) -> Result<Self, FrozenError> {
        Self::read(path, ReadMode::Dump)
    }

    fn read(path: &Path, mode: ReadMode) -> Result<Self, FrozenError> {
        let read = ObjectReader::read(path, mode).and_then(ObjectReader::finish);
        let mut cluster = read.map_err(|error| FrozenError::new(path, error))?;
        cluster.identify();
        Ok(cluster)
    }

    /// The objects of a resource.
    pub fn of<'a>(&'a self, wanted: &'a ResourceType) -> impl Iterator<Item = &'a Value> {
        let all = self.objects.iter();
        all.filter(move |(resource, _)| resource.same(wanted)).map(|(_, object)| object)
    }

    /// Replaces the objects of a resource, without a change to what the dump [covers](Self::covers).
    pub fn replace(&mut self, resource: &'static ResourceType, objects: Vec<Value>) {
        self.objects.retain(|(other, _)| !other.same(resource));
        self.objects.extend(objects.into_iter().map(|object| (resource, object)));
    }

    /// When the dump says that it was taken, or else the latest time in its objects, or else now.
    pub fn taken(&self) -> DateTime<Utc> {
        let times = self.objects.iter().filter_map(|(_, it)| latest_time(it));
        match self.taken.or_else(|| times.max()) {
            Some(at) if YEARS.contains(&at.year()) => at,
            _ => Utc::now(),
        }
    }

    /// A line for each file and object that could not be read.
    pub fn skipped(&self) -> Vec<String> {
        let named = self.skipped.iter().take(MOST_NAMED);
        let mut lines: Vec<String> = named.map(|it| format!("skipped: {it}")).collect();
        if self.skipped.len() > MOST_NAMED {
            lines.push(format!("skipped: {} more", self.skipped.len() - MOST_NAMED));
        }
        lines
    }

    /// The pending and firing alerts, as Prometheus lists them, if the dump has saved them.
    pub fn alerts(&self) -> Option<&[Value]> {
        self.alerts.as_deref()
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
        let is_usual = |r: &ResourceType| {
            ALL.contains(&r) || r.group == WEBHOOKS.group || r.same(&IMAGES_CONFIG)
        };
        let is_all_usual = self.objects.iter().all(|(resource, _)| is_usual(resource));
        let store = Store::new(clock, 0);
        for (resource, object) in self.objects {
            store.restore(resource, object);
        }
        if !is_all_usual {
            store.serve(every());
        }
        store.serve_also(&[&IMAGES_CONFIG, &MUTATINGWEBHOOKS, &WEBHOOKS]);
        let service = ApiService::new(store);
        if let Some(version) = version {
            service.set_version(&version);
        }
        service
    }

    /// The release of Kubernetes that the control plane runs.
    fn kubernetes(&self) -> Option<String> {
        let operator = self.of(&CLUSTEROPERATORS).find(|object| name(object) == "kube-apiserver");
        let versions = operator
            .and_then(|object| object["status"]["versions"].as_array())
            .into_iter()
            .flatten();
        let operand =
            versions.filter(|v| v["name"] == "kube-apiserver").find_map(|v| v["version"].as_str());
        let kubelet = || {
            self.of(&NODES)
                .map(|node| text(node, "/status/nodeInfo/kubeletVersion"))
                .find(|version| !version.is_empty())
        };
        operand.map(|version| format!("v{version}")).or_else(|| kubelet().map(str::to_owned))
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
            let owners =
                object.pointer_mut("/metadata/ownerReferences").and_then(Value::as_array_mut);
            for owner in owners.into_iter().flatten().filter(|owner| owner["uid"].is_null()) {
                let key =
                    |ns: &str| (text(owner, "/kind").to_owned(), ns.to_owned(), name_of(owner));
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

/// Nodes report every five minutes, so the latest of these times is close to that of the dump.
fn latest_time(object: &Value) -> Option<DateTime<Utc>> {
    let mut latest = time(object, "/metadata/creationTimestamp");
    for condition in object["status"]["conditions"].as_array().into_iter().flatten() {
        for field in ["/lastHeartbeatTime", "/lastTransitionTime"] {
            latest = latest.max(time(condition, field));
        }
    }
    latest
}
