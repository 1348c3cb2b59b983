//! Which objects of a backup a Restore brings back, and in what state.
//!
//! Velero selects by namespace, kind and label, and hosted clusters that share a namespace differ
//! in none of these. Resource modifiers can match any field, but can't skip an object. So one rule
//! gives every object an invalid label, and later rules take it off ours. The API server then
//! refuses the others.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::HostedName;

use super::teardown::writer_names;
use crate::backup::PoolPauses;
use crate::backup::kept::{FOUND_PAUSED, NOT_PAUSED};
use crate::backup::kinds::{
    AGENTS, CAPI_CLUSTERS, CONFIG_MAPS, CONTROL_PLANES, DEPLOYMENTS, HOSTED_CLUSTERS, INFRA_ENVS,
    MACHINES, NODE_POOLS, ObjectKind, PLATFORM_MACHINES, ROLES, SECRETS, qualified,
};
use crate::backup::pauses::PLUGIN_PAUSED_AT;
use crate::pools::HELD_UNTIL;
use crate::pools::observation::PLUGIN_PAUSED_BY;

const SKIP_LABEL: &str = "windlass.dev/skipped";

/// Spaces make it invalid. Velero's log quotes it.
const SKIP_VALUE: &str = "belongs to another hosted cluster";

/// Set by OADP's plugin. With it, HyperShift deletes the claims in the hosted cluster's
/// `openshift-monitoring` unless Prometheus is available when it first looks.
const RESTORED: &str = "hypershift.openshift.io/restored-from-backup";

/// Lets the Agent provider read the agents. Older operators bind it, but do not create it.
const PROVIDER_ROLE: &str = "capi-provider-role";

/// One of the Restores that bring back a hosted cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RestorePart {
    /// The HostedCluster and its NodePools, paused.
    Cluster,
    /// The Secrets and ConfigMaps that those refer to, where they are missing.
    References,
    Hosts(HostObjects),
    /// The control plane's namespace, with etcd running and the writers stopped.
    ControlPlane {
        /// Whether the machines still exist. Agent hosts always do.
        machines_exist: bool,
    },
}

/// A hosted cluster's agents, their InfraEnvs, and the Secrets of those.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostObjects {
    pub namespace: String,
    pub agents: Vec<String>,
    pub infra_envs: Vec<String>,
    pub secrets: BTreeSet<String>,
}

/// What a selection needs from the HostedCluster and its NodePools, once they are restored.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RestoredDefinition {
    pub is_agent: bool,
    /// Whether it is restored on the target of a move. Known from the start.
    pub is_moved: bool,
    pub references: BTreeSet<String>,
    /// The pauses that the pools had before their removal. Known from the start.
    pub paused: PoolPauses,
}

