//! Whether a node reaches the members' Raft ports. A pod that can't join still turns ready, so the
//! rollout would restart the other members without it.
//!
//! upstream: central-joining-is-ready

use std::net::SocketAddr;

use windlass_cluster::NodeName;
use windlass_cluster::command::{CommandOutput, tail};
use windlass_cluster::exec::CommandEffect;
use windlass_engine::ActivityError;

use super::host::HostDisk;

/// Kube-OVN's start script needs bash, so every image has it.
const CONNECT: &str = r#"exec 3<>"/dev/tcp/$0/$1""#;
/// Enough for two lost packets.
const CONNECT_SECONDS: &str = "5";
/// The exit code of `timeout`.
const TIMED_OUT: i32 = 124;

/// Fails if a port is closed. Returns why they could not be tested, if so.
pub(super) async fn check(
    host: &HostDisk<'_>,
    node: &NodeName,
    peers: &[SocketAddr],
) -> Result<Option<String>, ActivityError> {
    let mut closed = Vec::new();
    let mut untested = None;
    for peer in peers {
        let address = peer.ip().to_string();
        let port = peer.port().to_string();
        let words = ["timeout", CONNECT_SECONDS, "bash", "-c", CONNECT, &address, &port];
        let output = host.command(&words, CommandEffect::Read).await?;
        if is_closed(&output) {
            closed.push(peer.to_string());
        } else if output.code != 0 {
            untested = Some(tail(&output.describe()).to_owned());
        }
    }
    if closed.is_empty() {
        return Ok(untested);
    }
    let message = format!(
        "{node} could not join: it can't connect to the Raft ports {}; open them between all \
         members, then retry, or cancel and choose another node. No member was changed",
        closed.join(", ")
    );
    Err(ActivityError::permanent("raft-ports-closed", message))
}

fn is_closed(output: &CommandOutput) -> bool {
    output.code == TIMED_OUT
        || output.code == 1 && String::from_utf8_lossy(&output.stderr).contains(" connect: ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_that_cannot_run_is_no_closed_port() {
        for (code, stderr, expect) in [
            (0, "", false),
            (124, "", true),
            (1, "10.0.0.1: connect: Connection refused\n", true),
            (1, "sudo: a password is required\n", false),
            (127, "timeout: failed to run command 'bash'\n", false),
        ] {
            let output = CommandOutput { code, stdout: Vec::new(), stderr: stderr.into() };
            assert_eq!(is_closed(&output), expect, "{code} {stderr}");
        }
    }
}
