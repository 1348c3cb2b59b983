//! State that a plan pins besides releases: each pool's nodes, upgrade blockers and layered
//! products.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{
    ClusterVersion, Conditions as _, InstalledOperator, MachineConfigPool, Node, Status, View,
};
use windlass_cluster::{Cluster, Query, membership};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{LIST_POOLS, Permission, READ_VERSION, on};
use windlass_common::release::Minor;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::guard::left_policy;
use windlass_openshift::operator_limit::Limit;

use crate::rhel::is_rhel;

/// Reads what a plan is pinned to.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadInventory {}

/// The cluster state that a plan pins.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Inventory {
    /// The nodes, by pool.
    pub nodes: BTreeMap<String, Vec<String>>,
    /// Why the cluster blocks a new minor release, if it does.
    pub objection: Option<String>,
    /// The updates that are offered with risks, each with the risks' names and whether the cluster
    /// recommends it.
    pub conditional: Vec<String>,
    /// Layered products that track each minor release of the platform.
    pub layered: Vec<String>,
    /// Whether an earlier run's admission policy still holds a pool.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_pause_enforced: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_rhel_nodes: bool,
}

/// The operators of products whose own update follows the platform's, hop by hop.
const LAYERED: [(&str, &str); 5] = [
    ("odf-operator", "OpenShift Data Foundation"),
    ("ocs-operator", "OpenShift Data Foundation"),
    ("kubevirt-hyperconverged-operator", "OpenShift Virtualization"),
    ("advanced-cluster-management", "Advanced Cluster Management"),
    ("local-storage-operator", "Local Storage Operator"),
];

impl ClusterActivity for ReadInventory {
    card!("read-inventory", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Inventory;

    fn summary(&self) -> String {
        "read the pools, their nodes and what blocks an update".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        vec![
            READ_VERSION,
            LIST_POOLS,
            on("list", "", "nodes"),
            on("list", "operators.coreos.com", "clusterserviceversions"),
        ]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Inventory, ActivityError> {
        let cluster = cx.world();
        let all = Query::default();
        let version: ClusterVersion = cluster.must_get(None, "version").await?;
        let pools: Vec<MachineConfigPool> = cluster.list(&all).await?;
        let nodes: Vec<Node> = cluster.list(&all).await?;
        let installed = installed(cluster).await?;
        Ok(Inventory {
            nodes: by_pool(&pools, &nodes),
            objection: objection(&version),
            conditional: conditional(&version),
            layered: layered(installed.iter().map(View::name)),
            is_pause_enforced: left_policy(&pools).is_some(),
            has_rhel_nodes: nodes.iter().any(is_rhel),
        })
    }
}

/// Finds the layered products that have not followed the platform to this minor release.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindLayeredBehind {
    pub products: Vec<String>,
    pub minor: Minor,
    /// The release of the next hop. Any operator whose limit is below it is named too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<Minor>,
}

impl ClusterActivity for FindLayeredBehind {
    card!("find-layered-behind", Observe);
    // A person will have updated them by then.
    const PLANNING: Planning<Self> = Planning::Predict(|_, _| Some(Vec::new()));
    type Output = Vec<String>;

    fn summary(&self) -> String {
        format!("find layered products that are behind {}", self.minor)
    }

