//! The request that skips or retries a fleet's cluster.

use windlass_engine::Json;
use windlass_engine::control::Action;
use windlass_history::report::fleet::FleetTable;
use windlass_workflows::fleet::{CLUSTER_SIGNAL, ClusterOverride};

use crate::failure::{Failure, FailureClass};

/// The request that skips or retries a cluster. Fails if the fleet would pass over it.
pub fn override_action(table: &FleetTable, wanted: &ClusterOverride) -> Result<Action, Failure> {
    let next = format!("`windlass status {:#}` shows its clusters", table.run);
    if wanted.reason.trim().is_empty() {
        return Err(Failure::usage("the reason is empty", "say why"));
    }
    if table.progress.input.done().any(|one| one.name == wanted.cluster) {
        return Err(Failure::usage(format!("cluster {} is done", wanted.cluster), next));
    }
    let mut wanted = wanted.clone();
    if let Some(member) = table.progress.input.member_named(&wanted.cluster) {
        wanted.cluster.clone_from(&member.name);
    }
    let mut progress = table.progress.clone();
    let applied = progress.apply_override(&wanted, table.now);
    applied.map_err(|why| Failure::usage(why, &next))?;
    let payload = Json::of(&wanted).map_err(|error| {
        let message = format!("the request can't be recorded: {error}");
        Failure::new(FailureClass::Failed, message, "retry")
    })?;
    Ok(Action::Signal { signal: CLUSTER_SIGNAL.to_owned(), payload })
}
