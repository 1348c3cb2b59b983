//! What can go wrong with etcd, and what to do about it.

use std::{fmt, io};

use windlass_engine::RunId;
use windlass_engine::journal::JournalError;

pub(crate) type EtcdResult<T> = Result<T, EtcdError>;

/// Why a call to a journal in etcd failed. No variant contains a password.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{}", self.text())]
pub enum EtcdError {
    /// The address is invalid.
    Address(String),
    /// An `ETCDCTL_*` variable, or a file that it names, is invalid.
    Settings(ErrorText),
    /// No member answered in time. Nothing was written.
    Unavailable(String),
    /// A write may have taken place, or may still.
    Unsettled(String),
    /// etcd refused the call; the text says why and what to do.
    Refused(ErrorText),
    /// The NOSPACE alarm is raised. The write may have taken place all the same.
    NoSpace,
    /// The revision that was asked for has been compacted.
    Compacted,
    /// The lease has expired or was revoked.
    LeaseGone,
    /// etcd has lost data that was seen in it. Only a new connection can go on.
    Restored(String),
    /// A newer windlass wrote this journal.
    NewerFormat {
        /// The journal's format.
        found: u32,
        /// The newest format this build reads.
        known: u32,
    },
    /// A newer windlass wrote an event.
    UnknownEvent {
        /// The event's run.
        run: RunId,
        /// The event's position in the run.
        seq: u64,
        /// The variant's name.
        name: String,
    },
    /// A key is missing, or has a value that windlass did not write.
    Damaged {
        /// The run that the key belongs to, if nothing else is affected.
        run: Option<RunId>,
        /// The key in etcd.
        key: String,
        /// A description of the damage.
        detail: String,
    },
    /// The run was removed while it was being read. It may be back already, set aside or imported.
    Removed(RunId),
    /// The call was refused before anything changed.
    Rejected(ErrorText),
}

/// A fault, and what to do about it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ErrorText {
    /// What is wrong.
    pub fault: String,
    /// `None` if the fault says it all.
    pub advice: Option<String>,
}

impl ErrorText {
    pub(crate) fn new(fault: impl Into<String>) -> Self {
        Self { fault: fault.into(), advice: None }
    }

    pub(crate) fn advised(fault: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { fault: fault.into(), advice: Some(advice.into()) }
    }
}

/// Runners of different releases tell each other this form, and journals store it.
impl fmt::Display for ErrorText {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.advice {
            Some(advice) => write!(formatter, "{}; {advice}", self.fault),
            None => formatter.write_str(&self.fault),
        }
    }
}

/// Only the errors of a damaged run advise this command.
const SET_ASIDE: &str = " journal set-aside ";

/// Whether this is the text of an error with a [damaged run](EtcdError::damaged_run). Runners tell
/// each other only the text, and may be of different releases.
pub fn is_damage(text: &str) -> bool {
    text.contains(SET_ASIDE)
}

fn advice_on_damage(run: Option<RunId>) -> String {
    match run {
        Some(run) => format!("`windlass{SET_ASIDE}{run:#}` exports the run and ends it"),
        None => "`windlass verify` checks all runs".to_owned(),
    }
}

