//! Asks who else owns what a plan writes. No workflow opts in: the writes are those of its steps.

use std::collections::BTreeMap;

use serde_json::Value;
use windlass_activities::card::Card;
use windlass_activities::preflight::{Check, reconcilers};
use windlass_cluster::Cluster;
use windlass_engine::ActivityError;
use windlass_engine::dry_run::DryRun;

use super::predicted::{names_peer, predicted, unreadable};

/// The check `reconcilers` for the steps of a dry run. `None` if they write to no existing object.
///
/// # Errors
/// If a read fails that may succeed later.
pub async fn check_owners(
    cluster: &Cluster,
    dry_run: &DryRun,
    cards: &BTreeMap<&'static str, Card>,
) -> Result<Option<Check>, ActivityError> {
    let mut writes = Vec::new();
    for (step, _) in predicted(dry_run) {
        let is_elsewhere = step.input.to::<Value>().is_ok_and(|input| names_peer(&input));
        if let (Some(card), false) = (cards.get(step.activity.as_str()), is_elsewhere) {
            let of_step = card.lasting_writes(&step.input);
            writes.extend(of_step.map_err(|error| unreadable(&error))?);
        }
    }
    reconcilers::check(cluster, &writes).await
}
