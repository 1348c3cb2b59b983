//! Infers from a snapshot where a migration stopped. Pure; never guesses.

use windlass_engine::Timestamp;

use super::snapshot::{MigratingNode, MigrationSnapshot, OtherNetworkChange};
use super::{Inferred, MigrationStep};
use crate::operator::OPERATOR_LOG;
use crate::reboot::{Boot, Boots, SKEW};

pub(super) fn decide(picture: &MigrationSnapshot) -> Inferred {
    let fates = RebootProgress::of(picture);
    let boots = |seen: &[&MigratingNode]| -> Vec<Boot> {
        seen.iter().map(|node| node.boot.clone()).collect()
    };
    let (control_plane, workers): (Vec<&MigratingNode>, Vec<&MigratingNode>) =
        fates.left.iter().partition(|node| node.control_plane);
    let of = |rendered: bool| {
        picture
            .pools
            .iter()
            .filter(move |pool| pool.1 == rendered)
            .map(|pool| pool.0.clone())
            .collect()
    };
    let mut inferred = Inferred {
        step: None,
        evidence: evidence(picture, &fates),
        refusals: Vec::new(),
        done: Vec::new(),
        next: Vec::new(),
        unrendered: of(false),
        rendered: of(true),
        left: Boots::default(),
        old_namespace: picture.old_namespace.as_ref().map(|(uid, _)| uid.clone()),
    };
    match standing(picture, &fates) {
        Ok(step) => {
            inferred.step = Some(step);
            (inferred.done, inferred.next) = describe(picture, &fates, step);
            if step == MigrationStep::Switched {
                inferred.left =
                    Boots { control_plane: boots(&control_plane), workers: boots(&workers) };
            }
        }
        Err(refusals) => inferred.refusals = refusals,
    }
    inferred
}

/// Which nodes have rebooted since the switch.
struct RebootProgress<'a> {
    rebooted: Vec<&'a MigratingNode>,
    left: Vec<&'a MigratingNode>,
    /// Inconclusive nodes, with the reason.
    unknown: Vec<(&'a MigratingNode, String)>,
}

impl<'a> RebootProgress<'a> {
    fn of(picture: &'a MigrationSnapshot) -> Self {
        let mut fates = Self { rebooted: Vec::new(), left: Vec::new(), unknown: Vec::new() };
        for node in picture.nodes.iter().filter(|_| picture.is_switched()) {
            match has_rebooted(picture, node) {
                Ok(true) => fates.rebooted.push(node),
                Ok(false) => fates.left.push(node),
                Err(why) => fates.unknown.push((node, why)),
            }
        }
        // The outage of the others must not last because one node is silent. It gets a reboot
        // request like them, which does nothing if it comes back with another boot ID.
        if !fates.left.is_empty() && !picture.asked.is_empty() {
            let silent = fates.unknown.extract_if(.., |(it, _)| it.silent.is_some());
            fates.left.extend(silent.map(|(node, _)| node));
        }
        fates
    }
}

/// Whether a node booted after the switch. The namespace may predate the switch and the DaemonSet
/// may postdate it, so a boot between them is inconclusive.
fn has_rebooted(picture: &MigrationSnapshot, node: &MigratingNode) -> Result<bool, String> {
    let is_way_back = picture.to.is_prepared_after_switch();
    // Its pool was unpaused and is rebooting it now.
    if is_way_back && node.is_updating && node.booted.is_err() {
        return Ok(true);
    }
    let booted = node.booted.clone()?;
    let (Some(namespace), Some(daemons)) = (picture.new_namespace, picture.new_daemons) else {
        return Err("the time of the network switch is unknown".to_owned());
    };
    // The operator never deletes a namespace, so that of OpenShift SDN is often as old as the
    // cluster.
    let namespace = if is_way_back { daemons } else { namespace };
    let first = namespace.min(daemons);
    let last = namespace.max(daemons);
    if booted >= last.plus(SKEW) {
        Ok(true)
    } else if booted.plus(SKEW) <= first {
        Ok(false)
    } else {
        Err(format!(
            "it booted at {booted}, too close to the switch, which was at {}",
            between(first, last)
        ))
    }
}

fn between(first: Timestamp, last: Timestamp) -> String {
    if last.since(first) <= SKEW {
        first.to_string()
    } else {
        format!("some time between {first} and {last}")
    }
}

