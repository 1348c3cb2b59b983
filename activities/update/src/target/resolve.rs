//! Resolves a requested target to one release, pinned by digest.

use std::fmt;
use std::str::FromStr;

use crate::path::OWN_LIST;
use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::{ClusterVersion, Conditions as _, MachineConfigPool, Status};
use windlass_cluster::{Channel, Cluster, Query};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::meaning::{FieldReading, FieldValue, Meaning};
use windlass_common::rbac::{
    LIST_HEALTH_CHECKS, LIST_OS_CONFIGS, LIST_POOLS, Permission, READ_GRAPH,
};
use windlass_common::release::{Release, present};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::channel::refuse_unoffered;
use windlass_openshift::guard::left_policy;
use windlass_openshift::machine_health::is_any_left_paused;
use windlass_openshift::pool::PoolState;
use windlass_openshift::registry::RegistryAccess;

use super::by_digest::{PAYLOADS, RISKS_UNKNOWN, offer, own_architecture, read_payload};
use super::choose::{check_pullspec, choose};
use super::offers::{self, AvailableUpdates};
use crate::rhel::RhelNode;
use crate::waiting_change::WaitingChange;

/// How the user specifies the target release.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Wanted {
    /// The newest that the channel offers from the current release.
    Newest,
    /// The same within the current minor release.
    NewestPatch,
    Version(Version),
    /// `repository@sha256:…`, for clusters without a reachable update service.
    Digest(String),
    /// The cluster's own: only the changes that wait in paused pools are rolled.
    Current,
}

impl FromStr for Wanted {
    type Err = String;

    /// Reads `newest`, `latest-patch`, `4.17.9` or `repository@sha256:…`.
    fn from_str(text: &str) -> Result<Self, String> {
        if matches!(text, "newest" | "latest") {
            return Ok(Self::Newest);
        }
        if text == "latest-patch" {
            return Ok(Self::NewestPatch);
        }
        if text.contains('/') || text.contains('@') {
            return check_pullspec(text).map(|()| Self::Digest(text.to_owned()));
        }
        let hint = "write newest, a version such as 4.17.9, or an image by digest such as \
             registry.example.com/ocp@sha256:…";
        text.parse()
            .map(Self::Version)
            .map_err(|error| format!("{text:?} is not a release ({error}); {hint}"))
    }
}

impl fmt::Display for Wanted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Newest => f.write_str("the newest release"),
            Self::NewestPatch => f.write_str("the newest patch release"),
            Self::Version(version) => version.fmt(f),
            Self::Digest(image) => f.write_str(image),
            Self::Current => f.write_str("the changes that wait in paused pools"),
        }
    }
}

/// Finds the requested release, in the current or next minor, and its known risks.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ResolveTarget {
    /// Defaults to the cluster's channel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channel: Option<Channel>,
    pub wanted: Wanted,
    /// Risks accepted by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept_risks: Vec<String>,
    /// Overrides the cluster's update server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upstream: Option<String>,
    /// Saved graph files to use instead of the server.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub graphs: Vec<String>,
    /// For reading releases that are given by digest.
    #[serde(default, skip_serializing_if = "RegistryAccess::is_default")]
    pub registry: RegistryAccess,
}

/// The resolved target.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UpdateTarget {
    /// The cluster's current release.
    pub from: Release,
    /// The release to update to; its version reads `0.0.0` if only the digest is known.
    pub release: Release,
    /// The channel used, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channel: Option<Channel>,
    /// Known issues with this update on some clusters.
    pub risks: Vec<Risk>,
    /// Where the updates were read: an update server's address, or the cluster's own list.
    pub source: String,
    /// Notes on the choice, for the user.
    pub notes: Vec<String>,
    /// Whether no list of updates could be read at all.
    pub disconnected: bool,
    /// Whether it is given by digest, and the cluster will not be offered it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unlisted: bool,
    /// What waits in the paused pools, if the target is [`Wanted::Current`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes: Option<Vec<WaitingChange>>,
}

/// A known problem of an update.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Risk {
    /// Its name, by which it is accepted.
    pub name: String,
    pub message: String,
    pub url: String,
    /// Whether the cluster recommends the update despite it; unknown until evaluated.
    pub state: Status,
    /// Whether the user accepted it by name.
    pub accepted: bool,
}

impl Risk {
    /// Whether it blocks requesting the update.
    pub fn blocks(&self) -> bool {
        self.state != Status::True && !self.accepted
    }

    /// Why it does not block the update, or that it does.
    pub fn standing(&self) -> &'static str {
        match (self.state, self.accepted) {
            (Status::True, _) => "does not apply",
            (Status::False | Status::Unknown, true) => "accepted",
            (Status::False | Status::Unknown, false) => "not accepted",
        }
    }
}

