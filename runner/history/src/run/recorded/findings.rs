//! What activities have found, and report only as text.

use windlass_activities::condition::recorded::UPDATE;

/// `subject` is like `etcdMembersDown (critical, namespace openshift-etcd)`.
pub(crate) fn is_critical_alert(subject: &str) -> bool {
    let details = subject.split_once(" (").map_or("", |(_, details)| details);
    details.starts_with("critical,") || details.starts_with("critical)")
}

pub(crate) fn alert_name(subject: &str) -> &str {
    subject.split_once(" (").map_or(subject, |(name, _)| name)
}

/// The subjects in `new during hop-1: A (warning), resolved; B, firing at its end`.
pub(crate) fn resolved_alerts(note: &str) -> impl Iterator<Item = &str> {
    let listed = note.split_once(": ").map_or("", |(_, listed)| listed);
    listed.split("; ").filter_map(|entry| entry.strip_suffix(", resolved"))
}

/// Whether a finding dates from the start of the hop, whatever it says that the hop waits on.
pub(crate) fn is_about_whole_hop(finding: &str) -> bool {
    let what = finding.strip_prefix(UPDATE);
    what.is_some_and(|what| what.starts_with(" is under way"))
}

/// Whether a warning or a gate says that a replacement leaves ovn-central a member short meanwhile.
pub(crate) fn leaves_member_short(text: &str) -> bool {
    text.contains("the old member is removed first") || text.contains("Only two members are left")
}

/// Whether this is the text of the gate `prepare-nodes` from release 0.4 or earlier.
pub(crate) fn says_pool_by_pool(text: &str) -> bool {
    text.contains("reboots once, pool by pool")
}
