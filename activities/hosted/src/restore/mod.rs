//! Removing a hosted cluster, and restoring it from an OADP backup.

mod address;
mod check;
pub(crate) mod hosts;
mod remains;
mod removal;
mod request;
mod rights;
pub mod selection;
pub(crate) mod serving;
mod survey;
pub(crate) mod teardown;
#[cfg(test)]
mod tests;
mod unpause;

pub use address::{ApiAddress, AwaitApiAddress};
pub use check::CheckRestore;
pub use removal::{AwaitHostedRemoved, AwaitOperatorPause, DeleteHosted};
pub use request::{AwaitRestore, CreateRestore};
pub use rights::FindRestoreRights;
pub use serving::AwaitHostedServing;
pub use survey::{HostedRemoval, RestoreSurvey};
pub use teardown::{TearDownHosted, controllers, writers};
pub use unpause::LiftDeletionPauses;
