//! A node's disk over the system's `ssh`.

use std::net::IpAddr;

use windlass_cluster::NodeName;
use windlass_cluster::command::tail;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::hosts::ssh::Ssh;
use windlass_engine::ActivityError;

use super::location::wrong_host;

/// Verifies the host's own addresses: a route or hosts entry may lead elsewhere.
pub(super) async fn check(
    ssh: &Ssh<'_>,
    node: &NodeName,
    address: IpAddr,
) -> Result<(), ActivityError> {
    let mut output = ssh.command(&["hostname", "-I"], CommandEffect::Read).await?;
    if output.code != 0 {
        output = ssh.command(&["ip", "-o", "addr"], CommandEffect::Read).await?;
    }
    let own = addresses(&String::from_utf8_lossy(&output.stdout));
    if own.contains(&address) {
        return Ok(());
    }
    if own.is_empty() {
        let message = format!(
            "the addresses of {node} can't be read over ssh: {}; {} needs `hostname` or `ip`, and \
             `sudo` without a password",
            tail(&output.describe()),
            ssh.place()
        );
        return Err(ActivityError::permanent("host-unknown", message));
    }
    let own: Vec<String> = own.iter().map(ToString::to_string).collect();
    let why = format!("over ssh it reports these addresses: {}", own.join(", "));
    Err(wrong_host(node, address, &why))
}

/// Extracts all addresses, with or without a prefix length.
fn addresses(text: &str) -> Vec<IpAddr> {
    let bare = |word: &str| word.split('/').next().unwrap_or_default().parse().ok();
    text.split_whitespace().filter_map(bare).collect()
}

#[cfg(test)]
mod tests;
