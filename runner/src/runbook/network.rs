//! By hand: the steps of the offline `sdn-to-ovn`.

use std::collections::BTreeMap;

use serde_json::json;
use windlass_activities::network::NetworkPlugin::{self, OpenShiftSdn, OvnKubernetes};
use windlass_activities::network::backup::BackUpNetwork;
use windlass_activities::network::check::CheckMigration;
use windlass_activities::network::egress::AwaitEgress;
use windlass_activities::network::operator::{
    AwaitNetworkOperator, EndMigration, PrepareMigration,
};
use windlass_activities::network::prepared::CheckPrepared;
use windlass_activities::network::reboot::{ArmReboot, AwaitReboots, Boots, ReadBoots};
use windlass_activities::network::remove::{
    AwaitNamespaceGone, ClearPluginSettings, DeleteNamespace,
};
use windlass_activities::network::stranded::AwaitPods;
use windlass_activities::network::switch::{AwaitMultus, SwitchPlugin};
use windlass_activities::openshift::pool::AwaitPool;
use windlass_activities::openshift::round::FindRollout;
use windlass_cluster::hosts::HostAccess;

use super::call::{ActivityUse, oc};
use super::document::RunbookStep;
use super::known::KnownSoFar;
use super::text::sh;
use super::update;

const MIGRATE_BACK: &str = "only `ovn-to-sdn` leads back, with another outage";

pub(super) fn step(call: &ActivityUse<'_>, known: &KnownSoFar<'_>) -> Option<RunbookStep> {
    if !known.leaves_sdn {
        return None;
    }
    preparation(call, known)
        .or_else(|| update::pool(call, known))
        .or_else(|| outage(call, known))
        .or_else(|| clean_up(call))
}

fn preparation(call: &ActivityUse<'_>, known: &KnownSoFar<'_>) -> Option<RunbookStep> {
    if call.is::<CheckMigration>() {
        let note = "windlass checked the rest when it printed the runbook. Repeat `windlass preflight` on the day.";
        return Some(RunbookStep::run([sh!("require plugin_requested OpenShiftSDN")]).note(note));
    }
    if call.is::<BackUpNetwork>() {
        return Some(RunbookStep::run([
            sh!(
                "keep network.json get networks.config.openshift.io,networks.operator.openshift.io"
            ),
            sh!("keep egress.json get netnamespaces,hostsubnets,egressnetworkpolicies -A"),
        ]));
    }
    if let Some(prepare) = call.input::<PrepareMigration>() {
        let checks =
            [sh!("require plugin_requested OpenShiftSDN"), sh!("require migration_requested ''")];
        let mut commands = known.before_disruption("await_clearance", known.needs, checks);
        commands.push(oc(&prepare)?);
        let back = oc(&EndMigration { applied: OpenShiftSdn })?;
        let step = RunbookStep::ensure("migration_requested OVNKubernetes", commands);
        return Some(step.back(
            "only before the switch; it reboots the nodes again, and can lose egress IPs",
            back,
        ));
    }
    if let Some(wait) = call.input::<AwaitNetworkOperator>() {
        return Some(RunbookStep::wait(await_operator(&wait)));
    }
    if let Some(AwaitPool { pool, .. }) = call.input() {
        return Some(
            RunbookStep::wait(sh!("await target_prepares {}", pool))
                .done(sh!("await pool_updated {}", pool)),
        );
    }
    if let Some(FindRollout { pool, .. }) = call.input() {
        return Some(RunbookStep::run([
            sh!("await target_prepares {}", pool),
            update::keep_target(&pool, &[]),
        ]));
    }
    call.is::<CheckPrepared>().then(|| RunbookStep::wait(sh!("await nodes_prepared")))
}

fn await_operator(wait: &AwaitNetworkOperator) -> String {
    let applied = wait.applied.name();
    match wait.migration {
        None => sh!("await network_is {} ''", applied),
        Some(to) if to != wait.applied => sh!("await_migration_accepted {} {}", applied, to.name()),
        Some(to) => sh!(
            "within 120 network_is {0} {0} || await plugin_replaced {1} {2}",
            applied,
            daemons(OpenShiftSdn),
            daemons(to)
        ),
    }
}

fn daemons(plugin: NetworkPlugin) -> String {
    format!("{}/{}", plugin.namespace(), plugin.daemons())
}

