//! Checks the links, the index and the generated parts of the manual.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The text files under a directory. Recorded histories keep the texts of their release.
pub(crate) fn texts(dir: &Path) -> Result<Vec<(PathBuf, String)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let is_output = dir.join("Cargo.toml").exists()
            && ["target", "dist"].iter().any(|name| path.ends_with(name));
        let is_recorded = dir.ends_with("histories") && path.is_dir();
        if is_output || is_recorded || path.ends_with(".git") {
            continue;
        }
        if path.is_dir() {
            found.extend(texts(&path)?);
        } else if path.is_file()
            && let Ok(text) = String::from_utf8(fs::read(&path)?)
        {
            found.push((path, text));
        }
    }
    Ok(found)
}

fn is_page(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == "md")
}

/// The lines outside code blocks.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    let mut is_code = false;
    page.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    })
}

/// The targets of a page's relative links.
fn links(page: &str) -> impl Iterator<Item = &str> {
    prose(page)
        .flat_map(|line| line.split("](").skip(1))
        .filter_map(|rest| rest.split(')').next())
        .filter(|target| !target.contains("://"))
}

/// The anchors that GitHub gives to a page's headings.
fn anchors(page: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for heading in prose(page).filter(|line| line.starts_with('#')) {
        let words = heading.trim_start_matches('#').trim().to_lowercase();
        let mut name = words.replace(' ', "-");
        name.retain(|letter| letter.is_alphanumeric() || matches!(letter, '-' | '_'));
        let mut anchor = name.clone();
        let mut repeats = 0;
        while !found.insert(anchor) {
            repeats += 1;
            anchor = format!("{name}-{repeats}");
        }
    }
    found
}

/// Whether a link in the file `from` leads to a file, and to its heading if it names one.
fn resolves(from: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = match file {
        "" => from.to_owned(),
        _ => from.with_file_name(file),
    };
    match anchor {
        "" => target.exists(),
        _ => fs::read_to_string(target).is_ok_and(|page| anchors(&page).contains(anchor)),
    }
}

