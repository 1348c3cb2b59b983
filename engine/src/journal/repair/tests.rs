use std::collections::BTreeMap;
use std::sync::Arc;

use super::directories::{Directories, RealDirectories};
use super::*;
use crate::ids::CommandId;
use crate::journal::{DiskJournal, Journal, JournalReader};
use crate::time::{Clock, SystemClock};

/// Fails before a chosen operation, and tracks unsynced changes.
struct FaultyDirectories {
    changes_left: usize,
    unsynced: Vec<Unsynced>,
    graves: PathBuf,
}

struct Unsynced {
    /// The path whose sync makes it durable.
    until: PathBuf,
    undo: Undo,
}

enum Undo {
    MadeDirectory(PathBuf),
    NamedFile(PathBuf),
    WroteData(PathBuf),
    Exchanged(PathBuf, PathBuf),
    Removed { grave: PathBuf, dir: PathBuf },
}

impl FaultyDirectories {
    fn ending_after(changes_left: usize, graves: &Path) -> Self {
        Self { changes_left, unsynced: Vec::new(), graves: graves.to_owned() }
    }

    fn change(&mut self) -> Result<(), JournalError> {
        self.changes_left = self.changes_left.checked_sub(1).ok_or_else(|| crash("changing"))?;
        Ok(())
    }

    fn remember(&mut self, until: &Path, undo: Undo) {
        self.unsynced.push(Unsynced { until: until.to_owned(), undo });
    }

    fn remember_in_parent(&mut self, path: &Path, undo: fn(PathBuf) -> Undo) {
        self.remember(path.parent().unwrap(), undo(path.to_owned()));
    }

    /// Discards unsynced changes. Only a swap may survive.
    fn cut_power(mut self, exchange_came_through: bool) {
        while let Some(Unsynced { undo, .. }) = self.unsynced.pop() {
            match undo {
                Undo::Exchanged(..) if exchange_came_through => {}
                Undo::Exchanged(one, other) => {
                    RealDirectories.exchange(&one, &other).unwrap();
                    self.rename_what_is_remembered(&one, &other);
                }
                Undo::Removed { grave, dir } => fs::rename(grave, dir).unwrap(),
                Undo::MadeDirectory(dir) => fs::remove_dir_all(dir).unwrap(),
                Undo::NamedFile(file) => fs::remove_file(file).unwrap(),
                Undo::WroteData(file) => {
                    fs::File::options().write(true).open(file).unwrap().set_len(0).unwrap();
                }
            }
        }
    }

    fn rename_what_is_remembered(&mut self, one: &Path, other: &Path) {
        let renamed = |path: &mut PathBuf| {
            let inside_one = path.strip_prefix(one).ok();
            let inside_other = path.strip_prefix(other).ok();
            let new =
                inside_one.map(|rest| other.join(rest)).or(inside_other.map(|rest| one.join(rest)));
            *path = new.unwrap_or(path.clone());
        };
        for Unsynced { until, undo } in &mut self.unsynced {
            renamed(until);
            match undo {
                Undo::MadeDirectory(path) | Undo::NamedFile(path) | Undo::WroteData(path) => {
                    renamed(path);
                }
                Undo::Exchanged(..) | Undo::Removed { .. } => {}
            }
        }
    }
}

fn crash(action: &'static str) -> JournalError {
    JournalError::io(action, Path::new("anything"), io::Error::other("the machine is gone"))
}

impl Directories for FaultyDirectories {
    fn make(&mut self, dir: &Path) -> Result<(), JournalError> {
        self.change()?;
        self.remember_in_parent(dir, Undo::MadeDirectory);
        RealDirectories.make(dir)
    }

    fn link(&mut self, file: &Path, name: &Path) -> Result<(), JournalError> {
        self.change()?;
        self.remember_in_parent(name, Undo::NamedFile);
        RealDirectories.link(file, name)
    }

    fn copy(&mut self, file: &Path, to: &Path, length: u64) -> Result<(), JournalError> {
        self.change()?;
        self.remember_in_parent(to, Undo::NamedFile);
        self.remember(to, Undo::WroteData(to.to_owned()));
        RealDirectories.copy(file, to, length)
    }

