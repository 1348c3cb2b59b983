use chrono::{DateTime, Utc};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::{Condition, Conditions as _, Status, view};

/// The cluster's desired, current and past versions.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterVersion {
    pub metadata: ObjectMeta,
    pub spec: ClusterVersionSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: ClusterVersionStatus,
}
view! { ClusterVersion: "config.openshift.io/v1", "clusterversions", Cluster; numerous }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterVersionSpec {
    /// Identifies the cluster, whatever its names and addresses.
    #[serde(rename = "clusterID")]
    pub cluster_id: String,
    /// Which channel's updates are offered.
    #[serde(deserialize_with = "super::nullable")]
    pub channel: String,
    /// Where the update graph is served; the vendor's own service if absent.
    pub upstream: Option<String>,
    /// The last requested update; it remains after completion.
    pub desired_update: Option<DesiredUpdate>,
    /// Per-object overrides of the operator's management.
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "Vec::is_empty")]
    pub overrides: Vec<ComponentOverride>,
}

/// Overrides the cluster-version operator's management of one object.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ComponentOverride {
    pub kind: String,
    /// Empty for cluster-scoped kinds.
    #[serde(deserialize_with = "super::nullable")]
    pub namespace: String,
    pub name: String,
    pub unmanaged: bool,
}

/// A requested update.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DesiredUpdate {
    /// The image takes precedence.
    #[serde(deserialize_with = "super::nullable")]
    pub version: String,
    /// The release image by digest.
    #[serde(deserialize_with = "super::nullable")]
    pub image: String,
    /// Skips the checks of the release's signature and of Upgradeable.
    pub force: bool,
    /// Risks that an administrator accepted for this and later updates.
    #[serde(
        rename = "acceptRisks",
        deserialize_with = "super::nullable",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub accept_risks: Vec<AcceptedRisk>,
}

/// A risk that an administrator accepted.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct AcceptedRisk {
    pub name: String,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterVersionStatus {
    /// The release that is being reconciled now.
    pub desired: PublishedRelease,
    pub observed_generation: i64,
    /// Newest first.
    #[serde(deserialize_with = "super::nullable")]
    pub history: Vec<HistoryEntry>,
    /// Updates with no applicable risks. Absent if there are none or none were retrieved yet.
    pub available_updates: Option<Vec<PublishedRelease>>,
    /// Updates with known risks. One whose risks do not apply appears in both lists.
    #[serde(deserialize_with = "super::nullable")]
    pub conditional_updates: Vec<ConditionalUpdate>,
    /// Available, Progressing, Failing, ReleaseAccepted, RetrievedUpdates, Upgradeable, Invalid.
    #[serde(deserialize_with = "super::nullable")]
    pub conditions: Vec<Condition>,
}

/// A release and its channels.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PublishedRelease {
    pub version: String,
    /// The release image by digest.
    pub image: String,
    /// The channels that have it.
    #[serde(deserialize_with = "super::nullable")]
    pub channels: Channels,
    /// `Multi`, or absent for a single architecture.
    pub architecture: Option<String>,
}

/// Channel names, in the server's order.
pub type Channels = Vec<String>;

/// A past or ongoing update.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HistoryEntry {
    pub state: HistoryState,
    pub started_time: Option<DateTime<Utc>>,
    /// Absent while in progress.
    #[serde(default)]
    pub completion_time: Option<DateTime<Utc>>,
    /// The version; may be empty when the release could not be read.
    #[serde(default, deserialize_with = "super::nullable")]
    pub version: String,
    /// The release image by digest.
    pub image: String,
    /// Whether its signature was verified.
    #[serde(default)]
    pub verified: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum HistoryState {
    /// Fully applied at least once.
    Completed,
    /// Started; superseded if it has a completion time.
    Partial,
}

/// An update that is offered unless one of its risks applies.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConditionalUpdate {
    pub release: PublishedRelease,
    #[serde(deserialize_with = "super::nullable")]
    pub risks: Vec<ConditionalRisk>,
    /// Recommended: true, false, or unknown when a risk could not be evaluated.
    #[serde(deserialize_with = "super::nullable")]
    pub conditions: Vec<Condition>,
}

