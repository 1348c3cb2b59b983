//! Fits the rest of an update to the release at which people have left the cluster. The update graph
//! may have no way from there to the releases that the run had planned.

use std::time::Duration;

use windlass_activities::release::Minor;
use windlass_activities::update::target::Wanted;
use windlass_workflows::update::{ClusterUpdate, EusUpdate};

use crate::connect::look::within;
use crate::failure::{Failure, FailureClass};
use crate::plan::{Planner, Survey, WorkflowInput};

/// A view waits so long for the update service, which the limits of a look do not cover.
const SERVICE_LIMIT: Duration = Duration::from_secs(5);

/// The input itself, or else one that names fewer releases. If the cluster refuses all, it fails with
/// the cause for the input itself.
pub(super) async fn reachable(
    planner: &Planner,
    input: &WorkflowInput,
) -> Result<WorkflowInput, Failure> {
    let Planner { cluster, clock, .. } = planner;
    let survey = Survey { cluster, clock };
    let mut refusal = None;
    for candidate in candidates(input) {
        let resolved = if let WorkflowInput::Eus(update) = &candidate {
            let read = Box::pin(survey.read(update.resolve_path()));
            within(SERVICE_LIMIT, read).await.map(drop)
        } else if let WorkflowInput::Cluster(update) = &candidate {
            let read = Box::pin(survey.read(update.resolve_target()));
            within(SERVICE_LIMIT, read).await.map(drop)
        } else {
            break;
        };
        match resolved {
            Ok(()) => return Ok(candidate),
            Err(failure) if failure.kind == FailureClass::Usage => {
                refusal.get_or_insert(failure);
            }
            // The plan asks again, and reports it.
            Err(failure) => {
                tracing::debug!(cause = failure.message, "the planned releases may be in reach");
                break;
            }
        }
    }
    refusal.map_or_else(|| Ok(input.clone()), Err)
}

/// The nearest to the run's own first. None leaves the minor release that it was to reach.
fn candidates(input: &WorkflowInput) -> Vec<WorkflowInput> {
    let mut all = vec![input.clone()];
    if let WorkflowInput::Eus(update) = input
        && update.images.is_empty()
    {
        let target = update.exact_target();
        for exact in [target, None] {
            all.push(WorkflowInput::Eus(EusUpdate {
                exact: exact.cloned().into_iter().collect(),
                ..update.clone()
            }));
        }
        // With all nodes at the release in between, one ordinary hop is left.
        let last_hop = update.planned.as_ref().and_then(|path| path.hops.last());
        let planned = last_hop.and_then(|hop| hop.release.as_ref());
        if let Some(target) = target.or(planned.map(|it| &it.version)) {
            all.push(WorkflowInput::Cluster(ClusterUpdate {
                channel: Some(update.channel.clone()),
                wanted: Wanted::Version(target.clone()),
                pause_days: update.pause_days,
                planned: None,
                settings: update.settings.clone(),
            }));
        }
    } else if let WorkflowInput::Cluster(update) = input
        && let (Some(planned), Wanted::Version(_)) = (&update.planned, &update.wanted)
        && Minor::of(&planned.from.version) == Minor::of(&planned.release.version)
    {
        all.push(WorkflowInput::Cluster(ClusterUpdate {
            wanted: Wanted::NewestPatch,
            ..update.clone()
        }));
    }
    all
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_engine::Json;

    use super::*;

    #[test]
    fn an_eus_update_gives_up_its_intermediate_release_before_its_target() {
        let exact = ["4.17.11", "4.18.5"];
        let input =
            json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 9, "exact": exact});
        let input = WorkflowInput::parse("eus-update", &Json::of(&input).unwrap()).unwrap();
        let mut found = Vec::new();
        for candidate in candidates(&input) {
            if let WorkflowInput::Eus(update) = &candidate {
                found.push(update.release_options().join(" "));
            } else if let WorkflowInput::Cluster(update) = &candidate {
                assert_eq!(update.wanted, "4.18.5".parse().unwrap());
                found.push(candidate.workflow().to_owned());
            }
        }
        let expected = ["--to 4.18.5 --via 4.17.11", "--to 4.18.5", "--to 4.18", "cluster-update"];
        assert_eq!(found, expected);
    }
}
