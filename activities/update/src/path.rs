//! Resolves the hops of an update along the update graph.

mod exact;

pub use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::{ClusterVersion, Conditions as _, MachineConfigPool, Node, Status};
use windlass_cluster::{Channel, Cluster, Query};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::meaning::{FieldReading, FieldValue, Meaning};
use windlass_common::rbac::{LIST_HEALTH_CHECKS, LIST_POOLS, Permission, READ_GRAPH, READ_VERSION};
use windlass_common::release::{Minor, Release, present};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::channel::{follows, refuse_unoffered};
pub use windlass_openshift::graph::hop::{Hop, OWN_LIST, architecture};
use windlass_openshift::graph::{Allowed, GraphQuery, UpdateGraph, risks, saved, service};
use windlass_openshift::guard::left_policy;
use windlass_openshift::machine_health::is_any_left_paused;
use windlass_openshift::registry::RegistryAccess;

use crate::route;

/// Finds the hops from the cluster's release to the next EUS release, by digest, along edges that
/// exist.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ResolvePath {
    /// The channel whose graph is used: `eus-4.18`.
    pub channel: Channel,
    pub target: Minor,
    /// The releases that were named, at most one of each minor. Other hops take the newest.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exact: Vec<Version>,
    /// Risks accepted by name; edges with only these may be used.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept_risks: Vec<String>,
    /// Overrides the cluster's update service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upstream: Option<String>,
    /// Saved graph files to use instead of the service.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub graphs: Vec<String>,
    /// The release of each hop by digest, instead of the newest ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<String>,
    /// For reading releases that are given by digest.
    #[serde(default, skip_serializing_if = "RegistryAccess::is_default")]
    pub registry: RegistryAccess,
}

/// The path of an EUS-to-EUS update.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UpdatePath {
    pub channel: Channel,
    /// The cluster's current release.
    pub from: Release,
    /// The hops, in order.
    pub hops: Vec<Hop>,
    /// Where the edges were read: the graph's address, or the cluster's own list.
    pub source: String,
    /// Notes on the choice, for the user.
    pub notes: Vec<String>,
}

