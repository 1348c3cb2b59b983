//! Derives a cluster shape from a snapshot.

use std::sync::Arc;

use serde_json::Value;

use super::SnapshotFile;
use crate::world::json::{name, text};
use crate::world::shape::{
    AddOns, AdminGate, ClusterShape, NetworkPlugin, NotUpgradeableShape, PoolShape, Timing,
};
use crate::world::signers::{SIGNERS, TO_KUBELET};
use crate::world::{config, graph, json};

impl SnapshotFile {
    /// The shape of a simulated cluster that looks like this.
    pub fn shape(self, seed: u64) -> ClusterShape {
        let own = self.version_field("/spec/channel").to_owned();
        let channel = self.substitute_channel().unwrap_or(own);
        self.settled().shape_at_rest(seed, channel)
    }

    fn shape_at_rest(self, seed: u64, channel: String) -> ClusterShape {
        let pools = self.nodes_by_pool();
        let count = |pool: &str| {
            pools.iter().find(|(known, _)| known == pool).map_or(0, |(_, nodes)| nodes.len())
        };
        let others = self.of("MachineConfigPool").filter(|pool| name(pool) != "master");
        let pool_shapes = others.map(|pool| PoolShape {
            name: name(pool).to_owned(),
            nodes: count(name(pool)),
            max_unavailable: match &pool["spec"]["maxUnavailable"] {
                Value::String(share) => share.clone(),
                Value::Number(number) => number.to_string(),
                Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => "1".to_owned(),
            },
            paused: pool["spec"]["paused"] == true,
        });
        let version = self
            .one("ClusterVersion")
            .map_or("", |v| text(v, "/status/desired/version"))
            .to_owned();
        ClusterShape {
            seed,
            control_plane: count("master"),
            pools: pool_shapes.collect(),
            channel,
            workloads_per_node: 0,
            health_check_minutes: None,
            signer_days: self.signer_days(),
            admin_gates: self.gates(&version),
            removed_apis: vec![],
            installed_operators: vec![],
            not_upgradeable: self.objections(),
            overrides: false,
            add_ons: AddOns { image_mode: self.image_mode(), ..AddOns::default() },
            network: self.network(),
            timing: Timing::default(),
            graph: self.graph.clone(),
            version,
            copied: Some(Arc::new(self)),
            ..ClusterShape::default()
        }
    }

    /// The plugin, inferred from its DaemonSet. Kuryr would need its cloud, which snapshots lack.
    fn network(&self) -> NetworkPlugin {
        let is_sdn = |set: &Value| {
            (text(set, "/metadata/namespace"), name(set)) == NetworkPlugin::Sdn.daemon_set()
        };
        if self.of("DaemonSet").any(is_sdn) { NetworkPlugin::Sdn } else { NetworkPlugin::Ovn }
    }

    /// Pools whose image is built on the cluster.
    fn image_mode(&self) -> Vec<String> {
        self.of("MachineOSConfig")
            .map(|config| text(config, "/spec/machineConfigPool/name").to_owned())
            .collect()
    }

    /// Days until the signer that kubelets trust expires.
    fn signer_days(&self) -> i64 {
        let held = SIGNERS[TO_KUBELET].secret.map(|(_, name)| name);
        let signer = self.of("Secret").find(|secret| Some(name(secret)) == held);
        let end = signer.and_then(|s| {
            json::time(s, "/metadata/annotations/auth.openshift.io~1certificate-not-after")
        });
        end.map_or_else(|| ClusterShape::default().signer_days, |end| (end - self.taken).num_days())
    }

    /// The existing gates, plus a typical one for the next minor release.
    fn gates(&self, version: &str) -> Vec<AdminGate> {
        let minor = graph::ordinal(&graph::parse(version));
        let gates = self.of("ConfigMap").find(|map| name(map) == config::ADMIN_GATES.1);
        let present = gates.and_then(|map| map["data"].as_object()).into_iter().flatten();
        let gate = |(key, text): (&String, &Value)| AdminGate {
            minor,
            key: key.clone(),
            text: text.as_str().unwrap_or_default().to_owned(),
        };
        present.map(gate).chain([AdminGate::api_removals(minor + 1)]).collect()
    }

    /// Upgrade blockers reported by operators, except those that the simulated operators derive
    /// themselves.
    fn objections(&self) -> Vec<NotUpgradeableShape> {
        let judged =
            ["operator-lifecycle-manager", "cloud-credential", "kube-apiserver", "machine-config"];
        let others = self.of("ClusterOperator").filter(|o| !judged.contains(&name(o)));
        let objection = |operator: &Value| {
            let conditions = operator["status"]["conditions"].as_array()?;
            let found =
                conditions.iter().find(|c| c["type"] == "Upgradeable" && c["status"] == "False")?;
            Some(NotUpgradeableShape {
                operator: name(operator).to_owned(),
                reason: text(found, "/reason").to_owned(),
                message: text(found, "/message").to_owned(),
            })
        };
        others.filter_map(objection).collect()
    }
}
