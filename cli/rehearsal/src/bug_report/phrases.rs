//! Finds what is private even if each of its words is public: a reason, a path, `risk-engine`.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use super::strings::{FieldText, strings_in};
use super::words::{is_in_public_name, is_public, pattern, plain_words};

/// A domain or a home directory.
static OWNED: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?x-u) \b (?: [a-z][a-z0-9]* (?:\.com?)? \.(?:com|net|org|dev|cloud|local|internal|[a-z]{2})
            | (?:home|Users)/[A-Za-z.]+ ) \b",
    )
});

static MAILBOX: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"[A-Za-z0-9._]+@[A-Za-z0-9-]+(?:\.[A-Za-z0-9-]+)+"));

/// These look like the domains of countries.
const EXTENSIONS: [&str; 5] = [".rs", ".sh", ".gz", ".db", ".md"];

/// The platform and windlass give these names.
const PLATFORM: [&str; 4] = ["openshift-", "kube-", "windlass", "workerpool-"];

/// The name under which windlass records its own signals.
const OURSELVES: &str = "windlass";

/// The fields of an event that name a person or hold their words, as JSON pointers.
pub(super) fn personal_fields(event: &Value) -> Vec<(String, &str)> {
    let mut found = Vec::new();
    for (kind, body) in event.as_object().into_iter().flatten() {
        let own: &[&str] = match kind.as_str() {
            "ActivityInDoubt" => &[],
            "NoteAdded" => &["/text"],
            "StepMarkedDone" => &["/reason", "/evidence"],
            "SignalReceived" => &[
                "/payload/by",
                "/payload/username",
                "/payload/reason",
                "/payload/engine~1labels/reason",
            ],
            _ => &["/reason", "/host"],
        };
        for field in own.iter().chain(&["/by"]) {
            if let Some(text) = body.pointer(field).and_then(Value::as_str)
                && text != OURSELVES
            {
                found.push((format!("/{kind}{field}"), text));
            }
        }
    }
    found
}

/// The phrases to replace wherever they appear. `strings` are those of the whole report.
///
/// One public word is never a phrase: the sentences around its pseudonym would give it away.
pub(super) fn phrases<'a>(events: &'a [Value], strings: &[FieldText<'a>]) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    for event in events {
        // No other event quotes a note.
        if event["NoteAdded"].is_null() {
            found.extend(personal_fields(event).into_iter().map(|(_, text)| text));
        }
    }
    let options = strings_in(events.first()).into_iter().map(|it| it.text);
    found.extend(options.filter(|text| text.starts_with('/')));
    for string in strings {
        let text = string.text;
        if (string.parent, string.field) == ("blackouts", "reason") || string.field == "username" {
            found.insert(text);
        }
        if is_place(string) || is_workload(string) || is_label(string) {
            found.extend(compound(text));
        }
        let owned = OWNED.find_iter(text).chain(MAILBOX.find_iter(text));
        found.extend(owned.map(|it| it.as_str()).filter(|it| !is_file(it)));
    }
    found.retain(|phrase| plain_words(phrase).count() > 1 && !is_public(phrase));
    found
}

fn is_file(name: &str) -> bool {
    EXTENSIONS.iter().any(|extension| name.ends_with(extension))
}

/// Whether people chose it as the name of a cluster, a node, a pool or a namespace.
pub(super) fn is_place(string: &FieldText<'_>) -> bool {
    let is_name = match string.field {
        "namespace" | "pool" | "node" | "cluster" | "context" | "infrastructureName" => true,
        "name" => matches!(
            string.parent,
            "pools" | "nodes" | "waves" | "cluster" | "clusters" | "Node" | "MachineConfigPool"
        ),
        _ => false,
    };
    is_name && !string.text.is_empty() && !is_of_platform(string.text)
}

fn is_workload(string: &FieldText<'_>) -> bool {
    let kinds = ["Deployment", "StatefulSet", "PodDisruptionBudget"];
    string.field == "name" && kinds.contains(&string.parent) && !is_of_platform(string.text)
}

fn is_label(string: &FieldText<'_>) -> bool {
    let maps = ["labels", "matchLabels", "nodeSelector"];
    let is_value = maps.contains(&string.parent)
        || (string.parent, string.field) == ("matchExpressions", "values");
    is_value && !is_of_platform(string.text)
}

fn is_of_platform(name: &str) -> bool {
    PLATFORM.iter().any(|prefix| name.starts_with(prefix))
}

/// `risk-engine` of `risk-engine-2`: a name that would otherwise stay as it is.
fn compound(mut name: &str) -> Option<&str> {
    while let Some((stem, last)) = name.rsplit_once('-')
        && (last.len() == 1 || last.parse::<u32>().is_ok())
    {
        name = stem;
    }
    (name.split('-').all(is_public) && !is_in_public_name(name)).then_some(name)
}
