//! The plugins' DaemonSets, and the hosts that they run on.

use serde_json::{Value, json};
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::disruption::{Cause, Kind};
use windlass_sim_common::store::Preconditions;
use windlass_sim_common::store::resources::{
    CONFIGMAPS, DAEMONSETS, NAMESPACES, NODENETWORKSTATES,
};
use windlass_sim_common::world::json::{ConditionValue, annotate, text};
use windlass_sim_common::world::network::{PROBED_MTU, default_host_mtu};
use windlass_sim_common::world::shape::NetworkPlugin;
use windlass_sim_common::world::workloads::daemon_set_object;

use super::multus::MULTUS;
use super::spec::Spec;

/// The operator's DaemonSets for a plugin. Only clusters that are copied from a snapshot have the
/// second one.
fn sets(plugin: NetworkPlugin) -> impl Iterator<Item = (&'static str, &'static str)> {
    let (namespace, on_nodes) = plugin.daemon_set();
    let control_plane = match plugin {
        NetworkPlugin::Ovn => Some("ovnkube-master"),
        NetworkPlugin::Sdn => Some("sdn-controller"),
        NetworkPlugin::Kuryr => None,
    };
    std::iter::once(on_nodes).chain(control_plane).map(move |set| (namespace, set))
}

fn all_sets() -> impl Iterator<Item = (&'static str, &'static str)> {
    NetworkPlugin::ALL.into_iter().flat_map(sets).chain([MULTUS])
}

/// Deploys the plugins that are needed and removes the others; their namespaces stay.
pub(super) fn apply(
    cx: &mut ReconcileContext<'_>,
    previous: &Spec,
    spec: &Spec,
    keeps_multus: bool,
) {
    cx.shared.both_plugins = spec.is_live();
    if previous.plugin() != spec.plugin() {
        cx.shared.switched = Some(cx.now);
        cx.shared.switched_to = spec.plugin();
        cx.store.note_disruption(Kind::NetworkSwitch, "", "", Cause::Client);
        cx.shared.wake("disruptions");
    }
    if NetworkPlugin::ALL.into_iter().all(|plugin| previous.deploys(plugin) == spec.deploys(plugin))
    {
        return;
    }
    cx.shared.wake("kubelets");
    for plugin in NetworkPlugin::ALL {
        if spec.deploys(plugin) {
            let (namespace, set) = plugin.daemon_set();
            cx.create(
                &NAMESPACES,
                json!({
                    "metadata": {
                        "name": namespace,
                        "labels": { "kubernetes.io/metadata.name": namespace },
                    },
                    "spec": { "finalizers": ["kubernetes"] },
                    "status": { "phase": "Active" },
                }),
            );
            cx.create(&DAEMONSETS, daemon_set_object(namespace, set));
            continue;
        }
        for (namespace, set) in sets(plugin) {
            if cx
                .store
                .delete(&DAEMONSETS, Some(namespace), set, &Preconditions::default())
                .is_err()
            {
                tracing::debug!(namespace, set, "an unused plugin's daemons were already gone");
            }
        }
    }
    // The daemons' arguments depend on which plugins are deployed.
    let deployed = if spec.is_live() { "both" } else { spec.network_type() };
    for (namespace, set) in all_sets().filter(|set| !(keeps_multus && *set == MULTUS)) {
        cx.modify(&DAEMONSETS, Some(namespace), set, |s| {
            annotate(&mut s["spec"]["template"], "network.operator.openshift.io/plugin", deployed);
        });
    }
}

pub(super) fn is_ready(set: &Value) -> bool {
    let status = &set["status"];
    ["numberReady", "updatedNumberScheduled"]
        .iter()
        .all(|count| status[count] == status["desiredNumberScheduled"])
}

/// `Progressing`, if one of the operator's DaemonSets is rolling out or lacks a pod.
pub(super) fn rollout(cx: &ReconcileContext<'_>) -> Option<ConditionValue> {
    all_sets().find_map(|(namespace, name)| {
        let set = cx.store.get(&DAEMONSETS, Some(namespace), name)?;
        let is_done =
            set["metadata"]["generation"] == set["status"]["observedGeneration"] && is_ready(&set);
        (!is_done).then(|| {
            ConditionValue::new(
                "True",
                "Deploying",
                format!("DaemonSet \"/{namespace}/{name}\" is not available"),
            )
        })
    })
}

/// The MTU that the operator probed when it was installed.
pub(super) fn probed_mtu(cx: &ReconcileContext<'_>) -> u64 {
    let probed = cx.store.get(&CONFIGMAPS, Some(PROBED_MTU.0), PROBED_MTU.1);
    probed
        .and_then(|map| text(&map, "/data/mtu").parse().ok())
        .unwrap_or_else(|| default_host_mtu(cx.shared.shape.network))
}

/// The MTU of the default route on the operator's own host, a control-plane node.
pub(super) fn host_mtu(cx: &ReconcileContext<'_>) -> u64 {
    let found = cx.informer.masters.iter().find_map(|node| {
        let object = cx.store.get(&NODENETWORKSTATES, None, node)?;
        let state = &object["status"]["currentState"];
        let route = state["routes"]["running"]
            .as_array()?
            .iter()
            .find(|route| route["destination"] == "0.0.0.0/0")?;
        state["interfaces"]
            .as_array()?
            .iter()
            .find(|link| link["name"] == route["next-hop-interface"])?["mtu"]
            .as_u64()
    });
    found.unwrap_or_else(|| probed_mtu(cx))
}
