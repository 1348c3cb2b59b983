//! The command as a newcomer has built it: each main workflow survives `kill -9`, and the histories
//! of all releases replay. Nothing here is specific to Linux.

#[path = "../src/binary.rs"]
mod binary;
mod killed;
#[expect(dead_code, reason = "these tests need only a part of it")]
#[path = "../src/command/launch.rs"]
mod launch;
mod replayed;

use std::path::Path;
use std::process::Command;

/// The command, with its settings and its journal in `home`.
fn windlass(home: &Path, args: &[&str]) -> Command {
    let mut command = launch::isolated(binary::windlass(), home);
    command.args(args).current_dir(home);
    command.env("KUBECONFIG", home.join("sim/kubeconfig"));
    command
}

/// What a command that must succeed prints as data.
fn output(mut command: Command) -> String {
    let ended = command.output().expect("the command runs");
    let data = String::from_utf8_lossy(&ended.stdout).into_owned();
    let talk = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.success(), "{command:?}:\n{data}{talk}");
    data
}
