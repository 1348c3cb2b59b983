//! A note on a pool that rolls in rounds. The pool is paused already, so the reflex of someone who
//! has only `oc` stops nothing. The note gives them the command that does.

use serde_json::json;
use windlass_cluster::lease::{NAME, NAMESPACE, STOP_PREFIX};
use windlass_cluster::views::{MachineConfigPool, View as _};
use windlass_cluster::{Cluster, Patch};
use windlass_engine::ActivityError;

/// The note's annotation.
pub const HOW_TO_STOP: &str = "windlass.dev/how-to-stop";

/// The note stays true if its run is lost. Each command has a line of its own, and no line is so
/// long that `oc describe` cuts it.
fn text() -> String {
    let annotate = format!("oc annotate lease/{NAME} -n {NAMESPACE} {STOP_PREFIX}by-hand");
    format!(
        "windlass updates the nodes of this pool while it stays paused, so a pause does not stop a \
         run.\nTo let no further node start, run `windlass freeze --reason TEXT`, or:\n\
         {annotate}='{{\"kind\":\"freeze\",\"by\":\"on-call\",\"reason\":\"stopped by hand\"}}'\n\
         To let the run go on:\n\
         {annotate}-"
    )
}

/// Adds or removes the note.
pub(crate) fn patch(is_shown: bool) -> Patch {
    Patch::Merge(json!({"metadata": {"annotations": {HOW_TO_STOP: is_shown.then(text)}}}))
}

/// Returns the pool as it is afterwards.
pub(crate) async fn show(
    cluster: &Cluster,
    pool: MachineConfigPool,
    is_shown: bool,
) -> Result<MachineConfigPool, ActivityError> {
    if pool.annotation(HOW_TO_STOP).is_some() == is_shown {
        return Ok(pool);
    }
    Ok(cluster.patch(None, pool.name(), &patch(is_shown)).await?)
}

#[cfg(test)]
mod tests {
    #[test]
    fn oc_describe_shows_each_line_whole() {
        let text = super::text();
        assert!(text.lines().all(|line| line.len() <= 135), "{text}");
    }
}
