//! Merging a pool's machine configs into its rendered config.

use serde_json::{Value, json};

use super::graph::Release;
use super::json::{label, name, selects, text};
use super::network::NodeNetworkConfig;
use super::shape::NetworkPlugin;

/// The label by which pools select machine configs.
pub const ROLE: &str = "machineconfiguration.openshift.io/role";
/// The annotation with a rendered config's source release.
pub const RELEASE: &str = "machineconfiguration.openshift.io/release-image-version";
/// The annotation with the version of the controller that made a machine config.
pub const GENERATED_BY: &str = "machineconfiguration.openshift.io/generated-by-controller-version";
/// The annotation of a rendered config whose system image is not the release's.
pub const OVERRIDDEN: &str = "machineconfiguration.openshift.io/os-image-url-overridden";
/// Where a node keeps the cluster's pull secret.
pub const PULL_SECRET: &str = "/var/lib/kubelet/config.json";
/// The first minor release that merges the role `worker` before all others.
const WORKER_FIRST_SINCE: u64 = 15;
/// Stands for the templates, which differ in every release.
const TEMPLATES: &str = "/etc/windlass/templates.conf";
/// The script that creates the host's bridges for a network plugin.
const CONFIGURE_OVS: &str = "/usr/local/bin/configure-ovs.sh";
/// The unit that lowers the MTU of routes during a migration.
const MTU_UNIT: &str = "mtu-migration.service";

/// The machine configs that a pool selects, by name, excluding rendered ones.
pub fn selected<'a>(selector: &Value, all: impl Iterator<Item = &'a Value>) -> Vec<&'a Value> {
    let source = |mc: &&Value| {
        !name(mc).starts_with("rendered-") && selects(selector, &mc["metadata"]["labels"])
    };
    let mut found: Vec<&Value> = all.filter(source).collect();
    found.sort_by_key(|mc| name(mc).to_owned());
    found
}

/// A pool's rendered config. Its name ends in a digest of its spec alone.
pub fn rendered_object(
    pool: &str,
    sources: &[&Value],
    release: &Release,
    network: NodeNetworkConfig,
) -> Value {
    let mut spec = merge(sources, release, network);
    let digest = blake3::hash(spec.to_string().as_bytes()).to_hex();
    // It is fixed at installation, so it tells no two configs apart.
    spec["fips"] = json!(false);
    let mut annotations = json!({
        GENERATED_BY: controller_version(release),
        RELEASE: release.version,
    });
    if text(&spec, "/osImageURL") != release.image() {
        annotations[OVERRIDDEN] = json!("true");
    }
    json!({
        "metadata": {
            "name": format!("rendered-{pool}-{}", &digest[..32]),
            "annotations": annotations,
        },
        "spec": spec,
    })
}

/// Lists add up. Of two files with one path, or two values of a field, the later one wins.
fn merge(sources: &[&Value], release: &Release, network: NodeNetworkConfig) -> Value {
    let mut ordered = sources.to_vec();
    if release.ordinal() >= WORKER_FIRST_SINCE {
        ordered.sort_by_key(|mc| label(mc, ROLE) != Some("worker"));
    }
    let all = |at: &str| -> Vec<Value> {
        let lists = ordered.iter().filter_map(|mc| mc.pointer(at)?.as_array());
        lists.flatten().cloned().collect()
    };
    let last = |at: &str| {
        let mut values = ordered.iter().map(|mc| text(mc, at));
        values.rfind(|value| !value.is_empty())
    };
    let by_key = |mut entries: Vec<Value>, at: &str, key: &str| {
        for entry in all(at) {
            match entries.iter_mut().find(|known| known[key] == entry[key]) {
                Some(known) => *known = entry,
                None => entries.push(entry),
            }
        }
        entries
    };
    let mut templates = vec![file(TEMPLATES, &release.version)];
    if let Some(no_proxy) = network.no_proxy {
        templates.push(file("/etc/mco/proxy.env", &no_proxy.to_hex()));
    }
    let mut spec = json!({
        "config": {
            "ignition": { "version": "3.4.0" },
            "storage": { "files": by_key(templates, "/spec/config/storage/files", "path") },
            "systemd": { "units": by_key(units(network), "/spec/config/systemd/units", "name") },
        },
        "extensions": all("/spec/extensions"),
        "kernelArguments": all("/spec/kernelArguments"),
        "kernelType": last("/spec/kernelType").unwrap_or("default"),
        "osImageURL": last("/spec/osImageURL").map_or_else(|| release.image(), str::to_owned),
    });
    let users = all("/spec/config/passwd/users");
    if !users.is_empty() {
        spec["config"]["passwd"] = json!({ "users": users });
    }
    spec
}

/// A machine config that writes one file.
pub(crate) fn machine_config(name: &str, role: &str, file: &Value) -> Value {
    json!({
        "metadata": { "name": name, "labels": { ROLE: role } },
        "spec": {
            "config": { "ignition": { "version": "3.4.0" }, "storage": { "files": [file] } },
        },
    })
}

/// An entry of `storage.files`.
pub(crate) fn file(path: &str, contents: &str) -> Value {
    json!({ "path": path, "mode": 420, "contents": { "source": format!("data:,{contents}") } })
}

/// The version of a release's machine-config controller: a commit.
pub fn controller_version(release: &Release) -> String {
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
    let mut all = vec![unit("ovs-configuration.service", ovs_configuration(network.plugin))];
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
pub fn has_routable_mtu(rendered: &Value) -> bool {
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
pub fn prepared_for(rendered: &Value) -> Option<NetworkPlugin> {
    let units = rendered.pointer("/spec/config/systemd/units")?.as_array()?;
    let unit = units.iter().find(|unit| unit["name"] == "ovs-configuration.service")?;
    let words = text(unit, "/contents").split_once(CONFIGURE_OVS)?.1;
    NetworkPlugin::named(words.split_whitespace().next()?)
}

/// A pool's `spec.configuration` for a rendered config.
pub fn configuration(rendered: &Value, sources: &[&Value]) -> Value {
    let source = |mc: &&Value| {
        json!({
            "apiVersion": "machineconfiguration.openshift.io/v1",
            "kind": "MachineConfig",
            "name": name(mc),
        })
    };
    json!({ "name": name(rendered), "source": sources.iter().map(source).collect::<Vec<_>>() })
}
