//! How far the control plane and each pool are with an update.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_activities::recorder::HopState;
use windlass_activities::update::watch::{
    Overview, PoolOverview, PoolReleases, Stage, WatchReport,
};
use windlass_engine::Timestamp;

use crate::local_time;
use crate::report::cause::rough;
use crate::report::progress::{Part, PartProgress, PartState};

/// One run level updates twenty operators at once.
const OPERATORS_NAMED: usize = 3;

/// Empty until the cluster has accepted a release: its numbers are those of the previous update.
pub(super) fn parts(stage: &Stage, report: &WatchReport, is_stuck: bool) -> Vec<PartProgress> {
    let overview = &report.overview;
    let Some(hop) = accepted_hop(stage, overview) else {
        return Vec::new();
    };
    let mut pools: Vec<_> = overview.pools.iter().filter(|pool| pool.total > 0).collect();
    pools.sort_by_key(|pool| pool.pool.as_str() != "master");
    let mut parts = vec![control_plane(overview, hop)];
    parts.extend(pools.into_iter().map(|pool| of_pool(pool, hop, report, is_stuck)));
    parts
}

/// The hop's versions and times, in a line.
pub(super) fn describe_hop(
    stage: &Stage,
    report: &WatchReport,
    is_stuck: bool,
    now: Timestamp,
) -> Option<String> {
    let hop = accepted_hop(stage, &report.overview)?;
    let from = hop.from.as_ref()?;
    let versions = if *from == hop.version {
        format!("{from} to another image of it, probably multi-architecture")
    } else {
        format!("{from} to {}", hop.version)
    };
    let elapsed = hop.completed_at.unwrap_or(now).since(hop.started_at?);
    let took = rough(elapsed);
    if let Some(end) = hop.completed_at {
        let end = local_time::moment(end);
        return Some(format!("{versions}: the control plane took {took}, until {end}"));
    }
    let usual = Duration::from_secs(report.overview.usual_hop_seconds);
    let left = match hop_left(report, hop, usual) {
        Some(left) if !is_stuck => format!(", about {} left", rough(left)),
        Some(_) | None => String::new(),
    };
    Some(format!(
        "{versions}: {took} so far{left}; the control plane usually takes {}",
        rough(usual)
    ))
}

/// A hop updates the operators, and then reboots the control plane's nodes.
fn hop_left(report: &WatchReport, hop: &HopState, usual: Duration) -> Option<Duration> {
    let mut pools = report.overview.pools.iter();
    let masters = pools.find(|pool| pool.pool.as_str() == "master")?;
    let part = of_pool(masters, hop, report, false);
    if part.state != PartState::Pending {
        return part.left;
    }
    let reboots = time_for(masters.total, masters, report)?;
    let all = u32::try_from(report.overview.operators).ok()?;
    let updated = u32::try_from(report.overview.operators_updated).ok()?;
    let each = usual.saturating_sub(reboots).checked_div(all)?;
    Some(reboots + each * all.saturating_sub(updated))
}

fn time_for(nodes: usize, pool: &PoolOverview, report: &WatchReport) -> Option<Duration> {
    let at_once = report.releases.get(pool.pool.as_str())?.at_once;
    let rounds = u32::try_from(nodes.div_ceil(at_once.max(1))).ok()?;
    Duration::from_secs(report.usual_node_seconds?).checked_mul(rounds)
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
        part: Part::ControlPlane,
        state: if hop.completed_at.is_some() { PartState::Updated } else { PartState::Updating },
        updated: overview.operators_updated,
        under_way: 0,
        total: overview.operators,
        value: None,
        left: None,
        note,
        is_past: false,
    }
}

fn of_pool(
    pool: &PoolOverview,
    hop: &HopState,
    report: &WatchReport,
    is_stuck: bool,
) -> PartProgress {
    let releases = report.releases.get(pool.pool.as_str());
    let mut notes = Vec::new();
    // Until late in a hop, a pool is up to date with the configuration of the old release.
    let has_old_config = match releases.and_then(|it| it.target.as_ref()) {
        Some(target) if hop.from.as_ref() != Some(&hop.version) => *target != hop.version,
        _ if hop.completed_at.is_some() || pool.completed_at.is_none() => false,
        _ => {
            notes.push("probably, by the pool's times".to_owned());
            pool.completed_at <= hop.started_at
        }
    };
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
    let mut left = None;
    if state == PartState::Updating && !is_stuck {
        left = time_for(pool.total - updated, pool, report);
    }
    notes.extend(left.map(|left| format!("about {} left", rough(left))));
    notes.extend(pool.deadline.map(|at| format!("unpause before {}", local_time::day(at))));
    notes.extend(releases.and_then(count_releases));
    PartProgress {
        part: Part::Pool(pool.pool.to_string()),
        state,
        updated,
        under_way: 0,
        total: pool.total,
        value: None,
        left,
        note: notes.join("; "),
        is_past: false,
    }
}

/// `3 at 4.16.21, 1 at 4.17.11`.
fn count_releases(releases: &PoolReleases) -> Option<String> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for release in releases.nodes.values() {
        *counts.entry(release.as_str()).or_default() += 1;
    }
    let each = counts.iter().map(|(release, nodes)| format!("{nodes} at {release}"));
    (!counts.is_empty()).then(|| each.collect::<Vec<_>>().join(", "))
}
