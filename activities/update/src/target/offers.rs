//! Available updates: from the cluster's lists if it follows the channel, otherwise from the graph.

use crate::path::{OWN_LIST, architecture, list_unread};
use windlass_cluster::views::{
    ClusterVersion, ConditionalRisk, ConditionalUpdate, Node, PublishedRelease, Status,
};
use windlass_cluster::{Channel, Cluster, Query};
use windlass_common::release::Release;
use windlass_engine::ActivityError;
use windlass_openshift::channel::follows;
use windlass_openshift::graph::{GraphQuery, UpdateGraph, saved, service};

use super::Risk;

/// An available release and its known risks, none accepted yet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Offer {
    pub(super) release: Release,
    pub(super) risks: Vec<Risk>,
}

/// The available updates and their source.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct AvailableUpdates {
    pub(super) offers: Vec<Offer>,
    pub(super) source: String,
    /// Releases in the graph that cannot be reached.
    pub(super) unreachable: Vec<Release>,
    /// Why no list could be read.
    pub(super) unread: Option<String>,
    /// The same reason, with a remedy.
    pub(super) refusal: String,
}

/// Reads the updates available from a release in a channel.
pub(super) async fn read(
    cluster: &Cluster,
    version: &ClusterVersion,
    from: &Release,
    channel: Option<&Channel>,
    upstream: Option<&str>,
    graphs: &[String],
) -> Result<AvailableUpdates, ActivityError> {
    if !graphs.is_empty() {
        let (graph, source) = saved::read(graphs, from).await?;
        return Ok(of_graph(&graph, version, from, source));
    }
    if follows(version, channel, upstream) {
        return Ok(AvailableUpdates {
            offers: of_cluster(version),
            source: OWN_LIST.to_owned(),
            ..AvailableUpdates::default()
        });
    }
    let Some(channel) = channel else {
        let why = "the cluster has no channel set";
        return Ok(unread(why, format!("{why}; set one with `oc adm upgrade channel`")));
    };
    let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
    let query = GraphQuery { channel, architecture: architecture(version, &nodes), from };
    Ok(match service::fetch(cluster, upstream.or(version.spec.upstream.as_deref()), &query).await {
        Ok((graph, source)) => of_graph(&graph, version, from, source),
        Err(why) => unread(&why, list_unread(version, channel, &why)),
    })
}

fn unread(why: &str, refusal: String) -> AvailableUpdates {
    AvailableUpdates {
        unread: Some(why.to_owned()),
        refusal,
        source: "no list of updates".to_owned(),
        ..AvailableUpdates::default()
    }
}

/// The cluster's own offers, with its evaluation of each risk.
pub(super) fn of_cluster(version: &ClusterVersion) -> Vec<Offer> {
    let plain = version.plain_updates().map(|release| (release, Vec::new()));
    let conditional =
        version.status.conditional_updates.iter().map(|update| (&update.release, judged(update)));
    plain
        .chain(conditional)
        .filter_map(|(release, risks)| Some(Offer { release: parsed(release)?, risks }))
        .collect()
}

fn parsed(release: &PublishedRelease) -> Option<Release> {
    Some(Release { version: release.version.parse().ok()?, image: release.image.clone() })
}

fn judged(update: &ConditionalUpdate) -> Vec<Risk> {
    update.risks.iter().map(|risk| as_risk(risk, update.recommended_despite(risk))).collect()
}

fn as_risk(risk: &ConditionalRisk, state: Status) -> Risk {
    Risk {
        name: risk.name.clone(),
        message: risk.message.clone(),
        url: risk.url.clone(),
        state,
        accepted: false,
    }
}

