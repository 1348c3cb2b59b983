//! The update channel: set it, and wait for its updates.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{ClusterVersion, Conditions as _, Status};
use windlass_cluster::{Channel, Cluster, Patch};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, waits};
use windlass_common::condition::{CHANNEL_CHANGED, offers_minor, updates_retrieved};
use windlass_common::lasting::LastingWrite;
use windlass_common::rbac::{PATCH_VERSION, Permission, READ_VERSION, WAIT};
use windlass_common::release::{Minor, Release};
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_common::wait::{WaitOptions, wait_for};
use windlass_engine::{ActivityContext, ActivityError};

use crate::preflight::reconcilers::restorer;

/// Switches the cluster to a channel that contains its release.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SetChannel {
    /// For example `eus-4.18`.
    pub channel: Channel,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ChannelSet {
    pub channel: Channel,
    /// Equal to `channel` if nothing changed.
    pub before: Channel,
}

impl ClusterActivity for SetChannel {
    card!("set-channel", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ChannelSet;

    fn summary(&self) -> String {
        format!("set the update channel to {}", self.channel)
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<ClusterVersion>(None, "version", &self.patch())]
    }

    fn lasting_writes(&self) -> Vec<LastingWrite> {
        let advice = format!("commit the channel {} to Git first", self.channel);
        LastingWrite::advising(&self.requests(), &advice)
    }

    fn assumed(&self) -> Option<ChannelSet> {
        Some(ChannelSet { channel: self.channel.clone(), before: self.channel.clone() })
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_VERSION, PATCH_VERSION]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<ChannelSet, ActivityError> {
        let version: ClusterVersion = cx.world().must_get(None, "version").await?;
        let before = Channel::new(version.spec.channel.clone());
        if is_change(&version, &self.channel)? {
            cx.world().patch::<ClusterVersion>(None, "version", &self.patch()).await?;
        }
        Ok(ChannelSet { channel: self.channel, before })
    }
}

impl SetChannel {
    fn patch(&self) -> Patch {
        Patch::Merge(json!({"spec": {"channel": self.channel}}))
    }
}

/// Whether the channel must change; fails if it lacks the current release.
fn is_change(version: &ClusterVersion, channel: &Channel) -> Result<bool, ActivityError> {
    if version.spec.channel == channel.as_str() {
        return Ok(false);
    }
    refuse_unoffered(version, channel).map(|()| true)
}

/// Rejects a channel that lacks the current release, and lists the valid ones.
pub fn refuse_unoffered(version: &ClusterVersion, channel: &Channel) -> Result<(), ActivityError> {
    let offered = &version.status.desired.channels;
    // An empty list means unknown, not that nothing is offered.
    if offered.is_empty() || offered.iter().any(|name| name == channel.as_str()) {
        return Ok(());
    }
    let release = &version.status.desired.version;
    let message =
        format!("{release} is not in channel {channel}; choose one of {}", offered.join(", "));
    Err(ActivityError::permanent("channel-not-offered", message))
}

/// Waits until the cluster has retrieved a channel's updates, including a specific release if
/// given.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitUpdatesRetrieved {
    pub channel: Channel,
    /// The release that must be offered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offers: Option<Release>,
    /// If no release is chosen yet, some release of this minor must be offered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minor: Option<Minor>,
    /// Risks accepted by name; a release with only these counts as offered.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_risks: Vec<String>,
}

/// The updates a channel offers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UpdatesRetrieved {
    pub recommended: Vec<String>,
    pub evidence: String,
}

impl ClusterActivity for AwaitUpdatesRetrieved {
    card!("await-updates-retrieved", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = UpdatesRetrieved;

    fn summary(&self) -> String {
        match &self.offers {
            Some(release) => {
                format!("wait until channel {} offers {}", self.channel, release.title())
            }
            None => format!("wait until the updates in channel {} are loaded", self.channel),
        }
    }

    fn assumed(&self) -> Option<UpdatesRetrieved> {
        Some(UpdatesRetrieved { recommended: Vec::new(), evidence: ASSUMED.to_owned() })
    }

    fn permissions() -> Vec<Permission> {
        [WAIT, &[READ_VERSION]].concat()
    }

    /// The operator reads the graph every few minutes, and at once after a change of the channel.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<UpdatesRetrieved, ActivityError> {
        let judge = |snapshot: &windlass_cluster::Snapshot| {
            let verdict = updates_retrieved(
                snapshot,
                &self.channel,
                self.offers.as_ref(),
                &self.accepted_risks,
            );
            if verdict.is_met() {
                offers_minor(snapshot, self.minor, &self.accepted_risks).unwrap_or(verdict)
            } else {
                verdict
            }
        };
        let seen = match wait_for(&cx, WaitOptions::default(), judge).await {
            Err(mut error) if error.code == CHANNEL_CHANGED => {
                // A watch keeps no field managers.
                let version: ClusterVersion = cx.world().must_get(None, "version").await?;
                error.message = put_back(&version, &self.channel).unwrap_or(error.message);
                return Err(error);
            }
            seen => seen?,
        };
        let recommended = seen.snapshot.version().into_iter().flat_map(ClusterVersion::recommended);
        let recommended = recommended.map(|release| release.version.clone()).collect();
        Ok(UpdatesRetrieved { recommended, evidence: seen.evidence })
    }
}

/// Names the GitOps tool that has replaced the channel. Its next sync would undo a change by hand.
fn put_back(version: &ClusterVersion, needed: &Channel) -> Option<String> {
    let tool = restorer(&version.metadata, &["spec", "channel"])?.name;
    Some(format!(
        "{tool} has put the channel back to {:?}, and this run needs {needed}; commit that as \
         spec.channel of the ClusterVersion in Git, let the tool sync, then retry",
        version.spec.channel
    ))
}

/// Whether the cluster's lists match the channel and the server.
pub fn follows(
    version: &ClusterVersion,
    channel: Option<&Channel>,
    upstream: Option<&str>,
) -> bool {
    let same_channel = channel.is_some_and(|channel| version.spec.channel == channel.as_str());
    let same_server =
        upstream.is_none_or(|url| version.spec.upstream.as_deref().unwrap_or_default() == url);
    let retrieved =
        version.has_retrieved_updates() && version.says("RetrievedUpdates") != Status::False;
    same_channel && same_server && retrieved && version.update_of_other_channel().is_none()
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::healthy;

    use super::*;

    #[test]
    fn channel_without_the_release_is_rejected_with_valid_channels() {
        let snapshot = healthy();
        let check = |channel: &str, expect: Result<bool, &str>| {
            let verdict = is_change(snapshot.version().unwrap(), &channel.into());
            assert_eq!(
                verdict.as_ref().map_err(ToString::to_string).copied(),
                expect.map_err(str::to_owned)
            );
        };
        check("stable-4.16", Ok(false));
        check("eus-4.18", Ok(true));
        check(
            "eus-4.20",
            Err(
                "4.16.20 is not in channel eus-4.20; choose one of eus-4.16, eus-4.18, stable-4.16",
            ),
        );
    }
}
