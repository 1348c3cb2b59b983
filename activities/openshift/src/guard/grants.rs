//! What the guard lets through. It stands in two variables of the policy, each both CEL and JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::{DateTime, SubsecRound as _, Utc};
use serde::de::DeserializeOwned;
use serde_json::json;
use windlass_cluster::views::AdmissionPolicy;
use windlass_cluster::{CallError, Cluster, Patch, PoolName, RenderedConfig};
use windlass_common::text::requests::patch_line;
use windlass_engine::ActivityError;

use super::names::{TICKETS, lift_command};
use super::urgent::is_urgent_ticket;

/// The first variables of the policy, in this order.
const NAMES: [&str; 2] = ["tickets", "released"];

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Grants {
    /// Nodes may be sent to each of these configurations until then, by the API server's clock.
    pub tickets: BTreeMap<RenderedConfig, DateTime<Utc>>,
    /// The pools that roll as if there were no guard.
    pub released: BTreeSet<PoolName>,
}

impl Grants {
    pub(super) fn variables(&self) -> [(&'static str, String); 2] {
        let [tickets, released] = NAMES;
        [
            (tickets, json!(self.tickets).to_string()),
            (released, json!(self.released).to_string()),
        ]
    }

    /// `None` if there is no guard; a person may have lifted it.
    pub async fn read(cluster: &Cluster) -> Result<Option<Self>, ActivityError> {
        let Some(policy) = cluster
            .get::<AdmissionPolicy>(None, TICKETS)
            .await
            .map_err(naming_role)?
        else {
            return Ok(None);
        };
        Ok(Some(Self {
            tickets: variable(&policy, 0)?,
            released: variable(&policy, 1)?,
        }))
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
        match cluster
            .patch::<AdmissionPolicy>(None, TICKETS, &patch)
            .await
        {
            Err(error) if !error.is_not_found() => Err(naming_role(error)),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// An administrator's ticket stays.
    fn end_round(&mut self) {
        self.tickets.retain(|_, until| is_urgent_ticket(*until));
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
        error.message += "; this run has tickets, so add `--with enforce-pause` to that role";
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
    let found = (policy.spec.variables.get(index)).filter(|it| it.name == name);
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

/// Lets the controller send nodes to this configuration for so long.
pub async fn issue_ticket(
    cluster: &Cluster,
    config: &RenderedConfig,
    lasts: Duration,
) -> Result<(), ActivityError> {
    Grants::change(cluster, |grants| {
        let until = cluster.time().plus(lasts).to_datetime().trunc_subsecs(0);
        grants.end_round();
        grants.tickets.insert(config.clone(), until);
    })
    .await
}

pub async fn withdraw_tickets(cluster: &Cluster) -> Result<(), ActivityError> {
    Grants::change(cluster, Grants::end_round).await
}

/// How long the ticket of the last round still holds.
pub async fn tickets_hold_for(cluster: &Cluster) -> Result<Duration, ActivityError> {
    let grants = Grants::read(cluster).await?.unwrap_or_default();
    let tickets = grants.tickets.into_values();
    let last = tickets.filter(|until| !is_urgent_ticket(*until)).max();
    let left = last.map(|until| until - cluster.time().to_datetime());
    Ok(left.and_then(|it| it.to_std().ok()).unwrap_or_default())
}

/// For a plan: the requests that issue and withdraw a ticket.
pub fn ticket_lines() -> [String; 2] {
    let issued = r#"{"CONFIGURATION":"2000-01-01T00:00:00Z"}"#;
    [issued, "{}"].map(|tickets| line(0, tickets))
}

/// For a plan: the request that releases a pool. The real one also has those released before.
pub fn release_line(pool: &PoolName) -> String {
    line(1, &json!([pool]).to_string())
}

fn line(index: usize, expression: &str) -> String {
    let patch = Patch::Json(json!([replacement(index, expression)]));
    patch_line::<AdmissionPolicy>(None, TICKETS, &patch)
}
