//! The status of all members of a hosted etcd, and what keeps it from being healthy.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use windlass_common::silent::SilentNode;

use super::layout::{bytes_text, member_of_peer_url};

/// A member whose error names this field has an empty volume. Journals hold only the error.
pub(super) const SNAPSHOT_URL: &str = "restoreSnapshotURL";

/// One observation of a hosted etcd. Each member was queried at its own address.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct EtcdStatus {
    /// As many as the availability policy asks for; none if etcd is unmanaged.
    pub members: Vec<EtcdMember>,
    /// The StatefulSet's `spec.replicas`.
    pub replicas: usize,
    /// Whether the StatefulSet is rolling out a new template.
    pub rolling: bool,
    /// The broken member without which that rollout does not go on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout_waits_for: Option<String>,
    /// Whether further etcd clusters hold some of the resources.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sharded: bool,
    /// Whether a member with an empty volume loads `restoreSnapshotURL` instead of joining.
    pub restores_from_url: bool,
    pub repair: OperatorRepair,
}

/// The state of the hypershift operator's recovery Job.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OperatorRepair {
    #[default]
    Idle,
    /// A member is in a crash loop, so the operator starts the Job unless that is switched off.
    Expected,
    Running,
    /// The operator does not try again.
    Failed,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EtcdMember {
    /// Also the name of its pod.
    pub name: String,
    pub pod: Option<MemberObject>,
    pub claim: Option<MemberObject>,
    pub ready: bool,
    pub volume_bytes: Option<u64>,
    /// What it reports about itself, or why that is unknown.
    pub report: Result<MemberReport, String>,
    /// The node of its pod, if that is silent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silent_node: Option<SilentNode>,
    /// Whether its pod is ready, but `etcdctl` could not be run there, or printed something that we
    /// can't read. The member may well be healthy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unread: bool,
    /// Whether the scheduler has found no node for its pod.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unscheduled: bool,
}

/// A member's pod or volume claim.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MemberObject {
    pub uid: String,
    pub terminating: bool,
}

/// Ids are hexadecimal, as `etcdctl` prints them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct MemberReport {
    pub id: String,
    pub cluster_id: String,
    pub leader: Option<String>,
    pub term: u64,
    pub index: u64,
    pub revision: u64,
    pub db_bytes: u64,
    pub version: String,
    pub alarms: Vec<String>,
    /// Its own member list; `None` if it could not be read.
    pub peers: Option<Vec<EtcdPeer>>,
    /// `None` if it was not asked, or did not answer.
    pub hash: Option<KeyHash>,
}

/// An entry of a member list.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct EtcdPeer {
    pub id: String,
    /// Identifies the member: one that was added has no name until it starts.
    pub url: String,
    pub learner: bool,
}

/// The hash of all keys between two revisions. Only hashes of the same range are comparable.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KeyHash {
    pub revision: u64,
    pub compacted: i64,
    pub value: u32,
}

/// A member that answered.
pub(super) type Answering<'a> = (&'a str, &'a MemberReport);

impl EtcdPeer {
    pub(super) fn name(&self) -> &str {
        member_of_peer_url(&self.url)
    }
}

impl MemberReport {
    pub(super) fn leads(&self) -> bool {
        self.leader.as_ref() == Some(&self.id)
    }

    pub(super) fn peer(&self, name: &str) -> Option<&EtcdPeer> {
        self.peers.iter().flatten().find(|peer| peer.name() == name)
    }

    fn listed(&self) -> String {
        let names: BTreeSet<&str> = self.peers.iter().flatten().map(EtcdPeer::name).collect();
        Vec::from_iter(names).join(", ")
    }
}

impl EtcdMember {
    /// One line of evidence.
    pub fn describe(&self) -> String {
        let name = &self.name;
        let report = match &self.report {
            Ok(report) => report,
            Err(why) if self.is_unread => return format!("{name} could not be asked: {why}"),
            Err(why) => return format!("{name} does not answer: {why}"),
        };
        let role = match report.leader {
            None => "no leader",
            Some(_) if report.leads() => "leader",
            Some(_) => "follower",
        };
        let hash = report.hash.map(|hash| format!(", hash {}", hash.value));
        format!(
            "{name}: {role}, id {}, term {}, revision {}, {}{}",
            report.id,
            report.term,
            report.revision,
            bytes_text(report.db_bytes),
            hash.unwrap_or_default()
        )
    }

    /// Whether its volume exists, and outlasts its pod.
    pub(super) fn keeps_volume(&self) -> bool {
        self.claim.as_ref().is_some_and(|claim| !claim.terminating)
    }

