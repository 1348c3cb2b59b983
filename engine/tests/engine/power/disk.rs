//! A [`Media`] with power cuts and faults. A real directory shows the page cache's view, while the
//! durable state is tracked separately.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use rustix::io::Errno;
use windlass_engine::journal::{FileSystem, Media, MediaFile};

use crate::power::file::{Content, FailedSyncEffect};
use crate::power::seeds::Rng;

/// The disk; clones share it.
#[derive(Clone)]
pub(crate) struct Disk(Arc<Mutex<State>>);

struct State {
    root: PathBuf,
    files: Vec<Content>,
    shown: Names,
    stable: Names,
    /// Unsynced directory entry changes, oldest first.
    renames: Vec<(PathBuf, Option<Node>)>,
    /// An unsynced directory swap. The names above reflect it; a power cut may undo it.
    exchanged: Option<[PathBuf; 2]>,
    calls: Vec<Call>,
    handles: usize,
    trouble: Option<DiskFault>,
    off: bool,
    rng: Rng,
    on_sync: Arc<dyn Fn() + Send + Sync>,
}

type Names = BTreeMap<PathBuf, Node>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Node {
    Directory,
    File(usize),
}

/// A logged disk operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) op: Op,
    pub(crate) path: PathBuf,
    /// The file handle used.
    pub(crate) handle: Option<usize>,
    pub(crate) failed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    CreateDir,
    Create,
    Open,
    Remove,
    Exchange,
    SyncDir,
    Write,
    Sync,
    Truncate,
}

/// A fault and its first call, counted from now and from 0.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DiskFault {
    pub(crate) what: FaultKind,
    pub(crate) at: usize,
    /// Whether the fault persists.
    pub(crate) lasting: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultKind {
    /// A power cut or process death in the middle of that call.
    Freeze,
    /// `ENOSPC`, possibly after a partial write.
    Full,
    /// `EROFS`.
    ReadOnly,
    /// `EIO` on write and truncate.
    WriteFails,
    /// `EIO` on syncing.
    SyncFails(FailedSyncEffect),
    /// A sync that reports success but does nothing.
    SyncLies,
    /// `EMFILE`.
    NoHandles,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Strike {
    /// The faulty call was not reached.
    Missed,
    /// A lasting fault would have failed a later call too.
    Repeatable,
    /// No later call could fail, so a lasting fault gives the same case, call for call.
    Last,
}

impl FaultKind {
    fn errno(self) -> Errno {
        match self {
            Self::Full => Errno::NOSPC,
            Self::ReadOnly => Errno::ROFS,
            Self::Freeze | Self::WriteFails | Self::SyncFails(_) | Self::SyncLies => Errno::IO,
            Self::NoHandles => Errno::MFILE,
        }
    }

    /// Whether the fault affects this operation.
    fn strikes(self, op: Op) -> bool {
        match self {
            Self::Freeze => true,
            Self::Full => matches!(op, Op::CreateDir | Op::Create | Op::Write),
            Self::ReadOnly => !matches!(op, Op::SyncDir | Op::Sync),
            Self::WriteFails => matches!(op, Op::Write | Op::Truncate),
            Self::SyncFails(_) => matches!(op, Op::Sync | Op::SyncDir),
            Self::SyncLies => op == Op::Sync,
            // A directory is opened to be synced.
            Self::NoHandles => matches!(op, Op::Create | Op::Open | Op::SyncDir),
        }
    }
}

impl Disk {
    /// An empty disk below a real directory, which is durable itself.
    pub(crate) fn below(root: &Path, seed: u64) -> Self {
        Self(Arc::new(Mutex::new(State {
            root: root.to_owned(),
            files: Vec::new(),
            shown: Names::new(),
            stable: Names::new(),
            renames: Vec::new(),
            exchanged: None,
            calls: Vec::new(),
            handles: 0,
            trouble: None,
            off: false,
            rng: Rng::of(seed),
            on_sync: Arc::new(|| {}),
        })))
    }

    /// Injects a fault.
    pub(crate) fn trouble(&self, what: FaultKind, at: usize, lasting: bool) {
        self.0.lock().trouble = Some(DiskFault { what, at, lasting });
    }

    /// Clears the fault; its effects remain.
    pub(crate) fn heal(&self) {
        let mut state = self.0.lock();
        (state.trouble, state.off) = (None, false);
    }

    /// Sets a callback for each sync; a slow disk advances the clock here.
    pub(crate) fn at_each_sync(&self, act: impl Fn() + Send + Sync + 'static) {
        self.0.lock().on_sync = Arc::new(act);
    }

    /// Whether the disk has frozen.
    pub(crate) fn is_off(&self) -> bool {
        self.0.lock().off
    }

    /// All calls so far.
    pub(crate) fn calls(&self) -> Vec<Call> {
        self.0.lock().calls.clone()
    }

    /// How a transient fault has struck, given whether the caller has noticed it.
    pub(crate) fn strike_of(&self, what: FaultKind, is_noticed: bool) -> Strike {
        let state = self.0.lock();
        let mut later = state.calls.iter().skip_while(|call| !call.failed).skip(1);
        if !is_noticed {
            Strike::Missed
        } else if later.any(|call| what.strikes(call.op)) {
            Strike::Repeatable
        } else {
            Strike::Last
        }
    }

    /// Cuts the power, keeping synced data and a random part of the rest.
    pub(crate) fn cut_power(&self) {
        let mut state = self.0.lock();
        state.lose_power();
        state.show_all();
    }

    /// The synced data only: the least that a power cut would leave.
    pub(crate) fn stable_files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let state = self.0.lock();
        let files = state.stable.iter().filter_map(|(path, node)| match node {
            Node::File(file) => Some((path.clone(), state.files[*file].stable.clone())),
            Node::Directory => None,
        });
        files.filter(|(path, _)| state.is_reachable(path, &state.stable)).collect()
    }

    fn handle(&self, state: &mut State, path: &Path, file: usize) -> Box<dyn MediaFile> {
        state.handles += 1;
        Box::new(OpenFile {
            disk: self.clone(),
            path: path.to_owned(),
            file,
            handle: state.handles - 1,
        })
    }
}

