//! Finds activities and their results in a dry run.

use serde::Deserialize as _;
use serde_json::Value;
use windlass_activities::card::ClusterActivity;
use windlass_activities::hosted::PeerContext;
use windlass_activities::hosted::guest::InHosted;
use windlass_activities::openshift::admin_ack::{AcknowledgeGate, UNKNOWN_UNTIL_HOP};
use windlass_engine::dry_run::{ActivityRequest, DryRun, DryRunStep};
use windlass_engine::{ActivityError, Json};

pub(super) fn is<A: ClusterActivity>(asked: &ActivityRequest) -> bool {
    asked.activity == A::NAME.as_str()
}

/// Whether it stands for the acknowledgements of a later hop, whose keys are not known yet.
pub(super) fn is_unknown_until_hop(asked: &ActivityRequest) -> bool {
    let step = input::<AcknowledgeGate>(asked)
        .or_else(|| Some(input::<InHosted<AcknowledgeGate>>(asked)?.step));
    step.is_some_and(|step| step.gate.key == UNKNOWN_UNTIL_HOP)
}

/// Whether a step works on a second management cluster, which its requests don't show.
pub(super) fn names_peer(input: &Value) -> bool {
    input.as_object().is_some_and(|fields| {
        PeerContext::deserialize(input).is_ok() || fields.values().any(names_peer)
    })
}

/// `None` for another activity.
pub(super) fn input<A: ClusterActivity>(asked: &ActivityRequest) -> Option<A> {
    if is::<A>(asked) { asked.input.to().ok() } else { None }
}

/// An activity's predicted results, in order.
pub(super) fn results<A: ClusterActivity>(dry_run: &DryRun) -> impl Iterator<Item = A::Output> {
    let of_kind = predicted(dry_run).filter(|(asked, _)| is::<A>(asked));
    of_kind.filter_map(|(_, result)| result.as_ref().ok()?.to().ok())
}

/// Every activity and its predicted result, in order.
pub(super) fn predicted(
    dry_run: &DryRun,
) -> impl Iterator<Item = (&ActivityRequest, &Result<Json, ActivityError>)> {
    dry_run.deeds.iter().filter_map(|timed| {
        let DryRunStep::Activity { asked, result } = &timed.what else {
            return None;
        };
        Some((asked, result))
    })
}

pub(super) fn unreadable(error: &serde_json::Error) -> ActivityError {
    ActivityError::permanent(
        "unreadable",
        format!("an answer can't be read by this build: {error}"),
    )
}
