//! Reading and opening the journal, and the files beside it.

mod import_marker;
mod left_paused;
mod open;
mod start_lock;
mod view;

pub(crate) use import_marker::{ImportMarker, refuse_unfinished_import};
pub(crate) use left_paused::left_paused;
pub(crate) use open::open_for_writing;
pub(crate) use start_lock::StartLock;
pub(crate) use view::matches_id;
pub use view::{
    JournalView, LATEST, PLAN_SIGNAL, ReadRun, ReadRuns, find_worker, is_interrupted, no_such_run,
    plan_in, short_ids,
};
