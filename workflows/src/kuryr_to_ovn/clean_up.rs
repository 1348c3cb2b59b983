//! The clean-up, in dependency order: resources are deleted before the cluster objects that
//! reference them.

use std::time::Duration;

use windlass_activities::kuryr::delete::{CloudKind, CloudObjectGone, DeleteCloudObject};
use windlass_activities::kuryr::detach::{DetachSubnet, RemoveSubPorts};
use windlass_activities::kuryr::finalizers::{DeleteGatewayService, Finalized, RemoveFinalizers};
use windlass_activities::kuryr::ports::DeletePorts;
use windlass_activities::kuryr::sweep::SweepKuryr;
use windlass_activities::kuryr::{CloudObjectRef, KuryrInventory, KuryrNet};
use windlass_engine::{Approval, WorkflowContext, WorkflowResult};

use super::report::router_stays;
use crate::limits::WAIT_RETRIES;
use crate::network_migration::MigrationRun;
use crate::retry_or_ask::retry_or_ask;

/// Deleting a load balancer takes a minute or two; longer if another change is pending.
const BALANCER_LIMIT: Duration = Duration::from_secs(30 * 60);

/// Concurrent load balancer deletions. The cloud has only a few workers to tear them down.
const BALANCERS_AT_A_TIME: usize = 4;

/// A few hundred ports, at five per second.
const NETWORK_LIMIT: Duration = Duration::from_secs(30 * 60);

/// Ten thousand pods, at five per second.
const FINALIZERS_LIMIT: Duration = Duration::from_secs(2 * 3600);

/// A clean-up in progress.
pub(super) struct CleanUp<'a> {
    pub(super) ctx: &'a WorkflowContext,
    pub(super) cloud: &'a str,
    pub(super) inventory: &'a KuryrInventory,
    pub(super) approval: &'a Approval,
}

