//! Turns a healthy etcd into the shape's initial state, by the steps that would have led there.

use std::io;

use chrono::{DateTime, Utc};
use serde_json::Value;
use windlass_sim_common::world::shape::hosted_etcd::{EtcdRecovery, EtcdState};

use super::kubelet::initial_cluster;
use super::objects::peer_url;
use super::plane::{EtcdPlane, EtcdPodStage};

/// The restarts of a member that has been crashing for a while.
const EARLIER_RESTARTS: u32 = 8;

impl EtcdPlane {
    /// Does nothing after the first call.
    pub(super) fn stage(&mut self, cluster: Option<&Value>, now: DateTime<Utc>) -> io::Result<()> {
        if std::mem::replace(&mut self.staged, true) || self.healthy().is_empty() {
            return Ok(());
        }
        self.load_guest()?;
        self.backend.age(self.shape.database_mib.saturating_mul(1 << 20));
        let members = self.names();
        let state = self.shape.state;
        let broken = match state {
            EtcdState::MemberBroken | EtcdState::MemberMissing => 1,
            EtcdState::QuorumLost => 2,
            EtcdState::Healthy => 0,
            EtcdState::RestoredAlone | EtcdState::Split | EtcdState::SnapshotUrlExpired => {
                self.stage_restore(&members, now)?;
                0
            }
        };
        for member in members.iter().rev().take(broken) {
            if state == EtcdState::MemberMissing {
                self.remove_member(&members[0], member)?;
                self.backend.stop(member)?;
            } else {
                self.corrupt(member)?;
            }
            if let Some(pod) = self.pods.get_mut(member) {
                pod.restarts = EARLIER_RESTARTS;
                pod.failures = EARLIER_RESTARTS;
                pod.enter(EtcdPodStage::BackOff, Some(now));
            }
            // The others go on, so the disk of the member that broke first is the oldest.
            self.write_heartbeat(member)?;
        }
        self.run_pods(now, true)?;
        if state == EtcdState::Split {
            members.iter().try_for_each(|member| self.write_heartbeat(member))?;
        }
        self.restarted = false;
        let has_given_up = match self.shape.recovery {
            EtcdRecovery::Enabled => broken > 1,
            EtcdRecovery::Failing => broken > 0,
            EtcdRecovery::Disabled => false,
        };
        match cluster.filter(|_| has_given_up && members.len() > 1) {
            Some(cluster) => self.create_failed_job(cluster, now),
            None => Ok(()),
        }
    }

    fn write_heartbeat(&mut self, value: &str) -> io::Result<()> {
        if self.healthy().is_empty() {
            return Ok(());
        }
        let key = "/kubernetes.io/leases/kube-system/kube-controller-manager";
        self.write(vec![(key.to_owned(), Some(value.to_owned()))])
    }

    fn stage_restore(&mut self, members: &[String], now: DateTime<Utc>) -> io::Result<()> {
        let first = &members[0];
        let snapshot = self.snapshot(first)?;
        for (member, pod) in &mut self.pods {
            self.backend.stop(member)?;
            pod.enter(EtcdPodStage::Init, Some(now));
        }
        for member in members {
            self.wipe(member)?;
            if self.shape.state == EtcdState::Split {
                self.restore(member, &snapshot, &[])?;
            }
        }
        if self.shape.state != EtcdState::RestoredAlone {
            return Ok(());
        }
        let peers = initial_cluster(&self.pods[first].object).to_owned();
        let url = peer_url(first, &self.namespace);
        let flags = [
            ["--name", first],
            ["--initial-cluster", &peers],
            ["--initial-advertise-peer-urls", &url],
        ];
        self.restore(first, &snapshot, flags.as_flattened())
    }
}
