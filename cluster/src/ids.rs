//! Newtypes for cluster names and IDs, so they cannot be mixed up.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Our name in `managedFields`.
pub const FIELD_MANAGER: &str = "windlass";

macro_rules! name {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(String);

        impl $name {
            pub fn new(name: impl Into<String>) -> Self {
                Self(name.into())
            }

            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl From<&str> for $name {
            fn from(name: &str) -> Self {
                Self::new(name)
            }
        }
    };
}

name! {
    /// Identifies a cluster, whatever its names and addresses: `ClusterVersion` `.spec.clusterID`.
    ClusterId
}
name! {
    /// A machine config pool: `worker`.
    PoolName
}
name! {
    /// A rendered machine configuration: `rendered-worker-4cec9ed3…`.
    RenderedConfig
}
name! {
    NodeName
}
name! {
    /// The ID of an OpenStack Nova server.
    ServerId
}
name! {
    /// A machine health check in `openshift-machine-api`.
    HealthCheckName
}
name! {
    /// An update channel: `eus-4.18`.
    Channel
}

/// A hosted cluster on a management cluster: `clusters/shop`. As typed, it may lack its namespace,
/// or be empty.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct HostedName {
    pub namespace: String,
    pub name: String,
}

impl HostedName {
    pub fn new(namespace: &str, name: &str) -> Self {
        Self { namespace: namespace.to_owned(), name: name.to_owned() }
    }

    pub fn control_plane_namespace(&self) -> String {
        format!("{}-{}", self.namespace, self.name.replace('.', "-"))
    }
}

impl TryFrom<String> for HostedName {
    type Error = String;

    /// The parts go into request paths and suggested commands, so only object names pass.
    fn try_from(text: String) -> Result<Self, String> {
        let is_name = |part: &str| {
            let allowed =
                |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-.".contains(c);
            part.starts_with(|c: char| c.is_ascii_alphanumeric()) && part.chars().all(allowed)
        };
        match text.split_once('/') {
            Some((namespace, name)) if is_name(namespace) && is_name(name) => {
                Ok(Self::new(namespace, name))
            }
            None if text.is_empty() || is_name(&text) => Ok(Self::new("", &text)),
            Some(_) | None => {
                Err(format!("{text:?} is not a hosted cluster's name, as in clusters/shop"))
            }
        }
    }
}

impl From<HostedName> for String {
    fn from(name: HostedName) -> Self {
        name.to_string()
    }
}

impl fmt::Display for HostedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.namespace.is_empty() {
            write!(f, "{}/", self.namespace)?;
        }
        f.write_str(&self.name)
    }
}
