//! Operators that can block the next minor update: OLM, and the credential and API server
//! operators.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use semver::Version;
use serde_json::Value;
use windlass_sim_common::controllers::informer::ChangeSet;
use windlass_sim_common::controllers::{Controller, ReconcileContext};
use windlass_sim_common::store::resources::{
    CLOUDCREDENTIALS, CLUSTEROPERATORS, CLUSTERSERVICEVERSIONS, CLUSTERVERSIONS, SECRETS,
};
use windlass_sim_common::world::config::PROPERTIES;
use windlass_sim_common::world::csvs::is_copy;
use windlass_sim_common::world::graph::{kubernetes, ordinal, parse, release};
use windlass_sim_common::world::json::{
    ConditionValue, annotation, has_condition, name, namespace, set_condition, text,
};

/// The first minor release in which OLM reports an operator's maximum supported release.
const NAMES_LARGEST_SINCE: u64 = 18;
/// Maximum number of nodes listed by name.
const FEW: usize = 3;

/// Maintains `Upgradeable` on operators that check other objects.
#[derive(Default)]
pub struct UpgradeableController {
    has_looked: bool,
    /// The minor version of each node's kubelet, at the last look.
    kubelets: BTreeMap<String, Option<u64>>,
}

/// Whether anything but nodes has changed that the verdicts depend on.
fn have_objects_changed(change_set: &ChangeSet) -> bool {
    let tables =
        [&CLUSTERSERVICEVERSIONS, &CLOUDCREDENTIALS, &CLUSTEROPERATORS, &CLUSTERVERSIONS, &SECRETS];
    tables.iter().any(|r| change_set.of(r))
}

impl UpgradeableController {
    /// Returns whether a changed node is new to it, is gone, or has another kubelet.
    fn note_kubelets(&mut self, cx: &ReconcileContext<'_>) -> bool {
        let mut is_news = false;
        for node in &cx.change_set.nodes {
            if let Some(facts) = cx.informer.facts.get(node) {
                is_news |= self.kubelets.insert(node.clone(), facts.kubelet) != Some(facts.kubelet);
            } else {
                self.kubelets.remove(node);
                is_news = true;
            }
        }
        is_news
    }
}

impl Controller for UpgradeableController {
    fn name(&self) -> &'static str {
        "gates"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        !change_set.nodes.is_empty() || have_objects_changed(change_set)
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        let is_due =
            !std::mem::replace(&mut self.has_looked, true) || have_objects_changed(cx.change_set);
        if is_due {
            sync_upgradeable(cx, "operator-lifecycle-manager", |version| olm(cx, version));
            sync_upgradeable(cx, "cloud-credential", |_| credentials(cx));
        }
        if self.note_kubelets(cx) || is_due {
            sync_upgradeable(cx, "kube-apiserver", |version| kubelets(cx, version));
        }
        None
    }
}

/// Sets an operator's `Upgradeable` from `verdict` on its version. Keeps a blocker scripted in the
/// shape.
fn sync_upgradeable(
    cx: &ReconcileContext<'_>,
    operator: &str,
    verdict: impl Fn(&Version) -> Option<ConditionValue>,
) {
    let scripted = cx.shared.shape.not_upgradeable.iter().any(|o| o.operator == operator);
    let Some(object) = cx.store.get(&CLUSTEROPERATORS, None, operator).filter(|_| !scripted) else {
        return;
    };
    let version = object["status"]["versions"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|v| v["name"] == "operator");
    let version = parse(version.map_or("", |v| text(v, "/version")));
    let value = verdict(&version)
        .unwrap_or_else(|| ConditionValue::new("True", "AsExpected", "All is well"));
    if has_condition(&object, "Upgradeable", &value) {
        return;
    }
    cx.modify(&CLUSTEROPERATORS, None, operator, |o| {
        set_condition(o, "Upgradeable", &value, cx.now);
    });
}