impl EtcdError {
    /// Its words, with the advice apart.
    pub fn text(&self) -> ErrorText {
        match self {
            Self::Address(why) => ErrorText::advised(
                format!("the etcd address {why}"),
                "the form is etcd://host:2379,host:2379/prefix",
            ),
            Self::Settings(text) | Self::Rejected(text) => text.clone(),
            Self::Unavailable(why) => ErrorText::advised(
                format!("etcd does not answer ({why})"),
                "check the address, and the members with `etcdctl endpoint health`",
            ),
            Self::Unsettled(why) => ErrorText::advised(
                format!("it is unknown whether etcd recorded the change ({why})"),
                "check with `windlass show` before repeating it",
            ),
            Self::Refused(text) => ErrorText {
                fault: format!("etcd refused the request: {}", text.fault),
                advice: text.advice.clone(),
            },
            Self::NoSpace => ErrorText::advised(
                "etcd is out of space (alarm NOSPACE)",
                "run `etcdctl compact`, `etcdctl defrag` and `etcdctl alarm disarm`, or raise \
                 --quota-backend-bytes",
            ),
            Self::Compacted => {
                ErrorText::advised("etcd compacted its history during the read", "try again")
            }
            Self::LeaseGone => ErrorText::advised("the lease in etcd has expired", "try again"),
            Self::Restored(sign) => {
                ErrorText::new(format!("the journal was restored from a backup: {sign}"))
            }
            Self::NewerFormat { found, known } => ErrorText::advised(
                format!("the journal has format {found}"),
                format!("this windlass supports formats up to {known}, so upgrade it"),
            ),
            Self::UnknownEvent { run, name, .. } => ErrorText::advised(
                format!("run {run:#} has an event {name:?} that this windlass does not know"),
                format!("upgrade it, or give the run up with `windlass{SET_ASIDE}{run:#}`"),
            ),
            Self::Damaged { run, key, detail } => ErrorText::advised(
                format!("the key {key} is damaged: {detail}"),
                advice_on_damage(*run),
            ),
            Self::Removed(run) => ErrorText::advised(
                format!("run {run:#} was removed or replaced while it was being read"),
                "try again",
            ),
        }
    }

    /// The run that can't be read, if the error concerns no other.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the rest is not of one run")]
    pub fn damaged_run(&self) -> Option<RunId> {
        match self {
            Self::Damaged { run, .. } => *run,
            Self::UnknownEvent { run, .. } => Some(*run),
            _ => None,
        }
    }

    pub(crate) fn damaged(key: &str, detail: impl fmt::Display) -> Self {
        Self::Damaged { run: None, key: key.to_owned(), detail: detail.to_string() }
    }

    /// This error, where it keeps the outcome of a write from being known.
    pub(crate) fn unsettled(self) -> Self {
        if let Self::Unsettled(_) = self {
            return self;
        }
        Self::Unsettled(self.to_string())
    }

    /// Whether the same call may succeed later without a person's help.
    pub fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::Unavailable(_) | Self::Unsettled(_) | Self::Compacted | Self::LeaseGone
        )
    }
}

impl From<EtcdError> for JournalError {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the rest is I/O")]
    fn from(error: EtcdError) -> Self {
        match error {
            EtcdError::NewerFormat { found, known } => Self::NewerFormat { found, known },
            EtcdError::UnknownEvent { seq, name, .. } => Self::UnknownEvent { name, record: seq },
            EtcdError::Unsettled(_) => {
                Self::SyncFailed { path: "etcd".into(), source: io::Error::other(error) }
            }
            _ => Self::Io {
                action: "using",
                path: "the journal in etcd".into(),
                source: io::Error::other(error),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_and_advice_are_joined_as_released() {
        let login = ErrorText::advised("it demands a login", "set ETCDCTL_USER");
        for (error, expected) in [
            (
                EtcdError::Refused(login),
                "etcd refused the request: it demands a login; set ETCDCTL_USER",
            ),
            (EtcdError::Rejected(ErrorText::new("a; b")), "a; b"),
            (EtcdError::LeaseGone, "the lease in etcd has expired; try again"),
            (
                EtcdError::Damaged {
                    run: Some(RunId::from_bytes([1; 16])),
                    key: "k".to_owned(),
                    detail: "cut".to_owned(),
                },
                "the key k is damaged: cut; `windlass journal set-aside 01010101` exports the run \
                 and ends it",
            ),
        ] {
            assert_eq!(error.to_string(), expected);
        }
    }

    #[test]
    fn the_text_tells_whether_one_run_is_damaged() {
        let run = RunId::from_bytes([1; 16]);
        let damaged = |run| EtcdError::Damaged { run, key: String::new(), detail: String::new() };
        let unknown = EtcdError::UnknownEvent { run, seq: 1, name: String::new() };
        for error in [
            damaged(Some(run)),
            damaged(None),
            unknown,
            EtcdError::Removed(run),
            EtcdError::NoSpace,
        ] {
            assert_eq!(is_damage(&error.to_string()), error.damaged_run().is_some(), "{error}");
        }
        assert!(is_damage("`windlass journal set-aside 8a91c0de` exports the run"));
    }
}
