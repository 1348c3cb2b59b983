//! Simulated network migration hazards, and how the migration handles each.

use serde_json::{Value, json};
use windlass_sim::ClusterShape;
use windlass_sim::check::CloudBaseline;
use windlass_sim::hazards::{self, NETWORK};
use windlass_sim::shape::NetworkPlugin;
use windlass_tests::{RunOutcome, TestCluster, on_paused_time};

/// The expected outcome.
enum Expected {
    /// Both plan and run report it before the first change.
    Refused(&'static str),
    /// This gate opens with this text before the first change.
    Asks(&'static str, &'static str),
    /// The plan mentions it but is not blocked.
    Told(&'static str),
    /// A gate with this prefix and all these phrases opens mid-run. The run succeeds once approved.
    AsksLate(&'static str, &'static [&'static str]),
    /// A wait reports it, and the run succeeds.
    Passes(&'static str),
    /// A wait reports all these phrases, and the run parks.
    Parks(&'static [&'static str]),
}

use Expected::{Asks, AsksLate, Parks, Passes, Refused, Told};

const TABLE: &[(u8, Expected)] = &[
    (36, Refused("a live migration was requested")),
    (37, AsksLate("retry-prepared", &["the migration to OVN-Kubernetes was withdrawn"])),
    (38, Refused("pool worker is paused: its nodes would not be prepared")),
    (39, Passes("0 of 5 multus pods are updated")),
    (40, Passes("the API server has been unreachable for 3")),
    (41, Passes("pool worker is moving")),
    (42, Asks("delete-host-policies", "bond0-static: it configures bond0")),
    (
        43,
        Parks(&[
            "!! namespace openshift-sdn is being deleted",
            "configmaps. has 1 resource instances",
            "example.com/keep in 1 resource",
        ]),
    ),
    (44, AsksLate("reboot-again", &["worker-0: "])),
    (45, Refused("the internal subnet 100.64.0.0/16 overlaps the service network 100.64.0.0/17")),
    // Catches: the old plugin's objects are checked.
    (
        46,
        AsksLate(
            "egress-differs",
            &[
                "mail no longer has an egress IP; it had 10.0.200.3",
                "mail no longer has an egress firewall; it had: Allow smtp.example.com, Allow \
                 imap.example.com, Deny 0.0.0.0/0",
            ],
        ),
    ),
    (47, AsksLate("retry-delete-", &["ERROR"])),
    (48, Passes("33 operators and 5 nodes are healthy")),
    (49, Told("153 nodes: the vendor asks to be contacted")),
];

/// A cluster with this hazard, and its migration's input.
fn cluster_with_hazard(number: u8) -> (TestCluster, Value) {
    let mut shape = ClusterShape { health_check_minutes: None, ..ClusterShape::default() }
        .with_nodes("3+2")
        .expect("a shape");
    let hazard = hazards::numbered(number).expect("a hazard");
    (hazard.apply)(&mut shape);
    let (workflow, input) = match shape.network {
        NetworkPlugin::Kuryr => ("kuryr-to-ovn", json!({"cloud": "openstack"})),
        NetworkPlugin::Sdn | NetworkPlugin::Ovn => ("sdn-to-ovn", json!({})),
    };
    let scenario = (hazard.scenario)().resolved(&shape).expect("it names what there is");
    let cluster = TestCluster::new(workflow, shape, scenario);
    (cluster, input)
}

async fn deviations(number: u8, comes: &Expected) -> Option<String> {
    let (cluster, input) = cluster_with_hazard(number);
    let plan = cluster.plan(&input).await.expect("a plan");
    if let Told(part) = comes {
        let matching =
            plan.blockers.is_empty() && plan.warnings.iter().any(|line| line.contains(part));
        return (!matching).then(|| {
            format!(
                "F{number}: the plan warns of {:?}, and refuses {:?}",
                plan.warnings, plan.blockers
            )
        });
    }
    let planned = plan.blockers.join("\n");
    let approvals =
        ["etcd-backup", "prepare-nodes", "switch-network", "clean-up-kuryr"].map(str::to_owned);
    cluster.run(&input, &approvals).await;
    if let AsksLate(gate, parts) = comes {
        return asks_late(number, &cluster, gate, parts).await;
    }
    let ending = cluster.ending();
    let output = cluster.progress_log().join("\n");
    let right = match comes {
        Refused(part) => {
            let refused = matches!(&ending, RunOutcome::Failed(error) if error.contains(part));
            refused && planned.contains(part) && cluster.effects().is_empty()
        }
        Asks(gate, part) => {
            ending == RunOutcome::AtGates(vec![(*gate).to_owned()])
                && cluster.gate_text(gate).contains(part)
                && cluster.effects().is_empty()
        }
        Told(_) | AsksLate(..) => false,
        Passes(part) => {
            ending == RunOutcome::Completed && output.contains(part) && rebooted_each_node(&cluster)
        }
        Parks(parts) => {
            matches!(ending, RunOutcome::Parked(_))
                && parts.iter().all(|part| output.contains(part))
        }
    };
    (!right).then(|| {
        format!(
            "F{number}: {ending:?}; the plan: {planned}; last failure: {}",
            cluster.last_failure()
        )
    })
}

/// Whether each host got one reboot request and no Kuryr cloud resources remain.
fn rebooted_each_node(cluster: &TestCluster) -> bool {
    let nodes = cluster.sim.reboot_counts().len();
    let matching = cluster.effects().iter().filter(|effect| effect.contains("/exec?")).count();
    matching == nodes
        && cluster
            .sim
            .openstack()
            .is_none_or(|cloud| CloudBaseline::left_of_kuryr(cloud).is_empty())
}

async fn asks_late(
    number: u8,
    cluster: &TestCluster,
    beginning: &str,
    parts: &[&str],
) -> Option<String> {
    let RunOutcome::AtGates(gates) = cluster.ending() else {
        return Some(format!(
            "F{number}: no gate is open: {:?}; last failure: {}",
            cluster.ending(),
            cluster.last_failure()
        ));
    };
    let [gate] = gates.as_slice() else {
        return Some(format!("F{number}: several gates are open: {gates:?}"));
    };
    let question = cluster.gate_text(gate);
    if !gate.starts_with(beginning) || !parts.iter().all(|part| question.contains(part)) {
        return Some(format!("F{number}: at {gate} a person reads: {question}"));
    }
    cluster.approve(gate).await.expect("the worker runs");
    (cluster.ending() != RunOutcome::Completed)
        .then(|| format!("F{number}, approved: {:?}; {}", cluster.ending(), cluster.last_failure()))
}

/// Catches: only a namespace's own finalizers are reported.
#[test]
fn each_hazard_is_refused_gated_or_reported() {
    let shown: Vec<u8> = NETWORK.iter().map(|hazard| hazard.number).collect();
    assert_eq!(shown, TABLE.iter().map(|(number, _)| *number).collect::<Vec<_>>());
    let mut all = Vec::new();
    for (number, comes) in TABLE {
        on_paused_time(async { all.extend(deviations(*number, comes).await) });
    }
    assert!(all.is_empty(), "{}", all.join("\n"));
}
