//! By hand: the steps that change the members of ovn-central.

use std::net::IpAddr;

use windlass_activities::card::ClusterActivity;
use windlass_activities::ovn_central::backup::BackUpDatabase;
use windlass_activities::ovn_central::central::{
    AwaitCentralRollout, RemoveCentralPod, SetCentralMembers,
};
use windlass_activities::ovn_central::check::{CentralReport, CheckCentral};
use windlass_activities::ovn_central::clients::{
    AwaitClient, ClientKind, OvnClient, SetDatabaseAddresses,
};
use windlass_activities::ovn_central::directory::{
    DatabaseDirectory, LookAtDirectory, MoveDirectoryAside, SweepHostPods, host_pod,
};
use windlass_activities::ovn_central::kick::KickServer;
use windlass_activities::ovn_central::label::LabelNode;
use windlass_activities::ovn_central::members::AwaitMembers;
use windlass_activities::ovn_central::monitor::MoveMonitor;
use windlass_activities::ovn_central::{Database, OvnNamespace, list};
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::{DryRunWrite, NodeName};

use super::call::{ActivityUse, oc};
use super::document::RunbookStep;
use super::known::KnownSoFar;
use super::text::sh;

const CENTRAL: &str = "deployments/ovn-central";
const GO_ON: &str = "finish the change, and then change the members again";

pub(super) fn variables(report: &CentralReport) -> Vec<String> {
    let mut lines = vec![sh!("NAMESPACE={}", report.namespace())];
    for raft in &report.central.databases {
        lines.extend(raft.cluster.map(|id| sh!("CLUSTER_{}={}", short(raft.database), id)));
    }
    lines
}

fn short(database: Database) -> &'static str {
    match database {
        Database::Northbound => "nb",
        Database::Southbound => "sb",
    }
}

pub(super) fn step(call: &ActivityUse<'_>, known: &KnownSoFar<'_>) -> Option<RunbookStep> {
    let report = known.central.as_ref()?;
    let found = &report.central.node_ips;
    let mut staying = found.clone();
    staying.retain(|address| report.all_leaving().all(|it| it.address != *address));
    if call.is::<CheckCentral>() {
        let step =
            RunbookStep::run([sh!("require variable_is {} NODE_IPS {}", CENTRAL, list(found))]);
        return Some(step.done(sh!("await both_agree {} any", list(&staying))));
    }
    if let Some(BackUpDatabase { database, .. }) = call.input() {
        return Some(RunbookStep::run([sh!(
            "keep {} in_member {} ovsdb-client --no-leader-only --timeout=1500 backup unix:{} {}",
            database.file(),
            staying.first()?,
            database.socket(),
            database.schema()
        )]));
    }
    let members = list(known.members.as_ref().unwrap_or(found));
    membership(call, known, &members)
        .or_else(|| clients(call, &members))
        .or_else(|| disks(call, &members))
}

/// Only the first write of a member's leaving or joining waits for a window and for stops: a change
/// that is half made must be finished.
fn before_write(known: &KnownSoFar<'_>, is_first: bool, checks: Vec<String>) -> Vec<String> {
    if !is_first {
        return checks;
    }
    // After a join, one of the two changes is left.
    let needs = match known.members {
        Some(_) => known.needs / 2,
        None => known.needs,
    };
    known.before_disruption("await_window", needs, checks)
}

fn membership(
    call: &ActivityUse<'_>,
    known: &KnownSoFar<'_>,
    members: &str,
) -> Option<RunbookStep> {
    if let Some(server) = call.input::<KickServer>() {
        return Some(kick(&server, known));
    }
    if let Some(wait) = call.input::<AwaitMembers>() {
        return Some(RunbookStep::wait(sh!(
            "await members_agree {} {}",
            short(wait.database),
            list(&wait.members)
        )));
    }
    if let Some(label) = call.input::<LabelNode>() {
        let mut commands = before_write(known, !label.central && known.removals == 1, Vec::new());
        commands.push(oc(&label)?);
        let step = RunbookStep::run(commands);
        let back = oc(&LabelNode { central: !label.central, ..label })?;
        return Some(step.back("before the next step", back));
    }
    if let Some(RemoveCentralPod { address, .. }) = call.input() {
        let commands =
            [sh!("await both_agree {}", members), sh!("pods_at {} | delete_pods", address)];
        return Some(RunbookStep::run(commands).no_way_back(GO_ON));
    }
    if let Some(set) = call.input::<SetCentralMembers>() {
        let wanted = list(&set.node_ips);
        let checks = vec![
            sh!("require variable_is {} NODE_IPS {}", CENTRAL, list(&set.was)),
            sh!("await both_agree {}", members),
        ];
        // After a removal, the members that are left need the new one at once.
        let checks = before_write(known, known.members.is_none() && known.removals == 0, checks);
        let mut step =
            RunbookStep::unless(&sh!("variable_is {} NODE_IPS {}", CENTRAL, wanted), checks);
        step.commands.push(patch(CENTRAL, &set)?);
        return Some(step.no_way_back(GO_ON));
    }
    let AwaitCentralRollout { node_ips, .. } = call.input()?;
    Some(RunbookStep::wait(sh!("await rolled_out {} NODE_IPS {}", CENTRAL, list(&node_ips))))
}