    fn create(&mut self, file: &Path) -> Result<File, JournalError> {
        self.change()?;
        self.remember_in_parent(file, Undo::NamedFile);
        self.remember(file, Undo::WroteData(file.to_owned()));
        RealDirectories.create(file)
    }

    fn sync(&mut self, path: &Path) -> Result<(), JournalError> {
        self.change()?;
        self.unsynced.retain(|one| one.until != path);
        Ok(())
    }

    fn exchange(&mut self, one: &Path, other: &Path) -> Result<(), JournalError> {
        self.change()?;
        self.rename_what_is_remembered(one, other);
        self.remember(one.parent().unwrap(), Undo::Exchanged(one.to_owned(), other.to_owned()));
        RealDirectories.exchange(one, other)
    }

    fn remove(&mut self, dir: &Path) -> Result<(), JournalError> {
        self.change()?;
        let grave = tempfile::tempdir_in(&self.graves).unwrap().keep();
        self.remember(
            dir.parent().unwrap(),
            Undo::Removed { grave: grave.clone(), dir: dir.to_owned() },
        );
        fs::rename(dir, grave).unwrap();
        Ok(())
    }
}

fn run(number: u8) -> RunId {
    RunId::from_bytes([number; 16])
}

/// Three runs in several segments; the third has ended.
fn filled(dir: &Path) {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let options = JournalOptions { segment_bytes: 700, ..JournalOptions::default() };
    let mut journal = DiskJournal::open(dir, &clock, options).unwrap();
    let event = |number: u8, seq: u64, event| NewEvent {
        run: run(number),
        seq,
        at: Timestamp::from_micros(1),
        event,
    };
    let fired = |number, seq| event(number, seq, Event::TimerFired { command: CommandId(1) });
    journal
        .append(&[fired(3, 1), event(3, 2, Event::RunFailed { error: "no".to_owned() })])
        .unwrap();
    for seq in 1..8 {
        journal.append(&[fired(1, seq), fired(2, seq)]).unwrap();
    }
}

fn contents(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap());
    entries
        .map(|entry| (entry.file_name().into_string().unwrap(), fs::read(entry.path()).unwrap()))
        .collect()
}

fn copied(from: &Path, to: &Path) {
    fs::create_dir_all(to.join("log")).unwrap();
    for (name, bytes) in contents(&from.join("log")) {
        fs::write(to.join("log").join(name), bytes).unwrap();
    }
}

fn examined(dir: &Path) -> Option<Repair> {
    match examine(dir, Timestamp::from_micros(2)).unwrap() {
        Examined::Sound(_) => None,
        Examined::Damaged(repair) => Some(repair),
    }
}

/// Asserts that the log is unchanged or fully repaired: intact records, pauses, and the rest set
/// aside.
fn assert_old_or_new(
    dir: &Path,
    before: &BTreeMap<String, Vec<u8>>,
    loss: &Loss,
    when: &str,
) -> bool {
    let now = contents(&dir.join("log"));
    if now == *before {
        return false;
    }
    let records: Vec<_> = JournalReader::open(dir).unwrap().records().map(Result::unwrap).collect();
    let good = usize::try_from(loss.kept).unwrap();
    assert!(
        verify(dir).unwrap().damage.is_none() && records.len() > good,
        "{when}: neither the old log nor a sound one"
    );
    let paused: Vec<RunId> = records[good..]
        .iter()
        .filter(|record| matches!(&record.event, Event::RunPaused { by, .. } if by == BY))
        .map(|record| record.run)
        .collect();
    let open: Vec<RunId> =
        loss.runs.iter().filter(|lost| lost.last_good > 0).map(|lost| lost.run).collect();
    assert_eq!(paused, open, "{when}: who is paused");
    let kept = contents(&damaged_dirs(dir).unwrap().last().unwrap().1);
    let damaged = before.iter().filter(|(name, _)| **name >= loss.damage.segment);
    for (name, bytes) in damaged {
        assert_eq!(kept.get(name), Some(bytes), "{when}: {name} is kept as it was");
    }
    assert!(
        kept.get("readable.jsonl").is_some_and(|text| text.is_empty() == (loss.readable == 0)),
        "{when}"
    );
    true
}