/// A known problem of an update.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConditionalRisk {
    pub name: String,
    pub message: String,
    #[serde(deserialize_with = "super::nullable")]
    pub url: String,
    /// Applies: whether this risk affects the cluster. Older clusters only evaluate an update's
    /// risks together.
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

impl ConditionalUpdate {
    /// Whether the cluster recommends the update, all its risks considered.
    pub fn recommended(&self) -> Status {
        let said = self.conditions.iter().find(|condition| condition.kind == "Recommended");
        said.map_or_default(|condition| condition.status)
    }

    /// Whether the cluster recommends the update in spite of one of its risks.
    pub fn recommended_despite(&self, risk: &ConditionalRisk) -> Status {
        match risk
            .conditions
            .iter()
            .find(|condition| condition.kind == "Applies")
            .map(|condition| condition.status)
        {
            Some(Status::True) => Status::False,
            Some(Status::False) => Status::True,
            Some(Status::Unknown) => Status::Unknown,
            None => self.recommended(),
        }
    }

    /// Whether every blocking risk is accepted by name.
    pub fn is_acceptable(&self, accepted: &[String]) -> bool {
        let objecting = |risk: &&ConditionalRisk| self.recommended_despite(risk) != Status::True;
        let mut objections = self.risks.iter().filter(objecting).peekable();
        match self.recommended() {
            Status::True => true,
            // Without a risk that could be accepted there is nothing to overrule.
            Status::False | Status::Unknown => {
                objections.peek().is_some() && objections.all(|risk| accepted.contains(&risk.name))
            }
        }
    }
}

impl ClusterVersion {
    /// Whether the operator has started a pass over the payload since the last change of the spec.
    /// That takes minutes, while conditions and the list of updates follow within seconds.
    pub fn is_observed(&self) -> bool {
        self.status.observed_generation >= self.generation_or_zero()
    }

    /// The cluster's refusal of this release image. Other conditions are about an earlier request.
    pub fn refusal_of(&self, image: &str) -> Option<&Condition> {
        self.condition("ReleaseAccepted")
            .filter(|it| it.status == Status::False && it.whole_message().contains(image))
    }

    /// An offered release that is not in the cluster's channel: the list is still the previous one.
    pub fn update_of_other_channel(&self) -> Option<&PublishedRelease> {
        let conditional = self.status.conditional_updates.iter();
        let mut offered = self.plain_updates().chain(conditional.map(|update| &update.release));
        offered.find(|it| !it.channels.is_empty() && !it.channels.contains(&self.spec.channel))
    }

    /// The last fully applied release.
    pub fn completed(&self) -> Option<&HistoryEntry> {
        self.status.history.iter().find(|entry| entry.state == HistoryState::Completed)
    }

    /// Whether the updates on offer were retrieved, though there may be none.
    pub fn has_retrieved_updates(&self) -> bool {
        self.status.available_updates.is_some() || self.says("RetrievedUpdates") == Status::True
    }

    /// The updates without known risks.
    pub fn plain_updates(&self) -> impl Iterator<Item = &PublishedRelease> {
        let conditional = &self.status.conditional_updates;
        let plain = |release: &&PublishedRelease| {
            conditional.iter().all(|update| update.release.image != release.image)
        };
        self.status.available_updates.iter().flatten().filter(plain)
    }

    /// Every recommended update from either list.
    pub fn recommended(&self) -> impl Iterator<Item = &PublishedRelease> {
        self.acceptable(&[])
    }

    /// The same, and the updates whose risks are all accepted by name.
    pub fn acceptable(&self, accepted: &[String]) -> impl Iterator<Item = &PublishedRelease> {
        let conditional =
            self.status.conditional_updates.iter().filter(|update| update.is_acceptable(accepted));
        self.plain_updates().chain(conditional.map(|update| &update.release))
    }

    fn generation_or_zero(&self) -> i64 {
        self.metadata.generation.unwrap_or_default()
    }
}
