//! Preconditions for applying a loaded release, as enforced by the running release.

use semver::Version;
use serde_json::Value;
use windlass_sim_common::world::graph::{ordinal, parse};
use windlass_sim_common::world::json::{condition, condition_is, text};

/// The first minor release that rejects downgrades.
const ROLLBACK_SINCE: u64 = 14;
/// The first minor release that forbids skipping a minor release.
const GIANT_HOP_SINCE: u64 = 19;
/// The last minor release that requires an etcd backup before a minor update.
const BACKUP_UNTIL: u64 = 14;
/// The last minor release that treats the newest completed version as current, even mid-update.
const FROM_COMPLETED_UNTIL: u64 = 16;
/// The first minor release in which an override is only a risk for a patch update.
const PATCH_DESPITE_OVERRIDES_SINCE: u64 = 22;
/// The first minor release that flags a patch update during a minor update as a risk.
const RETARGET_IS_RISK_SINCE: u64 = 19;

/// The newest version that was completed, or the oldest one that was tried.
pub(super) fn current_version(version: &Value) -> Version {
    let history = version["status"]["history"].as_array().map_or_default(Vec::as_slice);
    let completed = history.iter().find(|h| h["state"] == "Completed").or(history.last());
    parse(completed.map_or("", |h| text(h, "/version")))
}

/// A precondition that a release does not meet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PreconditionFailure {
    precondition: &'static str,
    reason: String,
    message: String,
    /// Whether it blocks the release; otherwise it is an accepted risk.
    pub(super) blocks: bool,
}

impl PreconditionFailure {
    fn blocking(precondition: &'static str, reason: &str, message: String) -> Self {
        Self { precondition, reason: reason.into(), message, blocks: true }
    }

    fn warning(precondition: &'static str, reason: &str, message: String) -> Self {
        Self { blocks: false, ..Self::blocking(precondition, reason, message) }
    }

    fn sentence(&self) -> String {
        format!(
            "Precondition \"{}\" failed because of \"{}\": {}",
            self.precondition, self.reason, self.message
        )
    }
}

/// Joins them into one message.
pub(super) fn summary(unmet: &[PreconditionFailure]) -> String {
    if let [one] = unmet {
        return one.sentence();
    }
    let all: Vec<String> = unmet.iter().map(PreconditionFailure::sentence).collect();
    format!("Multiple precondition checks failed:\n* {}", all.join("\n* "))
}

/// The preconditions that `target` fails, given the ClusterVersion and the etcd ClusterOperator.
pub(super) fn check(
    version: &Value,
    target: &str,
    etcd: Option<&Value>,
) -> Vec<PreconditionFailure> {
    let now = parse(text(version, "/status/desired/version"));
    let to = parse(target);
    let running = ordinal(&now);
    let checks = [
        (running >= ROLLBACK_SINCE).then(|| rollback(version, &now, &to)).flatten(),
        (running >= GIANT_HOP_SINCE).then(|| giant_hop(&now, &to)).flatten(),
        upgradeable(version, &now, &to),
        (running <= BACKUP_UNTIL && ordinal(&to) > ordinal(&current_version(version)))
            .then(|| recent_backup(etcd))
            .flatten(),
        recommended(version, target),
    ];
    checks.into_iter().flatten().collect()
}

/// Rollback is allowed only to the previous version, within the same minor release.
fn rollback(version: &Value, now: &Version, to: &Version) -> Option<PreconditionFailure> {
    if to >= now {
        return None;
    }
    let history = version["status"]["history"].as_array().into_iter().flatten();
    let previous = history
        .map(|entry| (parse(text(entry, "/version")), text(entry, "/image")))
        .find(|(v, _)| v != now);
    let why = match previous {
        None => ", and the cluster has no previous Semantic Version".to_owned(),
        Some((previous, image)) if previous != *to => {
            format!(
                ", and the only supported rollback is to the cluster's previous version \
                 {previous} ({image})"
            )
        }
        Some((previous, _)) if (previous.major, previous.minor) == (now.major, now.minor) => {
            return None;
        }
        Some(_) => {
            " and matches the cluster's previous version, but rollbacks that change major or \
             minor versions are not recommended"
                .to_owned()
        }
    };
    let message = format!("{to} is less than the current target {now}{why}");
    Some(PreconditionFailure::blocking("ClusterVersionRollback", "LowDesiredVersion", message))
}

