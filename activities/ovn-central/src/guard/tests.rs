use super::*;
use crate::fixtures::{MemberFixture, address, answers, edit, raft};
use crate::raft::{PodReport, StatusResponse};
use crate::status::ChangePhase;
use crate::{Database, Raft};

const STATES: [MemberFixture; 8] = [
    MemberFixture::Leading,
    MemberFixture::Following,
    MemberFixture::Lagging(5000),
    MemberFixture::Seeking,
    MemberFixture::Cut,
    MemberFixture::Silent,
    MemberFixture::Foreign,
    MemberFixture::Leaving,
];

/// For every action on every cluster of up to five members, an allowed action leaves a live quorum.
/// Counts are derived independently from the states. Each cluster is checked again without its
/// problems, so the count alone must suffice.
///
/// Catches: a lagging member is counted; the removed member counts as staying; the only member is
/// removed; a single restart is not counted; restarting a pair is not declared an outage; a
/// member's pod is deleted.
#[test]
fn every_allowed_action_leaves_a_live_quorum() {
    let mut allowed = 0;
    for members in 1..=5 {
        for states in cases(members) {
            let raft = raft(&states);
            allowed += every_act(&states, &raft);
            every_act(&states, &Raft { troubles: Vec::new(), ..raft });
        }
    }
    assert!(allowed > 100, "only {allowed} acts were allowed at all");
}

/// All state combinations. The fifth member uses only the first three states, to bound the count.
fn cases(members: usize) -> Vec<Vec<MemberFixture>> {
    let mut cases = vec![Vec::new()];
    for member in 1..=members {
        let states = if member == 5 { &STATES[..3] } else { &STATES[..] };
        cases = cases
            .iter()
            .flat_map(|case| states.iter().map(move |is| [case.as_slice(), &[*is]].concat()))
            .collect();
    }
    cases
}

fn every_act(states: &[MemberFixture], raft: &Raft) -> u32 {
    let members = states.len();
    let leader = states.iter().position(|is| *is == MemberFixture::Leading);
    let alive = |at: usize| {
        leader.is_some() && (leader == Some(at) || states[at] == MemberFixture::Following)
    };
    // A lagging member still supports its leader, but is not counted on afterwards.
    let following = (0..members)
        .filter(|at| {
            alive(*at) || (leader.is_some() && matches!(states[*at], MemberFixture::Lagging(_)))
        })
        .count();
    let without = |gone: usize| (0..members).filter(|at| *at != gone && alive(*at)).count();
    let all = (0..members).all(alive);
    let mut allowed = 0;
    let mut check = |act: DisruptiveAction, safe: bool, outage: bool| {
        if let Ok(evidence) = allow(raft, act) {
            allowed += 1;
            assert!(safe, "{act} was allowed for {states:?}: {}", evidence.text);
            assert_eq!(evidence.stops_writes, outage, "{act} for {states:?}");
        }
    };
    for gone in 0..members {
        let at = address(u8::try_from(gone).unwrap() + 1);
        check(
            DisruptiveAction::Kick { address: at },
            members > 1 && following > members / 2 && without(gone) > (members - 1) / 2,
            false,
        );
        let restart = if members > 2 { without(gone) > members / 2 } else { all };
        check(DisruptiveAction::RestartOne { address: at }, restart, members <= 2);
        check(DisruptiveAction::Delete { address: at }, false, false);
        check(DisruptiveAction::MoveDirectory { address: at }, false, false);
    }
    check(DisruptiveAction::RestartAll, all, members <= 2);
    allowed
}

fn assert_allowed(states: &[MemberFixture], act: DisruptiveAction) {
    assert_eq!(allow(&raft(states), act).err(), None, "{act} for {states:?}");
}

/// Catches: every problem forbids every action; the old quorum is required of the remaining
/// members.
#[test]
fn necessary_actions_are_allowed() {
    use MemberFixture::{Cut, Following as F, Foreign, Leading as L, Seeking, Silent};
    for member in 1..=3 {
        assert_allowed(&[L, F, F], DisruptiveAction::Kick { address: address(member) });
        assert_allowed(&[L, F, F], DisruptiveAction::RestartOne { address: address(member) });
    }
    for gone in [Silent, Cut, Seeking, Foreign] {
        assert_allowed(&[L, F, gone], DisruptiveAction::Kick { address: address(3) });
        assert_allowed(&[L, F, F, gone], DisruptiveAction::Kick { address: address(4) });
    }
    assert_allowed(&[L, F, F, F], DisruptiveAction::Kick { address: address(1) });
    assert_allowed(&[L, F, F], DisruptiveAction::RestartAll);
    assert_allowed(&[L, F], DisruptiveAction::RestartAll);
    assert_allowed(&[L, F], DisruptiveAction::Kick { address: address(2) });
}

