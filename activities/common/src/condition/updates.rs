//! Whether a channel's updates were retrieved and include a given release.

use windlass_cluster::views::{ClusterVersion, Conditions as _, PublishedRelease, Status};
use windlass_cluster::{Channel, Snapshot};

use super::recorded::UPDATE_LIST;
use super::{Concern, Reason, Verdict};
use crate::release::{Minor, Release};

/// The error code of a wait that finds another channel than its own.
pub const CHANNEL_CHANGED: &str = "channel-changed";

/// Update service reasons for which a retry will not help.
const FINAL: [&str; 7] = [
    "NoUpstream",
    "InvalidURI",
    "InvalidID",
    "NoArchitecture",
    "NoChannel",
    "InvalidCurrentVersion",
    "VersionNotFound",
];

/// Whether the offered updates belong to the channel and include `offers`, if given.
///
/// The list is briefly stale after a channel change. A conditional update counts if all its risks
/// are `accepted` by name.
pub fn updates_retrieved(
    snapshot: &Snapshot,
    channel: &Channel,
    offers: Option<&Release>,
    accepted: &[String],
) -> Verdict {
    let Some(version) = snapshot.version() else {
        return Verdict::not_yet(Reason::waiting("the cluster", "shows no ClusterVersion"));
    };
    if version.spec.channel != channel.as_str() {
        let message = format!(
            "the channel was changed to {:?}, this run needs {channel}; \
             set it with `oc adm upgrade channel {channel}`, then retry",
            version.spec.channel
        );
        return Verdict::Failed { code: CHANNEL_CHANGED, message };
    }
    if let Some(verdict) = not_retrieved(version) {
        return verdict;
    }
    if !version.has_retrieved_updates() {
        return Verdict::not_yet(Reason::waiting(UPDATE_LIST, "has not been retrieved yet"));
    }
    if let Some(release) = version.update_of_other_channel() {
        return Verdict::not_yet(Reason::waiting(
            UPDATE_LIST,
            format!("is still another channel's: it has {}", release.version),
        ));
    }
    let already = |wanted: &&Release| version.status.desired.image == wanted.image;
    match offers.filter(|wanted| !already(wanted)) {
        Some(wanted)
            if !version.acceptable(accepted).any(|release| release.image == wanted.image) =>
        {
            Verdict::not_yet(
                Reason::waiting(UPDATE_LIST, not_offered(version, wanted, accepted))
                    .graded(Concern::Slow),
            )
        }
        Some(wanted) => Verdict::Met { evidence: format!("{channel} offers {}", wanted.title()) },
        None => Verdict::Met {
            evidence: format!("{channel} offers {} updates", version.acceptable(accepted).count()),
        },
    }
}

/// Holds back a hop whose release is not chosen yet: after an update, the list is still the
/// previous release's for a while.
pub fn offers_minor(
    snapshot: &Snapshot,
    minor: Option<Minor>,
    accepted: &[String],
) -> Option<Verdict> {
    let version = snapshot.version()?;
    let minor = minor?;
    let of_minor = |release: &PublishedRelease| {
        release.version.parse().is_ok_and(|version| Minor::of(&version) == minor)
    };
    let reason = || {
        Reason::waiting(
            UPDATE_LIST,
            format!("has no release of {minor} yet, or only with unaccepted risks"),
        )
    };
    (!version.acceptable(accepted).any(of_minor))
        .then(|| Verdict::not_yet(reason().graded(Concern::Slow)))
}

/// Why a release is not offered: it is missing, or has an unaccepted risk.
fn not_offered(version: &ClusterVersion, wanted: &Release, accepted: &[String]) -> String {
    let conditional = version
        .status
        .conditional_updates
        .iter()
        .find(|update| update.release.image == wanted.image);
    if let Some(update) = conditional {
        let open = update.risks.iter().filter(|risk| !accepted.contains(&risk.name));
        let open = open.filter(|risk| update.recommended_despite(risk) != Status::True);
        let lines: Vec<String> =
            open.map(|risk| format!("{}: {}", risk.name, risk.message)).collect();
        let state = if update.recommended() == Status::False {
            "applies to this cluster"
        } else {
            "could not be evaluated"
        };
        return format!(
            "has {} with a risk that {state} and was not accepted ({})",
            wanted.title(),
            lines.join("; ")
        );
    }
    let offered: Vec<&str> =
        version.acceptable(accepted).map(|release| release.version.as_str()).collect();
    format!("does not have {} (offered: {})", wanted.title(), join(&offered))
}

