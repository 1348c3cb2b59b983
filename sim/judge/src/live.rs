//! The network operator goes on with a live migration after its run has ended. That run's approval
//! and windows decide about it, until a later run adopts it or changes the cluster.

use std::ops::Range;

use chrono::{DateTime, Utc};
use windlass_sim::disruption::{Cause, Disruption, Kind};

use crate::cover::LIVE;
use crate::decisions::Decisions;
use crate::evidence::Write;

/// A write to one of these may start a rollout.
const ROLLING: [&str; 9] = [
    "clusterversions",
    "containerruntimeconfigs",
    "images",
    "kubeletconfigs",
    "machineconfigpools",
    "machineconfigs",
    "networks",
    "nodes",
    "proxies",
];

/// Whether a live migration makes such disruptions.
pub(crate) fn may_cause(disruption: &Disruption) -> bool {
    let is_rollout = matches!(disruption.cause, Cause::Rollout(_));
    disruption.hosted.is_none() && (is_rollout || disruption.kind == Kind::NetworkSwitch)
}

/// The time after the start of the next run in which the first of these `runs` still answers for
/// the disruptions.
pub(crate) fn time_after_run(
    runs: &[Decisions<'_>],
    writes: &[Write<'_>],
) -> Option<Range<DateTime<Utc>>> {
    let (run, later) = runs.split_first()?;
    let from = later.first()?.began.at;
    let (_, left) = run.end()?;
    run.gates.approved_at(LIVE, from)?;
    left.iter().find(|key| *key == "network-migration")?;
    let approvals = later.iter().flat_map(|run| run.gates.approvals());
    let adoptions = approvals.filter_map(|(gate, at)| (gate == "adopt").then_some(at));
    let changes = writes.iter().filter(|it| it.is_to(&ROLLING));
    let changes = changes.map(|it| it.when.at).filter(|at| *at >= from);
    let until = adoptions.chain(changes).min();
    Some(from..until.unwrap_or(DateTime::<Utc>::MAX_UTC))
}
