//! The workflows: deterministic async functions, one per file, that read like their runbooks.
//!
//! Each subject has a folder, and imports another only through a seam that its `mod.rs` states.
//! What they share is in `run` and `steps`.
//!
//! Nothing here may use a clock, randomness or the environment, or touch a cluster. All external
//! input comes through activities and is recorded in the journal.

mod activities;
pub mod calendar;
mod catalogue;
mod declaration;
mod duration;
pub mod fate;
pub mod fleet;
mod goal;
pub mod hosted;
mod inheritance;
pub mod kuryr;
pub mod local;
pub mod login;
pub mod mirror;
pub mod network;
mod operators;
mod options;
pub mod ovn_central;
mod patch;
pub mod plain;
pub mod plan;
pub mod recorded;
pub mod roles;
mod run;
mod steps;
pub mod stops;
#[cfg(test)]
mod testing;
pub mod update;
pub mod vsphere;
pub mod watch;

pub use catalogue::{
    CATALOGUE, cards, declaration_of, has_goal, has_rechecks, local_use_of, options_of, register,
    register_with_turns,
};
pub use declaration::{Declaration, DrivenField, InputForm};
pub use fleet::FLEET;
pub use goal::Goal;
pub use inheritance::{HostedRollout, InheritsFrom, RolloutTarget};
pub use options::Options;
pub use patch::PATCHES;
pub use plan::{PlacedStep, Plan, PlannedStep};
pub use run::hooks::{HOOK_SIGNAL, hook_and_stage, hook_of_run};
pub use run::requests::{UNFINISHED, UPDATE_REQUEST, is_request};
pub use run::window::{Override, WINDOW_SIGNAL};
pub use run::{ASKS_AGAIN_AFTER, CHECKS_HOLD, DESPITE_GATE, next_recheck};
pub use run::{Exception, Extras, NEWS, Precondition, Run, WINDOW_CLOSE};
pub use steps::accounts::{UNASKED_SIGNAL, news_in};
pub use steps::health_checks::is_health_check_pause;
pub use steps::pools::paused_pool;
pub use update::settings::{InheritedOption, UpdateSettings};
pub use update::{BLOCKED_SIGNAL, NEW_POOL_SIGNAL, TARGET_SIGNAL, is_guard, lifted_text};
pub use vsphere::stopped_vm;

/// The words of our own texts and stored types, one to a line, which a bug report keeps. Most come
/// from the workflows' steps. `scripts/public-words` writes the list.
pub const PUBLIC_WORDS: &str = include_str!("../public-words.txt");

// The registered names.
pub const CANARY_DRILL: &str = update::CANARY_DRILL.name;
pub const CLUSTER_UPDATE: &str = update::CLUSTER_UPDATE.name;
pub const EUS_UPDATE: &str = update::EUS_UPDATE.name;
pub const HOSTED_BACKUP: &str = hosted::backup::HOSTED_BACKUP.name;
pub const HOSTED_CONFIG: &str = hosted::config::HOSTED_CONFIG.name;
pub const HOSTED_ETCD_REPLACE: &str = hosted::etcd_replace::HOSTED_ETCD_REPLACE.name;
pub const HOSTED_ETCD_RESTORE: &str = hosted::etcd_restore::HOSTED_ETCD_RESTORE.name;
pub const HOSTED_MOVE: &str = hosted::relocate::HOSTED_MOVE.name;
pub const HOSTED_POOL_REPLACE: &str = hosted::pool_replace::HOSTED_POOL_REPLACE.name;
pub const HOSTED_RESTART: &str = hosted::restart::HOSTED_RESTART.name;
pub const HOSTED_RESTORE: &str = hosted::restore::HOSTED_RESTORE.name;
pub const HOSTED_UPDATE: &str = hosted::update::HOSTED_UPDATE.name;
pub const KURYR_TO_OVN: &str = kuryr::KURYR_TO_OVN.name;
pub const OVN_CENTRAL_ADD: &str = ovn_central::OVN_CENTRAL_ADD.name;
pub const OVN_CENTRAL_REMOVE: &str = ovn_central::OVN_CENTRAL_REMOVE.name;
pub const OVN_CENTRAL_REPLACE: &str = ovn_central::OVN_CENTRAL_REPLACE.name;
pub const OVN_TO_SDN: &str = network::OVN_TO_SDN.name;
pub const RELEASE_MIRROR: &str = mirror::RELEASE_MIRROR.name;
pub const SDN_TO_OVN: &str = network::SDN_TO_OVN.name;
pub const VSPHERE_HARDWARE: &str = vsphere::VSPHERE_HARDWARE.name;
pub const WATCH: &str = watch::WATCH.name;