/// OLM operators may declare a maximum supported release. An unparsable limit counts as reached.
fn olm(cx: &ReconcileContext<'_>, version: &Version) -> Option<ConditionValue> {
    let running = ordinal(version);
    let newer = running >= NAMES_LARGEST_SINCE;
    let sentence = |csv: &Value| {
        let who = format!("{}/{}", namespace(csv), name(csv));
        match limit(csv)? {
            Err(why) => {
                Some(format!("{who} has invalid olm.maxOpenShiftVersion properties: {why}"))
            }
            Ok(max) if ordinal(&max) > running => None,
            Ok(Version { major, minor, .. }) if newer => {
                Some(format!("maximum supported OCP version for {who} is {major}.{minor}"))
            }
            Ok(Version { major, minor, .. }) => Some(format!(
                "{who} is incompatible with OpenShift minor versions greater than {major}.{minor}"
            )),
        }
    };
    let blocking: Vec<String> = cx
        .store
        .list(&CLUSTERSERVICEVERSIONS)
        .iter()
        .filter(|csv| !is_copy(csv))
        .filter_map(|csv| sentence(csv))
        .collect();
    if blocking.is_empty() {
        return None;
    }
    let message = if newer {
        let next = format!("{}.{}.0", version.major, version.minor + 1);
        format!(
            "ClusterServiceVersions blocking minor version upgrades to {next} or higher:\n- {}",
            blocking.join("\n- ")
        )
    } else {
        format!("ClusterServiceVersions blocking cluster upgrade: {}", blocking.join(","))
    };
    Some(ConditionValue::new("False", "IncompatibleOperatorsInstalled", message))
}

/// A ClusterServiceVersion's `olm.maxOpenShiftVersion` (major.minor), or why it is invalid.
fn limit(csv: &Value) -> Option<Result<Version, String>> {
    let known: Value = serde_json::from_str(annotation(csv, PROPERTIES)).ok()?;
    let max =
        known["properties"].as_array()?.iter().find(|p| p["type"] == "olm.maxOpenShiftVersion")?;
    // A number without quotes keeps its digits: 4.20 is not 4.2.
    let text = max["value"].as_str().map_or_else(|| max["value"].to_string(), str::to_owned);
    let text = text.trim_matches('"').trim_start_matches('v');
    Some(match (release(text), release(&format!("{text}.0"))) {
        (_, Some(max)) => Ok(max),
        (Some(whole), None) => Err(format!(
            "property olm.maxOpenShiftVersion must specify only <major>.<minor> version, got \
             invalid value {whole}"
        )),
        (None, None) => Err(format!("failed to parse {text:?} as semver")),
    })
}

fn credentials(cx: &ReconcileContext<'_>) -> Option<ConditionValue> {
    const PROMISE: &str = "cloudcredential.openshift.io/upgradeable-to";
    let object = cx.store.get(&CLOUDCREDENTIALS, None, "cluster")?;
    let cluster = cx.store.get(&CLUSTERVERSIONS, None, "version")?;
    let history = cluster["status"]["history"].as_array().into_iter().flatten();
    let completed = history
        .filter(|entry| entry["state"] == "Completed")
        .map(|entry| minor_release(text(entry, "/version")))
        .next()?;
    if minor_release(annotation(&object, PROMISE)) > completed {
        return None;
    }
    if text(&object, "/spec/credentialsMode") != "Manual" {
        return missing_root(cx);
    }
    let message = format!(
        "Upgradeable annotation {PROMISE} on cloudcredential.operator.openshift.io/cluster object \
         needs updating before upgrade. See Manually Creating IAM documentation for instructions \
         on preparing a cluster for upgrade."
    );
    Some(ConditionValue::new("False", "MissingUpgradeableAnnotation", message))
}

