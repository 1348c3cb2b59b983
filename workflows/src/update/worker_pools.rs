//! What the gates and rollouts of all pools in an update share.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

use windlass_cluster::PoolName;

use super::changes::Changes;
use super::mirror::Mirror;
use super::rhel::Playbooks;
use super::safeguards::Safeguards;
use super::settings::UpdateSettings;
use crate::run::Run;

/// Rolls out the pools that are paused while the control plane updates.
pub(crate) struct WorkerPools<'a> {
    pub(crate) run: &'a Run,
    pub(crate) settings: &'a UpdateSettings,
    /// The evidence of the preflight, which the plan showed too.
    pub(crate) shown: &'a str,
    /// The same for each pool's `maxUnavailable`.
    pub(crate) planned_sizes: &'a BTreeMap<PoolName, String>,
    /// Whether a pool that is done stays paused, because that pause is someone else's.
    pub(super) has_left_pause: AtomicBool,
    /// Set with `--to current`.
    pub(crate) changes: Option<&'a Changes>,
    pub(crate) mirror: &'a Mirror<'a>,
    pub(crate) safeguards: &'a Safeguards<'a>,
    pub(crate) playbooks: &'a Playbooks<'a>,
}
