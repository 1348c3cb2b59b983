//! Marks credentials as prepared, and waits for the cluster to accept that.

use semver::Version;
use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{
    CloudCredential, ClusterVersion, Conditions as _, Status, View as _,
};
use windlass_cluster::{Cluster, Patch, Snapshot};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, waits};
use windlass_common::condition::{Concern, Reason, Verdict};
use windlass_common::rbac::{OPERATOR_GROUP, Permission, READ_VERSION, WAIT, on};
use windlass_common::release::{Minor, present};
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_common::wait::{WaitOptions, wait_for};
use windlass_engine::{ActivityContext, ActivityError};

/// The release that credentials are prepared for; only the minor counts. The operator silently
/// ignores invalid values.
pub const UPGRADEABLE_TO: &str = "cloudcredential.openshift.io/upgradeable-to";

/// The minor release of `4.17`, `4.17.3` or `v4.17.3`.
pub fn minor_in(text: &str) -> Option<Minor> {
    let text = text.trim().trim_start_matches('v');
    text.parse().ok().or_else(|| Some(Minor::of(&text.parse().ok()?)))
}

/// Records which release the manually maintained credentials are prepared for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SetUpgradeableTo {
    /// A full version: `4.17.9`.
    pub to: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UpgradeableToSet {
    pub to: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
}

impl ClusterActivity for SetUpgradeableTo {
    card!("set-upgradeable-to", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = UpgradeableToSet;

    fn summary(&self) -> String {
        format!("mark the cloud credentials as prepared for {}", self.to)
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<CloudCredential>(None, "cluster", &self.patch())]
    }

    fn assumed(&self) -> Option<UpgradeableToSet> {
        Some(UpgradeableToSet { to: self.to.clone(), before: None })
    }

    fn permissions() -> Vec<Permission> {
        [EDIT_CREDENTIALS, &[READ_VERSION]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<UpgradeableToSet, ActivityError> {
        let version: ClusterVersion = cx.world().must_get(None, "version").await?;
        let credential: CloudCredential = cx.world().must_get(None, "cluster").await?;
        let before = credential.annotation(UPGRADEABLE_TO).map(str::to_owned);
        if self.is_change(&present(&version)?.version, before.as_deref())? {
            cx.world().patch::<CloudCredential>(None, "cluster", &self.patch()).await?;
            return Ok(UpgradeableToSet { to: self.to, before });
        }
        Ok(UpgradeableToSet { to: before.clone().unwrap_or(self.to), before })
    }
}

const EDIT_CREDENTIALS: &[Permission] = &[
    on("get", OPERATOR_GROUP, "cloudcredentials").named("cluster"),
    on("patch", OPERATOR_GROUP, "cloudcredentials").named("cluster"),
];

impl SetUpgradeableTo {
    fn patch(&self) -> Patch {
        Patch::Merge(json!({"metadata": {"annotations": {UPGRADEABLE_TO: self.to}}}))
    }

    /// Whether a write is needed. An existing later release is left alone.
    fn is_change(&self, here: &Version, before: Option<&str>) -> Result<bool, ActivityError> {
        let refuse = |message: String| Err(ActivityError::permanent("bad-version", message));
        let to = match self.to.parse::<Version>() {
            Ok(to) => to,
            Err(error) => {
                return refuse(format!(
                    "{:?} is not a version ({error}); write it in full, such as 4.17.9",
                    self.to
                ));
            }
        };
        if Minor::of(&to) <= Minor::of(here) {
            let next = Minor::of(here).next();
            return refuse(format!(
                "{to} is not a later minor release than {here}, so the cluster would ignore it; \
                 use one of {next}"
            ));
        }
        Ok(before.and_then(minor_in).is_none_or(|before| before < Minor::of(&to)))
    }
}

/// Waits until the cluster agrees that its credentials permit the next minor release.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitCredentialsUpgradeable {}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CredentialsUpgradeable {
    pub evidence: String,
}

impl ClusterActivity for AwaitCredentialsUpgradeable {
    card!("await-credentials-upgradeable", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = CredentialsUpgradeable;

    fn summary(&self) -> String {
        "wait until the cluster accepts its credentials for the next minor release".to_owned()
    }

    fn assumed(&self) -> Option<CredentialsUpgradeable> {
        Some(CredentialsUpgradeable { evidence: ASSUMED.to_owned() })
    }

    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    /// The operator picks up the annotation within minutes.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(30))
    }

