//! Which objects a Backup or a Restore selects.

use serde_json::{Value, json};
use wildmatch::WildMatchPattern;
use windlass_sim_common::store::ResourceType;
use windlass_sim_common::world::json::selects;

/// The filters in the spec of a Backup or a Restore.
pub(super) struct ItemFilter<'a>(pub(super) &'a Value);

impl ItemFilter<'_> {
    /// Why Velero refuses these filters; `kind` is `backup` or `restore`.
    pub(super) fn errors(&self, kind: &str) -> Vec<String> {
        let mut errors = vec![];
        for (what, field) in [("resource", "Resources"), ("namespace", "Namespaces")] {
            let included = strings(&self.0[format!("included{field}")]);
            let excluded = strings(&self.0[format!("excluded{field}")]);
            let mut invalid = |why: String| {
                errors.push(format!("Invalid included/excluded {what} lists: {why}"));
            };
            if included.len() > 1 && included.contains(&"*") {
                invalid("'*' must be the only included item".into());
            }
            if excluded.contains(&"*") {
                invalid("'*' can't be excluded".into());
            }
            for item in excluded.iter().filter(|item| included.contains(item)) {
                invalid(format!("{item} is both included and excluded"));
            }
        }
        if !self.0["labelSelector"].is_null() && !self.0["orLabelSelectors"].is_null() {
            errors.push(format!("the {kind} has both labelSelector and orLabelSelectors"));
        }
        errors
    }

    pub(super) fn namespace(&self, ns: &str) -> bool {
        self.admits("Namespaces", |pattern| matches_glob(pattern, ns))
    }

    pub(super) fn resource(&self, r: &ResourceType) -> bool {
        self.admits("Resources", |pattern| names_resource(pattern, r))
    }

    pub(super) fn labels(&self, object: &Value) -> bool {
        let labels = &object["metadata"]["labels"];
        let any = self.0["orLabelSelectors"]
            .as_array()
            .is_none_or(|all| all.is_empty() || all.iter().any(|one| selects(one, labels)));
        any && selects(&self.0["labelSelector"], labels)
    }

    fn admits(&self, field: &str, matches: impl Fn(&str) -> bool) -> bool {
        let included = strings(&self.0[format!("included{field}")]);
        let excluded = strings(&self.0[format!("excluded{field}")]);
        (included.is_empty() || included.into_iter().any(&matches))
            && !excluded.into_iter().any(&matches)
    }
}

/// The strings of a list that may be absent.
pub(super) fn strings(list: &Value) -> Vec<&str> {
    let items = list.as_array().into_iter().flatten();
    items.filter_map(Value::as_str).collect()
}

/// Appends the items that a list lacks.
pub(super) fn extend(list: &mut Value, items: &[&str]) {
    let mut all = strings(list);
    for item in items {
        if !all.contains(item) {
            all.push(item);
        }
    }
    *list = json!(all);
}

/// Only `*` is special. The wildcard for one character is set to a Unicode noncharacter.
fn matches_glob(pattern: &str, name: &str) -> bool {
    WildMatchPattern::<'*', { char::MAX }>::new(pattern).matches(name)
}

/// Whether a plural, singular or short name, with or without its group, means this resource.
fn names_resource(pattern: &str, r: &ResourceType) -> bool {
    if pattern.contains('*') {
        return matches_glob(pattern, &r.qualified());
    }
    let pattern = pattern.to_lowercase();
    let (name, group) = pattern.split_once('.').unwrap_or((&pattern, r.group));
    group == r.group && (name == r.plural || name == r.singular || r.short_names.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_can_have_several_stars() {
        let spec = json!({ "includedNamespaces": ["*-shop-*"] });
        assert!(ItemFilter(&spec).namespace("clusters-shop-a"));
        assert!(!ItemFilter(&spec).namespace("clusters-bank-a"));
    }
}
