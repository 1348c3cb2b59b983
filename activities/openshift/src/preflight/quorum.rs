//! Checks of replicated state: etcd and storage.

use std::collections::BTreeSet;

use windlass_cluster::views::{
    BareMetalHost, CephCluster, Condition, Node, PersistentVolume, Status, View,
};
use windlass_common::condition::health::{Bearing, NextStep, storage_findings};
use windlass_common::release::Minor;
use windlass_common::text::plural::count;

use super::{CheckFindings, CheckOutcome, Facts, OptionalRead, Preflight, named};

/// Losing one of three members leaves two, which is enough; losing one of two does not.
const VOTERS: usize = 3;

/// Every control-plane node is a voting member of etcd (F32).
pub(super) fn etcd(facts: &Facts, _: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let conditions = facts.etcd.seen().map_or_default(|etcd| etcd.status.conditions.as_slice());
    for (kind, good) in [
        ("EtcdMembersAvailable", Status::True),
        ("EtcdMembersDegraded", Status::False),
        ("EtcdMembersProgressing", Status::False),
    ] {
        let wrong = conditions.iter().find(|one| one.kind == kind && one.status != good);
        found.block(wrong.map(describe_etcd_condition));
    }
    let control_plane = facts
        .nodes
        .iter()
        .filter(|node| node.is_control_plane() || node.has_label("node-role.kubernetes.io/arbiter"))
        .count();
    if let Some(members) = facts.etcd_endpoints.seen().map(|map| map.data.len()) {
        let wanted = control_plane.min(VOTERS);
        if members < wanted {
            found.block([format!(
                "etcd has {members} voting members for {control_plane} control-plane nodes: one \
                 reboot loses the quorum"
            )]);
        } else if members == 2 {
            found.warn(["etcd has 2 voting members: one alone has no majority".to_owned()]);
        } else if members % 2 == 0 {
            found.warn([format!(
                "etcd has {members} voting members: an even number tolerates no more failures \
                 than one less"
            )]);
        }
        found.fine(match members {
            1 => "etcd has one member: the API is down while it reboots".to_owned(),
            _ => format!("etcd has {members} voting members"),
        });
    } else if conditions.iter().any(|one| one.kind == "EtcdMembersAvailable") {
        found.fine("all members of etcd are available");
    }
    found.warn(reboots_together(facts, control_plane));
    found.unread("the operator of etcd", &facts.etcd);
    found.unread("the members of etcd", &facts.etcd_endpoints);
    if found.fine.is_empty() && found.unchecked.is_empty() {
        found.unknown(
            "the cluster lists no members of etcd",
            "check them with `oc get etcd cluster -o yaml`",
        );
    }
    let remedy = if found.blocks() {
        "bring every member back first (`oc get etcd cluster -o yaml`)"
    } else {
        "make sure that the control plane is meant to be so (`oc get etcd/cluster mcp/master -o yaml`)"
    };
    found.conclude(remedy)
}

pub(super) fn describe_etcd_condition(condition: &Condition) -> String {
    format!("etcd reports {}={:?}: {}", condition.kind, condition.status, condition.explanation())
}

/// The vendor warns against it: only the guards' PDB then keeps the quorum.
fn reboots_together(facts: &Facts, control_plane: usize) -> Option<String> {
    let pool = facts.pools.iter().find(|pool| pool.name() == "master")?;
    let at_once = pool.at_once(control_plane).min(control_plane);
    (at_once > 1).then(|| {
        format!(
            "pool master updates {at_once} control-plane nodes at once; set its maxUnavailable to 1"
        )
    })
}

/// Reminds the user to take a backup (F33). A cluster only records its own pre-update backups,
/// through 4.14.
pub(super) fn backup(_: &Facts, input: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    if input.backs_up {
        found.fine("the run takes one before each hop and at the end");
    } else {
        found.warn(["no etcd backup is known: the cluster keeps no record of backups".to_owned()]);
    }
    found.conclude(
        "pass --etcd-backup DIR, or take one with cluster-backup.sh and copy it off the cluster",
    )
}

/// From this minor release on, the CSI driver serves all in-tree vSphere volumes.
const VSPHERE_MIGRATED: Minor = Minor::new(4, 14);

fn migrated_volumes(facts: &Facts, plan: &Preflight) -> Option<String> {
    let volumes = facts.all::<PersistentVolume>().iter();
    let in_tree = volumes.filter(|volume| volume.spec.vsphere_volume.is_some());
    let names: Vec<&str> = in_tree.map(View::name).collect();
    let is_before = facts.minor().is_some_and(|here| here < VSPHERE_MIGRATED);
    let is_near = plan.last_hop().next() >= VSPHERE_MIGRATED;
    (is_before && is_near && plan.leaves_minor(facts) && !names.is_empty()).then(|| {
        format!(
            "in-tree vSphere volumes need vSphere 7.0u3L or 8.0u2 before this update: {}",
            named(&names)
        )
    })
}

