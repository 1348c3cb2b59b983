//! How the hypershift operator reads and judges a release, for clusters and pools alike.

use std::sync::atomic::Ordering;

use serde_json::Value;

use super::context::{HostedContext, no};
use super::objects::OLDEST_SUPPORTED;
use crate::store::resources::SECRETS;
use crate::world::graph::{Release, name_of, ordinal, parse};
use crate::world::json::{ConditionValue, namespace, text};

/// Reads a release from the registry with the cluster's pull secret.
pub(super) fn look_up<'a>(
    cx: &HostedContext<'a>,
    cluster: &Value,
    image: &str,
) -> Result<&'a Release, ConditionValue> {
    let secret = text(cluster, "/spec/pullSecret/name");
    if cx.get(&SECRETS, namespace(cluster), secret).is_none() {
        return Err(no(
            "SecretNotFound",
            format!("failed to get pull secret: Secret \"{secret}\" not found"),
        ));
    }
    let state = cx.state;
    let is_mirrored = |release: &&Release| {
        let mut clusters = state.shape.clusters.iter();
        !state.is_mirror_stale.load(Ordering::Acquire)
            || clusters.any(|cluster| {
                state.first_version(cluster) == release.version
                    || cluster
                        .pools
                        .iter()
                        .any(|pool| pool.version.as_ref() == Some(&release.version))
            })
    };
    let missing = || {
        no(
            "InvalidImage",
            format!("failed to lookup release image: {image}: manifest unknown"),
        )
    };
    state.release(image).filter(is_mirrored).ok_or_else(missing)
}

/// Why a release is refused. Only minor releases are compared, and the path is not.
pub(super) fn unsupported(wanted: &Release, current: Option<&str>, newest: &str) -> Option<String> {
    let version = &wanted.version;
    if let Some(current) = current.filter(|current| ordinal(&parse(current)) > wanted.ordinal()) {
        Some(format!(
            "y-stream downgrade from \"{current}\" to \"{version}\" is not supported"
        ))
    } else if wanted.ordinal() > ordinal(&parse(&format!("{newest}.0"))) {
        Some(format!(
            "the latest version supported is: \"{newest}\". Attempting to use: \"{version}\""
        ))
    } else if wanted.ordinal() < OLDEST_SUPPORTED {
        let oldest = name_of(OLDEST_SUPPORTED);
        Some(format!(
            "the minimum version supported is: \"{oldest}\". Attempting to use: \"{version}\""
        ))
    } else {
        None
    }
}
