//! Verifies that every host is prepared for the new plugin before the old one is removed.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{MachineConfig, NetworkOperator, Node, View as _};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use windlass_common::rbac::{MACHINE_CONFIG, Permission, on};
use windlass_common::text::list;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};

use crate::rbac::READ_OPERATOR;
use crate::{CLUSTER, NetworkPlugin, silent};

/// The unit that creates the host's bridges before the kubelet starts.
const UNIT: &str = "ovs-configuration.service";

/// Maximum nodes listed per error.
const MAX_LISTED: usize = 5;

/// Checks each node's current machine config: an unprepared node has no network after its reboot.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckPrepared {
    /// The plugin that they must be prepared for.
    pub to: NetworkPlugin,
}

/// Confirms that every node is prepared.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodesPrepared {
    pub evidence: String,
    /// A node that still has one of these has not rebooted since, whatever its clock says.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub boot_ids: BTreeSet<String>,
}

impl ClusterActivity for CheckPrepared {
    card!("check-nodes-prepared", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = NodesPrepared;

    fn summary(&self) -> String {
        format!("check that every node is prepared for {}", self.to)
    }

    fn assumed(&self) -> Option<NodesPrepared> {
        Some(NodesPrepared { evidence: ASSUMED.to_owned(), boot_ids: BTreeSet::new() })
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_OPERATOR, on("list", "", "nodes"), on("get", MACHINE_CONFIG, "machineconfigs")]
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<NodesPrepared, ActivityError> {
        let nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
        let configs = self.configs(cx.world(), &nodes, &Configs::new()).await?;
        let troubles: Vec<String> = nodes
            .iter()
            .filter_map(|node| {
                let trouble = trouble(node, self.to, &configs)?;
                Some(silent::describe(node).unwrap_or(trouble))
            })
            .collect();
        if troubles.is_empty() {
            let evidence = format!(
                "{} nodes run one of {} configurations, each with `{}`",
                nodes.len(),
                configs.len(),
                self.to.exec_start()
            );
            let boot_ids = nodes.into_iter().map(|it| it.status.node_info.boot_id).collect();
            return Ok(NodesPrepared { evidence, boot_ids });
        }
        let operator: NetworkOperator = cx.world().must_get(None, CLUSTER).await?;
        if operator.spec.migration.network_type != self.to.name() {
            let message = format!(
                "the migration to {} was withdrawn: spec.migration of \
                 networks.operator.openshift.io/cluster no longer has it, and the nodes are \
                 being rolled back; find out who did that and why before you request it again",
                self.to
            );
            return Err(ActivityError::permanent("taken-back", message));
        }
        let named = list::entries(&troubles, MAX_LISTED).join("; ");
        let advice = "see `oc describe node NODE` and the log of its machine-config-daemon, fix the \
             cause, then retry";
        Err(ActivityError::transient(
            "not-prepared",
            format!("not every node is prepared for {}: {named}; {advice}", self.to),
        ))
    }
}

/// Configs by name; `None` if deleted.
pub(crate) type Configs = BTreeMap<String, Option<MachineConfig>>;

impl CheckPrepared {
    /// The nodes' current configs, including those already `known`.
    pub(crate) async fn configs(
        &self,
        cluster: &Cluster,
        nodes: &[Node],
        known: &Configs,
    ) -> Result<Configs, ActivityError> {
        let mut configs = known.clone();
        for config in nodes.iter().map(Node::current_config).filter(|config| !config.is_empty()) {
            if !configs.contains_key(config) {
                // They are large: each is read once, by its name.
                configs.insert(config.to_owned(), cluster.get(None, config).await?);
            }
        }
        Ok(configs)
    }
}

/// Why a node is not prepared for a plugin; `None` if it is.
pub(crate) fn trouble(node: &Node, to: NetworkPlugin, configs: &Configs) -> Option<String> {
    let name = node.name();
    let current = node.current_config();
    let desired = node.desired_config();
    let state = node.config_state();
    if current.is_empty() {
        return Some(format!("{name} has no machine configuration"));
    }
    if current != desired || state != "Done" {
        return Some(format!("{name} is {state}, moving from {current} to {desired}"));
    }
    match configs.get(current) {
        Some(Some(config)) if prepares(config, to) => None,
        Some(Some(_)) => Some(format!("{name} runs {current}, which has no `{}`", to.exec_start())),
        Some(None) | None => Some(format!("{name} runs {current}, which no longer exists")),
    }
}

/// Whether a configuration prepares its nodes for a plugin.
pub(crate) fn prepares(config: &MachineConfig, to: NetworkPlugin) -> bool {
    let wanted = to.exec_start();
    let unit = config.spec.config.systemd.units.iter().find(|unit| unit.name == UNIT);
    unit.is_some_and(|unit| unit.contents.lines().any(|line| line.trim() == wanted))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_node_that_is_not_prepared_is_named_with_what_it_lacks() {
        let config = |contents: &str| -> Option<MachineConfig> {
            let units = json!([{"name": UNIT, "contents": contents}]);
            serde_json::from_value(json!({"spec": {"config": {"systemd": {"units": units}}}}))
                .unwrap()
        };
        let ready = config("[Service]\nExecStart=/usr/local/bin/configure-ovs.sh OVNKubernetes\n");
        let configs = BTreeMap::from([
            ("new".to_owned(), ready),
            ("old".to_owned(), config("ExecStart=/usr/local/bin/configure-ovs.sh OpenShiftSDN")),
            (
                "odd".to_owned(),
                config("ExecStart=/usr/local/bin/configure-ovs.sh OVNKubernetesToo"),
            ),
            ("gone".to_owned(), None),
        ]);
        let check = |current: &str, desired: &str, state: &str, expect: Option<&str>| {
            let key = |name: &str| format!("machineconfiguration.openshift.io/{name}");
            let annotations = json!({
                key("currentConfig"): current,
                key("desiredConfig"): desired,
                key("state"): state,
            });
            let node: Node = serde_json::from_value(
                json!({"metadata": {"name": "a", "annotations": annotations}}),
            )
            .unwrap();
            let found = trouble(&node, NetworkPlugin::OvnKubernetes, &configs);
            assert_eq!(found.as_deref(), expect);
        };
        check("new", "new", "Done", None);
        check("old", "new", "Working", Some("a is Working, moving from old to new"));
        check("new", "new", "Degraded", Some("a is Degraded, moving from new to new"));
        let lacks = "which has no `ExecStart=/usr/local/bin/configure-ovs.sh OVNKubernetes`";
        check("old", "old", "Done", Some(&format!("a runs old, {lacks}")));
        check("odd", "odd", "Done", Some(&format!("a runs odd, {lacks}")));
        check("gone", "gone", "Done", Some("a runs gone, which no longer exists"));
        check("", "", "", Some("a has no machine configuration"));
    }
}
