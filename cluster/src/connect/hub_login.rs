//! Names the place where a hub keeps a cluster's login.

use serde::{Deserialize, Serialize};

/// Which of a hub's lists of clusters is meant.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HubInventory {
    /// ManagedClusters, with the name of a ManagedServiceAccount in each one's namespace.
    Acm {
        account: String,
    },
    Hive,
    ClusterApi,
}

/// Where a hub keeps a cluster's login. It holds no secret.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HubLogin {
    pub inventory: HubInventory,
    pub namespace: String,
    pub name: String,
}
