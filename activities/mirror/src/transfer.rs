//! What is copied, and where to.

use std::fmt;
use std::str::FromStr;

use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_engine::ActivityError;
use windlass_openshift::registry::{Image, RegistryAccess, Repository};

/// `HOST[:PORT][/PATH]`. Below it, the repositories are those of oc-mirror.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct MirrorRegistry {
    pub(crate) releases: Repository,
    pub(crate) components: Repository,
}

/// upstream: oc-mirror-repositories
const RELEASES: &str = "/openshift/release-images";
const COMPONENTS: &str = "/openshift/release";

impl FromStr for MirrorRegistry {
    type Err = String;

    /// The error does not quote the text, which may have a login.
    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim().trim_end_matches('/');
        if text.ends_with(RELEASES) || text.ends_with(COMPONENTS) {
            return Err(format!(
                "this is a repository; leave out {RELEASES} or {COMPONENTS}, which are added"
            ));
        }
        let below = |path: &str| {
            format!("{text}{path}").parse().map_err(|_| {
                "the registry must be HOST[:PORT][/PATH], without a scheme, a login or a tag"
                    .to_owned()
            })
        };
        Ok(Self { releases: below(RELEASES)?, components: below(COMPONENTS)? })
    }
}

impl TryFrom<String> for MirrorRegistry {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<MirrorRegistry> for String {
    fn from(registry: MirrorRegistry) -> Self {
        registry.to_string()
    }
}

impl fmt::Display for MirrorRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.releases.as_str();
        f.write_str(name.strip_suffix(RELEASES).unwrap_or(name))
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CopyDestination {
    Registry(MirrorRegistry),
    /// A directory.
    Disk(String),
}

impl fmt::Display for CopyDestination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Registry(registry) => registry.fmt(f),
            Self::Disk(dir) => f.write_str(dir),
        }
    }
}

/// Where images come from, and where they go.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Transfer {
    /// Without it, they come from the registries that their names have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_disk: Option<String>,
    pub to: CopyDestination,
    #[serde(default, skip_serializing_if = "RegistryAccess::is_default")]
    pub access: RegistryAccess,
}

/// What a release's payload says about it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MirroredRelease {
    pub version: Version,
    /// By its name at the source.
    pub image: Image,
    /// Where its components are.
    pub repositories: Vec<Repository>,
    /// A small component that has a shell's commands.
    pub sample: Option<Image>,
    pub bytes: u64,
}

impl fmt::Display for MirroredRelease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.version, self.image.digest.short())
    }
}

/// The source lacks something, or has it wrong.
pub(crate) fn bad_source(message: impl Into<String>) -> ActivityError {
    ActivityError::permanent("bad-source", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_registry_is_a_host_and_a_path_and_its_error_has_no_login() {
        let registry: MirrorRegistry = "m.example.com:8443/ocp/".parse().unwrap();
        assert_eq!(registry.to_string(), "m.example.com:8443/ocp");
        assert_eq!(registry.components.as_str(), "m.example.com:8443/ocp/openshift/release");
        for bad in [
            "",
            "https://m.example.com",
            "me:hunter2@m.example.com",
            "m.example.com/ocp:4.18",
            "m.example.com/a=b",
            "--force.example.com",
        ] {
            let error = bad.parse::<MirrorRegistry>().unwrap_err();
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
