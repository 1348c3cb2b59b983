//! The credentials mode and state, as reported by the cluster.

use std::fmt;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{
    Authentication, CloudCredential, ClusterOperator, ClusterVersion, Conditions as _,
    CredentialsRequest, Infrastructure, SecretRef, Status, TlsSecret, View as _,
};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{
    CONFIG, LIST_CREDENTIALS_REQUESTS, OPERATOR_GROUP, Permission, READ_VERSION, on, within,
};
use windlass_common::release::{Minor, Release, present};
use windlass_engine::{ActivityContext, ActivityError};

use super::annotation::{OPERATOR, UPGRADEABLE_TO, minor_in};

/// Where a cloud's administrator credentials are kept, by platform.
const ROOT: [(&str, &str); 7] = [
    ("AWS", "aws-creds"),
    ("Azure", "azure-credentials"),
    ("GCP", "gcp-credentials"),
    ("Nutanix", "nutanix-credentials"),
    ("OpenStack", "openstack-credentials"),
    ("Ovirt", "ovirt-credentials"),
    ("VSphere", "vsphere-creds"),
];
/// The mode that the operator found the root credentials to support.
const ROOT_MODE: &str = "cloudcredential.openshift.io/mode";

/// Reads how the cluster's operators get their cloud credentials.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadCredentials {}

/// How the cluster's operators get their cloud credentials.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CredentialsState {
    pub mode: CredentialsMode,
    /// Whether the cloud trusts the cluster's tokens, so `ccoctl` creates the credentials.
    pub ccoctl: bool,
    /// The release that credentials were marked as prepared for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgradeable_to: Option<String>,
    /// Why the operator blocks the next minor release, if it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objection: Option<String>,
    /// For example `AWS` or `None`.
    pub platform: String,
    /// As `namespace/name`.
    pub missing_secrets: Vec<String>,
    /// The cluster's current minor release.
    pub at: Minor,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CredentialsMode {
    /// The operator mints them from admin credentials.
    Mint,
    /// The operator passes admin credentials through, or this platform needs none.
    Passthrough,
    /// An administrator creates them.
    Manual,
}

impl fmt::Display for CredentialsMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Mint => "Mint",
            Self::Passthrough => "Passthrough",
            Self::Manual => "Manual",
        })
    }
}

impl CredentialsState {
    /// Whether the release needs manual preparation. Patch releases and already accepted
    /// preparations do not.
    pub fn needs_preparation(&self, release: &Release) -> bool {
        let target = self.minor_of(release);
        let prepared = self.upgradeable_to.as_deref().and_then(minor_in);
        let prepared = prepared.is_some_and(|to| to >= target) && self.objection.is_none();
        self.mode == CredentialsMode::Manual && target > self.at && !prepared
    }

    /// The minor release to prepare for; the next one while only a digest is known.
    pub fn minor_of(&self, release: &Release) -> Minor {
        if release.is_named() { Minor::of(&release.version) } else { self.at.next() }
    }
}

