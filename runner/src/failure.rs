//! User-facing errors: a kind that sets the exit code, a cause for code to act on, a one-line
//! message, and the next command.

use std::io::ErrorKind;
use std::path::Path;

use windlass_activities::windows::CalendarError;
use windlass_cluster::ConnectError;
use windlass_cluster::shell::quote;
use windlass_engine::control::Refusal;
use windlass_engine::journal::{JournalError, private};
use windlass_engine::remote::RemoteError;
use windlass_etcd::{ErrorText, EtcdError};
use windlass_history::local_time;
use windlass_history::run::recorded::{RESTORED, is_restore_check, split_advice};
use windlass_input::InputError;

/// Why a command failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FailureClass {
    /// The run failed, or something else did.
    Failed,
    /// The cluster is unreachable or responded badly; a retry may work.
    Unavailable,
    /// The command line is invalid.
    Usage,
    /// A person must decide first.
    NeedsPerson,
    /// A role or a rule about approvals does not allow it.
    Forbidden,
    NotFound,
    /// Another worker holds the journal or the cluster.
    Busy,
    /// The journal is damaged.
    Damaged,
}

/// What a caller may act on. No caller searches a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FailureCause {
    /// The role of the cluster's login does not allow a call.
    PermissionMissing,
    /// This process has learned that the journal was restored from a backup.
    Restored { sign: String },
    /// The log of a journal in a directory has a damaged record.
    LogDamaged,
    /// This runner's claim in etcd has ended.
    ClaimLost,
    /// No known kubeconfig context leads to the cluster with this id.
    NoContext { cluster: String },
    /// The run has ended in this journal.
    RunEnded,
    /// The journal has imported events that it had lost, so what was read of it is out of date.
    CaughtUp,
    /// The runner of a journal in a directory takes no more runs, and is about to exit.
    RunnerStopping,
    /// Only a person needs to know more than the kind.
    Other,
}

/// An error with a suggested fix.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Failure {
    pub kind: FailureClass,
    pub cause: FailureCause,
    /// One line that names the thing and the cause.
    pub message: String,
    /// The suggested command or action.
    pub next: String,
}

impl Failure {
    pub fn new(kind: FailureClass, message: impl Into<String>, next: impl Into<String>) -> Self {
        let message = message.into();
        // Quote user input verbatim.
        let message = if kind == FailureClass::Usage {
            message
        } else {
            local_time::local_times(&message).into_owned()
        };
        Self { kind, cause: FailureCause::Other, message, next: next.into() }
    }

    #[must_use]
    pub fn because(self, cause: FailureCause) -> Self {
        Self { cause, ..self }
    }

    /// A file that is above its limit, or malformed.
    pub fn input(path: &Path, error: &InputError) -> Self {
        Self::usage(error.of_file(path), &error.advice)
    }

    pub fn usage(message: impl Into<String>, next: impl Into<String>) -> Self {
        Self::new(FailureClass::Usage, message, next)
    }

    pub fn not_found(message: impl Into<String>, next: impl Into<String>) -> Self {
        Self::new(FailureClass::NotFound, message, next)
    }

    /// An I/O error on a file or stream.
    pub fn io(action: &str, path: &Path, error: &std::io::Error) -> Self {
        if let Some(refusal) = InputError::inside(error) {
            return Self::input(path, refusal);
        }
        let name = path.display();
        let next = if [ErrorKind::StorageFull, ErrorKind::QuotaExceeded].contains(&error.kind()) {
            format!("make room on the disk of {name}, then retry")
        } else {
            format!("check that {name} exists and that you have access to it, then retry")
        };
        Self::new(FailureClass::Failed, format!("{action} {name}: {error}"), next)
    }

    /// The message and the next command, in one line.
    pub fn with_next(&self) -> String {
        format!("{}; {}", self.message, self.next)
    }