/// The step, or why it is unsafe to continue.
fn standing(
    picture: &MigrationSnapshot,
    fates: &RebootProgress<'_>,
) -> Result<MigrationStep, Vec<String>> {
    let one = |line: String| Err(vec![line]);
    let from = picture.from.name();
    let to = picture.to.name();
    match picture.otherwise {
        Some(OtherNetworkChange::Live) => {
            let workflow = picture.from.workflow();
            return one(format!(
                "a live migration was requested; continue it with `windlass adopt-procedure \
                 {workflow} --live`"
            ));
        }
        Some(OtherNetworkChange::Mtu) => {
            return one(
                "a change of the MTU is in progress; finish it the way it was started".to_owned()
            );
        }
        None => {}
    }
    if let Some(refused) = &picture.refused {
        let look = "`oc get clusteroperator network -o yaml`";
        return one(format!(
            "the network operator rejects its configuration: {refused} Revert that ({look}), then \
             adopt again"
        ));
    }
    if picture.nodes.is_empty() {
        return one("the cluster has no nodes; check `oc get nodes`".to_owned());
    }
    if !picture.asked.is_empty() && picture.asked != to {
        return one(format!(
            "a migration to {} was requested, not to {to}; find out who requested it, and finish \
             that one",
            picture.asked
        ));
    }
    match picture.applied.as_str() {
        _ if picture.is_switched() => after_the_switch(picture, fates),
        applied if applied == from => before_the_switch(picture),
        other => one(format!("the cluster's network is {other}, neither {from} nor {to}")),
    }
}

fn before_the_switch(picture: &MigrationSnapshot) -> Result<MigrationStep, Vec<String>> {
    let one = |line: String| Err(vec![line]);
    let from = picture.from.name();
    let to = picture.to.name();
    if picture.new_daemons.is_some() {
        let namespace = picture.to.namespace();
        let daemons = picture.to.daemons();
        return one(format!(
            "{from} is applied, but {namespace} has the daemons of {to}: check `oc get \
             clusteroperator network` and `oc -n {namespace} get daemonset {daemons}`, and find \
             out who created them"
        ));
    }
    if picture.wished == to {
        return one(format!(
            "spec.networkType is {to} and {from} is still applied: the network operator is \
             working on it; wait until `oc get network.config cluster -o \
             jsonpath='{{.status.networkType}}'` says {to}, then adopt again{}",
            unless_operator_fails(picture)
        ));
    }
    if picture.wished != from {
        return one(format!(
            "spec.networkType is {}, neither {from} nor {to}; set it back to {from} first",
            picture.wished
        ));
    }
    let prepared = picture.nodes.iter().filter(|node| node.unprepared.is_none()).count();
    if picture.asked.is_empty() {
        if prepared == 0 && picture.accepted.is_empty() {
            let workflow = picture.from.workflow();
            return one(format!(
                "no migration to {to} has started yet; run it with `windlass start {workflow}`"
            ));
        }
        return one(format!(
            "the migration was withdrawn, and {prepared} of {} nodes are still prepared for {to}: \
             they are being rolled back; wait until `oc get mcp` shows every pool updated, then \
             `windlass start {}`{}",
            picture.nodes.len(),
            picture.from.workflow(),
            unless_pools_stand(picture)
        ));
    }
    if picture.to.is_prepared_after_switch() {
        return pools_paused(picture).map(|()| MigrationStep::Prepared);
    }
    let all = prepared == picture.nodes.len() && picture.accepted == to;
    Ok(if all { MigrationStep::Prepared } else { MigrationStep::Preparing })
}

fn after_the_switch(
    picture: &MigrationSnapshot,
    fates: &RebootProgress<'_>,
) -> Result<MigrationStep, Vec<String>> {
    let one = |line: String| Err(vec![line]);
    let to = picture.to.name();
    if picture.wished != to {
        return one(format!(
            "{to} is applied but spec.networkType is {}: someone is switching it back; find out \
             who, and agree on who finishes",
            picture.wished
        ));
    }
    if picture.asked != picture.accepted || picture.old_daemons || picture.new_daemons.is_none() {
        return one(format!(
            "the network operator has not applied its configuration yet; wait until `oc get \
             clusteroperator network` is not progressing, then adopt again{}",
            unless_operator_fails(picture)
        ));
    }
    if picture.is_clean() && picture.unwell.is_empty() {
        return Ok(if pools_are_left(picture) {
            MigrationStep::CleanedInPart
        } else {
            MigrationStep::Done
        });
    }
    if !fates.unknown.is_empty() {
        let doubts = fates.unknown.iter();
        return Err(doubts.map(|(node, why)| doubt(node, why)).collect());
    }
    if picture.asked.is_empty() && !fates.left.is_empty() {
        let node = &fates.left[0].boot.node;
        return one(format!(
            "the migration was ended, but {} have not rebooted since the switch; windlass won't \
             do that on its own: reboot each of them by hand (`oc debug node/{node} -- chroot \
             /host shutdown -r +1`), then adopt again",
            names(&fates.left)
        ));
    }
    if picture.to.is_prepared_after_switch() && !fates.left.is_empty() {
        return pools_paused(picture).map(|()| MigrationStep::Switched);
    }
    let lost: Vec<String> = fates
        .left
        .iter()
        .filter_map(|node| node.unprepared.as_ref())
        .map(|why| without_network(why))
        .collect();
    if !lost.is_empty() {
        return Err(lost);
    }
    Ok(match (picture.asked.is_empty(), fates.left.is_empty()) {
        (false, false) => MigrationStep::Switched,
        (false, true) => MigrationStep::Rebooted,
        (true, _) if picture.is_clean() && !pools_are_left(picture) => MigrationStep::Done,
        (true, _) => MigrationStep::CleanedInPart,
    })
}