impl ClusterActivity for ResolvePath {
    card!("resolve-path", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    /// An update follows a first hop that was requested before its start.
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.finds(|_, path| {
        let first = path.hops.first().and_then(|hop| hop.release.clone());
        let releases = [path.from.clone()].into_iter().chain(first);
        Some(FieldReading::first(releases.map(FieldValue::from)))
    });
    type Output = UpdatePath;

    fn summary(&self) -> String {
        if !self.images.is_empty() {
            return format!("resolve the update path to {} by digest", self.target);
        }
        format!("resolve the update path to {} in channel {}", self.target, self.channel)
    }

    fn permissions() -> Vec<Permission> {
        [READ_GRAPH, &[LIST_HEALTH_CHECKS, LIST_POOLS]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<UpdatePath, ActivityError> {
        let version: ClusterVersion = cx.world().must_get(None, "version").await?;
        let from = present(&version)?;
        let (ahead, notes) = exact::still_ahead(&self.exact, &from.version, self.target)?;
        let rest = Self { exact: ahead.clone(), ..self };
        let mut path = Box::pin(rest.resolve(&cx, version, from)).await?;
        exact::refuse_others(&ahead, &path.hops)?;
        path.notes.extend(notes);
        Ok(path)
    }
}

impl ResolvePath {
    async fn resolve(
        self,
        cx: &ActivityContext<Cluster>,
        version: ClusterVersion,
        from: Release,
    ) -> Result<UpdatePath, ActivityError> {
        let nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
        let is_at_target = Minor::of(&from.version) == self.target;
        if let Err(refusal) = check_target(&from.version, self.target, &nodes)
            && !(is_at_target && self.target.is_eus() && has_leftovers(cx.world()).await?)
        {
            return Err(refusal);
        }
        if is_at_target {
            return Ok(self.only_pools(from));
        }
        if !self.images.is_empty() {
            return Box::pin(self.by_digest(cx.world(), &version, from)).await;
        }
        refuse_unoffered(&version, &self.channel)?;
        let query = GraphQuery {
            channel: &self.channel,
            architecture: architecture(&version, &nodes),
            from: &from,
        };
        let upstream = self.upstream.as_deref().or(version.spec.upstream.as_deref());
        let read = if self.graphs.is_empty() {
            service::fetch(cx.world(), upstream, &query).await
        } else {
            Ok(saved::read(&self.graphs, &from).await?)
        };
        match read {
            Ok((graph, source)) => {
                self.refuse_unknown_risks(&graph)?;
                self.along(&version, from, &graph, source)
                    .map_err(|error| ActivityError::permanent("no-path", error))
            }
            Err(why) => self.without_graph(&version, from, &why),
        }
    }

    /// The control plane is at the target and only nodes remain, so there are no hops.
    fn only_pools(self, from: Release) -> UpdatePath {
        let note = format!(
            "the control plane is at {} already: only the pools that are still paused are updated",
            from.version
        );
        UpdatePath {
            channel: self.channel,
            from,
            hops: Vec::new(),
            source: OWN_LIST.to_owned(),
            notes: vec![note],
        }
    }

    /// A misspelled risk would otherwise be silently accepted and never match.
    fn refuse_unknown_risks(&self, graph: &UpdateGraph) -> Result<(), ActivityError> {
        let known = graph.risk_names();
        let unknown = self.accept_risks.iter().find(|name| !known.contains(name.as_str()));
        unknown.map_or(Ok(()), |name| {
            let known = if known.is_empty() {
                "none".to_owned()
            } else {
                known.into_iter().collect::<Vec<_>>().join(", ")
            };
            let message = format!(
                "no update in channel {} has a risk {name:?} (risks there: {known})",
                self.channel
            );
            Err(ActivityError::permanent("unknown-risk", message))
        })
    }

    fn along(
        self,
        version: &ClusterVersion,
        from: Release,
        graph: &UpdateGraph,
        source: String,
    ) -> Result<UpdatePath, String> {
        // The cluster has evaluated the conditional edges from its release; the graph alone cannot.
        let judged: Vec<Version> =
            version.recommended().filter_map(|release| release.version.parse().ok()).collect();
        let path = graph.path_through(
            &from.version,
            self.target,
            &self.exact,
            Allowed { judged: &judged, accepted: &self.accept_risks },
        )?;
        let hops = path
            .releases
            .into_iter()
            .map(|release| Hop { minor: Minor::of(&release.version), release: Some(release) });
        Ok(UpdatePath {
            channel: self.channel,
            from,
            hops: hops.collect(),
            source,
            notes: path.notes,
        })
    }

    /// The cluster only lists edges from its current release, so later hops are pinned as earlier
    /// ones finish.
    fn without_graph(
        self,
        version: &ClusterVersion,
        from: Release,
        why: &str,
    ) -> Result<UpdatePath, ActivityError> {
        if !follows(version, Some(&self.channel), self.upstream.as_deref()) {
            return Err(ActivityError::permanent(
                "no-graph",
                list_unread(version, &self.channel, why),
            ));
        }
        let minors = Minor::of(&from.version).path_to(self.target);
        let mut hops: Vec<Hop> =
            minors.into_iter().map(|minor| Hop { minor, release: None }).collect();
        if let Some(first) = hops.first_mut() {
            let named = exact::in_own_list(&self, version, first.minor, why)?;
            first.release =
                named.or_else(|| newest_acceptable(version, first.minor, &self.accept_risks));
            if first.release.is_none() {
                return Err(ActivityError::permanent(
                    "no-graph",
                    format!("{why}; {}", none_recommended(version, first.minor)),
                ));
            }
        }
        let notes = vec![format!(
            "{why}: the cluster's own list has the first release, but not whether there is a path \
             from it to {}. Each later release is pinned right before its hop; with a saved \
             graph all are pinned now (--graph FILE)",
            self.target
        )];
        Ok(UpdatePath { channel: self.channel, from, hops, source: OWN_LIST.to_owned(), notes })
    }
}

/// Explains why neither the update service nor the cluster lists a channel's releases, and what to
/// do.
pub fn list_unread(version: &ClusterVersion, channel: &Channel, why: &str) -> String {
    let save = "save the graph where the service can be reached, and pass it with --graph FILE";
    if version.spec.channel != channel.as_str() {
        return format!(
            "{why}; run `oc adm upgrade channel {channel}`, so that the cluster itself lists the \
             updates, or {save}"
        );
    }
    let retrieval =
        version.condition("RetrievedUpdates").filter(|retrieved| retrieved.status == Status::False);
    let retrieval =
        retrieval.map_or("no updates were retrieved yet", |retrieved| retrieved.explanation());
    format!("{why}, and the cluster has no list of updates either ({retrieval}); {save}")
}

fn none_recommended(version: &ClusterVersion, minor: Minor) -> String {
    let offered: Vec<&str> =
        version.recommended().map(|release| release.version.as_str()).collect();
    let offered = if offered.is_empty() { "none".to_owned() } else { offered.join(", ") };
    let risky = version.status.conditional_updates.iter().filter(|it| {
        let release = it.release.version.parse();
        !it.risks.is_empty() && release.is_ok_and(|release| Minor::of(&release) == minor)
    });
    let advice = match risky.min_by_key(|it| it.risks.len()) {
        Some(update) => risks::advice(update.risks.iter()),
        None => "wait until one is, or choose another channel".to_owned(),
    };
    format!(
        "no release of {minor} is recommended from {} in channel {} (recommended: {offered}); \
         {advice}",
        version.status.desired.version, version.spec.channel
    )
}

/// Validates an EUS-to-EUS target. A manually started update, one release short with nodes still
/// behind, has its last hop left. One stopped at the target has its pools left.
fn check_target(from: &Version, target: Minor, nodes: &[Node]) -> Result<(), ActivityError> {
    let here = Minor::of(from);
    if target.is_last_of_4() {
        let message = format!(
            "{target} directly follows the EUS release 4.22, so no hop can be skipped; update from \
             4.22 with `cluster-update --to latest --channel stable-{target}`"
        );
        return Err(ActivityError::permanent("odd-target", message));
    }
    if !target.is_eus() {
        let message = format!(
            "{target} has no extended update support; choose an EUS release such as {}",
            here.next_eus()
        );
        return Err(ActivityError::permanent("odd-target", message));
    }
    let has_nodes_behind = has_nodes_behind(here, nodes);
    let message = match here.hops_to(target) {
        // Pools stay behind, so their kubelets must be compatible with the target control plane.
        Some(2..) if here.hops_to(target) <= Some(target.kubelet_lag()) => return Ok(()),
        Some(1) if has_nodes_behind => return Ok(()),
        Some(1) => format!(
            "the cluster is at {from} with all its nodes, one minor release before {target}; \
             update it with `cluster-update --to latest --channel eus-{target}`"
        ),
        None if here == target && has_nodes_behind => return Ok(()),
        None if here == target => {
            format!(
                "the cluster is at {from} with all its nodes: nothing is left to do; the next EUS \
                 release is {}",
                here.next_eus()
            )
        }
        _ if route::runs(here, target, "", false).len() > 1 => format!(
            "the cluster is at {from}, and no single update leads from there to {target}; \
             `windlass plan eus-update --to {target}` shows the runs that do"
        ),
        _ => {
            format!(
                "the cluster is at {from}, and there is no EUS-to-EUS update from there to \
                 {target}; use --to {}",
                here.next_eus()
            )
        }
    };
    Err(ActivityError::permanent("wrong-target", message))
}

/// Whether a node is older than the control plane. Windows kubelets have their own operator.
pub fn has_nodes_behind(control_plane: Minor, nodes: &[Node]) -> bool {
    let kubelets = nodes.iter().filter(|node| !node.is_windows());
    let mut kubelets = kubelets.filter_map(Node::kubelet_minor);
    kubelets.any(|kubelet| kubelet < control_plane.kubernetes())
}

/// Whether an earlier run has left its admission policy, or a health check paused.
async fn has_leftovers(cluster: &Cluster) -> Result<bool, ActivityError> {
    let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
    Ok(left_policy(&pools).is_some() || is_any_left_paused(cluster).await?)
}

/// The newest release of a minor that the cluster recommends, or whose risks are all accepted.
fn newest_acceptable(
    version: &ClusterVersion,
    minor: Minor,
    accepted: &[String],
) -> Option<Release> {
    let parsed = version.acceptable(accepted).filter_map(|offer| {
        Some(Release { version: offer.version.parse().ok()?, image: offer.image.clone() })
    });
    parsed
        .filter(|release| Minor::of(&release.version) == minor)
        .max_by(|a, b| a.version.cmp(&b.version))
}

/// Pins the newest release of a minor that the cluster recommends now, for a hop that could not be
/// pinned before.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ResolveHop {
    pub minor: Minor,
    /// Risks accepted by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept_risks: Vec<String>,
}

impl ClusterActivity for ResolveHop {
    card!("resolve-hop", Observe);
    const PLANNING: Planning<Self> = Planning::Predict(|hop, _| Some(unknown_release(hop.minor)));
    type Output = Release;

    fn summary(&self) -> String {
        format!("pin the newest recommended release of {}", self.minor)
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_VERSION]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Release, ActivityError> {
        let version: ClusterVersion = cx.world().must_get(None, "version").await?;
        newest_acceptable(&version, self.minor, &self.accept_risks).ok_or_else(|| {
            ActivityError::permanent("no-path", none_recommended(&version, self.minor))
        })
    }
}

/// A release that is pinned right before its hop has no version yet.
fn unknown_release(minor: Minor) -> Release {
    let mut version = minor.first();
    version.pre = semver::Prerelease::new("newest").unwrap_or_default();
    Release { version, image: windlass_common::release::PINNED_LATER.to_owned() }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{healthy, version};
    use windlass_common::testing::{offer, release};

    use super::*;

    /// upstream: `releases-after-4.22`
    #[test]
    fn only_the_next_eus_release_is_a_target() {
        // Control-plane release, the oldest node's Kubernetes minor, and the target.
        let check = |from: &str, kubelet: u64, target: &str, expect: Option<&str>| {
            let mut node = Node::default();
            node.status.node_info.kubelet_version = format!("v1.{kubelet}.3");
            let verdict = check_target(&from.parse().unwrap(), target.parse().unwrap(), &[node]);
            assert_eq!(verdict.err().map(|error| error.message).as_deref(), expect);
        };
        check("4.16.20", 29, "4.18", None);
        check(
            "4.16.20",
            29,
            "4.17",
            Some("4.17 has no extended update support; choose an EUS release such as 4.18"),
        );
        check(
            "4.16.20",
            29,
            "4.20",
            Some(
                "the cluster is at 4.16.20, and no single update leads from there to 4.20; \
                 `windlass plan eus-update --to 4.20` shows the runs that do",
            ),
        );
        check("4.22.9", 35, "5.2", None);
        check(
            "4.22.9",
            35,
            "4.23",
            Some(
                "4.23 directly follows the EUS release 4.22, so no hop can be skipped; update from \
                 4.22 with `cluster-update --to latest --channel stable-4.23`",
            ),
        );
        check("5.0.3", 36, "5.2", None);
        check(
            "4.22.9",
            35,
            "5.0",
            Some("5.0 has no extended update support; choose an EUS release such as 5.2"),
        );
        check(
            "4.20.9",
            33,
            "4.18",
            Some(
                "the cluster is at 4.20.9, and there is no EUS-to-EUS update from there to 4.18; \
                 use --to 4.22",
            ),
        );
        // Started by hand: the nodes are still at 4.16.
        check("4.17.3", 29, "4.18", None);
        // Stopped with the control plane at the target.
        check("4.18.5", 29, "4.18", None);
        check(
            "4.18.5",
            31,
            "4.18",
            Some(
                "the cluster is at 4.18.5 with all its nodes: nothing is left to do; the next EUS \
                 release is 4.20",
            ),
        );
        check(
            "4.17.3",
            30,
            "4.18",
            Some(
                "the cluster is at 4.17.3 with all its nodes, one minor release before 4.18; \
                 update it with `cluster-update --to latest --channel eus-4.18`",
            ),
        );
    }

    #[test]
    fn without_a_graph_the_risks_in_the_way_are_named_too() {
        let update = serde_json::json!({
            "release": offer("4.17.9", &[]),
            "risks": [{"name": "SlowBoot", "message": "Nodes boot slowly."}],
        });
        let mut version = ClusterVersion::default();
        version.status.conditional_updates = vec![serde_json::from_value(update).unwrap()];
        let minor = Minor::new(4, 17);
        let refusal = none_recommended(&version, minor);
        let (_, advised) = refusal.split_once("--accept-risk ").unwrap();
        assert!(newest_acceptable(&version, minor, &[advised.to_owned()]).is_some());
    }

    #[test]
    fn without_a_graph_only_the_first_hop_is_pinned_and_only_from_the_right_channel() {
        let mut snapshot = healthy();
        version(&mut snapshot, |version| {
            version.spec.channel = "eus-4.18".to_owned();
            version.status.available_updates =
                Some(vec![offer("4.17.9", &[]), offer("4.17.12", &[]), offer("4.16.30", &[])]);
        });
        let ask = |channel: &str, edit: &dyn Fn(&mut ClusterVersion)| {
            let mut snapshot = snapshot.clone();
            version(&mut snapshot, |version| edit(version));
            let version = snapshot.version().unwrap();
            let channel = channel.into();
            let target = "4.18".parse().unwrap();
            let input = ResolvePath {
                channel,
                target,
                exact: Vec::new(),
                accept_risks: Vec::new(),
                upstream: None,
                graphs: Vec::new(),
                images: Vec::new(),
                registry: RegistryAccess::default(),
            };
            input.without_graph(version, present(version).unwrap(), "no route")
        };
        let path = ask("eus-4.18", &|_| {}).unwrap();
        assert_eq!(path.hops[0].release, Some(release("4.17.12")));
        assert_eq!(path.hops[1], Hop { minor: "4.18".parse().unwrap(), release: None });
        let refused = |channel: &str, edit: &dyn Fn(&mut ClusterVersion), expect: &str| {
            let message = ask(channel, edit).unwrap_err().message;
            assert!(message.contains(expect), "{message}");
        };
        refused("eus-4.20", &|_| {}, "no route; run `oc adm upgrade channel eus-4.20`");
        let unread = |version: &mut ClusterVersion| {
            version.status.conditions.retain(|condition| condition.kind != "RetrievedUpdates");
            version.status.available_updates = None;
        };
        refused(
            "eus-4.18",
            &unread,
            "the cluster has no list of updates either (no updates were retrieved yet)",
        );
        let none = |version: &mut ClusterVersion| {
            version.status.available_updates = Some(vec![offer("4.16.30", &[])]);
        };
        refused(
            "eus-4.18",
            &none,
            "no release of 4.17 is recommended from 4.16.20 in channel eus-4.18 (recommended: \
             4.16.30)",
        );
    }
}
