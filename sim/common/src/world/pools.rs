//! Machine config pools and the machine configs that they render.

use serde_json::{Value, json};

use super::graph::Release;
use super::json::{ConditionValue, name, set_condition};
use super::kubelets::{self, DEFAULT_MAX_PODS};
use super::render::{ROLE, configuration, file, machine_config, rendered_object, selected};
use super::shape::{ARBITER, PoolShape};
use super::{BuildContext, ObjectDraft};
use crate::releases::rules::RegistriesConf;
use crate::store::Store;
use crate::store::resources::{
    KUBELETCONFIGS, MACHINECONFIGPOOLS, MACHINECONFIGS, PINNEDIMAGESETS,
};

/// Prefix of the machine-config operator's annotations.
pub(crate) const MCO: &str = "machineconfiguration.openshift.io/";

/// The first minor release that has PinnedImageSets in all its patch releases.
pub const PINNED_IMAGES_SINCE: u64 = 20;

/// Serves PinnedImageSets if the release has them; returns whether it does.
pub fn offer_pinned_images(store: &Store, release: &Release) -> bool {
    let has_them = release.ordinal() >= PINNED_IMAGES_SINCE;
    if has_them {
        store.serve_also(&[&PINNEDIMAGESETS]);
    }
    has_them
}

/// The key of one of the machine-config operator's annotations.
pub fn mco(key: &str) -> String {
    format!("{MCO}{key}")
}

/// The first minor release whose pools list the kubelets' client CA certificates and get new ones
/// without a rollout.
pub const CERTIFICATES_SINCE: u64 = 14;
/// The taint of a node that waits for its turn.
pub const WAITING_TAINT: &str = "UpdateInProgress";
/// The annotation with the config that a node first booted with.
pub(crate) const FIRST_CONFIG: &str = "machineconfiguration.openshift.io/firstPivotConfig";
/// The first minor release whose new nodes have that annotation.
pub(crate) const FIRST_CONFIG_SINCE: u64 = 22;
/// The annotation of a node that has got the labels of the custom pool that it booted into.
pub const LABELS_APPLIED: &str = "machineconfiguration.openshift.io/customPoolLabelsApplied";
/// The label on pools required for a control-plane update.
pub const REQUIRED: &str = "operator.machineconfiguration.openshift.io/required-for-upgrade";

/// The end of the names of the machine configs that hold the mirror rules.
pub const GENERATED_REGISTRIES: &str = "-generated-registries";

/// The image of a pool that has its own system.
const OWN_SYSTEM: &str = "registry.example.com/platform/own-system";

pub(super) fn drafts(plan: &mut BuildContext<'_>) -> Vec<ObjectDraft> {
    let sources = all_sources(plan);
    let requests = kubelet_configs(plan).into_iter();
    let mut all: Vec<ObjectDraft> = sources
        .iter()
        .map(|mc| ObjectDraft::new(MACHINECONFIGS, mc.clone()))
        .chain(requests.map(|config| ObjectDraft::new(KUBELETCONFIGS, config)))
        .collect();
    let master = PoolShape::new("master", plan.shape.control_plane);
    for pool in std::iter::once(&master).chain(&plan.shape.pools) {
        let rendered = initial_config(plan, &pool.name);
        let object = pool_object(plan, pool, &rendered, &sources);
        all.push(ObjectDraft::new(MACHINECONFIGPOOLS, object));
        all.push(ObjectDraft::new(MACHINECONFIGS, rendered).owned_by(
            &MACHINECONFIGPOOLS,
            "",
            &pool.name,
        ));
    }
    all
}

/// The config that a pool's nodes run when the simulation starts.
pub(super) fn initial_config(plan: &BuildContext<'_>, pool: &str) -> Value {
    rendered_object(
        pool,
        &selected(&selector(pool), all_sources(plan).iter()),
        &plan.release,
        plan.shape.network.into(),
    )
}

/// The name of that config.
pub(super) fn initial_rendered(plan: &BuildContext<'_>, pool: &str) -> String {
    name(&initial_config(plan, pool)).to_owned()
}

fn kubelet_configs(plan: &BuildContext<'_>) -> Vec<Value> {
    let asked = plan.shape.max_pods.iter();
    asked
        .map(|(pool, max_pods)| kubelets::kubelet_config(pool, &own_label(pool), *max_pods))
        .collect()
}

/// The label that only this pool has.
fn own_label(pool: &str) -> Value {
    json!({ format!("pools.operator.machineconfiguration.openshift.io/{pool}"): "" })
}

