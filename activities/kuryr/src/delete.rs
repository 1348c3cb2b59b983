//! Deletes one cloud resource by ID once it is unused.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::openstack::{
    Balancer, Cloud, CloudError, Network, Resource, Router, SecurityGroup, SubnetPool,
};
use windlass_cluster::shell::quote;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, waits};
use windlass_common::condition::Reason;
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};

use crate::capture::{namespace_networks, needed_for, routed_by};
use crate::inventory::carries;
use crate::waiting;

/// Poll interval for a resource that is in use or being deleted.
const PAUSE: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CloudKind {
    /// Includes its child resources.
    LoadBalancer,
    /// Includes its subnets.
    Network,
    SecurityGroup,
    SubnetPool,
    Router,
}

impl CloudKind {
    fn path(self) -> &'static str {
        match self {
            Self::LoadBalancer => Balancer::PATH,
            Self::Network => Network::PATH,
            Self::SecurityGroup => SecurityGroup::PATH,
            Self::SubnetPool => SubnetPool::PATH,
            Self::Router => Router::PATH,
        }
    }

    /// The name in the `openstack` CLI.
    fn command(self) -> &'static str {
        match self {
            Self::LoadBalancer => "loadbalancer",
            Self::Network => "network",
            Self::SecurityGroup => "security group",
            Self::SubnetPool => "subnet pool",
            Self::Router => "router",
        }
    }
}

impl fmt::Display for CloudKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::LoadBalancer => "load balancer",
            Self::Network => "network",
            Self::SecurityGroup => "security group",
            Self::SubnetPool => "subnet pool",
            Self::Router => "router",
        })
    }
}

/// Deletes a cloud resource with this cluster's tag and waits until it is gone. A router in use is
/// kept.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DeleteCloudObject {
    /// The cloud's name in `clouds.yaml`.
    pub cloud: String,
    /// The tag that it must carry.
    pub tag: String,
    pub kind: CloudKind,
    pub id: String,
    pub name: String,
}

/// The resource is gone, unless `kept`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CloudObjectGone {
    /// Whether it was gone before any request.
    pub already: bool,
    pub evidence: String,
    /// Whether it is a router that is in use, and was not deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub kept: bool,
}

/// A resource's observed state.
struct DeletionStatus {
    is_ours: bool,
    /// The provisioning status, for load balancers.
    state: String,
}

impl ClusterActivity for DeleteCloudObject {
    card!("delete-cloud-object", Irreversible, ManyKinds);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = CloudObjectGone;

    fn summary(&self) -> String {
        let unless = if self.kind == CloudKind::Router { ", unless it is in use" } else { "" };
        format!("delete {} {} ({}) in cloud {}{unless}", self.kind, self.name, self.id, self.cloud)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!("DELETE {}/{}{}", self.kind.path(), self.id, self.query())]
    }

    fn assumed(&self) -> Option<CloudObjectGone> {
        Some(CloudObjectGone { kept: false, already: false, evidence: ASSUMED.to_owned() })
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    /// A load balancer takes a minute or two; longer if another change is pending.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<CloudObjectGone, ActivityError> {
        let cloud = cx.world().cloud(&self.cloud).await?;
        let mut already = true;
        let mut asked = false;
        let began = cx.now();
        loop {
            let Some(look) = self.look(&cloud).await? else {
                return Ok(CloudObjectGone {
                    kept: false,
                    already,
                    evidence: format!("{} {} does not exist", self.kind, self.id),
                });
            };
            already = false;
            if look.state.starts_with("PENDING") {
                // It accepts no request until the previous one finishes, and may show no tags:
                // Octavia reads them last, and finds none if it was just deleted.
                let pending = self.reason(format!("is {}", look.state));
                let remedy = "ask a cloud administrator why Octavia does not finish its change";
                waiting::report(&cx, began, pending.remedy(remedy));
            } else if !look.is_ours {
                return Err(self.not_ours());
            } else if look.state == "ERROR" && asked {
                return Err(self.broken());
            } else if self.kind == CloudKind::Router
                && let Some(why) = needed_for(routed_by(&cloud, &self.id).await?.iter())
            {
                // Kuryr's subnets are detached by now. An earlier release listed the router without
                // checking for others.
                return Ok(self.kept(&why));
            } else {
                match self.ask(&cloud).await {
                    Ok(()) if self.kind == CloudKind::LoadBalancer => asked = true,
                    Ok(()) => continue,
                    Err(CloudError::Conflict(said)) if self.kind == CloudKind::Router => {
                        return Ok(self.kept(&format!(
                            "it is in use ({said}), and the nodes may depend on it; leave it as \
                             it is"
                        )));
                    }
                    Err(CloudError::Conflict(said)) => {
                        self.check_no_network_was_missed(&cloud).await?;
                        let in_use = self.reason(format!("is still in use: {said}"));
                        waiting::report(&cx, began, in_use.remedy(waiting::FREE_IT));
                    }
                    Err(CloudError::Other(error)) => return Err(error),
                }
            }
            cx.sleep(PAUSE).await;
        }
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<CloudObjectGone>, ActivityError> {
        let evidence = format!("{} {} does not exist", self.kind, self.id);
        Ok(match self.look(&cx.world().cloud(&self.cloud).await?).await? {
            None => OutcomeCheck::Happened {
                output: CloudObjectGone { kept: false, already: false, evidence: evidence.clone() },
                evidence,
            },
            Some(look) if look.state.is_empty() => {
                OutcomeCheck::DidNotHappen(format!("{} {} still exists", self.kind, self.id))
            }
            Some(look) => {
                OutcomeCheck::DidNotHappen(format!("{} {} is {}", self.kind, self.id, look.state))
            }
        })
    }
}