/// Storage clusters are healthy, and no volume in use is node-local.
pub(super) fn storage(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    for ceph in facts.all::<CephCluster>() {
        let name = format!("{}/{}", ceph.namespace_name(), ceph.name());
        let health = ceph.status.ceph.health.as_str();
        match health {
            "HEALTH_OK" => found.fine(format!("storage cluster {name} is healthy")),
            "HEALTH_WARN" => found.warn([format!("storage cluster {name} reports {health}")]),
            "" => found.warn([format!("storage cluster {name} does not report its health")]),
            _ => {}
        }
    }
    for finding in storage_findings(facts.all::<CephCluster>(), &NextStep::Other) {
        let reason = finding.reason;
        let line = format!("{} {}", reason.subject, reason.what);
        if finding.bearing == Bearing::Asks {
            found.block_on([finding.key], line);
        } else {
            found.hold_on(finding.key, line);
        }
    }
    let local: BTreeSet<&str> = facts
        .all::<PersistentVolume>()
        .iter()
        .filter(|volume| volume.spec.local.is_some())
        .filter_map(|volume| volume.claim())
        .map(|(namespace, _)| namespace)
        .collect();
    let names = local.iter().copied().collect::<Vec<_>>().join(", ");
    found.warn(
        (!local.is_empty())
            .then(|| format!("local volumes, each on one node's disk, are in use in {names}")),
    );
    found.warn(migrated_volumes(facts, plan));
    if found.fine.is_empty() {
        found.fine("no Ceph cluster and no local volume; other storage is not checked");
    }
    found.conclude(
        "let the storage cluster recover first; pods on local volumes are down while their node \
         reboots",
    )
}

/// Platforms whose nodes are reached by a management controller or not at all.
const BARE: [&str; 2] = ["BareMetal", "None"];

/// Nodes that do not come back can be reached without the cluster.
pub(super) fn out_of_band(facts: &Facts, _: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let platform = facts
        .platform
        .seen()
        .map_or_default(|platform| platform.status.platform_status.kind.as_str());
    if BARE.contains(&platform) {
        let reached: BTreeSet<&str> = facts
            .all::<BareMetalHost>()
            .iter()
            .filter(|host| !host.spec.bmc.address.is_empty())
            .map(|host| {
                host.spec.consumer_ref.as_ref().map_or(host.name(), |machine| machine.name.as_str())
            })
            .collect();
        let machine = |node: &Node| {
            let named = node.annotation("machine.openshift.io/machine").unwrap_or_default();
            named
                .rsplit_once('/')
                .map_or_else(|| node.name().to_owned(), |(_, machine)| machine.to_owned())
        };
        let lost: Vec<&str> = facts
            .nodes
            .iter()
            .filter(|node| !reached.contains(machine(node).as_str()))
            .map(View::name)
            .collect();
        if !lost.is_empty() {
            found.warn([format!("no management address (BMC) is known for {}", named(&lost))]);
        }
        found.fine(format!(
            "{}, each with a management address (BMC)",
            count(facts.nodes.len(), "node")
        ));
    } else if !matches!(platform, "" | "External") {
        found.fine(format!("{platform} provides consoles"));
    }
    found.unread("the platform", &facts.platform);
    if found.fine.is_empty() && found.unchecked.is_empty() {
        found
            .unknown("the platform is unknown", "make sure that you can reach the nodes' consoles");
    }
    found.conclude("have the console addresses and logins ready before the window")
}

/// No paging alert is firing, by the cluster's own monitoring and by that of a probes file.
pub(super) fn alerts(facts: &Facts, _: &Preflight) -> CheckOutcome {
    let probed = probed_alerts(facts);
    let is_probed = !matches!(facts.alerts, OptionalRead::Absent);
    match &facts.own_alerts {
        Some(own) if !is_probed || own.verdict > probed.verdict => CheckOutcome {
            verdict: own.verdict,
            evidence: own.evidence.clone(),
            remedy: own.remedy.clone(),
            blocks_on: own.blocks_on.clone(),
            is_unread: false,
        },
        Some(_) | None => probed,
    }
}

fn probed_alerts(facts: &Facts) -> CheckOutcome {
    let mut found = CheckFindings::default();
    match &facts.alerts {
        OptionalRead::Absent => {
            found.unknown(
                "no Prometheus is configured",
                "add the cluster's Prometheus to a probes file (--probes FILE)",
            );
        }
        OptionalRead::Unreadable(_) => found.unread("alerts", &facts.alerts),
        OptionalRead::Seen(Ok(evidence)) => found.fine.extend(evidence.iter().cloned()),
        OptionalRead::Seen(Err(firing)) => found.block([firing.clone()]),
    }
    found.conclude(
        "fix what the alerts name, or put known ones on the allow-list of the probes file",
    )
}
