//! Waits for a command, while the test's runtime serves its cluster.

use std::process::{Output, Stdio};

use tokio::process::Command;

use super::launch::TIMEOUT;

/// Runs a command to its end.
pub async fn output_of(command: &mut Command) -> Output {
    let output = tokio::time::timeout(TIMEOUT, command.kill_on_drop(true).output()).await;
    let output = output.unwrap_or_else(|_| panic!("{:?} hangs", command.as_std()));
    output.expect("the command starts")
}

/// Runs a command that must end with this code, and returns all that it printed.
pub async fn expect_exit(command: &mut Command, code: i32) -> String {
    let output = output_of(command).await;
    let text = printed(&output);
    let args = command.as_std().get_args();
    assert_eq!(output.status.code(), Some(code), "{args:?}: {text}");
    text
}

/// Its stdout, and then its stderr.
pub fn printed(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

/// Runs a command until the `cue`, and sends it SIGKILL.
///
/// # Errors
/// Its status and stderr, if it ends before the cue.
pub async fn kill_at(command: &mut Command, cue: impl Future) -> Result<(), Output> {
    // A file, so that the command never blocks on a pipe.
    let log = tempfile::NamedTempFile::new().expect("a temporary file");
    let read_log = || std::fs::read(log.path()).expect("the log is there");
    command.stdout(Stdio::null()).stderr(log.reopen().expect("the log is there"));
    let mut child = command.kill_on_drop(true).spawn().expect("it starts");
    tokio::select! {
        status = child.wait() => Err(Output {
            status: status.expect("a child has a status"),
            stdout: Vec::new(),
            stderr: read_log(),
        }),
        cued = tokio::time::timeout(TIMEOUT, cue) => {
            assert!(cued.is_ok(), "it hangs: {}", String::from_utf8_lossy(&read_log()));
            child.kill().await.expect("a running child can be killed");
            Ok(())
        }
    }
}
