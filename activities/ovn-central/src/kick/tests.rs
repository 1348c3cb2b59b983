use windlass_engine::{FailureKind, Timestamp};

use super::*;
use crate::fixtures::{
    CLUSTER, MemberFixture, OTHER, address, answers, edit, id, pod, raft, raft_address, short,
};
use crate::raft::{PodReport, StatusResponse};
use crate::status::{ChangePhase, PendingMemberChange};

fn kick(member: u8, of: u8) -> KickServer {
    KickServer {
        along: Vec::new(),
        database: Database::Northbound,
        cluster: CLUSTER,
        address: address(member),
        id: Some(id(member)),
        short: short(member),
        voters: (1..=of).map(address).collect(),
        namespace: OvnNamespace::default(),
        placement: MemberPlacement::default(),
    }
}

const HEALTHY: [MemberFixture; 3] =
    [MemberFixture::Leading, MemberFixture::Following, MemberFixture::Following];

/// The responses after a member is removed and no longer serves the database.
fn after(member: u8) -> Vec<StatusResponse> {
    let mut answers = answers(&HEALTHY);
    for other in (1..=3).filter(|other| *other != member) {
        edit(&mut answers, other, |status| {
            status.servers.retain(|server| server.id != short(member));
            status.connections.retain(|link| link.server != short(member));
        });
    }
    answers[usize::from(member) - 1].report = PodReport::NotServed;
    answers
}

fn look(answers: &[StatusResponse]) -> Raft {
    Raft::of_cluster(Database::Northbound, Some(CLUSTER), answers)
}

/// Catches: the request is sent in the target's own pod; the ID prefix is used instead of the full
/// ID.
#[test]
fn kick_goes_to_the_leader_unless_it_is_the_target() {
    let check = |kick: &KickServer, states: &[MemberFixture], teller: u8, server: &str| {
        let expect =
            KickDecision::Kick(KickRequest { pod: pod(teller), server: server.to_owned() });
        assert_eq!(kick.decide(&raft(states)), Ok(expect), "{states:?}");
    };
    check(&kick(3, 3), &HEALTHY, 1, &id(3).to_string());
    check(&kick(1, 3), &HEALTHY, 2, &id(1).to_string());
    check(
        &kick(3, 3),
        &[MemberFixture::Leading, MemberFixture::Following, MemberFixture::Silent],
        1,
        &id(3).to_string(),
    );
    // Without a reported ID, the exact Raft address also identifies the server.
    let nameless = KickServer { id: None, ..kick(3, 3) };
    check(
        &nameless,
        &[MemberFixture::Leading, MemberFixture::Following, MemberFixture::Silent],
        1,
        &raft_address(3),
    );
    check(&nameless, &HEALTHY, 1, &id(3).to_string());
    // The caught-up follower forwards it.
    let mut answers = answers(&HEALTHY);
    edit(&mut answers, 1, |status| {
        status.servers[1].indexes = Some((10_000, 9_990));
    });
    let expect = KickDecision::Kick(KickRequest { pod: pod(3), server: id(1).to_string() });
    assert_eq!(kick(1, 3).decide(&look(&answers)), Ok(expect));
}

/// Catches: the ID, the members or the cluster is not compared.
#[test]
fn pinned_id_members_and_cluster_must_still_match() {
    let healthy = raft(&HEALTHY);
    let permanent = FailureKind::Permanent;
    let other_id = KickServer { id: Some(id(9)), short: short(9), ..kick(3, 3) };
    assert_refused(
        &other_id,
        &healthy,
        permanent,
        "members-changed",
        "the server at 172.18.0.5 was 99990000-0000-0000-0000-000000000000 and is now 33330000",
    );
    // A different server with the same four-digit prefix.
    let alike = Uuid::from_u128(id(3).as_u128() + 1);
    assert_refused(
        &KickServer { id: Some(alike), ..kick(3, 3) },
        &healthy,
        permanent,
        "members-changed",
        "33330000-0000-0000-0000-000000000001",
    );
    assert_refused(
        &KickServer { voters: vec![address(2), address(3)], ..kick(3, 3) },
        &healthy,
        permanent,
        "members-changed",
        "its members were",
    );
    assert_refused(
        &kick(4, 4),
        &raft(&[MemberFixture::Leading, MemberFixture::Following]),
        permanent,
        "members-changed",
        "its members should be",
    );
    let foreign = Raft::of_cluster(
        Database::Northbound,
        Some(CLUSTER),
        &answers(&[MemberFixture::Foreign, MemberFixture::Foreign]),
    );
    assert_refused(&kick(2, 2), &foreign, permanent, "other-cluster", &OTHER.to_string());
}