    /// Why this member can't be counted on, whatever the others report.
    pub(super) fn problem(&self) -> Option<String> {
        let name = &self.name;
        let terminating = |object: &Option<MemberObject>| {
            object.as_ref().is_some_and(|object| object.terminating)
        };
        match &self.report {
            Err(why) if terminating(&self.pod) => Some(format!(
                "pod {name} is being deleted, which does not end while its node is down ({why})"
            )),
            Err(_) => Some(self.describe()),
            Ok(_) if terminating(&self.pod) => Some(format!("pod {name} is being deleted")),
            Ok(_) if terminating(&self.claim) => {
                Some(format!("the volume claim of {name} is being deleted"))
            }
            Ok(report) if report.leader.is_none() => Some(format!("{name} has no leader")),
            Ok(report) if report.peers.is_none() => {
                Some(format!("{name} does not return its member list"))
            }
            Ok(_) if !self.ready => Some(format!("pod {name} is not ready")),
            Ok(_) => None,
        }
    }
}

impl EtcdStatus {
    pub fn member(&self, name: &str) -> Option<&EtcdMember> {
        self.members.iter().find(|member| member.name == name)
    }

    pub fn names(&self) -> Vec<String> {
        let names = self.members.iter().map(|member| member.name.clone());
        names.collect()
    }

    /// One line for each member.
    pub fn describe(&self) -> Vec<String> {
        self.members.iter().map(EtcdMember::describe).collect()
    }

    /// The highest revision that a member reports.
    pub fn revision(&self) -> Option<u64> {
        self.answering().map(|(_, report)| report.revision).max()
    }

    /// Why etcd is not healthy; empty if it is.
    pub fn problems(&self) -> Vec<String> {
        let mut problems = self.membership_problems();
        let answering: Vec<Answering<'_>> = self.answering().collect();
        problems.extend(data_problem(&answering, problems.is_empty()));
        problems
    }

    /// The problems that show without hashing the keys.
    pub(super) fn membership_problems(&self) -> Vec<String> {
        let mut problems = Vec::from_iter(self.scale_problem());
        problems.extend(self.members.iter().filter_map(EtcdMember::problem));
        let answering: Vec<Answering<'_>> = self.answering().collect();
        if let Some(difference) = disagreement(&answering) {
            problems.push(difference.describe());
        } else {
            problems.extend(self.list_problems(&answering, None));
        }
        problems.extend(alarms(&answering).map(alarm_text));
        problems
    }

    /// The alarms that any member reports, each once.
    pub(super) fn alarms(&self) -> Vec<&str> {
        alarms(&self.answering().collect::<Vec<_>>()).collect()
    }

    /// Whether etcd has a `CORRUPT` alarm although all members have the same data, and has no other
    /// problem. Such an alarm may itself keep the pods from being ready.
    pub(super) fn has_only_stale_alarm(&self) -> bool {
        let mut disarmed = self.clone();
        for member in &mut disarmed.members {
            member.ready = true;
            if let Ok(report) = &mut member.report {
                report.alarms.retain(|alarm| !alarm.contains("CORRUPT"));
            }
        }
        !self.alarms().is_empty() && disarmed.problems().is_empty()
    }

    pub(super) fn answering(&self) -> impl Iterator<Item = Answering<'_>> {
        self.members
            .iter()
            .filter_map(|member| Some((member.name.as_str(), member.report.as_ref().ok()?)))
    }

    pub(super) fn scale_problem(&self) -> Option<String> {
        let wanted = self.members.len();
        (self.replicas != wanted)
            .then(|| format!("StatefulSet etcd has {} replicas instead of {wanted}", self.replicas))
    }

    /// Compares the member list, on which all agree, with the expected members. `optional` may be
    /// missing from it.
    pub(super) fn list_problems(
        &self,
        answering: &[Answering<'_>],
        optional: Option<&str>,
    ) -> Vec<String> {
        let mut lists = answering.iter().filter_map(|(_, it)| it.peers.as_ref());
        let Some(peers) = lists.next() else {
            return Vec::new();
        };
        let missing = self.members.iter().filter_map(|member| {
            let name = member.name.as_str();
            let listed = peers.iter().any(|peer| peer.name() == name);
            (!listed && Some(name) != optional)
                .then(|| format!("{name} is missing from the member list"))
        });
        let odd = peers.iter().filter_map(|peer| {
            if self.member(peer.name()).is_none() {
                Some(format!("the member list has an extra entry: {}", peer.url))
            } else {
                peer.learner.then(|| format!("{} is a learner", peer.name()))
            }
        });
        missing.chain(odd).collect()
    }

    pub(super) fn data_differs(&self) -> bool {
        data_problem(&self.answering().collect::<Vec<_>>(), false).is_some()
    }

    /// Whether members run as separate clusters, which never heals.
    pub fn is_split(&self) -> bool {
        let answering = self.answering().collect::<Vec<_>>();
        matches!(disagreement(&answering), Some(Disagreement::Split(_)))
    }

    /// Whether more than half of the members follow one leader.
    pub fn has_quorum(&self) -> bool {
        let following = |leader: &String| {
            let follows = |(_, report): &Answering<'_>| report.leader.as_ref() == Some(leader);
            self.answering().filter(follows).count()
        };
        let mut leaders = self.answering().filter_map(|(_, it)| it.leader.as_ref());
        !self.is_split() && leaders.any(|leader| following(leader) * 2 > self.members.len())
    }
}

