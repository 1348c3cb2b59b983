//! What the guard lets through. It stands in two variables of the policy, each both CEL and JSON.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use serde::de::DeserializeOwned;
use serde_json::json;
use windlass_cluster::views::AdmissionPolicy;
use windlass_cluster::{CallError, Cluster, Patch, PoolName, RenderedConfig};
use windlass_common::text::requests::patch_line;
use windlass_engine::ActivityError;

use super::names::{TICKETS, lift_command};

/// The first variables of the policy, in this order.
const NAMES: [&str; 2] = ["tickets", "released"];

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Grants {
    /// The controller may send nodes to these configurations. An administrator adds one for an
    /// [urgent fix](super::urgent). One with a time that has passed is from a round before 0.8.
    pub tickets: BTreeMap<RenderedConfig, DateTime<Utc>>,
    /// The pools that roll as if there were no guard.
    pub released: BTreeSet<PoolName>,
}

impl Grants {
    pub(super) fn variables(&self) -> [(&'static str, String); 2] {
        let [tickets, released] = NAMES;
        [(tickets, json!(self.tickets).to_string()), (released, json!(self.released).to_string())]
    }

    /// `None` if there is no guard; a person may have lifted it.
    pub async fn read(cluster: &Cluster) -> Result<Option<Self>, ActivityError> {
        let Some(policy) =
            cluster.get::<AdmissionPolicy>(None, TICKETS).await.map_err(naming_role)?
        else {
            return Ok(None);
        };
        Ok(Some(Self { tickets: variable(&policy, 0)?, released: variable(&policy, 1)? }))
    }

    /// A guard that was lifted stays so.
    pub(super) async fn change(
        cluster: &Cluster,
        change: impl FnOnce(&mut Self),
    ) -> Result<(), ActivityError> {
        let Some(before) = Self::read(cluster).await? else {
            return Ok(());
        };
        let mut after = before.clone();
        change(&mut after);
        if after == before {
            return Ok(());
        }
        let patch = after.patch();
        match cluster.patch::<AdmissionPolicy>(None, TICKETS, &patch).await {
            Err(error) if !error.is_not_found() => Err(naming_role(error)),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    fn patch(&self) -> Patch {
        let variables = self.variables().into_iter().enumerate();
        let changes = variables.map(|(index, (_, expression))| replacement(index, &expression));
        Patch::Json(changes.collect())
    }
}

/// The login that resumes a run may have fewer rights than the one that started it.
fn naming_role(error: CallError) -> ActivityError {
    let lacks_role = error.is_permission_missing();
    let mut error = ActivityError::from(error);
    if lacks_role {
        error.message +=
            "; this run has the admission policies, so it needs all that `windlass rbac` prints";
    }
    error
}

fn replacement(index: usize, expression: &str) -> serde_json::Value {
    let path = format!("/spec/variables/{index}/expression");
    json!({"op": "replace", "path": path, "value": expression})
}

fn variable<T: DeserializeOwned>(
    policy: &AdmissionPolicy,
    index: usize,
) -> Result<T, ActivityError> {
    let name = NAMES[index];
    let found = policy.spec.variables.get(index).filter(|it| it.name == name);
    let value = found.and_then(|it| serde_json::from_str(&it.expression).ok());
    value.ok_or_else(|| {
        let message = format!(
            "admission policy {TICKETS} was edited: its variable {name} can't be read. Put it \
             back, or go on without the guard: {}",
            lift_command(TICKETS)
        );
        ActivityError::permanent("guard-edited", message)
    })
}

/// For a plan: the request that releases a pool. The real one also has those released before.
pub fn release_line(pool: &PoolName) -> String {
    let released = json!([pool]).to_string();
    let patch = Patch::Json(json!([replacement(1, &released)]));
    patch_line::<AdmissionPolicy>(None, TICKETS, &patch)
}