    async fn run(
        self,
        cx: ActivityContext<Cluster>,
    ) -> Result<CredentialsUpgradeable, ActivityError> {
        let seen = wait_for(&cx, WaitOptions::default(), upgradeable).await?;
        Ok(CredentialsUpgradeable { evidence: seen.evidence })
    }
}

fn upgradeable(snapshot: &Snapshot) -> Verdict {
    let Some(operator) = snapshot.operators.get(OPERATOR) else {
        return Verdict::Met { evidence: format!("the cluster has no operator {OPERATOR}") };
    };
    match operator.condition("Upgradeable") {
        Some(condition) if condition.status == Status::False => {
            // The operator takes minutes to notice the annotation; any other reason is a real
            // problem.
            let concern = if condition.reason == "MissingUpgradeableAnnotation" {
                Concern::Waiting
            } else {
                Concern::Broken
            };
            let what = format!(
                "blocks the next minor release ({}): {}",
                condition.reason,
                condition.explanation()
            );
            Verdict::not_yet(
                Reason::waiting(format!("operator {OPERATOR}"), what)
                    .since(condition.since())
                    .graded(concern),
            )
        }
        Some(_) | None => {
            Verdict::Met { evidence: format!("operator {OPERATOR} allows the next minor release") }
        }
    }
}

/// The operator that issues credentials.
pub const OPERATOR: &str = "cloud-credential";

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{by_name, condition, healthy};
    use windlass_cluster::views::ClusterOperator;

    use super::*;

    #[test]
    fn only_a_full_later_version_is_written() {
        let check = |to: &str, before: Option<&str>, expect: Result<bool, &str>| {
            let set = SetUpgradeableTo { to: to.to_owned() };
            let outcome = set.is_change(&"4.16.20".parse().unwrap(), before);
            assert_eq!(outcome.map_err(|error| error.message), expect.map_err(str::to_owned));
        };
        check("4.17.9", None, Ok(true));
        check("4.17.9", Some("4.16.2"), Ok(true));
        check("4.17.9", Some("4.17"), Ok(false));
        check("4.17.9", Some("v4.17.2"), Ok(false));
        check("4.17.9", Some("soon"), Ok(true));
        check("4.17.9", Some("4.17.1"), Ok(false));
        check("4.17.9", Some("4.18.0"), Ok(false));
        check(
            "4.17",
            None,
            Err("\"4.17\" is not a version (unexpected end of input while parsing minor version \
                 number); write it in full, such as 4.17.9"),
        );
        check(
            "4.16.25",
            None,
            Err("4.16.25 is not a later minor release than 4.16.20, so the cluster would ignore \
                 it; use one of 4.17"),
        );
    }

    #[test]
    fn a_missing_annotation_is_waited_for_and_anything_else_is_broken() {
        let check = |reason: Option<&str>, expect: &str| {
            let mut operator = ClusterOperator::default();
            operator.metadata.name = Some(OPERATOR.to_owned());
            operator.status.conditions.extend(reason.map(|reason| {
                let mut status = condition("Upgradeable", Status::False, "not yet");
                status.reason = reason.to_owned();
                status
            }));
            let snapshot = Snapshot { operators: by_name([operator]), ..healthy() };
            assert_eq!(upgradeable(&snapshot).to_string(), expect);
        };
        check(None, "operator cloud-credential allows the next minor release");
        check(
            Some("MissingUpgradeableAnnotation"),
            "operator cloud-credential blocks the next minor release \
             (MissingUpgradeableAnnotation): not yet (since 2026-03-01 10:00:00Z)",
        );
        check(
            Some("CredentialsFailing"),
            "!! operator cloud-credential blocks the next minor release (CredentialsFailing): not \
             yet (since 2026-03-01 10:00:00Z)",
        );
        assert!(upgradeable(&healthy()).is_met());
    }
}