fn giant_hop(now: &Version, to: &Version) -> Option<PreconditionFailure> {
    let unmet = |reason, message| {
        Some(PreconditionFailure::blocking("ClusterVersionGiantHop", reason, message))
    };
    if to.major > now.major {
        // Every 4.x release may update to 5.0.
        let (but_5_0, allowed) = if now.major == 4 && to.major == 5 {
            (" or to 5.0", to.minor == 0)
        } else {
            ("", false)
        };
        let message = format!(
            "{to} has a larger major version than the current target {now} ({} > {}), and only \
             updates within the current major version{but_5_0} are supported.",
            to.major, now.major
        );
        return if allowed { None } else { unmet("MajorVersionUpdate", message) };
    }
    if to.minor <= now.minor + 1 {
        return None;
    }
    let message = format!(
        "{to} is more than one minor version beyond the current target {now} ({}.{} > {}.({}+1)), \
         and only updates within the current minor version or to the next minor version are \
         supported.",
        to.major, to.minor, now.major, now.minor
    );
    unmet("MultipleMinorVersionsUpdate", message)
}

/// `Upgradeable` is about other minor releases; within this one only overrides count.
fn upgradeable(version: &Value, now: &Version, to: &Version) -> Option<PreconditionFailure> {
    const NAME: &str = "ClusterVersionUpgradeable";
    let objection = condition(version, "Upgradeable").filter(|c| c["status"] == "False")?;
    let running = ordinal(now);
    let completed = current_version(version);
    let from = if running <= FROM_COMPLETED_UNTIL { &completed } else { now };
    if to > from && (to.major, to.minor) != (from.major, from.minor) {
        return Some(PreconditionFailure::blocking(
            NAME,
            text(objection, "/reason"),
            text(objection, "/message").to_owned(),
        ));
    }
    if is_overridden(version) {
        const REASON: &str = "ClusterVersionOverridesSet";
        let what = "Disabling ownership via cluster version overrides prevents upgrades. Please \
             remove overrides before continuing.";
        return Some(if running >= PATCH_DESPITE_OVERRIDES_SINCE {
            let message = format!(
                "Retarget from {now} to {to} is not blocked by {REASON}. But the cluster-version \
                 operator is not managing these resources; they are currently the responsibility \
                 of the agent that set the overrides: {what}"
            );
            PreconditionFailure::warning(NAME, REASON, message)
        } else {
            PreconditionFailure::blocking(NAME, REASON, what.to_owned())
        });
    }
    let midway = ordinal(&completed) < running && condition_is(version, "Progressing", "True");
    (running >= RETARGET_IS_RISK_SINCE && to > now && midway).then(|| {
        let message = format!(
            "Retarget to {to} while a minor level update from {completed} to {now} is in progress"
        );
        PreconditionFailure::warning(NAME, "MinorVersionClusterUpdateInProgress", message)
    })
}

/// This failure prompts the etcd operator to take a backup and report it in its condition.
fn recent_backup(etcd: Option<&Value>) -> Option<PreconditionFailure> {
    let unmet = |reason: &str, detail: &str| {
        Some(PreconditionFailure::blocking(
            "EtcdRecentBackup",
            reason,
            format!("RecentBackup: {detail}"),
        ))
    };
    let Some(etcd) = etcd else {
        return unmet(
            "UnableToGetEtcdOperator",
            "Unable to get etcd operator, err=clusteroperator \"etcd\" not found.",
        );
    };
    match condition(etcd, "RecentBackup") {
        None => unmet("EtcdRecentBackupNotSet", "etcd backup condition is not set."),
        Some(backup) if backup["status"] == "True" => None,
        Some(backup) => unmet(text(backup, "/reason"), text(backup, "/message")),
    }
}

/// A release that is not recommended is still applied; the history records the reason.
fn recommended(version: &Value, target: &str) -> Option<PreconditionFailure> {
    let warn = |reason: &str, message: String| {
        Some(PreconditionFailure::warning("ClusterVersionRecommendedUpdate", reason, message))
    };
    let status = &version["status"];
    let from = text(version, "/status/desired/version");
    if status["availableUpdates"].as_array().into_iter().flatten().any(|u| u["version"] == target) {
        return None;
    }
    let conditional = status["conditionalUpdates"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|u| u["release"]["version"] == target);
    if let Some(verdict) = conditional.and_then(|u| u["conditions"].get(0)) {
        let outcome = text(verdict, "/status");
        let reason = text(verdict, "/reason");
        let message = text(verdict, "/message");
        return match outcome {
            "True" => None,
            "False" => warn(
                reason,
                format!("Update from {from} to {target} is not recommended:\n\n{message}"),
            ),
            _ => warn(
                reason,
                format!(
                    "Update from {from} to {target} is Recommended={outcome}: {reason}: {message}"
                ),
            ),
        };
    }
    let unknown =
        format!("so the recommended status of updating from {from} to {target} is unknown.");
    if text(version, "/spec/channel").is_empty() {
        return warn("NoChannel", format!("Configured channel is unset, {unknown}"));
    }
    let message = match condition(version, "RetrievedUpdates") {
        None => format!("No RetrievedUpdates, {unknown}"),
        Some(c) if c["status"] == "True" => format!(
            "RetrievedUpdates=True ({}), so the update from {from} to {target} is probably \
             neither recommended nor supported.",
            text(c, "/reason")
        ),
        Some(c) => {
            format!("RetrievedUpdates={} ({}), {unknown}", text(c, "/status"), text(c, "/reason"))
        }
    };
    warn("UnknownUpdate", message)
}

