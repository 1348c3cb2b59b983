//! Reads and writes what a lease knows of runs, without holding it.

use std::collections::BTreeMap;

use serde_json::json;
use windlass_engine::RunId;

use super::positions::changes;
use super::take;
use crate::client::Cluster;
use crate::error::CallError;

/// Consecutive conflicts with the lease's holder.
const MAX_TRIES: u32 = 3;

/// The positions on a cluster's lease. Read-only.
///
/// # Errors
/// If the lease cannot be read.
pub async fn read_positions(cluster: &Cluster) -> Result<BTreeMap<RunId, String>, CallError> {
    let current = take::read(cluster).await?;
    Ok(current.map_or_default(|it| it.positions))
}

/// Sets the position of a run that the lease's holder does not drive. `choose` gets the one that is
/// there, and returns `None` to leave it. False if there is no lease.
///
/// # Errors
/// If the lease cannot be read or written.
pub async fn write_position(
    cluster: &Cluster,
    run: RunId,
    choose: &(dyn Fn(Option<&str>) -> Option<String> + Sync),
) -> Result<bool, CallError> {
    let mut tries = 1;
    while let Some(current) = take::read(cluster).await? {
        let Some(position) = choose(current.positions.get(&run).map(String::as_str)) else {
            return Ok(true);
        };
        let changes = changes(&current, &BTreeMap::from([(run, position.as_str())]));
        if changes.is_empty() {
            return Ok(true);
        }
        let parts = json!({"metadata": {"annotations": changes}});
        match take::swap(cluster, Some(&current), parts).await {
            Err(error) if error.is_precondition() && tries < MAX_TRIES => tries += 1,
            outcome => return outcome.map(|_| true),
        }
    }
    Ok(false)
}
