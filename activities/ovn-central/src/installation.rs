//! How Kube-OVN is installed. The charts and the install script differ, and all of it can be
//! configured.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Deployment, View as _};
use windlass_cluster::{Cluster, Query};
use windlass_engine::ActivityError;

use crate::directory::DatabaseDirectory;
use crate::observe::CENTRAL;
use crate::{MemberPlacement, NAMESPACE, list};

/// The namespace of Kube-OVN.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct OvnNamespace(String);

impl Default for OvnNamespace {
    fn default() -> Self {
        Self(NAMESPACE.to_owned())
    }
}

impl fmt::Display for OvnNamespace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::str::FromStr for OvnNamespace {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_plain =
            text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-');
        if is_plain && (1..=63).contains(&text.len()) && text.trim_matches('-') == text {
            return Ok(Self(text.to_owned()));
        }
        Err("a namespace has up to 63 lower-case letters, digits and inner hyphens".to_owned())
    }
}

impl OvnNamespace {
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Finds ovn-central's namespace. Tries the default first, which needs no cluster-wide
    /// permission.
    pub(crate) async fn find(cluster: &Cluster) -> Result<Self, ActivityError> {
        let denied = match cluster.get::<Deployment>(Some(NAMESPACE), CENTRAL).await {
            Ok(Some(_)) => return Ok(Self::default()),
            Ok(None) => None,
            Err(error) if error.is_forbidden() => Some(error),
            Err(error) => return Err(error.into()),
        };
        let query = Query { fields: Some(format!("metadata.name={CENTRAL}")), ..Query::default() };
        let found: Vec<Deployment> = match cluster.list(&query).await {
            Err(error) if error.is_forbidden() => {
                let error = ActivityError::from(denied.unwrap_or(error));
                let message = format!(
                    "{error}; if Kube-OVN is not in {NAMESPACE}, give `windlass rbac` its \
                     --kube-ovn-namespace"
                );
                return Err(ActivityError { message, ..error });
            }
            found => found?,
        };
        let namespaces: Vec<&str> = found.iter().map(Deployment::namespace_name).collect();
        match namespaces[..] {
            // The subsequent read reports the missing Deployment.
            [] => Ok(Self::default()),
            [only] => Ok(Self(only.to_owned())),
            _ => {
                let message = format!(
                    "the namespaces {} each have a Deployment ovn-central, so it is unclear which \
                     one serves this cluster; see `kubectl get deployment -A --field-selector \
                     metadata.name=ovn-central`",
                    namespaces.join(", ")
                );
                Err(ActivityError::permanent("several-installations", message))
            }
        }
    }
}

/// The tool that created the Deployment and will rewrite it on upgrade.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Installer {
    /// The chart `kube-ovn`.
    Chart,
    /// The chart `kube-ovn-v2`.
    ChartV2,
    /// The install script, or the chart `kube-ovn` applied without Helm: they leave no mark.
    Unmarked,
}

impl Installer {
    pub(crate) fn of(deployment: &Deployment) -> Self {
        if deployment.spec.selector.match_labels.contains_key("app.kubernetes.io/name") {
            Self::ChartV2
        } else if deployment.annotation("meta.helm.sh/release-name").is_some() {
            Self::Chart
        } else {
            Self::Unmarked
        }
    }
}

/// Deployment details needed for a membership change.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Installation {
    pub namespace: OvnNamespace,
    /// Where the databases are on a node.
    pub directory: DatabaseDirectory,
    /// Node selector and required node affinity, as text.
    pub selector: String,
    /// How this change keeps the pods on the members' nodes.
    pub placement: MemberPlacement,
    pub installer: Installer,
}

impl fmt::Display for Installation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "namespace {}, databases in {}, nodes selected by {}",
            self.namespace, self.directory, self.selector
        )?;
        self.placement.switch_to().map_or(Ok(()), |label| write!(f, ", afterwards by {label}"))
    }
}

impl Installation {
    /// Why and how the Deployment's selector is replaced, if it is.
    pub fn switch_notice(&self) -> Option<String> {
        let label = self.placement.switch_to()?;
        Some(format!(
            "ovn-central selects its nodes by {}, which would not match the new members. Labels \
             that are not Kube-OVN's are never added or removed, because other software depends \
             on them. Instead the members get the label {label}, and it replaces the node \
             selector and required node affinity of ovn-central and kube-ovn-monitor",
            self.selector
        ))
    }

    /// How to keep the next Kube-OVN upgrade from undoing this membership.
    pub(crate) fn upgrade_advice(
        &self,
        members: &[IpAddr],
        version: Option<&semver::Version>,
    ) -> String {
        let has_count = version.is_some_and(|version| (version.major, version.minor) <= (1, 12));
        let count =
            if has_count { format!(", replicaCount: {}", members.len()) } else { String::new() };
        let members = list(members);
        let label = self.placement.switch_to();
        let values = if self.installer == Installer::ChartV2 {
            let label = label.map(|label| {
                format!(
                    " and masterNodesLabels: {{{}: {:?}}} alone, with no required \
                     central.nodeAffinity",
                    label.key,
                    label.value()
                )
            });
            format!("masterNodes: [{members}]{}", label.unwrap_or_default())
        } else {
            let label = label.map(|label| format!(" and MASTER_NODES_LABEL: \"{label}\""));
            format!("MASTER_NODES: \"{members}\"{count}{}", label.unwrap_or_default())
        };
        let script = if self.installer == Installer::Unmarked {
            " (in install.sh, set LABEL to kube-ovn/role=master)"
        } else {
            ""
        };
        format!(
            "set the Helm values {values}{script}, or the next upgrade of Kube-OVN can undo this \
             change and cost the quorum"
        )
    }
}
