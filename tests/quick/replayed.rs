//! The recorded histories, through `export` and `replay`.

use std::fs;
use std::path::Path;

use crate::{output, windlass};

#[test]
fn every_recorded_history_is_exported_and_replays() {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../histories");
    let mut replayed = 0;
    for history in fs::read_dir(corpus).unwrap() {
        let log = history.unwrap().path().join("log");
        if !log.is_dir() {
            continue;
        }
        let home = tempfile::tempdir().unwrap();
        let copy = home.path().join("journal/log");
        fs::create_dir_all(&copy).unwrap();
        for segment in fs::read_dir(&log).unwrap().map(Result::unwrap) {
            fs::copy(segment.path(), copy.join(segment.file_name())).unwrap();
        }
        println!("{}", log.display());
        output(windlass(home.path(), &["export", "latest", "run.jsonl"]));
        output(windlass(home.path(), &["replay", "run.jsonl"]));
        replayed += 1;
    }
    assert!(replayed > 0);
}
