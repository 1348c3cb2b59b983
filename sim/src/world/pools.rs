//! Machine config pools and the machine configs that they render.

use serde_json::{Value, json};

use super::graph::Release;
use super::json::{ConditionValue, name, selects, set_condition, text};
use super::network::NodeNetworkConfig;
use super::shape::{ARBITER, NetworkPlugin, PoolShape};
use super::{BuildContext, ObjectDraft};
use crate::store::resources::{MACHINECONFIGPOOLS, MACHINECONFIGS};

/// Prefix of the machine-config operator's annotations.
pub(crate) const MCO: &str = "machineconfiguration.openshift.io/";

/// The key of one of the machine-config operator's annotations.
pub(crate) fn mco(key: &str) -> String {
    format!("{MCO}{key}")
}

/// The label by which pools select machine configs.
pub(crate) const ROLE: &str = "machineconfiguration.openshift.io/role";
/// The first minor release whose pools list the kubelets' client CA certificates and get new ones
/// without a rollout.
pub(crate) const CERTIFICATES_SINCE: u64 = 14;
/// The taint of a node that waits for its turn.
pub(crate) const WAITING_TAINT: &str = "UpdateInProgress";
/// The label on pools required for a control-plane update.
pub(crate) const REQUIRED: &str = "operator.machineconfiguration.openshift.io/required-for-upgrade";
/// The script that creates the host's bridges for a network plugin.
const CONFIGURE_OVS: &str = "/usr/local/bin/configure-ovs.sh";
/// The unit that lowers the MTU of routes during a migration.
const MTU_UNIT: &str = "mtu-migration.service";
/// The annotation with a rendered config's source release.
pub(crate) const RELEASE: &str = "machineconfiguration.openshift.io/release-image-version";

pub(super) fn drafts(plan: &mut BuildContext<'_>) -> Vec<ObjectDraft> {
    let mut all: Vec<ObjectDraft> = roles(plan)
        .iter()
        .flat_map(|role| sources(role))
        .map(|mc| ObjectDraft::new(MACHINECONFIGS, mc))
        .collect();
    let sources: Vec<Value> = all.iter().map(|d| d.object.clone()).collect();
    let master = PoolShape::new("master", plan.shape.control_plane);
    for pool in std::iter::once(&master).chain(&plan.shape.pools) {
        let object = pool_object(plan, pool, &sources);
        let rendered = rendered_object(&object, &sources, &plan.release, plan.shape.network.into());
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
pub(super) fn initial_rendered(plan: &BuildContext<'_>, pool: &str) -> String {
    let sources: Vec<Value> = roles(plan).iter().flat_map(|role| sources(role)).collect();
    rendered_name(
        pool,
        &selected(&selector(pool), sources.iter()),
        &plan.release,
        plan.shape.network.into(),
    )
}

fn roles(plan: &BuildContext<'_>) -> Vec<String> {
    let custom = plan
        .shape
        .pools
        .iter()
        .map(|p| p.name.clone())
        .filter(|p| p != "worker");
    ["master".to_owned(), "worker".to_owned()]
        .into_iter()
        .chain(custom)
        .collect()
}

/// The machine configs of a role: the platform's for built-in roles, one of the administrator's for
/// a custom one.
fn sources(role: &str) -> Vec<Value> {
    let names = match role {
        "master" | "worker" | ARBITER => vec![
            format!("00-{role}"),
            format!("01-{role}-container-runtime"),
            format!("01-{role}-kubelet"),
            format!("97-{role}-generated-kubelet"),
            format!("98-{role}-generated-kubelet"),
            format!("99-{role}-generated-registries"),
            format!("99-{role}-ssh"),
        ],
        custom => vec![format!("50-{custom}-tuning")],
    };
    names
        .iter()
        .map(|name| machine_config(name, role, &format!("/etc/windlass/{name}.conf")))
        .collect()
}

/// A machine config that writes one file.
pub(crate) fn machine_config(name: &str, role: &str, path: &str) -> Value {
    json!({
        "metadata": { "name": name, "labels": { ROLE: role } },
        "spec": {
            "config": {
                "ignition": { "version": "3.4.0" },
                "storage": {
                    "files": [{ "path": path, "mode": 420, "contents": { "source": "data:," } }],
                },
            },
        },
    })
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

/// The machine configs that a pool selects, by name, excluding rendered ones.
pub(crate) fn selected<'a>(
    selector: &Value,
    all: impl Iterator<Item = &'a Value>,
) -> Vec<&'a Value> {
    let source = |mc: &&Value| {
        !name(mc).starts_with("rendered-") && selects(selector, &mc["metadata"]["labels"])
    };
    let mut found: Vec<&Value> = all.filter(source).collect();
    found.sort_by_key(|mc| name(mc).to_owned());
    found
}

/// The name of a pool's rendered config: a digest of its sources and the release's templates.
pub(crate) fn rendered_name(
    pool: &str,
    sources: &[&Value],
    release: &Release,
    network: NodeNetworkConfig,
) -> String {
    let mut hasher = blake3::Hasher::new();
    hasher.update(release.version.as_bytes());
    if network.plugin != NetworkPlugin::default() {
        hasher.update(network.plugin.name().as_bytes());
    }
    if let Some(mtu) = network.routable_mtu {
        hasher.update(&mtu.to_le_bytes());
    }
    for source in sources {
        hasher
            .update(name(source).as_bytes())
            .update(source["spec"].to_string().as_bytes());
    }
    format!("rendered-{pool}-{}", &hasher.finalize().to_hex()[..32])
}

/// A pool's rendered config, given all machine configs.
pub(crate) fn rendered_object<'a>(
    pool: &Value,
    all: impl IntoIterator<Item = &'a Value>,
    release: &Release,
    network: NodeNetworkConfig,
) -> Value {
    let sources = selected(&pool["spec"]["machineConfigSelector"], all.into_iter());
    let files: Vec<&Value> = sources
        .iter()
        .filter_map(|mc| mc.pointer("/spec/config/storage/files")?.as_array())
        .flatten()
        .collect();
    json!({
        "metadata": {
            "name": rendered_name(name(pool), &sources, release, network),
            "annotations": {
                mco("generated-by-controller-version"): controller_version(release),
                RELEASE: release.version,
            },
        },
        "spec": {
            "config": { "ignition": { "version": "3.4.0" }, "storage": { "files": files },
                "systemd": { "units": units(network) } },
            "kernelArguments": [], "kernelType": "default", "osImageURL": release.image(),
        },
    })
}

