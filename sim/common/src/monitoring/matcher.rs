//! Label matchers, as Prometheus and Alertmanager evaluate them.

use regex::Regex;
use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Matcher {
    pub name: String,
    pub value: String,
    pub is_regex: bool,
    #[serde(default = "yes")]
    pub is_equal: bool,
}

fn yes() -> bool {
    true
}

impl Matcher {
    /// Parses `a="b", c=~"d"`.
    pub(crate) fn parse_all(text: &str) -> Result<Vec<Self>, String> {
        let mut rest = text.trim();
        let mut found = vec![];
        while !rest.is_empty() {
            let end = rest
                .find(|c: char| !(c.is_ascii_alphanumeric() || c == '_'))
                .ok_or("a label without a value")?;
            let (name, after) = rest.split_at(end);
            let after = after.trim_start();
            let sign = ["=~", "!~", "!=", "="]
                .into_iter()
                .find(|sign| after.starts_with(sign))
                .ok_or("no operator after a label")?;
            let quoted = after[sign.len()..]
                .trim_start()
                .strip_prefix('"')
                .ok_or("a value without quotes")?;
            let (value, after) = quoted.split_once('"').ok_or("an unterminated value")?;
            let matcher = Self {
                name: name.to_owned(),
                value: value.to_owned(),
                is_regex: sign.ends_with('~'),
                is_equal: sign.starts_with('='),
            };
            matcher.check()?;
            found.push(matcher);
            rest = after.trim_start().trim_start_matches(',').trim_start();
        }
        Ok(found)
    }

    pub(super) fn check(&self) -> Result<(), String> {
        if self.name.is_empty() {
            return Err("invalid label name \"\"".to_owned());
        }
        if self.is_regex && self.anchored().is_none() {
            return Err(format!("invalid regular expression {:?}", self.value));
        }
        Ok(())
    }

    /// Whether it selects these labels. A missing label counts as empty.
    pub fn matches(&self, labels: &Value) -> bool {
        let value = labels[&self.name].as_str().unwrap_or_default();
        let is_hit = if self.is_regex {
            self.anchored().is_some_and(|regex| regex.is_match(value))
        } else {
            self.value == value
        };
        is_hit == self.is_equal
    }

    fn anchored(&self) -> Option<Regex> {
        Regex::new(&format!("^(?:{})$", self.value)).ok()
    }
}
