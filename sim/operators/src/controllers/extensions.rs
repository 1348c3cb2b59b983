//! OLM v1. There is no plan and no approval: an extension follows its spec, edge by edge.

use std::collections::BTreeMap;
use std::ops::Range;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::controllers::ledger::{CsvChange, CsvPair};
use windlass_sim_common::disruption::{Cause, Kind};
use windlass_sim_common::store::resources::{CLUSTERCATALOGS, CLUSTEREXTENSIONS, CLUSTEROPERATORS};
use windlass_sim_common::world::graph::{ordinal, parse};
use windlass_sim_common::world::json::{ConditionValue, condition, name, set_condition, text};

use super::queue::{OlmQueue, OlmTask};
use super::writes::{change, deploy, release_of};
use crate::bundle::{Bundle, Package, in_range};
use crate::catalog::{self, DEFAULT};
use crate::extensions::{self, CATALOG, CLUSTER_OPERATOR, SINCE};
use crate::objects;

/// The cluster operator that it is updated with.
pub(super) const LEADER: &str = "operator-lifecycle-manager";
/// Seconds to unpack a catalog.
const UNPACK: Range<u64> = 30..90;

#[derive(Default)]
pub(super) struct ExtensionController {
    /// The image that the catalog serves.
    image: Option<String>,
    unpacked_at: Option<DateTime<Utc>>,
    /// The `spec.source` that each extension had first. To restore it is not to ask for an update.
    originals: BTreeMap<String, Value>,
}

impl ExtensionController {
    pub(super) fn sync(&mut self, cx: &ReconcileContext<'_>, queue: &mut OlmQueue) {
        let Some(release) = release_of(cx, LEADER).filter(|one| ordinal(&parse(one)) >= SINCE)
        else {
            return;
        };
        if release_of(cx, CLUSTER_OPERATOR).is_none()
            && let Err(error) = extensions::enable(cx.store, &release)
        {
            tracing::debug!(%error, "OLM v1 was partly there");
        }
        let packages = self.serve_catalog(cx, queue, &release).unwrap_or_default();
        for extension in cx.store.list(&CLUSTEREXTENSIONS) {
            self.follow(cx, &packages, &extension);
        }
        let verdict = upgradeable(cx, &packages, &release);
        cx.modify(&CLUSTEROPERATORS, None, CLUSTER_OPERATOR, |operator| {
            operator["status"]["versions"] = json!([{ "name": "operator", "version": release }]);
            set_condition(operator, "Upgradeable", &verdict, cx.now);
        });
    }

    /// Keeps the default catalog at this release; returns what it serves so far.
    fn serve_catalog(
        &mut self,
        cx: &ReconcileContext<'_>,
        queue: &mut OlmQueue,
        release: &str,
    ) -> Option<Vec<Package>> {
        let wanted = DEFAULT.image(release);
        let object = cx.modify(&CLUSTERCATALOGS, None, CATALOG, |object| {
            object["spec"]["source"]["image"]["ref"] = json!(wanted);
        })?;
        let image = self.image.get_or_insert_with(|| wanted.clone());
        if *image != wanted {
            let at = *self.unpacked_at.get_or_insert_with(|| queue.after(UNPACK));
            if queue.has_reached(at, OlmTask::Extensions) {
                *image = wanted;
                self.unpacked_at = None;
                change(cx, &CLUSTERCATALOGS, &object, |object| {
                    extensions::mark_unpacked(object, cx.now);
                });
            }
        }
        catalog::packages(&cx.shared.shape, image)
    }

    fn follow(&mut self, cx: &ReconcileContext<'_>, packages: &[Package], extension: &Value) {
        let source = &extension["spec"]["source"];
        let original = self.originals.entry(name(extension).to_owned());
        let is_changed = original.or_insert_with(|| source.clone()) != source;
        let Some(bundle) = choose(packages, extension) else {
            let retrying = ConditionValue::new("True", "Retrying", no_bundle(extension));
            change(cx, &CLUSTEREXTENSIONS, extension, |object| {
                extensions::observe(object, "Progressing", &retrying, cx.now);
            });
            return;
        };
        if bundle.name != text(extension, "/status/install/bundle/name") {
            let is_observed = condition(extension, "Progressing").is_some_and(|one| {
                one["observedGeneration"] == extension["metadata"]["generation"]
            });
            let cause = if is_changed && !is_observed { Cause::Client } else { Cause::Automatic };
            install(cx, extension, bundle, cause);
        }
        change(cx, &CLUSTEREXTENSIONS, extension, |object| {
            extensions::mark_installed(object, bundle, cx.now);
        });
    }
}