/// The version of a release's machine-config controller: a commit.
pub(crate) fn controller_version(release: &Release) -> String {
    blake3::hash(release.version.as_bytes()).to_hex()[..40].to_owned()
}

fn units(network: NodeNetworkConfig) -> Vec<Value> {
    let unit = |name: &str, contents: String| {
        json!({
            "name": name,
            "enabled": true,
            "contents": contents,
        })
    };
    let mut all = vec![unit(
        "ovs-configuration.service",
        ovs_configuration(network.plugin),
    )];
    all.extend(network.routable_mtu.map(|mtu| {
        unit(
            MTU_UNIT,
            format!(
                "[Service]\nEnvironment=CNI_TARGET_MTU={mtu}\n\
                 ExecStart=/usr/local/bin/mtu-migration.sh\n"
            ),
        )
    }));
    all
}

/// Whether a rendered config lowers the MTU of routes.
pub(crate) fn has_routable_mtu(rendered: &Value) -> bool {
    rendered["spec"]["config"]["systemd"]["units"]
        .as_array()
        .into_iter()
        .flatten()
        .any(|unit| unit["name"] == MTU_UNIT)
}

/// The unit that creates the host's bridges before the kubelet starts.
fn ovs_configuration(plugin: NetworkPlugin) -> String {
    format!(
        "[Unit]\nBefore=kubelet.service\n[Service]\nType=oneshot\nExecStart={CONFIGURE_OVS} {}\n\
         [Install]\nWantedBy=network-online.target\n",
        plugin.name()
    )
}

/// The plugin that a rendered config prepares its nodes for.
pub(crate) fn prepared_for(rendered: &Value) -> Option<NetworkPlugin> {
    let units = rendered.pointer("/spec/config/systemd/units")?.as_array()?;
    let unit = units
        .iter()
        .find(|unit| unit["name"] == "ovs-configuration.service")?;
    let words = text(unit, "/contents").split_once(CONFIGURE_OVS)?.1;
    NetworkPlugin::named(words.split_whitespace().next()?)
}

/// A pool's `spec.configuration` for a rendered config.
pub(crate) fn configuration(rendered: &Value, sources: &[&Value]) -> Value {
    let source = |mc: &&Value| {
        json!({
            "apiVersion": "machineconfiguration.openshift.io/v1",
            "kind": "MachineConfig",
            "name": name(mc),
        })
    };
    json!({ "name": name(rendered), "source": sources.iter().map(source).collect::<Vec<_>>() })
}

fn pool_object(plan: &BuildContext<'_>, shape: &PoolShape, sources: &[Value]) -> Value {
    let pool = shape.name.as_str();
    let chosen = selected(&selector(pool), sources.iter());
    let rendered = rendered_name(pool, &chosen, &plan.release, plan.shape.network.into());
    let mut labels =
        json!({ format!("pools.operator.machineconfiguration.openshift.io/{pool}"): "" });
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
            "configuration": configuration(&json!({ "metadata": { "name": rendered } }), &chosen),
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
pub(crate) fn spell_out_conditions(pool: &mut Value) {
    let conditions = pool["status"]["conditions"].as_array_mut();
    for condition in conditions
        .into_iter()
        .flatten()
        .filter_map(Value::as_object_mut)
    {
        for key in ["reason", "message"] {
            condition.entry(key).or_insert_with(|| json!(""));
        }
    }
}