impl State {
    /// Counts a call and decides whether it fails.
    fn begin(&mut self, op: Op, path: &Path, handle: Option<usize>) -> Result<(), FaultKind> {
        let wrong = if self.off { Some(FaultKind::Freeze) } else { self.strike(op) };
        self.calls.push(Call { op, path: path.to_owned(), handle, failed: wrong.is_some() });
        wrong.map_or(Ok(()), Err)
    }

    fn strike(&mut self, op: Op) -> Option<FaultKind> {
        let trouble = self.trouble.as_mut()?;
        if !trouble.what.strikes(op) {
            return None;
        }
        if trouble.at > 0 {
            trouble.at -= 1;
            return None;
        }
        let what = trouble.what;
        if !trouble.lasting {
            self.trouble = None;
        }
        self.off = what == FaultKind::Freeze;
        Some(what)
    }

    fn name(&mut self, path: &Path, node: Option<Node>) {
        match node {
            Some(node) => self.shown.insert(path.to_owned(), node),
            None => self.shown.remove(path),
        };
        self.renames.push((path.to_owned(), node));
    }

    fn is_reachable(&self, path: &Path, names: &Names) -> bool {
        path.ancestors()
            .skip(1)
            .take_while(|dir| *dir != self.root)
            .all(|dir| names.contains_key(dir))
    }

    fn fail_sync(&mut self, file: usize, aftermath: FailedSyncEffect) {
        self.files[file].fail_sync(aftermath, &mut self.rng);
        self.show_file(file);
    }

