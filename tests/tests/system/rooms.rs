//! The borders between the subjects, as docs/dev/architecture.md states them.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

const SUBJECTS: [&str; 8] =
    ["update", "operators", "network", "kuryr", "ovn-central", "hosted", "mirror", "vsphere"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The text of a file, or of all files below a folder.
fn text_of(path: &Path) -> String {
    if path.is_file() {
        return fs::read_to_string(path).expect("it is readable");
    }
    let entries = fs::read_dir(path).expect("it is readable");
    entries.map(|entry| text_of(&entry.expect("it is readable").path())).collect()
}

/// The pairs of a subject and another one that its room imports.
fn imports(
    room: fn(&str) -> String,
    is_imported: fn(&str, &str) -> bool,
) -> BTreeSet<(&'static str, &'static str)> {
    let mut found = BTreeSet::new();
    for subject in SUBJECTS {
        let text = text_of(&root().join(room(subject)));
        for other in SUBJECTS {
            if other != subject && is_imported(other, &text) {
                found.insert((subject, other));
            }
        }
    }
    found
}

/// Whether code imports a subject's workflows or activities, or lists the latter in `cards!`.
fn names_module(subject: &str, code: &str) -> bool {
    let module = subject.replace('-', "_");
    ["crate::", "windlass_activities::", "    ", "cards! { "]
        .iter()
        .any(|start| code.contains(&format!("{start}{module}::")))
}

#[test]
fn no_subjects_activities_import_anothers() {
    let found = imports(
        |subject| format!("activities/{subject}/Cargo.toml"),
        |other, text| text.contains(&format!("windlass-{other}")),
    );
    assert_eq!(found, BTreeSet::new());
}

#[test]
fn the_simulator_has_one_seam_between_subjects() {
    let found = imports(
        |subject| format!("sim/{subject}/Cargo.toml"),
        |other, text| text.contains(&format!("windlass-sim-{other}")),
    );
    assert_eq!(found, BTreeSet::from([("hosted", "operators")]));
}

#[test]
fn workflows_use_only_the_stated_subjects() {
    let found =
        imports(|subject| format!("workflows/src/{}", subject.replace('-', "_")), names_module);
    let stated = [
        ("hosted", "mirror"),
        ("hosted", "operators"),
        ("kuryr", "network"),
        ("update", "mirror"),
        ("update", "operators"),
        ("update", "vsphere"),
    ];
    assert_eq!(found, BTreeSet::from(stated));
}

#[test]
fn what_workflows_share_imports_no_subject() {
    for folder in ["run", "steps"] {
        let code = text_of(&root().join("workflows/src").join(folder));
        for subject in SUBJECTS {
            assert!(!names_module(subject, &code), "{folder} imports {subject}");
        }
    }
}
