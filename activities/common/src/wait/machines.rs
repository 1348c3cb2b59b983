//! While a node is down, detects that its machine is being deleted, or that its instance is off.

use std::collections::BTreeSet;
use std::time::Duration;

use windlass_cluster::views::{Conditions as _, Machine, Node, Status, View as _};
use windlass_cluster::{CallError, Cluster, Query, Snapshot};
use windlass_engine::Timestamp;

use crate::condition::recorded::SubjectKind;
use crate::condition::{Concern, Reason, not_ready};

const NAMESPACE: &str = "openshift-machine-api";
/// Names the machine of a node.
const MACHINE: &str = "machine.openshift.io/machine";
/// Metadata poll interval while a node is down.
const PAUSE: Duration = Duration::from_secs(45);
/// Up to this many are fetched by name: a large cluster has hundreds, but few are down at once.
const FEW: usize = 3;

/// Machine state carried between checks.
#[derive(Default)]
pub(super) struct MachineTracker {
    next: Option<Timestamp>,
    off: bool,
    wanted: bool,
    found: Vec<Reason>,
    /// The machines reported in `found`.
    deleted: BTreeSet<String>,
}

impl MachineTracker {
    /// Checks for machines being deleted, if a node is down.
    pub(super) async fn look(&mut self, cluster: &Cluster, snapshot: &Snapshot) -> Vec<Reason> {
        let away = away(snapshot);
        self.wanted = !(self.off || away.is_empty() && self.found.is_empty());
        if !self.wanted || self.next.is_some_and(|next| next > snapshot.now) {
            return self.found.clone();
        }
        self.next = Some(snapshot.now.plus(PAUSE));
        let suspects = away
            .into_iter()
            .filter_map(machine_of)
            .chain(self.deleted.iter().map(String::as_str))
            .collect();
        match read(cluster, &suspects).await {
            Ok(mut machines) => {
                let off = switched_off(&machines, snapshot);
                machines.retain(|machine| machine.metadata.deletion_timestamp.is_some());
                self.found = [deleted(&machines, snapshot), off].concat();
                self.deleted = machines
                    .iter()
                    .map(|machine| machine.name().to_owned())
                    .collect();
            }
            // Clusters without the machine API have nothing that could delete a machine.
            Err(error) if error.is_not_found() => self.off = true,
            Err(error) if error.is_forbidden() => {
                self.off = true;
                let what = format!("cannot be seen, so a deletion would go unnoticed: {error}");
                self.found = vec![Reason::waiting("machines", what).graded(Concern::Odd)];
            }
            // Keep the last result; the next check may succeed.
            Err(_) => {}
        }
        self.found.clone()
    }

    /// Time until the next check, if one is needed.
    pub(super) fn pause(&self, now: Timestamp) -> Option<Duration> {
        self.next
            .filter(|_| self.wanted && !self.off)
            .map(|next| next.since(now))
    }
}

fn away(snapshot: &Snapshot) -> Vec<&Node> {
    let is_away = |node: &&Node| node.says("Ready") != Status::True || node.spec.unschedulable;
    snapshot.restless_nodes().filter(is_away).collect()
}

fn machine_of(node: &Node) -> Option<&str> {
    node.annotation(MACHINE)?
        .strip_prefix(NAMESPACE)?
        .strip_prefix('/')
}

/// Fetches the named machines, or lists all if there are many.
async fn read(cluster: &Cluster, names: &BTreeSet<&str>) -> Result<Vec<Machine>, CallError> {
    let query = |fields| Query {
        namespace: Some(NAMESPACE.to_owned()),
        fields,
        ..Query::default()
    };
    if names.len() > FEW {
        return cluster.list_metadata(&query(None)).await;
    }
    let mut machines = Vec::new();
    for name in names {
        machines.extend(
            cluster
                .list_metadata::<Machine>(&query(Some(format!("metadata.name={name}"))))
                .await?,
        );
    }
    Ok(machines)
}

/// A reboot leaves an instance running. These are the providers' words for one that is not.
const OFF: [&str; 7] = [
    "stopped",
    "terminated",
    "deallocated",
    "shutoff",
    "poweredoff",
    "error",
    "unknown",
];

fn switched_off(machines: &[Machine], snapshot: &Snapshot) -> Vec<Reason> {
    let describe = |node: &Node| {
        let since = not_ready(node)?.since;
        let machine = (machines.iter()).find(|it| Some(it.name()) == machine_of(node))?;
        let state = machine.annotation("machine.openshift.io/instance-state")?;
        let what = format!(
            "has an instance in state {state}, so node {} can't come back; start it at the provider",
            node.name()
        );
        let reason = Reason::waiting(SubjectKind::Machine.named(machine.name()), what).since(since);
        (OFF.contains(&state.to_lowercase().as_str())
            && machine.metadata.deletion_timestamp.is_none())
        .then(|| reason.graded(Concern::Slow))
    };
    away(snapshot).into_iter().filter_map(describe).collect()
}

