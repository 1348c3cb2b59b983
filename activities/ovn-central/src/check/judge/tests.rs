use serde_json::json;
use windlass_openshift::preflight::CheckFindings;
use windlass_openshift::preflight::table::{RECONCILERS, WEBHOOKS};
use windlass_openshift::recheck::RecheckFindings;

use super::*;
use crate::check::made::{self, ChangeMade};
use crate::fixtures::{MemberFixture, address, answers, pod};
use crate::observe::version_of;
use crate::raft::PodReport;
use crate::recheck::CentralChecks;
use crate::{CentralNode, CentralPod, OvnNamespace};

const HEALTHY: [MemberFixture; 3] =
    [MemberFixture::Leading, MemberFixture::Following, MemberFixture::Following];

/// Three members and the non-member `node-4`, with both databases in the same state.
fn observation(states: &[MemberFixture]) -> CentralObservation {
    observation_with(states, &[], &PodReport::NotServed)
}

/// The same, but the pods of these members give this report, whatever their servers do.
fn observation_with(
    states: &[MemberFixture],
    members: &[usize],
    report: &PodReport,
) -> CentralObservation {
    let raft = |database: Database| {
        let mut answers = answers(states);
        for member in members {
            answers[member - 1].report = report.clone();
        }
        for answer in &mut answers {
            if let PodReport::Status(status, _) = &mut answer.report {
                database.schema().clone_into(&mut status.database);
            }
        }
        Raft::of_cluster(database, None, &answers)
    };
    let members = u8::try_from(states.len()).unwrap();
    let name = |member: u8| NodeName::new(format!("node-{member}"));
    let central = Central {
        version: version_of("kube-ovn:v1.13.2"),
        image: "kube-ovn:v1.13.2".to_owned(),
        replicas: u32::from(members),
        node_ips: (1..=members).map(address).collect(),
        nodes: (1..=members)
            .map(|member| CentralNode {
                name: name(member),
                address: address(member),
                labelled: true,
                ready: true,
            })
            .collect(),
        pods: (1..=members)
            .map(|member| CentralPod {
                name: pod(member),
                uid: format!("uid-{member}"),
                node: Some(name(member)),
                address: Some(address(member)),
                ready: true,
                runs: true,
            })
            .collect(),
        databases: Database::BOTH.map(raft).to_vec(),
    };
    let deployment =
        json!({"spec": {"template": {"spec": {"nodeSelector": {"kube-ovn/role": "master"}}}}});
    let namespace = OvnNamespace::default();
    let deployment = serde_json::from_value(deployment).unwrap();
    CentralObservation {
        central,
        namespace,
        deployment,
        nodes: (1..=members + 1).map(|member| node(member, member <= members)).collect(),
    }
}

fn judge(check: &CheckCentral, look: &CentralObservation) -> CentralReport {
    assess(check, look, &DatabaseDirectory::default())
}

fn node(member: u8, labelled: bool) -> Node {
    let labels = if labelled { json!({"kube-ovn/role": "master"}) } else { json!({}) };
    serde_json::from_value(json!({
        "metadata": {"name": format!("node-{member}"), "labels": labels},
        "status": {
            "conditions": [{"type": "Ready", "status": "True"}],
            "addresses": [{"type": "InternalIP", "address": address(member).to_string()}],
        },
    }))
    .unwrap()
}

fn remove(node: &str) -> CheckCentral {
    CheckCentral { remove: Some(node.into()), add: None, add_first: false }
}

fn replace(node: &str, with: &str) -> CheckCentral {
    CheckCentral { remove: Some(node.into()), add: Some(with.into()), add_first: false }
}

fn add(node: &str) -> CheckCentral {
    CheckCentral { remove: None, add: Some(node.into()), add_first: false }
}

fn lines(lines: &[String], parts: &[&str]) {
    assert_eq!(lines.len(), parts.len(), "{lines:#?}");
    for (line, part) in lines.iter().zip(parts) {
        assert!(line.contains(part), "{line:?} does not say {part:?}");
    }
}

