//! The only readers and writers of the facts that journals and runners pass on as text.
//!
//! Earlier releases read these words too, so they must not change.

mod end;
mod error;
mod obstacle;
mod pause;
mod texts;

pub use end::{EndCause, is_imposed_end};
pub(crate) use end::{abandoned_error, abandoned_event, moved_event, moved_to};
pub(crate) use error::{before_all_advice, is_permission_missing, split_advice};
pub use obstacle::ObstacleKind;
pub(crate) use obstacle::{JOURNAL_AT, SILENT_RUNNER};
pub(crate) use pause::{ADOPTED, ONLY_ENDS, START_AUTHOR, is_restore_check};
pub use pause::{PauseCause, START_HOLD};
pub(crate) use texts::{
    adopted_from, cluster_left_out, handed_over, is_hand_over, journal_line, replica_in,
};
pub use texts::{is_journal_line, left_out};
