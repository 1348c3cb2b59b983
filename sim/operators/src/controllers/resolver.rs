//! Finds the next edge for each subscription of a namespace. Dependencies are not resolved.

use std::sync::Arc;

use serde_json::Value;
use windlass_sim_common::controllers::informer::PodKey;
use windlass_sim_common::world::graph::parse;
use windlass_sim_common::world::json::{ConditionValue, name, namespace, text};

use crate::bundle::{Bundle, Channel, Package};
use crate::objects::package_of;

/// A catalog, with its packages if it can be read.
type Catalog<'a> = (&'a PodKey, Option<&'a [Package]>);

pub(super) struct ResolvedEdge {
    pub(super) subscription: Arc<Value>,
    pub(super) bundle: Bundle,
    /// The installed CSV.
    pub(super) replaces: Option<String>,
}

/// Fails with the `ResolutionFailed` condition of the whole namespace.
pub(super) fn resolve(
    catalogs: &[Catalog<'_>],
    subscriptions: &[Arc<Value>],
    csvs: &[Arc<Value>],
) -> Result<Vec<ResolvedEdge>, ConditionValue> {
    if let Some(((ns, source), _)) = catalogs.iter().find(|(_, packages)| packages.is_none()) {
        let message = format!(
            "error using catalogsource {ns}/{source}: failed to list bundles: rpc error: code = \
             Unavailable desc = connection error"
        );
        return Err(ConditionValue::new("True", "ErrorPreventedResolution", message));
    }
    let mut edges = vec![];
    for subscription in subscriptions {
        let edge = channel(catalogs, subscription).and_then(|one| edge(one, subscription, csvs));
        edges.extend(edge.map_err(|why| {
            let own = name(subscription);
            let message = format!("constraints not satisfiable: {why}, subscription {own} exists");
            ConditionValue::new("True", "ConstraintsNotSatisfiable", message)
        })?);
    }
    Ok(edges)
}

fn channel<'a>(catalogs: &[Catalog<'a>], subscription: &Value) -> Result<&'a Channel, String> {
    let field = |key: &str| text(&subscription["spec"], key);
    let [source, ns, package, channel] =
        ["/source", "/sourceNamespace", "/name", "/channel"].map(field);
    let missing = |what: String| {
        let own = name(subscription);
        format!("no operators found {what} referenced by subscription {own}")
    };
    let catalog = catalogs.iter().find(|(key, _)| key.0 == ns && key.1 == source);
    let packages = catalog
        .and_then(|(_, packages)| *packages)
        .ok_or_else(|| missing(format!("from catalog {source} in namespace {ns}")))?;
    let found = packages
        .iter()
        .find(|one| one.name == package)
        .ok_or_else(|| missing(format!("in package {package} in the catalog")))?;
    let wanted = Some(channel).filter(|name| !name.is_empty());
    let wanted = wanted.unwrap_or(found.default_channel());
    let what = || format!("in channel {channel} of package {package} in the catalog");
    found.channels.iter().find(|one| one.name == wanted).ok_or_else(|| missing(what()))
}

/// A channel without an edge from the installed CSV is no error.
fn edge(
    channel: &Channel,
    subscription: &Arc<Value>,
    csvs: &[Arc<Value>],
) -> Result<Option<ResolvedEdge>, String> {
    let package = text(subscription, "/spec/name");
    let installed = text(subscription, "/status/installedCSV");
    let own = || csvs.iter().filter(|csv| package_of(csv) == package);
    if let Some(stray) = own().map(|csv| name(csv)).find(|csv| *csv != installed) {
        let existing = format!("@existing/{}/", namespace(subscription));
        return Err(format!(
            "{existing}/{stray} and {existing}/{installed} originate from package {package}, \
             clusterserviceversion {stray} exists and is not referenced by a subscription"
        ));
    }
    let current = own().next();
    let bundle = match (current, text(subscription, "/spec/startingCSV")) {
        (Some(csv), _) => channel.successor(installed, &parse(text(csv, "/spec/version"))),
        (None, "") => channel.entries.last(),
        (None, first) => {
            let found = channel.entries.iter().find(|entry| entry.name == first);
            Some(found.ok_or_else(|| format!("no operators found with name {first}"))?)
        }
    };
    Ok(bundle.map(|bundle| ResolvedEdge {
        subscription: Arc::clone(subscription),
        bundle: bundle.clone(),
        replaces: current.map(|_| installed.to_owned()),
    }))
}
