//! The address of an API behind a load balancer. Its Service is deleted with the control plane, and
//! the restored one may get another address.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use windlass_cluster::{Cluster, UntypedObject};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::{Reason, Verdict};
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::{Check, CheckFindings};

use crate::backup::kinds::{self, AGENT_CLUSTERS, HOSTED_CLUSTERS, SERVICES, grants};
use crate::checks;
use crate::rbac::{CONTROL_PLANE, GET_API_SERVICE, HOSTED};
use crate::target::HostedRef;

const SERVICE: &str = "kube-apiserver";

#[derive(Default)]
pub(super) struct BalancedApi {
    pub(super) is_on_agent: bool,
    /// The DNS name from `spec.services`.
    pub(super) name: Option<String>,
    /// What the AgentCluster has on record. Unlike any status, a backup keeps it.
    pub(super) endpoint: Option<String>,
    pub(super) balancer: Balancer,
}

#[derive(Default)]
pub(super) enum Balancer {
    /// The Service is missing.
    #[default]
    Unknown,
    Pending,
    At(String),
}

fn text(value: &Value) -> Option<String> {
    value.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
}

impl BalancedApi {
    /// `None` if the API is published in another way.
    pub(super) async fn read(
        management: &Cluster,
        cluster: &HostedRef,
        hosted: &UntypedObject,
    ) -> Result<Option<Self>, ActivityError> {
        let strategy = kinds::strategy(hosted, "APIServer");
        if strategy["type"] != "LoadBalancer" {
            return Ok(None);
        }
        let plane = cluster.name.control_plane_namespace();
        let service = management.get_value(SERVICES, Some(&plane), SERVICE).await?;
        let balancer = service.map_or(Balancer::Unknown, |service| {
            let ingress = &service["status"]["loadBalancer"]["ingress"][0];
            let address = text(&ingress["hostname"]).or_else(|| text(&ingress["ip"]));
            address.map_or(Balancer::Pending, Balancer::At)
        });
        let records = kinds::owned(management, cluster, AGENT_CLUSTERS).await?;
        let recorded = |one: &UntypedObject| text(&one.spec["controlPlaneEndpoint"]["host"]);
        Ok(Some(Self {
            is_on_agent: kinds::platform(hosted) == "Agent",
            name: text(&strategy["loadBalancer"]["hostname"]),
            endpoint: records.iter().find_map(recorded),
            balancer,
        }))
    }

    /// The address at which the nodes expect the API.
    pub(super) fn called(&self) -> Option<&str> {
        let recorded = self.endpoint.as_deref().filter(|_| self.name.is_none());
        recorded.or(match &self.balancer {
            Balancer::At(address) => Some(address),
            Balancer::Unknown | Balancer::Pending => None,
        })
    }

    pub(super) fn consequence(&self) -> String {
        let present = self.called().map(|address| format!(" than {address}"));
        let then = match &self.name {
            Some(name) => format!("{name} must then lead to the new one"),
            None if self.is_on_agent => {
                "the hosts could then not rejoin, so the run stops until the old one is back"
                    .to_owned()
            }
            None => "existing kubeconfigs then stop working".to_owned(),
        };
        format!(
            "the API's load balancer is created again, and may get another address{}; {then}",
            present.unwrap_or_default()
        )
    }

    /// P55, if the API has no name.
    pub(super) fn judge(&self) -> Option<Check> {
        let mut findings = CheckFindings::default();
        findings.warn([self.consequence()]);
        let remedy = "make sure that the load balancer can get the same address again";
        self.name.is_none().then(|| checks::FIXED_NAMES.judge(findings, remedy))
    }

    /// Whether the hosts can find the restored API. They `called` this address before the restore.
    pub(super) fn verdict(&self, cluster: &HostedRef, called: Option<&str>) -> Verdict {
        let oc = cluster.oc();
        let met = |evidence: String| Verdict::Met { evidence };
        let Some(before) = called.or(self.called()).filter(|_| self.is_on_agent) else {
            return met("no host is known to depend on the API's address".to_owned());
        };
        match (&self.balancer, &self.name) {
            (Balancer::Unknown, _) => met(format!(
                "Service {SERVICE} is missing, so its address was not compared with {before}"
            )),
            (Balancer::Pending, _) => Verdict::not_yet(
                Reason::waiting(format!("service {SERVICE}"), "has no load balancer yet")
                    .look(format!("{oc} describe service {SERVICE}")),
            ),
            (Balancer::At(now), _) if now == before => met(format!("the API is at {now} again")),
            (Balancer::At(now), Some(name)) => {
                met(format!("the API has moved from {before} to {now}, so {name} must lead there"))
            }
            (Balancer::At(now), None) => Verdict::Failed {
                code: "address-changed",
                message: format!(
                    "the API of {cluster} is now at {now}, but its hosts call {before}. They could \
                     not rejoin, and once unpaused, the pools would replace every node. Give the \
                     load balancer its old address, for example with `{oc} patch service {SERVICE} \
                     -p '{{\"spec\":{{\"loadBalancerIP\":\"{before}\"}}}}'`. There is no other way \
                     to keep the nodes"
                ),
            },
        }
    }
}

/// Compares the address of a restored API with the one that its hosts call, while it is paused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitApiAddress {
    pub cluster: HostedRef,
    /// `None` if it could not be read before the restore.
    pub called: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ApiAddress {
    pub evidence: String,
    /// The hosts rejoin only once the API's DNS name has followed.
    pub has_moved: bool,
}

impl AwaitApiAddress {
    async fn read(&self, world: &Cluster) -> Result<BalancedApi, ActivityError> {
        let cluster = &self.cluster;
        let management = cluster.management(world).await?;
        let hosted = kinds::require_hosted(&management, cluster).await?;
        let api = BalancedApi::read(&management, cluster, &hosted).await?;
        Ok(api.unwrap_or_default())
    }

    async fn observe(&self, world: &Cluster) -> Result<Verdict, ActivityError> {
        let api = self.read(world).await?;
        Ok(api.verdict(&self.cluster, self.called.as_deref()))
    }
}

impl ClusterActivity for AwaitApiAddress {
    card!("await-hosted-api-address", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ApiAddress;

    fn summary(&self) -> String {
        format!("check that the hosts can find the API of {}", self.cluster)
    }

    fn assumed(&self) -> Option<ApiAddress> {
        Some(ApiAddress { evidence: ASSUMED.to_owned(), has_moved: false })
    }

    fn permissions() -> Vec<Permission> {
        [
            grants(HOSTED, &["list"], &[HOSTED_CLUSTERS]),
            grants(CONTROL_PLANE, &["list"], &[AGENT_CLUSTERS]),
            vec![GET_API_SERVICE],
        ]
        .concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(10))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<ApiAddress, ActivityError> {
        let evidence = poll::until_met(&cx, 1, &|| Box::pin(self.observe(cx.world()))).await?;
        let api = self.read(cx.world()).await?;
        let addresses = self.called.as_deref().zip(api.called());
        let has_moved = addresses.is_some_and(|(before, now)| before != now);
        Ok(ApiAddress { evidence, has_moved })
    }
}
