//! Programs on this machine that take long, and may outlive the worker.
//!
//! A program writes to a locked log file, not to a pipe. So it survives the death of the worker, and
//! the lock tells the next worker that it, or one of its children, still runs.

use std::ffi::OsString;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use futures::FutureExt as _;
use tokio::process::Child;

use super::{Outside, simulated};
use crate::client::Cluster;
use crate::command::{find, within};
use crate::error::{ApiCall, CallError, CallFailure};
use crate::exec::CommandEffect;
use crate::own_secrets;
use crate::sent::Sending;

/// How much of the end of a log is read.
const OUTPUT_BYTES: u64 = 256 << 10;

pub struct Program<'a> {
    /// Looked up on the PATH.
    pub name: &'a str,
    /// They are recorded, so none may be a secret.
    pub arguments: &'a [String],
    pub dir: Option<&'a Path>,
    /// Added to this process's environment, which it gets without windlass's passwords.
    pub variables: &'a [(&'a str, OsString)],
    /// Its output is appended here, with mode 0600. No two programs run with the same log.
    pub log: &'a Path,
    pub effect: CommandEffect,
    /// Whether it goes on when its [`RunningProgram`] is dropped.
    pub outlives: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProgramEnd {
    /// After a signal, 128 plus its number.
    pub code: i32,
    /// The end of both streams. It may hold secrets.
    pub output: String,
}

pub struct RunningProgram<'a> {
    cluster: &'a Cluster,
    log: PathBuf,
    /// `None` if the simulator plays it.
    child: Option<LoggedChild>,
    sending: Option<Sending>,
}

struct LoggedChild {
    process: Child,
    /// Where its output starts in the log.
    offset: u64,
}

impl<'a> Outside<'a> {
    /// Whether it is on the PATH. The simulator has all that it plays.
    pub fn has_program(self, name: &str) -> bool {
        self.is_simulated() || find(name).is_some()
    }

    /// Whether a program still writes to this log, whichever process started it.
    pub async fn is_running(self, log: &Path) -> Result<bool, CallError> {
        let found = if self.is_simulated() {
            simulated::is_running(&self.cluster.transport, log).await
        } else {
            is_locked(log).map_err(|error| CallFailure::Unreadable(about(log, &error)))
        };
        found.map_err(|failure| CallError { call: call("get", "program").into(), failure })
    }

    /// Starts it, behind the fence if it writes. Fails with `NotSent` if its log is in use.
    pub async fn start(self, program: &Program<'_>) -> Result<RunningProgram<'a>, CallError> {
        let is_write = program.effect == CommandEffect::Write;
        let operation = async {
            let words: Vec<&str> = program.arguments.iter().map(String::as_str).collect();
            let sending = Sending::command(is_write, "RUN", program.name.to_owned(), &words);
            let started = if self.is_simulated() {
                let api = &self.cluster.transport;
                simulated::start(api, program).await.map(|()| None)
            } else {
                spawn(program).map(Some).map_err(CallFailure::NotSent)
            };
            match started {
                Ok(child) => Ok(RunningProgram {
                    cluster: self.cluster,
                    log: program.log.to_owned(),
                    child,
                    sending: Some(sending),
                }),
                Err(failure) => {
                    sending.end(Err(&failure));
                    Err(failure)
                }
            }
        };
        let call = call(if is_write { "create" } else { "get" }, program.name);
        self.cluster.fenced(call, None, operation).boxed().await
    }
}

impl RunningProgram<'_> {
    /// Waits for its end; `None` if it still runs after `limit`. Call it again to wait longer.
    pub async fn ended_within(&mut self, limit: Duration) -> Result<Option<ProgramEnd>, CallError> {
        let ended = match &mut self.child {
            Some(child) => wait(child, &self.log, limit).await,
            None => simulated::wait(&self.cluster.transport, &self.log, limit).await,
        };
        let ended = ended.map_err(|failure| CallError {
            // It has started, so what it did is unknown.
            call: call("create", "program").into(),
            failure,
        })?;
        if let Some(end) = &ended
            && let Some(sending) = self.sending.take()
        {
            sending.end(Ok(format!("exit {}", end.code)));
        }
        Ok(ended)
    }
}

fn call(verb: &'static str, name: &str) -> ApiCall {
    ApiCall { verb, group: String::new(), resource: name.to_owned(), namespace: None, name: None }
}