impl ClusterActivity for ReadCredentials {
    card!("read-credentials", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = CredentialsState;

    fn summary(&self) -> String {
        "read how operators get their cloud credentials".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        let roots = ROOT.map(|(_, name)| within("kube-system", "get", "", "secrets").named(name));
        [READ_CREDENTIALS, &roots].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<CredentialsState, ActivityError> {
        let cluster = cx.world();
        let version: ClusterVersion = cluster.must_get(None, "version").await?;
        let infrastructure: Option<Infrastructure> = cluster.get(None, "cluster").await?;
        let platform = infrastructure.map_or_default(|found| found.status.platform_status.kind);
        let root_name = ROOT.iter().find(|(name, _)| *name == platform).map(|(_, secret)| *secret);
        let root = match root_name {
            Some(name) => look_up(cluster, "kube-system", name).await?,
            None => SecretLookup::Absent,
        };
        let facts = CredentialFacts {
            at: Minor::of(&present(&version)?.version),
            credential: cluster.get(None, "cluster").await?,
            authentication: cluster.get(None, "cluster").await?,
            operator: cluster.get(None, OPERATOR).await?,
            root_name,
            root,
            platform,
        };
        let mut state = facts.state();
        if state.mode == CredentialsMode::Manual {
            state.missing_secrets = missing_secrets(cluster, &state.platform).await?;
        }
        Ok(state)
    }
}

/// Operators' secrets are looked up only where permitted; access to all secrets would be excessive.
const READ_CREDENTIALS: &[Permission] = &[
    READ_VERSION,
    on("get", CONFIG, "infrastructures").named("cluster"),
    on("get", CONFIG, "authentications").named("cluster"),
    on("get", CONFIG, "clusteroperators").named(crate::credentials::annotation::OPERATOR),
    on("get", OPERATOR_GROUP, "cloudcredentials").named("cluster"),
    LIST_CREDENTIALS_REQUESTS,
];

/// Missing secrets referenced by the cluster's own requests.
async fn missing_secrets(cluster: &Cluster, platform: &str) -> Result<Vec<String>, ActivityError> {
    let requests: Vec<CredentialsRequest> = cluster.list_if_served(&Query::default()).await?;
    let wanted = requests
        .iter()
        .filter(|request| request.is_for(platform))
        .map(|request| &request.spec.secret_ref);
    let mut missing = absent(cluster, wanted).await?;
    missing.sort();
    Ok(missing)
}

/// Which of these secrets do not exist.
pub async fn absent<'a>(
    cluster: &Cluster,
    secrets: impl Iterator<Item = &'a SecretRef>,
) -> Result<Vec<String>, ActivityError> {
    let mut missing = Vec::new();
    for secret in secrets.filter(|secret| !secret.name.is_empty()) {
        match look_up(cluster, &secret.namespace, &secret.name).await? {
            SecretLookup::Absent => missing.push(secret.to_string()),
            SecretLookup::There(_) | SecretLookup::Hidden => {}
        }
    }
    Ok(missing)
}

/// The result of a secret lookup.
enum SecretLookup {
    There(Box<TlsSecret>),
    Absent,
    /// Access denied, as it should be for most logins. Not reported as missing.
    Hidden,
}

/// Looks up a secret's metadata only.
async fn look_up(
    cluster: &Cluster,
    namespace: &str,
    name: &str,
) -> Result<SecretLookup, ActivityError> {
    match cluster.get_metadata::<TlsSecret>(Some(namespace), name).await {
        Ok(found) => {
            Ok(found.map_or(SecretLookup::Absent, |secret| SecretLookup::There(Box::new(secret))))
        }
        Err(error) if error.is_forbidden() => Ok(SecretLookup::Hidden),
        Err(error) => Err(error.into()),
    }
}

/// Observed cluster state.
struct CredentialFacts {
    at: Minor,
    credential: Option<CloudCredential>,
    authentication: Option<Authentication>,
    operator: Option<ClusterOperator>,
    root_name: Option<&'static str>,
    root: SecretLookup,
    platform: String,
}

impl CredentialFacts {
    fn state(self) -> CredentialsState {
        let wished =
            self.credential.as_ref().map_or_default(|found| found.spec.credentials_mode.as_str());
        let found = match &self.root {
            SecretLookup::There(root) => root.annotation(ROOT_MODE).unwrap_or_default(),
            SecretLookup::Absent | SecretLookup::Hidden => "",
        };
        let mode = match (wished, found, self.root_name) {
            ("Manual", ..) => CredentialsMode::Manual,
            ("Passthrough", ..) | ("", "passthrough", _) | ("", _, None) => {
                CredentialsMode::Passthrough
            }
            _ => CredentialsMode::Mint,
        };
        let root_missing = self.root_name.filter(|_| {
            matches!(self.root, SecretLookup::Absent) && mode != CredentialsMode::Manual
        });
        let issuer = self.authentication.map_or_default(|found| found.spec.service_account_issuer);
        let objection =
            self.operator.as_ref().and_then(|operator| operator.condition("Upgradeable"));
        let objection = objection.filter(|upgradeable| upgradeable.status == Status::False);
        CredentialsState {
            mode,
            ccoctl: mode == CredentialsMode::Manual && !issuer.is_empty(),
            upgradeable_to: self
                .credential
                .as_ref()
                .and_then(|found| found.annotation(UPGRADEABLE_TO))
                .map(str::to_owned),
            objection: objection.map(|upgradeable| {
                format!("{}: {}", upgradeable.reason, upgradeable.explanation())
            }),
            platform: self.platform,
            missing_secrets: root_missing
                .map(|name| format!("kube-system/{name}"))
                .into_iter()
                .collect(),
            at: self.at,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_common::testing::release;

    use super::*;

    fn facts(
        mode: &str,
        root: Option<&str>,
        issuer: &str,
        platform: &'static str,
    ) -> CredentialFacts {
        let root_name = ROOT.iter().find(|(name, _)| *name == platform).map(|(_, secret)| *secret);
        let from = |value| serde_json::from_value::<CloudCredential>(value).unwrap();
        CredentialFacts {
            at: "4.16".parse().unwrap(),
            credential: Some(from(json!({
                "metadata": {"name": "cluster", "annotations": {UPGRADEABLE_TO: "4.16.2"}},
                "spec": {"credentialsMode": mode},
            }))),
            authentication: serde_json::from_value(
                json!({"spec": {"serviceAccountIssuer": issuer}}),
            )
            .unwrap(),
            operator: None,
            root: root.map_or(SecretLookup::Absent, |mode| {
                SecretLookup::There(Box::new(
                    serde_json::from_value(json!({"metadata": {"annotations": {ROOT_MODE: mode}}}))
                        .unwrap(),
                ))
            }),
            root_name,
            platform: platform.to_owned(),
        }
    }

    #[test]
    fn mode_comes_from_spec_or_root_credentials() {
        use CredentialsMode::{Manual, Mint, Passthrough};
        let check =
            |facts: CredentialFacts, mode: CredentialsMode, ccoctl: bool, missing: &[&str]| {
                let state = facts.state();
                assert_eq!((state.mode, state.ccoctl), (mode, ccoctl));
                assert_eq!(state.missing_secrets, missing);
            };
        check(facts("", Some("mint"), "", "AWS"), Mint, false, &[]);
        check(facts("", Some("passthrough"), "", "AWS"), Passthrough, false, &[]);
        check(facts("Mint", Some("mint"), "", "AWS"), Mint, false, &[]);
        check(facts("Mint", None, "", "AWS"), Mint, false, &["kube-system/aws-creds"]);
        check(
            CredentialFacts { root: SecretLookup::Hidden, ..facts("Mint", None, "", "AWS") },
            Mint,
            false,
            &[],
        );
        check(facts("", None, "", "BareMetal"), Passthrough, false, &[]);
        check(facts("Manual", None, "", "Azure"), Manual, false, &[]);
        check(facts("Manual", None, "https://issuer.example.com", "AWS"), Manual, true, &[]);
        check(facts("Mint", Some("mint"), "https://issuer.example.com", "AWS"), Mint, false, &[]);
    }

    /// upstream: credentials-upgradeable-to
    #[test]
    fn only_minor_updates_in_manual_mode_need_preparation() {
        let check = |mode: CredentialsMode,
                     to: Option<&str>,
                     objection: bool,
                     target: &str,
                     expect: bool| {
            let mut state = facts("Manual", None, "", "AWS").state();
            (state.mode, state.upgradeable_to) = (mode, to.map(str::to_owned));
            state.objection = objection.then(|| "MissingUpgradeableAnnotation: set it".to_owned());
            assert_eq!(state.needs_preparation(&release(target)), expect, "{mode} {to:?} {target}");
        };
        check(CredentialsMode::Mint, None, true, "4.17.9", false);
        check(CredentialsMode::Manual, None, true, "4.17.9", true);
        check(CredentialsMode::Manual, None, true, "4.16.25", false);
        check(CredentialsMode::Manual, Some("4.17.9"), false, "4.17.9", false);
        check(CredentialsMode::Manual, Some("4.17.9"), true, "4.17.9", true);
        check(CredentialsMode::Manual, Some("4.17.9"), false, "4.18.1", true);
        check(CredentialsMode::Manual, Some("v4.17"), false, "4.17.9", false);
        check(CredentialsMode::Manual, Some("soon"), false, "4.17.9", true);
    }
}
