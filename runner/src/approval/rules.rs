//! The rules, and where a journal keeps them.

use std::fs;
use std::io;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::documents::replace_file::replace_file;
use crate::failure::{Failure, FailureClass};
use crate::rollout::NamePattern;
use crate::runner::Runner;

const KEY: &str = "approval-rules.json";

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
            rule.applies()
                .then(|| format!("cluster {cluster} needs {who}"))
        })
    }
}

fn is_match(pattern: &NamePattern, name: &str) -> bool {
    if name.starts_with(ID_PREFIX) {
        pattern.0 == name
    } else {
        pattern.matches(name)
    }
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
        self.stored(KEY)
    }

    pub(super) fn store_rules(&self, rules: &ApprovalRules) -> Result<(), Failure> {
        self.store(KEY, rules)
    }

    /// Reads a file in the journal's directory, or a value in etcd.
    pub(super) fn stored<T: DeserializeOwned + Default>(&self, key: &str) -> Result<T, Failure> {
        let text = match self.etcd() {
            Ok(Some(store)) => store.value(key)?.map(|value| value.text),
            Ok(None) => {
                let path = self.unchecked_dir()?.join(key);
                match fs::read_to_string(&path) {
                    Ok(text) => Some(text),
                    Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                    Err(error) => return Err(Failure::io("reading", &path, &error)),
                }
            }
            Err(failure) if failure.kind == FailureClass::NotFound => None,
            Err(failure) => return Err(failure),
        };
        let value = text.map(|text| serde_json::from_str(&text)).transpose();
        Ok(value
            .map_err(|error| unusable(key, &error))?
            .unwrap_or_default())
    }

    pub(super) fn store<T>(&self, key: &str, value: &T) -> Result<(), Failure>
    where
        T: Serialize + DeserializeOwned + Default + PartialEq,
    {
        if self.stored::<T>(key).is_ok_and(|known| known == *value) {
            return Ok(());
        }
        let text = serde_json::to_string(value).map_err(|error| unusable(key, &error))?;
        if let Some(store) = self.etcd()? {
            return Ok(store.put_value(key, &text)?);
        }
        replace_file(self.unchecked_dir()?, key, &text)
    }
}

fn unusable(key: &str, error: &serde_json::Error) -> Failure {
    Failure::new(
        FailureClass::Failed,
        format!("the journal's {key} is not valid: {error}"),
        "start `windlass serve` with its --roles-file, which records the rules again",
    )
}
