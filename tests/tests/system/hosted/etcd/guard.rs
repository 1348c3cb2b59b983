//! The quorum guard, and when etcd counts as whole.

use windlass_activities::hosted::etcd::{
    EtcdMember, EtcdPeer, EtcdStatus, KeyHash, MemberObject, MemberReport, OperatorRepair,
    may_discard,
};
use windlass_activities::preflight::CheckVerdict;
use windlass_cluster::HostedName;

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
fn whole() -> EtcdStatus {
    let object = MemberObject {
        uid: "uid".to_owned(),
        terminating: false,
    };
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
            hash: Some(KeyHash {
                revision: 900,
                compacted: -1,
                value: 7,
            }),
            ..MemberReport::default()
        }),
    };
    EtcdStatus {
        members: (0..3).map(member).collect(),
        replicas: 3,
        ..EtcdStatus::default()
    }
}

fn edited(edit: StatusEdit) -> EtcdStatus {
    let mut status = whole();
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
    members
        .filter_map(|member| member.report.as_mut().ok())
        .for_each(edit);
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
        assert!(
            objections.join("; ").contains(expected),
            "{expected}: {objections:?}"
        );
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
        (
            unlist,
            Block,
            ["etcd-1 is missing from the member list", replace],
        ),
        (|it| empty(it, 1), Block, ["etcd-1 at revision 1", replace]),
        (
            |it| (1..3).for_each(|n| down(it, n)),
            Block,
            ["etcd-2 does not", restore],
        ),
        (split, Block, ["separate cluster of one member", restore]),
        (
            |it| report(it, 0).db_bytes = 5 * GIB,
            Warn,
            ["62% of its volume", "defragment"],
        ),
        (
            |it| report(it, 0).db_bytes = 7 * GIB,
            Block,
            ["87% of its volume", "defragment"],
        ),
        (
            |it| *it = EtcdStatus::default(),
            NotChecked,
            ["unmanaged", "its own tools"],
        ),
    ];
    for (edit, verdict, words) in cases {
        let check = edited(edit).check(&HostedName::new("clusters", "shop").into());
        let text = check.to_string();
        assert_eq!(check.verdict, verdict, "{text}");
        assert!(words.iter().all(|word| text.contains(word)), "{text}");
    }
}
