//! A child whose start is incomplete.

use windlass_engine::OpenRun;

/// The UUID version of a derived id. Runs that people start have version 7.
const DERIVED_VERSION: u8 = 8;

/// Whether it is a child that has only its start and its approvals. No worker may drive it yet:
/// after a crash, its fleet can make the missing plan only from an unchanged cluster.
pub(crate) fn awaits_plan(run: &OpenRun) -> bool {
    let is_child = run.run.as_bytes()[6] >> 4 == DERIVED_VERSION;
    is_child && run.next_seq == 2 + run.approved.len() as u64
}