#[test]
fn healthy_cluster_may_be_changed() {
    let report = judge(&remove("node-3"), &observation(&HEALTHY));
    lines(&report.blockers, &[]);
    let outage = |database: &str| {
        format!(
            "2 members of the {database} database will be left: each time one of them restarts, \
             nothing can"
        )
    };
    lines(&report.warnings, &[&outage("northbound"), &outage("southbound")]);
    let leaving = report.leaving.unwrap();
    assert_eq!(
        (leaving.address, leaving.pod.map(|pod| pod.name)),
        (address(3), Some("ovn-central-3".to_owned()))
    );
    assert_eq!(
        leaving.servers.iter().map(|server| (server.database, server.leads)).collect::<Vec<_>>(),
        [(Database::Northbound, false), (Database::Southbound, false)]
    );

    let report = judge(&replace("node-1", "node-4"), &observation(&HEALTHY));
    lines(&report.blockers, &[]);
    assert_eq!(report.joining, Some(address(4)));
    let first = "172.18.0.3 is the first in NODE_IPS";
    assert!(report.warnings.iter().any(|line| line.starts_with(first)), "{:?}", report.warnings);
    let leads = "172.18.0.3 leads the southbound database: once it is removed, nothing can be \
         written until a new leader is elected, up to 10000 ms";
    assert!(report.warnings.iter().any(|line| line == leads), "{:?}", report.warnings);

    let report = judge(&replace("node-3", "node-3"), &observation(&HEALTHY));
    lines(&report.blockers, &[]);
    assert_eq!(report.joining, Some(address(3)));
}

#[test]
fn adding_a_member_is_allowed_with_warnings() {
    let report = judge(&add("node-4"), &observation(&HEALTHY));
    lines(&report.blockers, &[]);
    lines(&report.warnings, &["4 members, an even number, survive no more failures than 3"]);
    let report = judge(
        &CheckCentral { add_first: true, ..replace("node-3", "node-4") },
        &observation(&HEALTHY),
    );
    lines(&report.blockers, &[]);
    assert!(
        report.warnings.iter().any(|line| line.contains("not the order that the vendor documents")),
        "{:?}",
        report.warnings
    );
}

fn assert_blockers(check: &CheckCentral, observed: &CentralObservation, parts: &[&str]) {
    lines(&judge(check, observed).blockers, parts);
}

#[test]
fn dead_member_may_be_removed_if_the_others_are_healthy() {
    for dead in
        [MemberFixture::Silent, MemberFixture::Cut, MemberFixture::Seeking, MemberFixture::Foreign]
    {
        let report = judge(
            &replace("node-3", "node-4"),
            &observation(&[MemberFixture::Leading, MemberFixture::Following, dead]),
        );
        lines(&report.blockers, &[]);
        assert!(report.leaving.is_some());
    }
    let report = judge(
        &remove("node-3"),
        &observation(&[MemberFixture::Leading, MemberFixture::Following, MemberFixture::Silent]),
    );
    let by = "172.18.0.5 (3333) in the northbound database does not answer: pod ovn-central-3: no \
         answer within 10 s; it is removed by its raft address tcp:[172.18.0.5]:6643";
    assert!(report.warnings.iter().any(|line| line == by), "{:?}", report.warnings);
    assert_eq!(report.leaving.unwrap().servers[0].id, None);
}

/// Catches: any one check is omitted.
#[test]
fn everything_that_forbids_a_change_is_named() {
    let edited = |edit: &dyn Fn(&mut CentralObservation)| {
        let mut look = observation(&HEALTHY);
        edit(&mut look);
        look
    };
    let healthy = observation(&HEALTHY);
    let sets = "the lists of members do not match";
    let remove_3 = remove("node-3");
    assert_blockers(
        &remove("node-4"),
        &healthy,
        &["node-4 (172.18.0.6) is not a member of the northbound and southbound databases:\n  \
             NODE_IPS"],
    );
    assert_blockers(&remove("node-9"), &healthy, &["node node-9 does not exist:\n  NODE_IPS"]);
    assert_blockers(
        &remove("172.18.0.5"),
        &healthy,
        &["172.18.0.5 is the address of node node-3: use the node's name (--node node-3)"],
    );
    assert_blockers(
        &remove("172.18.0.9"),
        &healthy,
        &["172.18.0.9 is not a member of the northbound and southbound databases:\n  NODE_IPS"],
    );
    let only_one = edited(&|look| {
        look.central.databases[1] =
            observation(&[MemberFixture::Leading, MemberFixture::Following])
                .central
                .databases
                .remove(1);
    });
    assert_blockers(&replace("node-2", "node-2"), &only_one, &[sets]);
    // The repair of a removal that stopped halfway.
    let report = judge(&remove_3, &only_one);
    lines(&report.blockers, &[]);
    assert_eq!(report.leaving.unwrap().servers.len(), 1);
}

