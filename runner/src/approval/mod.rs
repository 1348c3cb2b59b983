//! Rules about who approves: not the starter, and two people.
//!
//! A server records its rules with the journal, and what it takes to recognize each person's token.
//! So a command keeps the same rules, also while no server runs.

mod admit;
mod ahead;
mod aliases;
mod first;
mod hold;
mod imported;
mod members;
mod names;
mod quorum;
mod rules;
mod team;
mod wave;
mod withdraw;

pub use ahead::{GatesAhead, refuse_rejection_ahead};
pub use first::first_approval_action;
pub use hold::awaits_hold;
pub(crate) use hold::hold_request;
pub(crate) use imported::began_under_rule;
pub use members::{MemberGates, waits_for_turn};
pub(crate) use names::RuledCluster;
pub use quorum::Quorum;
pub use rules::{ApprovalRule, ApprovalRules};
pub use team::{Person, PresentedToken, fingerprint};
pub use wave::{
    ClusterGate, ClustersAnswer, ClustersRequest, FleetClusters, GateResults, GateSender,
};
pub(crate) use withdraw::withdrawals_of_all;
pub use withdraw::{has_unused_approval, withdrawable};
