use std::time::Duration;

use super::*;
use crate::fixtures::{
    CLUSTER, MemberFixture, OTHER, address, answers, edit, id, pod, raft_address,
};
use crate::status::{ChangePhase, PendingMemberChange};

const HEALTHY: [MemberFixture; 3] =
    [MemberFixture::Leading, MemberFixture::Following, MemberFixture::Following];

/// Modifies a healthy three-member cluster and returns its problems, one per line.
fn diagnose(change: impl FnOnce(&mut Vec<StatusResponse>)) -> (Raft, Vec<String>) {
    let mut answers = answers(&HEALTHY);
    change(&mut answers);
    let raft = Raft::of(Database::Northbound, &answers);
    let lines = raft.troubles.iter().map(ToString::to_string).collect();
    (raft, lines)
}

fn silent(answers: &mut [StatusResponse], member: u8) {
    answers[usize::from(member) - 1].report =
        PodReport::Nothing("no answer within 10 s".to_owned());
}

#[test]
fn healthy_raft_has_no_problems() {
    let (raft, troubles) = diagnose(|_| {});
    assert_eq!(troubles, [""; 0]);
    assert!(raft.is_healthy());
    assert_eq!(
        (raft.cluster, raft.term, raft.leader, raft.election_timer_ms),
        (Some(CLUSTER), 5, Some(address(1)), 5000)
    );
    assert_eq!(
        raft.describe(),
        "cluster af0d3812-a907-40a2-b06c-26573f91e464, term 5: 172.18.0.3 (1111) leads, \
         172.18.0.4 (2222) follows, 172.18.0.5 (3333) follows"
    );
    let third = raft.at(address(3)).unwrap();
    assert_eq!((third.id, third.behind, third.pod.clone()), (Some(id(3)), Some(0), Some(pod(3))));
}

/// Catches: any one check is omitted.
#[test]
fn reports_every_kind_of_raft_problem() {
    let check = |change: &dyn Fn(&mut Vec<StatusResponse>), expect: &[&str]| {
        let (raft, troubles) = diagnose(|answers| change(answers));
        assert_eq!(troubles, expect);
        assert!(!raft.is_healthy());
    };
    let of = |member: u8, change: &'static dyn Fn(&mut RaftStatus)| {
        move |answers: &mut Vec<StatusResponse>| edit(answers, member, change)
    };
    check(
        &|answers| silent(answers, 3),
        &["172.18.0.5 (3333) does not answer: pod ovn-central-3: no answer within 10 s"],
    );
    check(
        &|answers| drop(answers.pop()),
        &["172.18.0.5 (3333) does not answer: no pod of ovn-central is at tcp:[172.18.0.5]:6643"],
    );
    check(
        &|answers| answers[2].report = PodReport::NotServed,
        &["172.18.0.5 (3333) does not answer: pod ovn-central-3: it does not serve the \
             database: it was removed, or can't read its file"],
    );
    check(
        &of(3, &|s| s.membership = Membership::Failed),
        &["172.18.0.5 (3333) reports that it has failed"],
    );
    check(
        &of(3, &|s| s.membership = Membership::Leaving),
        &["172.18.0.5 (3333) is asking to leave"],
    );
    check(
        &of(3, &|s| s.leader = ServerRef::Unknown),
        &["172.18.0.5 (3333) is looking for a leader"],
    );
    check(&of(3, &|s| s.term = 4), &["172.18.0.5 (3333) follows 1111, in term 4"]);
    check(
        &of(3, &|s| s.term = 6),
        &["172.18.0.5 is in term 6, the leader in 5", "172.18.0.5 (3333) follows 1111, in term 6"],
    );
    check(
        &of(3, &|s| {
            (s.role, s.leader) = (Role::Leader, ServerRef::Oneself);
        }),
        &[
            "172.18.0.5 claims to lead in term 5, but only 1 of 3 members follow it",
            "172.18.0.5 (3333) claims to lead in term 5",
        ],
    );
}

