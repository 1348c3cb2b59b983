//! The spec of `network.operator`: its defaults, and the status that follows from it.

use serde_json::{Value, json};
use windlass_sim_common::world::json::{put, text};
use windlass_sim_common::world::network::overhead;
use windlass_sim_common::world::shape::NetworkPlugin;

/// Per-packet overhead of pod-to-pod encryption, in bytes.
const IPSEC_OVERHEAD: u64 = 46;
const RANGES: [&str; 2] = ["clusterNetwork", "serviceNetwork"];

/// The spec of `network.operator`.
#[derive(Clone)]
pub(super) struct Spec(pub(super) Value);

impl Spec {
    /// The effective spec. The status of `network.config` wins where possible, so a cluster may
    /// start in any state.
    pub(super) fn applied(remembered: Option<Self>, desired: &Self, status: &Value) -> Self {
        let mut applied = remembered.unwrap_or_else(|| {
            let mut initial = desired.clone();
            put(&mut initial.0, "migration", Value::Null);
            initial
        });
        applied.set_type(text(status, "/networkType"));
        applied.copy_ranges(status);
        if applied.0["migration"].is_null() && !status["migration"].is_null() {
            let source = if desired.is_live() { &desired.0 } else { status };
            applied.0["migration"] = source["migration"].clone();
        }
        applied
    }

    pub(super) fn network_type(&self) -> &str {
        text(&self.0, "/defaultNetwork/type")
    }

    pub(super) fn set_type(&mut self, name: &str) {
        self.0["defaultNetwork"]["type"] = json!(name);
    }

    /// The default plugin, unless it is a third party's.
    pub(super) fn plugin(&self) -> Option<NetworkPlugin> {
        NetworkPlugin::named(self.network_type())
    }

    /// The target of the migration; empty without one.
    pub(super) fn target(&self) -> &str {
        text(&self.0, "/migration/networkType")
    }

    pub(super) fn is_live(&self) -> bool {
        self.0["migration"]["mode"] == "Live"
    }

    pub(super) fn deploys(&self, plugin: NetworkPlugin) -> bool {
        self.plugin() == Some(plugin) || (self.is_live() && plugin != NetworkPlugin::Kuryr)
    }

    pub(super) fn settings(&self, plugin: NetworkPlugin) -> &Value {
        &self.0["defaultNetwork"][settings_key(plugin)]
    }

    pub(super) fn copy_ranges(&mut self, from: &Value) {
        for key in RANGES {
            put(&mut self.0, key, from[key].clone());
        }
    }

    /// Replaces the operator's part of `migration`; `features` belong to the administrator.
    pub(super) fn set_migration(&mut self, mut migration: Value) {
        put(&mut migration, "features", self.0["migration"]["features"].clone());
        put(&mut self.0, "migration", migration);
    }

    /// A new plugin's MTU comes from the host, whatever the old plugin's was.
    pub(super) fn fill_defaults(&mut self, previous: &Self, host_mtu: u64) {
        for (plugin, mut settings) in [
            (NetworkPlugin::Ovn, json!({ "genevePort": 6081 })),
            (NetworkPlugin::Sdn, json!({ "vxlanPort": 4789, "mode": "NetworkPolicy" })),
        ] {
            if !self.deploys(plugin) {
                continue;
            }
            let given = self.settings(plugin);
            let encrypts = given["ipsecConfig"].is_object()
                && matches!(text(given, "/ipsecConfig/mode"), "" | "Full");
            let overhead = overhead(plugin) + if encrypts { IPSEC_OVERHEAD } else { 0 };
            let kept =
                previous.settings(plugin)["mtu"].as_u64().filter(|_| previous.deploys(plugin));
            settings["mtu"] = json!(kept.unwrap_or(host_mtu.saturating_sub(overhead)));
            for (key, value) in
                given.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null())
            {
                settings[key] = value.clone();
            }
            self.0["defaultNetwork"][settings_key(plugin)] = settings;
        }
    }

    pub(super) fn write_status(&self, previous: &Self, status: &mut Value) {
        status["networkType"] = json!(self.network_type());
        for key in RANGES {
            put(status, key, self.0[key].clone());
        }
        let mtu = |spec: &Self| {
            spec.plugin().and_then(|plugin| Some((plugin, spec.settings(plugin)["mtu"].as_u64()?)))
        };
        if let Some((_, changed)) = mtu(self).filter(|now| Some(*now) != mtu(previous)) {
            status["clusterNetworkMTU"] = json!(changed);
        }
        // Hosts are configured from this. In a live migration they follow the default plugin, not
        // the target.
        let hosts = if self.is_live() { self.network_type() } else { self.target() };
        let mut migration =
            if hosts.is_empty() { Value::Null } else { json!({ "networkType": hosts }) };
        put(&mut migration, "mtu", self.0["migration"]["mtu"].clone());
        put(status, "migration", migration);
    }
}

fn settings_key(plugin: NetworkPlugin) -> &'static str {
    match plugin {
        NetworkPlugin::Ovn => "ovnKubernetesConfig",
        NetworkPlugin::Sdn => "openshiftSDNConfig",
        NetworkPlugin::Kuryr => "kuryrConfig",
    }
}
