//! In the help and the manual, a worker is a node, and a mirror is a registry.

use std::fs;
use std::path::Path;

use regex::Regex;

use crate::support::CliHarness;

/// Phrases in which a worker is likely a process, or a mirror the copy of a journal.
const SUSPECT: &str = r"(?ix)
    \b(a|the|its|no|any|this|that|another|other|older|running)\ worker\b
    | \bworkers?\ (drives?|holds?|claims?|process)\b
    | --mirror\b
    | \b(required|journal's)\ mirror\b
    | \bmirror\ of\ (a|the|its)\ journal";

/// What follows such a phrase if it is about a node after all.
const OF_A_NODE: [&str; 5] = [" node", " pool", " reboots", " runs RHEL", "'s update"];

fn misuses(suspect: &Regex, text: &str) -> Vec<String> {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let mut found = Vec::new();
    for phrase in suspect.find_iter(&text) {
        let rest = &text[phrase.end()..];
        if !OF_A_NODE.iter().any(|words| rest.starts_with(words)) {
            found.push(text[phrase.start()..].chars().take(50).collect());
        }
    }
    found
}

/// The text of a Markdown or man page, but for the lines that list former names.
fn page_text(path: &Path) -> String {
    let text = fs::read_to_string(path).expect("a page is text");
    let text = text.replace(r"\-", "-").replace(r"\*(Aq", "'");
    let lines = text.lines().filter(|line| !line.contains("are aliases of"));
    lines.collect::<Vec<_>>().join("\n")
}

#[test]
fn help_and_manual_say_runner_and_replica() {
    let suspect = Regex::new(SUSPECT).expect("it is valid");
    let sample = "Stop the\nworker, and pass --mirror. A worker node pulls from the mirror.";
    assert_eq!(misuses(&suspect, sample).len(), 2);

    let cli = CliHarness::new();
    let man = cli.path("man");
    assert_eq!(cli.windlass(&["man", &man.display().to_string()]).code, 0);
    let mut pages = windlass_tests::manual::pages();
    let entries = fs::read_dir(man).expect("it exists");
    pages.extend(entries.map(|entry| entry.expect("it is readable").path()));
    let mut wrong = Vec::new();
    for page in pages {
        for phrase in misuses(&suspect, &page_text(&page)) {
            wrong.push(format!("{}: {phrase}", page.display()));
        }
    }
    assert!(
        wrong.is_empty(),
        "write \"runner\", \"worker node\" or \"replica\":\n{}",
        wrong.join("\n")
    );
}
