//! Compares offline and live network migration in a plan.

use std::time::Duration;

use serde::Serialize;
use windlass_activities::card::Spread;
use windlass_activities::network::check::{PROXY_CHECK, needs_newer_release};
use windlass_activities::network::egress::Egress;
use windlass_activities::network::fit::rollout_in_rounds;
use windlass_activities::network::live::AwaitLivePhase;
use windlass_activities::network::reboot::AwaitReboots;
use windlass_activities::openshift::pool::{AwaitPool, side_by_side};

use super::sources::{PlanSources, activities, outage};
use crate::SDN_TO_OVN;
use crate::duration::format_duration;

/// One migration method for this cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct MigrationMethod {
    /// `offline` or `live`.
    pub name: &'static str,
    /// Whether the plan uses this method.
    pub planned: bool,
    /// Live is recommended, unless it has blockers of its own that no update removes.
    pub recommended: bool,
    /// The median pod network outage.
    pub outage_seconds: u64,
    /// The median duration of the migration.
    pub p50_seconds: u64,
    /// Blockers specific to this method.
    pub blockers: Vec<String>,
}

/// Compares the methods, given the planned one's duration; empty if there is no choice.
pub(super) fn compare(sources: &PlanSources<'_>, planned_seconds: u64) -> Vec<MigrationMethod> {
    let draft = sources.draft;
    let (Some(report), Some(input)) = (&draft.migration, &draft.options.migration) else {
        return Vec::new();
    };
    let Some(blockers) = report.ways.clone().filter(|_| !input.adopt) else {
        return Vec::new();
    };
    // Both roll the pools out once. Then offline has its outage, and live a second rollout.
    let outage = outage(sources)
        .map_or(Spread::REBOOT_ALL.p50_seconds + 2 * Spread::RECONCILE.p50_seconds, |(p50, _)| p50);
    let rollout = side_by_side(sources.estimates, &report.pools).p50_seconds;
    let only_live = rollout + 2 * Spread::DAEMON_ROLLOUT.p50_seconds;
    // Rounds take one pool after another. A cluster that would lose egress IPs has none.
    let loses_egress_ips =
        sources.workflow == SDN_TO_OVN && report.egress.as_ref().is_some_and(Egress::has_ips);
    let mut only_offline = outage;
    if input.estimates.is_some() && !loses_egress_ips {
        only_offline += rollout_in_rounds(sources.estimates, &report.pools).p50_seconds - rollout;
    }
    let own = if input.live { only_live } else { only_offline };
    let shared = planned_seconds.saturating_sub(own);
    let prefers_live = blockers.live.iter().all(|it| needs_newer_release(it));
    vec![
        MigrationMethod {
            name: "offline",
            planned: !input.live,
            recommended: !prefers_live,
            outage_seconds: outage,
            p50_seconds: shared + only_offline,
            blockers: blockers.offline,
        },
        MigrationMethod {
            name: "live",
            planned: input.live,
            recommended: prefers_live,
            outage_seconds: 0,
            p50_seconds: shared + only_live,
            blockers: blockers.live,
        },
    ]
}

/// The comparison as labelled lines.
pub(super) fn describe(ways: &[MigrationMethod]) -> Vec<(&'static str, String)> {
    let Some(better) = ways.iter().find(|method| method.recommended) else {
        return Vec::new();
    };
    let time = |seconds: u64| format_duration(Duration::from_secs(seconds.div_ceil(60) * 60));
    let mut lines = Vec::new();
    for method in ways {
        let outage = if method.outage_seconds == 0 {
            "no outage".to_owned()
        } else {
            format!("outage {}", time(method.outage_seconds))
        };
        let planned = if method.planned { " (this plan)" } else { "" };
        lines.push((method.name, format!("about {}, {outage}{planned}", time(method.p50_seconds))));
        lines.extend(
            method.blockers.iter().map(|blocker| (method.name, format!("blocked: {blocker}"))),
        );
    }
    let advice = match (better.name, better.planned) {
        ("live", _) if !better.blockers.is_empty() => {
            "update first, then live, without an outage; `windlass plan eus-update --to 4.18` shows how"
        }
        ("live", true) => "live, which the vendor prefers",
        ("live", false) => "live, which the vendor prefers: add --live",
        (_, true) => "offline, because live is blocked",
        (_, false) => "offline, unless you can resolve what blocks live: leave out --live",
    };
    lines.push(("recommended", advice.to_owned()));
    lines.push((
        "support",
        "the vendor advises against automating this migration with scripts or tools".to_owned(),
    ));
    lines
}

/// Reboots per node; `None` for an adopted migration, where it varies by node.
pub(super) fn reboots_per_node(sources: &PlanSources<'_>) -> Option<usize> {
    // The control plane never goes in rounds.
    let pools = sources.draft.migration.as_ref()?.pools.iter();
    let pool = &pools.min_by_key(|pool| !pool.required)?.name;
    let input = sources.draft.options.migration.as_ref();
    input.filter(|input| !input.adopt)?;
    let at_once = activities::<AwaitReboots>(sources).count();
    let rollouts = activities::<AwaitPool>(sources)
        .filter(|asked| asked.input.to().is_ok_and(|wait: AwaitPool| wait.pool == *pool))
        .count();
    let live = activities::<AwaitLivePhase>(sources)
        .filter(|asked| asked.input.to().is_ok_and(|wait: AwaitLivePhase| wait.phase.reboots()))
        .count();
    let mut checks = sources.draft.preflight.checks.iter();
    let for_proxy = usize::from(checks.any(|check| check.id == PROXY_CHECK));
    Some(at_once + rollouts + live + for_proxy)
}
