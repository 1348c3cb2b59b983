//! The store when sled can't write, and the journal without file descriptors. sled opens its own
//! files, so child process limits replace the simulated disk. A separate binary, because a forking
//! child briefly holds the locks of all open journals.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking, its helpers too")]

use std::path::Path;
use std::process::{Command, Output};
use std::sync::Arc;

use windlass_engine::journal::{
    DiskJournal, Journal, JournalError, JournalOptions, JournalReader, ReplaySource,
};
use windlass_engine::{Clock, Event, NewEvent, RunId, SystemClock, Timestamp};

/// Passes the journal to the inner tests, which do nothing without it.
const LIMITED: &str = "WINDLASS_LIMITED_JOURNAL";

/// Runs an inner test in a child process under a `ulimit`.
fn limited(limit: &str, inner: &str, journal: &Path) -> Output {
    // Without the trap, writing past the limit kills the process instead of returning an error.
    let script = format!("trap '' XFSZ; ulimit {limit}; exec \"$0\" --exact {inner} --nocapture");
    let this = std::env::current_exe().unwrap();
    Command::new("sh").arg("-c").arg(script).arg(this).env(LIMITED, journal).output().unwrap()
}

fn open(dir: &Path) -> Result<DiskJournal, JournalError> {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let options = JournalOptions {
        segment_bytes: 4_000,
        replay_from: ReplaySource::Store,
        ..JournalOptions::default()
    };
    DiskJournal::open(dir, &clock, options)
}

fn event(seq: u64) -> NewEvent {
    let event = Event::NoteAdded { by: "ada".to_owned(), text: "x".repeat(200) };
    NewEvent { run: RunId::from_bytes([1; 16]), seq, at: Timestamp::from_micros(1), event }
}

/// The number of events replayed.
fn replayed(journal: &mut DiskJournal) -> Result<u64, JournalError> {
    let mut count = 0;
    let each = &mut |_| {
        count += 1;
        std::ops::ControlFlow::Continue(())
    };
    journal.replay(RunId::from_bytes([1; 16]), each)?;
    Ok(count)
}

/// Opens and replays a journal, appends to it, and prints the number of acknowledged events.
fn inner() {
    let Some(dir) = std::env::var_os(LIMITED) else {
        return;
    };
    let written = || -> Result<u64, JournalError> {
        let mut journal = open(Path::new(&dir))?;
        let before = replayed(&mut journal)?;
        for seq in before + 1..=before + 40 {
            journal.append(&[event(seq)])?;
        }
        assert_eq!(replayed(&mut journal)?, before + 40);
        Box::new(journal).close()?;
        Ok(before + 40)
    }();
    match written {
        Ok(count) => println!("acknowledged {count}"),
        Err(error) => println!("refused: {error}"),
    }
}

#[test]
fn writes_forty_events() {
    inner();
}

/// A file size limit above a segment but below sled's first file.
///
/// Catches: the replay ends where the store ends.
#[test]
fn journal_works_without_a_writable_store() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("journal");
    for opening in 1..=3 {
        let output = limited("-f 32", "writes_forty_events", &dir);
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(
            printed.contains(&format!("acknowledged {}", opening * 40)),
            "{printed}{}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
    let mut journal = open(&dir).unwrap();
    assert_eq!(replayed(&mut journal).unwrap(), 120);
    assert!(!journal.recovery().is_empty(), "the store was rebuilt, and the operator is notified");
}

/// Sweeps from too few file descriptors to enough.
///
/// Catches: a failure to create a segment is ignored.
#[test]
fn running_out_of_file_descriptors_loses_nothing() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("journal");
    let mut acknowledged = 0;
    let mut refused = 0;
    for handles in (5..26).step_by(2) {
        let output = limited(&format!("-n {handles}"), "writes_forty_events", &dir);
        let printed =
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if printed.contains(&format!("acknowledged {}", acknowledged + 40)) {
            acknowledged += 40;
        } else {
            assert!(
                printed.contains("open files") || printed.contains("open shared object"),
                "{handles} handles: {printed}"
            );
            assert!(!printed.contains("panicked at engine"), "{handles} handles: {printed}");
            refused += 1;
            assert!(readable(&dir) >= acknowledged, "{handles} handles");
            acknowledged = readable(&dir);
        }
        assert_eq!(readable(&dir), acknowledged, "{handles} handles");
    }
    assert!(refused > 0 && acknowledged >= 40, "{refused} refused, {acknowledged} acknowledged");
}

fn readable(dir: &Path) -> u64 {
    JournalReader::open(dir).map_or(0, |reader| reader.records().map(Result::unwrap).count() as u64)
}