fn about(log: &Path, error: &io::Error) -> String {
    format!("{}: {error}", log.display())
}

fn spawn(program: &Program<'_>) -> Result<LoggedChild, String> {
    let name = program.name;
    let path = find(name).ok_or_else(|| format!("{name} is not on the PATH; install it"))?;
    let (log, offset) = lock(program.log).map_err(|error| about(program.log, &error))?;
    let errors = log.try_clone().map_err(|error| about(program.log, &error))?;
    let mut command = own_secrets::command(path);
    command
        .args(program.arguments)
        .envs(program.variables.iter().cloned())
        .stdin(Stdio::null())
        .stdout(log)
        .stderr(errors)
        .kill_on_drop(!program.outlives);
    if let Some(dir) = program.dir {
        command.current_dir(dir);
    }
    if program.outlives {
        // Ctrl-C in the worker's terminal must not reach it.
        command.process_group(0);
    }
    match command.spawn() {
        Ok(process) => Ok(LoggedChild { process, offset }),
        Err(error) => Err(format!("{name} can't be started: {error}")),
    }
}

/// Opens a log, and returns its length too. The lock lasts while any process has this file open.
fn lock(log: &Path) -> io::Result<(File, u64)> {
    if let Some(dir) = log.parent() {
        let mut builder = std::fs::DirBuilder::new();
        builder.recursive(true).mode(0o700).create(dir)?;
    }
    let mut options = OpenOptions::new();
    let file = options.append(true).create(true).mode(0o600).open(log)?;
    file.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => io::Error::other("an earlier program still writes to it"),
        TryLockError::Error(error) => error,
    })?;
    let length = file.metadata()?.len();
    Ok((file, length))
}

fn is_locked(log: &Path) -> io::Result<bool> {
    let file = match File::open(log) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        file => file?,
    };
    match file.try_lock_shared() {
        // A child that another thread has just forked shares this file, so closing is not enough.
        Ok(()) => file.unlock().map(|()| false),
        Err(TryLockError::WouldBlock) => Ok(true),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

async fn wait(
    child: &mut LoggedChild,
    log: &Path,
    limit: Duration,
) -> Result<Option<ProgramEnd>, CallFailure> {
    let Some(status) = within(limit, child.process.wait()).await else {
        return Ok(None);
    };
    let status = status.map_err(|error| CallFailure::Lost(error.to_string()))?;
    let output =
        end_of(log, child.offset).map_err(|error| CallFailure::Unreadable(about(log, &error)))?;
    let signalled = || 128 + status.signal().unwrap_or_default();
    Ok(Some(ProgramEnd { code: status.code().unwrap_or_else(signalled), output }))
}

fn end_of(log: &Path, offset: u64) -> io::Result<String> {
    let mut file = File::open(log)?;
    let begin = file.metadata()?.len().saturating_sub(OUTPUT_BYTES);
    file.seek(SeekFrom::Start(begin.max(offset)))?;
    let mut bytes = Vec::new();
    file.take(OUTPUT_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;
    use crate::Settings;

    /// Catches: a second program starts beside one that outlived its worker, or empties its log.
    #[tokio::test]
    async fn a_program_that_outlives_its_handle_keeps_its_log() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("logs/tool.log");
        let cluster = Cluster::none(Settings::default());
        let outside = cluster.outside();
        let script = "until [ -e go ]; do sleep 0.02; done; echo out; echo error >&2; exit 3";
        let program = Program {
            name: "sh",
            arguments: &["-c".to_owned(), script.to_owned()],
            dir: Some(folder.path()),
            variables: &[],
            log: &log,
            effect: CommandEffect::Write,
            outlives: true,
        };
        assert!(!outside.is_running(&log).await.unwrap());
        drop(outside.start(&program).await.unwrap());
        assert!(outside.is_running(&log).await.unwrap());
        let refusal = outside.start(&program).await.err().unwrap().to_string();
        assert!(refusal.contains("still writes to it"), "{refusal}");

        std::fs::write(folder.path().join("go"), "").unwrap();
        while outside.is_running(&log).await.unwrap() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let mut again = outside.start(&program).await.unwrap();
        let end = again.ended_within(Duration::from_secs(60)).await.unwrap();
        let output = "out\nerror\n".to_owned();
        assert_eq!(std::fs::read_to_string(&log).unwrap(), output.repeat(2));
        assert_eq!(end, Some(ProgramEnd { code: 3, output }));
        assert_eq!(log.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
}
