//! The texts about alerts that code reads back, because journals hold nothing else.
//!
//! If you reword one, its reader must still accept the released words, which the tests have.

use windlass_common::text::list;

const NEW_DURING: &str = "new during ";
const AFTER_STAGE: &str = ": ";
const BETWEEN_ALERTS: &str = "; ";
const RESOLVED: &str = ", resolved";

/// Follows each alert of a note that was firing when the stage ended.
pub const STILL_FIRING: &str = ", firing at its end";

const BEFORE_DETAILS: &str = " (";

/// Follows an alert's name: ` (critical, namespace openshift-etcd)`. In a subject, the severity is
/// the first detail.
pub(super) fn bracketed(details: &[String]) -> String {
    if details.is_empty() {
        return String::new();
    }
    format!("{BEFORE_DETAILS}{})", details.join(", "))
}

/// `subject` is like `etcdMembersDown (critical, namespace openshift-etcd)`.
pub fn is_critical_alert(subject: &str) -> bool {
    let details = subject.split_once(BEFORE_DETAILS).map_or("", |(_, details)| details);
    details.split([',', ')']).next() == Some("critical")
}

pub fn alert_name(subject: &str) -> &str {
    subject.split_once(BEFORE_DETAILS).map_or(subject, |(name, _)| name)
}

/// Lists at most `most` of the alerts that began during a stage; `None` if there are none. Without
/// a baseline, the alerts might be older.
pub(super) fn new_alerts_note<'a>(
    stage: &str,
    has_baseline: bool,
    firing: impl Iterator<Item = &'a String>,
    resolved: impl Iterator<Item = &'a String>,
    most: usize,
) -> Option<String> {
    let lines: Vec<String> = firing
        .map(|subject| format!("{subject}{STILL_FIRING}"))
        .chain(resolved.map(|subject| format!("{subject}{RESOLVED}")))
        .collect();
    let start = if has_baseline { NEW_DURING } else { "new or not, during " };
    let listed = list::entries(&lines, most).join(BETWEEN_ALERTS);
    (!lines.is_empty()).then(|| format!("{start}{stage}{AFTER_STAGE}{listed}"))
}

/// The stage and the list of a note whose alerts are known to be new.
pub fn after_new_during(note: &str) -> Option<&str> {
    note.strip_prefix(NEW_DURING)
}

/// The subjects of the alerts in a note that have resolved.
pub fn resolved_alerts(note: &str) -> impl Iterator<Item = &str> {
    let listed = note.split_once(AFTER_STAGE).map_or("", |(_, listed)| listed);
    listed.split(BETWEEN_ALERTS).filter_map(|entry| entry.strip_suffix(RESOLVED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects_are_written_and_read_as_released() {
        let details = ["critical", "node a"].map(str::to_owned);
        assert_eq!(bracketed(&details), " (critical, node a)");
        for (subject, is_critical) in [
            ("A (critical, node a)", true),
            ("A (critical)", true),
            ("A (warning, name critical)", false),
            ("A", false),
        ] {
            assert_eq!(is_critical_alert(subject), is_critical, "{subject}");
            assert_eq!(alert_name(subject), "A");
        }
    }

    #[test]
    fn notes_are_written_and_read_as_released() {
        let released = "new during hop-1: A, firing at its end; B (warning), resolved";
        let [firing, resolved] = [["A".to_owned()], ["B (warning)".to_owned()]];
        let note = new_alerts_note("hop-1", true, firing.iter(), resolved.iter(), 9);
        assert_eq!(note.as_deref(), Some(released));
        let listed = "hop-1: A, firing at its end; B (warning), resolved";
        assert_eq!(after_new_during(released), Some(listed));
        assert!(resolved_alerts(released).eq(["B (warning)"]));
    }
}
