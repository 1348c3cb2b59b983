//! Finds activities and their results in a dry run.

use windlass_engine::dry_run::{ActivityRequest, DryRun, DryRunStep};
use windlass_engine::{Activity, ActivityError, Json};

pub(super) fn is<A: Activity>(asked: &ActivityRequest) -> bool {
    asked.activity == A::NAME.as_str()
}

/// An activity's predicted results, in order.
pub(super) fn results<A: Activity>(dry_run: &DryRun) -> impl Iterator<Item = A::Output> {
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
