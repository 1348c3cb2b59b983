//! What a hook is told, and what it reports.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use windlass_cluster::Cluster;
use windlass_engine::secrets::scrub_output;
use windlass_engine::{ActivityContext, ActivityError, RunId};

/// Starts the summary of every step of a hook, and the text of its temporary changes.
pub const HOOK: &str = "hook ";

/// How many characters are kept from the end of an output.
const LONGEST_OUTPUT: usize = 2000;

/// The same from the start of a run's error.
const LONGEST_ERROR: usize = 4000;

#[rustfmt::skip]
pub(super) const NAMES: [&str; 11] = [
    // The hook's name.
    "hook",
    // `before`, `after`, `undo` or `failure`.
    "point",
    // The stage's name in gates: `pool-worker`.
    "step",
    // The stage's name without its kind: `worker`.
    "name",
    // The stage's description: `update pool worker`.
    "what",
    // The workflow: `eus-update`.
    "workflow",
    // The hosted cluster, if any: `clusters/shop`.
    "hosted",
    // Why the run failed, or `cancelled`.
    "error",
    // The run's short id: `3f9a1c2e`.
    "run",
    // The kubeconfig's context.
    "cluster",
    // Unique to one execution: the same after a crash, and new after an approved retry.
    "key",
];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HookPoint {
    #[default]
    Before,
    After,
    Undo,
    Failure,
}

impl fmt::Display for HookPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Before => "before",
            Self::After => "after",
            Self::Undo => "undo",
            Self::Failure => "failure",
        })
    }
}

/// One execution of a hook.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HookContext {
    pub hook: String,
    pub point: HookPoint,
    /// The stage's name in gates: `pool-worker`.
    pub step: String,
    /// The same without its kind: `worker`.
    pub name: String,
    /// The stage's description.
    pub what: String,
    pub workflow: String,
    /// The hosted cluster that the run works on.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub hosted: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub error: String,
    /// Counts the run's executions of hooks. A retry that a person approves is a new one.
    pub number: u32,
}

fn summary_start(hook: &str) -> String {
    format!("{HOOK}{hook}")
}

/// The hook whose step has this summary. Plans up to release 0.6 have nothing else to tell it by.
pub fn hook_in_summary(summary: &str) -> Option<&str> {
    summary.strip_prefix(HOOK)?.split(' ').next()
}

impl HookContext {
    /// `hook drain before pool-worker`.
    pub fn title(&self) -> String {
        let start = summary_start(&self.hook);
        let step = &self.step;
        match self.point {
            HookPoint::Before | HookPoint::After => format!("{start} {} {step}", self.point),
            HookPoint::Undo => format!("{start} undone after {step}"),
            HookPoint::Failure => format!("{start} on failure"),
        }
    }

    pub(super) fn variables(&self, cx: &ActivityContext<Cluster>) -> Variables {
        self.variables_of(cx.attempt().run, cx.world().program_kubeconfig().context)
    }

    pub(super) fn variables_of(&self, run: RunId, cluster: String) -> Variables {
        let values: [String; NAMES.len()] = [
            self.hook.clone(),
            self.point.to_string(),
            self.step.clone(),
            self.name.clone(),
            self.what.clone(),
            self.workflow.clone(),
            self.hosted.clone(),
            printable(&self.error).take(LONGEST_ERROR).collect(),
            format!("{run:#}"),
            cluster,
            format!("{run}-{}", self.number),
        ];
        Variables(NAMES.into_iter().zip(values).collect())
    }
}

/// The values of [`NAMES`].
#[derive(Serialize)]
pub(super) struct Variables(BTreeMap<&'static str, String>);

impl Variables {
    pub(super) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub(super) fn environment(&self) -> impl Iterator<Item = (String, &str)> {
        let all = self.0.iter();
        all.map(|(name, value)| (format!("WINDLASS_{}", name.to_uppercase()), value.as_str()))
    }

    /// Each value becomes one segment of a path, or one value in a query.
    pub(super) fn fill_url(&self, template: &str) -> String {
        fill(template, |name| {
            self.get(name).bytes().fold(String::new(), |mut url, byte| {
                if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
                    url.push(byte.into());
                } else {
                    // Writing to a string can't fail.
                    let _ = write!(url, "%{byte:02X}");
                }
                url
            })
        })
    }

    /// Fills the strings, so a value can't change the shape.
    pub(super) fn fill_json(&self, template: &Value) -> Value {
        match template {
            Value::String(text) => fill(text, |name| self.get(name).to_owned()).into(),
            Value::Array(items) => items.iter().map(|it| self.fill_json(it)).collect(),
            Value::Object(fields) => {
                let filled = |(name, it): (&String, _)| (name.clone(), self.fill_json(it));
                fields.iter().map(filled).collect()
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => template.clone(),
        }
    }
}

/// Replaces each `{{word}}`. Other braces stay, and so do those in the values.
pub(super) fn fill(template: &str, mut value: impl FnMut(&str) -> String) -> String {
    let is_word = |it: &str| !it.is_empty() && it.bytes().all(|c| c.is_ascii_alphabetic());
    let mut parts = template.split("{{");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once("}}").filter(|(it, _)| is_word(it.trim())) {
            Some((name, rest)) => text.extend([value(name.trim()).as_str(), rest]),
            None => text.extend(["{{", part]),
        }
    }
    text
}

/// The words that [`fill`] would replace.
pub(super) fn placeholders(template: &str) -> Vec<String> {
    let mut names = Vec::new();
    fill(template, |name| {
        names.push(name.to_owned());
        String::new()
    });
    names
}

/// The result of a step of a hook.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HookOutput {
    /// The end of what it printed or answered.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub printed: String,
    /// Why its work may not be done, although there is nothing left to try.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unfinished: Option<String>,
    /// What a patch is about to replace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prior: Option<PriorValues>,
}

/// The values that a patch replaces.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct PriorValues {
    pub uid: String,
    /// Shaped like the patch; `null` where there was nothing.
    pub values: Value,
}

impl HookOutput {
    pub(super) fn of(printed: &[u8]) -> Self {
        let text = String::from_utf8_lossy(printed);
        let text: Vec<char> = printable(text.trim()).collect();
        let cut = text.len().saturating_sub(LONGEST_OUTPUT);
        let mark = (cut > 0).then_some(&'…');
        Self { printed: mark.into_iter().chain(&text[cut..]).collect(), ..Self::default() }
    }

    /// Each line marked as foreign text, after a line break.
    pub fn quoted(&self) -> String {
        let lines = self.printed.lines();
        lines.flat_map(|line| ["\n| ", line]).collect()
    }

    pub(super) fn failure(&self, why: &str) -> ActivityError {
        ActivityError::permanent("hook-failed", format!("{why}{}", self.quoted()))
    }
}

/// Scrubs before anything is cut off: half a secret is no longer recognizable.
fn printable(text: &str) -> impl Iterator<Item = char> {
    let is_shown = |c: &char| !c.is_control() || matches!(c, '\n' | '\t');
    let text: String = text.chars().filter(is_shown).collect();
    scrub_output(&text).chars().collect::<Vec<_>>().into_iter()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_names_its_hook_as_released() {
        let summary = format!("{} on failure", summary_start("page"));
        assert_eq!(summary, "hook page on failure");
        assert_eq!(hook_in_summary(&summary), Some("page"));
        assert_eq!(hook_in_summary("pause pool hook"), None);
    }
}