impl CleanUp<'_> {
    /// Deletes everything; returns the reason if the router is kept.
    pub(super) async fn execute(
        &self,
        run: &mut MigrationRun<'_>,
        namespace: Option<String>,
    ) -> WorkflowResult<Option<String>> {
        self.services(run, namespace).await?;
        self.pods().await?;
        for net in &self.inventory.networks {
            self.network(net).await?;
        }
        self.all(CloudKind::SecurityGroup, &self.inventory.groups)
            .await?;
        self.all(CloudKind::SubnetPool, &self.inventory.pools)
            .await?;
        // Delete the objects that reference the networks only after the networks.
        let sweep = SweepKuryr {
            cloud: self.cloud.to_owned(),
        };
        let swept = retry_or_ask(self.ctx, "sweep", |_| {
            self.ctx
                .run(sweep.clone())
                .timeout(NETWORK_LIMIT)
                .retry(WAIT_RETRIES)
        })
        .await?;
        self.strip(Finalized::Networks).await?;
        run.evidence.push(swept.evidence);
        self.router().await
    }

    /// Cleans up services, their load balancers, Kuryr's namespace and the service network.
    async fn services(
        &self,
        run: &MigrationRun<'_>,
        namespace: Option<String>,
    ) -> WorkflowResult<()> {
        self.ctx
            .status("deleting Kuryr's load balancers and service network");
        self.strip(Finalized::Services).await?;
        retry_or_ask(self.ctx, "gateway-service", |_| {
            self.ctx.run(DeleteGatewayService {})
        })
        .await?;
        self.all(CloudKind::LoadBalancer, &self.inventory.balancers)
            .await?;
        self.strip(Finalized::LoadBalancers).await?;
        run.delete_namespace(namespace).await?;
        match &self.inventory.services {
            Some(net) => self.network(net).await,
            None => Ok(()),
        }
    }

    /// Removes Kuryr's state from pods and policies, and its ports from the nodes' trunks.
    async fn pods(&self) -> WorkflowResult<()> {
        self.ctx
            .status("removing Kuryr's finalizers, and its ports from the nodes");
        for kind in [
            Finalized::Pods,
            Finalized::Ports,
            Finalized::NetworkPolicies,
            Finalized::KuryrNetworkPolicies,
        ] {
            self.strip(kind).await?;
        }
        for trunk in &self.inventory.trunks {
            let step = RemoveSubPorts {
                cloud: self.cloud.to_owned(),
                tag: self.inventory.tag(),
                trunk: trunk.id.clone(),
                name: trunk.name.clone(),
                ports: trunk.ports.clone(),
            };
            let run = |_| {
                self.ctx
                    .run(step.clone())
                    .timeout(NETWORK_LIMIT)
                    .retry(WAIT_RETRIES)
            };
            retry_or_ask(self.ctx, &format!("trunk-{}", trunk.id), run).await?;
        }
        Ok(())
    }

    /// Deletes a network's ports, then its router interface, then the network and its subnets.
    async fn network(&self, net: &KuryrNet) -> WorkflowResult<()> {
        let ctx = self.ctx;
        ctx.status(format!(
            "deleting network {} in cloud {}",
            net.name, self.cloud
        ));
        let ports = DeletePorts {
            cloud: self.cloud.to_owned(),
            tag: self.inventory.tag(),
            network: net.id.clone(),
            name: net.name.clone(),
            ports: net.ports.len(),
        };
        retry_or_ask(ctx, &format!("ports-{}", net.id), |_| {
            ctx.run(ports.clone())
                .timeout(NETWORK_LIMIT)
                .retry(WAIT_RETRIES)
        })
        .await?;
        if let Some(router) = &self.inventory.router {
            self.detach(net, &router.id).await?;
        }
        self.delete(
            CloudKind::Network,
            &CloudObjectRef {
                id: net.id.clone(),
                name: net.name.clone(),
            },
        )
        .await
        .map(drop)
    }

    async fn detach(&self, net: &KuryrNet, router: &str) -> WorkflowResult<()> {
        for subnet in &net.subnets {
            let step = DetachSubnet {
                cloud: self.cloud.to_owned(),
                tag: self.inventory.tag(),
                router: router.to_owned(),
                subnet: subnet.clone(),
                network: net.id.clone(),
            };
            let run = |_| {
                self.ctx
                    .run(step.clone())
                    .timeout(NETWORK_LIMIT)
                    .retry(WAIT_RETRIES)
            };
            retry_or_ask(self.ctx, &format!("subnet-{subnet}"), run).await?;
        }
        Ok(())
    }

    /// Deletes a router that only Kuryr used, or returns why it is kept.
    async fn router(&self) -> WorkflowResult<Option<String>> {
        match &self.inventory.router {
            Some(router) if router.stays.is_none() => {
                let outcome = self
                    .delete(
                        CloudKind::Router,
                        &CloudObjectRef {
                            id: router.id.clone(),
                            name: router.name.clone(),
                        },
                    )
                    .await?;
                Ok(outcome.kept.then_some(outcome.evidence))
            }
            Some(_) | None => Ok(router_stays(self.inventory)),
        }
    }

    async fn all(&self, kind: CloudKind, objects: &[CloudObjectRef]) -> WorkflowResult<()> {
        for few in objects.chunks(BALANCERS_AT_A_TIME) {
            let mut deletions = Vec::with_capacity(few.len());
            for object in few {
                deletions.push(self.delete(kind, object));
            }
            self.ctx
                .all(deletions)
                .await
                .into_iter()
                .collect::<WorkflowResult<Vec<_>>>()?;
        }
        Ok(())
    }

    async fn delete(
        &self,
        kind: CloudKind,
        object: &CloudObjectRef,
    ) -> WorkflowResult<CloudObjectGone> {
        let step = DeleteCloudObject {
            cloud: self.cloud.to_owned(),
            tag: self.inventory.tag(),
            kind,
            id: object.id.clone(),
            name: object.name.clone(),
        };
        let run = |_| {
            self.ctx
                .run(step.clone())
                .approved(self.approval)
                .timeout(BALANCER_LIMIT)
                .retry(WAIT_RETRIES)
        };
        retry_or_ask(self.ctx, &format!("delete-{}", object.id), run).await
    }

    async fn strip(&self, of: Finalized) -> WorkflowResult<()> {
        let run = |_| {
            self.ctx
                .run(RemoveFinalizers { of })
                .timeout(FINALIZERS_LIMIT)
                .retry(WAIT_RETRIES)
        };
        retry_or_ask(self.ctx, &format!("finalizers-{}", of.plural()), run)
            .await
            .map(drop)
    }
}
