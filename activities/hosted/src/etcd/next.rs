//! The next safe step for each state of a damaged etcd. Every refusal ends with it.

use super::container::CONNECTION;
use super::guard::may_discard;
use super::layout::STATEFUL_SET;
use super::status::{EtcdMember, EtcdPeer, EtcdStatus, OperatorRepair, SNAPSHOT_URL};
use crate::scale::PlaneWorkload;
use crate::target::HostedRef;

#[derive(PartialEq, Eq, Debug)]
pub(super) enum NextRepair<'a> {
    /// There is none now, for this reason.
    None(&'static str),
    /// This member's answer could not be read, so no repair is known to be needed.
    Unknown(&'a str),
    Scale,
    /// A StatefulSet makes a claim only with a new pod.
    DeletePod(&'a str),
    /// An entry of the member list that has no pod, or no vote.
    Unlist(&'a EtcdPeer),
    Defragment,
    Disarm,
    Replace(&'a str),
    Restore,
    /// No volume can be trusted to have the data.
    RestoreFile,
    /// The same, but etcd still answers.
    SaveAndRestore,
}

impl EtcdStatus {
    /// The one member whose replacement would make etcd healthy.
    fn replaceable(&self) -> Option<&EtcdMember> {
        let members = self.members.iter();
        let mut discardable = members.filter(|member| may_discard(self, &member.name).is_ok());
        discardable.next().filter(|_| discardable.next().is_none())
    }

    fn has_alarm(&self, kind: &str) -> bool {
        self.alarms().iter().any(|alarm| alarm.contains(kind))
    }

    /// Why the volumes can't be the source of a restore. Stopping etcd completes the deletion of a
    /// claim.
    pub(super) fn needs_file(&self) -> Option<&'static str> {
        let has_data = |member: &&EtcdMember| {
            let is_empty = |why: &String| why.contains(SNAPSHOT_URL);
            member.keeps_volume() && !member.report.as_ref().is_err_and(is_empty)
        };
        let mut kept = self.members.iter().filter(has_data).peekable();
        if kept.peek().is_none() {
            Some("no volume has data and outlasts its pod")
        } else if self.answering().count() > 0 && kept.all(|member| member.report.is_err()) {
            Some("the members that still answer lose their volumes when they stop")
        } else if self.has_alarm("CORRUPT") && self.data_differs() {
            Some("the volume with the highest revision may be a corrupt one")
        } else {
            None
        }
    }

    fn restore(&self) -> NextRepair<'_> {
        if self.sharded {
            NextRepair::None("a sharded etcd can't be restored; ask the vendor's support")
        } else if self.needs_file().is_none() {
            NextRepair::Restore
        } else if self.has_quorum() && !self.data_differs() {
            NextRepair::SaveAndRestore
        } else {
            NextRepair::RestoreFile
        }
    }

    pub(super) fn next_repair(&self) -> NextRepair<'_> {
        if self.members.is_empty() {
            return NextRepair::None("repair it with its own tools");
        } else if self.scale_problem().is_some() {
            return NextRepair::Scale;
        } else if let Some(member) = self.members.iter().find(|member| member.is_unread) {
            return NextRepair::Unknown(&member.name);
        } else if !self.has_quorum() {
            // The operator's repair can't succeed then, and the restore ends it.
            return self.restore();
        } else if self.repair == OperatorRepair::Running {
            return NextRepair::None("wait for the operator's repair");
        }
        let leader = self.answering().find(|(_, report)| report.leads());
        let mut peers = leader.into_iter().flat_map(|(_, it)| it.peers.iter().flatten());
        let is_odd = |peer: &&EtcdPeer| peer.learner || self.member(peer.name()).is_none();
        let doomed = self.members.iter().filter(|member| !member.keeps_volume());
        if let Some(peer) = peers.find(is_odd) {
            NextRepair::Unlist(peer)
        } else if self.has_alarm("NOSPACE") {
            NextRepair::Defragment
        } else if self.members.len() > 1 && self.has_only_stale_alarm() {
            NextRepair::Disarm
        } else if let Some(member) = self.replaceable() {
            let lacks_only_hash = self.membership_problems().is_empty() && !self.data_differs();
            match member.claim {
                Some(_) if lacks_only_hash => NextRepair::Unknown(&member.name),
                Some(_) => NextRepair::Replace(&member.name),
                None => NextRepair::DeletePod(&member.name),
            }
        } else if self.has_alarm("CORRUPT") && !self.sharded {
            NextRepair::RestoreFile
        } else if self.data_differs()
            || self.restores_from_url
            || doomed.count() * 2 > self.members.len()
        {
            self.restore()
        } else if self.problems().is_empty() {
            NextRepair::None("etcd is healthy, and needs none")
        } else {
            NextRepair::None("wait until all members but one are healthy, and no rollout goes on")
        }
    }

    /// What to do about an unhealthy etcd.
    pub(super) fn remedy(&self, cluster: &HostedRef) -> String {
        let name = &cluster.name;
        let oc = cluster.oc();
        let leader = self.answering().find(|(_, report)| report.leads());
        let connection = CONNECTION.join(" ");
        let etcdctl_in = |pod: &str| format!("{oc} exec {pod} -c etcd -- etcdctl {connection}");
        let etcdctl = etcdctl_in(leader.map_or("POD", |(name, _)| name));
        let restore = format!("windlass plan hosted-etcd-restore --cluster {name}");
        match self.next_repair() {
            NextRepair::None(why) => format!("there is no safe command now; {why}"),
            NextRepair::Unknown(member) => format!(
                "{member} may be healthy, so repair nothing yet; see why its answer can't be read \
                 with `{} endpoint hashkv`",
                etcdctl_in(member)
            ),
            NextRepair::Scale => format!(
                "unless `windlass leftovers` lists an unfinished restore, run `{}`",
                PlaneWorkload::StatefulSet(STATEFUL_SET.to_owned())
                    .scale_command(cluster, self.members.len())
            ),
            NextRepair::DeletePod(member) => format!(
                "{member} has no volume claim, and gets one with its next pod: run `{oc} delete pod \
                 {member}`"
            ),
            NextRepair::Unlist(peer) => format!(
                "remove the entry of {} with `{etcdctl} member remove {}`, then plan again",
                peer.name(),
                peer.id
            ),
            NextRepair::Defragment => format!(
                "run `{etcdctl} compaction {}`; then the same with `defrag --command-timeout=10m` in \
                 each pod, one at a time, and last with `alarm disarm`",
                self.revision().unwrap_or_default()
            ),
            NextRepair::Disarm => {
                format!("all members have the same data, so run `{etcdctl} alarm disarm`")
            }
            NextRepair::Replace(member) => format!(
                "if it does not recover, run `windlass plan hosted-etcd-replace --cluster {name} \
                 --member {member}`"
            ),
            NextRepair::Restore => format!("if it does not recover, run `{restore}`"),
            NextRepair::RestoreFile => format!(
                "if it does not recover, run `{restore} --from FILE` with a snapshot, or a copy of a \
                 sound member's member/snap/db; without one there is no safe command"
            ),
            NextRepair::SaveAndRestore => format!(
                "save the data now with `windlass start hosted-backup --cluster {name} --etcd-only`, \
                 then run `{restore} --from FILE`"
            ),
        }
    }
}
