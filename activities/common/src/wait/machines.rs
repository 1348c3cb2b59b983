//! While a node is down, detects that its machine is being deleted, or that its instance is off.

use std::collections::BTreeSet;
use std::time::Duration;

use windlass_cluster::views::{Conditions as _, Machine, Node, Status, View as _, timestamp};
use windlass_cluster::{CallError, Cluster, Query, Snapshot};
use windlass_engine::Timestamp;

use crate::condition::recorded::SubjectKind;
use crate::condition::{Concern, Reason, is_scaled_down, not_ready};

const NAMESPACE: &str = "openshift-machine-api";
/// Names the machine of a node.
const MACHINE: &str = "machine.openshift.io/machine";
/// Metadata poll interval while a node is down.
const PAUSE: Duration = Duration::from_secs(45);
/// Up to this many are fetched by name: a large cluster has hundreds, but few are down at once.
const FEW: usize = 3;
/// A node that outlives its machine's deletion for this long does not drain, or does not stop.
const REMOVAL_LIMIT: Duration = Duration::from_mins(30);

/// Machine state carried between checks.
#[derive(Default)]
pub(super) struct MachineTracker {
    next: Option<Timestamp>,
    off: bool,
    wanted: bool,
    found: Vec<Reason>,
    /// The machines reported in `found`.
    deleted: BTreeSet<String>,
    /// The nodes of those whose removal is routine.
    leaving: BTreeSet<String>,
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
                self.leaving = machines
                    .iter()
                    .filter(|machine| is_routine(machine, snapshot))
                    .filter_map(|machine| Some(node_of(machine, snapshot)?.name().to_owned()))
                    .collect();
                self.deleted = machines.iter().map(|machine| machine.name().to_owned()).collect();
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

    /// No one needs to uncordon or repair a node that is being removed.
    pub(super) fn regrade(&self, reasons: &mut [Reason]) {
        for reason in reasons {
            let node = SubjectKind::Node.name_in(&reason.subject);
            if reason.concern == Concern::Broken && node.is_some_and(|it| self.leaving.contains(it))
            {
                reason.concern = Concern::Odd;
            }
        }
    }

    /// Time until the next check, if one is needed.
    pub(super) fn pause(&self, now: Timestamp) -> Option<Duration> {
        self.next.filter(|_| self.wanted && !self.off).map(|next| next.since(now))
    }
}

fn away(snapshot: &Snapshot) -> Vec<&Node> {
    let is_away = |node: &&Node| node.says("Ready") != Status::True || node.spec.unschedulable;
    snapshot.restless_nodes().filter(is_away).collect()
}

fn machine_of(node: &Node) -> Option<&str> {
    node.annotation(MACHINE)?.strip_prefix(NAMESPACE)?.strip_prefix('/')
}

/// Those of these nodes whose machines are being deleted; none if machines can't be seen.
pub async fn being_deleted<'a>(
    cluster: &Cluster,
    nodes: &[&'a Node],
) -> Result<Vec<&'a Node>, CallError> {
    let names: BTreeSet<&str> = nodes.iter().copied().filter_map(machine_of).collect();
    let mut machines = match read(cluster, &names).await {
        Ok(machines) => machines,
        Err(error) if error.is_not_found() || error.is_forbidden() => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    machines.retain(|machine| deleted_at(machine).is_some());
    let mut found = nodes.to_vec();
    found.retain(|node| machines.iter().any(|it| machine_of(node) == Some(it.name())));
    Ok(found)
}

/// Fetches the named machines, or lists all if there are many.
async fn read(cluster: &Cluster, names: &BTreeSet<&str>) -> Result<Vec<Machine>, CallError> {
    let query =
        |fields| Query { namespace: Some(NAMESPACE.to_owned()), fields, ..Query::default() };
    if names.len() > FEW {
        return cluster.list_metadata(&query(None)).await;
    }
    let mut machines = Vec::new();
    for name in names {
        machines.extend(
            cluster.list_metadata::<Machine>(&query(Some(format!("metadata.name={name}")))).await?,
        );
    }
    Ok(machines)
}

