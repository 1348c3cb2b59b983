//! The desired OS image of a pool's nodes.

use serde_json::Value;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::controllers::node_facts::NodeFacts;
use windlass_sim_common::store::resources::{MACHINEOSBUILDS, MACHINEOSCONFIGS};
use windlass_sim_common::world::image_mode::build_name;
use windlass_sim_common::world::json::{annotate, annotation, condition_is, name, text};
use windlass_sim_common::world::pools::mco;

/// The OS image of a pool's nodes. Images are matched to pools by pool name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Image {
    /// The release's stock image.
    Plain,
    /// Not yet built for the pool's config, so its nodes wait.
    Building,
    Built(String),
}

impl Image {
    pub(super) fn of_pool(cx: &ReconcileContext<'_>, pool: &Value) -> Self {
        let configs = cx.store.list(&MACHINEOSCONFIGS);
        let Some(config) = configs
            .iter()
            .find(|c| text(c, "/spec/machineConfigPool/name") == name(pool))
        else {
            return Self::Plain;
        };
        let build = build_name(config, text(pool, "/spec/configuration/name"));
        let image = text(config, "/status/currentImagePullSpec");
        let is_built = cx
            .store
            .get(&MACHINEOSBUILDS, None, &build)
            .is_some_and(|b| {
                condition_is(&b, "Succeeded", "True")
                    && text(&b, "/status/digestedImagePushSpec") == image
            });
        if is_built {
            Self::Built(image.to_owned())
        } else {
            Self::Building
        }
    }

    /// Whether this is a node's desired image. A node leaving image mode still references its old
    /// image.
    pub(super) fn is_desired_by(&self, node: &NodeFacts) -> bool {
        let desired = node.desired_image.as_str();
        match self {
            Self::Plain => desired.is_empty(),
            Self::Building => false,
            Self::Built(image) => desired == image,
        }
    }

    /// Sets this as a node's desired image.
    pub(super) fn request_on(&self, node: &mut Value) {
        match self {
            Self::Built(image) => annotate(node, &mco("desiredImage"), image),
            Self::Plain | Self::Building => forget(node, "desiredImage"),
        }
    }
}

/// Whether a node runs its desired image.
pub(super) fn is_done(node: &Value) -> bool {
    annotation(node, &mco("currentImage")) == annotation(node, &mco("desiredImage"))
}

/// Marks a node as running its desired image.
pub(super) fn arrive(node: &mut Value) {
    match annotation(node, &mco("desiredImage")).to_owned() {
        image if image.is_empty() => forget(node, "currentImage"),
        image => annotate(node, &mco("currentImage"), &image),
    }
}

fn forget(node: &mut Value, key: &str) {
    if let Some(annotations) = node["metadata"]["annotations"].as_object_mut() {
        annotations.remove(&mco(key));
    }
}