fn assert_problems(change: &dyn Fn(&mut Vec<StatusResponse>), expect: &[&str]) {
    assert_eq!(diagnose(|answers| change(answers)).1, expect);
}

#[test]
fn reports_contact_and_replication_problems() {
    let of = |member: u8, change: &'static dyn Fn(&mut RaftStatus)| {
        move |answers: &mut Vec<StatusResponse>| edit(answers, member, change)
    };
    assert_problems(
        &of(1, &|s| {
            s.servers[2].heard_ago = Some(Duration::from_millis(5001));
        }),
        &["172.18.0.5 (3333) was last heard by the leader 5001 ms ago"],
    );
    assert_problems(
        &of(1, &|s| s.servers[2].heard_ago = None),
        &["172.18.0.5 (3333) was never heard by the leader"],
    );
    assert_problems(
        &of(3, &|s| {
            s.servers[0].heard_ago = Some(Duration::from_millis(5001));
        }),
        &["172.18.0.5 (3333) last heard the leader 5001 ms ago"],
    );
    assert_problems(
        &of(1, &|s| s.servers[2].indexes = Some((9000, 8999))),
        &["172.18.0.5 (3333) is 1001 entries behind the leader"],
    );
    assert_problems(
        &of(1, &|s| (s.not_committed, s.not_applied) = (1, 2)),
        &["the leader has 1 entries that a majority does not have yet, and 2 that are not applied"],
    );
    assert_problems(
        &of(3, &|s| s.not_applied = 101),
        &["172.18.0.5 has 101 entries that are not in its database yet"],
    );
    assert_problems(
        &of(3, &|s| s.connections.retain(|link| link.server != "2222")),
        &["172.18.0.5 (3333) has no connection to 172.18.0.4 (2222)"],
    );
    assert_problems(
        &of(3, &|s| {
            s.connections.iter_mut().for_each(|link| link.up = link.server != "1111");
        }),
        &["172.18.0.5 (3333) has no connection to 172.18.0.3 (1111)"],
    );
    assert_problems(
        &of(1, &|s| s.servers[2].phase = Some(ChangePhase::Removing)),
        &["3333 at tcp:[172.18.0.5]:6643 is being removed (says 172.18.0.3)"],
    );
    assert_problems(
        &of(1, &|s| s.election_timer_next = Some(Duration::from_secs(9))),
        &["the election timer is being changed to 9000 ms (says 172.18.0.3)"],
    );
}

#[test]
fn reports_inconsistent_storage_and_copied_directories() {
    assert_problems(
        &|answers| {
            let PodReport::Status(_, storage) = &mut answers[2].report else {
                panic!("it says nothing")
            };
            "status: inconsistent".clone_into(storage);
        },
        &["the storage of 172.18.0.5 reports problems: \"status: inconsistent\""],
    );
    assert_problems(
        &|answers| answers[2].address = Some(address(7)),
        &["pod ovn-central-3 is on the node with 172.18.0.9, and its server has 172.18.0.5: a \
             copied directory?"],
    );
}

#[test]
fn joining_or_leaving_server_is_a_pending_change() {
    let adding = PendingMemberChange {
        server: "4444".to_owned(),
        address: raft_address(4),
        phase: ChangePhase::CatchUp,
    };
    let (raft, troubles) = diagnose(|answers| {
        edit(answers, 1, |status| status.changes.push(adding));
        let mut joiner = crate::fixtures::answers(&[
            MemberFixture::Silent,
            MemberFixture::Silent,
            MemberFixture::Silent,
            MemberFixture::Following,
        ])
        .remove(3);
        if let PodReport::Status(status, _) = &mut joiner.report {
            status.membership = Membership::Joining { remotes: vec![raft_address(1)] };
            status.servers.clear();
        }
        answers.push(joiner);
    });
    let expect = [
        "4444 at tcp:[172.18.0.6]:6643 is receiving the log (says 172.18.0.3)",
        "172.18.0.6 (4444) is not a member and is asking to join",
    ];
    assert_eq!(troubles, expect);
    assert_eq!((raft.voters().count(), raft.at(address(4)).unwrap().votes), (3, false));
}

