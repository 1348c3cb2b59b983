//! Label selectors in the syntax of `oc get -l`. kube can match a selector, but can't parse one.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use kube::core::{Expression, Selector, SelectorExt as _};

/// A selector that a user wrote, such as `env=prod,region in (eu,us),!edge`. It is displayed as it
/// was written.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LabelQuery {
    text: String,
    selector: Selector,
}

impl LabelQuery {
    pub fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        self.selector.matches(labels)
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
        let mut is_in_set = false;
        let parts = text.split(|c| {
            is_in_set = c == '(' || (is_in_set && c != ')');
            c == ',' && !is_in_set
        });
        let selector: Option<Selector> = parts.map(|part| expression(part.trim())).collect();
        let selector = selector.ok_or_else(|| format!("{text:?} is not a label selector"))?;
        Ok(Self { text: text.to_owned(), selector })
    }
}

fn expression(text: &str) -> Option<Expression> {
    let as_key = |text: &str| word(text).filter(|key| !key.is_empty());
    if let Some(key) = text.strip_prefix('!') {
        return Some(Expression::DoesNotExist(as_key(key)?));
    }
    if let Some((head, set)) = text.split_once('(') {
        let values = set.strip_suffix(')')?.split(',').map(word).collect::<Option<_>>()?;
        return match head.trim_end().rsplit_once(char::is_whitespace)? {
            (key, "in") => Some(Expression::In(as_key(key)?, values)),
            (key, "notin") => Some(Expression::NotIn(as_key(key)?, values)),
            _ => None,
        };
    }
    if let Some((key, value)) = text.split_once("!=") {
        return Some(Expression::NotEqual(as_key(key)?, word(value)?));
    }
    match text.split_once('=') {
        Some((key, value)) => Some(Expression::Equal(as_key(key)?, word(value.trim_prefix('='))?)),
        None => Some(Expression::Exists(as_key(text)?)),
    }
}

/// A key or a value. Unlike Kubernetes, this allows `/` anywhere, because the labels in a
/// maintenance file can contain it.
fn word(text: &str) -> Option<String> {
    let text = text.trim();
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_./".contains(c);
    text.chars().all(is_allowed).then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_are_read_as_the_server_reads_them() {
        let labels: BTreeMap<String, String> = [("zone", "a"), ("k.io/gpu", ""), ("site", "eu/1")]
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into();
        for (text, expected) in [
            ("zone=a", Some(true)),
            ("zone==a", Some(true)),
            ("zone!=a", Some(false)),
            ("tier!=web", Some(true)),
            ("zone in (b, a)", Some(true)),
            ("zone in(a), ! tier", Some(true)),
            ("zone notin (a,b),k.io/gpu", Some(false)),
            ("k.io/gpu,zone in (a)", Some(true)),
            ("!k.io/gpu", Some(false)),
            ("k.io/gpu=", Some(true)),
            ("site=eu/1", Some(true)),
            ("/x=c", Some(false)),
            ("", None),
            ("=a", None),
            ("zone=a,", None),
            ("zone===a", None),
            ("zone within (a)", None),
            ("zone in (a", None),
            ("a b=c", None),
        ] {
            let query = text.parse::<LabelQuery>().ok();
            assert_eq!(query.map(|query| query.matches(&labels)), expected, "{text}");
        }
    }
}
