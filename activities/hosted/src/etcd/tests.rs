//! The quorum guard, when etcd counts as healthy, and what each refusal suggests.

use serde_json::json;
use windlass_cluster::views::{Pod, StatefulSet};
use windlass_common::testing::{now, view};
use windlass_openshift::preflight::{Check, CheckVerdict};

use super::guard::may_discard;
use super::observe::rollout_waits_for;
use super::replace::{CheckEtcdReplace, MemberRef};
use super::restore::CheckEtcdRestore;
use super::{
    EtcdMember, EtcdPeer, EtcdStatus, KeyHash, MemberObject, MemberReport, OperatorRepair,
};
use crate::testing::{condition, shop};

const GIB: u64 = 1 << 30;

type StatusEdit = fn(&mut EtcdStatus);

fn peer(ordinal: usize) -> EtcdPeer {
    EtcdPeer {
        id: format!("a{ordinal}"),
        url: format!("https://etcd-{ordinal}.etcd-discovery.clusters-shop.svc:2380"),
        learner: false,
    }
}

/// `etcd-0` leads.
fn healthy() -> EtcdStatus {
    let object = MemberObject { uid: "uid".to_owned(), terminating: false };
    let member = |ordinal| EtcdMember {
        name: format!("etcd-{ordinal}"),
        pod: Some(object.clone()),
        claim: Some(object.clone()),
        ready: true,
        volume_bytes: Some(8 * GIB),
        report: Ok(MemberReport {
            id: peer(ordinal).id,
            cluster_id: "c1".to_owned(),
            leader: Some(peer(0).id),
            term: 2,
            revision: 900,
            db_bytes: GIB,
            peers: Some((0..3).map(peer).collect()),
            hash: Some(KeyHash { revision: 900, compacted: -1, value: 7 }),
            ..MemberReport::default()
        }),
        silent_node: None,
        is_unread: false,
        is_unscheduled: false,
    };
    EtcdStatus { members: (0..3).map(member).collect(), replicas: 3, ..EtcdStatus::default() }
}

fn edited(edit: StatusEdit) -> EtcdStatus {
    let mut status = healthy();
    edit(&mut status);
    status
}

fn report(status: &mut EtcdStatus, ordinal: usize) -> &mut MemberReport {
    status.members[ordinal].report.as_mut().unwrap()
}

fn hash(status: &mut EtcdStatus, ordinal: usize) -> &mut KeyHash {
    report(status, ordinal).hash.as_mut().unwrap()
}

fn each(status: &mut EtcdStatus, edit: fn(&mut MemberReport)) {
    let members = status.members.iter_mut();
    members.filter_map(|member| member.report.as_mut().ok()).for_each(edit);
}

fn down(status: &mut EtcdStatus, ordinal: usize) {
    status.members[ordinal].report = Err("timeout".to_owned());
}

fn empty(status: &mut EtcdStatus, ordinal: usize) {
    report(status, ordinal).revision = 1;
    hash(status, ordinal).revision = 1;
}

fn unlist(status: &mut EtcdStatus) {
    down(status, 1);
    each(status, |it| it.peers = Some(vec![peer(0), peer(2)]));
}

/// As after a restore by URL, all ids are equal.
fn split(status: &mut EtcdStatus) {
    each(status, |it| {
        it.id = peer(0).id;
        it.peers = Some(vec![peer(0)]);
    });
}

#[test]
fn a_member_may_be_discarded_if_the_others_have_quorum_and_data() {
    let cases: [(&str, StatusEdit); 8] = [
        ("healthy", |_| {}),
        ("down", |it| down(it, 1)),
        ("not listed", unlist),
        ("empty", |it| empty(it, 1)),
        ("leader", |it| each(it, |it| it.leader = Some(peer(1).id))),
        ("its claim is terminating", |it| {
            it.members[1].claim.as_mut().unwrap().terminating = true;
        }),
        ("the operator gave up", |it| {
            it.repair = OperatorRepair::Failed;
        }),
        ("corrupt", |it| {
            each(it, |it| {
                it.alarms = vec!["memberID:161 alarm:CORRUPT".to_owned()];
            });
        }),
    ];
    for (case, edit) in cases {
        assert_eq!(
            may_discard(&edited(edit), "etcd-1").as_deref(),
            Ok("etcd-0 and etcd-2 follow one leader and have the same data"),
            "{case}"
        );
    }
}

