//! Updates the database addresses of client workloads, one at a time.

use std::net::IpAddr;

use windlass_activities::ovn_central::check::CentralReport;
use windlass_activities::ovn_central::clients::{
    AwaitClient, ListClients, ListStalePods, OvnClient, RestartOvsPod, SetDatabaseAddresses,
};
use windlass_engine::{WorkflowError, WorkflowResult};

use crate::run::Run;

/// Returns what a person should know about pods that find no node, or whose node is not ready.
pub(super) async fn update_client(
    run: &Run,
    name: &str,
    client: &OvnClient,
    addresses: &[IpAddr],
) -> WorkflowResult<Vec<String>> {
    let workload = &client.name;
    run.status(format!("updating the database addresses of {workload}"));
    let set =
        run.step(SetDatabaseAddresses { client: client.clone(), addresses: addresses.to_vec() });
    set.or_ask(format!("tell-{workload}-{name}")).await?;
    let wait = run.step(AwaitClient { client: client.clone(), addresses: addresses.to_vec() });
    let rolled = wait.or_ask(format!("await-{workload}-{name}")).await?;
    let advice = |pod: &String| format!("add a node, or lower the replicas of {workload}: {pod}");
    let mut notes: Vec<String> = rolled.unplaced.iter().map(advice).collect();
    notes.extend(rolled.left);
    if !client.on_delete && !rolled.held_up {
        return Ok(notes);
    }
    // Older versions don't restart their pods, and a dead node stalls newer ones. Go node by node,
    // because a restart interrupts that node's traffic.
    let stale = run.step(ListStalePods { client: client.clone(), addresses: addresses.to_vec() });
    for pod in stale.await? {
        let gate = format!("restart-{workload}-{}-{name}", pod.node);
        let client = client.clone();
        let restarted = run.step(RestartOvsPod { client, pod }).or_ask(gate).await?;
        notes.extend(restarted.left);
    }
    Ok(notes)
}

/// Lists the client workloads. All must have the addresses of ovn-central, but for those that leave.
pub(super) async fn list_clients(
    run: &Run,
    found: &CentralReport,
) -> WorkflowResult<Vec<OvnClient>> {
    let namespace = found.namespace();
    let clients = run.step(ListClients { namespace }).await?;
    let other = found.corrections(&clients);
    if other.is_empty() {
        return Ok(clients);
    }
    Err(WorkflowError::Failed(format!(
        "OVN_DB_IPS and NODE_IPS differ: {}; then plan again. Nothing was changed",
        other.join("; "),
    )))
}