#[test]
fn servers_that_leave_together_may_be_broken_but_have_no_vote() {
    use MemberFixture::{Following as F, Leading as L, Silent};
    let allows = |states: &[MemberFixture], along: &[IpAddr]| {
        let address = address(5);
        allow_along(&raft(states), DisruptiveAction::Kick { address }, along).is_ok()
    };
    assert!(allows(&[L, F, F, Silent, Silent], &[address(4)]));
    assert!(!allows(&[L, F, F, Silent, Silent], &[]));
    assert!(!allows(&[L, F, Silent, F, Silent], &[address(4)]));
    assert!(!allows(&[L, F, F, F, F], &[address(3), address(4)]));
}

#[test]
fn removed_server_blocks_nothing_and_may_be_cleaned_up() {
    use MemberFixture::{Following as F, Leading as L};
    // A removed server's pod keeps running without serving; that does not affect the members.
    let mut answers = answers(&[L, F]);
    answers.push(StatusResponse {
        report: PodReport::NotServed,
        pod: "rest".to_owned(),
        address: Some(address(9)),
        runs: true,
    });
    let raft_of_two = Raft::of(Database::Northbound, &answers);
    for act in [
        DisruptiveAction::RestartAll,
        DisruptiveAction::RestartOne { address: address(2) },
        DisruptiveAction::Delete { address: address(9) },
    ] {
        assert_eq!(allow(&raft_of_two, act).err(), None, "{act}");
    }
    assert_allowed(&[L, F, F], DisruptiveAction::Delete { address: address(9) });
    assert_allowed(&[L, F, F], DisruptiveAction::MoveDirectory { address: address(9) });
}

/// Catches: no leader is required; no cluster ID is required.
#[test]
fn unknown_state_is_refused() {
    let healthy =
        raft(&[MemberFixture::Leading, MemberFixture::Following, MemberFixture::Following]);
    let member = address(3);
    let other = address(9);
    for act in [
        DisruptiveAction::Kick { address: member },
        DisruptiveAction::RestartOne { address: member },
        DisruptiveAction::RestartAll,
        DisruptiveAction::Delete { address: other },
    ] {
        assert_eq!(allow(&healthy, act).err(), None, "{act}");
        assert!(
            allow(&Raft { leader: None, ..healthy.clone() }, act).is_err(),
            "{act} without a leader"
        );
        assert!(
            allow(&Raft { cluster: None, ..healthy.clone() }, act).is_err(),
            "{act} without a cluster"
        );
    }
}

#[test]
fn refusal_lists_every_blocker() {
    use MemberFixture::{Following as F, Lagging, Leading as L, Silent};
    let refusal = |states: &[MemberFixture], act: DisruptiveAction| {
        allow(&raft(states), act).unwrap_err().to_string()
    };
    let check = |states: &[MemberFixture], act: DisruptiveAction, expect: &str| {
        assert_eq!(refusal(states, act), expect);
    };
    let begin = "it is not safe to";
    let id = "cluster af0d3812-a907-40a2-b06c-26573f91e464, term 5";
    check(
        &[L, Silent, F],
        DisruptiveAction::Kick { address: address(3) },
        &format!(
            "{begin} remove 172.18.0.5 (northbound database): 172.18.0.4 (2222) does not answer: \
             pod ovn-central-2: no answer within 10 s; 1 of 2 members would be alive and caught \
             up afterwards, but 2 are needed; seen: {id}: 172.18.0.3 (1111) leads, 172.18.0.4 \
             (2222) does not answer, 172.18.0.5 (3333) follows"
        ),
    );
    check(
        &[L],
        DisruptiveAction::Kick { address: address(1) },
        &format!(
            "{begin} remove 172.18.0.3 (northbound database): it is the only member: it would \
             leave its own cluster; seen: {id}: 172.18.0.3 (1111) leads"
        ),
    );
    check(
        &[L, Lagging(5000)],
        DisruptiveAction::RestartAll,
        &format!(
            "{begin} restart the members one after the other (northbound database): 172.18.0.4 \
             (2222) is 5000 entries behind the leader; every member must be alive and caught up, \
             and 172.18.0.4 (2222) is not; seen: {id}: 172.18.0.3 (1111) leads, 172.18.0.4 \
             (2222) follows, 5000 entries behind"
        ),
    );
    check(
        &[L, F, F],
        DisruptiveAction::Delete { address: address(2) },
        &format!(
            "{begin} delete the pod at 172.18.0.4 (northbound database): 172.18.0.4 (2222) is a \
             member: it must be removed first; seen: {id}: 172.18.0.3 (1111) leads, 172.18.0.4 \
             (2222) follows, 172.18.0.5 (3333) follows"
        ),
    );
}

