//! For steps that find that others have done their work, or have gone past it.

use std::fmt::Display;

use semver::Version;
use serde_json::Value;
use windlass_cluster::views::ClusterVersion;
use windlass_engine::ActivityError;

use crate::release::Release;

/// The error code of a step that must not be made any more.
pub const OVERTAKEN: &str = "overtaken";

/// Each of these says that the cluster no longer has an identity from the step's input. A value
/// that a person can put back, such as a number of replicas, does not belong here.
const FINAL: [&str; 6] =
    [OVERTAKEN, "members-changed", "other-cluster", "rebooted", "replaced", "restarted-by-other"];

/// Ends the text result of a step that had nothing to write.
const ALREADY: &str = ", as it was before this attempt";

pub fn overtaken(message: impl Into<String>) -> ActivityError {
    ActivityError::permanent(OVERTAKEN, message)
}

/// Whether only a new run can go on, so that no gate may offer a retry.
pub fn is_final(error: &ActivityError) -> bool {
    FINAL.contains(&error.code.as_str())
}

/// The text result of a step that found its goal met.
pub fn already(evidence: impl Display) -> String {
    format!("{evidence}{ALREADY}")
}

/// Whether a result says so: by [`already`], or by a field of that name.
pub fn wrote_nothing(output: &Value) -> bool {
    let text = output.get("evidence").unwrap_or(output).as_str();
    output["already"] == true || text.is_some_and(|it| it.ends_with(ALREADY))
}

/// Why `release` would be a downgrade of a control plane, also of one that is still updating.
pub fn control_plane_beyond(version: &ClusterVersion, release: &Release) -> Option<String> {
    let mut release = release.clone();
    if !release.is_named() {
        let mut history = version.status.history.iter();
        let entry = history.find(|entry| entry.image == release.image)?;
        release.version = entry.version.parse().ok()?;
    }
    let subject = "the control plane";
    beyond(subject, &version.status.desired.version, &release)
        .or_else(|| beyond(subject, &version.completed()?.version, &release))
}

/// Why `release` would be a downgrade of a `subject` that has the version `present`.
pub fn beyond(subject: &str, present: &str, release: &Release) -> Option<String> {
    let present: Version = present.parse().ok()?;
    if !release.is_named() || present <= release.version {
        return None;
    }
    Some(format!(
        "someone else has taken {subject} to {present}, so {} would be a downgrade; plan what is \
         left with `windlass start`",
        release.version
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::{release, view};

    /// upstream: previous-patch-is-allowed
    #[test]
    fn a_release_below_the_accepted_or_the_completed_one_is_a_downgrade() {
        let cases = [
            ("4.16.20", "4.16.20", release("4.16.23"), false),
            ("4.16.20", "4.16.23", release("4.16.23"), false),
            ("4.16.20", "4.16.25", release("4.16.23"), true),
            ("4.16.25", "", release("4.16.23"), true),
            ("4.16.9", "4.16.9", release("4.16.10"), false),
            ("4.17.0-rc.1", "4.17.0-rc.1", release("4.17.0"), false),
            ("4.16.23", "4.16.25", Release::unnamed("completed"), true),
            ("4.16.23", "4.16.23", Release::unnamed("completed"), false),
            ("4.16.23", "4.16.25", Release::unnamed("unknown"), false),
        ];
        for (completed, accepted, wanted, expected) in cases {
            let entry = json!({"state": "Completed", "version": completed, "image": "completed"});
            let status = json!({"desired": {"version": accepted}, "history": [entry]});
            let found = control_plane_beyond(&view(json!({"status": status})), &wanted);
            assert_eq!(found.is_some(), expected, "{status} {wanted:?}");
        }
    }

    #[test]
    fn a_value_that_a_person_can_put_back_keeps_its_retry() {
        for (code, expected) in [
            (OVERTAKEN, true),
            ("replaced", true),
            ("changed-by-other", false),
            ("network-changed", false),
        ] {
            assert_eq!(is_final(&ActivityError::permanent(code, "")), expected, "{code}");
        }
    }

    #[test]
    fn a_result_shows_whether_its_step_wrote() {
        for (output, expected) in [
            (json!({"already": true}), true),
            (json!(already("it has 0 replicas")), true),
            (json!({"evidence": already("it is no member")}), true),
            (json!({"already": false}), false),
            (json!({"already": ["worker-0"]}), false),
            (json!("it has 0 replicas"), false),
        ] {
            assert_eq!(wrote_nothing(&output), expected, "{output}");
        }
    }
}
