//! The resource modifiers of a Restore: rules that patch objects before they are written.
//!
//! `resourceNameRegex`, `strategicPatches` and patterns in `groupResource` are not simulated.

use serde::Deserialize;
use serde_json::{Value, json};
use windlass_sim_common::store::ResourceType;
use windlass_sim_common::store::resources::CONFIGMAPS;
use windlass_sim_common::world::json::{namespace, selects, text};

use super::oadp::OADP;
use crate::context::HostedContext;

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct RestoreModifiers {
    version: String,
    resource_modifier_rules: Vec<ModifierRule>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ModifierRule {
    conditions: ModifierConditions,
    #[serde(default)]
    patches: Vec<ModifierOperation>,
    #[serde(default)]
    merge_patches: Vec<ModifierMerge>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
struct ModifierConditions {
    group_resource: String,
    namespaces: Vec<String>,
    label_selector: Value,
    matches: Vec<ModifierOperation>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ModifierOperation {
    operation: String,
    from: String,
    path: String,
    value: String,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ModifierMerge {
    patch_data: String,
}

impl RestoreModifiers {
    /// The rules that a Restore's spec refers to, or why Velero refuses them.
    pub(super) fn of(cx: &HostedContext<'_>, spec: &Value) -> Result<Self, String> {
        if !text(spec, "/resourceModifier/kind").eq_ignore_ascii_case("configmap") {
            return Ok(Self::default());
        }
        let name = text(spec, "/resourceModifier/name");
        let invalid = |why: &str| format!("resource modifiers in configmap {OADP}/{name}: {why}");
        let map = cx.get(&CONFIGMAPS, OADP, name).ok_or_else(|| invalid("not found"))?;
        let rules = map["data"]
            .as_object()
            .filter(|data| data.len() == 1)
            .and_then(|data| data.values().next()?.as_str())
            .ok_or_else(|| invalid("exactly one key is required"))?;
        let rules = parse(rules).map_err(|error| invalid(&error))?;
        let all = Self::deserialize(rules).map_err(|error| invalid(&error.to_string()))?;
        if !all.version.eq_ignore_ascii_case("v1") || all.resource_modifier_rules.is_empty() {
            return Err(invalid("version v1 and at least one rule are required"));
        }
        for rule in &all.resource_modifier_rules {
            let has_both = !rule.patches.is_empty() && !rule.merge_patches.is_empty();
            if has_both || rule.conditions.group_resource.is_empty() {
                return Err(invalid("a rule needs a groupResource and one kind of patch"));
            }
        }
        Ok(all)
    }

    /// Applies the rules that match the object as it was, and returns how many of them failed.
    pub(super) fn apply(&self, r: &ResourceType, object: &mut Value) -> usize {
        let rules = self.resource_modifier_rules.iter();
        let matching: Vec<_> = rules.filter(|rule| rule.matches(r, object)).collect();
        let failed = matching.into_iter().filter(|rule| !rule.patch(object));
        failed.count()
    }
}

impl ModifierRule {
    fn matches(&self, r: &ResourceType, object: &Value) -> bool {
        let conditions = &self.conditions;
        let namespaces = &conditions.namespaces;
        let holds = |test: &ModifierOperation| object.pointer(&test.path) == Some(&test.typed());
        conditions.group_resource == r.qualified()
            && (namespaces.is_empty() || namespaces.iter().any(|ns| ns == namespace(object)))
            && selects(&conditions.label_selector, &object["metadata"]["labels"])
            && conditions.matches.iter().all(holds)
    }

    /// False if a patch can't be applied. A failed `test` only skips the rule.
    fn patch(&self, object: &mut Value) -> bool {
        for merge in &self.merge_patches {
            let Ok(patch) = parse(&merge.patch_data) else {
                return false;
            };
            json_patch::merge(object, &patch);
        }
        if self.patches.is_empty() {
            return !self.merge_patches.is_empty();
        }
        let operations = self.patches.iter().map(|one| {
            json!({ "op": one.operation, "from": one.from, "path": one.path, "value": one.typed() })
        });
        let Ok(patch) = json_patch::Patch::deserialize(operations.collect::<Value>()) else {
            return false;
        };
        match json_patch::patch(object, &patch) {
            Ok(()) => true,
            Err(error) => matches!(error.kind, json_patch::PatchErrorKind::TestFailed),
        }
    }
}

impl ModifierOperation {
    /// Values are written as text: what reads as JSON is JSON, the rest is a string.
    fn typed(&self) -> Value {
        serde_json::from_str(&self.value).unwrap_or_else(|_| json!(self.value))
    }
}

fn parse(yaml: &str) -> Result<Value, String> {
    serde_json::from_str(yaml)
        .or_else(|_| serde_saphyr::from_str(yaml))
        .map_err(|error| error.to_string())
}
