//! By hand: the steps around every reboot of OpenShift's nodes.

use serde_json::json;
use windlass_activities::condition::health::NextStep;
use windlass_activities::openshift::machine_health::{PauseHealthCheck, ResumeHealthCheck};
use windlass_activities::openshift::max_unavailable::{SetMaxUnavailable, as_written};
use windlass_activities::openshift::node_health::{PauseNodeHealthCheck, ResumeNodeHealthCheck};
use windlass_activities::openshift::verify::CheckHealth;
use windlass_cluster::HealthCheckName;

use super::call::{ActivityUse, oc};
use super::document::RunbookStep;
use super::text::sh;

/// Stands where a run writes its id, so that a later run takes the pause over.
const OWNER: &str = "windlass/runbook";

const AT_REST: &str = "while no node is rebooting";

pub(super) fn step(call: &ActivityUse<'_>) -> Option<RunbookStep> {
    if let Some(check) = call.input::<CheckHealth>() {
        let next = match check.next {
            Some(NextStep::AllNodes) => "all",
            Some(NextStep::Hop | NextStep::PatchHop) | None => "hop",
            Some(NextStep::Pool { .. } | NextStep::Other | NextStep::End) => "rest",
        };
        let mut step = RunbookStep::wait(sh!("await_healthy {}", next));
        if check.before_hop {
            step = step.done(sh!("await upgradeable"));
        }
        return Some(step);
    }
    if let Some(SetMaxUnavailable { pool, value }) = call.input() {
        let value = json!(value.as_deref().map(as_written));
        let step = RunbookStep::run([sh!("max_unavailable {} {}", pool, value)]);
        if value.is_null() {
            return Some(step);
        }
        return Some(step.back("at any time", sh!("max_unavailable {} null", pool)));
    }
    if let Some(PauseHealthCheck { name, .. }) = call.input() {
        let [pause, resume] = machine_check(&name)?;
        return Some(
            RunbookStep::ensure(&sh!("check_paused {}", name), [pause]).back(AT_REST, resume),
        );
    }
    if let Some(ResumeHealthCheck { name }) = call.input() {
        let [pause, resume] = machine_check(&name)?;
        return Some(
            RunbookStep::ensure(&sh!("check_resumed {}", name), [resume])
                .back("at any time", pause),
        );
    }
    if let Some(PauseNodeHealthCheck { name }) = call.input() {
        let [pause, resume] = node_check(&name);
        return Some(RunbookStep::run([pause]).back(AT_REST, resume));
    }
    let [pause, resume] = node_check(&call.input::<ResumeNodeHealthCheck>()?.name);
    Some(RunbookStep::run([resume]).back("at any time", pause))
}

fn machine_check(name: &HealthCheckName) -> Option<[String; 2]> {
    let pause = oc(&PauseHealthCheck { name: name.clone(), left_by: None })?;
    let resume = oc(&ResumeHealthCheck { name: name.clone() })?;
    Some([pause.replace("windlass/RUN", OWNER), resume])
}

fn node_check(name: &HealthCheckName) -> [String; 2] {
    [serde_json::json!([OWNER]), serde_json::json!([])]
        .map(|ours| sh!("node_check_pauses {} {}", name, ours))
}