fn assert_refused(cases: &[(&str, StatusEdit)]) {
    for (expected, edit) in cases {
        let objections = may_discard(&edited(*edit), "etcd-1").expect_err(expected);
        assert!(objections.join("; ").contains(expected), "{expected}: {objections:?}");
    }
}

#[test]
fn the_guard_refuses_if_a_survivor_is_in_doubt() {
    assert_refused(&[
        ("etcd-2 does not answer", |it| down(it, 2)),
        ("etcd-2 has no leader", |it| report(it, 2).leader = None),
        ("pod etcd-2 is not ready", |it| it.members[2].ready = false),
        ("pod etcd-0 is being deleted", |it| {
            it.members[0].pod.as_mut().unwrap().terminating = true;
        }),
        ("claim of etcd-0 is being deleted", |it| {
            it.members[0].claim.as_mut().unwrap().terminating = true;
        }),
        ("does not return its member list", |it| {
            report(it, 2).peers = None;
        }),
        ("does not return the hash", |it| report(it, 2).hash = None),
        ("disagree on the leader", |it| report(it, 2).term = 3),
        ("disagree on the leader", |it| {
            report(it, 2).leader = Some(peer(2).id);
        }),
        ("etcd is split", |it| {
            report(it, 2).cluster_id = "c2".to_owned();
        }),
        ("etcd is split", split),
        ("member lists differ", |it| {
            report(it, 2).peers = Some(vec![peer(0), peer(2)]);
        }),
        ("extra entry", |it| {
            each(it, |it| it.peers = Some((0..4).map(peer).collect()));
        }),
        ("etcd-2 is a learner", |it| {
            each(it, |it| it.peers.as_mut().unwrap()[2].learner = true);
        }),
    ]);
}

#[test]
fn the_guard_refuses_if_data_could_be_lost_or_something_else_changes_etcd() {
    assert_refused(&[
        ("different data", |it| hash(it, 2).value = 8),
        ("different data", |it| empty(it, 2)),
        ("can't be compared", |it| hash(it, 2).compacted = 800),
        ("only copy of the data", |it| {
            empty(it, 0);
            empty(it, 2);
        }),
        ("only copy of the data", |it| it.members.truncate(2)),
        ("there is no member etcd-1", |it| it.members.truncate(1)),
        ("NOSPACE", |it| {
            each(it, |it| {
                it.alarms = vec!["memberID:161 alarm:NOSPACE".to_owned()];
            });
        }),
        ("CORRUPT", |it| {
            each(it, |it| {
                it.alarms = vec!["memberID:160 alarm:CORRUPT".to_owned()];
            });
        }),
        ("operator is repairing", |it| {
            it.repair = OperatorRepair::Running;
        }),
        ("rolling out", |it| it.rolling = true),
        ("has 2 replicas", |it| it.replicas = 2),
        ("restoreSnapshotURL", |it| it.restores_from_url = true),
    ]);
}

#[test]
fn the_check_names_the_problem_and_the_workflow_for_it() {
    use CheckVerdict::{Block, NotChecked, Pass, Warn};
    let replace = "hosted-etcd-replace --cluster clusters/shop --member etcd-1";
    let restore = "hosted-etcd-restore --cluster clusters/shop";
    let cases: [(StatusEdit, CheckVerdict, [&str; 2]); 9] = [
        (|_| {}, Pass, ["etcd-0: leader", "etcd-2: follower"]),
        (|it| down(it, 1), Block, ["etcd-1 does not answer", replace]),
        (unlist, Block, ["etcd-1 is missing from the member list", replace]),
        (|it| empty(it, 1), Block, ["etcd-1 at revision 1", replace]),
        (|it| (1..3).for_each(|n| down(it, n)), Block, ["etcd-2 does not", restore]),
        (split, Block, ["separate cluster of one member", restore]),
        (|it| report(it, 0).db_bytes = 5 * GIB, Warn, ["62% of its volume", "defragment"]),
        (|it| report(it, 0).db_bytes = 7 * GIB, Block, ["87% of its volume", "defragment"]),
        (|it| *it = EtcdStatus::default(), NotChecked, ["unmanaged", "its own tools"]),
    ];
    for (edit, verdict, words) in cases {
        let check = edited(edit).check(&shop());
        let text = check.to_string();
        assert_eq!(check.verdict, verdict, "{text}");
        assert!(words.iter().all(|word| text.contains(word)), "{text}");
    }
}

