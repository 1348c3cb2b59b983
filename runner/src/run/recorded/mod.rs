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

pub use author::fleet_of;
pub(crate) use author::{
    is_same_person, is_unverified, is_windlass, requester, starter_name, unverified,
};
pub use decision::rejection_ends_run;
pub(crate) use decision::{Decision, DecisionKind, Origin, obeying, persons_reason};
pub use end::after_cancelled;
pub use end::{EndCause, is_imposed_end};
pub(crate) use end::{
    abandoned_error, abandoned_event, ended_elsewhere_event, moved_event, moved_to, outcome_there,
};
pub use error::split_continuation;
pub(crate) use error::{PLAIN_CANCEL, before_all_advice, is_permission_missing, split_advice};
pub(crate) use findings::{
    alert_name, is_about_whole_hop, is_critical_alert, leaves_member_short, resolved_alerts,
    restore_lines, says_pool_by_pool,
};
pub use id::starts_held;
pub(crate) use id::{is_fleet_child, marked_held};
pub use obstacle::ObstacleKind;
pub(crate) use obstacle::{JOURNAL_AT, SILENT_RUNNER, is_ended_login};
pub use overtaken::Overtaking;
pub(crate) use overtaken::{changed_clause, over_clause};
pub(crate) use pause::{ADOPTED, START_AUTHOR, is_repair, is_restore_check, is_start_hold};
pub use pause::{PauseCause, START_HOLD};
pub use restore::is_journal_line;
pub(crate) use restore::{
    RESTORED, RestoreHold, ends_for_lost_stop, ends_for_restore, has_ended_for_restore,
    journal_line, why_ended,
};
pub use texts::{FILE_CHANGED, left_out};
pub(crate) use texts::{
    adopted_from, cluster_left_out, handed_over, is_pause_to_replace, replica_in,
};
pub use timer::is_renewed;
