//! Cloud credentials: how cluster operators get them, and what to prepare before a minor update.
//!
//! Source: the vendor's procedure for manually maintained credentials. Secrets are checked by name
//! only; their contents are never read from the cluster or recorded from files.

mod ccoctl;
mod extract;
mod files;
mod manifests;

pub use ccoctl::{CcoctlRan, RunCcoctl};
pub use extract::{ExtractRequests, RequestsExtracted};
pub use files::{CheckCredentialFiles, CredentialFiles};
pub use windlass_openshift::credentials::annotation::{
    AwaitCredentialsUpgradeable, CredentialsUpgradeable, SetUpgradeableTo, UpgradeableToSet,
};
pub use windlass_openshift::credentials::state::{
    CredentialsMode, CredentialsState, ReadCredentials,
};

use serde::{Deserialize, Serialize};

/// Inputs for a cluster with manually maintained credentials. References only, never secrets.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CredentialsSpec {
    /// Has one subdirectory per hop (`hop-1`), containing `requests/` and `manifests/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manifests_dir: Option<String>,
    /// Whether `oc` and `ccoctl` may be run, if installed.
    #[serde(default)]
    pub use_commands: bool,
    /// Excludes the directories: `["aws", "create-iam-roles", "--name=prod", …]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ccoctl_arguments: Vec<String>,
}
