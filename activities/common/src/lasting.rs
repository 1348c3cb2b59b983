//! The writes that a run relies on, so that its plan can ask who else owns their targets.

use std::sync::Arc;

use serde_json::Value;
use windlass_cluster::DryRunWrite;
use windlass_cluster::views::ApiResource;

/// A write that no other program may undo.
#[derive(Clone)]
pub struct LastingWrite {
    pub target: WriteTarget,
    pub change: ObjectChange,
    /// Whether its undoing would do harm that can't be repaired. A suspected owner then blocks too.
    pub is_vital: bool,
    /// Whether the plan itself says what to change in the object's source, such as Helm values.
    pub names_source: bool,
    /// What to change in Git, if there is a better way than to remove the field.
    pub advice: Option<String>,
}

/// The objects that a write goes to.
#[derive(Clone)]
pub struct WriteTarget {
    pub collection: ObjectCollection,
    pub selection: ObjectSelection,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ObjectCollection {
    pub api_version: String,
    pub plural: String,
    /// `None` for a cluster-scoped kind, or for all namespaces.
    pub namespace: Option<String>,
}

#[derive(Clone)]
pub enum ObjectSelection {
    Named(String),
    /// Those whose metadata and spec pass this test.
    Matching(Arc<dyn Fn(&Value) -> bool + Send + Sync>),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ObjectChange {
    /// Null removes the field. `None` is a value that only the run will know.
    Field {
        path: Vec<String>,
        value: Option<Value>,
    },
    Creation,
    Deletion,
}

impl ObjectCollection {
    pub(crate) fn of(kind: ApiResource<'_>, namespace: Option<&str>) -> Self {
        Self {
            api_version: kind.api_version.to_owned(),
            plural: kind.plural.to_owned(),
            namespace: namespace.map(str::to_owned),
        }
    }

    fn at(path: &str) -> Option<Self> {
        let segments: Vec<&str> = path.split('/').collect();
        let (api_version, rest) = match segments.as_slice() {
            ["", "api", version, rest @ ..] => ((*version).to_owned(), rest),
            ["", "apis", group, version, rest @ ..] => (format!("{group}/{version}"), rest),
            _ => return None,
        };
        Some(Self {
            api_version,
            plural: (*rest.last()?).to_owned(),
            namespace: rest.get(1).map(|name| (*name).to_owned()),
        })
    }

    pub fn kind(&self) -> ApiResource<'_> {
        ApiResource { api_version: &self.api_version, plural: &self.plural }
    }
}

impl WriteTarget {
    pub fn named(kind: ApiResource<'_>, namespace: Option<&str>, name: &str) -> Self {
        Self {
            collection: ObjectCollection::of(kind, namespace),
            selection: ObjectSelection::Named(name.to_owned()),
        }
    }

    pub fn matching(
        kind: ApiResource<'_>,
        namespace: Option<&str>,
        test: impl Fn(&Value) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self {
            collection: ObjectCollection::of(kind, namespace),
            selection: ObjectSelection::Matching(Arc::new(test)),
        }
    }

    /// `None` unless it is one object.
    pub fn name(&self) -> Option<&str> {
        match &self.selection {
            ObjectSelection::Named(name) => Some(name),
            ObjectSelection::Matching(_) => None,
        }
    }

    /// For an object of its collection.
    pub fn includes(&self, object: &Value) -> bool {
        match &self.selection {
            ObjectSelection::Named(name) => object["metadata"]["name"] == name.as_str(),
            ObjectSelection::Matching(test) => test(object),
        }
    }

    /// Sets a field, such as `spec.paused`.
    pub fn set(&self, field: &str, value: Option<Value>) -> LastingWrite {
        let path = field.split('.').map(str::to_owned).collect();
        self.write(ObjectChange::Field { path, value })
    }

    pub fn delete(&self) -> LastingWrite {
        self.write(ObjectChange::Deletion)
    }

    fn write(&self, change: ObjectChange) -> LastingWrite {
        LastingWrite {
            target: self.clone(),
            change,
            is_vital: false,
            names_source: false,
            advice: None,
        }
    }
}

impl LastingWrite {
    /// Each field and object that these requests write. A mere description gives nothing.
    pub fn of_requests(lines: &[String]) -> Vec<Self> {
        let requests = lines.iter().filter_map(|line| DryRunWrite::parse(line));
        let writes = requests.filter_map(|request| Self::of_request(&request));
        writes.flatten().collect()
    }

