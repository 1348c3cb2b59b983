//! The etcd of one control plane: its disks, servers and pods.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use chrono::{DateTime, TimeDelta, Utc};
use parking_lot::Mutex;
use serde_json::Value;
use windlass_sim_common::containers::Output;
use windlass_sim_common::store::resources::{DEPLOYMENTS, NODES};
use windlass_sim_common::store::{ALWAYS_KEPT, ChangeKind, ResourceType, Store};
use windlass_sim_common::world::json::{name, namespace, text};
use windlass_sim_common::world::shape::hosted_etcd::{EtcdShape, EtcdVersion};

use super::backend::{EtcdBackend, EtcdHealth, KeyChange, WAL_DIR};
use super::command::{EtcdCommand, EtcdEndpoint};
use super::disks::{ContainerFiles, EtcdDisks};
use super::objects::{ETCD, client_url, named, version_in};

/// The snapshot behind each URL, and when the URL expires.
pub(super) type SnapshotUrls = Arc<Mutex<BTreeMap<String, (Vec<u8>, DateTime<Utc>)>>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EtcdPodStage {
    Init,
    /// This init container failed, and waits for its restart.
    InitFailed(&'static str),
    Running,
    BackOff,
    /// The pod is terminating, or its node is down.
    Stopped,
}

/// What a kubelet knows about an etcd pod.
#[derive(Debug)]
pub(super) struct EtcdPod {
    pub(super) object: Arc<Value>,
    pub(super) stage: EtcdPodStage,
    /// The next restart, or the next change of readiness.
    pub(super) due: Option<DateTime<Utc>>,
    pub(super) started: DateTime<Utc>,
    pub(super) restarts: u32,
    /// Failures since it was last ready.
    pub(super) failures: u32,
    /// Whether `reset-member` added it to a cluster.
    pub(super) joins: bool,
    pub(super) ready: bool,
    /// The end of the failed container's log.
    pub(super) message: String,
    /// Whether the pod's status is up to date.
    pub(super) reported: bool,
}

/// The progress of the recovery Job.
#[derive(Debug)]
pub(super) struct RecoveryAttempt {
    pub(super) job_uid: String,
    pub(super) due: DateTime<Utc>,
    pub(super) failures: u32,
    /// Until when it waits for the replaced member.
    pub(super) deadline: Option<DateTime<Utc>>,
}

pub(super) struct EtcdPlane {
    pub(super) store: Store,
    pub(super) namespace: String,
    pub(super) shape: EtcdShape,
    pub(super) disks: EtcdDisks,
    pub(super) backend: Box<dyn EtcdBackend>,
    pub(super) urls: SnapshotUrls,
    pub(super) pods: BTreeMap<String, EtcdPod>,
    /// The hosted cluster's objects, and the last of their changes that was seen.
    pub(super) guest: Option<(Store, u64)>,
    /// Whether an API server was running at the last reconcile.
    pub(super) has_writers: bool,
    /// Counts connections, which a Service spreads over its pods.
    pub(super) connections: usize,
    /// Whether the shape's initial state has been set up.
    pub(super) staged: bool,
    /// Whether a member has started since then.
    pub(super) restarted: bool,
    /// When the operator acts on the failing pod that it has seen.
    pub(super) recovery_due: Option<DateTime<Utc>>,
    pub(super) attempt: Option<RecoveryAttempt>,
    pub(super) violations: Vec<String>,
}

/// The delay before a failed container or Job pod starts again.
pub(super) fn back_off(failures: u32, cap_seconds: i64) -> TimeDelta {
    TimeDelta::seconds((5 << failures.min(10)).min(cap_seconds))
}

/// The key under which the API server stores an object.
fn key_of(resource: &ResourceType, object: &Value) -> String {
    let is_custom = resource.group.contains('.') && !resource.group.ends_with(".k8s.io");
    let parts = [
        "/kubernetes.io",
        if is_custom { resource.group } else { "" },
        if *resource == NODES { "minions" } else { resource.plural },
        namespace(object),
        name(object),
    ];
    let parts: Vec<&str> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    parts.join("/")
}

fn stored(resource: &ResourceType, object: &Value) -> KeyChange {
    let version = text(object, "/metadata/resourceVersion");
    (key_of(resource, object), Some(version.to_owned()))
}

/// The standard output of a command that succeeded, or else its error.
pub(super) fn succeeded(output: &Output) -> io::Result<String> {
    if output.code == 0 {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let error = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(error.lines().last().unwrap_or_default()))
}

impl EtcdPlane {
    pub(super) fn new(
        store: Store,
        namespace: &str,
        shape: EtcdShape,
        backend: Box<dyn EtcdBackend>,
        urls: SnapshotUrls,
    ) -> io::Result<Self> {
        Ok(Self {
            disks: EtcdDisks::new(store.clone())?,
            store,
            namespace: namespace.to_owned(),
            shape,
            backend,
            urls,
            pods: BTreeMap::new(),
            guest: None,
            has_writers: false,
            connections: 0,
            staged: false,
            restarted: false,
            recovery_due: None,
            attempt: None,
            violations: vec![],
        })
    }

    pub(super) fn get(&self, resource: &ResourceType, name: &str) -> Option<Arc<Value>> {
        self.store.get(resource, Some(&self.namespace), name)
    }

    pub(super) fn violate(&mut self, what: &str) {
        let violation = format!("etcd in {}: {what}", self.namespace);
        if !self.violations.contains(&violation) {
            self.violations.push(violation);
        }
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.pods.keys().cloned().collect()
    }

    /// The version that overrides that of the images.
    fn forced_version(&self) -> Option<EtcdVersion> {
        self.backend.version().or(self.shape.version)
    }

    pub(super) fn version(&self, member: &str) -> EtcdVersion {
        let pod = self.pods.get(member);
        let own = pod.and_then(|pod| version_in(text(&pod.object, "/spec/containers/0/image")));
        self.forced_version().or(own).unwrap_or(EtcdVersion::V3_5)
    }

    /// The file systems of a container or init container.
    pub(super) fn files(&self, pod: &Value, container: &str) -> io::Result<ContainerFiles> {
        let spec = &pod["spec"];
        let found = named(&spec["containers"], container);
        let found = found.or_else(|| named(&spec["initContainers"], container));
        let found = found.ok_or_else(|| io::Error::other(format!("no container {container}")))?;
        self.disks.container(pod, found, self.forced_version())
    }

    pub(super) fn member_files(&self, member: &str) -> io::Result<ContainerFiles> {
        let pod = self.pods.get(member);
        let pod = pod.ok_or_else(|| io::Error::other(format!("pod {member} has not started")))?;
        self.files(&pod.object, ETCD)
    }

    pub(super) fn volume_root(&self, member: &str) -> io::Result<PathBuf> {
        let volume = self.disks.volume(&self.namespace, &format!("data-{member}"));
        Ok(volume?.root)
    }

    pub(super) fn data_dir(&self, member: &str) -> io::Result<PathBuf> {
        Ok(self.volume_root(member)?.join("data"))
    }

    pub(super) fn is_up(&mut self, member: &str) -> bool {
        !matches!(self.backend.health(member), EtcdHealth::Exited(_))
    }

    /// The members that belong to a quorum.
    pub(super) fn healthy(&mut self) -> Vec<String> {
        let mut names = self.names();
        names.retain(|member| self.backend.health(member) == EtcdHealth::Ready);
        names
    }

    /// Whether the Service `etcd-client` leads to a member with a quorum.
    pub(super) fn serves(&mut self) -> bool {
        self.healthy().iter().any(|member| self.pods[member].ready)
    }

    /// The pod that the next connection to the Service `etcd-client` reaches.
    pub(super) fn through_service(&mut self) -> Option<String> {
        let mut ready = self.names();
        ready.retain(|member| self.pods[member].ready);
        self.connections += 1;
        ready.get(self.connections.checked_rem(ready.len())?).cloned()
    }

    /// Runs `etcdctl` against a member, as a client that has certificates.
    pub(super) fn etcdctl(&mut self, member: &str, words: &[&str]) -> io::Result<String> {
        let parsed = EtcdCommand::parse("etcdctl", words, self.version(member));
        let output = parsed.map(|mut command| {
            command.endpoints = vec![EtcdEndpoint {
                url: client_url(member, &self.namespace),
                member: Some(member.to_owned()),
            }];
            self.backend.run(&command).0
        });
        succeeded(&output.unwrap_or_else(|early| early))
    }

    pub(super) fn etcdctl_json(&mut self, member: &str, words: &[&str]) -> io::Result<Value> {
        let answer = self.etcdctl(member, &[words, &["--write-out=json"]].concat())?;
        Ok(serde_json::from_str(&answer)?)
    }

    /// Writes as an API server would, through any member of a quorum.
    pub(super) fn write(&mut self, changes: Vec<KeyChange>) -> io::Result<()> {
        let healthy = self.healthy();
        self.connections += 1;
        let turn = self.connections.checked_rem(healthy.len());
        let turn = turn.ok_or_else(|| io::Error::other("no member has a quorum"))?;
        self.backend.write(&healthy[turn], changes)
    }

    /// Stores every object of the hosted cluster.
    pub(super) fn load_guest(&mut self) -> io::Result<()> {
        let Some((guest, seen)) = &mut self.guest else {
            return Ok(());
        };
        *seen = guest.revision();
        let mut changes = vec![];
        for resource in guest.resources() {
            changes.extend(guest.list(resource).iter().map(|o| stored(resource, o)));
        }
        self.write(changes)
    }

    /// Stores the hosted cluster's changes since the last call. Call it before anything that reads
    /// the keys or changes the members.
    pub(super) fn follow_guest(&mut self) {
        let Some((guest, seen)) = &mut self.guest else {
            return;
        };
        let newest = guest.revision();
        // Changes that the store no longer keeps are left out.
        let from = (*seen).max(newest.saturating_sub(ALWAYS_KEPT as u64));
        *seen = newest;
        if from == newest || !self.has_writers || !self.staged {
            return;
        }
        let changes = guest.changes_since(from, usize::MAX).unwrap_or_default();
        let changes = changes.iter().map(|change| {
            let (key, value) = stored(&change.resource, &change.object);
            (key, value.filter(|_| change.kind != ChangeKind::Deleted))
        });
        if let Err(error) = self.write(changes.collect()) {
            tracing::debug!(%error, "etcd did not take the hosted cluster's writes");
        }
    }

    /// Whether the API servers are meant to run.
    pub(super) fn is_in_use(&self) -> bool {
        let writers = self.get(&DEPLOYMENTS, "kube-apiserver");
        writers.is_some_and(|deployment| deployment["spec"]["replicas"] != 0)
    }

    /// Crashes a member and damages its write-ahead log. Its database stays readable.
    pub(super) fn corrupt(&mut self, member: &str) -> io::Result<()> {
        self.backend.stop(member)?;
        // A record's length, then bytes that are no record.
        let damage = [&16_u64.to_le_bytes()[..], &[0xff; 56]].concat();
        for file in fs::read_dir(self.data_dir(member)?.join(WAL_DIR))? {
            fs::write(file?.path(), &damage)?;
        }
        Ok(())
    }

    /// Removes a member from the list through another one.
    pub(super) fn remove_member(&mut self, through: &str, member: &str) -> io::Result<bool> {
        let list = self.etcdctl(through, &["member", "list"])?;
        // An added member that has not started is found by its peer URL.
        let row = list.lines().find(|row| row.contains(member));
        let Some(id) = row.and_then(|row| row.split(',').next()) else {
            return Ok(false);
        };
        self.etcdctl(through, &["member", "remove", id])?;
        Ok(true)
    }
}