fn alarm(status: &mut EtcdStatus, alarm: &str) {
    for report in status.members.iter_mut().filter_map(|it| it.report.as_mut().ok()) {
        report.alarms.push(alarm.to_owned());
    }
}

fn corrupt(status: &mut EtcdStatus, ordinal: usize) {
    hash(status, ordinal).value += 1 + u32::try_from(ordinal).unwrap();
    alarm(status, &format!("memberID:{} alarm:CORRUPT", 0xa0 + ordinal));
}

fn no_quorum(status: &mut EtcdStatus) {
    (1..3).for_each(|ordinal| down(status, ordinal));
    each(status, |it| (it.leader, it.peers) = (None, None));
}

fn lose_volume(status: &mut EtcdStatus, ordinal: usize) {
    down(status, ordinal);
    status.members[ordinal].claim = None;
}

fn delete_claim(status: &mut EtcdStatus, ordinal: usize) {
    status.members[ordinal].claim.as_mut().unwrap().terminating = true;
}

fn single(status: &mut EtcdStatus) {
    status.members.truncate(1);
    status.replicas = 1;
    each(status, |it| {
        (it.peers, it.hash) = (Some(vec![peer(0)]), None);
    });
}

fn ghost(status: &mut EtcdStatus) {
    each(status, |it| it.peers = Some((0..4).map(peer).collect()));
}

fn replace_check(status: &EtcdStatus, member: &str) -> Check {
    let cluster = shop();
    let name = member.to_owned();
    let member = MemberRef { cluster, name };
    CheckEtcdReplace { member }.judge(status).checks.remove(0)
}

fn restore_check(status: &EtcdStatus, has_file: bool) -> Check {
    let cluster = shop().name;
    let from = has_file.then(|| "FILE".to_owned());
    CheckEtcdRestore { cluster, from }.etcd_check(status, Vec::new())
}

#[test]
fn a_restore_warns_of_a_lost_node_by_the_pods_state_and_not_by_its_message() {
    for (is_unscheduled, message) in [(true, "no node fits"), (false, "is not scheduled")] {
        let mut status = healthy();
        down(&mut status, 1);
        status.members[2].report = Err(message.to_owned());
        status.members[2].is_unscheduled = is_unscheduled;
        let evidence = restore_check(&status, true).evidence.concat();
        let warns = evidence.contains("the node of etcd-2 may be lost");
        assert_eq!(warns, is_unscheduled, "{evidence}");
    }
}

/// The remedy of every check that blocks.
fn refusals(status: &EtcdStatus) -> Vec<String> {
    let mut checks = vec![status.check(&shop())];
    checks.extend(status.names().iter().map(|it| replace_check(status, it)));
    checks.extend([false, true].map(|has_file| restore_check(status, has_file)));
    checks.retain(|check| check.verdict == CheckVerdict::Block);
    checks.into_iter().map(|it| it.remedy.unwrap()).collect()
}

/// Does what a refusal says, until a workflow accepts or etcd is healthy. Returns the steps.
fn follow(mut status: EtcdStatus, remedy: &str) -> String {
    let mut commands = remedy.split('`').skip(1).step_by(2);
    let Some(command) = commands.find(|it| *it != "windlass leftovers") else {
        assert!(remedy.contains("there is no safe command"), "{remedy}");
        return "none".to_owned();
    };
    let accepted = |check: Check| assert_ne!(check.verdict, CheckVerdict::Block, "{check}");
    let words: Vec<&str> = command.split(' ').collect();
    let step = match words[..] {
        ["windlass", _, "hosted-etcd-replace", .., "--member", member] => {
            accepted(replace_check(&status, member));
            return format!("replace {member}");
        }
        ["windlass", _, "hosted-etcd-restore", ..] => {
            let has_file = words.contains(&"--from");
            accepted(restore_check(&status, has_file));
            return if has_file { "restore file" } else { "restore" }.to_owned();
        }
        ["windlass", _, "hosted-backup", .., "--etcd-only"] => {
            assert!(!super::snapshot::sources(&status).is_empty(), "{remedy}");
            return format!("save, {}", follow(status, remedy.split_once("then").unwrap().1));
        }
        [.., "member", "remove", id] => {
            for report in status.members.iter_mut().filter_map(|it| it.report.as_mut().ok()) {
                report.peers.as_mut().unwrap().retain(|peer| peer.id != id);
            }
            "unlist"
        }
        [.., "compaction", "900"] | [.., "alarm", "disarm"] => {
            each(&mut status, |it| it.alarms.clear());
            if words.contains(&"disarm") { "disarm" } else { "defragment" }
        }
        [.., "delete", "pod", "etcd-1"] => {
            status.members[1] = healthy().members.remove(1);
            "new pod"
        }
        [.., "endpoint", "hashkv"] => return "look".to_owned(),
        [.., "statefulset/etcd", _, "-p", r#"'{"spec":{"replicas":3}}'"#] => {
            status.replicas = 3;
            "scale"
        }
        _ => panic!("{command}"),
    };
    match status.check(&shop()).remedy {
        None => step.to_owned(),
        Some(next) => format!("{step}, {}", follow(status, &next)),
    }
}

