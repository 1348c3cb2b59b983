//! The names of a journal's keys.

use windlass_engine::RunId;

/// What a worker must claim to drive a run: its cluster, or the run itself if it has none.
pub fn claim_unit(run: RunId, cluster: Option<&str>) -> String {
    cluster.map_or_else(|| format!("run/{run}"), str::to_owned)
}

/// The kinds of keys, each in a folder of its own under the prefix.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum KeyFolder {
    Head,
    Input,
    Ended,
    Commit,
    Piece,
    Note,
    Import,
    Claim,
    Holder,
    Inbox,
    Sent,
    Value,
    SelfTest,
    Machine,
}

impl KeyFolder {
    fn name(self) -> &'static str {
        match self {
            Self::Head => "run",
            Self::Input => "input",
            Self::Ended => "ended",
            Self::Commit => "ev",
            Self::Piece => "part",
            Self::Note => "note",
            Self::Import => "copy",
            Self::Claim => "claim",
            Self::Holder => "holder",
            Self::Inbox => "in",
            Self::Sent => "sent",
            Self::Value => "value",
            Self::SelfTest => "test",
            Self::Machine => "seen",
        }
    }
}

#[derive(Debug)]
pub(crate) struct JournalKeys {
    /// Ends with a slash.
    pub(crate) root: String,
}

impl JournalKeys {
    pub(crate) fn meta(&self) -> String {
        format!("{}meta", self.root)
    }

    pub(crate) fn restored(&self) -> String {
        format!("{}restored", self.root)
    }

    pub(crate) fn starts(&self) -> String {
        format!("{}starts", self.root)
    }

    pub(crate) fn index(&self) -> String {
        format!("{}index", self.root)
    }

    pub(crate) fn ended(&self, unit: &str, run: impl std::fmt::Display) -> String {
        self.of(KeyFolder::Ended, format_args!("{unit}/{run}"))
    }

    pub(crate) fn of(&self, folder: KeyFolder, name: impl std::fmt::Display) -> String {
        format!("{}{}/{name}", self.root, folder.name())
    }

    /// The prefix of a run's keys in a folder that has many for each run.
    pub(crate) fn all_of(&self, folder: KeyFolder, run: RunId) -> String {
        self.of(folder, format_args!("{run}/"))
    }

    pub(crate) fn commit(&self, run: RunId, first: u64) -> String {
        self.of(KeyFolder::Commit, format_args!("{run}/{first:016x}"))
    }

    pub(crate) fn piece(&self, run: RunId, write: &str, number: usize) -> String {
        self.of(KeyFolder::Piece, format_args!("{run}/{write}/{number:04x}"))
    }

    /// The inverse of [`Self::of`].
    pub(crate) fn name_in<'a>(&self, folder: KeyFolder, key: &'a str) -> Option<&'a str> {
        key.strip_prefix(&self.root)?.strip_prefix(folder.name())?.strip_prefix('/')
    }

    pub(crate) fn run_in(&self, folder: KeyFolder, key: &str) -> Option<RunId> {
        self.name_in(folder, key)?.split('/').next()?.parse().ok()
    }
}
