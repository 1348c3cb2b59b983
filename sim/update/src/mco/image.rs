//! The desired OS image of a pool's nodes.

use serde_json::Value;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::controllers::ledger::NodeTarget;
use windlass_sim_common::controllers::node_facts::NodeFacts;
use windlass_sim_common::store::resources::{MACHINEOSBUILDS, MACHINEOSCONFIGS};
use windlass_sim_common::world::image_mode::build_name;
use windlass_sim_common::world::json::{annotate, annotation, condition_is, name, put, text};
use windlass_sim_common::world::pools::mco;

/// The OS image of a pool's nodes. Images are matched to pools by pool name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Image {
    /// The release's stock image.
    Plain,
    /// Not yet built for the pool's config, so its nodes wait.
    Building,
    /// The build of this name has failed, so the nodes wait.
    Failed(String),
    Built(String),
}

impl Image {
    pub(super) fn of_pool(cx: &ReconcileContext<'_>, pool: &Value) -> Self {
        let configs = cx.store.list(&MACHINEOSCONFIGS);
        let Some(config) =
            configs.iter().find(|c| text(c, "/spec/machineConfigPool/name") == name(pool))
        else {
            return Self::Plain;
        };
        let build = build_name(config, text(pool, "/spec/configuration/name"));
        let image = text(config, "/status/currentImagePullSpec");
        let object = cx.store.get(&MACHINEOSBUILDS, None, &build);
        let object = object.unwrap_or_default();
        if condition_is(&object, "Failed", "True") {
            Self::Failed(build)
        } else if condition_is(&object, "Succeeded", "True")
            && text(&object, "/status/digestedImagePushSpec") == image
        {
            Self::Built(image.to_owned())
        } else {
            Self::Building
        }
    }

    /// What a pool with this image gives its nodes; `None` if they must wait.
    pub(super) fn target_of(&self, pool: &Value) -> Option<NodeTarget> {
        let image = match self {
            Self::Plain => String::new(),
            Self::Built(image) => image.clone(),
            Self::Building | Self::Failed(_) => return None,
        };
        let config = text(pool, "/spec/configuration/name").to_owned();
        Some(NodeTarget { config, image })
    }

    /// Whether this is a node's desired image. A node leaving image mode still references its old
    /// image.
    pub(super) fn is_desired_by(&self, node: &NodeFacts) -> bool {
        let desired = node.desired_image.as_str();
        match self {
            Self::Plain => desired.is_empty(),
            Self::Building | Self::Failed(_) => false,
            Self::Built(image) => desired == image,
        }
    }
}

/// Whether a node runs its desired image.
pub(super) fn is_done(node: &Value) -> bool {
    annotation(node, &mco("currentImage")) == annotation(node, &mco("desiredImage"))
}

/// Sets `desiredImage` or `currentImage`. A node without an image lacks the annotation.
pub(super) fn annotate_image(node: &mut Value, key: &str, image: &str) {
    if image.is_empty() {
        put(&mut node["metadata"]["annotations"], &mco(key), Value::Null);
    } else {
        annotate(node, &mco(key), image);
    }
}
