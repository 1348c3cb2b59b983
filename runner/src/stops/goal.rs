//! What a run pursues. A cancel holds all unattended work with the same goal, and a pause all work.

use windlass_cluster::lease::{Stop, StopKind};
use windlass_engine::Json;
use windlass_workflows::hosted::hosted_cluster;
use windlass_workflows::{CLUSTER_UPDATE, EUS_UPDATE, KURYR_TO_OVN, OVN_TO_SDN, SDN_TO_OVN};

pub(super) const UPDATE: &str = "update";
const OVN: &str = "ovn";

/// The list has these words, and runbooks read them.
pub fn goal_of(workflow: &str, input: &Json) -> String {
    match workflow {
        // Whatever the release: a timer's `latest` may have moved on since the cancel.
        CLUSTER_UPDATE | EUS_UPDATE => UPDATE.to_owned(),
        SDN_TO_OVN | KURYR_TO_OVN => OVN.to_owned(),
        OVN_TO_SDN => "sdn".to_owned(),
        _ => match workflow.starts_with("hosted-").then(|| hosted_cluster(input)) {
            Some(Some(hosted)) => format!("{workflow} {hosted}"),
            Some(None) | None => workflow.to_owned(),
        },
    }
}

/// Whether a stop is a pause that holds each run with this goal. No start overrules it.
pub(crate) fn pauses_goal(stop: &Stop, goal: &str) -> bool {
    stop.kind == StopKind::Pause && stop.goal.as_deref() == Some(goal)
}

/// The goal that a rollback undoes.
pub(super) fn undone_by(workflow: &str) -> Option<&'static str> {
    (workflow == OVN_TO_SDN).then_some(OVN)
}
