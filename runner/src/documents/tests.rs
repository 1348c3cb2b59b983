use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::{Document, Documents};

const NUMBERS: Document<Vec<u32>> = Document::new("numbers.json", "count again");

fn names_in(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.collect()
}

fn mode(path: &Path) -> u32 {
    path.metadata().unwrap().mode() & 0o777
}

#[test]
fn a_document_is_written_replaced_and_removed() {
    let dir = tempfile::tempdir().unwrap();
    let documents = Documents::in_directory(dir.path());
    assert_eq!(documents.read(&NUMBERS), Ok(None));
    documents.write(&NUMBERS, &vec![1, 2, 3]).unwrap();
    documents.write(&NUMBERS, &vec![1, 2]).unwrap();
    assert_eq!(documents.read(&NUMBERS), Ok(Some(vec![1, 2])));
    let path = dir.path().join("numbers.json");
    assert_eq!(fs::read_to_string(&path).unwrap(), "[1,2]");
    assert_eq!(mode(&path), 0o600);
    documents.remove(&NUMBERS).unwrap();
    documents.remove(&NUMBERS).unwrap();
    assert!(names_in(dir.path()).is_empty());
}

#[test]
fn a_subdirectory_is_created_for_its_owner() {
    let dir = tempfile::tempdir().unwrap();
    let document = Document::named("lists/a.json", "lists/a", "count again");
    let documents = Documents::in_directory(dir.path());
    documents.write(&document, &1).unwrap();
    assert_eq!(mode(&dir.path().join("lists")), 0o700);
    assert_eq!(names_in(&dir.path().join("lists")), ["a.json"]);
}

#[test]
fn an_invalid_document_is_told_from_a_store_that_fails() {
    let dir = tempfile::tempdir().unwrap();
    let documents = Documents::in_directory(dir.path());
    let path = dir.path().join("numbers.json");
    fs::write(&path, b"[1,\xff").unwrap();
    let failure = documents.find(&NUMBERS).unwrap().value.unwrap_err();
    assert!(failure.message.contains("numbers.json is not valid: "));
    assert_eq!(failure.next, "count again");
    fs::remove_file(&path).unwrap();
    fs::create_dir(&path).unwrap();
    assert!(documents.find(&NUMBERS).is_err());
}

#[test]
fn a_failed_write_leaves_no_draft() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("numbers.json")).unwrap();
    let documents = Documents::in_directory(dir.path());
    assert!(documents.write(&NUMBERS, &vec![1]).is_err());
    assert_eq!(names_in(dir.path()), ["numbers.json"]);
}

#[test]
fn writers_without_a_lock_do_not_tear_a_document() {
    let dir = tempfile::tempdir().unwrap();
    let documents = &Documents::in_directory(dir.path());
    std::thread::scope(|scope| {
        for length in [1, 100, 1000] {
            scope.spawn(move || {
                for _ in 0..10 {
                    documents.write(&NUMBERS, &vec![7; length]).unwrap();
                    assert!(documents.read(&NUMBERS).unwrap().is_some());
                }
            });
        }
    });
}
