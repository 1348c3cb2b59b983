//! The clean-up, in dependency order: resources are deleted before the cluster objects that
//! reference them.

use windlass_activities::kuryr::delete::{CloudKind, DeleteCloudObject};
use windlass_activities::kuryr::detach::{DetachSubnet, RemoveSubPorts};
use windlass_activities::kuryr::finalizers::{DeleteGatewayService, Finalized, RemoveFinalizers};
use windlass_activities::kuryr::ports::DeletePorts;
use windlass_activities::kuryr::remains::ReportRemains;
use windlass_activities::kuryr::sweep::SweepKuryr;
use windlass_activities::kuryr::{CloudObjectRef, KuryrInventory, KuryrNet};
use windlass_activities::network::recheck::MigrationChecks;
use windlass_engine::{Approval, WorkflowResult};

use super::CLEAN_UP_GATE;
use super::report::{follow_up, left_alone, question, router_stays, router_to_delete};
use crate::patch::Patch;
use crate::run::{Exception, Run, Step, is_expired};

/// Concurrent deletions. The cloud has only a few workers to tear load balancers down.
const AT_A_TIME: usize = 4;

/// An approved clean-up.
pub(super) struct CleanUp<'a> {
    run: &'a Run,
    cloud: String,
    inventory: KuryrInventory,
    approval: Approval,
}

impl<'a> CleanUp<'a> {
    /// Asks about what Kuryr had before the migration or has after it. Its ports, networks and load
    /// balancers come and go with the workloads, but a router to delete is news.
    pub(super) async fn approve(
        run: &'a Run,
        cloud: &str,
        before: KuryrInventory,
        after: KuryrInventory,
    ) -> WorkflowResult<Self> {
        let shown = router_to_delete(&before).map(|router| router.id);
        let inventory = before.and(after);
        let router = router_to_delete(&inventory).filter(|it| shown.as_ref() != Some(&it.id));
        let news = router.map(|router| format!("router {} was not to be deleted", router.id));
        let question = question(cloud, &inventory);
        // Approving `clean-up-kuryr` deletes Kuryr's finalizers, namespace and cloud resources.
        let approval = run.ask_with_news(CLEAN_UP_GATE, question, news.as_slice());
        Ok(Self { run, cloud: cloud.to_owned(), approval: approval.await?, inventory })
    }

    /// The first write and the first deletion wait until the `checks` pass. The rest is under way.
    pub(super) async fn delete_load_balancers(
        &self,
        checks: &MigrationChecks,
    ) -> WorkflowResult<()> {
        let run = self.run;
        run.status("deleting Kuryr's load balancers and service network");
        let first = self.finalizers(Finalized::Services);
        first.after_recheck(checks).await?;
        let gateway = run.step(DeleteGatewayService {}).in_window(checks);
        gateway.or_ask("gateway-service").await?;
        self.delete_all(CloudKind::LoadBalancer, &self.inventory.balancers).await?;
        self.remove_finalizers(Finalized::LoadBalancers).await
    }

    pub(super) async fn delete_service_network(&self) -> WorkflowResult<()> {
        match &self.inventory.services {
            Some(net) => self.delete_network(net).await,
            None => Ok(()),
        }
    }

    /// Removes Kuryr's state from pods and policies, and its ports from the nodes' trunks.
    pub(super) async fn release_pods_and_trunks(&self) -> WorkflowResult<()> {
        let run = self.run;
        run.status("removing Kuryr's finalizers, and its ports from the nodes");
        for kind in [
            Finalized::Pods,
            Finalized::Ports,
            Finalized::NetworkPolicies,
            Finalized::KuryrNetworkPolicies,
        ] {
            self.remove_finalizers(kind).await?;
        }
        for trunk in &self.inventory.trunks {
            let remove = run.step(RemoveSubPorts {
                cloud: self.cloud.clone(),
                tag: self.inventory.tag(),
                trunk: trunk.id.clone(),
                name: trunk.name.clone(),
                ports: trunk.ports.clone(),
            });
            remove.in_window(Exception::UnderWay).or_ask(format!("trunk-{}", trunk.id)).await?;
        }
        Ok(())
    }

    pub(super) async fn delete_networks_and_groups(&self) -> WorkflowResult<()> {
        let Self { run, inventory, .. } = self;
        for net in &inventory.networks {
            self.delete_network(net).await?;
        }
        self.delete_all(CloudKind::SecurityGroup, &inventory.groups).await?;
        self.delete_all(CloudKind::SubnetPool, &inventory.pools).await?;
        let cloud = self.cloud.clone();
        let swept =
            run.step(SweepKuryr { cloud }).in_window(Exception::UnderWay).or_ask("sweep").await?;
        run.add_evidence(swept.evidence);
        self.remove_finalizers(Finalized::Networks).await
    }

