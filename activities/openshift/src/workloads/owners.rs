//! What only a pod's owner shows: a pod that was never created, and why a VM is paused.
//!
//! A baseline has no names, so the owner of a workload without pods is found by listing owners. A
//! login with the role of an earlier release may not do that. The comparison then says so, and goes
//! on with the pods alone.

use std::collections::{BTreeMap, BTreeSet};

use windlass_cluster::views::{
    Condition, ReplicaSet, ReplicasMade, ReplicasWanted, ReplicationController, StatefulSet,
    Status, View, VirtualMachineInstance, WorkloadPod,
};
use windlass_cluster::{Cluster, Query};
use windlass_engine::{ActivityError, Timestamp};

use super::pod::{VM, WorkloadName};

pub(super) const IO_ERROR: &str = "PausedIOError";
pub(super) const FAILED_CREATE: &str = "FailedCreate";

#[derive(Default)]
pub(super) struct Owners {
    /// By the ID of its workload, each controller that wants a pod.
    pub(super) controllers: BTreeMap<u32, PodOwner>,
    /// The ID and the node of each VM that an I/O error has paused.
    paused: BTreeSet<(u32, String)>,
    /// How many objects were read.
    pub(super) objects: u32,
    /// What the login may not read, by topic.
    pub(super) warnings: BTreeMap<String, String>,
}

pub(super) struct PodOwner {
    pub(super) name: WorkloadName,
    pub(super) wanted: u32,
    created: u32,
    shortage: Option<Shortage>,
}

/// What a controller says about the pods that it lacks. upstream: replica-failure
#[derive(Clone, Copy)]
enum Shortage {
    Refused(Timestamp),
    /// A quota most often refuses a scale-up, which takes nothing away.
    Quota,
    /// A StatefulSet has no condition for it.
    Unexplained,
}

impl PodOwner {
    /// How many pods it can't create, of those that it had `before`. If that number is not known,
    /// a shortage from before the work `began` counts only once no pod is left.
    pub(super) fn uncreated(&self, before: Option<u32>, began: Timestamp) -> u32 {
        let assumed = match self.shortage {
            None => return 0,
            Some(Shortage::Refused(since)) if since < began => 1,
            Some(Shortage::Quota) => 1,
            Some(Shortage::Refused(_) | Shortage::Unexplained) => self.wanted,
        };
        let expected = self.wanted.min(before.unwrap_or(assumed).max(1));
        expected.saturating_sub(self.created)
    }

    pub(super) fn refused_since(&self) -> Option<Timestamp> {
        match self.shortage? {
            Shortage::Refused(since) => Some(since),
            Shortage::Quota | Shortage::Unexplained => None,
        }
    }

    /// Whether it may only be waiting for another of its pods, as a StatefulSet does.
    pub(super) fn may_wait(&self) -> bool {
        matches!(self.shortage, Some(Shortage::Unexplained))
    }
}

impl Owners {
    pub(super) async fn read_controllers(
        &mut self,
        cluster: &Cluster,
        namespace: Option<&str>,
    ) -> Result<(), ActivityError> {
        const UNSEEN: (&str, &str) = ("unread-owners", "pods that admission refuses");
        self.each(cluster, namespace, UNSEEN, Self::add_replica_set).await?;
        self.each(cluster, namespace, UNSEEN, Self::add_controller).await?;
        self.each(cluster, namespace, UNSEEN, Self::add_stateful_set).await
    }

    pub(super) async fn read_machines(
        &mut self,
        cluster: &Cluster,
        namespace: Option<&str>,
    ) -> Result<(), ActivityError> {
        const UNSEEN: (&str, &str) = ("unread-vms", "VMs that an I/O error pauses");
        self.each(cluster, namespace, UNSEEN, Self::add_machine).await
    }

    /// Whether an I/O error has paused the VM that runs in this pod.
    pub(super) fn has_io_error(&self, id: u32, pod: &WorkloadPod) -> bool {
        let node = pod.spec.node_name.clone().unwrap_or_default();
        self.paused.contains(&(id, node))
    }

    async fn each<K: View>(
        &mut self,
        cluster: &Cluster,
        namespace: Option<&str>,
        (topic, unseen): (&str, &str),
        add: fn(&mut Self, &K),
    ) -> Result<(), ActivityError> {
        let query = Query { namespace: namespace.map(str::to_owned), ..Query::default() };
        let mut take = |one: K| {
            self.objects += 1;
            if one.meta().deletion_timestamp.is_none() {
                add(self, &one);
            }
        };
        let listed = cluster.each(&query, &mut take).await;
        match listed {
            Err(error) if error.is_forbidden() => {
                let text = format!(
                    "{unseen} are not noticed, because this login may not list {}; apply the roles \
                     that `windlass rbac` prints for this workflow",
                    K::RESOURCE.plural
                );
                self.warnings.entry(topic.to_owned()).or_insert(text);
                Ok(())
            }
            Err(error) if !error.is_not_found() => Err(error.into()),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    pub(super) fn add_replica_set(&mut self, set: &ReplicaSet) {
        let name = WorkloadName::of_owner("ReplicaSet", set);
        self.add_replicas(name, &set.spec, &set.status);
    }

    fn add_controller(&mut self, set: &ReplicationController) {
        let name = WorkloadName::of_owner("ReplicationController", set);
        self.add_replicas(name, &set.spec, &set.status);
    }

    fn add_replicas(&mut self, name: WorkloadName, spec: &ReplicasWanted, status: &ReplicasMade) {
        let failure = holding(&status.conditions, "ReplicaFailure", FAILED_CREATE);
        let shortage = failure.map(|it| {
            if it.whole_message().contains("exceeded quota") {
                Shortage::Quota
            } else {
                Shortage::Refused(it.since().unwrap_or_default())
            }
        });
        self.add(name, spec.replicas, status.replicas, shortage);
    }

    pub(super) fn add_stateful_set(&mut self, set: &StatefulSet) {
        let name = WorkloadName::of_stateful_set(set);
        let shortage = Some(Shortage::Unexplained);
        self.add(name, set.spec.replicas, set.status.replicas, shortage);
    }

    fn add(
        &mut self,
        name: WorkloadName,
        wanted: Option<i32>,
        created: i32,
        shortage: Option<Shortage>,
    ) {
        let owner = PodOwner {
            name,
            wanted: wanted.unwrap_or(1).max(0).unsigned_abs(),
            created: created.max(0).unsigned_abs(),
            shortage,
        };
        // Most sets are those of old revisions.
        if owner.wanted > 0 {
            self.controllers.insert(owner.name.id, owner);
        }
    }

    /// upstream: io-error-pauses-vms
    pub(super) fn add_machine(&mut self, machine: &VirtualMachineInstance) {
        if holding(&machine.status.conditions, "Paused", IO_ERROR).is_some() {
            let id = WorkloadName::of_owner(VM, machine).id;
            self.paused.insert((id, machine.status.node_name.clone()));
        }
    }
}

fn holding<'a>(all: &'a [Condition], kind: &str, reason: &str) -> Option<&'a Condition> {
    all.iter().find(|it| it.kind == kind && it.status == Status::True && it.reason == reason)
}
