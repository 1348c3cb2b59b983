//! Raft fixtures: builds each server's response from a one-word state.

use std::net::IpAddr;
use std::time::Duration;

use uuid::Uuid;

use crate::raft::{PodReport, StatusResponse};
use crate::status::{Membership, RaftConnection, RaftPeer, RaftStatus, Role, ServerRef};
use crate::{Database, Raft};

/// A member's state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum MemberFixture {
    /// If there are several leaders, the first is followed.
    Leading,
    /// Follows the leader; seeks one if there is none.
    Following,
    /// Follows, and is this many entries behind.
    Lagging(u64),
    /// Stands for election in a later term.
    Seeking,
    /// Disconnected.
    Cut,
    /// Not responding.
    Silent,
    /// Has bootstrapped its own cluster.
    Foreign,
    /// Has requested to leave.
    Leaving,
    /// Is listed, but asks to join.
    Joining,
}

pub(crate) const CLUSTER: Uuid = Uuid::from_u128(0xaf0d_3812_a907_40a2_b06c_2657_3f91_e464);
pub(crate) const OTHER: Uuid = Uuid::from_u128(0xbbbb_3812_a907_40a2_b06c_2657_3f91_e464);

/// The address of a member, counted from 1: `172.18.0.3` is the first.
pub(crate) fn address(member: u8) -> IpAddr {
    IpAddr::from([172, 18, 0, 2 + member])
}

/// The id of a member: `11110000-…` is the first's.
pub(crate) fn id(member: u8) -> Uuid {
    Uuid::from_u128((0x1111_u128 * u128::from(member)) << 112)
}

pub(crate) fn short(member: u8) -> String {
    id(member).to_string().chars().take(4).collect()
}

pub(crate) fn raft_address(member: u8) -> String {
    format!("tcp:[{}]:6643", address(member))
}

pub(crate) fn pod(member: u8) -> String {
    format!("ovn-central-{member}")
}

/// The members' responses, starting with member 1.
pub(crate) fn answers(members: &[MemberFixture]) -> Vec<StatusResponse> {
    let each = (1..).zip(members).map(|(member, is)| StatusResponse {
        pod: pod(member),
        address: Some(address(member)),
        runs: true,
        report: if *is == MemberFixture::Silent {
            PodReport::Nothing("no answer within 10 s".to_owned())
        } else {
            PodReport::Status(Box::new(status(member, members)), "status: ok\n".to_owned())
        },
    });
    each.collect()
}

/// Modifies a member's response.
pub(crate) fn edit(answers: &mut [StatusResponse], member: u8, edit: impl FnOnce(&mut RaftStatus)) {
    let PodReport::Status(status, _) = &mut answers[usize::from(member) - 1].report else {
        panic!("member {member} says nothing")
    };
    edit(status);
}

pub(crate) fn raft(members: &[MemberFixture]) -> Raft {
    Raft::of(Database::Northbound, &answers(members))
}

fn status(member: u8, members: &[MemberFixture]) -> RaftStatus {
    let is = members[usize::from(member) - 1];
    let leader =
        (1..).zip(members).find(|(_, is)| **is == MemberFixture::Leading).map(|(member, _)| member);
    let leads = is == MemberFixture::Leading;
    let (role, known) = match (is, leader) {
        (MemberFixture::Leading, _) => (Role::Leader, ServerRef::Oneself),
        (MemberFixture::Following | MemberFixture::Lagging(_), Some(leader)) => {
            (Role::Follower, ServerRef::Other(short(leader)))
        }
        (MemberFixture::Seeking | MemberFixture::Cut, _) => (Role::Candidate, ServerRef::Unknown),
        (_, _) => (Role::Follower, ServerRef::Unknown),
    };
    RaftStatus {
        database: "OVN_Northbound".to_owned(),
        cluster: Some(if is == MemberFixture::Foreign { OTHER } else { CLUSTER }),
        server: id(member),
        address: raft_address(member),
        membership: membership(is),
        changes: Vec::new(),
        role,
        term: if matches!(is, MemberFixture::Seeking | MemberFixture::Cut) { 6 } else { 5 },
        leader: known,
        vote: ServerRef::Unknown,
        election: None,
        won_ago: None,
        election_timer: Duration::from_secs(5),
        election_timer_next: None,
        log: (2, 10_001),
        not_committed: 0,
        not_applied: 0,
        connections: others(member, members)
            .map(|other| RaftConnection { server: short(other), outgoing: true, up: true })
            .collect(),
        disconnections: 0,
        servers: (1..)
            .zip(members)
            .map(|(other, is)| server(other, *is, other == member, leads))
            .collect(),
    }
}

fn membership(is: MemberFixture) -> Membership {
    match is {
        MemberFixture::Cut => Membership::Disconnected,
        MemberFixture::Joining => Membership::Joining { remotes: Vec::new() },
        MemberFixture::Leaving => Membership::Leaving,
        MemberFixture::Leading
        | MemberFixture::Following
        | MemberFixture::Lagging(_)
        | MemberFixture::Seeking
        | MemberFixture::Silent
        | MemberFixture::Foreign => Membership::Member,
    }
}

fn others(member: u8, members: &[MemberFixture]) -> impl Iterator<Item = u8> {
    let heard = |is: &MemberFixture| {
        !matches!(is, MemberFixture::Silent | MemberFixture::Cut | MemberFixture::Foreign)
    };
    (1..)
        .zip(members)
        .filter(move |(other, is)| *other != member && heard(is))
        .map(|(other, _)| other)
}

fn server(other: u8, is: MemberFixture, oneself: bool, by_leader: bool) -> RaftPeer {
    let behind = if let MemberFixture::Lagging(behind) = is { behind } else { 0 };
    let heard = if matches!(is, MemberFixture::Silent | MemberFixture::Cut | MemberFixture::Foreign)
    {
        60_000
    } else {
        80
    };
    RaftPeer {
        id: short(other),
        address: raft_address(other),
        oneself,
        phase: None,
        voted_for: None,
        indexes: by_leader.then(|| (10_001, 10_000 - behind)),
        heard_ago: (!oneself).then(|| Duration::from_millis(heard)),
    }
}

/// The status of a real server of Open vSwitch 3.5, which Kube-OVN 1.15 and 1.16 have.
pub(crate) fn captured_from_3_5(name: &str) -> RaftStatus {
    let path = format!("{}/src/captures/3.5/{name}.txt", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).unwrap();
    RaftStatus::parse(&text).unwrap_or_else(|error| panic!("{name}: {error}"))
}
