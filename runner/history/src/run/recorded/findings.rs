//! What activities have found, and report only as text.

use windlass_activities::condition::recorded::{Symptom, UPDATE};
use windlass_activities::ovn_central::check::REMOVED_FIRST;
use windlass_workflows::recorded::TWO_MEMBERS_LEFT;

/// Whether a finding dates from the start of the hop, whatever it says that the hop waits on.
pub(crate) fn is_about_whole_hop(finding: &str) -> bool {
    let what = finding.strip_prefix(UPDATE).and_then(|rest| rest.strip_prefix(' '));
    what.is_some_and(|what| Symptom::InProgress.is_in(what))
}

/// Whether a warning or a gate says that a replacement leaves ovn-central a member short meanwhile.
pub(crate) fn leaves_member_short(text: &str) -> bool {
    text.contains(REMOVED_FIRST) || text.contains(TWO_MEMBERS_LEFT)
}

/// Whether this is the text of the gate `prepare-nodes` from release 0.4 or earlier.
pub(crate) fn says_pool_by_pool(text: &str) -> bool {
    text.contains("reboots once, pool by pool")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn findings_are_read_as_released() {
        assert!(is_about_whole_hop("the update is under way: waiting on dns"));
        assert!(!is_about_whole_hop("the update is failing: etcd is unhealthy"));
        assert!(leaves_member_short("the old member is removed first, as the vendor documents"));
        assert!(leaves_member_short("under its old id. Only two members are left: while"));
        assert!(!leaves_member_short("the new member joins before the old one is removed"));
    }
}
