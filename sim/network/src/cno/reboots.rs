//! The operator's writes that give every pool another config: IPsec, and the proxy's exceptions.

use std::collections::BTreeSet;

use serde_json::json;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::store::Preconditions;
use windlass_sim_common::store::resources::{MACHINECONFIGS, NETWORKS_CONFIG, PROXIES};
use windlass_sim_common::world::graph::ordinal;
use windlass_sim_common::world::json::text;
use windlass_sim_common::world::network::CLUSTER;
use windlass_sim_common::world::render::ROLE;
use windlass_sim_common::world::shape::NetworkPlugin::Ovn;

use super::release;
use super::spec::Spec;

/// The first minor release that installs IPsec on the hosts.
const HOST_IPSEC_SINCE: u64 = 15;

pub(super) fn sync_ipsec(cx: &ReconcileContext<'_>, previous: &Spec, spec: &Spec) {
    if has_ipsec(previous) == has_ipsec(spec) || ordinal(&release(cx)) < HOST_IPSEC_SINCE {
        return;
    }
    let always = Preconditions::default();
    for role in ["master", "worker"] {
        let name = format!("80-ipsec-{role}-extensions");
        if has_ipsec(spec) {
            let config = json!({
                "metadata": { "name": name, "labels": { ROLE: role } },
                "spec": { "extensions": ["ipsec"] },
            });
            cx.create(&MACHINECONFIGS, config);
        } else if let Err(error) = cx.store.delete(&MACHINECONFIGS, None, &name, &always) {
            tracing::debug!(%error, "a machine config for IPsec was already gone");
        }
    }
}

fn has_ipsec(spec: &Spec) -> bool {
    let ipsec = &spec.settings(Ovn)["ipsecConfig"];
    spec.deploys(Ovn) && ipsec.is_object() && ipsec["mode"] != "Disabled"
}

/// The pod ranges in the Proxy's `status.noProxy`. Its controller does not watch the network, so it
/// notices new ranges only when the operator starts.
#[derive(Default)]
pub(super) struct ProxyExceptions(Vec<String>);

impl ProxyExceptions {
    pub(super) fn sync(&mut self, cx: &ReconcileContext<'_>) {
        let config = cx.store.get(&NETWORKS_CONFIG, None, CLUSTER).unwrap_or_default();
        let ranges = config["status"]["clusterNetwork"].as_array().into_iter().flatten();
        let ranges = ranges.map(|it| text(it, "/cidr").to_owned()).collect();
        let old = std::mem::replace(&mut self.0, ranges);
        let proxy = cx.store.get(&PROXIES, None, CLUSTER).unwrap_or_default();
        let listed = text(&proxy, "/status/noProxy");
        if old.is_empty() || old == self.0 || listed.is_empty() {
            return;
        }
        let mut all: BTreeSet<String> = listed.split(',').map(str::to_owned).collect();
        all.retain(|entry| !old.contains(entry));
        all.extend(self.0.iter().cloned());
        let all: Vec<String> = all.into_iter().collect();
        cx.modify(&PROXIES, None, CLUSTER, |proxy| {
            proxy["status"]["noProxy"] = json!(all.join(","));
        });
    }
}
