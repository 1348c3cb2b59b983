//! What the tests of the pages and of the export share.

use std::fs;
use std::path::Path;

use serde_json::json;
use windlass_engine::{Event, Json, RunId};
use windlass_tests::served::{Served, synthetic};

/// Only the name of the field that holds it gives it away.
pub(crate) const SECRET: &str = "tangerine-walrus";

/// The text of a page, with single spaces where its tags were.
pub(crate) fn words(html: &str) -> String {
    let pieces = html.split('<').filter_map(|piece| piece.split_once('>'));
    let words: Vec<&str> = pieces.flat_map(|(_, text)| text.split_whitespace()).collect();
    words.join(" ")
}

#[track_caller]
pub(crate) fn assert_says(html: &str, phrases: &[&str]) {
    let text = words(html);
    for phrase in phrases {
        assert!(text.contains(phrase), "{phrase:?} is not in: {text}");
    }
}

/// A run with [`SECRET`] in its input and in a note.
pub(crate) fn with_secret(served: &Served) -> RunId {
    let started = Event::RunStarted {
        workflow: "eus-update".to_owned(),
        revision: 1,
        build: "0.1.0".to_owned(),
        input: Json::of(&json!({ "password": SECRET })).expect("it is JSON"),
        cluster: None,
        by: "ana".to_owned(),
    };
    let note = Event::NoteAdded {
        by: "bo".to_owned(),
        text: format!("log in with {SECRET} at the console"),
    };
    synthetic::write(&served.journal(), [vec![started, note]])[0]
}

/// Makes a copy of a recorded history the journal.
pub(crate) fn recorded(served: &Served, name: &str) {
    let histories = Path::new(env!("CARGO_MANIFEST_DIR")).join("histories");
    let log = served.journal().join("log");
    fs::create_dir_all(&log).expect("the directory can be made");
    for file in fs::read_dir(histories.join(name).join("log")).expect("the history exists") {
        let file = file.expect("its files can be listed");
        fs::copy(file.path(), log.join(file.file_name())).expect("the file can be copied");
    }
}
