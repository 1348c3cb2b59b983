//! How far the control plane and each pool are with an update.

use std::time::Duration;

use windlass_activities::recorder::HopState;
use windlass_activities::update::watch::{Overview, PoolOverview, Stage};
use windlass_engine::Timestamp;

use crate::local_time;
use crate::report::cause::rough;
use crate::report::format;

/// One run level updates twenty operators at once.
const OPERATORS_NAMED: usize = 3;

/// The control plane's operators, or a pool's nodes.
pub struct PartProgress {
    /// `None` for the control plane.
    pub pool: Option<String>,
    pub state: PartState,
    pub updated: usize,
    pub total: usize,
    pub note: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PartState {
    Pending,
    Updating,
    Paused,
    Updated,
}

impl PartState {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Updating => "updating",
            Self::Paused => "paused",
            Self::Updated => "updated",
        }
    }
}

impl PartProgress {
    pub fn name(&self) -> String {
        match &self.pool {
            Some(pool) => format!("pool {pool}"),
            None => "control plane".to_owned(),
        }
    }

    /// `2 of 4 nodes`.
    pub fn tally(&self) -> String {
        let thing = if self.pool.is_some() {
            "node"
        } else {
            "operator"
        };
        format!("{} of {}", self.updated, format::count(self.total, thing))
    }
}

/// Empty until the cluster has accepted a release: its numbers are those of the previous update.
pub(super) fn parts(stage: &Stage, overview: &Overview) -> Vec<PartProgress> {
    let Some(hop) = accepted_hop(stage, overview) else {
        return Vec::new();
    };
    let mut pools: Vec<_> = overview
        .pools
        .iter()
        .filter(|pool| pool.total > 0)
        .collect();
    pools.sort_by_key(|pool| pool.pool.as_str() != "master");
    let mut parts = vec![control_plane(overview, hop)];
    parts.extend(pools.into_iter().map(|pool| of_pool(pool, hop)));
    parts
}

/// The hop's versions and times, in a line.
pub(super) fn describe_hop(stage: &Stage, overview: &Overview, now: Timestamp) -> Option<String> {
    let hop = accepted_hop(stage, overview)?;
    let versions = format!("{} to {}", hop.from.as_ref()?, hop.version);
    let took = rough(hop.completed_at.unwrap_or(now).since(hop.started_at?));
    if let Some(end) = hop.completed_at {
        let end = local_time::moment(end);
        return Some(format!(
            "{versions}: the control plane took {took}, until {end}"
        ));
    }
    let usual = rough(Duration::from_secs(overview.usual_hop_seconds));
    Some(format!(
        "{versions}: {took} so far; the control plane usually takes {usual}"
    ))
}

fn accepted_hop<'a>(stage: &Stage, overview: &'a Overview) -> Option<&'a HopState> {
    let hop = overview.hop.as_ref()?;
    let is_only_requested =
        matches!(stage, Stage::ControlPlane { .. }) && hop.completed_at.is_some();
    if is_only_requested || matches!(stage, Stage::Idle { .. }) {
        return None;
    }
    Some(hop)
}

fn control_plane(overview: &Overview, hop: &HopState) -> PartProgress {
    let updating = &overview.operators_updating;
    let note = match updating.split_at(updating.len().min(OPERATORS_NAMED)) {
        ([], _) => String::new(),
        (named, []) => format!("now: {}", named.join(", ")),
        (named, more) => format!("now: {} and {} more", named.join(", "), more.len()),
    };
    PartProgress {
        pool: None,
        state: if hop.completed_at.is_some() {
            PartState::Updated
        } else {
            PartState::Updating
        },
        updated: overview.operators_updated,
        total: overview.operators,
        note,
    }
}

fn of_pool(pool: &PoolOverview, hop: &HopState) -> PartProgress {
    // Until late in a hop, a pool is up to date with the configuration of the old release.
    let has_old_config = hop.completed_at.is_none()
        && pool.completed_at.is_some()
        && pool.completed_at <= hop.started_at;
    let updated = if has_old_config { 0 } else { pool.updated };
    let state = if pool.paused {
        PartState::Paused
    } else if has_old_config {
        PartState::Pending
    } else if updated < pool.total {
        PartState::Updating
    } else {
        PartState::Updated
    };
    PartProgress {
        pool: Some(pool.pool.to_string()),
        state,
        updated,
        total: pool.total,
        note: match pool.deadline {
            Some(at) => format!("unpause before {}", local_time::day(at)),
            None => String::new(),
        },
    }
}
