//! Host access by address, over the system's `ssh`.

use windlass_cluster::command::{CommandLimits, CommandOutput};
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::hosts::ssh::Ssh;
use windlass_cluster::views::{Node, View as _};
use windlass_cluster::{Cluster, Query};
use windlass_engine::ActivityError;

use super::boots::BootComparison;
use crate::hosts::boots::Boot;

/// Reads the kernel's boot ID, which is unique across hosts.
pub const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// An SSH login to a host.
pub struct SshHost<'a> {
    cluster: &'a Cluster,
    boot: &'a Boot,
    ssh: Ssh<'a>,
}

impl<'a> SshHost<'a> {
    pub fn to(cluster: &'a Cluster, boot: &'a Boot, user: &'a str) -> Result<Self, ActivityError> {
        let nowhere = || {
            let message =
                format!("node {} has no address to log in to; nothing was changed", boot.node);
            ActivityError::permanent("no-address", message)
        };
        let address = boot.addresses.first().copied().ok_or_else(nowhere)?;
        Ok(Self { cluster, boot, ssh: Ssh::new(cluster, address, user)? })
    }

    pub async fn command(
        &self,
        words: &[&str],
        effect: CommandEffect,
        limits: CommandLimits,
    ) -> Result<CommandOutput, ActivityError> {
        self.ssh.command_within(words, effect, limits).await
    }

    pub fn shell(&self) -> String {
        format!("ssh {}", self.ssh.place())
    }

    /// Reads the host's boot ID. If it is not the journaled one, looks it up among the nodes.
    pub async fn identify(&self) -> Result<BootComparison, ActivityError> {
        let output = self.ssh.command(&["cat", BOOT_ID], CommandEffect::Read).await?;
        let printed = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        if output.code != 0 || printed.is_empty() {
            let message =
                format!("{} does not report its boot ID: {}", self.ssh.place(), output.describe());
            return Err(ActivityError::transient("no-boot-id", message));
        }
        if printed == self.boot.boot_id {
            return Ok(BootComparison::SameBoot);
        }
        judge(&printed, self.boot, &self.ssh.place(), &self.cluster.list(&Query::default()).await?)
    }
}

/// Interprets a host boot ID that differs from the node's recorded one.
fn judge(
    stdout: &str,
    boot: &Boot,
    place: &str,
    nodes: &[Node],
) -> Result<BootComparison, ActivityError> {
    let owner = nodes.iter().find(|node| node.status.node_info.boot_id == stdout).map(Node::name);
    match owner {
        Some(name) if name == boot.node.as_str() => {
            Ok(BootComparison::OtherBoot(stdout.to_owned()))
        }
        Some(other) => {
            let message = format!(
                "{place} is not {}: its boot ID is {stdout}, and that is {other}; nothing was \
                 changed; fix the address or the ssh configuration, then retry",
                boot.node
            );
            Err(ActivityError::permanent("wrong-host", message))
        }
        // Right after a reboot, the kubelet has not reported the new boot ID yet.
        None => {
            let message = format!(
                "{place} has boot ID {stdout}, but {} had {}; no node of this cluster has that boot \
                 ID, so it is another host, or has just rebooted; nothing was changed; check \
                 `ssh {place} hostname`, then retry",
                boot.node, boot.boot_id
            );
            Err(ActivityError::transient("unknown-boot", message))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str, boot_id: &str) -> Node {
        let mut node = Node::default();
        node.metadata.name = Some(name.to_owned());
        node.status.node_info.boot_id = boot_id.to_owned();
        node
    }

    /// Catches: any different boot ID is treated as a reboot.
    #[test]
    fn different_boot_id_must_belong_to_the_node() {
        let boot = Boot {
            node: "a".into(),
            boot_id: "1".to_owned(),
            addresses: Vec::new(),
            control_plane: false,
            server: None,
        };
        let nodes = [node("a", "2"), node("b", "3")];
        let check = |stdout: &str| judge(stdout, &boot, "core@10.0.0.5", &nodes);
        assert!(matches!(check("2"), Ok(BootComparison::OtherBoot(boot)) if boot == "2"));
        let code = |stdout: &str| check(stdout).err().map(|error| error.code.as_str().to_owned());
        assert_eq!(code("3").as_deref(), Some("wrong-host"));
        assert_eq!(code("4").as_deref(), Some("unknown-boot"));
    }
}