fn all_sources(plan: &BuildContext<'_>) -> Vec<Value> {
    let asked = kubelet_configs(plan);
    let mut all = vec![];
    for role in roles(plan) {
        all.extend(sources(&role, &plan.rules));
        all.extend(kubelets::defaults(&role, &plan.release));
        let labels = own_label(&role);
        all.extend(kubelets::requested(&role, &labels, asked.iter(), &plan.release));
        if plan.shape.add_ons.own_system_image.contains(&role) {
            let digest = blake3::hash(role.as_bytes()).to_hex();
            all.push(json!({
                "metadata": { "name": format!("60-{role}-own-system"), "labels": { ROLE: role } },
                "spec": { "osImageURL": format!("{OWN_SYSTEM}@sha256:{digest}") },
            }));
        }
    }
    all
}

fn roles(plan: &BuildContext<'_>) -> Vec<String> {
    let custom = plan.shape.pools.iter().map(|p| p.name.clone()).filter(|p| p != "worker");
    ["master".to_owned(), "worker".to_owned()].into_iter().chain(custom).collect()
}

/// The machine configs of a role: the platform's for built-in roles, one of the administrator's for
/// a custom one.
fn sources(role: &str, rules: &RegistriesConf) -> Vec<Value> {
    let plain = |name: String| {
        machine_config(&name, role, &file(&format!("/etc/windlass/{name}.conf"), ""))
    };
    let mut registries = plain(format!("99-{role}{GENERATED_REGISTRIES}"));
    rules.write(&mut registries);
    match role {
        "master" | "worker" | ARBITER => vec![
            plain(format!("00-{role}")),
            plain(format!("01-{role}-container-runtime")),
            machine_config(
                &format!("01-{role}-kubelet"),
                role,
                &kubelets::settings(DEFAULT_MAX_PODS),
            ),
            registries,
            plain(format!("99-{role}-ssh")),
        ],
        custom => vec![plain(format!("50-{custom}-tuning"))],
    }
}

fn selector(pool: &str) -> Value {
    match pool {
        "master" | "worker" | ARBITER => json!({ "matchLabels": { ROLE: pool } }),
        custom => {
            json!({
                "matchExpressions": [{
                    "key": ROLE,
                    "operator": "In",
                    "values": ["worker", custom],
                }],
            })
        }
    }
}

fn pool_object(
    plan: &BuildContext<'_>,
    shape: &PoolShape,
    config: &Value,
    sources: &[Value],
) -> Value {
    let pool = shape.name.as_str();
    let chosen = selected(&selector(pool), sources.iter());
    let rendered = name(config);
    let mut labels = own_label(pool);
    let is_arbiter = pool == ARBITER && plan.shape.has_arbiter();
    if matches!(pool, "master" | "worker") || is_arbiter {
        labels["machineconfiguration.openshift.io/mco-built-in"] = json!("");
    }
    if pool == "master" || is_arbiter {
        labels[REQUIRED] = json!("");
    }
    let mut object = json!({
        "metadata": { "name": pool, "labels": labels },
        "spec": {
            "configuration": configuration(config, &chosen),
            "machineConfigSelector": selector(pool),
            "nodeSelector": { "matchLabels": { format!("node-role.kubernetes.io/{pool}"): "" } },
            "paused": shape.paused,
        },
        "status": {
            "configuration": { "name": rendered },
            "observedGeneration": 1,
            "machineCount": shape.nodes,
            "updatedMachineCount": shape.nodes,
            "readyMachineCount": shape.nodes,
            "unavailableMachineCount": 0,
            "degradedMachineCount": 0,
        },
    });
    if plan.release.ordinal() >= CERTIFICATES_SINCE {
        object["status"]["certExpirys"] = plan.client_ca().expirys();
    }
    if shape.max_unavailable != "1" {
        let number = shape.max_unavailable.parse::<u64>();
        object["spec"]["maxUnavailable"] =
            number.map_or_else(|_| json!(shape.max_unavailable), |n| json!(n));
    }
    let since = plan.now - super::CLUSTER_AGE;
    for kind in ["RenderDegraded", "NodeDegraded", "Degraded"] {
        set_condition(&mut object, kind, &ConditionValue::no(), since);
    }
    let updated = ConditionValue::new(
        "True",
        "",
        format!("All nodes are updated with MachineConfig {rendered}"),
    );
    set_condition(&mut object, "Updated", &updated, since);
    set_condition(&mut object, "Updating", &ConditionValue::no(), since);
    spell_out_conditions(&mut object);
    object
}

/// Writes out the empty reasons and messages of a pool's conditions, which its operator does not
/// omit.
pub fn spell_out_conditions(pool: &mut Value) {
    let conditions = pool["status"]["conditions"].as_array_mut();
    for condition in conditions.into_iter().flatten().filter_map(Value::as_object_mut) {
        for key in ["reason", "message"] {
            condition.entry(key).or_insert_with(|| json!(""));
        }
    }
}
