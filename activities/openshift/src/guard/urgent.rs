//! An administrator can roll one pool to one configuration while a run holds it. That takes only
//! `oc`: windlass starts nothing for it, and only stays out of the way.

use windlass_cluster::views::{MachineConfigPool, View as _};
use windlass_common::condition::rolled_out_config;
use windlass_common::undone;

use super::names::TICKETS;

/// The administrator's annotation. It names a configuration, so one that is left over covers no
/// later change.
pub const ROLL_NOW: &str = "windlass.dev/roll-now";

/// A policy that a release before 0.8 has created lets a ticket expire.
const TICKET_YEAR: i32 = 2999;

fn is_asked_for(pool: &MachineConfigPool) -> bool {
    pool.annotation(ROLL_NOW) == Some(pool.spec.configuration.name.as_str())
}

/// Whether an administrator's rollout is under way. An unpause by a run never starts one.
pub fn rolls_by_hand(pool: &MachineConfigPool) -> bool {
    is_asked_for(pool)
        && !has_rolled_by_hand(pool)
        && !pool.spec.paused
        && !undone::is_ours(&pool.metadata, "/f:spec/f:paused")
}

pub(crate) fn has_rolled_by_hand(pool: &MachineConfigPool) -> bool {
    is_asked_for(pool) && rolled_out_config(pool) == pool.spec.configuration.name
}

/// The commands that start such a rollout, one on each line.
pub fn urgent_commands(pool: &str) -> String {
    format!(
        r#"config=$(oc get mcp/{pool} -o jsonpath='{{.spec.configuration.name}}')
oc annotate --overwrite mcp/{pool} {ROLL_NOW}="$config"
oc patch validatingadmissionpolicy {TICKETS} --type=json -p '[{{"op":"replace",
  "path":"/spec/variables/0/expression","value":"{{\"'"$config"'\":\"{TICKET_YEAR}-01-01T00:00:00Z\"}}"}}]'
oc patch mcp/{pool} --type=merge -p '{{"spec":{{"paused":false}}}}'"#
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn it_covers_one_rollout_that_the_administrator_has_started() {
        for (target, rolled_out, paused, by, expect) in [
            ("fix", "old", false, "kubectl-patch", true),
            ("fix", "old", true, "kubectl-patch", false),
            ("fix", "old", false, "windlass", false),
            ("fix", "fix", false, "kubectl-patch", false),
            ("next", "old", false, "kubectl-patch", false),
        ] {
            let pool = json!({
                "metadata": {
                    "annotations": {ROLL_NOW: "fix"},
                    "managedFields": [{"manager": by, "fieldsV1": {"f:spec": {"f:paused": {}}}}],
                },
                "spec": {"paused": paused, "configuration": {"name": target}},
                "status": {"configuration": {"name": rolled_out}},
            });
            let view: MachineConfigPool = serde_json::from_value(pool.clone()).unwrap();
            assert_eq!(rolls_by_hand(&view), expect, "{pool}");
        }
    }
}
