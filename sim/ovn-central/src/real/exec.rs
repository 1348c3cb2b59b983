//! Container commands: runs the real programs, with pod paths mapped to local ones.

use std::time::Duration;

use windlass_sim_common::containers::Output;
use windlass_sim_common::processes;

use super::ContainerEnv;

/// The supported programs.
const PROGRAMS: [&str; 6] =
    ["ovn-appctl", "ovs-appctl", "ovsdb-client", "ovsdb-tool", "ovn-nbctl", "ovn-sbctl"];

/// The exit code a kubelet reports for a killed command.
const KILLED: i32 = 137;

/// Runs a command to completion, killing it on timeout; `None` if it is not in [`PROGRAMS`].
pub(super) fn run(place: &ContainerEnv, words: &[String], limit: Duration) -> Option<Output> {
    let (program, arguments) = words.split_first()?;
    if !PROGRAMS.contains(&program.as_str()) {
        return None;
    }
    let run = || {
        let mut command = processes::tethered(program)?;
        command.args(arguments.iter().map(|word| place.real(word)));
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
        for (name, value) in
            [("OVN_RUNDIR", &place.run), ("OVS_RUNDIR", &place.run), ("OVN_DBDIR", &place.data)]
        {
            command.env(name, value);
        }
        processes::run(command, limit)
    };
    Some(match run() {
        Ok(output) => Output { stderr: place.as_seen(&output.stderr), ..output },
        Err(error) => Output::failed(KILLED, format!("{program}: {error}\n")),
    })
}

impl ContainerEnv {
    /// Pod paths and their local equivalents.
    fn names(&self) -> [(&'static str, String); 2] {
        [("/var/run/ovn/", &self.run), ("/etc/ovn/", &self.data)]
            .map(|(seen, real)| (seen, format!("{}/", real.display())))
    }

    fn real(&self, word: &str) -> String {
        // Map each path only once: the local path may contain the other pod path.
        self.names()
            .into_iter()
            .find(|(seen, _)| word.contains(seen))
            .map_or_else(|| word.to_owned(), |(seen, real)| word.replace(seen, &real))
    }

    fn as_seen(&self, output: &[u8]) -> Vec<u8> {
        let output = String::from_utf8_lossy(output).into_owned();
        self.names()
            .into_iter()
            .fold(output, |output, (seen, real)| output.replace(&real, seen))
            .into_bytes()
    }
}