    fn lose_power(&mut self) {
        let mut left = self.stable.clone();
        // Each name independently keeps a prefix of its changes.
        let mut stopped = Vec::new();
        for (path, node) in std::mem::take(&mut self.renames) {
            if stopped.contains(&path) || self.rng.once_in(2) {
                stopped.push(path);
                continue;
            }
            match node {
                Some(node) => left.insert(path, node),
                None => left.remove(&path),
            };
        }
        if let Some(pair) = self.exchanged.take()
            && self.rng.once_in(2)
        {
            left = exchanged(left, &pair);
        }
        left = left
            .iter()
            .filter(|(path, _)| self.is_reachable(path, &left))
            .map(|(path, node)| (path.clone(), *node))
            .collect();
        for file in &mut self.files {
            file.lose_power(&mut self.rng);
        }
        (self.shown, self.stable) = (left.clone(), left);
    }

    /// Updates the real directory from the model. The store is not modelled and may or may not
    /// survive.
    fn show_all(&mut self) {
        let keep_store = self.rng.once_in(4);
        clear(&self.root, &self.shown, keep_store);
        for (path, node) in &self.shown {
            match node {
                Node::Directory => {
                    let _ = fs::create_dir(path);
                }
                Node::File(_) => self.show(path),
            }
        }
    }

    /// Shows an open file under the name that it has now.
    fn show_file(&self, file: usize) {
        if let Some((path, _)) = self.shown.iter().find(|(_, node)| **node == Node::File(file)) {
            self.show(path);
        }
    }

    /// Updates the real file from the model, in place because it may have readers.
    fn show(&self, path: &Path) {
        let Some(Node::File(file)) = self.shown.get(path) else {
            return;
        };
        let bytes = &self.files[*file].shown;
        let real =
            fs::OpenOptions::new().write(true).create(true).truncate(false).open(path).unwrap();
        real.write_all_at(bytes, 0).unwrap();
        real.set_len(bytes.len() as u64).unwrap();
    }
}

/// The names after two directories were exchanged.
fn exchanged<T, C: IntoIterator<Item = (PathBuf, T)> + FromIterator<(PathBuf, T)>>(
    names: C,
    [one, other]: &[PathBuf; 2],
) -> C {
    let moved = |path: &Path, from: &Path, to: &Path| {
        Some(to.iter().chain(path.strip_prefix(from).ok()?).collect::<PathBuf>())
    };
    let rename = |path: PathBuf| {
        moved(&path, one, other).or_else(|| moved(&path, other, one)).unwrap_or(path)
    };
    names.into_iter().map(|(path, node)| (rename(path), node)).collect()
}

/// Removes from the real directory what the disk no longer has.
fn clear(dir: &Path, shown: &Names, keep_store: bool) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if shown.contains_key(&path) {
            if path.is_dir() {
                clear(&path, shown, keep_store);
            }
        } else if path.is_dir() {
            if !(keep_store && path.ends_with("store")) {
                fs::remove_dir_all(&path).unwrap();
            }
        } else {
            fs::remove_file(&path).unwrap();
        }
    }
}