fn not_retrieved(version: &ClusterVersion) -> Option<Verdict> {
    let retrieved = version.condition("RetrievedUpdates")?;
    if retrieved.status != Status::False {
        return None;
    }
    // For a moment, the reason may be that of the previous channel.
    if FINAL.contains(&retrieved.reason.as_str()) && version.is_observed() {
        let message = format!(
            "the updates of {} cannot be retrieved ({}): {}; choose another channel or wait until \
             the release is in it",
            version.spec.channel, retrieved.reason, retrieved.message
        );
        return Some(Verdict::Failed { code: "no-updates", message });
    }
    let what = format!("cannot be retrieved ({}): {}", retrieved.reason, retrieved.explanation());
    Some(Verdict::not_yet(
        Reason::waiting(UPDATE_LIST, what).since(retrieved.since()).graded(Concern::Slow),
    ))
}

fn join(offered: &[&str]) -> String {
    if offered.is_empty() { "none".to_owned() } else { offered.join(", ") }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{condition, healthy, version};

    use super::*;
    use crate::testing::{offer, release};

    /// upstream: `no-plain-updates-is-null`
    fn check(edit: &dyn Fn(&mut ClusterVersion), expect: &str) {
        let mut snapshot = healthy();
        version(&mut snapshot, |version| {
            version.spec.channel = "eus-4.18".to_owned();
            version.status.available_updates =
                Some(vec![offer("4.17.9", &["eus-4.18", "stable-4.17"])]);
            edit(version);
        });
        let verdict = updates_retrieved(
            &snapshot,
            &"eus-4.18".into(),
            Some(&release("4.17.9")),
            &["Known".to_owned()],
        );
        assert_eq!(verdict.to_string(), expect);
    }

    #[test]
    fn the_list_must_be_the_channels_and_have_the_release() {
        check(&|_| {}, "eus-4.18 offers 4.17.9");
        check(
            &|version| version.spec.channel = "fast-4.17".to_owned(),
            "the channel was changed to \"fast-4.17\", this run needs eus-4.18; \
             set it with `oc adm upgrade channel eus-4.18`, then retry",
        );
        check(&|version| version.metadata.generation = Some(100), "eus-4.18 offers 4.17.9");
        let retrieved = |status: Status| {
            move |version: &mut ClusterVersion| {
                version.status.available_updates = None;
                version.status.conditions.retain(|condition| condition.kind != "RetrievedUpdates");
                version.status.conditions.push(condition("RetrievedUpdates", status, ""));
            }
        };
        let none = "slow: the list of updates does not have 4.17.9 (offered: none)";
        check(&retrieved(Status::Unknown), "the list of updates has not been retrieved yet");
        check(&retrieved(Status::True), none);
        check(
            &|version| {
                version.status.available_updates = Some(vec![offer("4.16.30", &["stable-4.16"])]);
            },
            "the list of updates is still another channel's: it has 4.16.30",
        );
        check(&|version| version.status.available_updates = Some(Vec::new()), none);
        let risky = |risk: &'static str| {
            move |version: &mut ClusterVersion| {
                retrieved(Status::True)(version);
                version.status.conditional_updates =
                    vec![windlass_cluster::views::ConditionalUpdate {
                        release: offer("4.17.9", &["eus-4.18"]),
                        risks: vec![windlass_cluster::views::ConditionalRisk {
                            name: risk.to_owned(),
                            message: "It boots slowly.".to_owned(),
                            ..Default::default()
                        }],
                        conditions: vec![condition("Recommended", Status::False, "")],
                    }];
            }
        };
        check(&risky("Known"), "eus-4.18 offers 4.17.9");
        check(
            &risky("SlowBoot"),
            "slow: the list of updates has 4.17.9 with a risk that applies to this cluster and \
             was not accepted (SlowBoot: It boots slowly.)",
        );
    }

    #[test]
    fn failed_retrieval_is_reported_with_its_reason() {
        let unretrieved = |reason: &'static str| {
            move |version: &mut ClusterVersion| {
                let mut status = condition("RetrievedUpdates", Status::False, "not in the graph");
                status.reason = reason.to_owned();
                version.status.conditions.retain(|condition| condition.kind != "RetrievedUpdates");
                version.status.conditions.push(status);
            }
        };
        check(
            &unretrieved("RemoteFailed"),
            "slow: the list of updates cannot be retrieved (RemoteFailed): not in the graph \
             (since 2026-03-01 10:00:00Z)",
        );
        check(
            &unretrieved("VersionNotFound"),
            "the updates of eus-4.18 cannot be retrieved (VersionNotFound): not in the graph; \
             choose another channel or wait until the release is in it",
        );
    }
}
