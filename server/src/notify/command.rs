//! Runs a user's notification command.

use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use serde::Serialize;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Child;
use windlass_cluster::own_secrets;
use windlass_engine::secrets::scrub_output;

/// Bytes kept from the command's stderr.
const LONGEST_COMPLAINT: u64 = 4096;

/// Runs a command line with `WINDLASS_` variables, and `input` as JSON on stdin. The error finishes
/// "the command …".
pub(super) async fn run(
    line: &str,
    variables: Vec<(&str, &str)>,
    input: &impl Serialize,
    limit: Duration,
) -> Result<(), String> {
    let text = serde_json::to_vec(input).map_err(|error| format!("got no input: {error}"))?;
    let mut shell = own_secrets::command("/bin/sh");
    shell.args(["-c", line]);
    for (name, value) in variables {
        shell.env(format!("WINDLASS_{name}"), value);
    }
    // In its own process group it survives Ctrl-C and can be killed with its children.
    shell
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .process_group(0);
    let mut child = shell
        .spawn()
        .map_err(|error| format!("could not be started: {error}"))?;
    let group = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    let Ok(ended) = tokio::time::timeout(limit, ended(&mut child, &text)).await else {
        if let Some(group) = group {
            // It may have just exited.
            let _ = kill_process_group(group, Signal::KILL);
        }
        return Err(format!(
            "did not end within {} s and was stopped",
            limit.as_secs()
        ));
    };
    ended
}

async fn ended(child: &mut Child, text: &[u8]) -> Result<(), String> {
    if let Some(mut stdin) = child.stdin.take() {
        // A command that uses the variables need not read stdin.
        let _ = stdin.write_all(text).await;
    }
    let mut printed = Vec::new();
    if let Some(mut stderr) = child.stderr.take() {
        // Keep only enough for the message; drain the rest so the command can exit.
        let _ = (&mut stderr)
            .take(LONGEST_COMPLAINT)
            .read_to_end(&mut printed)
            .await;
        let _ = tokio::io::copy(&mut stderr, &mut tokio::io::sink()).await;
    }
    let status = child.wait().await.map_err(|error| error.to_string())?;
    let printed = String::from_utf8_lossy(&printed);
    let last = printed
        .lines()
        .rfind(|line| !line.trim().is_empty())
        .map_or_default(|line| format!(": {}", scrub_output(line)));
    if status.success() {
        Ok(())
    } else {
        Err(format!("failed ({status}){last}"))
    }
}