/// Whether an override makes any object unmanaged.
pub(super) fn is_overridden(version: &Value) -> bool {
    version["spec"]["overrides"]
        .as_array()
        .is_some_and(|all| all.iter().any(|o| o["unmanaged"] == true))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn version(from: &str, before: &str) -> Value {
        json!({
            "spec": { "channel": "stable" },
            "status": {
                "desired": { "version": from },
                "conditions": [],
                "availableUpdates": [],
                "history": [
                    { "version": from, "state": "Completed" },
                    { "version": before, "state": "Completed" },
                ],
            },
        })
    }

    fn blocking(version: &Value, to: &str) -> Vec<&'static str> {
        check(version, to, None).iter().filter(|u| u.blocks).map(|u| u.precondition).collect()
    }

    #[test]
    fn preconditions_depend_on_the_running_release() {
        for (from, to, expected) in [
            ("4.16.21", "4.17.11", &[][..]),
            ("4.16.21", "4.16.25", &[]),
            // Before 4.19, only `Upgradeable` could block skipping a minor release.
            ("4.16.21", "4.18.5", &[]),
            ("4.19.21", "4.21.5", &["ClusterVersionGiantHop"]),
            ("4.16.21", "4.16.15", &["ClusterVersionRollback"]),
            ("4.13.21", "4.13.15", &[]),
            ("4.16.21", "4.16.18", &[]),
            ("4.14.21", "4.15.5", &["EtcdRecentBackup"]),
            ("4.14.21", "4.14.25", &[]),
            ("4.22.9", "5.0.3", &[]),
            ("4.22.9", "5.1.3", &["ClusterVersionGiantHop"]),
            ("5.0.3", "5.1.3", &[]),
        ] {
            let before = format!("{}18", &from[..5]);
            assert_eq!(blocking(&version(from, &before), to), expected, "{from} to {to}");
        }
    }

    #[test]
    fn upgradeable_blocks_minor_updates_and_overrides_block_all() {
        for (from, to, overridden, expected) in [
            ("4.16.21", "4.17.11", false, true),
            ("4.16.21", "4.16.25", false, false),
            ("4.16.21", "4.16.25", true, true),
            ("4.21.1", "4.21.2", true, true),
            ("4.22.1", "4.22.2", true, false),
            ("4.22.1", "5.0.2", false, true),
        ] {
            let mut version = version(from, "4.15.1");
            version["status"]["conditions"] =
                json!([{ "type": "Upgradeable", "status": "False", "reason": "DegradedPool" }]);
            version["spec"]["overrides"] = json!([{ "unmanaged": overridden }]);
            assert_eq!(
                !blocking(&version, to).is_empty(),
                expected,
                "{from} to {to}, {overridden}"
            );
        }
    }

    #[test]
    fn unrecommended_update_is_a_risk_but_does_not_block() {
        let mut version = version("4.16.21", "4.16.18");
        let outcome = |version: &Value, to| summary(&check(version, to, None));
        assert!(outcome(&version, "4.17.9").contains("\"UnknownUpdate\""));
        let recommended = json!([{
            "type": "Recommended",
            "status": "False",
            "reason": "SlowBoot",
            "message": "It boots slowly.",
        }]);
        version["status"]["conditionalUpdates"] =
            json!([{ "release": { "version": "4.17.9" }, "conditions": recommended }]);
        assert!(
            outcome(&version, "4.17.9").ends_with("is not recommended:\n\nIt boots slowly."),
            "{}",
            outcome(&version, "4.17.9")
        );
        version["status"]["availableUpdates"] = json!([{ "version": "4.17.9" }]);
        assert!(check(&version, "4.17.9", None).is_empty());
    }
}
