//! Arguments for ovn-central membership changes.

use windlass_activities::ovn_central::check::CENTRAL_CHECKS;
use windlass_cluster::NodeName;
use windlass_cluster::hosts::HostAccess;
use windlass_runner::Failure;
use windlass_workflows::ovn_central::{
    CentralSettings, OvnCentralAdd, OvnCentralRemove, OvnCentralReplace,
};

use super::accept::AcceptArgs;
use super::extras::ExtrasArgs;
use crate::procedure::calendar::CalendarArgs;

#[derive(clap::Args, Clone, Debug)]
pub struct CentralArgs {
    /// The node's name; for a member whose node is gone, its address
    #[arg(long, value_name = "NODE")]
    pub node: Option<String>,
    #[command(flatten)]
    settings: CentralSettingsArgs,
}

#[derive(clap::Args, Clone, Debug)]
pub struct CentralReplaceArgs {
    /// The node that leaves; for a member whose node is gone, its address
    #[arg(long, value_name = "NODE")]
    pub node: Option<String>,
    /// The node that joins; it may be the one that leaves, which then starts with empty databases
    #[arg(long, value_name = "NODE")]
    pub with: Option<String>,
    /// Add the new member before removing the old one: never fewer than three members, but not the
    /// vendor's order
    #[arg(long)]
    add_first: bool,
    #[command(flatten)]
    settings: CentralSettingsArgs,
}

#[derive(clap::Args, Clone, Debug)]
pub struct CentralSettingsArgs {
    /// How to reach the disks of nodes: `pod` for a short-lived pod, or ssh:USER
    #[arg(long, value_name = "pod|ssh:USER", default_value = "pod")]
    host_access: String,
    /// Move old database files on the joining node aside, instead of stopping if there are any
    #[arg(long)]
    move_stale: bool,
    #[command(flatten)]
    calendar: CalendarArgs,
    #[command(flatten)]
    accept: AcceptArgs,
    #[command(flatten)]
    extras: ExtrasArgs,
}

impl CentralSettingsArgs {
    fn settings(&self) -> Result<CentralSettings, Failure> {
        let access = match self.host_access.split_once(':') {
            None if self.host_access == "pod" => None,
            Some(("ssh", user)) if is_login(user) => {
                Some(HostAccess::Ssh { user: user.to_owned() })
            }
            Some(_) | None => {
                let message =
                    format!("{:?} is not a known way to reach a node's disk", self.host_access);
                return Err(Failure::usage(
                    message,
                    "write it as in: --host-access pod, or --host-access ssh:root",
                ));
            }
        };
        Ok(CentralSettings {
            access,
            move_stale: self.move_stale,
            windows: self.calendar.calendar()?,
            planned: None,
            accepted_checks: self.accept.checks(|id| CENTRAL_CHECKS.acceptable(id))?,
            extras: self.extras.extras()?,
        })
    }
}

/// Whether this is a login name that `ssh` can't mistake for an option or a host.
pub(super) fn is_login(user: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
    user.chars().next().is_some_and(|first| first.is_ascii_alphabetic() || first == '_')
        && user.chars().all(plain)
}

fn named(node: Option<&String>, workflow: &str, option: &str) -> Result<NodeName, Failure> {
    let missing = || {
        Failure::usage(
            format!("{workflow} needs a node"),
            format!("add --{option}, as `kubectl get nodes` names it: --{option} NODE"),
        )
    };
    node.map(NodeName::new).ok_or_else(missing)
}

impl CentralArgs {
    pub(super) fn removal(&self) -> Result<OvnCentralRemove, Failure> {
        let node = named(self.node.as_ref(), windlass_workflows::OVN_CENTRAL_REMOVE, "node")?;
        Ok(OvnCentralRemove { node, settings: self.settings.settings()? })
    }

    pub(super) fn addition(&self) -> Result<OvnCentralAdd, Failure> {
        let node = named(self.node.as_ref(), windlass_workflows::OVN_CENTRAL_ADD, "node")?;
        Ok(OvnCentralAdd { node, settings: self.settings.settings()? })
    }
}

impl CentralReplaceArgs {
    pub(super) fn exchange(&self) -> Result<OvnCentralReplace, Failure> {
        let workflow = windlass_workflows::OVN_CENTRAL_REPLACE;
        let node = named(self.node.as_ref(), workflow, "node")?;
        let with = named(self.with.as_ref(), workflow, "with")?;
        if self.add_first && node == with {
            return Err(Failure::usage(
                format!("{node} can't join before it leaves"),
                "leave --add-first out, or name another node",
            ));
        }
        Ok(OvnCentralReplace {
            node,
            with,
            add_first: self.add_first,
            settings: self.settings.settings()?,
        })
    }
}