impl DeleteCloudObject {
    /// A load balancer is deleted with its listeners, pools and members.
    fn query(&self) -> &'static str {
        if self.kind == CloudKind::LoadBalancer { "?cascade=true" } else { "" }
    }

    async fn look(&self, cloud: &Cloud<'_>) -> Result<Option<DeletionStatus>, ActivityError> {
        let tag = self.tag.as_str();
        match self.kind {
            CloudKind::LoadBalancer => {
                let found = cloud
                    .get::<Balancer>(&self.id)
                    .await?
                    .filter(|found| found.provisioning_status != "DELETED");
                Ok(found.map(|found| DeletionStatus {
                    is_ours: found.carries(tag),
                    state: found.provisioning_status,
                }))
            }
            CloudKind::Network => tagged::<Network>(cloud, &self.id, tag).await,
            CloudKind::SecurityGroup => tagged::<SecurityGroup>(cloud, &self.id, tag).await,
            CloudKind::SubnetPool => tagged::<SubnetPool>(cloud, &self.id, tag).await,
            CloudKind::Router => tagged::<Router>(cloud, &self.id, tag).await,
        }
    }

    async fn ask(&self, cloud: &Cloud<'_>) -> Result<(), CloudError> {
        let query = self.query();
        let deleted = match self.kind {
            CloudKind::LoadBalancer => cloud.delete::<Balancer>(&self.id, query).await,
            CloudKind::Network => cloud.delete::<Network>(&self.id, query).await,
            CloudKind::SecurityGroup => cloud.delete::<SecurityGroup>(&self.id, query).await,
            CloudKind::SubnetPool => cloud.delete::<SubnetPool>(&self.id, query).await,
            CloudKind::Router => cloud.delete::<Router>(&self.id, query).await,
        };
        deleted.map(drop)
    }

    /// Security groups and subnet pools are deleted after the networks using them, so waiting is
    /// pointless if one remains.
    async fn check_no_network_was_missed(&self, cloud: &Cloud<'_>) -> Result<(), ActivityError> {
        if !matches!(self.kind, CloudKind::SecurityGroup | CloudKind::SubnetPool) {
            return Ok(());
        }
        let missed = namespace_networks(cloud, &self.tag).await?;
        if missed.is_empty() {
            return Ok(());
        }
        let missed: Vec<String> =
            missed.iter().map(|net| format!("{} ({})", net.id, net.name)).collect();
        let message = format!(
            "{} {} is still in use, and Kuryr has networks that this run did not delete: {}; end \
             this run, then list and delete them with `windlass adopt-procedure kuryr-to-ovn \
             --os-cloud {}`",
            self.kind,
            self.name,
            missed.join(", "),
            quote(&self.cloud)
        );
        Err(ActivityError::permanent("missed-networks", message))
    }

    fn reason(&self, what: String) -> Reason {
        Reason::waiting(format!("{} {}", self.kind, self.name), what).look(self.show_command())
    }

    fn show_command(&self) -> String {
        let (cloud, kind) = (quote(&self.cloud), self.kind.command());
        format!("openstack --os-cloud {cloud} {kind} show {}", self.id)
    }

    fn kept(&self, why: &str) -> CloudObjectGone {
        CloudObjectGone {
            kept: true,
            already: false,
            evidence: format!("{} {} ({}) stays: {why}", self.kind, self.id, self.name),
        }
    }

    fn not_ours(&self) -> ActivityError {
        let message = format!(
            "{} {} ({}) does not have the tag {}, so it is not this cluster's; nothing was \
             deleted; check `{}`",
            self.kind,
            self.id,
            self.name,
            self.tag,
            self.show_command()
        );
        ActivityError::permanent("not-ours", message)
    }

    fn broken(&self) -> ActivityError {
        let kind = self.kind;
        let id = &self.id;
        let message = format!(
            "{kind} {id} ({}) went into ERROR instead of being deleted; a cloud administrator can \
             fix that with `openstack --os-cloud {} loadbalancer failover {id}`, then retry",
            self.name,
            quote(&self.cloud)
        );
        ActivityError::permanent("balancer-error", message)
    }
}

async fn tagged<R: Resource>(
    cloud: &Cloud<'_>,
    id: &str,
    tag: &str,
) -> Result<Option<DeletionStatus>, ActivityError> {
    let object = cloud.get::<R>(id).await?;
    Ok(object.map(|object| DeletionStatus { is_ours: carries(&object, tag), state: String::new() }))
}