/// Segment names and byte offsets.
fn places_to_damage(dir: &Path) -> [(String, usize); 4] {
    let whole = contents(&dir.join("log"));
    assert!(whole.len() > 3, "{}", whole.len());
    let at = |name: &str, byte: usize| (name.to_owned(), byte);
    let (last, last_bytes) = whole.last_key_value().unwrap();
    // A record in the middle, a segment's header, the last record, and a record of the first
    // segment.
    [
        at("00000003.seg", 200),
        at("00000003.seg", 20),
        at(last, last_bytes.len() - 1),
        at("00000001.seg", 500),
    ]
}

fn flip_bit(path: &Path, byte: usize) {
    let mut bytes = fs::read(path).unwrap();
    bytes[byte] ^= 0x10;
    fs::write(path, bytes).unwrap();
}

/// Catches: a missing sync of the copy, link directory, staged directory or journal; damaged files
/// linked after the swap; the last good segment linked instead of copied; no pauses.
#[test]
fn interrupted_repair_leaves_the_old_log_or_the_new_one() {
    let origin = tempfile::tempdir().unwrap();
    filled(origin.path());
    for (segment, byte) in places_to_damage(origin.path()) {
        let mut ended = (0, 0);
        for (power, exchanged) in [(false, false), (true, false), (true, true)] {
            for changes in 0.. {
                let dir = tempfile::tempdir().unwrap();
                let graves = tempfile::tempdir_in(origin.path()).unwrap();
                copied(origin.path(), dir.path());
                flip_bit(&dir.path().join("log").join(&segment), byte);
                let before = contents(&dir.path().join("log"));
                let repair = examined(dir.path()).unwrap();
                let loss = repair.loss().clone();
                let mut brittle = FaultyDirectories::ending_after(changes, graves.path());
                let done =
                    repair.apply_with(&mut brittle, "ada", Timestamp::from_micros(2)).is_ok();
                if power {
                    brittle.cut_power(exchanged);
                }
                let when = format!(
                    "{segment} byte {byte}, {changes} changes, power cut {power}, exchanged \
                     {exchanged}"
                );
                let new = assert_old_or_new(dir.path(), &before, &loss, &when);
                ended = if new { (ended.0, ended.1 + 1) } else { (ended.0 + 1, ended.1) };
                assert!(new || !done, "{when}: a repair that was reported is there");
                // The next repair finishes from any state.
                if let Some(again) = examined(dir.path()) {
                    let mut whole = FaultyDirectories::ending_after(usize::MAX, graves.path());
                    again.apply_with(&mut whole, "ada", Timestamp::from_micros(3)).unwrap();
                    assert!(assert_old_or_new(
                        dir.path(),
                        &before,
                        &loss,
                        &format!("{when}, again")
                    ));
                    assert_eq!(
                        damaged_dirs(dir.path()).unwrap().len(),
                        1,
                        "{when}: the leftovers are gone"
                    );
                    assert!(!dir.path().join("log.repaired").exists(), "{when}");
                }
                if done {
                    break;
                }
            }
        }
        assert!(ended.0 > 20 && ended.1 > 3, "{segment} byte {byte}: {ended:?}");
    }
}

#[test]
fn files_moved_aside_are_never_removed() {
    let dir = tempfile::tempdir().unwrap();
    filled(dir.path());
    for repairs in 1..4 {
        let path = dir.path().join("log/00000002.seg");
        let mut bytes = fs::read(&path).unwrap();
        let last = bytes.len() - 1;
        bytes[last] ^= 1;
        fs::write(&path, bytes).unwrap();
        let repaired =
            examined(dir.path()).unwrap().apply("ada", Timestamp::from_micros(2)).unwrap();
        assert_eq!(repaired.moved_to, dir.path().join(format!("log.damaged-{repairs}")));
        // The user archives the files; the directory is theirs.
        fs::rename(repaired.moved_to.join("00000002.seg"), repaired.moved_to.join("packed"))
            .unwrap();
    }
    assert_eq!(damaged_dirs(dir.path()).unwrap().len(), 3);
}
