//! Reads the `oc` and `kubectl` commands in our messages and in the manual. One that lacks its
//! namespace goes to the current project, which may be another team's or hosted cluster's.

use std::path::Path;

use anyhow::Result;
use windlass_history::report::printed_command::ClientCommand;

use crate::manual::{root, texts};

/// The resources in our commands that have no namespace.
const CLUSTER_WIDE: [&str; 21] = [
    "certificatesigningrequests",
    "clustercatalogs",
    "clusterextensions",
    "clusteroperators",
    "clusterversions",
    "etcds",
    "hostsubnets",
    "machineconfigpools",
    "machineconfigs",
    "machineosbuilds",
    "managedclusters",
    "mutatingwebhookconfigurations",
    "namespaces",
    "networks",
    "nodehealthchecks",
    "nodes",
    "persistentvolumes",
    "pinnedimagesets",
    "validatingadmissionpolicies",
    "validatingadmissionpolicybindings",
    "validatingwebhookconfigurations",
];

/// Texts that speak of a command, and are not for pasting.
const MENTIONS: [&str; 1] = ["oc delete hostedcluster"];

/// The string literals of a source file, up to its tests, each with its continuations joined.
fn literals(source: &str) -> Vec<String> {
    let code = source.split("#[cfg(test)]\nmod tests {").next();
    let mut rest = code.unwrap_or_default();
    let mut found = Vec::new();
    while let Some(at) = rest.find(['"', '/', '\'']) {
        let (before, from) = rest.split_at(at);
        rest = &from[1..];
        if from.starts_with("//") {
            rest = from.split_once('\n').map_or("", |(_, next)| next);
        } else if let Some(next) = from.strip_prefix("'\"'") {
            rest = next;
        } else if from.starts_with('"') && before.ends_with("r#") {
            let (text, next) = rest.split_once("\"#").unwrap_or((rest, ""));
            found.push(text.to_owned());
            rest = next;
        } else if from.starts_with('"') {
            let (text, next) = unescaped(rest);
            found.push(text);
            rest = next;
        }
    }
    found
}

/// Reads a literal from after its opening quote. Returns its text, and the code that follows.
fn unescaped(mut rest: &str) -> (String, &str) {
    let mut text = String::new();
    while let Some(at) = rest.find(['"', '\\']) {
        text.push_str(&rest[..at]);
        let Some(escape) = rest[at..].strip_prefix('\\') else {
            return (text, &rest[at + 1..]);
        };
        let mut letters = escape.chars();
        let letter = letters.next();
        rest = letters.as_str();
        match letter {
            Some('\n') => rest = rest.trim_start(),
            Some('n') => text.push('\n'),
            other => text.extend(other),
        }
    }
    (text, "")
}

/// The lines of a page. Markdown joins those of a paragraph, so a command may span two.
fn page_lines(page: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for (number, part) in page.split("```").enumerate() {
        if number % 2 == 0 {
            lines.extend(part.split("\n\n").map(|it| it.replace('\n', " ")));
        } else {
            let code = part.replace("\\\n", "");
            lines.extend(code.lines().map(|it| it.trim_start_matches("$ ").to_owned()));
        }
    }
    lines
}

/// What a person reads of a file. The simulator and tests print no advice.
fn printed_lines(path: &Path, text: &str) -> Vec<String> {
    let is_for_tests = path.iter().any(|part| {
        ["sim", "tests", "tests.rs", "testing"].contains(&part.to_str().unwrap_or_default())
    });
    match path.extension().and_then(|it| it.to_str()) {
        Some("md") if !path.starts_with("docs/dev") && !is_for_tests => page_lines(text),
        Some("rs") if !is_for_tests => {
            let literals = literals(text);
            let lines = literals.iter().flat_map(|it| it.lines());
            lines.map(str::to_owned).collect()
        }
        _ => Vec::new(),
    }
}

fn lacks_namespace(command: &ClientCommand<'_>) -> bool {
    let is_namespaced = |resource: &String| {
        let name = resource.split('.').next().unwrap_or_default();
        // A placeholder stands for the object, and may bring its namespace.
        name.starts_with(|it: char| it.is_ascii_lowercase()) && !CLUSTER_WIDE.contains(&name)
    };
    !command.names_namespace()
        && command.resources().iter().any(is_namespaced)
        && !MENTIONS.contains(&command.text)
}

#[test]
fn every_printed_command_names_its_namespace() -> Result<()> {
    let root = root();
    let mut count = 0;
    let mut faults = Vec::new();
    for (path, text) in texts(&root)? {
        let path = path.strip_prefix(&root)?;
        for line in printed_lines(path, &text) {
            for command in ClientCommand::all_in(&line) {
                count += 1;
                if lacks_namespace(&command) {
                    faults.push(format!("{}: {}", path.display(), command.text));
                }
            }
        }
    }
    assert!(count > 200, "only {count} commands were found");
    assert!(faults.is_empty(), "add -n or -A, or list the resource in CLUSTER_WIDE: {faults:#?}");
    Ok(())
}