/// Catches: any reported ID is accepted; foreign servers are not listed.
#[test]
fn distinguishes_a_foreign_cluster_from_the_expected_one() {
    let of = |states: &[MemberFixture], known: Option<Uuid>| {
        Raft::of_cluster(Database::Northbound, known, &answers(states))
    };
    let foreign =
        of(&[MemberFixture::Leading, MemberFixture::Following, MemberFixture::Foreign], None);
    assert_eq!((foreign.cluster, foreign.leader), (Some(CLUSTER), Some(address(1))));
    let text = "pod ovn-central-3 at 172.18.0.5 belongs to another cluster, \
         bbbb3812-a907-40a2-b06c-26573f91e464: it created its own";
    assert_eq!(
        foreign.troubles[0],
        RaftProblem {
            kind: RaftProblemKind::Foreign,
            concerns: vec![address(3)],
            text: text.to_owned()
        }
    );
    // A tie: only a known cluster ID can resolve it.
    let even = of(&[MemberFixture::Leading, MemberFixture::Foreign], None);
    assert_eq!((even.cluster, even.leader, even.voters().count()), (None, None, 0));
    assert_eq!(
        of(&[MemberFixture::Leading, MemberFixture::Foreign], Some(CLUSTER)).voters().count(),
        2
    );
    assert_eq!(
        of(&[MemberFixture::Foreign, MemberFixture::Foreign], Some(CLUSTER)).voters().count(),
        0
    );
    assert_eq!(of(&[MemberFixture::Foreign, MemberFixture::Foreign], None).cluster, Some(OTHER));
}

/// Catches: claiming leadership suffices.
#[test]
fn leader_needs_a_majority() {
    let leader = |states: &[MemberFixture]| crate::fixtures::raft(states).leader;
    assert_eq!(
        leader(&[MemberFixture::Leading, MemberFixture::Following, MemberFixture::Silent]),
        Some(address(1))
    );
    assert_eq!(
        leader(&[MemberFixture::Leading, MemberFixture::Silent, MemberFixture::Silent]),
        None
    );
    assert_eq!(leader(&[MemberFixture::Leading, MemberFixture::Silent]), None);
    assert_eq!(
        leader(&[MemberFixture::Leading, MemberFixture::Seeking, MemberFixture::Seeking]),
        None
    );
    assert_eq!(
        leader(&[MemberFixture::Following, MemberFixture::Following, MemberFixture::Following]),
        None
    );
    assert_eq!(leader(&[MemberFixture::Leading]), Some(address(1)));
}

#[test]
fn reports_server_with_a_different_member_list() {
    let (raft, troubles) =
        diagnose(|answers| edit(answers, 3, |status| drop(status.servers.remove(1))));
    let all = "1111 at tcp:[172.18.0.3]:6643, 2222 at tcp:[172.18.0.4]:6643, 3333 at \
         tcp:[172.18.0.5]:6643";
    let two = "1111 at tcp:[172.18.0.3]:6643, 3333 at tcp:[172.18.0.5]:6643";
    assert_eq!(troubles, [format!("172.18.0.3 lists {all}; 172.18.0.5 lists {two}")]);
    assert!(
        raft.troubles[0].kind == RaftProblemKind::Disagree
            && raft.troubles[0].is_only_about(&[address(3)])
    );
}

/// A host with an emptied directory returns under a new ID, so it is not the listed member.
/// Catches: members are matched by address alone.
#[test]
fn a_server_is_known_by_address_and_id() {
    let (raft, troubles) = diagnose(|answers| edit(answers, 3, |status| status.server = id(9)));
    let listed = raft.voters().find(|server| server.address == address(3)).unwrap();
    assert_eq!((listed.id, listed.short.as_str()), (None, "3333"));
    assert_eq!(
        troubles[0],
        format!(
            "172.18.0.5 (3333) does not answer: pod ovn-central-3 answers at its address as \
             another server, {}",
            id(9)
        )
    );
}

