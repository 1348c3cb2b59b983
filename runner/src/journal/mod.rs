//! Reading and opening the journal, and the files beside it.

mod damaged;
mod etcd_connection;
mod etcd_reader;
mod followed;
mod import_marker;
mod left_paused;
mod location;
mod node_times;
mod notes;
mod open;
mod read_once;
mod records;
mod reverted;
mod scope;
mod scratch;
mod selection;
mod start_lock;
mod view;
mod workers;

pub(crate) use damaged::damage_obstacles;
pub use damaged::is_of_one_run;
pub(crate) use etcd_connection::LazyEtcd;
pub(crate) use followed::FollowedRuns;
pub(crate) use import_marker::{ImportMarker, refuse_unfinished_import};
pub(crate) use left_paused::{left_behind, left_paused};
pub use location::{EtcdLocation, JournalLocation};
pub(crate) use node_times::node_times;
pub(crate) use open::{open_for_writing, open_on};
pub(crate) use read_once::JournalMemory;
pub use records::JournalRecords;
pub use reverted::{RevertedChanges, retain_leftovers};
pub(crate) use scratch::ScratchFiles;
pub(crate) use start_lock::StartLock;
pub use view::{JournalView, LATEST, ReadRun, ReadRuns, RunLog, find_worker, no_such_run};
pub(crate) use view::{lock_owner, matches_id};
pub use workers::JournalWorkers;
