//! Resolves a target to releases that are pinned by digest.

use std::fmt;

use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::hosted::HostedCluster;
use windlass_cluster::views::{ClusterVersion, Condition, Conditions as _, Status};
use windlass_cluster::{Channel, Cluster};
use windlass_common::parse;
use windlass_common::release::{Minor, Release};
use windlass_engine::ActivityError;
use windlass_openshift::channel::refuse_unoffered;
use windlass_openshift::graph::hop::OWN_LIST;
use windlass_openshift::graph::{GraphQuery, Successor, UpdateGraph, saved, service};
use windlass_openshift::registry::RegistryAccess;

use super::choose::{ReleaseChooser, own_offers, parsed, risk_text};
use crate::state::HostedObservation;

pub(super) const RETRIEVED: &str = "ClusterVersionRetrievedUpdates";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum HostedTarget {
    /// The newest recommended release of a minor.
    Newest(Minor),
    Exact(Version),
}

impl TryFrom<String> for HostedTarget {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        parse::version(&text)
            .map(Self::Exact)
            .or_else(|_| parse::minor(&text).map(Self::Newest))
            .map_err(|_| format!("{text:?} is not a release, as in 4.18 or 4.18.9"))
    }
}

impl From<HostedTarget> for String {
    fn from(target: HostedTarget) -> Self {
        target.to_string()
    }
}

impl fmt::Display for HostedTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Newest(minor) => minor.fmt(f),
            Self::Exact(version) => version.fmt(f),
        }
    }
}

impl HostedTarget {
    pub fn minor(&self) -> Minor {
        match self {
            Self::Newest(minor) => *minor,
            Self::Exact(version) => Minor::of(version),
        }
    }

    /// The minor release of each hop. The last one is named as it was typed.
    fn minors_from(&self, here: Minor) -> Vec<Minor> {
        let mut minors = here.path_to(self.minor());
        minors.pop();
        minors.push(self.minor());
        minors
    }

