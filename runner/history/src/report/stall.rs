//! Notices an outage in which the run makes no progress. Such steps retry for hours by themselves.

use std::time::Duration;

use windlass_engine::Effect;
use windlass_engine::view::{StepKind, StepView};

use super::cause::{Situation, StepTrouble, rough};
use crate::run::unfinished::has_outage;

/// How long an outage may go on without a step that ends.
const STALLED_AFTER: Duration = Duration::from_mins(5);

/// The step that holds up the end of an outage: a short one that fails, or a short write that hangs.
/// A step for which the plan allows minutes becomes overdue instead.
pub(super) fn in_outage<'a>(run: &Situation<'a>) -> Option<(&'a StepView, StepTrouble)> {
    let is_write = |step: &StepView| matches!(step.kind, StepKind::Activity { class, .. } if class != Effect::Observe);
    let mut open = run.steps().into_iter();
    let step =
        open.find(|it| (it.error.is_some() || is_write(it)) && run.expected(it).is_none())?;
    let ends = run.view.steps.iter().filter_map(|step| step.ended_at);
    let stalled = run.now.since(ends.fold(step.started_at, Ord::max));
    if stalled < STALLED_AFTER || !has_outage(run.view) {
        return None;
    }
    let cause = step.error.as_ref().map_or("no answer", |it| &it.message);
    let finding = format!(
        "no progress for {} in the outage, at \"{}\": {cause}",
        rough(stalled),
        step.summary
    );
    Some((step, StepTrouble::Stuck { finding }))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use windlass_engine::ActivityError;

    use crate::report::scene;
    use crate::run::needs::Need;

    #[test]
    fn an_outage_without_progress_needs_a_person() {
        let read = |command, name| scene::step(command, name, &json!({}));
        let write = |command, name| {
            let mut step = read(command, name);
            step["ActivityScheduled"]["class"] = json!("guarded");
            step
        };
        let arm = |command| write(command, "arm-reboot");
        let done = |command| scene::done(command, &Value::Null);
        let fails = |command: u32| {
            let error = ActivityError::transient("not-sent", "no connection");
            json!({"ActivityRetryScheduled":
                {"command": command, "attempt": 1, "error": error, "due_at": 0}})
        };
        let switch = write(0, "switch-network-plugin");
        let stuck = Some(Need::Stuck);
        for (events, minute, need) in [
            (vec![arm(0)], 14, None),
            (vec![arm(0)], 15, stuck),
            (vec![arm(0), fails(0)], 20, stuck),
            (vec![arm(0), arm(1), done(1)], 34, None),
            (vec![arm(0), arm(1), done(1)], 35, stuck),
            (vec![arm(0), done(0), read(1, "await-reboots")], 50, None),
            (vec![switch, done(0), read(1, "read-boots"), fails(1)], 40, stuck),
            (vec![write(0, "pause-pool"), fails(0)], 50, None),
        ] {
            let mut run = scene::model("sdn-to-ovn", &json!({}), &events);
            run.is_driven = true;
            assert_eq!(run.need_at(scene::minute(minute)), need, "{events:?}");
        }
    }
}
