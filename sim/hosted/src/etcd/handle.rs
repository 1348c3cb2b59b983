//! A test's access to one hosted cluster's etcd.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use windlass_sim_common::world::shape::hosted_etcd::EtcdRecovery;

use super::backend::EtcdAlarm;
use super::disks::tree;
use super::facts::EtcdMemberFacts;
use super::plane::EtcdPlane;

/// The etcd of a hosted cluster. Members are named like their pods: `etcd-0`.
#[derive(Clone)]
pub struct HostedEtcd {
    pub(super) plane: Arc<Mutex<EtcdPlane>>,
    pub(super) is_real: bool,
    pub(super) wake: Arc<dyn Fn() + Send + Sync>,
}

impl HostedEtcd {
    pub(super) fn read<T>(&self, action: impl FnOnce(&mut EtcdPlane) -> T) -> T {
        let mut plane = self.plane.lock();
        plane.follow_guest();
        action(&mut plane)
    }

    fn change<T>(&self, action: impl FnOnce(&mut EtcdPlane) -> T) -> T {
        let result = self.read(action);
        (self.wake)();
        result
    }

    /// The members that answer.
    pub fn members(&self) -> Vec<EtcdMemberFacts> {
        self.read(EtcdPlane::members)
    }

    /// A member's own keys and values.
    pub fn keys(&self, member: &str) -> io::Result<BTreeMap<String, String>> {
        self.read(|plane| plane.keys(member))
    }

    /// Writes through any member that has a quorum.
    pub fn put(&self, key: &str, value: &str) -> io::Result<()> {
        self.read(|plane| plane.write(vec![(key.to_owned(), Some(value.to_owned()))]))
    }

    /// The file that `snapshot save` writes, from the first member that runs.
    pub fn snapshot(&self) -> io::Result<Vec<u8>> {
        self.read(|plane| {
            let member = plane.names().into_iter().find(|member| plane.is_up(member));
            plane.snapshot(&member.ok_or_else(|| io::Error::other("no member runs"))?)
        })
    }

    /// Every file and directory on a member's volume, relative to `/var/lib`.
    pub fn files(&self, member: &str) -> io::Result<Vec<String>> {
        self.read(|plane| {
            plane.backend.flush()?;
            let paths = tree(&plane.volume_root(member)?)?;
            Ok(paths.iter().map(|path| path.display().to_string()).collect())
        })
    }

    /// Kills a member's process. Its container restarts.
    pub fn crash(&self, member: &str) -> io::Result<()> {
        self.change(|plane| plane.backend.stop(member))
    }

    /// Damages a member's write-ahead log, so that it crashes at every start. Its database file
    /// stays readable.
    pub fn corrupt(&self, member: &str) -> io::Result<()> {
        self.change(|plane| plane.corrupt(member))
    }

    /// Corrupts every member but `etcd-0`.
    pub fn lose_quorum(&self) -> io::Result<()> {
        self.corrupt("etcd-2")?;
        self.corrupt("etcd-1")
    }

    /// Removes a member from the list. It then crashes at every start.
    pub fn remove_member(&self, member: &str) -> io::Result<()> {
        self.change(|plane| {
            let through = plane.healthy().into_iter().find(|other| other != member);
            let through =
                through.ok_or_else(|| io::Error::other("no other member has a quorum"))?;
            if plane.remove_member(&through, member)? {
                Ok(())
            } else {
                Err(io::Error::other(format!("{member} is not in the list")))
            }
        })
    }

    /// Raises `NOSPACE`, as a database over its quota does. Writes then fail.
    pub fn raise_no_space(&self, member: &str) -> io::Result<()> {
        self.change(|plane| plane.backend.raise_alarm(member, EtcdAlarm::NoSpace))
    }

    /// Raises `CORRUPT`, as a member with another hash does. Writes then fail, but no key changes.
    pub fn raise_corrupt(&self, member: &str) -> io::Result<()> {
        self.change(|plane| plane.backend.raise_alarm(member, EtcdAlarm::Corrupt))
    }

    pub fn set_recovery(&self, recovery: EtcdRecovery) {
        self.change(|plane| plane.shape.recovery = recovery);
    }

    /// Harm done by clients, members that differ, and pods left on the volumes.
    pub fn violations(&self) -> Vec<String> {
        self.read(EtcdPlane::check)
    }
}
