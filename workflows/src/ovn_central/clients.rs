//! Updates the database addresses of client workloads, one at a time.

use std::collections::BTreeSet;
use std::net::IpAddr;

use windlass_activities::ovn::clients::{
    AwaitClient, ListClients, ListStalePods, OvnClient, RestartOvsPod, SetDatabaseAddresses,
};
use windlass_activities::ovn::{OvnNamespace, list};
use windlass_engine::{WorkflowError, WorkflowResult};

use super::central::Central;
use crate::run::Run;

impl Central<'_> {
    /// Sets the current member addresses on every client workload.
    pub(super) async fn update_clients(&mut self, name: &str) -> WorkflowResult<()> {
        for client in &mut self.clients {
            update_client(self.run, name, client, &self.node_ips).await?;
            client.addresses.clone_from(&self.node_ips);
        }
        Ok(())
    }
}

async fn update_client(
    run: &Run,
    name: &str,
    client: &OvnClient,
    addresses: &[IpAddr],
) -> WorkflowResult<()> {
    let workload = &client.name;
    run.status(format!("updating the database addresses of {workload}"));
    let set = run.step(SetDatabaseAddresses {
        client: client.clone(),
        addresses: addresses.to_vec(),
    });
    set.or_ask(format!("tell-{workload}-{name}")).await?;
    let wait = run.step(AwaitClient {
        client: client.clone(),
        addresses: addresses.to_vec(),
    });
    let rolled = wait.or_ask(format!("await-{workload}-{name}")).await?;
    if !client.on_delete && !rolled.held_up {
        return Ok(());
    }
    // Older versions don't restart their pods, and a dead node stalls newer ones. Go node by node,
    // because a restart interrupts that node's traffic.
    let stale = run.step(ListStalePods {
        client: client.clone(),
        addresses: addresses.to_vec(),
    });
    for pod in stale.await? {
        let gate = format!("restart-{workload}-{}-{name}", pod.node);
        let client = client.clone();
        run.step(RestartOvsPod { client, pod }).or_ask(gate).await?;
    }
    Ok(())
}

/// Lists the client workloads. All must have the same addresses as ovn-central.
pub(super) async fn list_clients(
    run: &Run,
    namespace: OvnNamespace,
    node_ips: &[IpAddr],
) -> WorkflowResult<Vec<OvnClient>> {
    let sorted = |addresses: &[IpAddr]| addresses.iter().copied().collect::<BTreeSet<_>>();
    let clients = run.step(ListClients { namespace }).await?;
    let other = clients
        .iter()
        .filter(|client| sorted(&client.addresses) != sorted(node_ips));
    let other: Vec<String> = other
        .map(|client| format!("{} {}", client.name, list(&client.addresses)))
        .collect();
    if other.is_empty() {
        return Ok(clients);
    }
    Err(WorkflowError::Failed(format!(
        "OVN_DB_IPS and NODE_IPS differ: ovn-central {}, {}. Make them the same, then plan again. \
         Nothing was changed",
        list(node_ips),
        other.join(", "),
    )))
}
