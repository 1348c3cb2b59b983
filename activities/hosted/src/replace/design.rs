//! Derives the new pool's manifest from the old pool. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// On the new pool: the uid of the pool that it replaces.
pub(super) const REPLACES: &str = "windlass.dev/replaces";

const UPGRADE_TYPE: &str = "management.upgradeType";
const INSTANCE_TYPE: &str = "platform.aws.instanceType";

/// Fields that tie a pool to its cluster, or that other workflows change.
const FIXED: [&str; 5] = ["clusterName", "release", "platform.type", "pausedUntil", "autoScaling"];

/// New values by their dotted path below `spec`; `null` removes a field.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PoolChanges(pub BTreeMap<String, Value>);

/// `workers-2` for `workers`, `workers-3` for `workers-2`.
pub fn successor_name(old: &str) -> String {
    let numbered = old.rsplit_once('-').and_then(|(stem, number)| {
        Some(format!("{stem}-{}", number.parse::<u16>().ok()?.checked_add(1)?))
    });
    numbered.unwrap_or_else(|| format!("{old}-2"))
}

fn pointer(path: &str) -> String {
    format!("/{}", path.replace('/', "~1").replace('.', "/"))
}

impl PoolChanges {
    /// `arch=arm64, replicas=3`.
    pub fn describe(&self) -> String {
        let change = |(path, value): (&String, &Value)| match value {
            Value::String(text) => format!("{path}={text}"),
            other @ (Value::Null
            | Value::Bool(_)
            | Value::Number(_)
            | Value::Array(_)
            | Value::Object(_)) => format!("{path}={other}"),
        };
        self.0.iter().map(change).collect::<Vec<_>>().join(", ")
    }

    /// The paths whose value a spec does not have. The server may add defaults to an object.
    pub(super) fn missing_in(&self, spec: &Value) -> Vec<&str> {
        let differs = |(path, value): &(&String, &Value)| {
            !contains(spec.pointer(&pointer(path)).unwrap_or(&Value::Null), value)
        };
        self.0.iter().filter(differs).map(|(path, _)| path.as_str()).collect()
    }

    /// The manifest of the new pool, or why there can be none.
    pub fn manifest(&self, old: &Value, name: &str) -> Result<Value, String> {
        let mut spec = old["spec"].clone();
        self.refuse_unfit(&spec)?;
        for (path, value) in &self.0 {
            set(&mut spec, path, value)?;
        }
        set(&mut spec, "pausedUntil", &Value::Null)?;
        if spec["management"]["upgradeType"] == "InPlace" {
            set(&mut spec, "management.replace", &Value::Null)?;
        } else {
            set(&mut spec, "management.inPlace", &Value::Null)?;
        }
        if spec["management"]["replace"]["strategy"] == "OnDelete" {
            set(&mut spec, "management.replace.rollingUpdate", &Value::Null)?;
        }
        let metadata = &old["metadata"];
        let mut annotations = copied(&metadata["annotations"]);
        annotations.insert(REPLACES.to_owned(), metadata["uid"].clone());
        Ok(json!({
            "apiVersion": "hypershift.openshift.io/v1beta1",
            "kind": "NodePool",
            "metadata": {
                "name": name,
                "namespace": metadata["namespace"],
                "labels": copied(&metadata["labels"]),
                "annotations": annotations,
            },
            "spec": spec,
        }))
    }

    fn refuse_unfit(&self, spec: &Value) -> Result<(), String> {
        let is_within =
            |inner: &str, outer: &str| format!("{inner}.").starts_with(&format!("{outer}."));
        for path in self.0.keys() {
            if FIXED.iter().any(|fixed| is_within(path, fixed) || is_within(fixed, path)) {
                return Err(format!("spec.{path} can't differ in the new pool; leave it out"));
            }
        }
        let platform = spec["platform"]["type"].as_str().unwrap_or_default();
        let missing = self.missing_in(spec);
        if self.0.contains_key(INSTANCE_TYPE) && platform != "AWS" {
            return Err(format!(
                "a pool on {platform} has no instance type; name its field with --set \
                 platform.FIELD=VALUE"
            ));
        }
        if missing.contains(&"arch") && platform == "AWS" && !missing.contains(&INSTANCE_TYPE) {
            return Err(
                "an instance type has one architecture; name a new one with --instance-type"
                    .to_owned(),
            );
        }
        let is_known = |kind: &Value| kind == "InPlace" || kind == "Replace";
        if self.0.get(UPGRADE_TYPE).is_some_and(|kind| !is_known(kind)) {
            return Err("the upgrade type is unknown; write Replace or InPlace".to_owned());
        }
        if missing.is_empty() {
            return Err("the pool has these settings already; there is nothing to do".to_owned());
        }
        Ok(())
    }
}

fn contains(found: &Value, wanted: &Value) -> bool {
    match (found, wanted) {
        (Value::Object(_), Value::Object(fields)) => {
            fields.iter().all(|(key, value)| contains(&found[key], value))
        }
        _ => found == wanted,
    }
}

fn set(spec: &mut Value, path: &str, value: &Value) -> Result<(), String> {
    let wrong = || format!("spec.{path} is not a field of an object; set the whole list or value");
    let (key, rest) = match path.split_once('.') {
        Some((key, rest)) => (key, Some(rest)),
        None => (path, None),
    };
    let fields = spec.as_object_mut().ok_or_else(wrong)?;
    match rest {
        None if value.is_null() => _ = fields.remove(key),
        None => _ = fields.insert(key.to_owned(), value.clone()),
        Some(rest) => {
            set(fields.entry(key).or_insert_with(|| json!({})), rest, value)
                .map_err(|_| wrong())?;
        }
    }
    Ok(())
}

/// Labels or annotations, without the operator's own state and the marks of GitOps tools, which
/// would prune the new pool.
fn copied(entries: &Value) -> Map<String, Value> {
    const DROPPED: [&str; 8] = [
        "hypershift.openshift.io/nodePool",
        "hypershift.openshift.io/canonical-data-plane-images",
        "kubectl.kubernetes.io/",
        "app.kubernetes.io/instance",
        "argocd.argoproj.io/",
        "kustomize.toolkit.fluxcd.io/",
        "meta.helm.sh/",
        "windlass.dev/",
    ];
    let mut entries = entries.as_object().cloned().unwrap_or_default();
    entries.retain(|key, _| !DROPPED.iter().any(|prefix| key.starts_with(prefix)));
    entries
}
