//! The steps during which the API server is expected to be away. The runner can't renew its lease
//! then, which is an obstacle like any other, but one that needs nobody.

use std::time::Duration;

use windlass_activities::meaning::StepRole;
use windlass_engine::Timestamp;
use windlass_engine::view::{RunView, StepKind, StepView};

use super::cards::{has_role, meaning_of};

/// How long the only control-plane node may take to reboot. The waits allow as much.
const LONGEST_REBOOT: Duration = Duration::from_mins(15);

/// Until when the current steps expect an API outage that began at `since`, if they expect one.
pub(super) fn ends(view: &RunView, has_one_master: bool, since: Timestamp) -> Option<Timestamp> {
    let ends = |step: &StepView| {
        let StepKind::Activity { name, input, .. } = &step.kind else {
            return None;
        };
        if let Some(limit) = meaning_of(name)?.api_outage(input) {
            return Some(step.started_at.plus(limit));
        }
        let may_reboot = has_role(name, StepRole::RebootsControlPlane);
        (has_one_master && may_reboot).then(|| since.plus(LONGEST_REBOOT))
    };
    view.current().filter_map(ends).max()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::report::scene::{minute, model, step};
    use crate::run::needs::Need;

    /// The step begins at minute 10, and the API goes away at minute 20.
    #[test]
    fn an_outage_needs_nobody_while_its_step_expects_it() {
        let blocked = Some(Need::Blocked);
        for (activity, is_staggered, masters, now, need) in [
            ("await-reboots", false, 3, 69, None),
            ("await-reboots", false, 3, 70, blocked),
            ("await-reboots", true, 3, 21, blocked),
            ("await-control-plane", false, 3, 21, blocked),
            ("await-control-plane", false, 1, 34, None),
            ("await-control-plane", false, 1, 35, blocked),
            ("await-pods", false, 1, 21, blocked),
        ] {
            let input = json!({"boots": [], "outage_minutes": 60, "is_staggered": is_staggered});
            let mut run = model("sdn-to-ovn", &json!({}), &[step(0, activity, &input)]);
            run.planned_pools.insert("master".to_owned(), masters);
            run.on_obstacle(Some("its lease can't be renewed".to_owned()), minute(20));
            assert_eq!(run.need_at(minute(now)), need, "{activity} at {now}");
        }
    }
}
