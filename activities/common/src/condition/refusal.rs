//! Why the cluster rejected a release, and whether that is transient.
//!
//! Source: `syncPayload` and the preconditions of the cluster-version operator. It retries every
//! two to four minutes, so a transient cause needs no new request.

use windlass_cluster::views::{Condition, excerpt};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReleaseRejection {
    pub outlook: RejectionOutlook,
    pub cause: String,
}

/// Whether a rejection is transient.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RejectionOutlook {
    /// The cluster is working on it.
    Passes,
    /// The cluster's next attempt may succeed.
    Retried,
    /// Needs manual intervention.
    Final,
}

/// The condition is the same for both causes.
const UNVERIFIED: &str = "either the release has no signature, or the signature store does not \
     answer; `oc -n openshift-cluster-version get events` tells which";

/// Interprets the `ReleaseAccepted` condition of a rejected release.
pub fn refusal(accepted: &Condition) -> ReleaseRejection {
    let whole = |outlook| ReleaseRejection { outlook, cause: accepted.explanation().to_owned() };
    match accepted.reason.as_str() {
        "PreconditionChecks" => worst(&preconditions(accepted.whole_message()))
            .unwrap_or_else(|| whole(RejectionOutlook::Retried)),
        // The release is broken, or does not have the requested version.
        "LoadPayload" | "VerifyPayloadVersion" => whole(RejectionOutlook::Final),
        "RetrievePayload" if accepted.whole_message().contains("cannot be verified") => {
            ReleaseRejection {
                outlook: RejectionOutlook::Retried,
                cause: format!("{} ({UNVERIFIED})", accepted.message),
            }
        }
        // An unreachable registry, and any reason that later releases add.
        _ => whole(RejectionOutlook::Retried),
    }
}

/// A precondition that is not met.
struct UnmetPrecondition<'a> {
    name: &'a str,
    reason: &'a str,
    message: &'a str,
}

/// Parses one or more of `Precondition "NAME" failed because of "REASON": MESSAGE`.
fn preconditions(message: &str) -> Vec<UnmetPrecondition<'_>> {
    let parts = message.split("Precondition \"").skip(1);
    let unmet = parts.filter_map(|part| {
        let (name, rest) = part.split_once("\" failed because of \"")?;
        let (reason, message) = rest.split_once("\": ")?;
        Some(UnmetPrecondition {
            name,
            reason,
            message: message.trim_end_matches(['\n', '*', ' ']),
        })
    });
    unmet.collect()
}

fn worst(unmet: &[UnmetPrecondition<'_>]) -> Option<ReleaseRejection> {
    unmet.iter().filter_map(judged).max_by_key(|refusal| refusal.outlook)
}

/// Classifies a precondition; `None` for warnings, which appear in the same list.
fn judged(unmet: &UnmetPrecondition<'_>) -> Option<ReleaseRejection> {
    let UnmetPrecondition { name, reason, message } = unmet;
    let message = excerpt(message);
    let plain = format!("{reason}: {message}");
    let (outlook, cause) = match (*name, *reason) {
        ("ClusterVersionRecommendedUpdate", _) => return None,
        ("EtcdRecentBackup", "UpgradeBackupFailed") => {
            (RejectionOutlook::Retried, format!("the etcd backup failed: {message}"))
        }
        ("EtcdRecentBackup", _) => (
            RejectionOutlook::Passes,
            format!("the cluster is taking an etcd backup first: {message}"),
        ),
        ("ClusterVersionUpgradeable", "UpdateInProgress") => (RejectionOutlook::Passes, plain),
        (_, "UnknownError") => (RejectionOutlook::Retried, plain),
        ("ClusterVersionUpgradeable" | "ClusterVersionRollback" | "ClusterVersionGiantHop", _) => {
            (RejectionOutlook::Final, plain)
        }
        _ => (RejectionOutlook::Retried, plain),
    };
    Some(ReleaseRejection { outlook, cause })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(reason: &str, message: &str, outlook: RejectionOutlook, cause: &str) {
        let accepted = Condition {
            reason: reason.to_owned(),
            message: message.to_owned(),
            ..Condition::default()
        };
        assert_eq!(refusal(&accepted), ReleaseRejection { outlook, cause: cause.to_owned() });
    }

    fn unmet(name: &str, reason: &str, message: &str) -> String {
        format!("Precondition \"{name}\" failed because of \"{reason}\": {message}")
    }

    fn preconditions_failed(unmet: &str) -> String {
        format!(
            "Preconditions failed for payload loaded version=\"4.13.9\" image=\"r@sha256:1\": \
                 {unmet}"
        )
    }

    /// upstream: precondition-etcd-backup
    #[test]
    fn reason_determines_whether_a_rejection_is_transient() {
        let backup = unmet(
            "EtcdRecentBackup",
            "UpgradeBackupInProgress",
            "RecentBackup: Backup pod phase: \"Running\"",
        );
        let risky = unmet(
            "ClusterVersionRecommendedUpdate",
            "SlowBoot",
            "Update from 4.12.40 to 4.13.9 is not recommended:\n\nslow",
        );
        let objection = unmet(
            "ClusterVersionUpgradeable",
            "AdminAckRequired",
            "read https://example.com first",
        );
        let running = "the cluster is taking an etcd backup first: RecentBackup: Backup pod phase: \
             \"Running\"";
        check(
            "PreconditionChecks",
            &preconditions_failed(&backup),
            RejectionOutlook::Passes,
            running,
        );
        let several = |all: &[&str]| {
            preconditions_failed(&format!(
                "Multiple precondition checks failed:\n* {}",
                all.join("\n* ")
            ))
        };
        check(
            "PreconditionChecks",
            &several(&[&backup, &risky]),
            RejectionOutlook::Passes,
            running,
        );
        let acknowledge = "AdminAckRequired: read https://example.com first";
        check(
            "PreconditionChecks",
            &several(&[&objection, &backup]),
            RejectionOutlook::Final,
            acknowledge,
        );
        let failed = unmet("EtcdRecentBackup", "UpgradeBackupFailed", "RecentBackup: pod failed");
        check(
            "PreconditionChecks",
            &preconditions_failed(&failed),
            RejectionOutlook::Retried,
            "the etcd backup failed: RecentBackup: pod failed",
        );
        let in_progress = unmet("ClusterVersionUpgradeable", "UpdateInProgress", "see Progressing");
        check(
            "PreconditionChecks",
            &preconditions_failed(&in_progress),
            RejectionOutlook::Passes,
            "UpdateInProgress: see Progressing",
        );
    }

    #[test]
    fn other_rejections_are_retried_unless_the_release_is_wrong() {
        check("PreconditionChecks", "something new", RejectionOutlook::Retried, "something new");
        let away = "Retrieving payload failed version=\"4.13.9\" image=\"r@sha256:1\" \
             failure=Unable to download and prepare the update: context deadline exceeded";
        check("RetrievePayload", away, RejectionOutlook::Retried, away);
        let unsigned = "Retrieving payload failed version=\"4.13.9\" image=\"r@sha256:1\" \
             failure=The update cannot be verified: unable to verify sha256:1 against keyrings: \
             verifier-public-key-redhat";
        check(
            "RetrievePayload",
            unsigned,
            RejectionOutlook::Retried,
            &format!("{unsigned} ({UNVERIFIED})"),
        );
        check(
            "VerifyPayloadVersion",
            "release image version 4.13.8 does not match",
            RejectionOutlook::Final,
            "release image version 4.13.8 does not match",
        );
    }
}
