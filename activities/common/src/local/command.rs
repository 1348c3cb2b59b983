//! Runs a user's command, without a shell.

use std::process::ExitStatus;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Command;
use windlass_cluster::command::within;

/// Runs it for at most `limit` of real time. Its children end with it. The error finishes "the
/// command …".
pub async fn run_in_group(mut command: Command, limit: Duration) -> Result<ExitStatus, String> {
    let child = command.process_group(0).kill_on_drop(true).spawn();
    let mut child = child.map_err(|error| format!("cannot be started: {error}"))?;
    let _group = Group(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
    let ended = within(limit, child.wait()).await;
    let seconds = limit.as_secs();
    ended
        .ok_or_else(|| format!("did not end within {seconds} s and was killed"))?
        .map_err(|error| format!("could not be waited for: {error}"))
}

/// A command's process group, killed when the command ends or the attempt is cancelled.
struct Group(Option<Pid>);

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(pid) = self.0 {
            // Fails if all processes have already exited.
            let _ = kill_process_group(pid, Signal::KILL);
        }
    }
}

/// Refuses a program that this machine lacks. The error starts with its name.
pub fn check_program(program: &str) -> Result<(), String> {
    let program = program.trim();
    if is_there(program) {
        return Ok(());
    }
    match program.split_once(char::is_whitespace) {
        Some((first, arguments)) if is_there(first) => {
            let arguments = arguments.split_whitespace().collect::<Vec<_>>().join(", ");
            Err(format!(
                "{program:?} has its arguments in `program`; write {{program: {first}, args: \
                 [{arguments}]}}"
            ))
        }
        Some(_) | None => Err(format!(
            "{program:?}: this machine has no such program; install it, or correct its path"
        )),
    }
}

/// Whether a program can be run, by path or from `$PATH`.
pub fn is_there(program: &str) -> bool {
    which::which(program).is_ok()
}