/// A host whose answer can't be read is not lost. Only a silent one may be.
fn doubt(node: &MigratingNode, why: &str) -> String {
    let name = &node.boot.node;
    let advice = match &node.silent {
        Some(silence) => silence.clone(),
        None => format!(
            "{why}; check with `oc debug node/{name} -- chroot /host uptime -s`, and reboot it by \
             hand if it has not"
        ),
    };
    format!("can't tell whether {name} has rebooted since the switch: {advice}; then adopt again")
}

/// Ends the advice to wait for the network operator, if that may be in vain.
fn unless_operator_fails(picture: &MigrationSnapshot) -> String {
    if picture.unwell.iter().any(|name| name == "network") {
        format!("; the operator is degraded or unavailable, so first check `{OPERATOR_LOG}`")
    } else {
        String::new()
    }
}

/// The same for the advice to wait for the pools.
fn unless_pools_stand(picture: &MigrationSnapshot) -> String {
    if let Some((pool, _)) = picture.pools.iter().find(|(pool, _)| pool.paused) {
        format!("; pool {} is paused, and must be unpaused for that", pool.name)
    } else if picture.unwell.iter().any(|name| name == "machine-config") {
        "; the machine-config operator is degraded or unavailable, so first check `oc describe \
         clusteroperator machine-config`"
            .to_owned()
    } else {
        String::new()
    }
}

fn without_network(why: &str) -> String {
    format!(
        "{why}: it would come back from its reboot without a network; let its pool finish the \
         rollout first, then adopt again"
    )
}

/// On rollback, pools must stay paused from the request until every node has rebooted.
fn pools_paused(picture: &MigrationSnapshot) -> Result<(), Vec<String>> {
    let running = picture.pools.iter().filter(|(pool, _)| !pool.paused).map(|(pool, _)| {
        format!(
            "pool {0} is not paused, and must not update its nodes until all have rebooted after \
             the switch; pause it now with `{1}`, then adopt again",
            pool.name,
            windlass_openshift::pause::pause_command(pool.name.as_str())
        )
    });
    let refusals: Vec<String> = running.collect();
    if refusals.is_empty() { Ok(()) } else { Err(refusals) }
}

/// Whether a rollback still has pools to roll out.
fn pools_are_left(picture: &MigrationSnapshot) -> bool {
    picture.to.is_prepared_after_switch()
        && picture.nodes.iter().any(|node| node.unprepared.is_some())
}

fn evidence(picture: &MigrationSnapshot, fates: &RebootProgress<'_>) -> Vec<String> {
    let or_none = |text: &str| {
        if text.is_empty() { "none".to_owned() } else { text.to_owned() }
    };
    let mut lines = vec![
        format!(
            "network.config: spec.networkType {}, status.networkType {}, status.migration {}",
            picture.wished,
            picture.applied,
            or_none(&picture.accepted)
        ),
        format!(
            "network.operator: spec.migration {}, settings of {} {}",
            or_none(&picture.asked),
            picture.from.name(),
            presence(picture.old_settings)
        ),
    ];
    for (pool, prepares) in &picture.pools {
        let paused = if pool.paused { ", paused" } else { "" };
        let not = if *prepares { "prepares them" } else { "does not prepare them" };
        lines.push(format!(
            "pool {}: {} nodes, target {}, which {not}{paused}",
            pool.name, pool.nodes, pool.target
        ));
    }
    let unprepared: Vec<&str> =
        picture.nodes.iter().filter_map(|node| node.unprepared.as_deref()).collect();
    let prepared = picture.nodes.len() - unprepared.len();
    lines.push(format!(
        "{prepared} of {} nodes are prepared for {}",
        picture.nodes.len(),
        picture.to
    ));
    lines.extend(unprepared.into_iter().map(str::to_owned));
    lines.push(old_plugin_evidence(picture));
    lines.push(new_plugin_evidence(picture));
    if picture.is_switched() {
        lines.extend(fates.rebooted.iter().map(|node| boot_evidence(node, "after")));
        lines.extend(fates.left.iter().map(|node| boot_evidence(node, "before")));
    }
    let unwell =
        if picture.unwell.is_empty() { "none".to_owned() } else { picture.unwell.join(", ") };
    lines.push(format!("unhealthy operators: {unwell}"));
    lines
}

