//! `availableUpdates` and `conditionalUpdates`: what the update service offers to the release that
//! is being reconciled.

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use crate::api::UPDATE_SERVICE_PATH;
use crate::clock::rfc3339;
use crate::world::graph::{Applies, Edge, Release, Risk, UpdateGraph, ordinal, parse};
use crate::world::json::{ConditionValue, set_condition, text};

/// Writes what the channel offers into a ClusterVersion.
pub fn retrieve(version: &mut Value, graph: &UpdateGraph, disconnected: bool, now: DateTime<Utc>) {
    if let Err((reason, message)) = reach(text(version, "/spec/upstream"), disconnected) {
        let message = format!("Unable to retrieve available updates: {message}");
        forget(version, reason, &message, now);
        return;
    }
    let channel = text(version, "/spec/channel").to_owned();
    let current = text(version, "/status/desired/version").to_owned();
    if channel.is_empty() {
        forget(version, "NoChannel", "The update channel has not been configured.", now);
        return;
    }
    let Some(updates) = graph.updates(&channel, &current) else {
        let message = format!(
            "Unable to retrieve available updates: currently reconciling cluster version \
             {current} not found in the \"{channel}\" channel"
        );
        forget(version, "VersionNotFound", &message, now);
        return;
    };
    let (plain, conditional) = split(&updates);
    let running = ordinal(&parse(&current));
    let before = version["status"]["conditionalUpdates"].clone();
    // A conditional update whose risks don't apply is a plain one, too.
    let recommended = |edge: &Edge| verdict(edge, running).0 == "True";
    let harmless = conditional.iter().filter(|(_, edge)| recommended(edge));
    let mut available: Vec<&Release> =
        plain.iter().chain(harmless).map(|(release, _)| *release).collect();
    available.sort_by_key(|release| std::cmp::Reverse(release.semver()));
    let conditional: Vec<Value> = conditional
        .iter()
        .map(|(release, edge)| conditional_update(release, edge, &before, running, now))
        .collect();
    let status = &mut version["status"];
    // The operator writes no empty list.
    status["availableUpdates"] = if available.is_empty() {
        Value::Null
    } else {
        available.into_iter().map(|release| release.reported_by(running)).collect()
    };
    if conditional.is_empty() {
        status.as_object_mut().map(|s| s.remove("conditionalUpdates"));
    } else {
        status["conditionalUpdates"] = json!(conditional);
    }
    if let Some(known) = graph.release(&current) {
        set_desired(status, known.reported_by(running));
    }
    set_condition(version, "RetrievedUpdates", &ConditionValue::yes(), now);
}

/// Replaces `status.desired` but keeps its image.
fn set_desired(status: &mut Value, release: Value) {
    let image = status["desired"]["image"].clone();
    status["desired"] = release;
    if image.is_string() {
        status["desired"]["image"] = image;
    }
}

/// A release that the update service offers, and the edge that leads to it.
type Offer<'a> = (&'a Release, &'a Edge);

