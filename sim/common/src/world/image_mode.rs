//! Image mode: operating system images that are built on the cluster, one for each rendered config
//! of a pool.

use serde_json::{Value, json};

use super::json::{name, text};
use super::pools::mco;
use super::{BuildContext, ObjectDraft, pools};
use crate::store::resources::{MACHINEOSBUILDS, MACHINEOSCONFIGS};

/// Where the images are pushed.
const REGISTRY: &str = "registry.harbour.example/os";

/// From this minor release, a config's status names its build, and a build's start is observed.
pub const NAMES_BUILD_FROM: u64 = 21;

/// The images that run when the simulation starts.
pub(super) fn drafts(plan: &mut BuildContext<'_>) -> Vec<ObjectDraft> {
    let mut all = vec![];
    for pool in &plan.shape.add_ons.image_mode {
        let rendered = pools::initial_rendered(plan, pool);
        let mut config = os_config(pool);
        let began = plan.ago(super::workloads::POD_AGE + chrono::TimeDelta::minutes(10));
        let mut build = os_build(&config, &rendered, &began);
        succeed(&config, &mut build, &plan.ago(super::workloads::POD_AGE));
        publish(&mut config, &build, plan.release.ordinal());
        all.push(ObjectDraft::new(MACHINEOSCONFIGS, config));
        all.push(ObjectDraft::new(MACHINEOSBUILDS, build));
    }
    all
}

/// Puts a node on its pool's initial image.
pub(super) fn install(plan: &BuildContext<'_>, pool: &str, node: &mut Value) {
    if plan.shape.add_ons.image_mode.iter().any(|layered| layered == pool) {
        let image = image(&os_config(pool), &pools::initial_rendered(plan, pool));
        for key in ["currentImage", "desiredImage"] {
            super::json::annotate(node, &mco(key), &image);
        }
    }
}

fn os_config(pool: &str) -> Value {
    let packages =
        "FROM configs AS final\nRUN dnf install -y site-agent && ostree container commit\n";
    json!({
        "metadata": { "name": pool },
        "spec": {
            "machineConfigPool": { "name": pool },
            "imageBuilder": { "imageBuilderType": "Job" },
            "containerFile": [{ "containerfileArch": "NoArch", "content": packages }],
            "renderedImagePushSecret": { "name": "os-images" },
            "renderedImagePushSpec": format!("{REGISTRY}/{pool}:latest"),
        },
        "status": { "observedGeneration": 1 },
    })
}

/// The build name for a rendered config: a digest of all the image's inputs.
pub fn build_name(config: &Value, rendered: &str) -> String {
    let made_of = format!("{}{rendered}", config["spec"]);
    format!("{}-{}", name(config), &blake3::hash(made_of.as_bytes()).to_hex()[..32])
}

/// A build's output image, by digest.
fn image(config: &Value, rendered: &str) -> String {
    let repository = text(config, "/spec/renderedImagePushSpec")
        .rsplit_once(':')
        .map_or("", |(repository, _)| repository);
    format!(
        "{repository}@sha256:{}",
        blake3::hash(build_name(config, rendered).as_bytes()).to_hex()
    )
}

/// A build that has just started.
pub fn os_build(config: &Value, rendered: &str, now: &str) -> Value {
    json!({
        "metadata": {
            "name": build_name(config, rendered),
            "labels": {
                mco("machine-os-config"): name(config),
                mco("rendered-machine-config"): rendered,
                mco("target-machine-config-pool"): config["spec"]["machineConfigPool"]["name"],
            },
        },
        "spec": {
            "machineConfig": { "name": rendered },
            "machineOSConfig": { "name": name(config) },
            "renderedImagePushSpec": config["spec"]["renderedImagePushSpec"],
        },
        "status": { "buildStart": now, "conditions": conditions("Building", now) },
    })
}

/// Ends a build without an image.
pub fn fail(build: &mut Value, now: &str) {
    build["status"]["buildEnd"] = json!(now);
    build["status"]["conditions"] = conditions("Failed", now);
}

/// Ends a build with its image.
pub fn succeed(config: &Value, build: &mut Value, now: &str) {
    let image = image(config, text(build, "/spec/machineConfig/name"));
    build["status"]["buildEnd"] = json!(now);
    build["status"]["digestedImagePushSpec"] = json!(image);
    build["status"]["conditions"] = conditions("Succeeded", now);
}

/// Makes the image of a successful build the desired one.
pub fn publish(config: &mut Value, build: &Value, minor: u64) {
    config["status"]["currentImagePullSpec"] = build["status"]["digestedImagePushSpec"].clone();
    if minor >= NAMES_BUILD_FROM {
        config["status"]["machineOSBuild"] = json!({
            "group": MACHINEOSBUILDS.group,
            "resource": MACHINEOSBUILDS.plural,
            "name": name(build),
        });
    }
    super::json::annotate(config, &mco("current-machine-os-build"), name(build));
}

fn conditions(state: &str, now: &str) -> Value {
    let condition = |kind: &str| {
        let (status, reason) = if kind == state { ("True", state) } else { ("False", "Build") };
        json!({
            "type": kind,
            "status": status,
            "reason": reason,
            "message": "",
            "lastTransitionTime": now,
        })
    };
    ["Prepared", "Building", "Failed", "Interrupted", "Succeeded"]
        .map(condition)
        .into_iter()
        .collect()
}
