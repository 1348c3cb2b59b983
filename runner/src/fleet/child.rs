//! How a fleet's children are recognized.

use windlass_engine::{OpenRun, RunId};

const REQUESTER_PREFIX: &str = "fleet ";

/// The UUID version of a derived id. Runs that people start have version 7.
const DERIVED_VERSION: u8 = 8;

/// The fleet of a run, from the requester of its start.
pub fn fleet_of(started_by: &str) -> Option<RunId> {
    started_by.strip_prefix(REQUESTER_PREFIX)?.parse().ok()
}

pub(super) fn requester(fleet: RunId) -> String {
    format!("{REQUESTER_PREFIX}{fleet}")
}

/// Whether it is a child that has only its start and its approvals. No worker may drive it yet:
/// after a crash, its fleet can make the missing plan only from an unchanged cluster.
pub(crate) fn awaits_plan(run: &OpenRun) -> bool {
    let is_child = run.run.as_bytes()[6] >> 4 == DERIVED_VERSION;
    is_child && run.next_seq == 2 + run.approved.len() as u64
}
