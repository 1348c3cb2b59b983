//! What a plan says about RHEL nodes.

use std::time::Duration;

use windlass_activities::update::control_plane::AwaitControlPlane;
use windlass_activities::update::rhel::{FindRhelNodes, RhelNode, playbook_time};

use super::predicted::results;
use super::sources::{PlanSources, activities};
use crate::duration::format_duration;

/// Those that get the playbook.
pub(super) fn nodes(sources: &PlanSources<'_>) -> Vec<RhelNode> {
    let has_hops = activities::<AwaitControlPlane>(sources).next().is_some();
    let found = results::<FindRhelNodes>(&sources.draft.dry_run).next();
    let mut nodes = found.unwrap_or_default();
    nodes.retain(|node| has_hops || node.is_left());
    nodes
}

pub(super) fn fact(sources: &PlanSources<'_>) -> Option<(&'static str, String)> {
    let nodes = Some(nodes(sources).len()).filter(|count| *count > 0)?;
    let time = playbook_time(sources.estimates.node).times(nodes as u64);
    let text = format!(
        "each RHEL node reboots once more, for the vendor's playbook: {nodes} in all, one at a \
         time, about {}",
        format_duration(Duration::from_secs(time.p50_seconds))
    );
    Some(("RHEL", text))
}

pub(super) fn warning(sources: &PlanSources<'_>) -> Option<String> {
    let settings = sources.draft.options.settings.rhel.as_ref()?;
    let who = match settings.inventory {
        Some(_) => "It has no terminal, so a hook that prompts is skipped",
        None => "A gate asks you to run it; with --rhel-inventory FILE the run does",
    };
    (!nodes(sources).is_empty()).then(|| {
        format!(
            "the playbook for RHEL nodes turns off the checks of ssh host keys, RPM signatures and \
             registry certificates, and also updates the kernel and systemd. {who}"
        )
    })
}