fn deleted(machines: &[Machine], snapshot: &Snapshot) -> Vec<Reason> {
    let describe = |machine: &Machine| {
        let since =
            windlass_cluster::views::timestamp(machine.metadata.deletion_timestamp.as_ref()?);
        let full_name = format!("{NAMESPACE}/{}", machine.name());
        let node = snapshot
            .nodes
            .values()
            .find(|node| node.annotation(MACHINE) == Some(full_name.as_str()));
        let node = node.map_or_else(
            || "no known node".to_owned(),
            |node| SubjectKind::Node.named(node.name()),
        );
        let what = format!(
            "is being deleted ({node}); the usual cause is a machine health check that is not \
             paused: `oc -n {NAMESPACE} get machinehealthchecks`"
        );
        Some(
            Reason::waiting(SubjectKind::Machine.named(machine.name()), what)
                .since(Some(since))
                .graded(Concern::Broken),
        )
    };
    machines.iter().filter_map(describe).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::testing::fixtures::{at, healthy, node};
    use windlass_cluster::testing::{FakeApiServer, Fault};

    use super::*;

    fn machine(name: &str, deleted: bool) -> Machine {
        let at = deleted.then_some("2026-03-01T11:58:00Z");
        serde_json::from_value(
            json!({"metadata": {"name": name, "namespace": NAMESPACE, "deletionTimestamp": at}}),
        )
        .unwrap()
    }

    fn away() -> Snapshot {
        let mut snapshot = healthy();
        node(&mut snapshot, "worker-0", |node| {
            node.status.conditions[0].status = Status::Unknown;
            node.metadata
                .annotations
                .get_or_insert_default()
                .insert(MACHINE.to_owned(), format!("{NAMESPACE}/m-0"));
        });
        snapshot
    }

    #[tokio::test(start_paused = true)]
    async fn a_machine_that_is_being_deleted_is_named_with_its_node() {
        let server = FakeApiServer::healthy();
        server.put(&machine("m-0", true));
        server.put(&machine("m-1", false));
        let cluster = server.cluster().await;
        let mut machines = MachineTracker::default();
        assert_eq!(machines.look(&cluster, &healthy()).await, []);
        let lines: Vec<String> = machines
            .look(&cluster, &away())
            .await
            .iter()
            .map(ToString::to_string)
            .collect();
        let expect = "!! machine m-0 is being deleted (node worker-0); the usual cause is a \
             machine health check that is not paused: `oc -n openshift-machine-api get \
             machinehealthchecks` (since 2026-03-01 11:58:00Z)";
        assert_eq!(lines, [expect]);
        // No new request before the interval has elapsed.
        let asked = server.requests().len();
        machines.look(&cluster, &away()).await;
        assert_eq!(server.requests().len(), asked);
        machines
            .look(
                &cluster,
                &Snapshot {
                    now: at(1),
                    ..away()
                },
            )
            .await;
        assert_eq!(server.requests().len(), asked + 1);
    }

    /// upstream: machine-instance-state
    #[test]
    fn an_instance_that_is_off_explains_its_node() {
        let describe = |state: &str| {
            let mut machine = machine("m-0", false);
            let key = "machine.openshift.io/instance-state".to_owned();
            machine.metadata.annotations = Some([(key, state.to_owned())].into());
            switched_off(&[machine], &away()).pop().map(|it| it.what)
        };
        assert_eq!(describe("running"), None);
        let off = "has an instance in state poweredOff, so node worker-0 can't come back";
        assert!(describe("poweredOff").unwrap().starts_with(off));
    }

    #[tokio::test(start_paused = true)]
    async fn missing_machine_api_stops_polling_and_forbidden_is_reported() {
        let server = FakeApiServer::healthy();
        let cluster = server.cluster().await;
        let check = async |expect: &[&str]| {
            let mut machines = MachineTracker::default();
            let lines: Vec<String> = machines
                .look(&cluster, &away())
                .await
                .iter()
                .map(ToString::to_string)
                .collect();
            assert_eq!(lines, expect);
            let asked = server.requests().len();
            machines
                .look(
                    &cluster,
                    &Snapshot {
                        now: at(9),
                        ..away()
                    },
                )
                .await;
            assert_eq!(server.requests().len(), asked);
        };
        check(&[]).await;
        server.fail_next(&http::Method::GET, Fault::Code(403));
        check(&[
            "note: machines cannot be seen, so a deletion would go unnoticed: list machines in \
             openshift-machine-api: permission missing: list machines.machine.openshift.io in \
             namespace openshift-machine-api; ask for it, then retry",
        ])
        .await;
    }
}
