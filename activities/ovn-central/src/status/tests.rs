use super::*;

/// Output of real servers (ovsdb-server 3.1) in induced states.
const CAPTURES: [(&str, &str); 25] = [
    ("single", include_str!("../captures/single.txt")),
    ("leader", include_str!("../captures/leader.txt")),
    ("follower", include_str!("../captures/follower.txt")),
    ("joining-early", include_str!("../captures/joining-early.txt")),
    ("joining-nowhere", include_str!("../captures/joining-nowhere.txt")),
    ("leader-one-stopped", include_str!("../captures/leader-one-stopped.txt")),
    ("leader-one-dead", include_str!("../captures/leader-one-dead.txt")),
    ("follower-one-dead", include_str!("../captures/follower-one-dead.txt")),
    ("removing-uncommitted", include_str!("../captures/removing-uncommitted.txt")),
    ("removing-two", include_str!("../captures/removing-two.txt")),
    ("leader-lost-quorum", include_str!("../captures/leader-lost-quorum.txt")),
    ("candidate", include_str!("../captures/candidate.txt")),
    ("candidate-late", include_str!("../captures/candidate-late.txt")),
    ("leaving", include_str!("../captures/leaving.txt")),
    ("adding-catchup", include_str!("../captures/adding-catchup.txt")),
    ("adding-committing", include_str!("../captures/adding-committing.txt")),
    ("added-uncommitted", include_str!("../captures/added-uncommitted.txt")),
    ("timer-changing", include_str!("../captures/timer-changing.txt")),
    ("failed-leader", include_str!("../captures/failed-leader.txt")),
    ("cut-off", include_str!("../captures/cut-off.txt")),
    ("leader-disk-full-elsewhere", include_str!("../captures/leader-disk-full-elsewhere.txt")),
    ("follower-disk-full", include_str!("../captures/follower-disk-full.txt")),
    ("leaving-led", include_str!("../captures/leaving-led.txt")),
    ("leaving-unheard", include_str!("../captures/leaving-unheard.txt")),
    ("leaving-alone", include_str!("../captures/leaving-alone.txt")),
];

fn capture(name: &str) -> &'static str {
    CAPTURES.iter().find(|(of, _)| *of == name).map(|(_, text)| *text).unwrap()
}