fn assert_way_out(cases: &[(&[StatusEdit], &str)]) {
    for (index, (edits, expected)) in cases.iter().enumerate() {
        let mut status = healthy();
        for edit in *edits {
            edit(&mut status);
        }
        let refusals = refusals(&status);
        assert!(!refusals.is_empty(), "case {index}");
        for remedy in refusals {
            let way = follow(status.clone(), &remedy);
            assert_eq!(way, *expected, "case {index}: {remedy}");
        }
    }
}

const DOWN: StatusEdit = |it| down(it, 1);
const ROLLING: StatusEdit = |it| it.rolling = true;
const REPAIRING: StatusEdit = |it| it.repair = OperatorRepair::Running;
const FULL: StatusEdit = |it| alarm(it, "memberID:160 alarm:NOSPACE");

#[test]
fn with_a_quorum_each_refusal_names_a_command_that_is_accepted() {
    let learner: StatusEdit = |it| each(it, |it| it.peers.as_mut().unwrap()[1].learner = true);
    let stuck: StatusEdit = |it| it.rollout_waits_for = Some("etcd-1".to_owned());
    assert_way_out(&[
        (&[DOWN], "replace etcd-1"),
        (&[unlist], "replace etcd-1"),
        (&[|it| empty(it, 1)], "replace etcd-1"),
        (&[|it| corrupt(it, 1)], "replace etcd-1"),
        (&[|it| delete_claim(it, 1)], "replace etcd-1"),
        (&[DOWN, ROLLING, stuck], "replace etcd-1"),
        (&[|it| lose_volume(it, 1)], "new pod"),
        (&[ghost], "unlist"),
        (&[ghost, |it| empty(it, 1)], "unlist, replace etcd-1"),
        (&[DOWN, learner], "unlist, replace etcd-1"),
        (&[FULL], "defragment"),
        (&[FULL, DOWN], "defragment, replace etcd-1"),
        (&[|it| alarm(it, "memberID:161 alarm:CORRUPT")], "disarm"),
        (&[|it| corrupt(it, 1), |it| corrupt(it, 2)], "restore file"),
        (&[|it| empty(it, 1), |it| empty(it, 2)], "restore"),
        (&[DOWN, |it| hash(it, 2).value = 8], "restore"),
        (&[DOWN, |it| it.restores_from_url = true], "restore"),
        (&[|it| (0..2).for_each(|n| delete_claim(it, n))], "restore"),
        (&[|it| (0..3).for_each(|n| delete_claim(it, n))], "save, restore file"),
        (&[DOWN, |it| it.replicas = 2], "scale, replace etcd-1"),
        (&[DOWN, ROLLING], "none"),
        (&[DOWN, REPAIRING], "none"),
        (&[DOWN, |it| it.members[2].ready = false], "none"),
        (&[|it| *it = EtcdStatus::default()], "none"),
    ]);
}

#[test]
fn without_a_quorum_or_with_one_member_each_refusal_names_a_restore_that_is_accepted() {
    let expired: StatusEdit = |status| {
        for member in &mut status.members {
            member.report = Err("it fails to load restoreSnapshotURL".to_owned());
        }
    };
    assert_way_out(&[
        (&[no_quorum], "restore"),
        (&[no_quorum, REPAIRING], "restore"),
        (&[no_quorum, ROLLING], "restore"),
        (&[ghost, no_quorum], "restore"),
        (&[no_quorum, |it| down(it, 0)], "restore"),
        (&[split], "restore"),
        (&[no_quorum, |it| (1..3).for_each(|n| lose_volume(it, n))], "restore"),
        (&[|it| (0..3).for_each(|n| lose_volume(it, n))], "restore file"),
        (&[no_quorum, |it| delete_claim(it, 0)], "restore file"),
        (&[expired], "restore file"),
        (&[no_quorum, |it| it.replicas = 0], "scale, restore"),
        (&[no_quorum, |it| it.sharded = true], "none"),
        (&[single], "none"),
        (&[single, FULL], "defragment"),
        (&[single, |it| down(it, 0)], "restore"),
        (&[single, |it| lose_volume(it, 0)], "restore file"),
        (&[single, |it| delete_claim(it, 0)], "save, restore file"),
        (&[single, |it| alarm(it, "memberID:160 alarm:CORRUPT")], "restore file"),
    ]);
}

