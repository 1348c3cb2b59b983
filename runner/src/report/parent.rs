//! A child names its fleet as the requester of its start.

use windlass_engine::RunId;

const PREFIX: &str = "fleet ";

/// The fleet of a run, from the requester of its start.
pub fn fleet_of(started_by: &str) -> Option<RunId> {
    started_by.strip_prefix(PREFIX)?.parse().ok()
}

pub(crate) fn requester(fleet: RunId) -> String {
    format!("{PREFIX}{fleet}")
}