    /// Deletes a router that only Kuryr used, or returns why it is kept.
    pub(super) async fn delete_unused_router(&self) -> WorkflowResult<Option<String>> {
        let Some(router) = router_to_delete(&self.inventory) else {
            return Ok(router_stays(&self.inventory));
        };
        let gone = self.delete(CloudKind::Router, &router.id, &router.name);
        let gone = gone.await?;
        Ok(gone.kept.then_some(gone.evidence))
    }

    /// Returns the services' addresses and what stays in the cloud, one line each.
    pub(super) async fn report_remains(
        &self,
        kept_router: Option<String>,
    ) -> WorkflowResult<Vec<String>> {
        let Self { run, inventory, .. } = self;
        let mut lines = Vec::new();
        if run.patched(Patch::KuryrRemainsReported) {
            run.status("checking the addresses of services of type LoadBalancer");
            let report = run.step(ReportRemains {
                cloud: self.cloud.clone(),
                cluster: inventory.cluster.clone(),
                addresses: inventory.remains.addresses_before(),
                pod_ranges: inventory.pod_ranges.clone(),
            });
            lines = follow_up(&self.cloud, &report.or_ask("remains").await?);
        }
        lines.extend(kept_router.into_iter().chain(left_alone(inventory)));
        Ok(lines)
    }

    /// Deletes a network's ports, then its router interfaces, then the network and its subnets.
    async fn delete_network(&self, net: &KuryrNet) -> WorkflowResult<()> {
        let Self { run, cloud, .. } = self;
        run.status(format!("deleting network {} in cloud {cloud}", net.name));
        let ports = run.step(DeletePorts {
            cloud: cloud.clone(),
            tag: self.inventory.tag(),
            network: net.id.clone(),
            name: net.name.clone(),
            ports: net.ports.len(),
        });
        ports.in_window(Exception::UnderWay).or_ask(format!("ports-{}", net.id)).await?;
        if let Some(router) = &self.inventory.router {
            for subnet in &net.subnets {
                let detach = run.step(DetachSubnet {
                    cloud: cloud.clone(),
                    tag: self.inventory.tag(),
                    router: router.id.clone(),
                    subnet: subnet.clone(),
                    network: net.id.clone(),
                });
                detach.in_window(Exception::UnderWay).or_ask(format!("subnet-{subnet}")).await?;
            }
        }
        let network = self.delete(CloudKind::Network, &net.id, &net.name);
        network.await.map(drop)
    }

    async fn delete_all(&self, kind: CloudKind, objects: &[CloudObjectRef]) -> WorkflowResult<()> {
        for few in objects.chunks(AT_A_TIME) {
            let delete = |it: &CloudObjectRef| self.delete(kind, &it.id, &it.name);
            let at_once =
                |it: &CloudObjectRef| delete(it).in_open_window(Exception::UnderWay).into_future();
            let deletions: Vec<_> = few.iter().map(at_once).collect();
            let outcomes = self.run.all(deletions).await;
            let mut late = Vec::new();
            for (object, outcome) in few.iter().zip(outcomes) {
                match outcome {
                    Err(failure) if is_expired(&failure) => late.push(object),
                    outcome => drop(outcome?),
                }
            }
            // Only one step at a time can wait for a window.
            for object in late {
                delete(object).await?;
            }
        }
        Ok(())
    }

    fn delete(&self, kind: CloudKind, id: &str, name: &str) -> Step<'_, DeleteCloudObject, true> {
        let delete = self.run.step(DeleteCloudObject {
            cloud: self.cloud.clone(),
            tag: self.inventory.tag(),
            kind,
            id: id.to_owned(),
            name: name.to_owned(),
        });
        delete
            .approved(&self.approval)
            .in_window(Exception::UnderWay)
            .or_ask(format!("delete-{id}"))
    }

    async fn remove_finalizers(&self, of: Finalized) -> WorkflowResult<()> {
        self.finalizers(of).await.map(drop)
    }

    fn finalizers(&self, of: Finalized) -> Step<'_, RemoveFinalizers> {
        let remove = self.run.step(RemoveFinalizers { of });
        remove.or_ask(format!("finalizers-{}", of.plural()))
    }
}
