//! The hazards, the changes they threaten, and the expected outcomes.

use serde_json::{Value, json};
use windlass_sim::ovn_central::KubeOvn;

/// A hazard, the change it threatens, and the expected outcome.
pub(crate) struct Case {
    pub(crate) hazard: u8,
    pub(crate) change: Change,
    pub(crate) shows: Onset,
    pub(crate) comes: Expected,
}

/// The requested change.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Change {
    /// Replace `control-plane-2` with `worker-0`.
    Replace,
    /// The same, moving stale files aside.
    ReplaceMovingStale,
    /// Remove `control-plane-2`.
    Remove,
    /// Remove the member at this address.
    RemoveAt(&'static str),
    /// Add `worker-0`.
    Add,
}

/// When the hazard appears.
#[derive(Clone, Copy)]
pub(crate) enum Onset {
    /// Per its own scenario; the run starts this many minutes after the cluster.
    AfterMinutes(u64),
    /// Right before an activity's nth attempt, on a healthy cluster.
    Before(&'static str, usize, MemberFault),
}

/// A member fault and its duration in minutes; permanent if `None`.
#[derive(Clone, Copy)]
pub(crate) struct MemberFault {
    pub(crate) nodes: &'static [&'static str],
    pub(crate) what: fn(&KubeOvn, &str, bool),
    pub(crate) minutes: Option<u64>,
}

/// The expected outcome. All phrases must appear in one message.
#[derive(Clone, Copy)]
pub(crate) enum Expected {
    /// The plan lists it as a blocker. A run started anyway reports it and ends before its first
    /// change.
    Refused(&'static [&'static str]),
    /// The run stops before its first change, on a check that the plan does not make.
    Stopped(&'static [&'static str]),
    /// A wait reports it, then the run succeeds.
    Waits(&'static [&'static str]),
    /// This gate opens with this text after this many kicks. The run succeeds once the cause is
    /// fixed.
    Asks(&'static str, &'static [&'static str], usize),
    /// The run parks with this message after this many kicks.
    Parks(&'static [&'static str], usize),
    /// The run is unaffected.
    Passes,
}

use Change::{Add, Remove, RemoveAt, Replace, ReplaceMovingStale};
use Expected::{Asks, Parks, Passes, Refused, Stopped, Waits};
use Onset::{AfterMinutes, Before as Right};

const MEMBERS: &[&str] = &["control-plane-0", "control-plane-1", "control-plane-2"];
const SECOND: &[&str] = &["control-plane-1"];
const LAST: &[&str] = &["control-plane-2"];

fn cut(nodes: &'static [&'static str], minutes: Option<u64>) -> MemberFault {
    MemberFault { nodes, what: |ovn, node, on| ovn.cut(node, on), minutes }
}

fn stands_still(nodes: &'static [&'static str], minutes: Option<u64>) -> MemberFault {
    MemberFault { nodes, what: |ovn, node, on| ovn.suspend(node, on), minutes }
}

fn hangs(nodes: &'static [&'static str], minutes: Option<u64>) -> MemberFault {
    MemberFault { nodes, what: |ovn, node, on| ovn.hang(node, on), minutes }
}

/// Another actor removed and rejoined the member.
fn rejoins(nodes: &'static [&'static str]) -> MemberFault {
    let what = |ovn: &KubeOvn, node: &str, on: bool| {
        if on {
            ovn.rejoin(node);
        }
    };
    MemberFault { nodes, what, minutes: None }
}

const DELETES: &[&str] = &[
    "Kube-OVN 1.15.9 deletes the databases of its members after one was removed (kube-ovn#6363); \
     update to 1.15.11, 1.16.2 or later first",
];

const SOUTHBOUND_TIMEOUT: &[&str] =
    &["it is not safe to remove 172.18.0.5 (southbound database)", "no answer within 10 s"];

pub(crate) fn cases() -> Vec<Case> {
    from_the_start().into_iter().chain(in_the_middle()).collect()
}

fn case(hazard: u8, change: Change, shows: Onset, comes: Expected) -> Case {
    Case { hazard, change, shows, comes }
}

/// Hazards that predate the run or come from their own scenario.
fn from_the_start() -> Vec<Case> {
    let mut cases = member_hazards();
    cases.extend(stale_database_hazards());
    cases.extend(cluster_hazards());
    cases
}

fn settled() -> Onset {
    AfterMinutes(5)
}

