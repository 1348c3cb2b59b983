//! Decides which journal *owns* a run, when several have a copy of its history.
//!
//! A run's history can be in many places: in the journal that started it, in a replica, in a
//! restored backup, and in the journal of a colleague who has adopted the run. If two of them drove
//! the run, each would repeat steps that the other has taken. An old copy would also show a run as
//! open long after it has ended. The journals can't ask each other, so the cluster decides: its
//! lease names the journal that owns each run, and the position that the run has reached.
//!
//! Every command therefore compares its copy with the lease. `look` reads the lease, and the
//! replicas only if the lease shows a foreign owner or a newer position. From these and the local
//! history, `standing` computes the run's *standing*, without I/O. It has three facts: who the
//! owner is (this journal, another, people who finish the run from a runbook, or unknown), how the
//! owner has ended the run if this journal lacks that end, and whether the local copy is whole,
//! behind or forked. The standing decides whether a command may drive the run or record a request
//! for it, and what it advises instead.
//!
//! The invariant is that a run has one owner, that only the owner drives it, and that only the
//! owner's end counts. Ownership moves only by an adoption (`begin/adopt.rs`). Without one, a
//! journal copies in just two things (`catch_up`): events of its own run that it has lost, as after
//! a restore, and the history of a run that the owner has ended, which closes the old copy. If that
//! history is missing, or the copy has forked, the copy gets an end that names the outcome.
//! `keeper` leaves each ended history in its cluster for this purpose.
//!
//! Some details keep catching up safe:
//!
//! - A journal that was restored from a backup catches up first, and only then pauses its runs
//!   until a person has looked. A pause is an event, which would fork the run's history.
//! - A journal does not catch up while a live runner has the lease, since that runner may use a
//!   copy of this journal. Before it catches up from a directory of replicas, it waits one renewal
//!   period to see whether anyone still renews a lease that looks held.
//! - A journal may catch up without having the lease. But nothing is driven until `Claimant::take`
//!   has taken the lease and compared the journal with it.

mod catch_up;
mod copies;
mod keeper;
mod lease;
mod look;
mod standing;

pub(crate) use catch_up::{LongerHistory, closed_history, followed_by, import_histories};
pub(crate) use copies::ClusterCopies;
pub(crate) use keeper::HistoryKeeper;
pub(crate) use lease::LeaseReading;
pub(crate) use look::RunLook;
pub use standing::standing_refusal;
pub(crate) use standing::{first_difference, standing_of};