fn read(name: &str) -> RaftStatus {
    RaftStatus::parse(capture(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

#[test]
fn every_capture_is_read() {
    let line = |(name, _): &(&str, &str)| {
        let s = read(name);
        let changes: Vec<String> =
            s.changes.iter().map(|c| format!(", {:?} {}", c.phase, c.server)).collect();
        let down = s.connections.iter().filter(|c| !c.up).count();
        format!(
            "{name}: {:?} {:?} term {} leader {:?}, {} servers, {down} down, {}-{} ({}){}",
            s.membership,
            s.role,
            s.term,
            s.leader,
            s.servers.len(),
            s.log.0,
            s.log.1,
            s.not_committed,
            changes.concat()
        )
    };
    let all: Vec<String> = CAPTURES.iter().map(line).collect();
    insta::assert_snapshot!(all.join("\n"), @r#"
    single: Member Leader term 1 leader Oneself, 1 servers, 0 down, 2-3 (0)
    leader: Member Leader term 1 leader Oneself, 3 servers, 0 down, 2-5 (0)
    follower: Member Follower term 1 leader Other("e222"), 3 servers, 0 down, 2-5 (0)
    joining-early: Joining { remotes: ["tcp:127.0.0.11:6643"] } Follower term 1 leader Other("e222"), 0 servers, 0 down, 1-1 (0)
    joining-nowhere: Joining { remotes: ["tcp:127.0.0.99:6643"] } Follower term 0 leader Unknown, 0 servers, 1 down, 1-1 (0)
    leader-one-stopped: Member Leader term 1 leader Oneself, 3 servers, 0 down, 2-7 (0)
    leader-one-dead: Member Leader term 1 leader Oneself, 3 servers, 1 down, 2-7 (0)
    follower-one-dead: Member Follower term 1 leader Other("e222"), 3 servers, 1 down, 2-7 (0)
    removing-uncommitted: Member Leader term 1 leader Oneself, 2 servers, 0 down, 2-8 (1), Removing 2b78
    removing-two: Member Leader term 1 leader Oneself, 2 servers, 0 down, 2-8 (1), Removing 2b78
    leader-lost-quorum: Disconnected Candidate term 3 leader Unknown, 2 servers, 0 down, 2-8 (1)
    candidate: Member Candidate term 6 leader Unknown, 2 servers, 1 down, 2-9 (0)
    candidate-late: Disconnected Candidate term 8 leader Unknown, 2 servers, 1 down, 2-9 (0)
    leaving: Leaving Follower term 10 leader Unknown, 3 servers, 0 down, 2-11 (0)
    adding-catchup: Member Leader term 2 leader Oneself, 1 servers, 0 down, 2-44 (0), CatchUp 7316
    adding-committing: Member Leader term 2 leader Oneself, 4 servers, 0 down, 2-7 (1)
    added-uncommitted: Member Follower term 2 leader Other("c295"), 4 servers, 0 down, 2-7 (1)
    timer-changing: Member Leader term 2 leader Oneself, 3 servers, 0 down, 2-47 (1)
    failed-leader: Failed Leader term 2 leader Oneself, 3 servers, 0 down, 2-8 (1)
    cut-off: Disconnected Candidate term 5 leader Unknown, 3 servers, 0 down, 2-48 (0)
    leader-disk-full-elsewhere: Member Leader term 2 leader Oneself, 3 servers, 0 down, 2-7 (0)
    follower-disk-full: Member Follower term 2 leader Other("193c"), 3 servers, 0 down, 2-7 (0)
    leaving-led: Leaving Follower term 3 leader Other("757e"), 2 servers, 0 down, 2-8 (0)
    leaving-unheard: Leaving Follower term 5 leader Unknown, 3 servers, 0 down, 2-48 (0)
    leaving-alone: Leaving Follower term 3 leader Unknown, 1 servers, 0 down, 2-9 (0)
    "#);
}

#[test]
fn parses_optional_fields() {
    let s = read("removing-two");
    let removed = PendingMemberChange {
        server: "2b78".to_owned(),
        address: "tcp:127.0.0.13:6643".to_owned(),
        phase: ChangePhase::Removing,
    };
    assert_eq!(s.changes, [removed]);
    let waits = &s.servers[0];
    assert_eq!(
        (waits.id.as_str(), waits.phase, waits.indexes),
        ("aa4b", Some(ChangePhase::Removing), Some((8, 6)))
    );
    assert_eq!(waits.heard_ago, Some(Duration::from_millis(393)));
    assert!(s.servers[1].oneself && s.servers[1].heard_ago.is_none());
    assert_eq!(s.won_ago, Some(Duration::from_millis(28_962)));
    assert_eq!(read("candidate").servers[0].voted_for.as_deref(), Some("aa4b"));
    assert_eq!(read("joining-nowhere").cluster, None);
    let remotes = vec!["tcp:127.0.0.99:6643".to_owned()];
    assert_eq!(read("joining-nowhere").membership, Membership::Joining { remotes });
}

/// Catches: "(adding: committing)" is parsed as caught up.
#[test]
fn parses_uncommitted_membership_changes() {
    let s = read("adding-catchup");
    assert_eq!((s.changes[0].server.as_str(), s.changes[0].phase), ("7316", ChangePhase::CatchUp));
    assert_eq!(s.servers.len(), 1);
    let s = read("adding-committing");
    assert_eq!(
        (s.servers[0].id.as_str(), s.servers[0].phase, s.not_committed),
        ("0c33", Some(ChangePhase::Committing), 1)
    );
    assert_eq!(read("added-uncommitted").membership, Membership::Member);
    assert_eq!(read("timer-changing").election_timer_next, Some(Duration::from_secs(8)));
}

/// A server's own status is not enough: with a full disk it still reports follower, or even leader.
#[test]
fn a_full_disk_shows_elsewhere() {
    let failed = read("failed-leader");
    assert_eq!(
        (failed.membership, failed.role, failed.leader),
        (Membership::Failed, Role::Leader, ServerRef::Oneself)
    );
    let follower = read("follower-disk-full");
    assert_eq!((follower.membership, follower.role), (Membership::Member, Role::Follower));
    assert_eq!(read("leader-disk-full-elsewhere").servers[0].indexes, Some((7, 5)));
}

#[test]
fn surrounding_whitespace_is_ignored() {
    let bare = |text: &str| {
        text.lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join("\n")
    };
    for (name, text) in CAPTURES {
        assert_eq!(RaftStatus::parse(&bare(text)), RaftStatus::parse(text), "{name}");
    }
}

#[test]
fn parses_states_too_brief_to_capture() {
    let check = |line: &str, expect: Option<ChangePhase>| {
        let text = capture("leader")
            .replace("Status: cluster member\n", &format!("Status: cluster member\n{line}\n"));
        assert_eq!(RaftStatus::parse(&text).ok().map(|s| s.changes[0].phase), expect, "{line}");
    };
    check(
        "Adding server d64b (d64b at tcp:[172.18.0.5]:6643) (adding: catchup)",
        Some(ChangePhase::CatchUp),
    );
    check(
        "Adding server d64b (d64b at tcp:[172.18.0.5]:6643) (adding: caught up)",
        Some(ChangePhase::CaughtUp),
    );
    check(
        "Adding server d64b (d64b at tcp:[172.18.0.5]:6643) (adding: committing)",
        Some(ChangePhase::Committing),
    );
    check("Adding server d64b (d64b at tcp:[172.18.0.5]:6643) (removing)", None);
    check("Removing server d64b (d64b at tcp:[172.18.0.5]:6643) (adding: catchup)", None);
    check("Removing server d64b (d64b at tcp:[172.18.0.5]:6643)", None);
    let timer = capture("leader")
        .replace("Election timer: 1000", "Election timer: 1000 (changing to 2000)");
    assert_eq!(
        RaftStatus::parse(&timer).unwrap().election_timer_next,
        Some(Duration::from_secs(2))
    );
}

/// Catches: unknown lines are skipped; a duplicate key overrides the first.
#[test]
fn anything_else_is_refused_by_name() {
    let check = |from: &str, to: &str, expect: &str| {
        let text = capture("leader").replace(from, to);
        let error = RaftStatus::parse(&text).unwrap_err();
        assert_eq!(error.to_string(), expect);
    };
    check("Role: leader", "Role: king", "line 7 of the raft status: \"king\" is not a role");
    check("Term: 1", "Term: -1", "line 8 of the raft status: \"-1\" is not a number");
    check("Term: 1\n", "", "the raft status does not have \"Term:\"");
    check("Vote: self", "Vote: self\nVote: self", "the raft status has \"Vote:\" twice");
    check(
        "Vote: self",
        "Mood: calm",
        "line 10 of the raft status is not understood: \"Mood: calm\"",
    );
    check(
        "next_index=5 match_index=4",
        "next_index=5",
        "line 21 of the raft status: \"5 last msg 324 ms ago\" is not two indexes",
    );
    check(
        "(self)",
        "(itself)",
        "line 23 of the raft status: \"itself\" is not a remark on a server",
    );
    check(
        "af0d (af0d",
        "af0e (af0d",
        "line 3 of the raft status: \"af0e (af0d3812-a907-40a2-b06c-26573f91e464)\" is not an id, \
         in short and in full",
    );
    assert!(matches!(
        RaftStatus::parse("unknown cluster\n"),
        Err(StatusError::UnknownLine { line: 1, .. })
    ));
    assert!(matches!(RaftStatus::parse(""), Err(StatusError::Missing(_))));
    assert!(matches!(
        RaftStatus::parse(&" ".repeat(70_000)),
        Err(StatusError::TooLong { bytes: 70_000 })
    ));
}

/// Drops each line of each capture in turn; only optional lines may go unnoticed. Catches: a
/// missing "Connections:" is accepted.
#[test]
fn a_lost_line_is_noticed() {
    let optional = ["Last Election", "Remotes for", "Adding server", "Removing server", "    "];
    for (name, text) in CAPTURES {
        let lines: Vec<&str> = text.lines().collect();
        for (i, lost) in lines.iter().enumerate() {
            if lost.is_empty() || optional.iter().any(|begin| lost.starts_with(begin)) {
                continue;
            }
            let left = [&lines[..i], &lines[i + 1..]].concat().join("\n");
            assert!(RaftStatus::parse(&left).is_err(), "{name} without {lost:?}");
        }
    }
}

/// upstream: raft-status-text
#[test]
fn the_statuses_of_open_vswitch_3_5_are_read() {
    use Role::{Candidate, Follower, Leader};
    // The role, and whether it has started and has won an election.
    for (name, expect) in [
        ("founder-alone", (Leader, false, true)),
        ("founder-leader-of-three", (Leader, false, true)),
        ("founder-restarted-follower", (Follower, false, false)),
        ("elected-leader-of-three", (Leader, true, true)),
        ("elected-leader-one-member-gone", (Leader, true, true)),
        ("follower", (Follower, false, false)),
        ("follower-leader-just-gone", (Follower, false, false)),
        ("follower-leader-and-majority-gone", (Candidate, true, false)),
        ("follower-of-new-leader", (Follower, false, false)),
        ("joining", (Follower, false, false)),
    ] {
        let status = crate::fixtures::captured_from_3_5(name);
        let elections = (status.election.is_some(), status.won_ago.is_some());
        assert_eq!((status.role, elections.0, elections.1), expect, "{name}");
    }
}