fn member_hazards() -> Vec<Case> {
    vec![
        case(50, Replace, settled(), Refused(DELETES)),
        case(50, Remove, settled(), Refused(DELETES)),
        case(50, Add, settled(), Refused(DELETES)),
        case(
            51,
            Replace,
            settled(),
            Refused(&["not safe to remove 172.18.0.5", "172.18.0.4", "no route to host"]),
        ),
        case(
            51,
            Remove,
            settled(),
            Refused(&["not safe to remove 172.18.0.5", "172.18.0.4", "no route to host"]),
        ),
        case(
            51,
            Add,
            settled(),
            Refused(&["not safe to restart the members", "172.18.0.4", "no route to host"]),
        ),
        case(
            52,
            Replace,
            AfterMinutes(5),
            Stopped(&["the server at 172.18.0.5 was", "and is", "plan again"]),
        ),
    ]
}

fn stale_database_hazards() -> Vec<Case> {
    vec![
        case(
            53,
            Replace,
            settled(),
            Stopped(&[
                "worker-0 has databases of an earlier membership",
                "ovnnb_db.db",
                "--move-stale",
                "Nothing was changed",
            ]),
        ),
        case(
            53,
            Add,
            settled(),
            Stopped(&["worker-0 has databases of an earlier membership", "--move-stale"]),
        ),
        case(53, ReplaceMovingStale, settled(), Passes),
    ]
}

fn cluster_hazards() -> Vec<Case> {
    vec![
        case(
            54,
            Replace,
            AfterMinutes(1),
            Refused(&["the members of the northbound database are unknown", "no route to host"]),
        ),
        case(54, Replace, AfterMinutes(10), Passes),
        case(
            55,
            Replace,
            AfterMinutes(1),
            Refused(&["no server leads with a majority", "there is no leader (172.18.0.4 in term"]),
        ),
        case(56, Replace, settled(), Passes),
        case(
            57,
            Replace,
            settled(),
            Refused(&["172.18.255.250", "ovn-central-remove --node 172.18.255.250"]),
        ),
        case(57, RemoveAt("172.18.255.250"), settled(), Passes),
        case(58, Replace, settled(), Passes),
        case(61, Replace, settled(), Refused(&["172.18.0.4", "no answer within 10 s"])),
    ]
}

/// Hazards that appear during the membership change.
fn in_the_middle() -> Vec<Case> {
    vec![
        case(
            51,
            Replace,
            Right("kick-ovn-server", 2, stands_still(SECOND, Some(3))),
            Waits(SOUTHBOUND_TIMEOUT),
        ),
        case(
            51,
            Replace,
            Right("kick-ovn-server", 2, stands_still(SECOND, None)),
            // The two remaining northbound members are one too few, which kills both containers.
            Parks(
                &[
                    "it is not safe to remove 172.18.0.5 (southbound database)",
                    "its members are unknown",
                ],
                1,
            ),
        ),
        case(51, Replace, Right("check-ovn-central", 1, stands_still(LAST, None)), Passes),
        case(
            52,
            Remove,
            Right("kick-ovn-server", 1, rejoins(LAST)),
            Stopped(&["the server at 172.18.0.5 was", "and is", "plan again"]),
        ),
        case(
            54,
            Replace,
            Right("set-central-members", 1, cut(MEMBERS, Some(4))),
            Waits(&["ovn-central: 1 of 2 pods are updated", "CrashLoopBackOff"]),
        ),
        case(
            55,
            Replace,
            Right("await-ovn-members", 1, cut(SECOND, Some(30))),
            Asks(
                "retry-members-northbound-without-control-plane-2",
                &[
                    "the northbound database has had no leader for",
                    "more than 2 election timers",
                    "check the members' logs and disks",
                ],
                1,
            ),
        ),
        case(
            61,
            Replace,
            Right("kick-ovn-server", 2, hangs(SECOND, Some(3))),
            Waits(SOUTHBOUND_TIMEOUT),
        ),
        case(61, Remove, Right("check-ovn-central", 1, hangs(LAST, None)), Passes),
    ]
}

impl Change {
    pub(crate) fn workflow(self) -> &'static str {
        match self {
            Replace | ReplaceMovingStale => "ovn-central-replace",
            Remove | RemoveAt(_) => "ovn-central-remove",
            Add => "ovn-central-add",
        }
    }

    pub(crate) fn input(self) -> Value {
        match self {
            Replace => json!({"node": "control-plane-2", "with": "worker-0"}),
            ReplaceMovingStale => {
                json!({
                    "node": "control-plane-2",
                    "with": "worker-0",
                    "terms": {"move_stale": true},
                })
            }
            Remove => json!({"node": "control-plane-2"}),
            RemoveAt(address) => json!({"node": address}),
            Add => json!({"node": "worker-0"}),
        }
    }

    /// Preapproves the kick gate.
    pub(crate) fn approvals(self) -> Vec<String> {
        vec![format!("kick-{}", self.input()["node"].as_str().unwrap_or_default())]
    }
}
