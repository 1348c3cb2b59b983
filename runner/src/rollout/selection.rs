//! Choosing clusters by name and by label.

use std::collections::BTreeMap;

use windlass_cluster::glob;
use windlass_cluster::views::LabelQuery;

pub type Labels = BTreeMap<String, String>;

/// A name in which `*` stands for any text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NamePattern(pub String);

impl NamePattern {
    pub fn matches(&self, name: &str) -> bool {
        glob::matches(&self.0, name)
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