#[test]
fn every_link_leads_to_a_file_and_its_heading() -> Result<()> {
    let readme = root().join("README.md");
    assert!(resolves(&readme, "docs/start/install.md#with-cargo"));
    assert!(!resolves(&readme, "docs/start/install.md#without-cargo"));
    assert!(!resolves(&readme, "install.md"));
    let mut broken = Vec::new();
    for (path, page) in texts(&root())?.iter().filter(|(path, _)| is_page(path)) {
        let name = path.strip_prefix(root())?.display();
        let wrong = links(page).filter(|link| !resolves(path, link));
        broken.extend(wrong.map(|link| format!("{name}: {link}")));
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
    Ok(())
}

#[test]
fn every_page_that_the_code_names_exists() -> Result<()> {
    let mut missing = Vec::new();
    for (path, text) in texts(&root())?.iter().filter(|(path, _)| !is_page(path)) {
        let name = path.strip_prefix(root())?.display();
        let pages = text.split("docs/").skip(1).filter_map(|rest| {
            let stem =
                rest.find(|letter: char| !letter.is_alphanumeric() && !"-/".contains(letter))?;
            rest[stem..].starts_with(".md").then(|| &rest[..stem + 3])
        });
        let wrong = pages.filter(|page| !root().join("docs").join(page).exists());
        missing.extend(wrong.map(|page| format!("{name}: {page}")));
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
    Ok(())
}

/// Messages name a section as `"Heading" in docs/PAGE`, and recorded histories keep those texts.
#[test]
fn every_section_that_a_message_names_exists() -> Result<()> {
    let pages = texts(&root().join("docs"))?;
    let mut named = Vec::new();
    for (path, source) in texts(&root())? {
        if path.extension().is_none_or(|ending| ending != "rs") {
            continue;
        }
        let lines = source.lines().map(str::trim_start);
        let source: String = lines.map(|line| line.trim_end_matches('\\')).collect();
        for (at, between) in source.match_indices(concat!("\\\" in ", "docs/")) {
            let heading = source[..at].rsplit('"').next().context("a heading")?;
            let page = source[at + between.len()..].split_inclusive(".md").next();
            named.push((heading.to_owned(), PathBuf::from(page.context("a page")?)));
        }
    }
    assert!(named.len() > 3, "{named:?}");
    named.retain(|(heading, page)| {
        let line = format!("# {heading}\n");
        !pages.iter().any(|(path, text)| {
            path.ends_with(Path::new("docs").join(page)) && text.contains(&line)
        })
    });
    assert!(named.is_empty(), "{named:?}");
    Ok(())
}

#[test]
fn the_index_lists_every_page() -> Result<()> {
    let index = fs::read_to_string(root().join("docs/README.md"))?;
    let files = links(&index).filter_map(|link| link.split('#').next());
    let listed = files.chain(["README.md"]);
    let listed: Vec<PathBuf> = listed.map(|page| root().join("docs").join(page)).collect();
    let mut unlisted = texts(&root().join("docs"))?;
    unlisted.retain(|(path, _)| is_page(path) && !listed.contains(path));
    let unlisted: Vec<&PathBuf> = unlisted.iter().map(|(path, _)| path).collect();
    assert!(unlisted.is_empty(), "{unlisted:?}");
    Ok(())
}

/// The line above each block of commands, with the number of the block's first line.
fn marks(page: &str) -> Vec<(usize, &str)> {
    let lines: Vec<&str> = page.lines().map(str::trim_start).collect();
    let fences = (1..lines.len()).filter(|at| lines[*at].starts_with("```"));
    fences
        .step_by(2)
        .filter(|at| ["```", "```sh", "```bash", "```console"].contains(&lines[*at]))
        .map(|at| (at + 1, lines[at - 1]))
        .collect()
}

/// Catches: a page gains commands that look tested and are not, or their test is gone.
#[test]
fn every_block_of_commands_is_run_or_marked_as_not_run() -> Result<()> {
    let tests = texts(&root().join("tests/tests"))?;
    let exists = |name: &str| {
        let function = format!("fn {name}(");
        root().join(name).is_file() || tests.iter().any(|(_, code)| code.contains(&function))
    };
    let is_mark = |line: &str| {
        let runner = line.strip_prefix("<!-- run by ").and_then(|rest| rest.strip_suffix(" -->"));
        line == "<!-- not run -->" || line.starts_with("<!-- screen:") || runner.is_some_and(exists)
    };
    assert_eq!(marks("Type:\n```\nls\n```\n```yaml\n```"), [(2, "Type:")]);
    assert!(!is_mark("<!-- run by no_such_test -->"));
    let mut unmarked = Vec::new();
    for path in windlass_tests::manual::pages() {
        let name = path.strip_prefix(root())?;
        if name.starts_with("docs/dev") {
            continue;
        }
        for (line, mark) in marks(&fs::read_to_string(&path)?) {
            if !is_mark(mark) {
                unmarked.push(format!("{}:{line}", name.display()));
            }
        }
    }
    assert!(
        unmarked.is_empty(),
        "make each a screen, or put `<!-- run by TEST -->` or `<!-- not run -->` above it: \
         {unmarked:#?}"
    );
    Ok(())
}

#[test]
fn the_workflow_in_the_readme_is_its_source() -> Result<()> {
    let readme = fs::read_to_string(root().join("README.md"))?;
    let (_, rest) = readme.split_once("```rust\n").context("no Rust block")?;
    let (shown, _) = rest.split_once("```").context("the block has no end")?;
    let shown: Vec<&str> = shown.lines().collect();
    let source = fs::read_to_string(root().join("workflows/src/network/sdn_to_ovn.rs"))?;
    let source: Vec<&str> = source.lines().map(str::trim_start).collect();
    assert!(shown.len() >= 10, "{shown:#?}");
    let is_in_source = source.windows(shown.len()).any(|lines| lines == shown);
    assert!(is_in_source, "copy these lines again: {shown:#?}");
    Ok(())
}

/// Has a script compare the pages that it makes with what the command prints today.
fn assert_up_to_date(script: &str) -> Result<()> {
    let check = Command::new(root().join(script))
        .arg("--check")
        .arg(windlass_tests::windlass())
        .output()?;
    let why = String::from_utf8_lossy(&check.stderr);
    assert!(check.status.success(), "{why}");
    Ok(())
}

#[test]
fn every_screen_is_what_its_commands_print() -> Result<()> {
    assert_up_to_date("scripts/screens")
}

#[test]
fn the_reference_of_commands_is_their_help() -> Result<()> {
    assert_up_to_date("scripts/commands")
}

#[test]
fn the_generated_tables_are_what_the_code_declares() -> Result<()> {
    let script = root().join("scripts/reference");
    let check = Command::new(script).arg("--check").output()?;
    let why = String::from_utf8_lossy(&check.stderr);
    assert!(check.status.success(), "{why}");
    Ok(())
}