impl Media for Disk {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        let mut state = self.0.lock();
        state.begin(Op::CreateDir, path, None).map_err(FaultKind::errno)?;
        fs::create_dir(path)?;
        state.name(path, Some(Node::Directory));
        Ok(())
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn MediaFile>> {
        let mut state = self.0.lock();
        let handle = state.handles;
        state.begin(Op::Create, path, Some(handle)).map_err(FaultKind::errno)?;
        if state.shown.contains_key(path) {
            return Err(Errno::EXIST.into());
        }
        let file = state.files.len();
        state.files.push(Content::default());
        state.name(path, Some(Node::File(file)));
        state.show(path);
        Ok(self.handle(&mut state, path, file))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn MediaFile>> {
        let mut state = self.0.lock();
        let handle = state.handles;
        state.begin(Op::Open, path, Some(handle)).map_err(FaultKind::errno)?;
        let Some(Node::File(file)) = state.shown.get(path).copied() else {
            return Err(Errno::NOENT.into());
        };
        Ok(self.handle(&mut state, path, file))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.0.lock();
        state.begin(Op::Remove, path, None).map_err(FaultKind::errno)?;
        fs::remove_file(path)?;
        state.name(path, None);
        Ok(())
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        let mut state = self.0.lock();
        state.begin(Op::Exchange, other, None).map_err(FaultKind::errno)?;
        FileSystem.exchange(one, other)?;
        let pair = [one.to_owned(), other.to_owned()];
        state.shown = exchanged(state.shown.clone(), &pair);
        state.stable = exchanged(state.stable.clone(), &pair);
        state.renames = exchanged(state.renames.clone(), &pair);
        assert_eq!(state.exchanged.replace(pair), None, "the exchange before was never synced");
        Ok(())
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        let files: Vec<PathBuf> = self
            .0
            .lock()
            .shown
            .keys()
            .filter(|name| name.parent() == Some(path))
            .cloned()
            .collect();
        files.iter().try_for_each(|file| self.remove(file))?;
        let mut state = self.0.lock();
        state.begin(Op::Remove, path, None).map_err(FaultKind::errno)?;
        fs::remove_dir(path)?;
        state.name(path, None);
        Ok(())
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        let mut state = self.0.lock();
        state.begin(Op::SyncDir, path, None).map_err(FaultKind::errno)?;
        state.exchanged.take_if(|[one, _]| one.parent() == Some(path));
        let renames = std::mem::take(&mut state.renames);
        for (name, node) in renames {
            match node {
                _ if name.parent() != Some(path) => state.renames.push((name, node)),
                Some(node) => drop(state.stable.insert(name, node)),
                None => drop(state.stable.remove(&name)),
            }
        }
        Ok(())
    }
}

struct OpenFile {
    disk: Disk,
    path: PathBuf,
    file: usize,
    handle: usize,
}

impl OpenFile {
    fn begin(&self, op: Op) -> (MutexGuard<'_, State>, Result<(), FaultKind>) {
        let mut state = self.disk.0.lock();
        let started = state.begin(op, &self.path, Some(self.handle));
        (state, started)
    }
}

impl MediaFile for OpenFile {
    fn write_all_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let was_off = self.disk.is_off();
        let (mut state, started) = self.begin(Op::Write);
        let out = match started {
            Ok(()) => bytes.len(),
            Err(FaultKind::Freeze | FaultKind::Full | FaultKind::WriteFails) if !was_off => {
                state.rng.below(bytes.len() + 1)
            }
            Err(_) => 0,
        };
        if out > 0 {
            state.files[self.file].write(&bytes[..out], usize::try_from(offset).unwrap());
            state.show_file(self.file);
        }
        started.map_err(|what| what.errno().into())
    }

    fn sync_data(&mut self) -> io::Result<()> {
        let (mut state, started) = self.begin(Op::Sync);
        match started {
            Ok(()) => state.files[self.file].sync(),
            Err(FaultKind::SyncFails(aftermath)) => state.fail_sync(self.file, aftermath),
            Err(FaultKind::SyncLies) => state.fail_sync(self.file, FailedSyncEffect::CalledClean),
            Err(_) => {}
        }
        let on_sync = Arc::clone(&state.on_sync);
        drop(state);
        on_sync();
        if started == Err(FaultKind::SyncLies) {
            Ok(())
        } else {
            started.map_err(|what| what.errno().into())
        }
    }

    fn truncate(&mut self, length: u64) -> io::Result<()> {
        let (mut state, started) = self.begin(Op::Truncate);
        started.map_err(FaultKind::errno)?;
        state.files[self.file].truncate(usize::try_from(length).unwrap());
        state.show_file(self.file);
        Ok(())
    }
}