/// Collects the names of the objects that a spec may refer to.
pub fn references(spec: &Value, found: &mut BTreeSet<String>) {
    match spec {
        Value::Object(fields) => {
            let name = fields.get("name").and_then(Value::as_str);
            found.extend(name.filter(|name| !name.is_empty()).map(str::to_owned));
            fields.values().for_each(|field| references(field, found));
        }
        Value::Array(items) => items.iter().for_each(|item| references(item, found)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

impl RestorePart {
    pub(super) fn suffix(&self) -> &'static str {
        match self {
            Self::Cluster => "cluster",
            Self::References => "secrets",
            Self::Hosts(_) => "hosts",
            Self::ControlPlane { .. } => "control-plane",
        }
    }

    pub(super) fn description(&self) -> &'static str {
        match self {
            Self::Cluster => "the HostedCluster and NodePools",
            Self::References => "the missing Secrets and ConfigMaps",
            Self::Hosts(_) => "the agents",
            Self::ControlPlane { .. } => "the control plane",
        }
    }

    /// The kinds to restore from a namespace that others share; none for the control plane's own.
    pub(super) fn shared_kinds(&self) -> &'static [ObjectKind] {
        match self {
            Self::Cluster => &[HOSTED_CLUSTERS, NODE_POOLS],
            Self::References => &[SECRETS, CONFIG_MAPS],
            Self::Hosts(_) => &[AGENTS, INFRA_ENVS, SECRETS, ROLES],
            Self::ControlPlane { .. } => &[],
        }
    }

    /// The Restore's spec, without the backup and the modifiers.
    pub fn spec(&self, cluster: &HostedName, definition: &RestoredDefinition) -> Value {
        let namespaces = match self {
            // Older plugins unpause every hosted cluster in the namespaces that a Restore names.
            Self::Cluster => Vec::new(),
            Self::References => vec![&cluster.namespace],
            Self::Hosts(hosts) => vec![&hosts.namespace],
            Self::ControlPlane { machines_exist } => {
                // Restored machines without an instance would fail, and nothing would replace them.
                let gone = std::iter::once(MACHINES).chain(PLATFORM_MACHINES);
                let gone = gone.filter(|_| !machines_exist && !definition.is_agent);
                return json!({
                    "includedNamespaces": [cluster.control_plane_namespace()],
                    "excludedResources": gone.map(qualified).collect::<Vec<_>>(),
                    "existingResourcePolicy": "update",
                    "restorePVs": true,
                    "preserveNodePorts": true,
                });
            }
        };
        let kinds: Vec<String> = self.shared_kinds().iter().copied().map(qualified).collect();
        json!({
            "includedNamespaces": namespaces,
            "includedResources": kinds,
            "includeClusterResources": false,
            "existingResourcePolicy": "none",
        })
    }

    /// The Restore's resource modifiers.
    pub fn modifiers(&self, cluster: &HostedName, definition: &RestoredDefinition) -> Value {
        let skip = json!({"metadata": {"labels": {SKIP_LABEL: SKIP_VALUE}}});
        let skipped = self.shared_kinds().iter().map(|kind| rule(*kind, None, &skip));
        let rules: Vec<Value> = skipped.chain(self.own_rules(cluster, definition)).collect();
        json!({"version": "v1", "resourceModifierRules": rules})
    }

    fn own_rules(&self, cluster: &HostedName, definition: &RestoredDefinition) -> Vec<Value> {
        let keep = json!({"metadata": {"labels": {SKIP_LABEL: null}}});
        let by_name =
            |kind, name: &str, patch: &Value| rule(kind, Some(("/metadata/name", name)), patch);
        match self {
            Self::Cluster => {
                let mut pool = keep.clone();
                pool["spec"] = json!({"pausedUntil": "true"});
                // With its old finalizers, the operator would not publish the OIDC documents again.
                let mut hosted = pool.clone();
                hosted["metadata"]["finalizers"] = Value::Null;
                // Nodes that keep running keep their volumes, and only need time to rejoin.
                let unmark = json!({"metadata": {"annotations": {RESTORED: null}}});
                let mut unmark = by_name(HOSTED_CLUSTERS, &cluster.name, &unmark);
                if !definition.is_moved {
                    unmark["conditions"]["matches"] = json!([
                        matching("/metadata/name", &cluster.name),
                        matching("/spec/platform/type", "Agent"),
                    ]);
                }
                let held = json!({"spec": {"pausedUntil": HELD_UNTIL}});
                let mut held = rule(NODE_POOLS, None, &held);
                held["conditions"]["matches"] = json!([
                    matching("/spec/clusterName", &cluster.name),
                    matching("/spec/pausedUntil", HELD_UNTIL),
                ]);
                let mut rules = vec![
                    rule(HOSTED_CLUSTERS, Some(("/metadata/name", &cluster.name)), &hosted),
                    rule(NODE_POOLS, Some(("/spec/clusterName", &cluster.name)), &pool),
                    held,
                    unmark,
                ];
                rules.extend(pause_marks(cluster, definition));
                for rule in &mut rules {
                    rule["conditions"]["namespaces"] = json!([cluster.namespace]);
                }
                rules
            }
            Self::References => definition
                .references
                .iter()
                .flat_map(|name| [SECRETS, CONFIG_MAPS].map(|kind| by_name(kind, name, &keep)))
                .collect(),
            Self::Hosts(hosts) => hosts
                .agents
                .iter()
                .map(|name| (AGENTS, name))
                .chain(hosts.infra_envs.iter().map(|name| (INFRA_ENVS, name)))
                .chain(hosts.secrets.iter().map(|name| (SECRETS, name)))
                .map(|(kind, name)| by_name(kind, name, &keep))
                .chain([by_name(ROLES, PROVIDER_ROLE, &keep)])
                .collect(),
            Self::ControlPlane { .. } => {
                let stop = json!({"spec": {"replicas": 0}});
                let stopped = writer_names()
                    .map(|name| rule(DEPLOYMENTS, Some(("/metadata/name", name)), &stop));
                let paused = [
                    rule(CONTROL_PLANES, None, &json!({"spec": {"pausedUntil": "true"}})),
                    rule(CAPI_CLUSTERS, None, &json!({"spec": {"paused": true}})),
                ];
                stopped.chain(paused).collect()
            }
        }
    }
}

/// The rules that note on each pool whether a person has paused it, in the backup or since. The last
/// one that matches counts. In the backup of a move, every pause is the run's own.
fn pause_marks(cluster: &HostedName, definition: &RestoredDefinition) -> Vec<Value> {
    let of_pools = |annotations: Value, more: &[(&str, &str)]| {
        let patch = json!({"metadata": {"annotations": annotations}});
        let fields = [("/spec/clusterName", cluster.name.as_str())];
        let matches = fields.iter().chain(more).map(|(path, value)| matching(path, value));
        let mut rule = rule(NODE_POOLS, None, &patch);
        rule["conditions"]["matches"] = matches.collect();
        rule
    };
    if definition.is_moved {
        return vec![of_pools(json!({FOUND_PAUSED: null}), &[])];
    }
    // Elsewhere the nodes are new, and have all that a pause in the backup held back.
    let in_backup = [("/spec/platform/type", "Agent"), ("/spec/pausedUntil", "true")];
    let mut rules = vec![
        of_pools(json!({FOUND_PAUSED: NOT_PAUSED}), &[]),
        of_pools(json!({FOUND_PAUSED: "true"}), &in_backup),
    ];
    for (name, until) in &definition.paused {
        let marks = json!({FOUND_PAUSED: until, PLUGIN_PAUSED_BY: null, PLUGIN_PAUSED_AT: null});
        rules.push(of_pools(marks, &[("/metadata/name", name)]));
    }
    rules
}

/// Without the quotes, Velero would read a name like `2024` as a number.
fn matching(path: &str, value: &str) -> Value {
    json!({"path": path, "value": format!("\"{value}\"")})
}

fn rule(kind: ObjectKind, field: Option<(&str, &str)>, patch: &Value) -> Value {
    let mut conditions = json!({"groupResource": qualified(kind)});
    if let Some((path, value)) = field {
        conditions["matches"] = json!([matching(path, value)]);
    }
    json!({"conditions": conditions, "mergePatches": [{"patchData": patch.to_string()}]})
}
