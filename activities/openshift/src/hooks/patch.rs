//! A merge patch that lasts as long as its stage.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use windlass_cluster::{Cluster, shell};
use windlass_engine::ActivityError;
use windlass_engine::archive::Redactor;

use super::context::{HookOutput, PriorValues};
use super::object::HookObject;

/// The API groups and annotations of the GitOps tools end in these.
const GITOPS_DOMAINS: [&str; 4] =
    ["argoproj.io", "fleet.cattle.io", "fluxcd.io", "policy.open-cluster-management.io"];

/// Others may add keys to these. Any other map is removed whole: an empty one may switch something on.
const SHARED_MAPS: [&str; 4] = ["annotations", "data", "labels", "nodeSelector"];

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HookPatch {
    #[serde(alias = "apiVersion")]
    api_version: String,
    resource: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    namespace: Option<String>,
    name: String,
    /// The merge patch: `null` removes a field, and a list is replaced whole.
    set: Value,
}

impl HookPatch {
    pub(super) fn object(&self) -> HookObject<'_> {
        HookObject {
            api_version: &self.api_version,
            resource: &self.resource,
            namespace: self.namespace.as_deref(),
            name: &self.name,
        }
    }

    pub(super) fn check(&self) -> Result<(), String> {
        let has_fields = |it: &Value| it.as_object().is_some_and(|fields| !fields.is_empty());
        if !has_fields(&self.set) || !self.set.get("metadata").is_none_or(has_fields) {
            return Err("`set` names no field; write it as in {spec: {replicas: 0}}".to_owned());
        }
        self.object().check()
    }

    pub(super) fn request(&self) -> String {
        format!("PATCH {} merge {}", self.object().path(), self.set)
    }

    pub fn was_in_force(&self, prior: &PriorValues) -> bool {
        !prior.values.is_null() && contains(&prior.values, &self.set)
    }

    /// How to revert it by hand. A plan does not know the values yet.
    pub fn advice(&self, prior: &PriorValues) -> String {
        let object = self.object();
        if prior.values.is_null() {
            return format!("{object} is patched");
        }
        let values = shell::quote(field_by_field(&self.set, &prior.values).to_string());
        format!("{object} is patched; to revert: oc patch {object} --type merge -p {values}")
    }

    pub(super) async fn read(&self, cluster: &Cluster) -> Result<HookOutput, ActivityError> {
        let object = self.existing(cluster).await?;
        let mut values = replaced(&self.set, &object);
        if Redactor::default().redact(&mut values) {
            let why = "a value that it replaces looks like a secret, so the journal can't keep it";
            return Err(ActivityError::permanent("hook-failed", why));
        }
        let uid = uid_of(&object).to_owned();
        Ok(HookOutput { prior: Some(PriorValues { uid, values }), ..HookOutput::default() })
    }

    pub(super) async fn apply(
        &self,
        cluster: &Cluster,
        prior: &PriorValues,
    ) -> Result<HookOutput, ActivityError> {
        let object = self.existing(cluster).await?;
        if uid_of(&object) != prior.uid || !self.undoing(prior, &object).1.is_empty() {
            let why = "another actor changed it after its values were recorded";
            return Err(ActivityError::permanent("hook-failed", why));
        }
        if !contains(&object, &self.set) {
            self.write(cluster, &object, self.set.clone()).await?;
        }
        Ok(HookOutput::default())
    }

    /// Whether a revert would still change the object.
    pub async fn is_in_force(
        &self,
        cluster: &Cluster,
        prior: &PriorValues,
    ) -> Result<bool, ActivityError> {
        let object = self.object().get(cluster).await?;
        Ok(object.is_some_and(|object| self.undoing(prior, &object).0.is_some()))
    }

    /// The object, if the old values are back. A third value is a person's choice, or a default.
    pub(super) async fn if_undone(
        &self,
        cluster: &Cluster,
        prior: &PriorValues,
    ) -> Result<Option<Value>, ActivityError> {
        Ok(self.object().get(cluster).await?.filter(|object| {
            uid_of(object) == prior.uid
                && !contains(object, &self.set)
                && self.undoing(prior, object).1.is_empty()
        }))
    }

    /// Only the setting of a GitOps tool, since writing another value again could start a rollout at
    /// any hour. And not if another of `all` patches changes the same object.
    pub fn can_be_kept<'a>(&self, all: impl Iterator<Item = &'a Self>) -> bool {
        let path = self.object().path();
        let is_of_tool = |name: &String| {
            let domain = name.split('/').next().unwrap_or_default();
            GITOPS_DOMAINS.iter().any(|it| domain.ends_with(it))
        };
        let annotations = &self.set["metadata"]["annotations"];
        let only_annotates = self.set == json!({"metadata": {"annotations": annotations}})
            && annotations.as_object().is_some_and(|it| it.keys().all(is_of_tool));
        (is_of_tool(&self.api_version) || only_annotates)
            && all.filter(|it| it.object().path() == path).count() == 1
    }

    /// Reverts the fields that still have our value, and names the others.
    pub(super) async fn revert(
        &self,
        cluster: &Cluster,
        prior: &PriorValues,
    ) -> Result<HookOutput, ActivityError> {
        let object = self.object().get(cluster).await?;
        let Some(object) = object.filter(|it| uid_of(it) == prior.uid) else {
            return Ok(HookOutput::of(b"the object was deleted in the meantime"));
        };
        let (patch, foreign) = self.undoing(prior, &object);
        if let Some(patch) = patch {
            self.write(cluster, &object, patch).await?;
        }
        let left = format!("another actor changed {}, which stays", foreign.join(", "));
        Ok(HookOutput {
            unfinished: (!foreign.is_empty()).then_some(left),
            ..HookOutput::default()
        })
    }

    fn undoing(&self, prior: &PriorValues, object: &Value) -> (Option<Value>, Vec<String>) {
        let mut foreign = Vec::new();
        let patch = undoing("", [&self.set, &prior.values, object], &mut foreign);
        (patch, foreign)
    }

    async fn existing(&self, cluster: &Cluster) -> Result<Value, ActivityError> {
        let found = self.object().get(cluster).await?;
        found.ok_or_else(|| ActivityError::permanent("not-found", "there is no such object"))
    }

    /// Fails with a conflict if the object is no longer as it was `seen`.
    async fn write(
        &self,
        cluster: &Cluster,
        seen: &Value,
        mut patch: Value,
    ) -> Result<(), ActivityError> {
        patch["metadata"]["resourceVersion"] = seen["metadata"]["resourceVersion"].clone();
        Ok(self.object().merge(cluster, patch).await?)
    }
}

