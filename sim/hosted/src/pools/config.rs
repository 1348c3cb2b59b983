//! The manifests that a pool's nodes are configured from, and the hashes that make them roll.

use std::sync::Arc;

use serde_json::{Value, json};
use windlass_input::limits::MANIFEST;
use windlass_sim_common::store::resources::CONFIGMAPS;
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{name, namespace, text};

use super::api_proxy;
use super::common::WantedNodes;
use crate::context::{HostedContext, short_hash};
use crate::core_config::{MIRRORS, SSH_KEY};
use crate::state::ClusterKey;

const MACHINE_CONFIG_API: &str = "machineconfiguration.openshift.io/v1";
/// What `spec.config` accepts.
const KINDS: [(&str, &str); 6] = [
    (MACHINE_CONFIG_API, "MachineConfig"),
    (MACHINE_CONFIG_API, "KubeletConfig"),
    (MACHINE_CONFIG_API, "ContainerRuntimeConfig"),
    ("operator.openshift.io/v1alpha1", "ImageContentSourcePolicy"),
    ("config.openshift.io/v1", "ImageDigestMirrorSet"),
    ("config.openshift.io/v1alpha1", "ClusterImagePolicy"),
];
const IGNITION_VERSIONS: [&str; 7] =
    ["2.2.0", "3.0.0", "3.1.0", "3.2.0", "3.3.0", "3.4.0", "3.5.0"];
/// The core configurations that every control plane has: FIPS and the SSH key.
const ALWAYS_CORE: usize = 2;
/// The first release of the operator that refuses a second KubeletConfig.
const ONE_KUBELET_CONFIG_SINCE: u64 = 18;
/// The first release of a pool whose nodes follow the API server's TLS profile.
const TLS_PROFILE_SINCE: u64 = 23;

/// A pool's manifests, in an order that does not depend on their ConfigMaps.
pub(super) struct PoolManifests(Vec<Value>);

impl PoolManifests {
    /// Fails with the message of `ValidMachineConfig`.
    pub(super) fn read(
        cx: &HostedContext<'_>,
        cluster: &Value,
        pool: &Value,
    ) -> Result<Self, String> {
        let ns = ClusterKey::of(cluster).control_plane();
        let sources = cluster["spec"]["imageContentSources"].as_array();
        let expected = ALWAYS_CORE + usize::from(sources.is_some_and(|all| !all.is_empty()));
        let found = ALWAYS_CORE + usize::from(cx.get(&CONFIGMAPS, &ns, MIRRORS).is_some());
        if found != expected {
            return Err(format!("expected {expected} core ignition configs, found {found}"));
        }
        let mut maps = referenced(cx, pool, "config")?;
        let generated = [MIRRORS, SSH_KEY, &generated_name(pool)];
        maps.extend(generated.iter().filter_map(|map| cx.get(&CONFIGMAPS, &ns, map)));
        let mut all = vec![];
        for map in &maps {
            all.extend(documents(map, "config", &KINDS)?);
        }
        let kubelets = all.iter().filter(|one| one["kind"] == "KubeletConfig");
        if kubelets.count() > 1 && cx.state.operator_release(cx.site) >= ONE_KUBELET_CONFIG_SINCE {
            return Err(format!(
                "more than a single KubeletConfig ConfigMap is associated with NodePool {}",
                name(pool)
            ));
        }
        all.sort_by_cached_key(Value::to_string);
        Ok(Self(all))
    }

    /// The hash that `UpdatingConfig` follows leaves out the cluster's global configuration.
    pub(super) fn wanted(
        &self,
        cx: &HostedContext<'_>,
        cluster: &Value,
        pool: &Value,
        release: &Release,
    ) -> WantedNodes {
        let version = &release.version;
        let config = short_hash(&json!([
            self.0,
            api_proxy::config(cx, cluster, version),
            text(cluster, "/spec/pullSecret/name"),
            text(cluster, "/spec/additionalTrustBundle/name"),
        ]));
        let global = &cluster["spec"]["configuration"];
        let tls = (release.ordinal() >= TLS_PROFILE_SINCE)
            .then_some(&global["apiServer"]["tlsSecurityProfile"]);
        let global = [set_fields(&global["proxy"]), set_fields(&global["image"])];
        WantedNodes {
            version: version.clone(),
            config_version: short_hash(&json!([config, version, global, tls])),
            config,
            template: format!("{}-{}", name(pool), short_hash(&pool["spec"]["platform"])),
            payload_error: self.payload_error(),
        }
    }

    /// The operator does not look into a MachineConfig; only the ignition server does.
    fn payload_error(&self) -> Option<String> {
        let broken = self.0.iter().find(|one| {
            !one["spec"]["config"].is_null()
                && !IGNITION_VERSIONS.contains(&text(one, "/spec/config/ignition/version"))
        })?;
        Some(format!(
            "failed to generate payload: parsing Ignition config of {} failed: unknown version",
            name(broken)
        ))
    }
}

/// The ConfigMap in the control plane's namespace with the MachineConfig of a pool's tuning.
pub(super) fn generated_name(pool: &Value) -> String {
    format!("nto-mc-{}", name(pool))
}

/// Go does not tell an empty field from a missing one.
fn set_fields(object: &Value) -> Vec<(&String, &Value)> {
    let empty = [json!(""), json!([]), json!({}), Value::Null];
    let fields = object.as_object().into_iter().flatten();
    let mut set: Vec<_> = fields.filter(|(_, value)| !empty.contains(value)).collect();
    set.sort_by_key(|(key, _)| *key);
    set
}

/// The ConfigMaps that a field of a pool's spec names.
pub(super) fn referenced(
    cx: &HostedContext<'_>,
    pool: &Value,
    field: &str,
) -> Result<Vec<Arc<Value>>, String> {
    let references = pool["spec"][field].as_array().into_iter().flatten();
    references
        .map(|reference| {
            let map = text(reference, "/name");
            cx.get(&CONFIGMAPS, namespace(pool), map)
                .ok_or_else(|| format!("ConfigMap \"{map}\" not found"))
        })
        .collect()
}

/// The manifests under a key, which must be of these versions and kinds. A missing key has none.
pub(super) fn documents(
    map: &Value,
    key: &str,
    kinds: &[(&str, &str)],
) -> Result<Vec<Value>, String> {
    let invalid = |why: String| format!("configmap \"{}\" failed validation: {why}", name(map));
    let yaml = map["data"][key].as_str().unwrap_or_default();
    let mut all: Vec<Value> = MANIFEST
        .yaml_documents(yaml)
        .map_err(|error| invalid(format!("error decoding config: {error}")))?;
    all.retain(|one| !one.is_null());
    for one in &mut all {
        one.sort_all_objects();
        let version = text(one, "/apiVersion");
        let kind = text(one, "/kind");
        if !kinds.contains(&(version, kind)) {
            return Err(invalid(format!(
                "error decoding config: no kind \"{kind}\" is registered for version \"{version}\""
            )));
        }
    }
    Ok(all)
}