fn outage(call: &ActivityUse<'_>, known: &KnownSoFar<'_>) -> Option<RunbookStep> {
    if let Some(switch) = call.input::<SwitchPlugin>() {
        let mut calls = known.draft.steps().iter().filter_map(ActivityUse::of);
        let boots = calls.find_map(|later| later.output::<ReadBoots>())?;
        let nodes: Vec<&str> = boots.all().map(|boot| boot.node.as_str()).collect();
        let checks = [
            sh!("require network_is OpenShiftSDN OVNKubernetes"),
            sh!("require nodes_prepared"),
            sh!("require nodes_are {}", nodes.join(",")),
            sh!("note_prepared_boots"),
        ];
        let mut commands = known.before_disruption("await_clearance", known.needs, checks);
        commands.push(oc(&switch)?);
        return Some(
            RunbookStep::ensure("plugin_requested OVNKubernetes", commands)
                .no_way_back(MIGRATE_BACK),
        );
    }
    if let Some(AwaitMultus { minutes }) = call.input() {
        return Some(RunbookStep::wait(sh!(
            "within {} multus_rolled_out || echo 'The reboots will finish it.'",
            minutes * 60
        )));
    }
    if let Some(AwaitPods { minutes }) = call.input() {
        let question =
            "Go on although these pods are down? The vendor advises another reboot of their nodes.";
        return Some(RunbookStep::wait(sh!(
            "within {} pods_up || gate pods-down {}",
            (minutes * 60).max(1),
            question
        )));
    }
    // A second reboot is for some nodes only.
    let [(_, read_at)] = known.boots.as_slice() else {
        return None;
    };
    if call.is::<ReadBoots>() {
        let mut commands = Vec::new();
        if !known.prepared_boots.is_empty() {
            commands.push(sh!("keep prepared.json echo {}", json!(known.prepared_boots)));
        }
        commands.push(sh!("keep boots.json boots_before_switch"));
        return Some(RunbookStep::run(commands));
    }
    if call.is::<AwaitReboots>() {
        return Some(RunbookStep::wait(sh!("await all_rebooted")));
    }
    let ArmReboot { boot, at, unit, way: HostAccess::Daemon, .. } = call.input()? else {
        return None;
    };
    let step = RunbookStep::run([sh!(
        "reboot_once {} {} {}",
        boot.node,
        unit,
        at.since(*read_at).as_secs()
    )]);
    Some(
        step.note("`oc exec` sets a timer on the host. Go on at once: the API will be away.")
            .no_way_back("its pods have no network without this reboot"),
    )
}

/// By these, a runbook knows the nodes that the run has rebooted already.
pub(super) fn recorded_boots(boots: &Boots) -> RunbookStep {
    let ids: BTreeMap<_, _> = boots.all().map(|it| (it.node.as_str(), &it.boot_id)).collect();
    RunbookStep::run([sh!("keep boots.json echo {}", json!(ids))])
        .titled("note the boot IDs from before the reboots")
}

fn clean_up(call: &ActivityUse<'_>) -> Option<RunbookStep> {
    if let Some(AwaitEgress { expected, minutes, .. }) = call.input() {
        let question = "Finish without these? The operator then deletes the old objects.";
        let wait = sh!(
            "within {} egress_has {} || gate egress-differs {}",
            (minutes * 60).max(1),
            json!(expected),
            question
        );
        return Some(
            RunbookStep::wait(wait)
                .note("This checks that each exists. Compare the firewalls' rules yourself."),
        );
    }
    if let Some(end @ EndMigration { applied: OvnKubernetes }) = call.input() {
        let commands =
            [sh!("await_thaw"), sh!("require network_is OVNKubernetes OVNKubernetes"), oc(&end)?];
        return Some(
            RunbookStep::ensure("migration_requested ''", commands).no_way_back(MIGRATE_BACK),
        );
    }
    let is_over = sh!("require network_is OVNKubernetes ''");
    if let Some(clear) = call.input::<ClearPluginSettings>() {
        return Some(RunbookStep::run([is_over, oc(&clear)?]).no_way_back(MIGRATE_BACK));
    }
    if let Some(delete) = call.input::<DeleteNamespace>() {
        let gone = sh!("namespace_gone {} {}", delete.name, delete.uid);
        let commands = [sh!("await_thaw"), is_over, oc(&delete)?];
        return Some(RunbookStep::unless(&gone, commands).no_way_back(MIGRATE_BACK));
    }
    let AwaitNamespaceGone { name, uid } = call.input()?;
    Some(RunbookStep::wait(sh!("await namespace_gone {} {}", name, uid)))
}