#[test]
fn mismatched_members_or_unsafe_version_forbid_a_change() {
    let edited = |edit: &dyn Fn(&mut CentralObservation)| {
        let mut look = observation(&HEALTHY);
        edit(&mut look);
        look
    };
    let remove_3 = remove("node-3");
    let unlabelled = edited(&|look| look.central.nodes[1].labelled = false);
    assert_blockers(
        &remove_3,
        &unlabelled,
        &["the lists of members do not match; fix that first:
  NODE_IPS            172.18.0.3  172.18.0.4  172.18.0.5
  labelled nodes      172.18.0.3  -           172.18.0.5
  northbound servers  172.18.0.3  172.18.0.4  172.18.0.5
  southbound servers  172.18.0.3  172.18.0.4  172.18.0.5"],
    );
    assert_blockers(
        &remove("node-2"),
        &edited(&|look| look.central.node_ips.truncate(2)),
        &[
            "NODE_IPS            172.18.0.3  172.18.0.4  -\n  labelled",
            "3 replicas but 2 addresses",
        ],
    );
    assert_blockers(
        &remove_3,
        &edited(&|look| look.central.replicas = 2),
        &["2 replicas but 3 addresses"],
    );
    let scaled_down = edited(&|look| {
        look.central.replicas = 0;
        look.central.node_ips.truncate(2);
    });
    let first = judge(&remove_3, &scaled_down).blockers.remove(0);
    assert!(first.contains("0 replicas"), "{first}");
    assert_blockers(
        &remove_3,
        &edited(&|look| look.central.version = version_of("x:v1.16.1")),
        &["Kube-OVN 1.16.1 deletes the databases"],
    );
    let nameless = edited(&|look| look.central.version = None);
    assert_blockers(&remove_3, &nameless, &[]);
    assert_blockers(
        &CheckCentral { add_first: true, ..replace("node-3", "node-4") },
        &nameless,
        &["only allowed with a known version"],
    );
}

#[test]
fn risk_to_quorum_forbids_a_change() {
    let remove_3 = remove("node-3");
    let add_4 = add("node-4");
    let short = |state: MemberFixture| {
        observation(&[MemberFixture::Leading, state, MemberFixture::Following])
    };
    for state in [MemberFixture::Silent, MemberFixture::Lagging(5000)] {
        let parts = [
            "not safe to remove 172.18.0.5 (northbound",
            "not safe to remove 172.18.0.5 (southbound",
        ];
        assert_blockers(&remove_3, &short(state), &parts);
        assert_blockers(&replace("node-3", "node-4"), &short(state), &parts);
    }
    let only =
        ["it is the only member", "it is the only member", "--node node-1 --with NODE --add-first"];
    assert_blockers(&remove("node-1"), &observation(&[MemberFixture::Leading]), &only);
    let restart = [
        "not safe to restart the members one after the other (northbound",
        "one after the other (southbound",
    ];
    assert_blockers(&add_4, &short(MemberFixture::Silent), &restart);
    assert_blockers(
        &CheckCentral { add_first: true, ..replace("node-2", "node-4") },
        &short(MemberFixture::Silent),
        &restart,
    );
    // The guard allows removing one of five, but with another dead, the rest could not be
    // restarted.
    let five = [
        MemberFixture::Leading,
        MemberFixture::Following,
        MemberFixture::Following,
        MemberFixture::Following,
        MemberFixture::Silent,
    ];
    assert_blockers(
        &remove("node-4"),
        &observation(&five),
        &["not safe to remove 172.18.0.6", "not safe to remove 172.18.0.6"],
    );
}

#[test]
fn joining_node_must_be_eligible_and_new() {
    let check = |edit: &dyn Fn(&mut Node), part: &str| {
        let mut look = observation(&HEALTHY);
        edit(look.nodes.last_mut().unwrap());
        lines(&judge(&replace("node-3", "node-4"), &look).blockers, &[part]);
    };
    check(
        &|node| node.status.conditions[0].status = Status::False,
        "node node-4, which should join, is not ready: no reason given",
    );
    check(
        &|node| node.status.conditions[0].status = Status::Unknown,
        "node node-4 is silent, so it can't join",
    );
    check(
        &|node| node.status.conditions.clear(),
        "node node-4, which should join, is not ready: its kubelet reports nothing",
    );
    check(&|node| node.status.addresses.clear(), "node node-4, which should join, has no address");
    check(
        &|node| node.status.addresses[0].address = "fd00::4".to_owned(),
        "has fd00::4, which is not of the same IP family as 172.18.0.3",
    );
    let labels = |node: &mut Node| {
        node.metadata.labels = Some([("kube-ovn/role".to_owned(), "master".to_owned())].into());
    };
    check(&labels, "node-4, which should join, already has the label kube-ovn/role=master");
    lines(
        &judge(&add("node-9"), &observation(&HEALTHY)).blockers,
        &["node node-9, which should join, does not exist"],
    );
    lines(
        &judge(&replace("node-3", "node-2"), &observation(&HEALTHY)).blockers,
        &[
            "node-2 (172.18.0.4), which should join, is already a member in the northbound \
             database, 172.18.0.4 (2222) follows: remove it first",
            "is already a member in the southbound database",
            "node-2 (172.18.0.4), which should join, is already in NODE_IPS \
             (172.18.0.3,172.18.0.4,172.18.0.5)",
            "node-2, which should join, already has the label kube-ovn/role=master",
        ],
    );
}

/// Write outages are reported in advance.
#[test]
fn warns_about_write_outages() {
    let two = [MemberFixture::Leading, MemberFixture::Following];
    let report = judge(&add("node-3"), &observation(&two));
    lines(&report.blockers, &[]);
    let outage = |database: &str| {
        format!(
            "the {database} database has 2 members: each time a member restarts, nothing can \
             be written to it"
        )
    };
    lines(&report.warnings, &[&outage("northbound"), &outage("southbound")]);
    let report = judge(&remove("node-2"), &observation(&two));
    lines(&report.blockers, &[]);
    assert!(
        report.warnings.iter().any(|line| line.starts_with("only one member of the northbound database will be left")),
        "{:?}",
        report.warnings
    );
}

/// A member without a node is identified by address, and mismatches about it are ignored.
#[test]
fn member_without_a_node_is_removed_by_address() {
    let mut look =
        observation(&[MemberFixture::Leading, MemberFixture::Following, MemberFixture::Silent]);
    look.nodes.retain(|node| node.name() != "node-3");
    look.central.nodes.retain(|node| node.name.as_str() != "node-3");
    let help = "172.18.0.5 has no node any more; `windlass start ovn-central-remove --node \
         172.18.0.5` removes it";
    let report = super::judge(&remove("node-3"), &look, &DatabaseDirectory::default());
    let refusals = ["do not match", "node node-3 does not exist", help];
    lines(&report.blockers, &refusals);
    for node_ips in [3, 2] {
        look.central.node_ips.truncate(node_ips);
        look.central.replicas = u32::try_from(node_ips).unwrap();
        let report = judge(&remove("172.18.0.5"), &look);
        lines(&report.blockers, &[]);
        let leaving = report.leaving.unwrap();
        assert!(leaving.gone && leaving.address == address(3), "{leaving:?}");
        assert_eq!(leaving.pod.map(|pod| pod.name), Some("ovn-central-3".to_owned()));
        assert_eq!(leaving.servers.len(), 2);
        assert!(
            report
                .warnings
                .iter()
                .any(|line| line.starts_with("no node has the address 172.18.0.5")),
            "{:?}",
            report.warnings
        );
    }
    look.central.databases.truncate(1);
    let report = judge(&remove("172.18.0.5"), &look);
    assert!(report.leaving.is_none() && !report.blockers.is_empty());
}

#[test]
fn a_member_that_is_leaving_is_waited_for_and_a_foreign_one_rejoins() {
    let advice = |state: MemberFixture| {
        let look = observation(&[MemberFixture::Leading, MemberFixture::Following, state]);
        let report = super::judge(&add("node-4"), &look, &DatabaseDirectory::default());
        report.blockers.last().cloned().unwrap()
    };
    assert!(advice(MemberFixture::Leaving).contains("a change is in progress; wait"));
    for state in [MemberFixture::Foreign, MemberFixture::Lagging(5000)] {
        assert!(advice(state).contains("replace --node node-3 --with node-3`"));
    }
}

/// upstream: central-full-disk
#[test]
fn a_full_disk_blocks_unless_its_member_leaves() {
    let mut look = observation(&HEALTHY);
    for node in &mut look.nodes[1..] {
        let full = json!({"type": "DiskPressure", "status": "True"});
        node.status.conditions.push(serde_json::from_value(full).unwrap());
    }
    let report = judge(&replace("node-3", "node-4"), &look);
    lines(&report.blockers, &["node-2 has disk pressure", "node-4 has disk pressure"]);
    assert!(!report.is_firmly_blocked());
    assert!(!report.warnings.concat().contains("disk pressure"));
}

#[test]
fn a_server_that_keeps_leaving_is_restarted_only_if_it_can_be_spared() {
    use MemberFixture::{Following as F, Lagging, Leading as L, Leaving};
    let advice =
        |states: &[MemberFixture]| repair::advice(&observation(states), |_| false).unwrap();
    let restart = "`kubectl delete pod -n kube-system ovn-central-3`";
    assert!(advice(&[L, F, Leaving]).contains(restart));
    assert!(!advice(&[L, Lagging(500), Leaving]).contains(restart));
}

#[test]
fn a_member_that_joins_first_counts_at_the_kick() {
    for (members, left) in
        [(1, &["only one member"; 2][..]), (2, &["2 members"; 2][..]), (3, &[][..])]
    {
        let check =
            CheckCentral { add_first: true, ..replace("node-1", &format!("node-{}", members + 1)) };
        let mut report = judge(&check, &observation(&HEALTHY[..members]));
        lines(&report.blockers, &[]);
        report.warnings.retain(|line| line.contains("will be left"));
        lines(&report.warnings, left);
    }
}

#[test]
fn a_change_that_was_made_already_is_recognized_only_with_healthy_members() {
    let half = ChangeMade::Removal(Some(NodeName::new("node-4")));
    let cases = [
        (replace("node-4", "node-3"), Some(ChangeMade::Whole)),
        (add("node-3"), Some(ChangeMade::Whole)),
        (replace("172.18.0.9", "node-4"), Some(half)),
        (replace("node-3", "node-4"), None),
        (replace("node-3", "node-3"), None),
        (replace("node-9", "node-3"), None),
        (add("node-4"), None),
    ];
    for (check, expected) in cases {
        let mut look = observation(&HEALTHY);
        assert_eq!(made::find(&check, &look), expected, "{check:?}");
        look.central.node_ips.remove(0);
        assert_eq!(made::find(&check, &look), None, "{check:?}");
    }
}

/// The obstacles of a run that has started with healthy members.
fn rechecked(change: &CheckCentral, now: &CentralObservation) -> RecheckFindings {
    let start = judge(change, &observation(&HEALTHY));
    let mut found = RecheckFindings::default();
    CentralChecks::new(change.clone(), &start, true).add_report(&mut found, &judge(change, now));
    found
}

fn with_full_disk(index: usize) -> CentralObservation {
    let mut now = observation(&HEALTHY);
    let full = serde_json::from_value(json!({"type": "DiskPressure", "status": "True"}));
    now.nodes[index].status.conditions.push(full.unwrap());
    now
}

#[test]
fn each_blocking_check_stops_the_first_change() {
    use MemberFixture::{Following, Leading, Silent};
    let change = replace("node-3", "node-4");
    let add_first = CheckCentral { add_first: true, ..change.clone() };
    let dead = observation(&[Leading, Silent, Following]);
    let mut untagged = observation(&HEALTHY);
    untagged.central.version = None;
    let denied = RecheckFindings::of_lacking("s", Some(&[crate::rbac::DELETE_POD]));
    let mut rows = vec![
        ("ovn-central", true, rechecked(&change, &dead)),
        ("disk-pressure", false, rechecked(&change, &with_full_disk(3))),
        ("unknown-version", false, rechecked(&add_first, &untagged)),
        ("access", true, denied),
    ];
    for row in [RECONCILERS, WEBHOOKS] {
        let mut blocked = CheckFindings::default();
        blocked.block(["it interferes".to_owned()]);
        let mut found = RecheckFindings::default();
        found.add_checks("s", &[row.judge(blocked, "stop it")]);
        rows.push((row.id, false, found));
    }
    for (id, is_firm, found) in &rows {
        let stops: Vec<_> = found.obstacles.iter().map(|it| (it.key.clone(), it.is_firm)).collect();
        // A silent member is a finding for each database.
        assert_eq!(stops.len(), 1 + usize::from(*id == "ovn-central"), "{found:?}");
        for (key, firm) in &stops {
            assert_eq!((key.check.as_str(), firm), (*id, is_firm));
        }
        // `--accept-check` accepts this key.
        assert!(*is_firm || stops[0].0.object.is_empty(), "{id}");
    }
    let family = crate::check::CENTRAL_CHECKS;
    assert!(family.shares.is_empty());
    for id in family.others {
        assert!(rows.iter().any(|row| row.0 == *id), "no row raises {id}");
    }
}

#[test]
fn no_run_waits_for_a_new_leader_the_leaving_member_or_changed_members() {
    use MemberFixture::{Following, Leading, Silent};
    for now in [
        observation(&HEALTHY),
        observation(&[Following, Leading, Following]),
        observation(&[Leading, Following, Silent]),
        with_full_disk(2),
        observation(&[Leading, Following]),
    ] {
        let found = rechecked(&replace("node-3", "node-4"), &now);
        assert_eq!(found, RecheckFindings::default());
    }
}

#[test]
fn a_database_whose_state_is_unknown_gets_no_destructive_advice() {
    let unreadable = PodReport::Unreadable("line 12 is not understood".to_owned());
    let nothing = PodReport::Nothing("no answer within 10 s".to_owned());
    let cannot_read = "windlass can't read the answer of pod";
    let stop = "node node-1 is silent: repair its kubelet, or stop the leader's container";
    for (size, members, report, expect) in [
        (1, &[1][..], &unreadable, cannot_read),
        (3, &[1], &unreadable, cannot_read),
        (3, &[3], &unreadable, cannot_read),
        (3, &[1], &nothing, stop),
        // The other member has no quorum without the leader.
        (2, &[1], &nothing, "repair its kubelet; then plan again"),
        (3, &[2, 3], &nothing, "a majority follows 172.18.0.3"),
        (3, &[1, 2, 3], &nothing, "no server answers although pod"),
    ] {
        let mut look = observation_with(&HEALTHY[..size], members, report);
        if *report == nothing && members == [1] {
            look.nodes[0].status.conditions[0].status = Status::Unknown;
        }
        let joining = format!("node-{}", size + 1);
        let report = super::judge(&add(&joining), &look, &DatabaseDirectory::default());
        let text = report.blockers.join("\n");
        assert!(report.blockers.last().unwrap().contains(expect), "{text}");
        for harmful in ["there is no leader", "Restoring a backup", "windlass start"] {
            assert!(!text.contains(harmful), "{text}");
        }
    }
}

#[test]
fn a_silent_node_blocks_only_if_its_member_stays() {
    for (silent, blockers, warning) in [
        (3, &[][..], "its databases will stay in"),
        (4, &[], "does not wait for the clients' pods"),
        (2, &["node-2 is silent, so the pod"], "2 members"),
    ] {
        let mut look = observation(&HEALTHY);
        look.nodes[silent - 1].status.conditions[0].status = Status::Unknown;
        let report = judge(&remove("node-3"), &look);
        lines(&report.blockers, blockers);
        assert!(report.warnings.concat().contains(warning), "{report:?}");
    }
}

/// upstream: paused-deployment
#[test]
fn a_paused_rollout_blocks_before_the_kicks() {
    let mut look = observation(&HEALTHY);
    let paused =
        json!([{"type": "Progressing", "status": "Unknown", "reason": "DeploymentPaused"}]);
    look.deployment.status.conditions = serde_json::from_value(paused).unwrap();
    let report = judge(&remove("node-3"), &look);
    lines(&report.blockers, &["`kubectl rollout resume -n "]);
}