/// The newest bundle that the spec allows, and that is installed or one edge from there.
fn choose<'a>(packages: &'a [Package], extension: &Value) -> Option<&'a Bundle> {
    let wanted = &extension["spec"]["source"]["catalog"];
    let package = packages.iter().find(|one| wanted["packageName"] == one.name)?;
    let names = wanted["channels"].as_array().filter(|all| !all.is_empty());
    let range = wanted["version"].as_str().filter(|one| !one.is_empty());
    let installed = text(extension, "/status/install/bundle/name");
    let version = parse(text(extension, "/status/install/bundle/version"));
    let is_free = installed.is_empty() || wanted["upgradeConstraintPolicy"] == "SelfCertified";
    package
        .channels
        .iter()
        .filter(|channel| names.is_none_or(|all| all.iter().any(|name| *name == channel.name)))
        .flat_map(|channel| &channel.entries)
        .filter(|one| range.is_none_or(|range| in_range(range, &one.version)))
        .filter(|one| is_free || one.name == installed || one.follows(installed, &version))
        .max_by_key(|one| &one.version)
}

fn no_bundle(extension: &Value) -> String {
    format!(
        "error upgrading from currently installed version {:?}: no bundles found for package {:?} \
         matching version {:?}",
        text(extension, "/status/install/bundle/version"),
        text(extension, "/spec/source/catalog/packageName"),
        text(extension, "/spec/source/catalog/version"),
    )
}

fn install(cx: &ReconcileContext<'_>, extension: &Value, bundle: &Bundle, cause: Cause) {
    let kind = Kind::OperatorUpdate(bundle.name.clone());
    cx.store.note_disruption(kind, "", "", cause);
    let ns = text(extension, "/spec/namespace");
    let spec = objects::deployment_spec(bundle);
    deploy(cx, &objects::deployment(ns, bundle.package, &bundle.name, &spec));
    let mut ledger = cx.shared.ledger();
    ledger.operators.changes.push(CsvChange {
        namespace: String::new(),
        name: bundle.name.clone(),
        phase: "Installed",
        at: cx.now,
    });
    if bundle.version < parse(text(extension, "/status/install/bundle/version")) {
        ledger.operators.downgrades.push(CsvPair {
            namespace: ns.to_owned(),
            name: bundle.name.clone(),
            other: text(extension, "/status/install/bundle/name").to_owned(),
            at: cx.now,
        });
    }
}

/// `Upgradeable` of the cluster operator, from the limits of the installed bundles.
fn upgradeable(cx: &ReconcileContext<'_>, packages: &[Package], release: &str) -> ConditionValue {
    let running = parse(release);
    let blocks = |extension: &Value| {
        let installed = text(extension, "/status/install/bundle/name");
        let mut bundles = packages.iter().flat_map(Package::bundles);
        let limit = bundles.find(|one| one.name == installed)?.limit.as_ref()?;
        (ordinal(&parse(&format!("{limit}.0"))) <= ordinal(&running))
            .then(|| format!("bundle {installed:?} for ClusterExtension {:?}", name(extension)))
    };
    let all = cx.store.list(&CLUSTEREXTENSIONS);
    let blocking: Vec<String> = all.iter().filter_map(|one| blocks(one)).collect();
    if blocking.is_empty() {
        return ConditionValue::new("True", "AsExpected", "All is well");
    }
    let message = format!(
        "InstalledOLMOperatorsUpgradeable: Found ClusterExtensions that require upgrades prior to \
         upgrading cluster to version {}.{}: {}.",
        running.major,
        running.minor + 1,
        blocking.join(",")
    );
    let reason = "InstalledOLMOperators_IncompatibleOperatorsInstalled";
    ConditionValue::new("False", reason, message)
}