/// Catches: every problem is tolerated; changes involving the server being removed are tolerated.
#[test]
fn nothing_else_is_done_while_members_change() {
    let check = |change: &dyn Fn(&mut [StatusResponse])| {
        let mut answers =
            answers(&[MemberFixture::Leading, MemberFixture::Following, MemberFixture::Following]);
        change(&mut answers);
        let raft = Raft::of(Database::Northbound, &answers);
        for act in [
            DisruptiveAction::Kick { address: address(3) },
            DisruptiveAction::RestartOne { address: address(3) },
            DisruptiveAction::RestartAll,
        ] {
            assert!(allow(&raft, act).is_err(), "{act}: {:?}", raft.troubles);
        }
    };
    check(&|answers| {
        edit(answers, 1, |status| {
            status.servers[2].phase = Some(ChangePhase::Removing);
        });
    });
    check(&|answers| edit(answers, 1, |status| status.not_committed = 1));
    check(&|answers| {
        edit(answers, 1, |status| {
            status.election_timer_next = Some(std::time::Duration::from_secs(9));
        });
    });
    check(&|answers| {
        let change = crate::PendingMemberChange {
            server: "abcd".to_owned(),
            address: "tcp:[172.18.0.9]:6643".to_owned(),
            phase: ChangePhase::CatchUp,
        };
        edit(answers, 1, |status| status.changes.push(change));
    });
    check(&|answers| {
        edit(answers, 3, |status| {
            status.membership = crate::Membership::Leaving;
        });
    });
}

fn three_healthy() -> Vec<StatusResponse> {
    use MemberFixture::{Following as F, Leading as L};
    answers(&[L, F, F])
}

/// The members of three that may be kicked.
fn removable(raft: &Raft) -> Vec<u8> {
    let kick = |member| DisruptiveAction::Kick { address: address(member) };
    (1..=3).filter(|it| allow(raft, kick(*it)).is_ok()).collect()
}

/// upstream: raft-stuck-changes
#[test]
fn a_member_that_keeps_joining_is_the_only_one_that_may_go() {
    use MemberFixture::{Following as F, Joining, Leading as L};
    assert_eq!(removable(&raft(&[L, F, Joining])), [3]);
    for mut states in (1..=3).flat_map(cases) {
        states.push(Joining);
        every_act(&states, &raft(&states));
    }
}

#[test]
fn either_end_of_a_broken_link_may_go() {
    let mut answers = three_healthy();
    edit(&mut answers, 2, |status| status.connections.truncate(1));
    let raft = Raft::of(Database::Northbound, &answers);
    assert_eq!(removable(&raft), [2, 3]);
    assert!(allow(&raft, DisruptiveAction::RestartAll).is_err());
}

#[test]
fn a_server_that_never_caught_up_does_not_hold_up_its_own_removal() {
    let allows = |phase, leaving| {
        let mut answers = three_healthy();
        let change = crate::PendingMemberChange {
            server: "4444".to_owned(),
            address: crate::fixtures::raft_address(4),
            phase,
        };
        edit(&mut answers, 1, |status| status.changes.push(change));
        let raft = Raft::of(Database::Northbound, &answers);
        allow_along(&raft, DisruptiveAction::RestartAll, &[address(leaving)]).is_ok()
    };
    assert!(allows(ChangePhase::CatchUp, 4));
    assert!(!allows(ChangePhase::CatchUp, 5));
    assert!(!allows(ChangePhase::Committing, 4));
}
