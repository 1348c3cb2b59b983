//! What a run needs from a person, and by when.
//!
//! A run can need several things at once, and one answer would hide the others. So
//! [`RunModel::needs`](super::model::RunModel::needs) returns a list, which `status`, the page, the
//! metrics and the notifications all format. It follows from the history and the time alone, and
//! remembers nothing. When to call a person about it is for the notifier to decide.
//!
//! Where a view has room for one need, it takes the gravest entry of that list, which is
//! [`RunModel::first_need`](super::model::RunModel::first_need). No view decides or words it again.
//!
//! A need is urgent at once, unless it is known that it can wait. It can wait only while no
//! disruption is under way, and only until the first window that the run's next step still fits.

mod event;
mod findings;
mod halts;
mod kind;
mod list;
mod need;
mod runner;
#[cfg(test)]
mod tests;
mod timing;

pub use event::NotifyEvent;
pub use kind::Need;
pub use need::{NeedDeadline, NeedManner, NeedReading, RunNeed};
