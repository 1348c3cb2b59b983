//! What keeps nodes from an image although a rule by digest covers it.
//!
//! upstream: mirror-rules, allowed-registries

use serde::Deserialize as _;
use serde_json::Value;
use windlass_cluster::views::{ApiResource, MirrorRule};
use windlass_cluster::{CallError, Cluster};
use windlass_common::rbac::{CONFIG, Permission, on};
use windlass_engine::ActivityError;

use super::Repository;
use crate::preflight::OptionalRead;

pub(super) const TAG_SETS: ApiResource<'_> =
    ApiResource { api_version: "config.openshift.io/v1", plural: "imagetagmirrorsets" };
const IMAGE_CONFIG: ApiResource<'_> =
    ApiResource { api_version: "config.openshift.io/v1", plural: "images" };

pub const READ_RESTRICTIONS: &[Permission] =
    &[on("list", CONFIG, TAG_SETS.plural), on("get", CONFIG, IMAGE_CONFIG.plural).named("cluster")];

#[derive(Default)]
pub struct PullRestrictions {
    pub by_tag: OptionalRead<Vec<MirrorRule>>,
    /// `image.config/cluster`.
    pub config: OptionalRead<Value>,
}

impl PullRestrictions {
    pub async fn read(cluster: &Cluster) -> Result<Self, ActivityError> {
        Ok(Self {
            by_tag: OptionalRead::of(tag_rules(cluster).await)?,
            config: OptionalRead::of(image_config(cluster).await)?,
        })
    }

    /// The name in the release counts, whichever mirror serves the image.
    pub fn allows(&self, repository: &Repository) -> bool {
        let allowed = self.scopes("allowedRegistries");
        let one_image = format!("{repository}@");
        allowed.is_empty()
            || allowed.iter().any(|it| repository.is_within(it) || it.starts_with(&one_image))
    }

    /// Whether nodes never contact the repository itself.
    pub fn blocks(&self, repository: &Repository) -> bool {
        let blocked = self.scopes("blockedRegistries");
        blocked.iter().any(|scope| repository.is_within(scope))
    }

    fn scopes(&self, list: &str) -> Vec<&str> {
        let config = self.config.seen();
        let scopes = config.and_then(|it| it["spec"]["registrySources"][list].as_array());
        scopes.into_iter().flatten().filter_map(Value::as_str).collect()
    }
}

pub async fn tag_rules(cluster: &Cluster) -> Result<Vec<MirrorRule>, CallError> {
    let mut all = Vec::new();
    for set in cluster.list_untyped(TAG_SETS, None).await? {
        let rules = set.spec["imageTagMirrors"].as_array().into_iter().flatten();
        all.extend(rules.flat_map(MirrorRule::deserialize));
    }
    Ok(all)
}

/// Null if there is none.
pub async fn image_config(cluster: &Cluster) -> Result<Value, CallError> {
    let config = cluster.get_value(IMAGE_CONFIG, None, "cluster").await?;
    Ok(config.unwrap_or_default())
}
