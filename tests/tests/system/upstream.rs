//! Checks that the code referenced in docs/dev/upstream.md exists, as do the rows referenced by
//! tests, and that each row says which releases were read or run.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

/// One row of the page's tables.
struct Row {
    id: String,
    upstream: String,
    evidence: String,
    code: String,
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn page() -> Result<String> {
    std::fs::read_to_string(root().join("docs/dev/upstream.md")).context("docs/dev/upstream.md")
}

/// The rows that begin with an id; headings and rules do not.
fn rows(page: &str) -> Result<Vec<Row>> {
    let lines = page.lines().filter(|line| line.starts_with("| `"));
    let row = |line: &str| {
        let cells: Vec<&str> = line.trim_matches('|').split('|').map(str::trim).collect();
        let [id, _, upstream, evidence, code] = cells[..] else {
            anyhow::bail!("not five cells: {line}")
        };
        Ok(Row {
            id: id.trim_matches('`').to_owned(),
            upstream: upstream.to_owned(),
            evidence: evidence.to_owned(),
            code: code.to_owned(),
        })
    };
    lines.map(row).collect()
}

/// The spans in backticks.
fn spans(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Whether a source file defines an item of this name.
fn defines(source: &str, item: &str) -> bool {
    const KEYWORDS: [&str; 7] = ["fn", "struct", "enum", "const", "static", "trait", "type"];
    let code = source.lines().filter(|line| !line.trim_start().starts_with("//"));
    code.into_iter().any(|line| {
        let words: Vec<&str> = line
            .split(|c: char| !c.is_alphanumeric() && c != '_')
            .filter(|word| !word.is_empty())
            .collect();
        words.windows(2).any(|pair| KEYWORDS.contains(&pair[0]) && pair[1] == item)
    })
}

/// Errors in a row's code locations: a file, followed by items in it.
fn missing(row: &Row) -> Vec<String> {
    let mut source = None;
    let mut wrong = Vec::new();
    for span in spans(&row.code) {
        if span.contains('/') {
            source = std::fs::read_to_string(root().join(span)).ok();
            wrong.extend(source.is_none().then(|| format!("{}: there is no file {span}", row.id)));
        } else if source.as_ref().is_some_and(|source| !defines(source, span)) {
            wrong.push(format!("{}: no item {span} in its file", row.id));
        }
    }
    if source.is_none() && wrong.is_empty() {
        wrong.push(format!("{}: names no file of ours", row.id));
    }
    wrong
}

fn sources(dir: &Path, found: &mut Vec<PathBuf>) -> Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let is_build_output = name == "target" && dir.join("Cargo.toml").exists();
        if path.is_dir() && !is_build_output && !name.starts_with('.') {
            sources(&path, found)?;
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    Ok(())
}

fn is_row_id(text: &str) -> bool {
    text.contains('-')
        && text
            .chars()
            .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '-' | '.'))
}

/// The rows that a comment names after `upstream:`, separated by commas.
fn named(line: &str) -> impl Iterator<Item = &str> {
    let comment = line.trim_start().strip_prefix("//").unwrap_or_default();
    let list = comment.split_once("upstream: ").map_or("", |(_, list)| list);
    let ids = list.split(", ").map(|part| {
        part.trim_start_matches('`').split([' ', '`', ')', ';']).next().unwrap_or_default()
    });
    ids.map(|id| id.trim_end_matches('.')).take_while(|id| is_row_id(id))
}

/// Whether a text names a version, a date or a commit. The name of a branch is none of them.
fn names_a_release(text: &str) -> bool {
    let words: Vec<&str> = text.split([' ', ',']).collect();
    let is_numbers = |word: &str, separator: char| {
        word.contains(separator) && word.split(separator).all(|n| n.parse::<u32>().is_ok())
    };
    let is_version = |word: &str| is_numbers(word.trim_start_matches('v'), '.');
    let is_date = |word: &str| word.len() == 10 && is_numbers(word, '-');
    let is_hash = |word: &str| word.len() >= 7 && word.chars().all(|c| c.is_ascii_hexdigit());
    words.iter().any(|word| is_version(word) || is_date(word))
        || words.windows(2).any(|pair| pair[0] == "commit" && is_hash(pair[1]))
}

/// Whether a cell is `read: RELEASES` or `read: RELEASES; run: RELEASES`.
fn is_evidence(cell: &str) -> bool {
    let is_read = |part: &str| {
        part.strip_prefix("read: ")
            .is_some_and(|releases| releases == "all" || names_a_release(releases))
    };
    let is_run = |part: &str| part.strip_prefix("run: ").is_some_and(names_a_release);
    match cell.split("; ").collect::<Vec<_>>()[..] {
        [read] => is_read(read),
        [read, run] => is_read(read) && is_run(run),
        _ => false,
    }
}

#[test]
fn each_row_says_which_releases_were_read_or_run() -> Result<()> {
    let rows = rows(&page()?)?;
    let wrong = rows.iter().filter(|row| !is_evidence(&row.evidence));
    let wrong: Vec<String> = wrong.map(|row| format!("{}: {}", row.id, row.evidence)).collect();
    assert!(
        wrong.is_empty(),
        "write \"read: 4.14 to 4.23\" or \"read: all; run: 4.20\"; without releases, name a \
         commit or a date:\n{}",
        wrong.join("\n")
    );
    Ok(())
}

#[test]
fn a_branch_alone_is_no_evidence() {
    for (cell, is_accepted) in [
        ("read: all", true),
        ("read: 4.14 to 4.23; run: 4.20, in part", true),
        ("read: Kube-OVN v1.16.1", true),
        ("read: commit 6723beac", true),
        ("read: main of 2026-08-21", true),
        ("4.20", false),
        ("read: main", false),
        ("read: API v1", false),
        ("read: main; run: 4.20", false),
        ("read: 4.20; run: all", false),
        ("read: 4.20; 4.21", false),
        ("run: 4.20", false),
    ] {
        assert_eq!(is_evidence(cell), is_accepted, "{cell}");
    }
}

#[test]
fn each_code_location_exists() -> Result<()> {
    let rows = rows(&page()?)?;
    let wrong: Vec<String> = rows.iter().flat_map(missing).collect();
    assert!(!rows.is_empty() && wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}

#[test]
fn row_ids_are_unique_and_sources_are_linked() -> Result<()> {
    let page = page()?;
    let mut ids = BTreeSet::new();
    for row in rows(&page)? {
        let source = row.upstream.split_once(']').map_or("", |(source, _)| source);
        assert!(
            source.starts_with('[') && page.contains(&format!("\n{source}]: https://")),
            "{}: no linked source",
            row.id
        );
        assert!(is_row_id(&row.id), "{}: write it in kebab-case", row.id);
        assert!(ids.insert(row.id.clone()), "{} is there twice", row.id);
    }
    Ok(())
}

#[test]
fn each_row_that_a_comment_names_exists() -> Result<()> {
    let ids: BTreeSet<String> = rows(&page()?)?.into_iter().map(|row| row.id).collect();
    let mut files = Vec::new();
    sources(&root(), &mut files)?;
    for path in &files {
        let source = std::fs::read_to_string(path)?;
        let unknown: Vec<&str> =
            source.lines().flat_map(named).filter(|id| !ids.contains(*id)).collect();
        assert!(
            unknown.is_empty(),
            "{}: docs/dev/upstream.md has no row {}",
            path.display(),
            unknown.join(", ")
        );
    }
    Ok(())
}
