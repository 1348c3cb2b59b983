//! The rules, and where a journal keeps them.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::documents::Document;
use crate::failure::{Failure, FailureClass};
use crate::rollout::NamePattern;
use crate::runner::Runner;

pub(super) const RULES: Document<ApprovalRules> =
    Document::new("approval-rules.json", RECORD_AGAIN);

pub(super) const RECORD_AGAIN: &str =
    "start `windlass serve` with its --roles-file, which records the rules again";

/// Begins a cluster's id among its names. No `*` stands for a part of it.
pub(super) const ID_PREFIX: &str = "id:";

/// For each rule, the patterns of its clusters' names.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ApprovalRules {
    pub not_starter: Vec<String>,
    pub two_approvers: Vec<String>,
}

/// What the rules ask of one run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ApprovalRule {
    pub not_starter: bool,
    pub two_approvers: bool,
}

impl ApprovalRules {
    pub fn is_empty(&self) -> bool {
        self.not_starter.is_empty() && self.two_approvers.is_empty()
    }

    /// Whether it has each pattern that the other has.
    pub fn includes(&self, other: &Self) -> bool {
        let has = |ours: &[String], theirs: &[String]| theirs.iter().all(|it| ours.contains(it));
        has(&self.not_starter, &other.not_starter) && has(&self.two_approvers, &other.two_approvers)
    }

    /// A rule for one of a fleet's clusters holds for the fleet.
    pub fn rule_for(&self, clusters: &[String]) -> ApprovalRule {
        let covers = |patterns: &[String]| {
            let mut patterns = patterns.iter().cloned().map(NamePattern);
            patterns.any(|pattern| clusters.iter().any(|name| is_match(&pattern, name)))
        };
        ApprovalRule {
            not_starter: covers(&self.not_starter),
            two_approvers: covers(&self.two_approvers),
        }
    }

    /// A sentence about the first of the clusters that has a rule.
    pub(super) fn describe(&self, clusters: &[String]) -> Option<String> {
        clusters.iter().find_map(|cluster| {
            let rule = self.rule_for(std::slice::from_ref(cluster));
            let who = if rule.two_approvers {
                "two approvers"
            } else {
                "an approver other than the starter"
            };
            rule.applies().then(|| format!("cluster {cluster} needs {who}"))
        })
    }
}

fn is_match(pattern: &NamePattern, name: &str) -> bool {
    if name.starts_with(ID_PREFIX) { pattern.0 == name } else { pattern.matches(name) }
}

impl ApprovalRule {
    pub fn applies(self) -> bool {
        self.not_starter || self.two_approvers
    }

    /// Whether it asks for all that the other does.
    pub fn includes(self, other: Self) -> bool {
        self.not_starter >= other.not_starter && self.two_approvers >= other.two_approvers
    }
}

impl Runner {
    /// What a server last recorded. A journal that does not exist has none.
    pub fn approval_rules(&self) -> Result<ApprovalRules, Failure> {
        self.recorded(&RULES)
    }

    pub(super) fn recorded<T>(&self, document: &Document<T>) -> Result<T, Failure>
    where
        T: DeserializeOwned + Default,
    {
        match self.documents() {
            Ok(documents) => Ok(documents.read(document)?.unwrap_or_default()),
            Err(failure) if failure.kind == FailureClass::NotFound => Ok(T::default()),
            Err(failure) => Err(failure),
        }
    }

    /// A missing document stands for the default, so a journal without rules gets none.
    pub(super) fn record<T>(&self, document: &Document<T>, value: &T) -> Result<(), Failure>
    where
        T: Serialize + DeserializeOwned + Default + PartialEq,
    {
        if self.recorded(document).is_ok_and(|known| known == *value) {
            return Ok(());
        }
        self.documents()?.write(document, value)
    }
}