/// The graph's offers. Risks that the cluster has not evaluated are unknown.
pub(super) fn of_graph(
    graph: &UpdateGraph,
    version: &ClusterVersion,
    from: &Release,
    source: String,
) -> AvailableUpdates {
    let judged = |release: &Release, risk: &ConditionalRisk| {
        let known = version
            .status
            .conditional_updates
            .iter()
            .find(|update| update.release.image == release.image);
        let known = known.and_then(|update| {
            update.risks.iter().find(|other| other.name == risk.name).map(|other| (update, other))
        });
        known.map_or(Status::Unknown, |(update, other)| update.recommended_despite(other))
    };
    let offers = graph.successors(&from.version).into_iter().map(|successor| {
        let risks = successor
            .risks
            .iter()
            .map(|risk| as_risk(risk, judged(&successor.release, risk)))
            .collect();
        Offer { release: successor.release, risks }
    });
    let offers: Vec<Offer> = offers.collect();
    let reached =
        |release: &Release| offers.iter().any(|offer| offer.release.image == release.image);
    let unreachable = graph.releases().filter(|release| !reached(release)).collect();
    AvailableUpdates { offers, source, unreachable, ..AvailableUpdates::default() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::testing::fixtures::{condition, healthy, version};
    use windlass_common::testing::{offer, release};

    use super::*;

    fn conditional(target: &str, status: Status, applies: Option<Status>) -> ConditionalUpdate {
        let conditions =
            applies.map(|applies| condition("Applies", applies, "")).into_iter().collect();
        let risk = ConditionalRisk {
            name: "SlowBoot".to_owned(),
            message: "slow".to_owned(),
            conditions,
            ..Default::default()
        };
        let conditions = vec![condition("Recommended", status, "")];
        ConditionalUpdate { release: offer(target, &[]), risks: vec![risk], conditions }
    }

    #[test]
    fn the_cluster_judges_each_risk_or_all_together() {
        let check = |recommended: Status, applies: Option<Status>, expect: Status| {
            let mut snapshot = healthy();
            version(&mut snapshot, |version| {
                version.status.available_updates = Some(vec![offer("4.17.8", &[])]);
                version.status.conditional_updates =
                    vec![conditional("4.17.9", recommended, applies)];
            });
            let offers = of_cluster(snapshot.version().unwrap());
            assert_eq!(offers[0], Offer { release: release("4.17.8"), risks: Vec::new() });
            assert_eq!(
                (&offers[1].release, offers[1].risks[0].state),
                (&release("4.17.9"), expect)
            );
        };
        check(Status::True, None, Status::True);
        check(Status::False, None, Status::False);
        check(Status::Unknown, None, Status::Unknown);
        check(Status::False, Some(Status::False), Status::True);
        check(Status::False, Some(Status::True), Status::False);
        check(Status::False, Some(Status::Unknown), Status::Unknown);
    }

    /// upstream: `risk-in-both-lists`
    #[test]
    fn an_update_in_both_lists_is_one_offer_with_its_risks() {
        let mut snapshot = healthy();
        version(&mut snapshot, |version| {
            version.status.available_updates =
                Some(vec![offer("4.17.9", &[]), offer("4.17.8", &[])]);
            version.status.conditional_updates = vec![conditional("4.17.9", Status::True, None)];
        });
        let version = snapshot.version().unwrap();
        let offers = of_cluster(version);
        let shown: Vec<(String, usize)> =
            offers.iter().map(|offer| (offer.release.title(), offer.risks.len())).collect();
        assert_eq!(shown, [("4.17.8".to_owned(), 0), ("4.17.9".to_owned(), 1)]);
        assert_eq!(version.recommended().count(), 2);
    }

    #[test]
    fn the_clusters_lists_count_only_for_its_own_channel_and_server() {
        let check = |edit: &dyn Fn(&mut ClusterVersion),
                     channel: &str,
                     upstream: Option<&str>,
                     expect: bool| {
            let mut snapshot = healthy();
            version(&mut snapshot, |version| {
                version.status.available_updates = Some(Vec::new());
                edit(version);
            });
            let channel = Channel::from(channel);
            assert_eq!(follows(snapshot.version().unwrap(), Some(&channel), upstream), expect);
        };
        check(&|_| {}, "stable-4.16", None, true);
        check(&|_| {}, "eus-4.18", None, false);
        check(&|_| {}, "stable-4.16", Some("https://osus.example.com/graph"), false);
        let own = |version: &mut ClusterVersion| {
            version.spec.upstream = Some("https://osus.example.com/graph".to_owned());
        };
        check(&own, "stable-4.16", Some("https://osus.example.com/graph"), true);
        check(&|version| version.status.available_updates = None, "stable-4.16", None, true);
        let unretrieved = |version: &mut ClusterVersion| {
            version.status.available_updates = None;
            version.status.conditions.retain(|condition| condition.kind != "RetrievedUpdates");
        };
        check(&unretrieved, "stable-4.16", None, false);
        check(&|version| version.metadata.generation = Some(99), "stable-4.16", None, true);
        let previous = vec![windlass_common::testing::offer("4.16.30", &["fast-4.16"])];
        check(
            &|version| version.status.available_updates = Some(previous.clone()),
            "stable-4.16",
            None,
            false,
        );
        let failed = |version: &mut ClusterVersion| {
            version.status.conditions.retain(|condition| condition.kind != "RetrievedUpdates");
            version.status.conditions.push(condition("RetrievedUpdates", Status::False, ""));
        };
        check(&failed, "stable-4.16", None, false);
    }

    #[test]
    fn a_graphs_risks_are_unknown_until_the_cluster_judged_them() {
        let graph: UpdateGraph = serde_json::from_value(json!({
            "nodes": [
                {"version": "4.16.20", "payload": release("4.16.20").image},
                {"version": "4.17.9", "payload": release("4.17.9").image},
                {"version": "4.18.1", "payload": release("4.18.1").image},
            ],
            "edges": [],
            "conditionalEdges": [{
                "edges": [{"from": "4.16.20", "to": "4.17.9"}],
                "risks": [{"name": "SlowBoot"}],
            }],
        }))
        .unwrap();
        let check = |known: Vec<ConditionalUpdate>, expect: Status| {
            let mut snapshot = healthy();
            version(&mut snapshot, |version| {
                version.status.conditional_updates = known;
            });
            let market =
                of_graph(&graph, snapshot.version().unwrap(), &release("4.16.20"), "g".to_owned());
            assert_eq!((market.offers.len(), market.offers[0].risks[0].state), (1, expect));
            assert!(market.unreachable.contains(&release("4.18.1")));
        };
        check(Vec::new(), Status::Unknown);
        check(vec![conditional("4.17.9", Status::True, None)], Status::True);
    }
}
