//! The etcd servers of one control plane, modelled or real.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use windlass_sim_common::containers::Output;
use windlass_sim_common::world::shape::hosted_etcd::EtcdVersion;

use super::command::EtcdCommand;

/// The database, relative to the data directory.
pub(super) const DATABASE_FILE: &str = "member/snap/db";
pub(super) const WAL_DIR: &str = "member/wal";

/// Start parameters of a server. With data on its disk, it ignores `peers` and `joins`.
#[derive(Clone, Debug)]
pub(super) struct EtcdLaunch {
    pub(super) member: String,
    pub(super) version: EtcdVersion,
    pub(super) data_dir: PathBuf,
    /// `--initial-cluster`: names and peer URLs.
    pub(super) peers: Vec<(String, String)>,
    /// `--initial-cluster-state=existing`.
    pub(super) joins: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum EtcdHealth {
    /// It answers linearizable reads.
    Ready,
    Unready,
    /// The process ended with this message.
    Exited(String),
}

/// A key and its new value; `None` deletes it.
pub(super) type KeyChange = (String, Option<String>);

/// Runs the servers. Calls to real ones block until the members have reacted.
pub(super) trait EtcdBackend: Send {
    /// The version, if it does not depend on the image.
    fn version(&self) -> Option<EtcdVersion> {
        None
    }

    fn start(&mut self, launch: EtcdLaunch) -> io::Result<()>;

    /// Stops a server if it runs. Its files remain.
    fn stop(&mut self, member: &str) -> io::Result<()>;

    fn health(&mut self, member: &str) -> EtcdHealth;

    /// Runs a tool; also returns the virtual time that it spends waiting.
    fn run(&mut self, command: &EtcdCommand) -> (Output, Duration);

    /// Writes through a member, as an API server would.
    fn write(&mut self, member: &str, changes: Vec<KeyChange>) -> io::Result<()>;

    /// Raises the alarm of a database that exceeds its quota.
    fn raise_no_space(&mut self, member: &str) -> io::Result<()>;

    /// Brings the files up to date before something else reads them.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }

    /// Turns a new cluster into one that has run for weeks, with a database of this size.
    fn age(&mut self, database_bytes: u64) {
        let _ = database_bytes;
    }
}
