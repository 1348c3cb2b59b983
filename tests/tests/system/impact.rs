//! Compares the manual's list of what a run writes with the printed roles, and with whole runs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use windlass_sim::audit::AuditedAccess;
use windlass_workflows::CATALOGUE;

use crate::rbac::granted;

const PAGE: &str = "docs/start/impact.md";

/// The options of `windlass rbac` that add a role, apart from those that name the user's own objects.
const EVERY_ROLE: &str =
    "--with adopt-procedure,alerts,canary,etcd-backup,operators,prepull,rhel,secrets,silence";

/// Pairs of a resource without its API group, and a verb.
type Writes = BTreeSet<(String, String)>;

/// A section of the list. The first one names no workflows, because it is about every run.
#[derive(Default)]
struct Section {
    workflows: Vec<String>,
    writes: Writes,
}

/// The words in backticks.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// The sections by heading, each with the writes of every run added.
fn sections() -> BTreeMap<String, Section> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(PAGE);
    let page = fs::read_to_string(path).expect("the page is there");
    let mut chapters = page.split("\n## ");
    let list = chapters.find(|text| text.starts_with("What a run writes"));
    let mut sections = BTreeMap::new();
    for text in list.expect("it has the list").split("\n### ").skip(1) {
        let (heading, body) = text.split_once('\n').expect("a heading has a text");
        let mut section = Section::default();
        for line in body.lines() {
            if let Some(names) = line.strip_prefix("Workflows: ") {
                section.workflows.extend(quoted(names).map(str::to_owned));
            } else if let ["", resources, verbs, ..] = line.split('|').collect::<Vec<_>>()[..] {
                for resource in quoted(resources) {
                    for verb in verbs.trim().split(", ") {
                        let write = (resource.to_owned(), verb.to_owned());
                        section.writes.insert(write);
                    }
                }
            }
        }
        sections.insert(heading.to_owned(), section);
    }
    let of_every_run = sections.remove("Every run").expect("it is there").writes;
    for section in sections.values_mut() {
        section.writes.extend(of_every_run.iter().cloned());
    }
    sections
}

fn writes(accesses: &BTreeSet<AuditedAccess>) -> Writes {
    let mut found = Writes::new();
    for access in accesses {
        if ["get", "list", "watch"].contains(&access.verb.as_str()) {
            continue;
        }
        let plural = access.resource.split(['.', '/']).next().unwrap_or_default();
        let resource = match access.resource.split_once('/') {
            Some((_, subresource)) => format!("{plural}/{subresource}"),
            None => plural.to_owned(),
        };
        found.insert((resource, access.verb.clone()));
    }
    found
}

/// Fails if a run of this workflow has made a write that the manual does not list.
pub(super) fn assert_listed(workflow: &str, used: &BTreeSet<AuditedAccess>) {
    let mut unlisted = writes(used);
    for section in sections().values() {
        if section.workflows.iter().any(|name| name == workflow) {
            unlisted = &unlisted - &section.writes;
        }
    }
    assert!(unlisted.is_empty(), "{PAGE} lacks these writes of {workflow}: {unlisted:?}");
}

/// Catches: a workflow gains or loses a write, and the manual keeps its old list.
#[test]
fn the_manual_lists_exactly_the_writes_that_the_roles_allow() {
    let mut listed = Vec::new();
    let mut faults = Vec::new();
    for (heading, section) in sections() {
        // No role allows this, because the namespace comes with the roles.
        let mut allowed = Writes::from([("namespaces".to_owned(), "create".to_owned())]);
        for workflow in &section.workflows {
            allowed.extend(writes(&granted(&format!("{workflow} {EVERY_ROLE}"))));
        }
        for (resource, verb) in allowed.difference(&section.writes) {
            faults.push(format!("{heading}: add {verb} of {resource}"));
        }
        for (resource, verb) in section.writes.difference(&allowed) {
            faults.push(format!("{heading}: remove {verb} of {resource}"));
        }
        listed.extend(section.workflows);
    }
    assert!(faults.is_empty(), "{PAGE}\n{}", faults.join("\n"));
    listed.sort();
    let known: Vec<&str> = CATALOGUE.iter().map(|workflow| workflow.name).collect();
    assert_eq!(listed, known);
}