fn presence(exists: bool) -> &'static str {
    if exists { "there" } else { "not there" }
}

fn old_plugin_evidence(picture: &MigrationSnapshot) -> String {
    let namespace = picture.old_namespace.as_ref();
    let going = namespace.is_some_and(|(_, going)| *going);
    let state = if going { "there, being deleted" } else { presence(namespace.is_some()) };
    format!(
        "namespace {}: {state}, its daemons {}",
        picture.from.namespace(),
        presence(picture.old_daemons)
    )
}

fn new_plugin_evidence(picture: &MigrationSnapshot) -> String {
    let since = |at: Option<Timestamp>| {
        at.map_or_else(|| "not there".to_owned(), |at| format!("since {at}"))
    };
    let namespace = since(picture.new_namespace);
    let daemons = since(picture.new_daemons);
    format!("namespace {}: {namespace}, its daemons {daemons}", picture.to.namespace())
}

fn boot_evidence(node: &MigratingNode, relation: &str) -> String {
    if let Some(silence) = &node.silent {
        return silence.clone();
    }
    let booted = node.booted.as_ref().map_or_else(Clone::clone, ToString::to_string);
    format!("{} booted at {booted}, {relation} the switch", node.boot.node)
}

/// Describes the completed steps, which are not repeated, and the next ones.
fn describe(
    picture: &MigrationSnapshot,
    fates: &RebootProgress<'_>,
    step: MigrationStep,
) -> (Vec<String>, Vec<String>) {
    let from = picture.from;
    let to = picture.to;
    let count = picture.nodes.len();
    let asked = format!("asking for the migration to {to}");
    let prepared = if to.is_prepared_after_switch() {
        "pausing the pools".to_owned()
    } else {
        format!("preparing the {count} nodes, with the reboot that each made for it")
    };
    let pools = pools_are_left(picture)
        .then(|| format!("let the pools prepare their nodes for {to}, with one reboot each"));
    let switched = format!("the switch from {from} to {to}");
    let clean = format!(
        "end the migration, remove the settings of {from}, delete namespace {}",
        from.namespace()
    );
    let clean = pools.as_ref().map_or(clean.clone(), |pools| format!("{pools}; then {clean}"));
    let switch = format!(
        "switch the network from {from} to {to}, after gate switch-network and in a window if one \
         is named"
    );
    let rebooted = format!("the reboot of all {count} nodes");
    let reboot = format!("reboot each of the {count} nodes once");
    let wait =
        "wait until every pool has rolled out, and verify that every node is prepared".to_owned();
    match step {
        MigrationStep::Preparing => {
            let next = paused_workers(picture).chain([wait, switch, reboot, clean]);
            (vec![asked], next.collect())
        }
        MigrationStep::Prepared => (vec![asked, prepared], vec![switch, reboot, clean]),
        MigrationStep::Switched => {
            let tell = format!("reboot {} once", names(&fates.left));
            let mut done = vec![asked, prepared, switched];
            if !fates.rebooted.is_empty() {
                done.push(format!("the reboot of {}", names(&fates.rebooted)));
            }
            (done, vec![tell, clean])
        }
        MigrationStep::Rebooted => (vec![asked, prepared, switched, rebooted], vec![clean]),
        MigrationStep::CleanedInPart => {
            let done = vec![switched, rebooted, "ending the migration".to_owned()];
            (done, pools.into_iter().chain(remaining_cleanup(picture)).collect())
        }
        MigrationStep::Done => {
            (vec!["everything".to_owned()], vec!["wait until the cluster is healthy".to_owned()])
        }
    }
}

fn paused_workers(picture: &MigrationSnapshot) -> impl Iterator<Item = String> {
    let paused = picture.pools.iter().map(|(pool, _)| pool);
    paused.filter(|it| it.paused && !it.required).map(|pool| {
        let name = &pool.name;
        format!("prepare the remaining nodes of paused pool {name} in rounds, and then unpause it")
    })
}

fn remaining_cleanup(picture: &MigrationSnapshot) -> Vec<String> {
    let from = picture.from;
    let settings = picture.old_settings.then(|| format!("remove the settings of {from}"));
    let namespace =
        picture.old_namespace.as_ref().map(|_| format!("delete namespace {}", from.namespace()));
    [settings, namespace].into_iter().flatten().collect()
}

fn names(nodes: &[&MigratingNode]) -> String {
    nodes.iter().map(|node| node.boot.node.as_str()).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
