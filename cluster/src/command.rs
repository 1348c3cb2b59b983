//! Running other programs: found on the PATH, without a shell, bounded in time and output.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use tokio::io::AsyncReadExt as _;
use windlass_engine::ActivityError;

use crate::error::CallFailure;
use crate::own_secrets;
use crate::sent::Sending;
use crate::shell;

/// Enough to pull a release image of a few hundred MB; cloud calls take seconds.
const LIMIT: Duration = Duration::from_mins(15);
/// How much output is quoted when the command fails.
const TAIL: usize = 600;

/// How long a command may take, and how much of each stream is read.
#[derive(Clone, Copy, Debug)]
pub struct CommandLimits {
    pub time: Duration,
    pub bytes: u64,
}

impl CommandLimits {
    /// An unresponsive host times out sooner.
    pub const QUICK: Self = Self { time: Duration::from_secs(60), bytes: 64 << 10 };
}

impl Sending {
    pub(crate) fn exited(self, outcome: &Result<CommandOutput, CallFailure>) {
        self.end(outcome.as_ref().map(|ended| format!("exit {}", ended.code)));
    }
}

/// Looks up an executable file on this process's PATH. Relative directories are skipped.
pub fn find(program: &str) -> Option<PathBuf> {
    find_in(program, &std::env::var_os("PATH")?)
}

fn find_in(program: &str, path: &OsStr) -> Option<PathBuf> {
    which::which_in_global(program, Some(path)).ok()?.find(|file| file.is_absolute())
}

/// Runs a program to completion. A failure has an unknown outcome: part of the work may be done.
///
/// Output is never quoted: the program handles registry and cloud credentials, and errors are
/// recorded.
pub async fn run(program: &Path, arguments: &[String]) -> Result<(), ActivityError> {
    run_within(program, arguments, LIMIT).await
}

/// Like [`run`], for a program that may take another time.
pub async fn run_within(
    program: &Path,
    arguments: &[String],
    time: Duration,
) -> Result<(), ActivityError> {
    let limits = CommandLimits { time, ..CommandLimits::QUICK };
    let name = program.file_name().and_then(OsStr::to_str).unwrap_or("the command");
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let sending = Sending::command(true, "RUN", name.to_owned(), &words);
    let outcome = output(program, arguments, limits).await;
    sending.exited(&outcome);
    let message = match outcome {
        Ok(ended) if ended.code == 0 => return Ok(()),
        Ok(ended) => {
            format!(
                "{name} failed (exit status: {}); run it by hand to see why: {name} {}",
                ended.code,
                shell::join(arguments)
            )
        }
        Err(CallFailure::NotSent(cause)) => {
            return Err(ActivityError::permanent(
                "command-failed",
                format!("{name} could not be started: {cause}"),
            ));
        }
        Err(CallFailure::TimedOut(limit)) => {
            let message = format!(
                "{name} did not finish within {} min and was stopped",
                limit.as_secs() / 60
            );
            return Err(ActivityError::unknown("timeout", message));
        }
        Err(otherwise) => format!("the outcome of {name} is unknown: {otherwise:?}"),
    };
    Err(ActivityError::unknown("command-failed", message))
}

/// Runs a program, killing it on timeout. Keeps the start of its output.
pub(crate) async fn output(
    program: &Path,
    arguments: &[String],
    CommandLimits { time: limit, bytes }: CommandLimits,
) -> Result<CommandOutput, CallFailure> {
    let mut command = own_secrets::command(program);
    command
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    let mut child = command.spawn().map_err(|error| CallFailure::NotSent(error.to_string()))?;
    let stdout = child.stdout.take();
    let stderr = child.stderr.take();
    let finished = within(limit, async {
        tokio::join!(read(stdout, bytes), read(stderr, bytes), child.wait())
    });
    let (stdout, stderr, status) = finished.await.ok_or(CallFailure::TimedOut(limit))?;
    let status = status.map_err(|error| CallFailure::Lost(error.to_string()))?;
    let code = status.code().ok_or_else(|| CallFailure::Lost(status.to_string()))?;
    Ok(CommandOutput { stdout, stderr, code })
}

