//! The names of operators and catalogs, in OLM v0 and v1.

use std::fmt;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::View;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct OperatorId {
    /// Empty for a ClusterExtension.
    pub namespace: String,
    /// The name of the Subscription or ClusterExtension.
    pub name: String,
    pub package: String,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct CatalogId {
    /// Empty for a ClusterCatalog.
    pub namespace: String,
    pub name: String,
}

impl OperatorId {
    pub fn is_extension(&self) -> bool {
        self.namespace.is_empty()
    }
}

impl fmt::Display for OperatorId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_extension() {
            write!(f, "extension {}", self.name)
        } else {
            write!(f, "{}/{}", self.namespace, self.name)
        }
    }
}

impl CatalogId {
    pub(crate) fn of<K: View>(catalog: &K) -> Self {
        Self { namespace: catalog.namespace_name().to_owned(), name: catalog.name().to_owned() }
    }

    /// Whether a user means this one by `NAME` or `NAMESPACE/NAME`.
    pub(crate) fn is_called(&self, name: &str) -> bool {
        name == self.name || name == self.to_string()
    }
}

impl fmt::Display for CatalogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.namespace.is_empty() { "" } else { "/" };
        write!(f, "{}{slash}{}", self.namespace, self.name)
    }
}
