//! How the hypershift operator reads and judges a release, for clusters and pools alike.

use std::sync::atomic::Ordering;

use serde_json::Value;
use windlass_sim_common::store::resources::SECRETS;
use windlass_sim_common::world::graph::{Release, name_of, ordinal, parse};
use windlass_sim_common::world::json::{ConditionValue, namespace, text};

use crate::context::{HostedContext, no};
use crate::objects::OLDEST_SUPPORTED;

/// Reads a release from the registry with the cluster's pull secret.
pub(crate) fn look_up<'a>(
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
    let missing =
        || no("InvalidImage", format!("failed to lookup release image: {image}: manifest unknown"));
    state.release(image).filter(is_mirrored).ok_or_else(missing)
}

/// Why a release is refused. Only minor releases are compared, and the path is not.
pub(crate) fn unsupported(wanted: &Release, current: Option<&str>, newest: &str) -> Option<String> {
    let version = &wanted.version;
    if let Some(current) = current.filter(|current| ordinal(&parse(current)) > wanted.ordinal()) {
        Some(format!("y-stream downgrade from \"{current}\" to \"{version}\" is not supported"))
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