/// Waits for another process, up to a limit in real time. A simulated clock stands still during the
/// wait: it would otherwise leap past every limit before the process has started.
pub async fn within<T>(limit: Duration, process: impl Future<Output = T>) -> Option<T> {
    let (_waiting, ended) = std::sync::mpsc::channel::<()>();
    let timer = tokio::task::spawn_blocking(move || ended.recv_timeout(limit));
    tokio::select! {
        biased;
        outcome = process => Some(outcome),
        _ = timer => None,
    }
}

/// Drains the stream so a verbose program does not block, and keeps the start.
async fn read(stream: Option<impl tokio::io::AsyncRead + Unpin>, bytes: u64) -> Vec<u8> {
    let mut kept = Vec::new();
    if let Some(mut stream) = stream {
        // A read error only truncates a message.
        let _ = (&mut stream).take(bytes).read_to_end(&mut kept).await;
        let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
    }
    kept
}

pub fn tail(text: &str) -> &str {
    let text = text.trim();
    let begin = text.len().saturating_sub(TAIL);
    let begin = (begin..text.len()).find(|index| text.is_char_boundary(*index)).unwrap_or(begin);
    if text.is_empty() { "it printed nothing" } else { &text[begin..] }
}

/// Creates a directory accessible only to its owner.
pub async fn make_private(directory: &Path) -> Result<(), ActivityError> {
    let mut builder = tokio::fs::DirBuilder::new();
    builder.recursive(true);
    #[cfg(unix)]
    builder.mode(0o700);
    builder.create(directory).await.map_err(|error| {
        ActivityError::permanent(
            "unwritable-directory",
            format!("directory {} can't be created: {error}", directory.display()),
        )
    })
}

/// The output of a finished command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CommandOutput {
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
    pub code: i32,
}

impl CommandOutput {
    /// Output for display: stderr, or else stdout.
    pub fn describe(&self) -> String {
        let said = if self.stderr.is_empty() { &self.stdout } else { &self.stderr };
        String::from_utf8_lossy(said).trim().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::script;

    #[test]
    fn a_program_is_found_on_the_path_or_not_at_all() {
        let folder = tempfile::tempdir().unwrap();
        let file = script(folder.path(), "oc", "exit 0");
        assert_eq!(find_in("oc", folder.path().as_os_str()), Some(file));
        assert_eq!(find_in("ccoctl", folder.path().as_os_str()), None);
        assert_eq!(find_in("oc", OsStr::new("relative:")), None);
    }

    #[test]
    fn a_file_that_is_not_executable_does_not_hide_a_program() {
        let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        std::fs::write(first.path().join("oc"), "notes").unwrap();
        let program = script(second.path(), "oc", "exit 0");
        let path = std::env::join_paths([first.path(), second.path()]).unwrap();
        assert_eq!(find_in("oc", &path), Some(program));
    }

    #[tokio::test(start_paused = true)]
    async fn simulated_time_does_not_outrun_a_program() {
        let slow = ["0.2".to_owned()];
        assert_eq!(run(Path::new("sleep"), &slow).await, Ok(()));
        let never = std::future::pending::<()>();
        assert_eq!(within(Duration::from_millis(1), never).await, None);
    }

    #[tokio::test]
    async fn failure_reports_only_name_and_exit_status() {
        let folder = tempfile::tempdir().unwrap();
        let check = async |body: &str, expect: Result<(), &str>| {
            let outcome = run(&script(folder.path(), "tool", body), &["a b".to_owned()]).await;
            assert_eq!(outcome.map_err(|error| error.message), expect.map_err(str::to_owned));
        };
        check("test \"$1\" = 'a b'", Ok(())).await;
        check(
            "echo no such image >&2; exit 3",
            Err("tool failed (exit status: 3); run it by hand to see why: tool 'a b'"),
        )
        .await;
        check("head -c 300000 /dev/zero; head -c 300000 /dev/zero >&2", Ok(())).await;
    }
}
