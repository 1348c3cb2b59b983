//! Reads and writes a cluster's stops, without holding its lease.

use serde_json::json;

use super::stops::{LAST_LIFT, Stop, StopList, tidy};
use super::take;
use crate::client::Cluster;
use crate::error::CallError;

/// Consecutive conflicts with the lease's holder, and with others who stop something.
const MAX_TRIES: u32 = 8;

/// Reads the list afresh.
///
/// # Errors
/// If the lease cannot be read.
pub async fn read_stops(cluster: &Cluster) -> Result<StopList, CallError> {
    let current = take::read(cluster).await?;
    Ok(current.map_or_default(|it| it.stops))
}

/// Gives the list the stops that `edit` returns, and creates the lease if that needs one. Returns
/// the list as it then is.
///
/// # Errors
/// If the lease cannot be read or written.
pub async fn edit_stops(
    cluster: &Cluster,
    edit: &(dyn Fn(&StopList) -> Vec<Stop> + Sync),
) -> Result<StopList, CallError> {
    write(cluster, edit, None).await
}

/// Removes one stop, and notes who did that and why.
///
/// # Errors
/// If the lease cannot be read or written.
pub async fn lift_stop(
    cluster: &Cluster,
    id: &str,
    by: &str,
    reason: Option<&str>,
) -> Result<StopList, CallError> {
    let others = |list: &StopList| {
        let others = list.stops.iter().filter(|stop| stop.id != id);
        others.cloned().collect()
    };
    let reason = reason.map_or_default(|it| format!(": {}", tidy(it)));
    let note = format!("{id} was lifted by {by}{reason}");
    write(cluster, &others, Some(&note)).await
}

async fn write(
    cluster: &Cluster,
    edit: &(dyn Fn(&StopList) -> Vec<Stop> + Sync),
    note: Option<&str>,
) -> Result<StopList, CallError> {
    let mut tries = 1;
    loop {
        let current = take::read(cluster).await?;
        let list = current.as_ref().map(|it| it.stops.clone());
        let list = list.unwrap_or_default();
        let mut changes = list.changes(edit(&list), cluster.time());
        if changes.is_empty() {
            return Ok(list);
        }
        changes.extend(note.map(|note| (LAST_LIFT.to_owned(), json!(note))));
        let parts = json!({"metadata": {"annotations": changes}});
        match take::swap(cluster, current.as_ref(), parts).await {
            Err(error) if error.is_precondition() && tries < MAX_TRIES => tries += 1,
            outcome => return outcome.map(|written| written.stops),
        }
    }
}