/// Splits plain from conditional updates. An update in both lists is conditional; duplicate
/// conditional ones are dropped.
fn split<'a>(updates: &[Offer<'a>]) -> (Vec<Offer<'a>>, Vec<Offer<'a>>) {
    let (plain, conditional): (Vec<Offer<'a>>, Vec<Offer<'a>>) =
        updates.iter().partition(|(_, edge)| edge.risks.is_empty());
    let times = |version: &str| {
        conditional.iter().filter(|(release, _)| release.version == version).count()
    };
    let only = |offers: &[Offer<'a>], wanted: usize| -> Vec<Offer<'a>> {
        offers.iter().filter(|(release, _)| times(&release.version) == wanted).copied().collect()
    };
    (only(&plain, 0), only(&conditional, 1))
}

/// Checks that the update service at `upstream` (the vendor's if empty) is reachable. Fails with
/// reason and message.
fn reach(upstream: &str, disconnected: bool) -> Result<(), (&'static str, String)> {
    let host = match upstream.split_once("://") {
        _ if upstream.is_empty() && disconnected => "api.openshift.com",
        _ if upstream.is_empty() => return Ok(()),
        Some(("http" | "https", rest)) if !rest.is_empty() => {
            rest.split(['/', ':', '?']).next().unwrap_or_default()
        }
        _ => {
            return Err((
                "InvalidURI",
                format!(
                    "failed to parse upstream URL: parse {upstream:?}: invalid URI for request"
                ),
            ));
        }
    };
    // Names under `.invalid` never resolve.
    if host.ends_with(".invalid") || upstream.is_empty() {
        return Err((
            "RemoteFailed",
            format!(
                "Get \"https://{host}{UPDATE_SERVICE_PATH}\": dial tcp: lookup {host}: no such \
                 host"
            ),
        ));
    }
    Ok(())
}

fn forget(version: &mut Value, reason: &str, message: &str, now: DateTime<Utc>) {
    version["status"]["availableUpdates"] = Value::Null;
    version["status"].as_object_mut().map(|s| s.remove("conditionalUpdates"));
    set_condition(version, "RetrievedUpdates", &ConditionValue::new("False", reason, message), now);
}

/// One conditional update with its verdict. An unchanged verdict keeps its timestamp.
fn conditional_update(
    release: &Release,
    edge: &Edge,
    before: &Value,
    running: u64,
    now: DateTime<Utc>,
) -> Value {
    let (status, reason, message) = verdict(edge, running);
    let old = before
        .as_array()
        .into_iter()
        .flatten()
        .find(|u| u["release"]["version"] == release.version);
    let same = old.and_then(|u| u["conditions"].get(0)).filter(|c| c["status"] == status);
    let since = same.map_or_else(|| rfc3339(now), |c| text(c, "/lastTransitionTime").to_owned());
    let risks: Vec<Value> = edge.risks.iter().map(Risk::to_value).collect();
    let recommended = json!({
        "type": "Recommended",
        "status": status,
        "reason": reason,
        "message": message,
        "lastTransitionTime": since,
    });
    json!({ "release": release.reported_by(running), "risks": risks, "conditions": [recommended] })
}

/// The first minor release that reports a harmless update as not exposing the cluster to its risks.
const NOT_EXPOSED_SINCE: u64 = 16;

/// Whether a conditional update is recommended: status, reason, message.
fn verdict(edge: &Edge, running: u64) -> (&'static str, String, String) {
    let concerning: Vec<&Risk> = edge.risks.iter().filter(|r| r.applies != Applies::No).collect();
    let Some(first) = concerning.first() else {
        let reason = if running >= NOT_EXPOSED_SINCE { "NotExposedToRisks" } else { "AsExpected" };
        let fine = "The update is recommended, because none of the conditional update risks apply \
             to this cluster.";
        return ("True", reason.to_owned(), fine.to_owned());
    };
    let reason = |risk: &Risk| {
        if risk.applies == Applies::Yes { risk.name.clone() } else { "EvaluationFailed".to_owned() }
    };
    let same = concerning.iter().all(|risk| reason(risk) == reason(first));
    let status = if concerning.iter().any(|risk| risk.applies == Applies::Yes) {
        "False"
    } else {
        "Unknown"
    };
    let messages: Vec<String> = concerning.iter().map(|risk| exposure(risk)).collect();
    (status, if same { reason(first) } else { "MultipleReasons".to_owned() }, messages.join("\n\n"))
}

/// The message for a risk that applies or cannot be evaluated.
fn exposure(risk: &Risk) -> String {
    let Risk { name, message, url, applies } = risk;
    if *applies == Applies::Yes {
        return format!("{message} {url}");
    }
    format!(
        "Could not evaluate exposure to update risk {name} (invalid PromQL result length must be \
         one, but is 0)\n  {name} description: {message}\n  {name} URL: {url}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::json::condition_is;

    fn version(channel: &str) -> Value {
        json!({ "spec": { "channel": channel }, "status": { "desired": { "version": "4.16.21" } } })
    }

    #[test]
    fn channel_without_the_version_offers_nothing_and_reports_why() {
        let graph = UpdateGraph::eus("4.16.21");
        for (channel, reason) in [("", "NoChannel"), ("stable-4.12", "VersionNotFound")] {
            let mut v = version(channel);
            retrieve(&mut v, &graph, false, DateTime::UNIX_EPOCH);
            assert_eq!(v["status"]["availableUpdates"], Value::Null);
            assert_eq!(v["status"]["conditions"][0]["reason"], reason);
        }
    }

    #[test]
    fn unreachable_update_service_leaves_updates_unknown() {
        let graph = UpdateGraph::eus("4.16.21");
        for (upstream, disconnected, expected) in [
            ("", false, ""),
            ("", true, "RemoteFailed"),
            ("https://updates.example.com/graph", true, ""),
            ("https://updates.example.invalid:8443/graph", false, "RemoteFailed"),
            ("updates.example.com", false, "InvalidURI"),
            ("ftp://updates.example.com", false, "InvalidURI"),
            ("https://", false, "InvalidURI"),
        ] {
            let mut v = version("stable-4.16");
            v["spec"]["upstream"] = json!(upstream);
            retrieve(&mut v, &graph, disconnected, DateTime::UNIX_EPOCH);
            let status = text(&v, "/status/conditions/0/status");
            let reason = text(&v, "/status/conditions/0/reason");
            assert_eq!((status == "True", reason), (expected.is_empty(), expected), "{upstream:?}");
            assert_eq!(
                v["status"]["availableUpdates"].is_null(),
                !expected.is_empty(),
                "{upstream:?}"
            );
        }
    }

    fn versions(list: &Value, at: &str) -> Vec<String> {
        list.as_array().into_iter().flatten().map(|u| text(u, at).to_owned()).collect()
    }

    /// upstream: risk-in-both-lists
    #[test]
    fn conditional_updates_carry_their_verdict_and_harmless_ones_are_plain_too() {
        let graph = UpdateGraph::eus("4.16.21");
        let mut v = version("eus-4.18");
        retrieve(&mut v, &graph, false, DateTime::UNIX_EPOCH);
        assert!(condition_is(&v, "RetrievedUpdates", "True"));
        let conditional = &v["status"]["conditionalUpdates"];
        assert_eq!(versions(conditional, "/release/version"), ["4.17.10", "4.17.9"]);
        assert_eq!(versions(conditional, "/conditions/0/status"), ["Unknown", "True"]);
        assert_eq!(
            versions(conditional, "/conditions/0/reason"),
            ["EvaluationFailed", "NotExposedToRisks"]
        );
        let available = versions(&v["status"]["availableUpdates"], "/version");
        assert_eq!(available, ["4.17.12", "4.17.11", "4.17.9", "4.16.25", "4.16.23"]);
    }

    /// upstream: no-plain-updates-is-null
    #[test]
    fn empty_available_updates_are_null_but_retrieved() {
        let mut graph = UpdateGraph::eus("4.16.21");
        graph.set_risk("4.16", "4", "SlowBoot", Applies::Yes);
        let mut v = version("eus-4.18");
        retrieve(&mut v, &graph, false, DateTime::UNIX_EPOCH);
        assert!(
            v["status"]["availableUpdates"].is_null()
                && condition_is(&v, "RetrievedUpdates", "True")
        );
        assert_eq!(
            versions(&v["status"]["conditionalUpdates"], "/conditions/0/reason"),
            ["SlowBoot", "SlowBoot", "MultipleReasons", "SlowBoot", "SlowBoot", "SlowBoot"]
        );
    }

    /// upstream: edge-in-two-groups
    #[test]
    fn an_edge_in_two_groups_is_dropped_and_a_risky_one_is_not_plain() {
        let mut graph = UpdateGraph::eus("4.16.21");
        let risky = |to: &str, name: &str| {
            let risk = Risk {
                name: name.into(),
                message: String::new(),
                url: String::new(),
                applies: Applies::Yes,
            };
            Edge { from: "4.16.21".into(), to: to.into(), risks: vec![risk] }
        };
        graph.edges.extend([
            risky("4.16.25", "SlowBoot"),
            risky("4.16.23", "SlowBoot"),
            risky("4.16.23", "LostRoutes"),
        ]);
        let mut v = version("stable-4.16");
        retrieve(&mut v, &graph, false, DateTime::UNIX_EPOCH);
        assert!(v["status"]["availableUpdates"].is_null());
        assert_eq!(versions(&v["status"]["conditionalUpdates"], "/release/version"), ["4.16.25"]);
    }
}