    /// The same, each with this advice.
    pub fn advising(lines: &[String], advice: &str) -> Vec<Self> {
        let writes = Self::of_requests(lines).into_iter();
        writes.map(|write| write.with_advice(advice)).collect()
    }

    fn of_request(request: &DryRunWrite) -> Option<Vec<Self>> {
        let target = WriteTarget {
            collection: ObjectCollection::at(request.collection())?,
            selection: ObjectSelection::Named(request.object().rsplit_once('/')?.1.to_owned()),
        };
        let changes = match request.patch() {
            Some((_, Value::Array(operations))) => {
                operations.iter().filter_map(operation).collect()
            }
            Some((_, body)) => merged(&[], body),
            None if request.is_deletion() => vec![ObjectChange::Deletion],
            None => vec![ObjectChange::Creation],
        };
        Some(changes.into_iter().map(|it| target.write(it)).collect())
    }

    #[must_use]
    pub fn vital(self) -> Self {
        Self { is_vital: true, ..self }
    }

    #[must_use]
    pub fn with_advice(self, advice: &str) -> Self {
        Self { advice: Some(advice.to_owned()), ..self }
    }
}

/// The leaves of a merge patch.
fn merged(keys: &[String], patch: &Value) -> Vec<ObjectChange> {
    let Some(fields) = patch.as_object() else {
        return vec![ObjectChange::Field { path: keys.to_vec(), value: Some(patch.clone()) }];
    };
    let below = |(key, value): (&String, &Value)| {
        merged(&[keys, std::slice::from_ref(key)].concat(), value)
    };
    fields.iter().flat_map(below).collect()
}

/// An operation of a JSON patch. One on an item of a list counts as a change of the whole list.
fn operation(operation: &Value) -> Option<ObjectChange> {
    if operation["op"] == "test" {
        return None;
    }
    let is_item = |key: &str| key == "-" || key.starts_with('[') || key.parse::<usize>().is_ok();
    let keys: Vec<&str> = operation["path"].as_str()?.split('/').skip(1).collect();
    let path: Vec<String> = keys
        .iter()
        .take_while(|key| !is_item(key))
        .map(|key| key.replace("~1", "/").replace("~0", "~"))
        .collect();
    let value = (path.len() == keys.len()).then(|| operation["value"].clone());
    Some(ObjectChange::Field { path, value })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_names_each_field_and_object_that_it_writes() {
        let describe = |write: &LastingWrite| {
            let collection = &write.target.collection;
            let path = collection.kind().path(collection.namespace.as_deref());
            let change = match &write.change {
                ObjectChange::Field { path, value } => {
                    let value = value.as_ref().map_or("?".to_owned(), Value::to_string);
                    format!("{}={value}", path.join("."))
                }
                ObjectChange::Creation => "created".to_owned(),
                ObjectChange::Deletion => "deleted".to_owned(),
            };
            (format!("{path}/{}", write.target.name().unwrap()), change)
        };
        let app = "/apis/apps/v1/namespaces/shop/deployments/web";
        for (method, object, body, expect) in [
            (
                "PATCH",
                "/api/v1/nodes/a",
                r#" merge {"metadata":{"labels":{"a/b":null}},"spec":{"taints":[1]}}"#,
                &["metadata.labels.a/b=null", "spec.taints=[1]"][..],
            ),
            (
                "PATCH",
                app,
                r#" json [{"op":"test","path":"/a"},{"op":"remove","path":"/spec/a~1b"}]"#,
                &["spec.a/b=null"],
            ),
            (
                "PATCH",
                app,
                r#" json [{"op":"add","path":"/spec/env/[IPS]/value","value":"x"}]"#,
                &["spec.env=?"],
            ),
            ("DELETE", "/api/v1/namespaces/shop", "", &["deleted"]),
            ("DELETE", app, " with its uid", &[]),
        ] {
            let line = format!("{method} {object}{body}");
            let writes = LastingWrite::of_requests(std::slice::from_ref(&line));
            let (objects, changes): (Vec<_>, Vec<_>) = writes.iter().map(describe).unzip();
            assert_eq!(changes, expect, "{line}");
            assert!(objects.iter().all(|it| it == object), "{objects:?}");
        }
    }
}