    fn exact(&self) -> Option<&Version> {
        match self {
            Self::Newest(_) => None,
            Self::Exact(version) => Some(version),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedPathQuery {
    pub to: HostedTarget,
    /// Defaults to the cluster's channel, or its counterpart for the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channel: Option<Channel>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_risks: Vec<String>,
    /// Saved graph files, used instead of the update service.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub graphs: Vec<String>,
    /// How this machine reads the mirror registries.
    #[serde(default, skip_serializing_if = "RegistryAccess::is_default")]
    pub registry: RegistryAccess,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedPath {
    /// The last release that the hosted cluster completed.
    pub from: Release,
    /// An update that was accepted earlier, and has not completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub under_way: Option<Release>,
    /// The releases to request, in order.
    pub hops: Vec<Release>,
    /// The channel that the cluster must be switched to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_channel: Option<Channel>,
    /// Where the edges were read.
    pub source: String,
    /// The risks that apply and were accepted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub risks: Vec<String>,
}

impl HostedPath {
    /// The release that the first request starts from.
    pub fn start(&self) -> &Release {
        self.under_way.as_ref().unwrap_or(&self.from)
    }

    pub fn target(&self) -> &Release {
        self.hops.last().unwrap_or(self.start())
    }

    /// Whether the first request is for a new minor release.
    pub(super) fn leaves_minor(&self) -> bool {
        Minor::of(&self.target().version) != Minor::of(&self.start().version)
    }

    /// The path without hops. Fails if the cluster asks for a release that can't be identified.
    pub(super) fn current(state: &HostedObservation) -> Result<Self, String> {
        let version = as_cluster_version(&state.hosted);
        let desired = parsed(&version.status.desired)
            .ok_or("the hosted cluster reports no version yet; wait until it is installed")?;
        let completed = version.completed().and_then(|entry| {
            Some(Release { version: entry.version.parse().ok()?, image: entry.image.clone() })
        });
        let from = completed.unwrap_or_else(|| desired.clone());
        let asked = Release::unnamed(&state.hosted.spec.release.image);
        let is_accepted = state.plane.spec.release_image == asked.image;
        // The status has the digest of a release that the spec names by tag.
        let has_begun = if asked.image.contains('@') {
            asked.digest() == desired.digest()
        } else {
            is_accepted && state.hosted.says("Progressing") != Status::True
        };
        let heading = if has_begun {
            desired.version
        } else {
            own_offers(&version)
                .into_iter()
                .find(|offer| is_accepted && offer.release.digest() == asked.digest())
                .ok_or_else(|| pending_request(state, is_accepted))?
                .release
                .version
        };
        Ok(Self {
            under_way: (heading != from.version)
                .then_some(Release { version: heading, image: asked.image }),
            from,
            hops: Vec::new(),
            new_channel: None,
            source: OWN_LIST.to_owned(),
            risks: Vec::new(),
        })
    }
}

fn pending_request(state: &HostedObservation, is_accepted: bool) -> String {
    let asked = &state.hosted.spec.release.image;
    if is_accepted {
        return format!("an update to {asked} is starting; wait until its version shows");
    }
    let name = &state.cluster.name;
    format!(
        "{asked} was requested earlier, and starts by itself once the operator accepts it; to \
         withdraw it: {} patch hostedcluster {} --type=merge -p \
         '{{\"spec\":{{\"release\":{{\"image\":\"{}\"}}}}}}'",
        state.cluster.oc_in(&name.namespace),
        name.name,
        state.plane.spec.release_image
    )
}

/// Copies the hosted ClusterVersion's `RetrievedUpdates`, which is passed on only from 4.18.
pub(super) async fn add_retrieval(
    hosted: &mut HostedCluster,
    api: &Cluster,
) -> Result<(), ActivityError> {
    if hosted.says(RETRIEVED) != Status::Unknown {
        return Ok(());
    }
    let version: ClusterVersion = api.must_get(None, "version").await?;
    let conditions = &mut hosted.status.conditions;
    conditions.retain(|one| one.kind != RETRIEVED);
    conditions.extend(
        version
            .condition("RetrievedUpdates")
            .map(|one| Condition { kind: RETRIEVED.to_owned(), ..one.clone() }),
    );
    Ok(())
}

/// The hosted ClusterVersion, as far as the HostedCluster has a copy of it.
pub(super) fn as_cluster_version(hosted: &HostedCluster) -> ClusterVersion {
    let mut version =
        ClusterVersion { status: hosted.status.version.clone(), ..ClusterVersion::default() };
    version.spec.channel.clone_from(&hosted.spec.channel);
    let retrieved = hosted.condition(RETRIEVED);
    version.status.conditions.extend(
        retrieved.map(|retrieved| Condition {
            kind: "RetrievedUpdates".to_owned(),
            ..retrieved.clone()
        }),
    );
    version
}

impl HostedPathQuery {
    /// Adds the hops to a cluster's current path.
    pub(super) async fn resolve(
        &self,
        management: &Cluster,
        state: &HostedObservation,
        mut path: HostedPath,
    ) -> Result<HostedPath, String> {
        let start = path.start().clone();
        let here = Minor::of(&start.version);
        let exact = self.to.exact();
        if exact == Some(&start.version) {
            return Ok(path);
        }
        self.to.minor().refuse_twin(&start.version)?;
        let is_patch = self.to.minor() == here;
        if exact.is_some_and(|exact| *exact < start.version)
            || !is_patch && here.hops_to(self.to.minor()).is_none()
        {
            return Err(format!(
                "{} is older than {}, and clusters can't be downgraded",
                self.to, start.version
            ));
        }
        let version = as_cluster_version(&state.hosted);
        let channel = self.channel_for(&version);
        let minors = self.to.minors_from(here);
        let graph = match self.graph(management, state, &channel, &start).await {
            Ok((graph, source)) => {
                path.source = source;
                Some(graph)
            }
            Err(why) => self.own_list_instead(&version, &channel, &minors, &why).map(|()| None)?,
        };
        let starts_later = |graph: &UpdateGraph| {
            let is_target = |release: Release| self.to.minor().has(&release.version);
            !graph.has(&start) && graph.releases().any(is_target)
        };
        if minors.len() > 1 && graph.as_ref().is_some_and(starts_later) {
            return Err(format!(
                "the graph of channel {channel} does not reach back to {}; update to {} first with \
                 --pools none, then plan again: the pools still roll once",
                start.version, minors[0]
            ));
        }
        let chooser = ReleaseChooser {
            graph: graph.as_ref(),
            version: &version,
            accepted: &self.accepted_risks,
        };
        let hops = match chooser.hops(&start.version, &minors, exact) {
            // The control plane has the newest recommended release, and pools may be behind.
            Err(_) if is_patch && exact.is_none() && self.accepted_risks.is_empty() => Vec::new(),
            hops => hops?,
        };
        let is_switched = self.graphs.is_empty() || self.channel.is_some();
        if is_switched && !hops.is_empty() && version.spec.channel != channel.as_str() {
            refuse_unoffered(&version, &channel).map_err(|error| error.message)?;
            path.new_channel = Some(channel);
        }
        path.risks = hops.iter().flat_map(accepted_risks).collect();
        path.hops = hops.into_iter().map(|hop| hop.release).collect();
        Ok(path)
    }

    /// Keeps a channel that reaches the target. Otherwise prefers one of the same kind.
    fn channel_for(&self, version: &ClusterVersion) -> Channel {
        if let Some(channel) = &self.channel {
            return channel.clone();
        }
        let target = self.to.minor();
        let own = &version.spec.channel;
        let (kind, minor) = own.rsplit_once('-').unwrap_or(("stable", ""));
        if minor.parse().is_ok_and(|minor: Minor| minor.channel_reaches(target)) {
            return Channel::new(own);
        }
        let kind = if kind == "eus" && !target.is_eus() { "stable" } else { kind };
        let known = &version.status.desired.channels;
        let candidates = [kind, "stable", "eus"].map(|kind| format!("{kind}-{target}"));
        let listed = candidates.iter().find(|name| known.contains(name));
        Channel::new(listed.unwrap_or(&candidates[0]))
    }

    async fn graph(
        &self,
        management: &Cluster,
        state: &HostedObservation,
        channel: &Channel,
        from: &Release,
    ) -> Result<(UpdateGraph, String), String> {
        if !self.graphs.is_empty() {
            return saved::read(&self.graphs, from).await.map_err(|error| error.message);
        }
        // Older operators report no architecture, and their clusters keep the tag in the status.
        let multi = "multi".to_owned();
        let payload =
            if from.image.ends_with("-multi") { &multi } else { &state.hosted.status.payload_arch };
        let known = std::iter::once(payload).chain(state.pools.iter().map(|pool| &pool.spec.arch));
        let architecture = known.map(|name| name.to_lowercase()).find(|name| !name.is_empty());
        let query = GraphQuery {
            channel,
            architecture: architecture.unwrap_or_else(|| "amd64".to_owned()),
            from,
        };
        service::fetch(management, state.hosted.spec.update_service.as_deref(), &query).await
    }

    /// The cluster's own list has only the next hop, and only in its own channel.
    fn own_list_instead(
        &self,
        version: &ClusterVersion,
        channel: &Channel,
        minors: &[Minor],
        why: &str,
    ) -> Result<(), String> {
        if !self.graphs.is_empty() {
            return Err(why.to_owned());
        }
        if minors.len() == 1
            && version.spec.channel == channel.as_str()
            && version.has_retrieved_updates()
        {
            return Ok(());
        }
        Err(format!(
            "{why}; save the graph of channel {channel} where the service can be reached, and pass \
             it with --graph FILE"
        ))
    }
}

fn accepted_risks(hop: &Successor) -> impl Iterator<Item = String> {
    let version = &hop.release.version;
    hop.risks.iter().map(move |risk| format!("{version} has the accepted risk {}", risk_text(risk)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// upstream: `releases-after-4.22`
    #[test]
    fn a_target_keeps_the_major_version_that_was_typed() {
        let nodes = ["4.22.8", "4.23.2", "5.0.3"].map(|it| json!({"version": it, "payload": it}));
        let graph = json!({"nodes": nodes, "edges": [[0, 1], [0, 2]]});
        let graph: UpdateGraph = serde_json::from_value(graph).unwrap();
        let mut version = ClusterVersion::default();
        version.spec.channel = "fast-5.0".to_owned();
        let chooser = ReleaseChooser { graph: Some(&graph), version: &version, accepted: &[] };
        for (to, release, channel) in
            [("4.23", "4.23.2", "fast-4.23"), ("5.0", "5.0.3", "fast-5.0")]
        {
            let query: HostedPathQuery = serde_json::from_value(json!({"to": to})).unwrap();
            let minors = query.to.minors_from(Minor::new(4, 22));
            let hops = chooser.hops(&Version::new(4, 22, 8), &minors, None).unwrap();
            assert_eq!(hops[0].release.title(), release);
            assert_eq!(query.channel_for(&version).as_str(), channel);
        }
    }
}
