//! Orders the options of a help page: the everyday ones first, then the others under headings.

use clap::{Arg, Command};

/// An option that is not listed here, and has no heading of its own, is an everyday one.
const HEADINGS: [(&str, &[&str]); 17] = [
    (
        "Windows and timing",
        &[
            "windows",
            "max-unavailable",
            "side-by-side",
            "expect-hop",
            "expect-node",
            "soak",
            "pause-days",
            "keep-paused",
            "prepull",
            "delete-blocking-pods",
            "delete-blocking-pods-after",
        ],
    ),
    (
        "Checks and hooks",
        &[
            "probes",
            "hooks",
            "accept-check",
            "accept-risk",
            "enforce-pause",
            "no-enforce-pause",
            "health-timeout",
        ],
    ),
    (
        "Network settings",
        &[
            "mtu",
            "cluster-network",
            "leave-behind",
            "geneve-port",
            "vxlan-port",
            "v4-internal-subnet",
            "v6-internal-subnet",
        ],
    ),
    ("Reboots", &["reboot-by", "reboot-interval"]),
    ("Alerts", &["alerts", "accept-alert", "block-alert", "silence", "silence-alert"]),
    ("Workloads", &["workloads", "protect"]),
    ("Operators", &["pause-for", "catalog", "operator-rules"]),
    ("etcd backups", &["etcd-backup-upload", "etcd-backup-ssh"]),
    ("Update service", &["channel", "upstream", "graph"]),
    ("Images and registries", &["to-image", "registry-auth", "registry-ca", "graph-image"]),
    ("Cloud credentials", &["credentials-manifests", "credentials-commands", "ccoctl"]),
    ("RHEL nodes", &["rhel-inventory", "rhel-playbooks"]),
    ("vSphere", &["vsphere-hardware", "vcenter"]),
    (
        "Plans and approval",
        &[
            "approve",
            "digest",
            "valid",
            "signer",
            "rest-of",
            "despite-freeze",
            "allow-local",
            "no-inherit",
        ],
    ),
    ("Behind a proxy", &["proxy-listen", "proxy-header", "proxy-groups-header"]),
    ("Replica of the journal", &["replica", "replica-required", "replica-lost"]),
    ("Notifications", &["notify"]),
];

/// Gives each option its heading and its place. The options in `example` come first.
pub(super) fn arrange(mut command: Command, example: &str) -> Command {
    let options = command.get_arguments().filter(|arg| !arg.is_positional());
    let mut options: Vec<_> =
        options.map(|arg| (Place::of(arg, example), arg.get_id().clone())).collect();
    options.sort_by_key(|(place, _)| *place);
    // clap prints headings in the order of their first options, and `mut_arg` moves one to the end.
    for (order, (place, id)) in options.into_iter().enumerate() {
        command = command.mut_arg(id, |arg| match place {
            Place::Listed { heading, .. } => {
                arg.help_heading(HEADINGS[heading].0).display_order(order)
            }
            Place::InExample(_) | Place::Everyday | Place::OwnHeading => arg.display_order(order),
        });
    }
    command
}

/// In the order of a page.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    InExample(usize),
    Everyday,
    OwnHeading,
    Listed { heading: usize, option: usize },
}

impl Place {
    fn of(arg: &Arg, example: &str) -> Self {
        let long = arg.get_long().unwrap_or_default();
        let is_it = |word: &str| word.strip_prefix("--") == Some(long);
        if let Some(at) = example.split(' ').position(is_it) {
            return Self::InExample(at);
        }
        if arg.get_help_heading().is_some() {
            return Self::OwnHeading;
        }
        let mut headings = HEADINGS.iter().enumerate();
        let listed = headings.find_map(|(heading, (_, options))| {
            let option = options.iter().position(|option| *option == long)?;
            Some(Self::Listed { heading, option })
        });
        listed.unwrap_or(Self::Everyday)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has(command: &Command, long: &str) -> bool {
        command.get_arguments().any(|arg| arg.get_long() == Some(long))
            || command.get_subcommands().any(|below| has(below, long))
    }

    /// Catches: an option is renamed, and so turns into an everyday one.
    #[test]
    fn every_listed_option_exists() {
        let root = crate::args::root::command();
        for long in HEADINGS.iter().flat_map(|(_, options)| options.iter()) {
            assert!(has(&root, long), "--{long}");
        }
    }
}