#[test]
fn merges_captures_from_real_servers() {
    let answer = |pod: &str, text: &str| {
        let status = RaftStatus::parse(text).unwrap();
        let address = address_of(&status.address);
        StatusResponse {
            pod: pod.to_owned(),
            address,
            runs: true,
            report: PodReport::Status(Box::new(status), "status: ok\n".to_owned()),
        }
    };
    let diagnose = |texts: &[&str]| {
        let answers: Vec<StatusResponse> =
            texts.iter().enumerate().map(|(at, text)| answer(&format!("pod-{at}"), text)).collect();
        let raft = Raft::of(Database::Northbound, &answers);
        let troubles: Vec<String> = raft.troubles.iter().map(ToString::to_string).collect();
        (raft.describe(), troubles)
    };
    let id = "cluster af0d3812-a907-40a2-b06c-26573f91e464";
    let (words, troubles) = diagnose(&[
        include_str!("../captures/leader.txt"),
        include_str!("../captures/follower.txt"),
    ]);
    let third =
        "127.0.0.13 (2b78) does not answer: no pod of ovn-central is at tcp:127.0.0.13:6643";
    let silent = "127.0.0.13 (2b78) does not answer";
    assert_eq!(
        words,
        format!("{id}, term 1: 127.0.0.11 (e222) leads, 127.0.0.12 (aa4b) follows, {silent}")
    );
    assert_eq!(troubles, [third]);
    let (words, troubles) = diagnose(&[include_str!("../captures/leader-lost-quorum.txt")]);
    let lost = "127.0.0.11 (e222) reports that it has lost its connection to the cluster";
    let other =
        "127.0.0.12 (aa4b) does not answer: no pod of ovn-central is at tcp:127.0.0.12:6643";
    assert_eq!(words, format!("{id}, term 3: {lost}, 127.0.0.12 (aa4b) does not answer"));
    let removing = "aa4b at tcp:127.0.0.12:6643 is being removed (says 127.0.0.11)";
    assert_eq!(troubles, ["there is no leader (127.0.0.11 in term 3)", removing, lost, other]);
}

#[test]
fn raft_addresses_are_read() {
    let check = |text: &str, expect: Option<&str>| {
        assert_eq!(address_of(text).map(|at| at.to_string()).as_deref(), expect, "{text}");
    };
    check("tcp:[172.18.0.5]:6643", Some("172.18.0.5"));
    check("tcp:127.0.0.11:6643", Some("127.0.0.11"));
    check("ssl:[fd00::5]:6644", Some("fd00::5"));
    check("tcp:node-a:6643", None);
    check("tcp:172.18.0.5", None);
    check("172.18.0.5", None);
}

/// Only one member answers in each case, with the status of a real server.
#[test]
fn a_leader_is_confirmed_only_by_the_answers_of_a_majority() {
    let founder = Some(IpAddr::from([127, 0, 0, 11]));
    for (name, leader, unconfirmed) in [
        ("founder-alone", founder, None),
        ("founder-leader-of-three", None, founder),
        ("follower", None, founder),
        ("follower-leader-just-gone", None, None),
        ("follower-leader-and-majority-gone", None, None),
    ] {
        let status = crate::fixtures::captured_from_3_5(name);
        let answer = StatusResponse {
            pod: pod(1),
            address: address_of(&status.address),
            runs: true,
            report: PodReport::Status(Box::new(status), "status: ok\n".to_owned()),
        };
        let raft = Raft::of(Database::Northbound, &[answer]);
        let found = (raft.leader, raft.unconfirmed_leader);
        assert_eq!(found, (leader, unconfirmed), "{name}");
        assert_eq!(raft.is_healthy(), leader.is_some(), "{name}");
    }
}