impl fmt::Display for Risk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = match self.state {
            Status::True => "does not concern this cluster",
            Status::False => "concerns this cluster",
            Status::Unknown => "could not be evaluated",
        };
        write!(f, "{} ({state}): {}", self.name, self.message.trim())?;
        if self.url.is_empty() { Ok(()) } else { write!(f, " {}", self.url) }
    }
}

impl ClusterActivity for ResolveTarget {
    card!("resolve-target", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.finds(|_, target| {
        let releases = [target.from.clone(), target.release.clone()];
        Some(FieldReading::first(releases.map(FieldValue::from)))
    });
    type Output = UpdateTarget;

    fn summary(&self) -> String {
        match &self.channel {
            Some(channel) => format!("resolve {} in channel {channel}", self.wanted),
            None => format!("resolve {}", self.wanted),
        }
    }

    fn permissions() -> Vec<Permission> {
        [READ_GRAPH, &[LIST_POOLS, LIST_HEALTH_CHECKS, LIST_OS_CONFIGS]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<UpdateTarget, ActivityError> {
        let version: ClusterVersion = cx.world().must_get(None, "version").await?;
        let from = present(&version)?;
        if self.wanted == Wanted::Current {
            let changes = Box::pin(WaitingChange::all(cx.world(), &from)).await?;
            return Ok(UpdateTarget {
                notes: Vec::new(),
                changes: Some(changes),
                ..only_pools(from)
            });
        }
        let own =
            Some(version.spec.channel.as_str()).filter(|name| !name.is_empty()).map(Channel::from);
        let channel = self.channel.clone().or(own);
        if let Some(channel) = &channel {
            refuse_unoffered(&version, channel)?;
        }
        let mut market = offers::read(
            cx.world(),
            &version,
            &from,
            channel.as_ref(),
            self.upstream.as_deref(),
            &self.graphs,
        )
        .await?;
        let is_unlisted = self.is_unlisted(&version, &market);
        let note = Box::pin(self.add_payload(cx.world(), &version, &from, &mut market)).await?;
        let mut choice = match choose(&from, &self.wanted, &market, &self.accept_risks) {
            Err(error)
                if NOTHING_NEW.contains(&error.code.as_str())
                    && is_unfinished(cx.world()).await? =>
            {
                return Ok(only_pools(from));
            }
            choice => choice.map_err(|refusal| explain_refusal(refusal, &version))?,
        };
        choice.notes.extend(note.into_iter().chain(under_way(&version)));
        Ok(UpdateTarget {
            from,
            release: choice.release,
            channel,
            risks: choice.risks,
            disconnected: market.unread.is_some(),
            is_unlisted,
            source: market.source,
            notes: choice.notes,
            changes: None,
        })
    }
}

impl ResolveTarget {
    fn is_unlisted(&self, version: &ClusterVersion, market: &AvailableUpdates) -> bool {
        let Wanted::Digest(image) = &self.wanted else {
            return false;
        };
        let has_no_service = !self.graphs.is_empty()
            && self.upstream.is_none()
            && version.says("RetrievedUpdates") == Status::False;
        has_no_service || !market.knows(image)
    }

    /// Offers a digest that no list has, if its payload can be read. Returns a note for the user.
    async fn add_payload(
        &self,
        cluster: &Cluster,
        version: &ClusterVersion,
        from: &Release,
        market: &mut AvailableUpdates,
    ) -> Result<Option<String>, ActivityError> {
        let is_new = |image: &str| !market.knows(image) && !image.ends_with(from.digest());
        let image = match &self.wanted {
            Wanted::Digest(image) if is_new(image) => image,
            Wanted::Digest(_)
            | Wanted::Newest
            | Wanted::NewestPatch
            | Wanted::Version(_)
            | Wanted::Current => {
                return Ok(None);
            }
        };
        let note = match read_payload(cluster, version, &self.registry, image).await? {
            Ok(payload) => {
                let own = own_architecture(cluster, version).await?;
                offer(market, from, &own, image, &payload)?;
                PAYLOADS.clone_into(&mut market.source);
                RISKS_UNKNOWN.to_owned()
            }
            Err(why) => format!(
                "the release image can't be read, so the checks of a minor update are left out: \
                 {why}"
            ),
        };
        Ok(Some(note))
    }
}

/// Error codes meaning that the control plane is already at the target.
const NOTHING_NEW: [&str; 2] = ["already-there", "no-update"];

/// Whether an update was stopped before every pool was unpaused, every RHEL node updated, every
/// health check resumed, or its admission policy deleted.
pub(crate) async fn is_unfinished(cluster: &Cluster) -> Result<bool, ActivityError> {
    let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
    let waits = |pool: &MachineConfigPool| {
        let has_newcomer = pool.status.updated_machine_count < pool.status.machine_count;
        let state = PoolState::of(pool);
        state.waits_for_update() || state.is_paused_by_us() || pool.spec.paused && has_newcomer
    };
    if pools.iter().any(waits)
        || left_policy(&pools).is_some()
        || is_any_left_paused(cluster).await?
    {
        return Ok(true);
    }
    if windlass_openshift::rendering::is_any_outdated(cluster, &pools).await? {
        return Ok(true);
    }
    let nodes = cluster.list(&Query::default()).await?;
    Ok(RhelNode::all(&pools, &nodes).iter().any(|it| it.is_behind))
}

/// The control plane has the release, and pools wait for it.
fn only_pools(from: Release) -> UpdateTarget {
    let note = format!(
        "the control plane is at {} already: only the pools that are still paused are updated",
        from.title()
    );
    UpdateTarget {
        release: from.clone(),
        from,
        channel: None,
        risks: Vec::new(),
        source: OWN_LIST.to_owned(),
        notes: vec![note],
        disconnected: false,
        is_unlisted: false,
        changes: None,
    }
}

/// During an update, a missing offer says nothing about the release that was asked for.
fn explain_refusal(refusal: ActivityError, version: &ClusterVersion) -> ActivityError {
    let lacks_offer = refusal.code == "not-offered" || NOTHING_NEW.contains(&refusal.code.as_str());
    match under_way(version) {
        Some(update) if lacks_offer => ActivityError::permanent(
            "update-under-way",
            format!("{update}; follow it with `oc adm upgrade`, and plan again when it has ended"),
        ),
        Some(_) | None => refusal,
    }
}

/// An update in progress, during which the offers are relative to its target.
fn under_way(version: &ClusterVersion) -> Option<String> {
    let head = version.status.history.first()?;
    let open = head.state == windlass_cluster::views::HistoryState::Partial;
    open.then(|| match version.holds("Failing") {
        Some(failing) => format!(
            "an update to {} is failing ({}), and may not end until that is repaired",
            head.version,
            failing.explanation()
        ),
        None => format!("an update to {} is in progress", head.version),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_under_way_is_named_instead_of_the_missing_offer() {
        for (state, expect) in
            [("Partial", "an update to 4.16.25 is in progress"), ("Completed", "none")]
        {
            let entry = serde_json::json!({"version": "4.16.25", "image": "r", "state": state});
            let version = serde_json::json!({"status": {"history": [entry]}});
            let refusal = ActivityError::permanent("not-offered", "none");
            let refusal = explain_refusal(refusal, &serde_json::from_value(version).unwrap());
            assert!(refusal.message.starts_with(expect), "{refusal}");
        }
    }

    #[test]
    fn a_risk_that_does_not_apply_needs_no_acceptance() {
        let standing = |state: &str, accepted: bool| {
            let risk = serde_json::json!({
                "name": "OldNics", "message": "", "url": "", "state": state, "accepted": accepted,
            });
            serde_json::from_value::<Risk>(risk).unwrap().standing()
        };
        assert_eq!(standing("True", false), "does not apply");
        assert_eq!(standing("Unknown", false), "not accepted");
        assert_eq!(standing("False", true), "accepted");
    }

    #[test]
    fn a_release_is_named_in_three_ways_and_never_by_a_tag() {
        let digest = "a1".repeat(32);
        let check =
            |text: &str, expect: Result<Wanted, &str>| match (text.parse::<Wanted>(), expect) {
                (Ok(wanted), Ok(expect)) => assert_eq!(wanted, expect),
                (Err(error), Err(expect)) => assert!(error.starts_with(expect), "{error}"),
                (outcome, expect) => panic!("{text}: {outcome:?}, not {expect:?}"),
            };
        check("newest", Ok(Wanted::Newest));
        check("4.17.9", Ok(Wanted::Version("4.17.9".parse().unwrap())));
        let image = format!("registry.example.com:5000/ocp/release@sha256:{digest}");
        check(&image, Ok(Wanted::Digest(image.clone())));
        check("4.17", Err("\"4.17\" is not a release ("));
        check(
            "quay.example.com/r:4.17.9",
            Err("\"quay.example.com/r:4.17.9\" is not an image with a digest; write REPOSITORY@"),
        );
        check("r@sha256:abc", Err("\"r@sha256:abc\" is not an image with a digest"));
        check(&format!("@sha256:{digest}"), Err("\"@sha256:a1"));
    }

    #[test]
    fn requested_target_is_journaled_by_name() {
        let check = |wanted: Wanted, expect: &str| {
            assert_eq!(serde_json::to_string(&wanted).unwrap(), expect);
            assert_eq!(serde_json::from_str::<Wanted>(expect).unwrap(), wanted);
        };
        check(Wanted::Newest, "\"newest\"");
        check(Wanted::Version("4.17.9".parse().unwrap()), "{\"version\":\"4.17.9\"}");
        check(Wanted::Digest("r@sha256:aa".to_owned()), "{\"digest\":\"r@sha256:aa\"}");
    }
}