#[test]
fn kick_that_risks_quorum_is_a_transient_failure() {
    let transient = FailureKind::Transient;
    assert_refused(
        &kick(3, 3),
        &raft(&[MemberFixture::Leading, MemberFixture::Silent, MemberFixture::Following]),
        transient,
        "quorum-guard",
        "1 of 2 members would be alive",
    );
    assert_refused(
        &kick(2, 3),
        &raft(&[MemberFixture::Seeking, MemberFixture::Following, MemberFixture::Following]),
        transient,
        "quorum-guard",
        "no server leads",
    );
    assert_refused(
        &KickServer { voters: vec![address(1)], ..kick(1, 1) },
        &raft(&[MemberFixture::Leading]),
        transient,
        "quorum-guard",
        "leave its own cluster",
    );
}

fn assert_refused(kick: &KickServer, raft: &Raft, kind: FailureKind, code: &str, part: &str) {
    let error = kick.decide(raft).unwrap_err();
    assert_eq!((error.kind, error.code.as_str()), (kind, code), "{error}");
    assert!(error.message.contains(part), "{error}");
}

#[test]
fn a_server_that_left_by_itself_is_out() {
    let Ok(KickDecision::Gone(evidence)) = kick(3, 3).decide(&look(&after(3))) else {
        panic!("an order")
    };
    assert_eq!(
        evidence,
        "it was removed before anything was sent: 172.18.0.5 (3333) is no longer a member; seen: \
         cluster af0d3812-a907-40a2-b06c-26573f91e464, term 5: 172.18.0.3 (1111) leads, \
         172.18.0.4 (2222) follows"
    );
    // An external removal is in progress.
    let mut answers = after(3);
    edit(&mut answers, 1, |status| status.changes.push(removing(3)));
    assert_eq!(kick(3, 3).decide(&look(&answers)).unwrap_err().code, "kick-unsettled");
}

fn removing(member: u8) -> PendingMemberChange {
    PendingMemberChange {
        server: short(member),
        address: raft_address(member),
        phase: ChangePhase::Removing,
    }
}

fn assert_outcome(raft: &Raft, expect: &str) {
    let (sort, text) = match judge::judge(&kick(3, 3), raft) {
        KickOutcome::Gone(text) => ("gone", text),
        KickOutcome::Still(text) => ("still", text),
        KickOutcome::NotYet(text) => ("not yet", text),
    };
    assert!(format!("{sort}: {text}").starts_with(expect), "{sort}: {text}");
}

/// Catches: an uncommitted removal counts as done; one follower's list is ignored; a new server at
/// the address is mistaken for the old one.
#[test]
fn kick_outcome_considers_every_server() {
    let with = |mut answers: Vec<StatusResponse>, change: &dyn Fn(&mut Vec<StatusResponse>)| {
        change(&mut answers);
        look(&answers)
    };
    assert_outcome(&look(&after(3)), "gone: 172.18.0.5 (3333) is no longer a member; seen: ");
    assert_outcome(
        &with(after(3), &|all| {
            edit(all, 1, |s| s.changes.push(removing(3)));
        }),
        "not yet: 3333 at tcp:[172.18.0.5]:6643 is being removed",
    );
    assert_outcome(
        &with(after(3), &|all| edit(all, 1, |s| s.not_committed = 1)),
        "not yet: the leader has 1 entries",
    );
    let late = |all: &mut Vec<StatusResponse>| {
        let listed = answers(&HEALTHY).remove(0);
        let PodReport::Status(listed, _) = listed.report else { panic!("it says nothing") };
        edit(all, 2, |status| {
            status.servers.push(listed.servers[2].clone());
        });
    };
    assert_outcome(&with(after(3), &late), "not yet: 172.18.0.3 lists 1111");
    // It rejoined under a new ID, as the start script does if left alone.
    let mut answers = answers(&HEALTHY);
    for member in 1..=3 {
        edit(&mut answers, member, |status| {
            status.servers[2].id = short(7);
        });
    }
    edit(&mut answers, 3, |status| status.server = id(7));
    assert_outcome(
        &look(&answers),
        "gone: 172.18.0.5 (3333) is no longer a member, and another server has joined from its \
         address, 7777",
    );
}

