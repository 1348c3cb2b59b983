//! The cluster's update server.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::{ClusterVersion, View as _};
use windlass_cluster::{Cluster, Patch};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{PATCH_VERSION, Permission, READ_VERSION};
use windlass_common::text::requests::patch_line;
use windlass_engine::{ActivityContext, ActivityError};

/// Sets the cluster's update server, unless it changed since `seen`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SetUpstream {
    /// `None` means the vendor's service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The previously observed URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seen: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UpstreamSet {
    /// The current URL; `None` means the vendor's service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The URL to revert to; equal to `url` if nothing changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
}

impl ClusterActivity for SetUpstream {
    card!("set-upstream", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = UpstreamSet;

    fn summary(&self) -> String {
        format!("set the update server to {}", shown(self.url.as_deref()))
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<ClusterVersion>(
            None,
            "version",
            &Patch::Merge(json!({"spec": {"upstream": self.url}})),
        )]
    }

    fn assumed(&self) -> Option<UpstreamSet> {
        Some(UpstreamSet { url: self.url.clone(), before: self.seen.clone() })
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_VERSION, PATCH_VERSION]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<UpstreamSet, ActivityError> {
        let version: ClusterVersion = cx.world().must_get(None, "version").await?;
        if let Some(patch) = self.change(&version)? {
            cx.world().patch::<ClusterVersion>(None, "version", &Patch::Merge(patch)).await?;
        }
        Ok(UpstreamSet { url: self.url, before: self.seen })
    }
}

impl SetUpstream {
    /// The patch, conditional on the version that was read; `None` if already applied.
    fn change(&self, version: &ClusterVersion) -> Result<Option<Value>, ActivityError> {
        if let Some(url) = &self.url {
            check_address(url)?;
        }
        let now = version.spec.upstream.as_deref().filter(|url| !url.is_empty());
        if now == self.url.as_deref() {
            return Ok(None);
        }
        if now != self.seen.as_deref() {
            let message = format!(
                "someone else changed the update server: spec.upstream was {}, now it is {}; find \
                 out who, then plan again",
                shown(self.seen.as_deref()),
                shown(now)
            );
            return Err(ActivityError::permanent("upstream-changed", message));
        }
        let metadata = json!({"resourceVersion": version.meta_version()});
        Ok(Some(json!({"metadata": metadata, "spec": {"upstream": self.url}})))
    }
}

fn shown(url: Option<&str>) -> &str {
    url.unwrap_or("the vendor's own service")
}

/// Validates an update server URL. Credentials in it would end up in the cluster's spec, the
/// journal and logs.
///
/// # Errors
/// Describes the problem and the expected form.
pub fn check_address(url: &str) -> Result<(), ActivityError> {
    let refuse = |why: &str| {
        Err(ActivityError::permanent("bad-upstream", format!("the update server's address {why}")))
    };
    let Ok(parsed) = url.parse::<http::Uri>() else {
        return refuse("is not valid; write it as https://HOST/PATH");
    };
    match (parsed.scheme_str(), parsed.authority()) {
        (_, Some(authority)) if authority.as_str().contains('@') => {
            refuse("contains a user or password; leave them out")
        }
        (Some("http" | "https"), Some(_)) => Ok(()),
        _ => refuse("has no scheme or host; write it as https://HOST/PATH"),
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{healthy, version};

    use super::*;

    #[test]
    fn upstream_changes_only_from_the_observed_value() {
        let ours = "https://osus.example.com/graph";
        let check = |now: Option<&str>,
                     url: Option<&str>,
                     seen: Option<&str>,
                     expect: Result<Option<Value>, &str>| {
            let mut snapshot = healthy();
            version(&mut snapshot, |version| {
                version.spec.upstream = now.map(str::to_owned);
            });
            let set = SetUpstream { url: url.map(str::to_owned), seen: seen.map(str::to_owned) };
            assert_eq!(
                set.change(snapshot.version().unwrap()).map_err(|error| error.message),
                expect.map_err(str::to_owned)
            );
        };
        let patch = |url: Option<&str>| {
            Ok(Some(json!({"metadata": {"resourceVersion": "700"}, "spec": {"upstream": url}})))
        };
        check(None, Some(ours), None, patch(Some(ours)));
        check(Some(""), Some(ours), None, patch(Some(ours)));
        check(Some(ours), Some(ours), None, Ok(None));
        check(Some(ours), None, Some(ours), patch(None));
        check(None, None, Some(ours), Ok(None));
        let other = "someone else changed the update server: spec.upstream was the vendor's own \
             service, now it is https://other.example.com/; find out who, then plan again";
        check(Some("https://other.example.com/"), Some(ours), None, Err(other));
        check(
            None,
            Some("https://me:secret@osus.example.com/"),
            None,
            Err("the update server's address contains a user or password; leave them out"),
        );
        check(
            None,
            Some("osus.example.com"),
            None,
            Err("the update server's address has no scheme or host; write it as https://HOST/PATH"),
        );
    }
}
