use super::*;
use crate::fixtures::{CLUSTER, MemberFixture, address, answers, raft};
use crate::raft::PodReport;

fn wait(members: u8) -> AwaitMembers {
    AwaitMembers {
        database: Database::Northbound,
        cluster: CLUSTER,
        members: (1..=members).map(address).collect(),
        namespace: OvnNamespace::default(),
    }
}

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_micros(seconds * 1_000_000)
}

/// Catches: members are counted, not compared; a lagging one counts as caught up; a removed
/// server's problems count against the rest.
#[test]
fn reports_why_members_do_not_agree() {
    use MemberFixture::{Cut, Following as F, Lagging, Leading as L, Silent};
    let check = |wait: &AwaitMembers, states: &[MemberFixture], expect: &str| {
        let known = Raft::of_cluster(Database::Northbound, Some(CLUSTER), &answers(states));
        let text = match judge(wait, &known) {
            MembershipVerdict::Met(text) => format!("met: {text}"),
            MembershipVerdict::NotYet(text) => format!("not yet: {text}"),
            MembershipVerdict::Failed(error) => format!("failed: {error}"),
        };
        assert!(text.starts_with(expect), "{states:?}: {text}");
    };
    check(
        &wait(3),
        &[L, F, F],
        "met: cluster af0d3812-a907-40a2-b06c-26573f91e464, term 5: 172.18.0.3 (1111) leads",
    );
    check(&wait(3), &[L, F], "not yet: not a member yet: 172.18.0.5 (seen: ");
    check(&wait(2), &[L, F, F], "not yet: still a member, or again: 172.18.0.5 (seen: ");
    check(
        &wait(3),
        &[L, F, Lagging(500)],
        "not yet: 172.18.0.5 (3333) is 500 entries behind the leader (seen: ",
    );
    check(
        &wait(3),
        &[L, F, Silent],
        "not yet: 172.18.0.5 (3333) does not answer: pod ovn-central-3: no answer within 10 s \
         (seen: ",
    );
    check(
        &wait(3),
        &[L, F, Cut],
        "not yet: 172.18.0.5 is in term 6, the leader in 5; 172.18.0.5 (3333) reports that it has \
         lost its connection",
    );
    check(&wait(3), &[F, F, F], "not yet: there is no leader");
    check(
        &wait(3),
        &[L, F, MemberFixture::Foreign],
        "failed: pod ovn-central-3 at 172.18.0.5 belongs to another cluster, \
         bbbb3812-a907-40a2-b06c-26573f91e464: it created its own, and the northbound database \
         is cluster af0d3812-a907-40a2-b06c-26573f91e464. Clients",
    );
    let mut two = answers(&[L, F]);
    two.push(answers(&[Silent, Silent, MemberFixture::Foreign]).remove(2));
    let known = Raft::of_cluster(Database::Northbound, Some(CLUSTER), &two);
    assert!(matches!(judge(&wait(2), &known), MembershipVerdict::Met(_)), "{:?}", known.troubles);
    // A removed server's pod keeps running for a while.
    two[2].report = PodReport::NotServed;
    let known = Raft::of_cluster(Database::Northbound, Some(CLUSTER), &two);
    assert!(
        !known.troubles.is_empty() && matches!(judge(&wait(2), &known), MembershipVerdict::Met(_)),
        "{:?}",
        known.troubles
    );
}

/// Catches: one sample suffices; leaderless time is measured from the first sample.
#[test]
fn verdict_needs_consecutive_samples() {
    let healthy =
        raft(&[MemberFixture::Leading, MemberFixture::Following, MemberFixture::Following]);
    let leaderless =
        raft(&[MemberFixture::Following, MemberFixture::Following, MemberFixture::Following]);
    let mut watch = MembershipTracker::default();
    let says = |verdict: MembershipVerdict| {
        let MembershipVerdict::NotYet(text) = verdict else { panic!("{verdict:?}") };
        text
    };
    assert!(
        says(watch.take(&wait(3), &healthy, at(0)))
            .starts_with("the members agree, checking once more")
    );
    assert!(says(watch.take(&wait(3), &leaderless, at(100))).starts_with("there is no leader"));
    assert!(says(watch.take(&wait(3), &leaderless, at(110))).starts_with("there is no leader"));
    let long = says(watch.take(&wait(3), &leaderless, at(111)));
    assert!(
        long.starts_with(
            "the northbound database has had no leader for 11 s, more than 2 election timers \
             (5000 ms)"
        ),
        "{long}"
    );
    assert!(
        says(watch.take(&wait(3), &healthy, at(112)))
            .starts_with("the members agree, checking once more")
    );
    assert!(matches!(watch.take(&wait(3), &healthy, at(114)), MembershipVerdict::Met(_)));
    assert!(says(watch.take(&wait(3), &leaderless, at(116))).starts_with("there is no leader"));
}
