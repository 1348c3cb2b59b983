//! Choosing clusters by name and by label.

use std::collections::BTreeMap;

use windlass_cluster::views::LabelQuery;

pub type Labels = BTreeMap<String, String>;

/// A name in which `*` stands for any text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NamePattern(pub String);

impl NamePattern {
    pub fn matches(&self, name: &str) -> bool {
        let Some((first, others)) = self.0.split_once('*') else {
            return self.0 == name;
        };
        let (middle, last) = others.rsplit_once('*').unwrap_or(("", others));
        let rest = name.strip_prefix(first);
        let rest = middle
            .split('*')
            .fold(rest, |rest, part| rest?.split_once(part).map(|(_, after)| after));
        rest.is_some_and(|rest| rest.ends_with(last))
    }
}

/// The clusters that have one of the names and also match the selector. Without either: all.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClusterSelection {
    pub names: Vec<NamePattern>,
    pub selector: Option<LabelQuery>,
}

impl ClusterSelection {
    pub fn matches(&self, name: &str, labels: &Labels) -> bool {
        (self.names.is_empty() || self.names.iter().any(|pattern| pattern.matches(name)))
            && self.selector.as_ref().is_none_or(|one| one.matches(labels))
    }
}
