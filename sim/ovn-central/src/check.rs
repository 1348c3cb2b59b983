//! Invariants of ovn-central after a maintenance, regardless of faults.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use windlass_sim_common::store::resources::{DAEMONSETS, DEPLOYMENTS, NODES, PODS};
use windlass_sim_common::world::json::{label, name, text};
use windlass_sim_common::world::nodes::address_of;
use windlass_sim_common::world::ovn_central::CENTRAL;
use windlass_sim_common::world::placement::selects_node;

use crate::objects::MONITOR;
use crate::{Database, KubeOvn};

impl KubeOvn {
    /// One line per violation: database members that differ from `NODE_IPS` or disagree, a server
    /// kicked twice, a client configured with other addresses, a former member that can still get a
    /// pod, a monitor without databases.
    pub async fn violations(&self) -> Vec<String> {
        let mut broken = Vec::new();
        let Some(central) = self.store.get(&DEPLOYMENTS, Some(self.namespace()), CENTRAL) else {
            return vec!["the deployment ovn-central is gone".to_owned()];
        };
        let wanted: BTreeSet<String> = environment(&central, "NODE_IPS")
            .iter()
            .flat_map(|ips| ips.split(','))
            .map(str::to_owned)
            .collect();
        for database in Database::BOTH {
            broken.extend(self.database_violations(database, &wanted).await);
        }
        for ((database, server), times) in
            self.accepted_kicks().into_iter().filter(|(_, times)| *times > 1)
        {
            broken.push(format!(
                "server {server} of {} was removed {times} times",
                database.schema()
            ));
        }
        let clients = [self.store.list(&DEPLOYMENTS), self.store.list(&DAEMONSETS)].concat();
        for client in &clients {
            let configured = environment(client, "OVN_DB_IPS");
            let configured =
                configured.map(|ips| ips.split(',').map(str::to_owned).collect::<BTreeSet<_>>());
            if configured.is_some_and(|configured| configured != wanted) {
                broken.push(format!("{} does not have the addresses of ovn-central", name(client)));
            }
        }
        broken.extend(self.placement_violations(&wanted));
        broken
    }

    fn placement_violations(&self, wanted: &BTreeSet<String>) -> Vec<String> {
        let is_outside = |node: &String| {
            self.store
                .get(&NODES, None, node)
                .is_some_and(|node| !wanted.contains(address_of(&node)))
        };
        let former = self
            .eligible_nodes()
            .into_iter()
            .filter(|node| self.founders.contains(node))
            .filter(is_outside);
        let former = former.map(|node| {
            format!("{node} is not in NODE_IPS, but can still get a pod of ovn-central")
        });
        let monitors = self.nodes_of(MONITOR).into_iter().filter(is_outside);
        former
            .chain(monitors.map(|node| format!("{MONITOR} runs on {node}, which is not a member")))
            .collect()
    }

    /// The nodes that the Deployment of ovn-central selects now.
    pub fn eligible_nodes(&self) -> BTreeSet<String> {
        let Some(central) = self.store.get(&DEPLOYMENTS, Some(self.namespace()), CENTRAL) else {
            return BTreeSet::new();
        };
        let spec = &central["spec"]["template"]["spec"];
        self.store
            .list(&NODES)
            .iter()
            .filter(|node| selects_node(spec, node))
            .map(|node| name(node).to_owned())
            .collect()
    }

    async fn database_violations(
        &self,
        database: Database,
        wanted: &BTreeSet<String>,
    ) -> Vec<String> {
        let mut broken = Vec::new();
        let mut leaders = 0;
        let mut clusters = BTreeSet::new();
        let mut answered = BTreeMap::new();
        for node in self.central_nodes() {
            let Some(status) = self.status(&node, database).await else {
                broken.push(format!("{} on {node} does not answer", database.schema()));
                continue;
            };
            let reports = |key: &str| {
                status
                    .lines()
                    .find_map(|line| line.trim().strip_prefix(key))
                    .unwrap_or_default()
                    .trim()
                    .to_owned()
            };
            leaders += usize::from(reports("Role:") == "leader");
            clusters.insert(reports("Cluster ID:"));
            if reports("Status:") != "cluster member" {
                broken.push(format!(
                    "{} on {node} is not a member: {}",
                    database.schema(),
                    reports("Status:")
                ));
            }
            answered.insert(node, servers(&status));
        }
        if leaders != 1 || clusters.len() != 1 {
            broken.push(format!(
                "{} has {leaders} leaders and {} cluster ids",
                database.schema(),
                clusters.len()
            ));
        }
        for (node, servers) in answered.iter().filter(|(_, servers)| *servers != wanted) {
            broken.push(format!(
                "{} on {node} has the servers {servers:?}, but NODE_IPS are {wanted:?}",
                database.schema()
            ));
        }
        broken
    }

    /// The nodes with an ovn-central pod.
    pub fn central_nodes(&self) -> BTreeSet<String> {
        self.nodes_of(CENTRAL)
    }

    fn nodes_of(&self, app: &str) -> BTreeSet<String> {
        let pods = self.store.list(&PODS);
        let here = pods.iter().filter(|pod| {
            label(pod, "app") == Some(app) && !pod["metadata"]["deletionTimestamp"].is_string()
        });
        here.map(|pod| text(pod, "/spec/nodeName").to_owned())
            .filter(|node| !node.is_empty())
            .collect()
    }
}

/// The value of a variable in the template of a workload.
fn environment<'a>(workload: &'a Value, variable: &str) -> Option<&'a str> {
    let containers = workload.pointer("/spec/template/spec/containers")?.as_array()?;
    let mut variables =
        containers.iter().filter_map(|container| container["env"].as_array()).flatten();
    variables.find(|known| known["name"] == variable)?["value"].as_str()
}

/// The addresses under `Servers:`.
fn servers(status: &str) -> BTreeSet<String> {
    let lines = status.lines().skip_while(|line| line.trim() != "Servers:").skip(1);
    lines
        .filter_map(|line| Some(line.split_once("tcp:[")?.1.split_once(']')?.0.to_owned()))
        .collect()
}
