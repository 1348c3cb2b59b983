//! The only readers and writers of the facts that journals and runners pass on as text.
//!
//! Earlier releases read these words too, so they must not change.

mod author;
mod decision;
mod end;
mod error;
mod findings;
mod id;
mod obstacle;
mod overtaken;
mod pause;
mod restore;
mod texts;
mod timer;

pub(crate) use author::is_windlass;
pub use author::{
    author, fleet_of, is_same_person, is_unverified, requester, starter_name, unverified,
};
pub use decision::{
    Decision, DecisionKind, Origin, gate_title, given_reason, is_about_findings, obeying,
    persons_reason, rejection_ends_run,
};
pub use end::{
    EndCause, abandoned_error, abandoned_event, after_cancelled, ended_elsewhere_event,
    is_imposed_end, moved_event, moved_to, outcome_there,
};
pub use error::{
    PLAIN_CANCEL, before_all_advice, is_permission_missing, split_advice, split_continuation,
    without_engine_advice,
};
pub(crate) use findings::{is_about_whole_hop, leaves_member_short, says_pool_by_pool};
pub use id::{is_fleet_child, marked_held, starts_held};
pub use obstacle::{JOURNAL_AT, ObstacleKind, SILENT_RUNNER, is_ended_login};
pub(crate) use overtaken::changed_clause;
pub use overtaken::{Overtaking, over_clause};
pub use pause::{
    ADOPTED, PauseCause, START_AUTHOR, START_HOLD, is_repair, is_restore_check, is_start_hold,
};
pub use restore::{
    RESTORED, RestoreHold, ends_for_lost_stop, ends_for_restore, has_ended_for_restore,
    is_journal_line, journal_line, why_ended,
};
pub use texts::{
    FILE_CHANGED, adopted_from, cluster_left_out, handed_over, is_pause_to_replace, left_out,
    replica_in, why_left_out,
};
pub(crate) use texts::{cluster_replica_in, release_in_former_result};
pub use timer::is_renewed;
