//! Updates the database addresses of client workloads, one at a time.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use windlass_activities::ovn::clients::{
    AwaitClient, ListClients, ListStalePods, OvnClient, RestartOvsPod, SetDatabaseAddresses,
};
use windlass_activities::ovn::{OvnNamespace, list};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use super::MembershipChange;
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;

/// Nodes update one at a time, within minutes each; a thousand take a working day.
const CLIENT_LIMIT: Duration = Duration::from_secs(12 * 3600);

/// One pod, on one node.
const POD_LIMIT: Duration = Duration::from_secs(15 * 60);

impl MembershipChange<'_> {
    /// Sets the current member addresses on every client workload.
    pub(super) async fn update_clients(&mut self, name: &str) -> WorkflowResult<()> {
        for client in self.clients.clone() {
            self.ctx.status(format!(
                "updating the database addresses of {}",
                client.name
            ));
            self.update_client(name, &client).await?;
        }
        for client in &mut self.clients {
            client.addresses.clone_from(&self.node_ips);
        }
        Ok(())
    }

    async fn update_client(&self, name: &str, client: &OvnClient) -> WorkflowResult<()> {
        let ctx = self.ctx;
        let addresses = self.node_ips.clone();
        let set = SetDatabaseAddresses {
            client: client.clone(),
            addresses: addresses.clone(),
        };
        retry_or_ask(ctx, &format!("tell-{}-{name}", client.name), |_| {
            ctx.run(set.clone())
        })
        .await?;
        let wait = AwaitClient {
            client: client.clone(),
            addresses: addresses.clone(),
        };
        let step = |_| {
            ctx.run(wait.clone())
                .timeout(CLIENT_LIMIT)
                .retry(WAIT_RETRIES)
        };
        let rolled = retry_or_ask(ctx, &format!("await-{}-{name}", client.name), step).await?;
        if !client.on_delete && !rolled.held_up {
            return Ok(());
        }
        // Older versions don't restart their pods, and a dead node stalls newer ones. Go node by
        // node, because a restart interrupts that node's traffic.
        let stale = ctx
            .run(ListStalePods {
                client: client.clone(),
                addresses,
            })
            .await?;
        for pod in stale {
            let restart = RestartOvsPod {
                client: client.clone(),
                pod: pod.clone(),
            };
            let step = |_| ctx.run(restart.clone()).timeout(POD_LIMIT);
            retry_or_ask(
                ctx,
                &format!("restart-{}-{}-{name}", client.name, pod.node),
                step,
            )
            .await?;
        }
        Ok(())
    }
}

/// Lists the client workloads. All must have the same addresses as ovn-central.
pub(super) async fn listed(
    ctx: &WorkflowContext,
    namespace: OvnNamespace,
    node_ips: &[IpAddr],
) -> WorkflowResult<Vec<OvnClient>> {
    let sorted = |addresses: &[IpAddr]| addresses.iter().copied().collect::<BTreeSet<_>>();
    let clients = ctx.run(ListClients { namespace }).await?;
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
