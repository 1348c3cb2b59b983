//! Choosing clusters by name and by label.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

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

/// A selector as `kubectl get -l` takes it: `env=prod,region in (eu,us),!edge`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LabelQuery {
    text: String,
    terms: Vec<LabelCondition>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct LabelCondition {
    key: String,
    /// `None` accepts any value.
    values: Option<Vec<String>>,
    is_negated: bool,
}

impl LabelQuery {
    pub fn matches(&self, labels: &Labels) -> bool {
        self.terms.iter().all(|term| {
            let is_listed = |value: &String| term.values.as_ref().is_none_or(|v| v.contains(value));
            labels.get(&term.key).is_some_and(is_listed) != term.is_negated
        })
    }
}

impl fmt::Display for LabelQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl FromStr for LabelQuery {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut is_inside = false;
        let parts = text.split(|c| {
            is_inside = c == '(' || (is_inside && c != ')');
            c == ',' && !is_inside
        });
        let terms: Option<Vec<_>> = parts.map(|part| LabelCondition::parse(part.trim())).collect();
        Ok(Self {
            text: text.to_owned(),
            terms: terms.ok_or_else(|| format!("{text:?} is not a label selector"))?,
        })
    }
}

impl LabelCondition {
    fn parse(text: &str) -> Option<Self> {
        let is_word = |c: char| c.is_ascii_alphanumeric() || "-_./".contains(c);
        let is_absent = text.starts_with('!');
        let text = text.strip_prefix('!').unwrap_or(text).trim_start();
        let (key, rest) = text.split_at(text.find(|c| !is_word(c)).unwrap_or(text.len()));
        let rest = rest.trim_start();
        let (values, is_negated) = match rest {
            "" => (None, is_absent),
            _ if is_absent => return None,
            _ => {
                let mut operators = ["!=", "==", "=", "notin", "in"].into_iter();
                let operator = operators.find(|operator| rest.starts_with(operator))?;
                let mut list = rest[operator.len()..].trim();
                if operator.ends_with("in") {
                    list = list.strip_prefix('(')?.strip_suffix(')')?;
                }
                let values = list.split(',').map(|value| value.trim().to_owned());
                let values: Vec<String> = values.collect();
                (Some(values), ["!=", "notin"].contains(&operator))
            }
        };
        let mut listed = values.iter().flatten();
        (!key.is_empty() && listed.all(|value| value.chars().all(is_word))).then(|| Self {
            key: key.to_owned(),
            values,
            is_negated,
        })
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