fn kick(server: &KickServer, known: &KnownSoFar<'_>) -> RunbookStep {
    let database = short(server.database);
    let mut staying = server.voters.clone();
    staying.retain(|it| *it != server.address && !server.along.contains(it));
    let staying = list(&staying);
    let id = server.id.map_or_default(|id| id.to_string());
    let checks = vec![
        sh!("within 120 both_agree {} any", staying),
        sh!("within 120 members_agree {} {} {}", database, staying, list(&server.voters)),
    ];
    let mut commands = before_write(known, known.removals == 1, checks);
    commands.push(sh!("kick {} {} {} {}", database, staying, server.short, id));
    let gone = sh!("server_gone {} {} {}", database, staying, server.short);
    RunbookStep::unless(&gone, commands)
        .done(format!("within 120 {gone}"))
        .note("`oc exec` runs `ovn-appctl cluster/kick`, if all members that stay are healthy.")
        .no_way_back("a server can't return under its old id")
}

/// Its first request names containers and variables, which the script looks up.
fn patch(workload: &str, activity: &impl ClusterActivity) -> Option<String> {
    let write = DryRunWrite::parse(activity.requests().first()?)?;
    Some(sh!("patch_workload {} {}", workload, write.patch()?.1))
}

fn workload(client: &OvnClient) -> String {
    match client.kind {
        ClientKind::Deployment => format!("deployments/{}", client.name),
        ClientKind::DaemonSet => format!("daemonsets/{}", client.name),
    }
}

pub(super) fn restart_pods(client: &OvnClient, members: &[IpAddr]) -> RunbookStep {
    RunbookStep::run([sh!("restart_stale_pods {} OVN_DB_IPS {}", workload(client), list(members))])
        .titled(format!("restart the pods of {}, one at a time", client.name))
        .no_way_back(GO_ON)
}

fn clients(call: &ActivityUse<'_>, members: &str) -> Option<RunbookStep> {
    if let Some(monitor) = call.input::<MoveMonitor>() {
        let mut commands = Vec::new();
        if monitor.switch_to.is_some() {
            commands.push(patch("deployments/kube-ovn-monitor", &monitor)?);
        }
        commands.push(sh!("stranded_monitors {} | delete_pods", members));
        return Some(RunbookStep::unless("no_monitor", commands).no_way_back(GO_ON));
    }
    if let Some(set) = call.input::<SetDatabaseAddresses>() {
        let workload = workload(&set.client);
        let check = sh!(
            "require variable_is {} OVN_DB_IPS {} {}",
            workload,
            list(&set.client.addresses),
            list(&set.addresses)
        );
        let guard = sh!("await both_agree {}", members);
        return Some(RunbookStep::run([check, guard, patch(&workload, &set)?]).no_way_back(GO_ON));
    }
    let AwaitClient { client, addresses } = call.input()?;
    if client.on_delete {
        return Some(restart_pods(&client, &addresses));
    }
    Some(RunbookStep::wait(sh!(
        "await rolled_out {} OVN_DB_IPS {}",
        workload(&client),
        list(&addresses)
    )))
}

fn disks(call: &ActivityUse<'_>, members: &str) -> Option<RunbookStep> {
    if let Some(look) = call.input::<LookAtDirectory>() {
        let directory = look.directory.unwrap_or_default();
        let mut commands =
            vec![open_disk(&look.node, look.address, &look.access, &look.namespace, &directory)?];
        commands.extend(look.peers.iter().map(|it| sh!("reaches {} {}", it.ip(), it.port())));
        // A node that replaces itself gives up its files when it leaves.
        if members.split(',').all(|it| it.parse() != Ok(look.address)) {
            commands.push(sh!("require no_databases {}", directory.name()));
        }
        commands.push(sh!("close_disk"));
        return Some(RunbookStep::run(commands));
    }
    if let Some(aside) = call.input::<MoveDirectoryAside>() {
        let directory = aside.directory.unwrap_or_default();
        let name = directory.name();
        let step = RunbookStep::run([
            sh!("await both_agree {}", members),
            sh!("await pods_at {}", aside.address),
            open_disk(&aside.node, aside.address, &aside.access, &aside.namespace, &directory)?,
            sh!("if ! holds no_directory {}; then", name),
            sh!("  require only_ovn_files {}", name),
            sh!(
                "  on_disk mv -T -n /host/origin/{0} /host/origin/{0}.windlass-\"$(date +%s)\"",
                name
            ),
            sh!("fi"),
        ]);
        let step = step.done(sh!("require no_directory {}", name)).done(sh!("close_disk"));
        return Some(
            step.no_way_back("the files are kept, but a server that starts with them can't join"),
        );
    }
    call.is::<SweepHostPods>()
        .then(|| RunbookStep::ensure("helper_pods", [sh!("helper_pods | delete_pods")]))
}

fn open_disk(
    node: &NodeName,
    address: IpAddr,
    access: &HostAccess,
    namespace: &OvnNamespace,
    directory: &DatabaseDirectory,
) -> Option<String> {
    let HostAccess::Pod { image } = access else {
        return None;
    };
    let pod = host_pod("windlass-host-runbook", namespace, node, image, directory);
    Some(sh!("open_disk {} {}", address, pod))
}
