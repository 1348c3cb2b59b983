//! Moving a hosted cluster to another management cluster.

mod acceptance;
mod check;
mod copy;
mod fence;
mod network;
#[cfg(test)]
mod tests;

pub use acceptance::AwaitTargetAccepts;
pub use check::{CheckMove, MoveSurvey};
pub use copy::{AwaitBackupSynced, CheckCopyStopped, DiscardCopy};
pub use fence::{CheckSourceFence, ResumeTarget, SourceFence};
pub use network::{ListNetworkPods, NetworkPod, RestartNetworkPod, WithdrawRoutes};