/// A reboot leaves an instance running. These are the providers' words for one that is not.
const OFF: [&str; 7] =
    ["stopped", "terminated", "deallocated", "shutoff", "poweredoff", "error", "unknown"];

fn switched_off(machines: &[Machine], snapshot: &Snapshot) -> Vec<Reason> {
    let describe = |node: &Node| {
        let since = not_ready(node)?.since;
        let machine = machines.iter().find(|it| Some(it.name()) == machine_of(node))?;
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

fn node_of<'a>(machine: &Machine, snapshot: &'a Snapshot) -> Option<&'a Node> {
    let mut nodes = snapshot.nodes.values();
    nodes.find(|node| machine_of(node) == Some(machine.name())).map(AsRef::as_ref)
}

fn deleted_at(machine: &Machine) -> Option<Timestamp> {
    machine.metadata.deletion_timestamp.as_ref().map(timestamp)
}

/// Autoscalers and health checks remove workers all day.
fn is_routine(machine: &Machine, snapshot: &Snapshot) -> bool {
    let is_recent = deleted_at(machine).is_some_and(|at| snapshot.now.since(at) < REMOVAL_LIMIT);
    node_of(machine, snapshot).is_none_or(|node| is_recent && !node.is_control_plane())
}

fn deleted(machines: &[Machine], snapshot: &Snapshot) -> Vec<Reason> {
    let describe = |machine: &Machine| {
        let what = match node_of(machine, snapshot) {
            None => "is being deleted (no known node)".to_owned(),
            Some(node) if is_scaled_down(node) => {
                format!("is being deleted (node {}) by the autoscaler", node.name())
            }
            Some(node) => format!(
                "is being deleted (node {}); the usual cause is a machine health check that is \
                 not paused: `oc -n {NAMESPACE} get machinehealthchecks`",
                node.name()
            ),
        };
        let concern = if is_routine(machine, snapshot) { Concern::Odd } else { Concern::Broken };
        Reason::waiting(SubjectKind::Machine.named(machine.name()), what)
            .since(deleted_at(machine))
            .graded(concern)
    };
    machines.iter().map(describe).collect()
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
        let lines: Vec<String> =
            machines.look(&cluster, &away()).await.iter().map(ToString::to_string).collect();
        let expect = "note: machine m-0 is being deleted (node worker-0); the usual cause is a \
             machine health check that is not paused: `oc -n openshift-machine-api get \
             machinehealthchecks` (since 2026-03-01 11:58:00Z)";
        assert_eq!(lines, [expect]);
        // No new request before the interval has elapsed.
        let asked = server.requests().len();
        machines.look(&cluster, &away()).await;
        assert_eq!(server.requests().len(), asked);
        machines.look(&cluster, &Snapshot { now: at(1), ..away() }).await;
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
            let lines: Vec<String> =
                machines.look(&cluster, &away()).await.iter().map(ToString::to_string).collect();
            assert_eq!(lines, expect);
            let asked = server.requests().len();
            machines.look(&cluster, &Snapshot { now: at(9), ..away() }).await;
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

    #[tokio::test(start_paused = true)]
    async fn only_a_removal_that_hangs_or_takes_a_master_is_a_problem() {
        let server = FakeApiServer::healthy();
        server.put(&machine("m-0", true));
        let cluster = server.cluster().await;
        for (role, minute, expect) in [
            ("worker", 27, Concern::Odd),
            ("worker", 28, Concern::Broken),
            ("master", 0, Concern::Broken),
        ] {
            let mut snapshot = away();
            snapshot.now = at(minute);
            node(&mut snapshot, "worker-0", |node| {
                let label = format!("node-role.kubernetes.io/{role}");
                node.metadata.labels = Some([(label, String::new())].into());
            });
            let mut machines = MachineTracker::default();
            assert_eq!(machines.look(&cluster, &snapshot).await[0].concern, expect);
            let mut lost = ["node worker-0", "node worker-1"]
                .map(|node| Reason::waiting(node, "has not come back").graded(Concern::Broken));
            machines.regrade(&mut lost);
            assert_eq!(lost.map(|it| it.concern), [expect, Concern::Broken]);
        }
    }
}