/// Catches: a member counts as still present while a possible recipient is unresponsive.
#[test]
fn listed_member_counts_as_present_only_if_no_removal_can_be_pending() {
    assert_outcome(
        &raft(&[MemberFixture::Leading, MemberFixture::Following, MemberFixture::Following]),
        "still: 172.18.0.5 (3333) is a member, and no change is in progress",
    );
    assert_outcome(
        &raft(&[MemberFixture::Leading, MemberFixture::Following, MemberFixture::Silent]),
        "still: ",
    );
    assert_outcome(
        &raft(&[MemberFixture::Leading, MemberFixture::Following, MemberFixture::Leaving]),
        "not yet: 172.18.0.5 (3333) is asking to leave",
    );
    assert_outcome(
        &raft(&[MemberFixture::Following, MemberFixture::Following, MemberFixture::Following]),
        "not yet: no server leads",
    );
    // A hung server may still have the request queued.
    assert_outcome(
        &raft(&[MemberFixture::Leading, MemberFixture::Silent, MemberFixture::Following]),
        "not yet: 172.18.0.4 (2222) may have received the request, and does not answer",
    );
}

/// Catches: one sample suffices to conclude nothing happened; samples from before an election are
/// counted.
#[test]
fn still_a_member_needs_several_samples_in_one_term() {
    let kick = kick(3, 3);
    let still = raft(&HEALTHY);
    let out = look(&after(3));
    let unclear = raft(&[MemberFixture::Leading, MemberFixture::Silent, MemberFixture::Following]);
    let at = |seconds: i64| Timestamp::from_micros(seconds * 1_000_000);
    let mut settling = KickTracker::begun(at(0));
    assert_eq!(settling.take(&kick, &still, at(0)), None);
    assert_eq!(settling.pause(), std::time::Duration::from_secs(5));
    assert_eq!(settling.take(&kick, &still, at(5)), None);
    let mut elected = still.clone();
    elected.term += 1;
    assert_eq!(settling.take(&kick, &elected, at(10)), None);
    assert_eq!(settling.take(&kick, &elected, at(15)), None);
    assert!(matches!(settling.take(&kick, &elected, at(20)), Some(KickOutcome::Still(_))));
    let mut settling = KickTracker::begun(at(0));
    assert_eq!(settling.take(&kick, &unclear, at(79)), None);
    let Some(KickOutcome::NotYet(text)) = settling.take(&kick, &unclear, at(80)) else {
        panic!("it waits on")
    };
    assert!(
        text.starts_with("not settled after 80 s: 172.18.0.4 (2222) may have received the request"),
        "{text}"
    );
    assert!(matches!(
        KickTracker::begun(at(0)).take(&kick, &out, at(0)),
        Some(KickOutcome::Gone(_))
    ));
    let mut settling = KickTracker::begun(at(0));
    assert_eq!(settling.miss("unreachable".to_owned(), at(59)), None);
    assert!(settling.miss("unreachable".to_owned(), at(60)).is_some());
    // Slow answers that agree settle it. Past the limit, no second series begins.
    for (last, is_settled) in [(&still, true), (&elected, false)] {
        let mut settling = KickTracker::begun(at(0));
        assert_eq!(settling.take(&kick, &still, at(45)), None);
        assert_eq!(settling.take(&kick, &still, at(80)), None);
        let outcome = settling.take(&kick, last, at(115)).unwrap();
        assert_eq!(matches!(outcome, KickOutcome::Still(_)), is_settled);
    }
}
