//! Rechecks an update's risks just before requesting it: a plan may be weeks old.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::{ClusterVersion, Conditions as _, Status};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{Permission, READ_VERSION};
use windlass_common::release::Release;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};

use super::Risk;
use super::offers::of_cluster;

/// Checks that a release is still offered, with only accepted risks.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckRisks {
    pub release: Release,
    /// The risks that were accepted by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted: Vec<String>,
}

/// The cluster's evaluation of a release's risks.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RisksChecked {
    /// Each with the cluster's evaluation and the user's acceptance.
    pub risks: Vec<Risk>,
    pub evidence: String,
}

impl ClusterActivity for CheckRisks {
    card!("check-risks", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = RisksChecked;

    fn summary(&self) -> String {
        format!("check the risks of {} again", self.release.title())
    }

    fn assumed(&self) -> Option<RisksChecked> {
        Some(RisksChecked { risks: Vec::new(), evidence: ASSUMED.to_owned() })
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_VERSION]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<RisksChecked, ActivityError> {
        self.judge(&cx.world().must_get(None, "version").await?)
    }
}

impl CheckRisks {
    pub(crate) fn judge(&self, version: &ClusterVersion) -> Result<RisksChecked, ActivityError> {
        let title = self.release.title();
        let seen = |evidence: String| Ok(RisksChecked { risks: Vec::new(), evidence });
        if version.status.desired.image == self.release.image {
            return seen(format!("the cluster is already updating to {title}"));
        }
        if !self.release.is_named() {
            return seen(format!("{title} is not in any list of updates: its risks are unknown"));
        }
        if !version.has_retrieved_updates() || version.update_of_other_channel().is_some() {
            let why = version
                .condition("RetrievedUpdates")
                .filter(|retrieved| retrieved.status == Status::False);
            let why = why.map_or("not retrieved yet", |retrieved| retrieved.explanation());
            let message = format!("can't tell whether {title} is still offered: {why}");
            return Err(ActivityError::transient("updates-unknown", message));
        }
        let offers = of_cluster(version);
        let Some(offer) =
            offers.into_iter().find(|offer| offer.release.digest() == self.release.digest())
        else {
            let message = format!(
                "{title} is no longer offered from {} in channel {}: the edge was withdrawn since \
                 the plan; plan again",
                version.status.desired.version, version.spec.channel
            );
            return Err(ActivityError::permanent("edge-withdrawn", message));
        };
        let accepted = |risk: Risk| Risk { accepted: self.accepted.contains(&risk.name), ..risk };
        let risks: Vec<Risk> = offer.risks.into_iter().map(accepted).collect();
        let open: Vec<String> =
            risks.iter().filter(|risk| risk.blocks()).map(ToString::to_string).collect();
        if !open.is_empty() {
            let message = format!(
                "{title} has a risk that was not accepted: {}; accept it by name in a new plan",
                open.join("; ")
            );
            return Err(ActivityError::permanent("new-risk", message));
        }
        let evidence = match risks.len() {
            0 => format!("{title} is offered without known risks"),
            known => format!(
                "{title} is offered; each of its {known} known risks is accepted or does not \
                 concern this cluster"
            ),
        };
        Ok(RisksChecked { risks, evidence })
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{condition, healthy, version};
    use windlass_cluster::views::{ConditionalRisk, ConditionalUpdate};
    use windlass_common::testing::{offer, release};

    use super::*;

    fn check(
        edit: &dyn Fn(&mut ClusterVersion),
        accepted: &[&str],
        expect: Result<&str, (&str, &str)>,
    ) {
        let mut snapshot = healthy();
        version(&mut snapshot, |version| edit(version));
        let accepted = accepted.iter().map(|&name| name.to_owned()).collect();
        let activity = CheckRisks { release: release("4.17.9"), accepted };
        let outcome = activity.judge(snapshot.version().unwrap());
        let shown = outcome.as_ref().map(|checked| checked.evidence.as_str());
        assert_eq!(shown.map_err(|error| (error.code.as_str(), error.message.as_str())), expect);
    }

    #[test]
    fn a_new_risk_stops_the_request() {
        let risky = |status: Status| {
            move |version: &mut ClusterVersion| {
                version.status.available_updates = Some(vec![offer("4.17.8", &[])]);
                let risk = ConditionalRisk {
                    name: "SlowBoot".to_owned(),
                    message: "Slow.".to_owned(),
                    ..Default::default()
                };
                let conditions = vec![condition("Recommended", status, "")];
                let update = ConditionalUpdate {
                    release: offer("4.17.9", &[]),
                    risks: vec![risk],
                    conditions,
                };
                version.status.conditional_updates = vec![update];
            }
        };
        let plain = |version: &mut ClusterVersion| {
            version.status.available_updates = Some(vec![offer("4.17.9", &[])]);
        };
        check(&plain, &[], Ok("4.17.9 is offered without known risks"));
        let fine = "4.17.9 is offered; each of its 1 known risks is accepted or does not concern \
             this cluster";
        check(&risky(Status::True), &[], Ok(fine));
        check(&risky(Status::False), &["SlowBoot"], Ok(fine));
        check(
            &risky(Status::False),
            &["Other"],
            Err((
                "new-risk",
                "4.17.9 has a risk that was not accepted: SlowBoot (concerns this cluster): \
                 Slow.; accept it by name in a new plan",
            )),
        );
        check(
            &risky(Status::Unknown),
            &[],
            Err((
                "new-risk",
                "4.17.9 has a risk that was not accepted: SlowBoot (could not be evaluated): \
                 Slow.; accept it by name in a new plan",
            )),
        );
    }

    #[test]
    fn a_withdrawn_edge_stops_the_request_unless_the_update_has_started() {
        check(
            &|version| version.status.available_updates = Some(vec![offer("4.17.8", &[])]),
            &[],
            Err((
                "edge-withdrawn",
                "4.17.9 is no longer offered from 4.16.20 in channel stable-4.16: the edge was \
                 withdrawn since the plan; plan again",
            )),
        );
        let unknown = Err((
            "updates-unknown",
            "can't tell whether 4.17.9 is still offered: not retrieved yet",
        ));
        check(
            &|version| {
                version.status.conditions.retain(|condition| condition.kind != "RetrievedUpdates");
            },
            &[],
            unknown,
        );
        let started =
            |version: &mut ClusterVersion| version.status.desired.image = release("4.17.9").image;
        check(&started, &[], Ok("the cluster is already updating to 4.17.9"));
    }

    #[test]
    fn image_without_a_version_skips_the_risk_check() {
        let snapshot = healthy();
        let check = CheckRisks { release: Release::unnamed("r@sha256:aa"), accepted: Vec::new() };
        assert!(
            check
                .judge(snapshot.version().unwrap())
                .unwrap()
                .evidence
                .contains("not in any list of updates")
        );
    }
}
