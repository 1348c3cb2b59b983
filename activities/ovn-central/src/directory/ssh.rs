//! A node's disk over the system's `ssh`.

use std::net::IpAddr;

use windlass_cluster::command::tail;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::hosts::ssh::Ssh;
use windlass_engine::ActivityError;

use super::location::DiskLocation;

/// Verifies the host's own addresses: a route or hosts entry may lead elsewhere.
pub(super) async fn check(ssh: &Ssh<'_>, place: DiskLocation<'_>) -> Result<(), ActivityError> {
    let mut output = ssh
        .command(&["hostname", "-I"], CommandEffect::Read)
        .await?;
    if output.code != 0 {
        output = ssh
            .command(&["ip", "-o", "addr"], CommandEffect::Read)
            .await?;
    }
    let own = addresses(&String::from_utf8_lossy(&output.stdout));
    if own.contains(&place.address) {
        return Ok(());
    }
    let own: Vec<String> = own.iter().map(ToString::to_string).collect();
    let own = if own.is_empty() {
        tail(&output.describe()).to_owned()
    } else {
        own.join(", ")
    };
    Err(place.wrong(&format!("over ssh it reports these addresses: {own}")))
}

/// Extracts all addresses, with or without a prefix length.
fn addresses(text: &str) -> Vec<IpAddr> {
    let bare = |word: &str| word.split('/').next().unwrap_or_default().parse().ok();
    text.split_whitespace().filter_map(bare).collect()
}

#[cfg(test)]
mod tests;
