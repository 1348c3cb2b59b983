//! The node tuning operator. Tuning rolls a pool only through the MachineConfig that it generates.

use serde_json::{Value, json};
use windlass_sim_common::store::resources::CONFIGMAPS;
use windlass_sim_common::world::json::{name, text};

use super::config::{documents, generated_name, referenced};
use crate::context::{HostedContext, is_paused, short_hash, spec_id};
use crate::core_config::publish;

const KINDS: [(&str, &str); 2] =
    [("tuned.openshift.io/v1", "Tuned"), ("performance.openshift.io/v2", "PerformanceProfile")];
const GENERATED: &str = "hypershift.openshift.io/nto-generated-machine-config";
/// How long the nodes take to apply a profile and to agree on its kernel arguments.
const PROFILE_SECONDS: f64 = 90.0;
/// The first release of the operator that passes on the profiles of a paused pool.
const TUNES_PAUSED_POOLS_SINCE: u64 = 18;

/// Follows `spec.tuningConfig`. Fails with the message of `ValidTuningConfig`.
pub(super) fn follow(cx: &HostedContext<'_>, ns: &str, pool: &Value) -> Result<(), String> {
    let profiles = profiles(cx, pool)?;
    if cx.state.operator_release(cx.site) < TUNES_PAUSED_POOLS_SINCE && is_paused(pool, cx.now) {
        return Ok(());
    }
    let arguments: Vec<String> = profiles.iter().flat_map(kernel_arguments).collect();
    let wanted = (!arguments.is_empty()).then(|| {
        json!({
            "apiVersion": "machineconfiguration.openshift.io/v1",
            "kind": "MachineConfig",
            "metadata": { "name": format!("50-nto-{}", name(pool)) },
            "spec": { "kernelArguments": arguments },
        })
    });
    let map = generated_name(pool);
    if wanted.is_none() && cx.get(&CONFIGMAPS, ns, &map).is_none() {
        return Ok(());
    }
    let key = format!("tuned {} {arguments:?}", spec_id(pool));
    if cx.elapsed(key, cx.paced(PROFILE_SECONDS)) {
        publish(cx, ns, &map, GENERATED, wanted);
    }
    Ok(())
}

fn profiles(cx: &HostedContext<'_>, pool: &Value) -> Result<Vec<Value>, String> {
    let mut all = vec![];
    for map in referenced(cx, pool, "tuningConfig")? {
        let first = documents(&map, "tuning", &KINDS)?.into_iter().next();
        all.push(first.ok_or_else(|| {
            let map = name(&map);
            format!("no manifest found in configmap \"{map}\" with key \"tuning\"")
        })?);
    }
    match all.iter().filter(|one| one["kind"] != "Tuned").count() {
        0 | 1 => Ok(all),
        found => Err(format!(
            "there cannot be more than one PerformanceProfile per NodePool. found: {found}"
        )),
    }
}

/// A Tuned has some only from a profile that is recommended for the whole pool.
fn kernel_arguments(manifest: &Value) -> Vec<String> {
    let spec = &manifest["spec"];
    if manifest["kind"] != "Tuned" {
        return vec![format!("performance={}", short_hash(spec))];
    }
    let list = |field: &str| spec[field].as_array().into_iter().flatten();
    let is_recommended = |profile: &&Value| {
        list("recommend").any(|rule| rule["profile"] == profile["name"] && rule["match"].is_null())
    };
    list("profile")
        .filter(is_recommended)
        .flat_map(|profile| text(profile, "/data").lines())
        .filter_map(|line| line.trim().strip_prefix("cmdline")?.split_once('='))
        .flat_map(|(_, arguments)| arguments.split_whitespace().map(str::to_owned))
        .collect()
}
