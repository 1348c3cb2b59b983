//! What a rule says about a product's own objects.

use std::collections::BTreeMap;

use semver::Version;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::ApiResource;
use windlass_cluster::{Cluster, UntypedObject};
use windlass_engine::ActivityError;

/// Holds if every object of a kind has these values.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ObjectRule {
    #[serde(alias = "api_version", deserialize_with = "api_version")]
    pub api_version: String,
    #[serde(deserialize_with = "plural")]
    pub resource: String,
    /// By path: `status.phase`, `status.conditions[type=Available].status`.
    #[serde(deserialize_with = "paths")]
    pub fields: BTreeMap<String, String>,
}

/// A field of every object of a kind, which has this value while the operators move.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HeldSetting {
    #[serde(alias = "api_version", deserialize_with = "api_version")]
    pub api_version: String,
    #[serde(deserialize_with = "plural")]
    pub resource: String,
    /// With dots: `spec.paused`.
    #[serde(deserialize_with = "spec_field")]
    pub field: String,
    pub value: Value,
}

/// Why the rules don't hold yet, one line per object and field. `version` fills in `{version}`.
pub async fn unmet(
    cluster: &Cluster,
    rules: &[ObjectRule],
    version: &Version,
) -> Result<Vec<String>, ActivityError> {
    let mut lines = Vec::new();
    for rule in rules {
        let kind = ApiResource { api_version: &rule.api_version, plural: &rule.resource };
        for object in cluster.list_untyped(kind, None).await? {
            lines.extend(rule.unmet_by(&object, version));
        }
    }
    Ok(lines)
}

impl ObjectRule {
    pub(crate) fn unmet_by(&self, object: &UntypedObject, version: &Version) -> Vec<String> {
        let root = json!({"spec": object.spec, "status": object.status});
        // A product reports the version that it was built as, without the catalog's suffix.
        let plain = format!("{}.{}.{}", version.major, version.minor, version.patch);
        let unmet = |(path, wanted): (&String, &String)| {
            let found = steps(path).and_then(|steps| follow(&root, &steps));
            let found = found.map_or_else(|| "not set".to_owned(), text);
            let full = wanted.replace("{version}", &version.to_string());
            let holds = found == full || found == wanted.replace("{version}", &plain);
            let name = object.name();
            (!holds).then(|| format!("{} {name}: {path} is {found}, not {full}", self.resource))
        };
        self.fields.iter().filter_map(unmet).collect()
    }
}

/// A field, and the key and value that choose one entry if it is a list.
type PathStep<'a> = (&'a str, Option<(&'a str, &'a str)>);

fn steps(path: &str) -> Option<Vec<PathStep<'_>>> {
    let mut steps = Vec::new();
    let mut rest = path;
    while !rest.is_empty() {
        let (field, mut after) = rest.split_at(rest.find(['.', '[']).unwrap_or(rest.len()));
        let mut choice = None;
        if let Some(inner) = after.strip_prefix('[') {
            let (inside, behind) = inner.split_once(']')?;
            choice = Some(inside.split_once('=')?);
            after = behind;
        }
        steps.push((field, choice));
        rest = after.strip_prefix('.').or(after.is_empty().then_some(""))?;
    }
    let is_valid = matches!(steps.first(), Some(("spec" | "status", None)))
        && steps.iter().all(|(field, _)| !field.is_empty());
    is_valid.then_some(steps)
}

fn follow<'a>(root: &'a Value, steps: &[PathStep<'_>]) -> Option<&'a Value> {
    steps.iter().try_fold(root, |value, (field, choice)| {
        let value = value.get(field)?;
        let Some((key, wanted)) = choice else {
            return Some(value);
        };
        let mut entries = value.as_array()?.iter();
        entries.find(|entry| text(&entry[key]) == *wanted)
    })
}

fn text(value: &Value) -> String {
    let text = value.as_str();
    text.map_or_else(|| value.to_string(), str::to_owned)
}

fn checked<'de, D: Deserializer<'de>>(
    from: D,
    is_valid: fn(&str) -> bool,
    example: &str,
) -> Result<String, D::Error> {
    let text = String::deserialize(from)?;
    if is_valid(&text) {
        return Ok(text);
    }
    let message = format!("{text:?} can't be used here; write it as in {example}");
    Err(D::Error::custom(message))
}

/// It becomes part of a URL.
fn is_name(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    text.split('.').all(|part| !part.is_empty() && part.chars().all(is_plain))
}

fn api_version<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let is_valid = |text: &str| text.splitn(2, '/').all(is_name);
    checked(from, is_valid, "ceph.rook.io/v1")
}

fn plural<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let is_valid = |text: &str| is_name(text) && !text.contains('.');
    checked(from, is_valid, "cephclusters, the plural in lower case")
}

fn spec_field<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let is_valid = |it: &str| it.starts_with("spec.") && !it.contains('[') && steps(it).is_some();
    checked(from, is_valid, "spec.updates.paused")
}

fn paths<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, String>, D::Error> {
    #[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
    #[serde(transparent)]
    struct FieldPath(#[serde(deserialize_with = "path")] String);

    fn path<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
        let example = "status.phase or status.conditions[type=Ready].status";
        checked(from, |text| steps(text).is_some(), example)
    }
    let fields = BTreeMap::<FieldPath, String>::deserialize(from)?.into_iter();
    Ok(fields.map(|(path, value)| (path.0, value)).collect())
}