/// Catches: a webhook that refuses `exec`, or a new output format, leads to a restore.
#[test]
fn an_answer_that_cannot_be_read_leads_to_no_repair() {
    fn unread(status: &mut EtcdStatus, ordinal: usize) {
        down(status, ordinal);
        status.members[ordinal].is_unread = true;
    }
    assert_way_out(&[
        (&[|it| unread(it, 1)], "look"),
        (&[|it| (0..3).for_each(|ordinal| unread(it, ordinal))], "look"),
        (&[|it| report(it, 1).hash = None], "look"),
    ]);
}

#[test]
fn an_alarm_is_stale_only_if_it_is_corrupt_and_all_members_have_the_same_data() {
    const CORRUPT: StatusEdit = |it| alarm(it, "memberID:161 alarm:CORRUPT");
    let cases: [(&[StatusEdit], bool); 8] = [
        (&[CORRUPT], true),
        (&[CORRUPT, |it| it.members[0].ready = false], true),
        (&[CORRUPT, single], true),
        (&[], false),
        (&[CORRUPT, FULL], false),
        (&[CORRUPT, DOWN], false),
        (&[CORRUPT, |it| report(it, 1).hash = None], false),
        (&[|it| corrupt(it, 1)], false),
    ];
    for (index, (edits, expected)) in cases.into_iter().enumerate() {
        let mut status = healthy();
        for edit in edits {
            edit(&mut status);
        }
        assert_eq!(status.has_only_stale_alarm(), expected, "case {index}");
    }
}

#[test]
fn a_rollout_waits_only_for_a_member_that_it_has_reached_and_that_stays_down() {
    let set: StatefulSet = view(json!({"status": {"updateRevision": "new"}}));
    // The revision of each pod, and for how many minutes it has not been ready.
    let cases = [
        ([("old", None), ("new", Some(5)), ("new", None)], Some("etcd-1")),
        ([("old", None), ("new", Some(1)), ("new", None)], None),
        ([("old", Some(9)), ("old", None), ("new", None)], None),
        ([("old", None), ("new", Some(9)), ("old", None)], None),
    ];
    for (members, expected) in cases {
        let pod = |(ordinal, (revision, down)): (usize, (&str, Option<u64>))| -> Pod {
            let ready =
                condition("Ready", down.map_or("True", |_| "False"), "", down.unwrap_or(60));
            let labels = json!({"controller-revision-hash": revision});
            let metadata = json!({"name": format!("etcd-{ordinal}"), "labels": labels});
            view(json!({"metadata": metadata, "status": {"conditions": [ready]}}))
        };
        let pods: Vec<Pod> = members.into_iter().enumerate().map(pod).collect();
        assert_eq!(rollout_waits_for(&set, &pods, now()), expected, "{members:?}");
    }
}

#[test]
fn a_member_that_was_repaired_in_the_meantime_is_not_deleted() {
    let new_volume: StatusEdit = |it| {
        down(it, 1);
        it.members[1].claim.as_mut().unwrap().uid = "new".to_owned();
    };
    let gave_up: StatusEdit = |it| {
        down(it, 1);
        it.repair = OperatorRepair::Failed;
    };
    let cases: [(StatusEdit, StatusEdit, bool); 6] = [
        (DOWN, |_| {}, true),
        (DOWN, new_volume, true),
        (REPAIRING, DOWN, true),
        (REPAIRING, gave_up, false),
        (DOWN, DOWN, false),
        (|_| {}, |_| {}, false),
    ];
    for (index, (before, now, expected)) in cases.into_iter().enumerate() {
        let found = edited(now).has_repaired("etcd-1", &edited(before));
        assert_eq!(found, expected, "case {index}");
    }
}