/// Parses a leading major.minor, with optional `v` and patch version; `None` if there is none.
fn minor_release(text: &str) -> Option<(u64, u64)> {
    let mut numbers = text.trim_start_matches('v').split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// The operator can't mint or pass through credentials without the root credentials.
fn missing_root(cx: &ReconcileContext<'_>) -> Option<ConditionValue> {
    let secret = cx.shared.shape.platform.root_secret()?;
    cx.store.get(&SECRETS, Some("kube-system"), secret).is_none().then(|| {
        let message = format!(
            "Parent credentials secret must be restored prior to upgrade: kube-system/{secret}"
        );
        ConditionValue::new("False", "MissingRootCredential", message)
    })
}

/// How many minor versions kubelets may lag a release's API server: the distance to the previous
/// EUS release.
fn supported_skew(major: u64, minor: u64) -> u64 {
    match (major, minor % 2) {
        (4, 0) => 2,
        (4, _) => 1,
        _ => minor % 3 + 1,
    }
}

/// The next release must support the current kubelets.
fn kubelets(cx: &ReconcileContext<'_>, version: &Version) -> Option<ConditionValue> {
    let api = kubernetes(ordinal(version));
    let behind = |limit: u64| -> Vec<&str> {
        let old = cx.informer.kubelets.range(..api.saturating_sub(limit));
        let mut old: Vec<&str> = old.flat_map(|it| it.1).map(String::as_str).collect();
        // More are only counted.
        if old.len() <= FEW {
            old.sort_unstable();
        }
        old
    };
    let unsupported = behind(supported_skew(version.major, version.minor));
    let at_the_limit = behind(supported_skew(version.major, version.minor + 1) - 1);
    let (reason, message) = match (unsupported.as_slice(), at_the_limit.as_slice()) {
        ([], []) => return None,
        ([], [one]) => (
            "UnsupportedNextUpgrade",
            format!(
                "Kubelet version on node {one} will not be supported in the next OpenShift \
                 version upgrade."
            ),
        ),
        ([], many) => (
            "UnsupportedNextUpgrade",
            format!(
                "Kubelet versions on {} will not be supported in the next OpenShift version \
                 upgrade.",
                listed(many)
            ),
        ),
        (many, _) => (
            "Unsupported",
            format!(
                "Unsupported Kubelet versions on {} are too far behind the target API server \
                 version (1.{api}).",
                listed(many)
            ),
        ),
    };
    let reason = format!("KubeletMinorVersion_KubeletMinorVersion{reason}");
    Some(ConditionValue::new("False", reason, format!("KubeletMinorVersionUpgradeable: {message}")))
}

/// Names the nodes if few, otherwise counts them.
fn listed(nodes: &[&str]) -> String {
    match nodes {
        [first @ .., last] if !first.is_empty() && nodes.len() <= FEW => {
            format!(
                "nodes {}{} and {last}",
                first.join(", "),
                if first.len() > 1 { "," } else { "" }
            )
        }
        _ => format!("{} nodes", nodes.len()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn reads_max_version_from_the_olm_annotation() {
        let csv = |key: &str, value: &str| {
            let value = format!(
                r#"{{"properties":[{{"type":"olm.maxOpenShiftVersion","value":{value}}}]}}"#
            );
            json!({ "metadata": { "annotations": { key: value } } })
        };
        let read = |value| limit(&csv(PROPERTIES, value)).map(|max| max.map(|max| max.minor).ok());
        assert_eq!(
            ["\"4.17\"", "4.17", "\"v4.17\"", "\"4.17.3\"", "\"new\""].map(read),
            [Some(Some(17)), Some(Some(17)), Some(Some(17)), Some(None), Some(None)]
        );
        assert!(limit(&csv("olm.properties", "\"4.17\"")).is_none());
    }

    #[test]
    fn parses_minor_release_with_optional_prefix_and_patch() {
        for promised in ["v4.17.9", "4.17", "v4.17", "4.17.9"] {
            assert_eq!(minor_release(promised), Some((4, 17)), "{promised}");
        }
        assert_eq!(minor_release(""), None);
        assert!(minor_release("5.0.1") > minor_release("4.22.9"));
    }

    #[test]
    fn kubelet_skew_reaches_back_to_the_previous_eus_release() {
        let skews = [(4, 18), (4, 19), (4, 22), (4, 23), (5, 0), (5, 1), (5, 2), (5, 5)]
            .map(|(major, minor)| supported_skew(major, minor));
        assert_eq!(skews, [2, 1, 2, 1, 1, 2, 3, 3]);
    }

    #[test]
    fn nodes_are_named_or_counted() {
        assert_eq!(listed(&["a", "b"]), "nodes a and b");
        assert_eq!(listed(&["a", "b", "c"]), "nodes a, b, and c");
        assert_eq!(listed(&["a", "b", "c", "d"]), "4 nodes");
    }
}