pub(super) enum Disagreement {
    /// Members run as separate clusters.
    Split(String),
    /// Members of one cluster differ on its member list or its leader.
    View(String),
}

impl Disagreement {
    pub(super) fn describe(self) -> String {
        match self {
            Self::Split(how) => format!("etcd is split: {how}"),
            Self::View(how) => how,
        }
    }
}

/// The first difference in how members see their cluster. Equal ids prove nothing: they are derived
/// from names and addresses.
pub(super) fn disagreement(answering: &[Answering<'_>]) -> Option<Disagreement> {
    let alone = |(_, report): &&Answering<'_>| {
        report.leads() && report.peers.as_ref().is_some_and(|peers| peers.len() == 1)
    };
    let alone: Vec<&str> = answering.iter().filter(alone).map(|it| it.0).collect();
    if alone.len() > 1 {
        return Some(Disagreement::Split(format!(
            "{} each run as a separate cluster of one member, with its own data",
            alone.join(", ")
        )));
    }
    let following: Vec<&Answering<'_>> =
        answering.iter().filter(|(_, report)| report.leader.is_some()).collect();
    following.windows(2).find_map(|pair| {
        let (a, first) = pair[0];
        let (b, second) = pair[1];
        let both_list = first.peers.is_some() && second.peers.is_some();
        if first.cluster_id != second.cluster_id {
            Some(Disagreement::Split(format!(
                "{a} is in cluster {}, {b} in cluster {}",
                first.cluster_id, second.cluster_id
            )))
        } else if both_list && first.peers != second.peers {
            Some(Disagreement::View(format!(
                "the member lists differ: {a} has {}; {b} has {}",
                first.listed(),
                second.listed()
            )))
        } else if (&first.leader, first.term) != (&second.leader, second.term) {
            Some(Disagreement::View(format!("{a} and {b} disagree on the leader or its term")))
        } else {
            None
        }
    })
}

/// Compares the hashes. A hash that is missing counts only if it is `required`.
pub(super) fn data_problem(answering: &[Answering<'_>], required: bool) -> Option<String> {
    let hashes: Vec<(&str, KeyHash)> =
        answering.iter().filter_map(|(name, report)| Some((*name, report.hash?))).collect();
    let differs = hashes.windows(2).find_map(|pair| {
        let (a, first) = pair[0];
        let (b, second) = pair[1];
        if first.revision != second.revision {
            Some(format!(
                "the members have different data: {a} is at revision {}, {b} at revision {}",
                first.revision, second.revision
            ))
        } else if first.compacted != second.compacted {
            Some(format!(
                "the hashes of {a} and {b} can't be compared: they are compacted to different \
                 revisions"
            ))
        } else {
            (first.value != second.value).then(|| {
                format!(
                    "the members have different data: at revision {}, {a} has hash {} and {b} has \
                     {}",
                    first.revision, first.value, second.value
                )
            })
        }
    });
    let (unhashed, _) = answering
        .iter()
        .find(|(_, report)| report.hash.is_none())
        .filter(|_| required && answering.len() > 1)
        .copied()
        .unzip();
    differs.or(unhashed.map(|name| format!("{name} does not return the hash of its keys")))
}

/// Every member reports the alarms of all.
pub(super) fn alarms<'a>(answering: &[Answering<'a>]) -> impl Iterator<Item = &'a str> + use<'a> {
    let all = answering.iter().flat_map(|(_, report)| &report.alarms);
    all.map(String::as_str).collect::<BTreeSet<_>>().into_iter()
}

pub(super) fn alarm_text(alarm: &str) -> String {
    format!("etcd has an alarm ({alarm})")
}
