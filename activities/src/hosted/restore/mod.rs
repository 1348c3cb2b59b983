//! Removing a hosted cluster, and restoring it from an OADP backup.

mod check;
pub(super) mod hosts;
mod removal;
mod request;
pub mod selection;
mod serving;
pub(super) mod teardown;

pub use check::{CheckRestore, HostedRemoval, RestoreSurvey};
pub use removal::{AwaitHostedRemoved, AwaitOperatorPause, DeleteHosted};
pub use request::{AwaitRestore, CreateRestore};
pub use serving::AwaitHostedServing;
pub use teardown::{TearDownHosted, controllers, writers};