    /// For a text that may end in its own advice: an error of the activities or the cluster, or an
    /// obstacle. Code that knows its advice calls [`new`](Self::new).
    pub fn with_advice(kind: FailureClass, text: &str, otherwise: &str) -> Self {
        let (fault, advice) = split_advice(text);
        Self::new(kind, fault, advice.unwrap_or(otherwise))
    }
}

impl std::fmt::Display for Failure {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

const FIX_AND_RETRY: &str = "fix this, then retry";

const SEE_DAMAGE: &str =
    "`windlass verify` shows the damage, and `windlass repair` what it would cost";

const VERIFY: &str = "run `windlass verify`, then retry";

impl From<JournalError> for Failure {
    fn from(error: JournalError) -> Self {
        if let Some(cause) = etcd_cause(&error) {
            return cause.clone().into();
        }
        let (kind, next) = match &error {
            JournalError::Corrupt { .. } => {
                let failure = Self::new(FailureClass::Damaged, error.to_string(), SEE_DAMAGE);
                return failure.because(FailureCause::LogDamaged);
            }
            JournalError::BadIdentity { path } => (
                FailureClass::Damaged,
                format!(
                    "restore {} from a copy; without it the journal gets a new id and loses the \
                     runs that it adopted",
                    path.display()
                ),
            ),
            JournalError::NewerFormat { .. }
            | JournalError::NewerRecord { .. }
            | JournalError::UnknownEvent { .. } => (
                FailureClass::Damaged,
                "use the windlass that wrote this journal, or a newer one; nothing was changed"
                    .to_owned(),
            ),
            JournalError::Locked { owner } => (
                FailureClass::Busy,
                format!(
                    "see `windlass list`, or stop that runner (`kill {}` on {}) and retry",
                    owner.pid, owner.host
                ),
            ),
            JournalError::Missing { .. } => (
                FailureClass::NotFound,
                "choose the journal with --journal DIR; `windlass start` creates one".to_owned(),
            ),
            JournalError::NoSpace { path } => (
                FailureClass::Failed,
                format!(
                    "free up disk space under {}, then `windlass resume`. No progress was lost",
                    path.parent().unwrap_or(path).display()
                ),
            ),
            JournalError::SyncFailed { .. } => (
                FailureClass::Failed,
                "check the disk (dmesg), then `windlass resume`, which checks what was written"
                    .to_owned(),
            ),
            JournalError::Conflict { .. } => (FailureClass::Failed, VERIFY.to_owned()),
            JournalError::TooLarge { .. } => {
                (FailureClass::Usage, "make the input smaller, then retry".to_owned())
            }
            JournalError::Io { action: private::REFUSING, .. } => (
                FailureClass::Failed,
                "name a new directory with --journal DIR; or, if this journal is yours, make it \
                 private (chown, chmod -R go=)"
                    .to_owned(),
            ),
            JournalError::Io { path, .. } => (
                FailureClass::Failed,
                format!("check that you can read and write {}", path.display()),
            ),
        };
        Self::new(kind, error.to_string(), next)
    }
}

pub(crate) fn etcd_cause(error: &JournalError) -> Option<&EtcdError> {
    let (JournalError::Io { source, .. } | JournalError::SyncFailed { source, .. }) = error else {
        return None;
    };
    source.get_ref()?.downcast_ref()
}

impl From<EtcdError> for Failure {
    fn from(error: EtcdError) -> Self {
        let kind = match &error {
            EtcdError::Address(_) | EtcdError::Settings(_) => FailureClass::Usage,
            EtcdError::NewerFormat { .. }
            | EtcdError::UnknownEvent { .. }
            | EtcdError::Damaged { .. } => FailureClass::Damaged,
            EtcdError::Removed(_) => FailureClass::NotFound,
            EtcdError::Restored(sign) => return restored(sign),
            EtcdError::Unavailable(_)
            | EtcdError::Unsettled(_)
            | EtcdError::Compacted
            | EtcdError::LeaseGone => FailureClass::Unavailable,
            EtcdError::Refused(_) | EtcdError::NoSpace | EtcdError::Rejected(_) => {
                FailureClass::Failed
            }
        };
        let ErrorText { fault, advice } = error.text();
        Self::new(kind, fault, advice.as_deref().unwrap_or(FIX_AND_RETRY))
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        let kind = match &refusal {
            Refusal::NoSuchRun { .. }
            | Refusal::GateNotOpen { .. }
            | Refusal::NoSuchStep { .. } => FailureClass::NotFound,
            Refusal::RunExists { .. }
            | Refusal::RunEnded { .. }
            | Refusal::NotParked { .. }
            | Refusal::NotPaused { .. }
            | Refusal::AlreadyCancelling { .. }
            | Refusal::OtherText { .. }
            | Refusal::AlreadyPaused { .. }
            | Refusal::AmbiguousStep { .. }
            | Refusal::WrongKind { .. }
            | Refusal::UnderWay { .. }
            | Refusal::NothingToRetry { .. }
            | Refusal::NeedsOutput { .. }
            | Refusal::BadOutput { .. }
            | Refusal::Blank { .. }
            | Refusal::TooLong { .. }
            | Refusal::BadTimeout { .. }
            | Refusal::NoSuchWorkflow { .. }
            | Refusal::NoSuchActivity { .. } => FailureClass::Usage,
        };
        let failure = Self::new(kind, refusal.to_string(), advice_for(&refusal));
        if matches!(refusal, Refusal::RunEnded { .. }) {
            return failure.because(FailureCause::RunEnded);
        }
        failure
    }
}

fn advice_for(refusal: &Refusal) -> String {
    match refusal {
        Refusal::NoSuchRun { .. } | Refusal::RunExists { .. } => {
            "`windlass list` shows the runs".to_owned()
        }
        Refusal::RunEnded { run } => format!("`windlass history {run:#}` shows how it ended"),
        Refusal::GateNotOpen { run, open, .. } => {
            let now = match open.first() {
                Some(gate) => {
                    format!("`windlass approve {run:#} {}` answers the open gate", quote(gate))
                }
                None => format!("`windlass explain {run:#}` says what it is waiting for"),
            };
            format!("{now}; to approve a planned gate before it opens, add --ahead")
        }
        Refusal::NotParked { run } | Refusal::NotPaused { run } => {
            format!("`windlass status {run:#}` shows its state")
        }
        Refusal::AlreadyCancelling { run } => {
            format!("`windlass status {run:#}` shows what is still to be reverted")
        }
        Refusal::OtherText { run, gate, asked, .. } => format!(
            "read it with `windlass status {run:#}`, then `windlass approve {run:#} \
             {gate} --digest {asked}`"
        ),
        Refusal::AlreadyPaused { run, by } if is_restore_check(by) => {
            format!(
                "the journal was restored from a backup: `windlass recover {run:#}` continues or ends the run"
            )
        }
        Refusal::AlreadyPaused { run, .. } => format!("`windlass unpause {run:#}` lifts the pause"),
        Refusal::NoSuchStep { run, .. } => {
            format!("`windlass status {run:#}` shows the open steps and their numbers")
        }
        Refusal::AmbiguousStep { .. } => "name the step by its number".to_owned(),
        Refusal::WrongKind { run, .. } => {
            format!("`windlass explain {run:#}` shows what you can do")
        }
        Refusal::UnderWay { run, .. } => format!(
            "wait until it ends (`windlass history {run:#} --follow`), or stop the \
             runner, then retry"
        ),
        Refusal::NothingToRetry { run, .. } => {
            format!("windlass resume {run:#}")
        }
        Refusal::NeedsOutput { run, command, .. } => format!(
            "windlass mark-done {run:#} {} --evidence '…' --result '{{…}}' --reason '…'",
            command.0
        ),
        Refusal::BadOutput { .. } => "correct the JSON of --result, then retry".to_owned(),
        Refusal::Blank { what } => format!("give the {what} in a few words"),
        Refusal::TooLong { .. } => "put the long part into a file and refer to it".to_owned(),
        Refusal::BadTimeout { .. } => "use a duration such as 90m or 2h".to_owned(),
        Refusal::NoSuchWorkflow { .. } | Refusal::NoSuchActivity { .. } => {
            "the runner is another version: stop it, then `windlass resume` with this one"
                .to_owned()
        }
    }
}

impl From<ConnectError> for Failure {
    fn from(error: ConnectError) -> Self {
        let kind = match &error {
            ConnectError::NoKubeconfig { .. }
            | ConnectError::BadKubeconfig { .. }
            | ConnectError::MalformedKubeconfig { .. }
            | ConnectError::NoContext { .. }
            | ConnectError::UnknownContext { .. }
            | ConnectError::Nameless { .. }
            | ConnectError::NotOpenShift { .. }
            | ConnectError::OtherCluster { .. } => FailureClass::Usage,
            ConnectError::Unreachable { .. } | ConnectError::NotReady { .. } => {
                FailureClass::Unavailable
            }
            ConnectError::Tls { .. }
            | ConnectError::NoCredentials(_)
            | ConnectError::LoginEnded { .. }
            | ConnectError::Forbidden { .. }
            | ConnectError::NoHubLogin { .. }
            | ConnectError::Server { .. } => FailureClass::Failed,
        };
        let failure = Self::with_advice(kind, &error.to_string(), FIX_AND_RETRY);
        if let ConnectError::Forbidden { .. } = error {
            return failure.because(FailureCause::PermissionMissing);
        }
        failure
    }
}

impl From<CalendarError> for Failure {
    fn from(error: CalendarError) -> Self {
        let otherwise = "docs/update/windows.md describes the format";
        Self::with_advice(FailureClass::Usage, &error.to_string(), otherwise)
    }
}

impl From<RemoteError> for Failure {
    fn from(error: RemoteError) -> Self {
        let next = match &error {
            RemoteError::OtherCluster { .. } => {
                "wait until that runner is done, or use another journal with --journal DIR"
            }
            RemoteError::Protocol(_) => {
                "use the runner's version of windlass, or stop the runner and `windlass resume` \
                 with this one"
            }
            RemoteError::NoWorker | RemoteError::Io(_) => {
                "check with `windlass list` that the runner is still alive, then retry"
            }
        };
        Self::new(FailureClass::Busy, error.to_string(), next)
    }
}

pub(crate) const AFTER_RESTORE: &str =
    "`windlass recover` shows what each open run has lost, and continues or ends it";

/// The error that ends a worker which has learned of a restore.
pub(crate) fn restored(sign: &str) -> Failure {
    let message = format!("{RESTORED}: {sign}");
    let sign = sign.to_owned();
    Failure::new(FailureClass::NeedsPerson, message, AFTER_RESTORE)
        .because(FailureCause::Restored { sign })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_keeps_its_sign_through_the_engine() {
        let sign = "etcd's revision went back".to_owned();
        let error = JournalError::from(EtcdError::Restored(sign.clone()));
        assert_eq!(Failure::from(error).cause, FailureCause::Restored { sign });
    }

    #[test]
    fn a_semicolon_in_what_etcd_says_begins_no_advice() {
        let failure = Failure::from(EtcdError::Refused(ErrorText {
            fault: "one; two".to_owned(),
            advice: None,
        }));
        assert_eq!(failure.message, "etcd refused the request: one; two");
        assert_eq!(failure.next, FIX_AND_RETRY);
    }

    #[test]
    fn a_full_disk_needs_room() {
        let failure = Failure::io("writing", Path::new("a"), &ErrorKind::StorageFull.into());
        assert_eq!(failure.next, "make room on the disk of a, then retry");
    }

    #[test]
    fn a_forbidden_connection_lacks_a_permission() {
        let failure = Failure::from(ConnectError::Forbidden {
            server: "https://api".to_owned(),
            permission: "get nodes".to_owned(),
        });
        assert_eq!(failure.cause, FailureCause::PermissionMissing);
        assert_eq!(failure.next, "ask for it, then retry");
    }
}