    fn permissions() -> Vec<Permission> {
        vec![on("list", "operators.coreos.com", "clusterserviceversions")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<String>, ActivityError> {
        let installed = installed(cx.world()).await?;
        let mut behind = self.behind(installed.iter().map(View::name));
        behind.extend(installed.iter().filter_map(|operator| {
            let limit = Limit::of(operator);
            let next = self.next.filter(|next| limit.blocks(*next))?;
            Some(format!("{} {limit}, so the cluster refuses {next}", operator.name()))
        }));
        Ok(behind)
    }
}

impl FindLayeredBehind {
    /// Only a product that numbers its versions like the platform shows that it is behind.
    fn behind<'a>(&self, installed: impl Iterator<Item = &'a str>) -> Vec<String> {
        let behind = installed.filter_map(|name| {
            let (operator, version) = name.split_once(".v")?;
            let (_, product) = LAYERED.iter().find(|(known, _)| *known == operator)?;
            let minor = Minor::of(&version.parse().ok()?);
            let is_behind = minor.hops_to(self.minor).is_some_and(|hops| hops > 0);
            (is_behind && self.products.iter().any(|wanted| wanted == product))
                .then(|| format!("{product} is still at {minor} ({name})"))
        });
        behind.collect::<BTreeSet<_>>().into_iter().collect()
    }
}

/// Clusters without OLM do not serve these, and updating does not require permission to read them.
async fn installed(cluster: &Cluster) -> Result<Vec<InstalledOperator>, ActivityError> {
    match cluster.list_metadata(&Query::original_csvs()).await {
        Err(error) if error.is_not_found() || error.is_forbidden() => Ok(Vec::new()),
        outcome => Ok(outcome?),
    }
}

fn by_pool(pools: &[MachineConfigPool], nodes: &[Node]) -> BTreeMap<String, Vec<String>> {
    let mut by_pool: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for node in nodes {
        let pool = membership(node, pools.iter()).map_or("no pool", |pool| pool.name());
        by_pool.entry(pool.to_owned()).or_default().push(node.name().to_owned());
    }
    for nodes in by_pool.values_mut() {
        nodes.sort();
    }
    by_pool
}

fn objection(version: &ClusterVersion) -> Option<String> {
    let objection = version
        .condition("Upgradeable")
        .filter(|upgradeable| upgradeable.status == Status::False)?;
    Some(format!("{}: {}", objection.reason, objection.explanation()))
}

impl Inventory {
    /// The lines of [`Self::conditional`] that are about this release.
    pub fn conditional_offers_of(&self, version: &semver::Version) -> Vec<&String> {
        let start = format!("{version} ");
        self.conditional.iter().filter(|offer| offer.starts_with(&start)).collect()
    }
}

/// Digests cover these words.
fn conditional_offer(version: &str, verdict: &str, risks: &[&str]) -> String {
    format!("{version} ({verdict}; risks: {})", risks.join(", "))
}

fn conditional(version: &ClusterVersion) -> Vec<String> {
    let one = |update: &windlass_cluster::views::ConditionalUpdate| {
        let verdict = match update
            .conditions
            .iter()
            .find(|condition| condition.kind == "Recommended")
            .map(|c| c.status)
        {
            Some(Status::True) => "recommended",
            Some(Status::False) => "not recommended",
            Some(Status::Unknown) | None => "not judged",
        };
        let risks: Vec<&str> = update.risks.iter().map(|risk| risk.name.as_str()).collect();
        conditional_offer(&update.release.version, verdict, &risks)
    };
    let mut found: Vec<String> = version.status.conditional_updates.iter().map(one).collect();
    found.sort();
    found
}

fn layered<'a>(installed: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut found: Vec<String> = installed
        .filter_map(|name| {
            LAYERED.iter().find(|(operator, _)| name.split('.').next() == Some(*operator))
        })
        .map(|(_, product)| (*product).to_owned())
        .collect();
    found.sort();
    found.dedup();
    found
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{healthy, version};
    use windlass_cluster::views::{ConditionalRisk, ConditionalUpdate, PublishedRelease};

    use super::*;

    #[test]
    fn nodes_are_listed_by_the_pool_that_they_are_in() {
        let snapshot = healthy();
        let pools: Vec<MachineConfigPool> =
            snapshot.pools.values().map(|pool| (**pool).clone()).collect();
        let nodes: Vec<Node> = snapshot.nodes.values().map(|node| (**node).clone()).collect();
        let found = by_pool(&pools, &nodes);
        assert_eq!(found["worker"], ["worker-0", "worker-1"]);
        assert_eq!(found["master"].len(), 3);
    }

    #[test]
    fn products_are_detected_by_their_operators() {
        let check = |installed: &[&str], expect: &[&str]| {
            assert_eq!(layered(installed.iter().copied()), expect);
        };
        check(&["odf-operator.v4.16.3", "ocs-operator.v4.16.3"], &["OpenShift Data Foundation"]);
        check(&["web-terminal.v1.10.0", "odf-operators.v1"], &[]);
    }

    #[test]
    fn a_product_is_behind_only_if_its_version_follows_the_platforms() {
        let find = FindLayeredBehind {
            products: LAYERED.map(|(_, product)| product.to_owned()).to_vec(),
            minor: "4.17".parse().unwrap(),
            next: None,
        };
        let installed = [
            "odf-operator.v4.16.3-rhodf",
            "odf-operator.v4.16.3-rhodf",
            "kubevirt-hyperconverged-operator.v4.17.0",
            "advanced-cluster-management.v2.11.0",
        ];
        assert_eq!(
            find.behind(installed.into_iter()),
            ["OpenShift Data Foundation is still at 4.16 (odf-operator.v4.16.3-rhodf)"]
        );
    }

    #[test]
    fn a_conditional_update_is_named_with_its_risks_and_the_clusters_verdict() {
        let mut snapshot = healthy();
        version(&mut snapshot, |version| {
            version.status.conditional_updates = vec![ConditionalUpdate {
                release: PublishedRelease {
                    version: "4.17.12".to_owned(),
                    ..PublishedRelease::default()
                },
                risks: vec![ConditionalRisk {
                    name: "SlowRoutes".to_owned(),
                    ..ConditionalRisk::default()
                }],
                conditions: Vec::new(),
            }];
        });
        assert_eq!(
            conditional(snapshot.version().unwrap()),
            ["4.17.12 (not judged; risks: SlowRoutes)"]
        );
    }

    #[test]
    fn an_offer_is_read_as_released() {
        let offers =
            ["4.17.1", "4.17.11"].map(|to| conditional_offer(to, "not judged", &["A", "B"]));
        let inventory = Inventory { conditional: offers.into(), ..Inventory::default() };
        assert_eq!(
            inventory.conditional_offers_of(&semver::Version::new(4, 17, 1)),
            ["4.17.1 (not judged; risks: A, B)"]
        );
    }
}
