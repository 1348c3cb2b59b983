//! Runs a user's notification command.

use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use serde::Serialize;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Child;
use windlass_cluster::own_secrets;
use windlass_engine::secrets::scrub_output;

use super::post::SendError;

const SHELL: &str = "/bin/sh";

/// Bytes kept from the command's stderr.
const LONGEST_COMPLAINT: u64 = 4096;

/// Runs a command line with `WINDLASS_` variables, and `input` as JSON on stdin. An error is a
/// sentence about `subject`.
pub(super) async fn run(
    subject: &str,
    line: &str,
    variables: Vec<(&str, &str)>,
    input: &impl Serialize,
    limit: Duration,
) -> Result<(), SendError> {
    let aborted = |cause: String| SendError::Aborted(format!("{subject} {cause}"));
    let text =
        serde_json::to_vec(input).map_err(|error| aborted(format!("got no input: {error}")))?;
    let mut shell = own_secrets::command(SHELL);
    shell.args(["-c", line]);
    for (name, value) in variables {
        shell.env(format!("WINDLASS_{name}"), value);
    }
    // In its own process group it survives Ctrl-C and can be killed with its children.
    shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).process_group(0);
    let mut child =
        shell.spawn().map_err(|error| aborted(format!("could not be started: {error}")))?;
    let group = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    let waited = tokio::time::timeout(limit, ended(&mut child, &text)).await;
    let ended = waited.unwrap_or_else(|_| {
        // The command itself may have exited, and left a child that holds its stderr.
        let status = child.try_wait().ok().flatten();
        if let Some(group) = group {
            // It may have just exited.
            let _ = kill_process_group(group, Signal::KILL);
        }
        let seconds = limit.as_secs();
        let ended = status.map(|status| (status, String::new()));
        ended.ok_or_else(|| format!("did not end within {seconds} s and was stopped"))
    });
    let (status, last) = ended.map_err(aborted)?;
    match status.code() {
        Some(0) => Ok(()),
        // The shell has not found the command, or may not run it. Only its complaint tells that from
        // a command that exits with these codes.
        Some(126 | 127) if last.starts_with(&format!(": {SHELL}:")) => {
            Err(aborted(format!("could not be started{last}")))
        }
        Some(_) => Err(SendError::Failed(format!("{subject} failed ({status}){last}"))),
        None => Err(aborted(format!("was killed ({status}){last}"))),
    }
}

/// Returns the command's status, and its last complaint after a colon.
async fn ended(child: &mut Child, text: &[u8]) -> Result<(ExitStatus, String), String> {
    if let Some(mut stdin) = child.stdin.take() {
        // A command that uses the variables need not read stdin.
        let _ = stdin.write_all(text).await;
    }
    let mut printed = Vec::new();
    if let Some(mut stderr) = child.stderr.take() {
        // Keep only enough for the message; drain the rest so the command can exit.
        let _ = (&mut stderr).take(LONGEST_COMPLAINT).read_to_end(&mut printed).await;
        let _ = tokio::io::copy(&mut stderr, &mut tokio::io::sink()).await;
    }
    let status = child.wait().await.map_err(|error| error.to_string())?;
    // A line that was cut may end in half a secret, which nothing would recognise.
    if printed.len() as u64 == LONGEST_COMPLAINT {
        printed.truncate(printed.iter().rposition(|it| *it == b'\n').unwrap_or(0));
    }
    let printed = String::from_utf8_lossy(&printed);
    let last = printed
        .lines()
        .rfind(|line| !line.trim().is_empty())
        .map_or_default(|line| format!(": {}", scrub_output(line)));
    Ok((status, last))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_complaint_that_is_cut_shows_no_part_of_its_last_line() {
        let line = "printf 'refused\\n%4080s half-a-secret' '' >&2; exit 1";
        let ended = run("it", line, Vec::new(), &(), Duration::from_secs(60)).await;
        assert!(matches!(ended, Err(SendError::Failed(text)) if text.ends_with(": refused")));
    }

    #[tokio::test]
    async fn only_a_command_that_does_not_exit_by_itself_is_aborted() {
        for (line, seconds, is_aborted) in [
            ("exit 1", 60, false),
            ("echo no >&2; exit 127", 60, false),
            ("/no/such/pager", 60, true),
            ("echo | /dev/null", 60, true),
            ("sleep 60 &", 2, false),
            ("kill -9 $$", 60, true),
            ("sleep 60", 0, true),
        ] {
            let ended = run("it", line, Vec::new(), &(), Duration::from_secs(seconds)).await;
            let seen = matches!(ended, Err(SendError::Aborted(_)));
            assert_eq!(seen, is_aborted, "{line}");
        }
    }
}