/// `prior`, but where the patch has made one of the [`SHARED_MAPS`], only its own keys are removed.
fn field_by_field(set: &Value, prior: &Value) -> Value {
    let mut back = prior.clone();
    for (name, value) in back.as_object_mut().into_iter().flatten() {
        *value = match set[name].as_object() {
            Some(keys) if value.is_null() && SHARED_MAPS.contains(&name.as_str()) => {
                keys.keys().map(|key| (key.clone(), Value::Null)).collect()
            }
            Some(_) | None => field_by_field(&set[name], value),
        };
    }
    back
}

fn uid_of(object: &Value) -> &str {
    object["metadata"]["uid"].as_str().unwrap_or_default()
}

/// Whether each field of `wanted` has that value in `object`. `null` matches an absent one.
pub(super) fn contains(object: &Value, wanted: &Value) -> bool {
    match wanted.as_object() {
        Some(fields) if fields.is_empty() => object.is_object(),
        Some(fields) => fields.iter().all(|(name, it)| contains(&object[name], it)),
        None => object == wanted,
    }
}

/// The parts of `object` that the merge patch `set` replaces.
pub(super) fn replaced(set: &Value, object: &Value) -> Value {
    match set.as_object().filter(|_| object.is_object()) {
        Some(fields) => {
            fields.iter().map(|(name, it)| (name.clone(), replaced(it, &object[name]))).collect()
        }
        None => object.clone(),
    }
}

/// The merge patch that takes `now` back to `prior`, where it is still as `set` made it. Adds the
/// paths of values that are neither to `foreign`.
pub(super) fn undoing(
    path: &str,
    [set, prior, now]: [&Value; 3],
    foreign: &mut Vec<String>,
) -> Option<Value> {
    let is_nested = |it: &Value| it.is_object() || it.is_null();
    if now == prior {
        return None;
    }
    if !(set.is_object() && prior.is_object()) && *now == without_nulls(set) {
        return Some(prior.clone());
    }
    let Some(fields) = set.as_object().filter(|_| is_nested(prior) && is_nested(now)) else {
        foreign.push(path.to_owned());
        return None;
    };
    let of_field = |(name, set): (&String, &Value)| {
        let values = [set, &prior[name], &now[name]];
        Some((name.clone(), undoing(&format!("{path}.{name}"), values, foreign)?))
    };
    let back: Map<String, Value> = fields.iter().filter_map(of_field).collect();
    (!back.is_empty()).then(|| back.into())
}

/// What a merge patch makes of nothing.
fn without_nulls(set: &Value) -> Value {
    match set.as_object() {
        Some(fields) => fields
            .iter()
            .filter(|(_, it)| !it.is_null())
            .map(|(name, it)| (name.clone(), without_nulls(it)))
            .collect(),
        None => set.clone(),
    }
}
