//! The lists in which a workflow declares its activities, and the role that each list is for.

use windlass_activities::card::Card;

/// Activities, grouped by the role that grants their permissions.
pub(crate) enum Activities {
    /// In the main role. The preflight requires their permissions.
    Always(Cards),
    /// In the main role. Only some runs need them, so the preflight does not require their
    /// permissions.
    Conditional(Cards),
    /// In a separate role.
    Optional(Purpose, Cards),
}

impl Activities {
    pub(crate) fn cards(&self) -> impl Iterator<Item = Card> {
        let (Self::Always(cards) | Self::Conditional(cards) | Self::Optional(_, cards)) = self;
        cards.iter().map(|card| card())
    }

    pub(crate) fn purpose(&self) -> Purpose {
        match self {
            Self::Always(_) | Self::Conditional(_) => Purpose::Always,
            Self::Optional(purpose, _) => *purpose,
        }
    }
}

type Cards = &'static [fn() -> Card];

/// Lists activities by their paths in `windlass_activities`: `cards! { openshift::pool::{PausePool} }`.
/// Generic ones follow a semicolon, and must be in scope.
macro_rules! cards {
    ($($($module:ident::)+{$($activity:ident),+}),+ $(,)? $(; $($generic:ty),+)?) => {{
        use windlass_activities::card::ClusterActivity;
        $(use windlass_activities::$($module::)+{$($activity),+};)+
        &[$($(<$activity as ClusterActivity>::card,)+)+ $($(<$generic>::card),+)?]
    }};
}
pub(crate) use cards;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Purpose {
    Always,
    Hosts,
    Canary,
    Disconnected,
    AdoptProcedure,
    Secrets,
    HostedSecrets,
    Mirror,
    EnforcePause,
    Operators,
    Alerts,
    Silence,
    EtcdBackup,
    Prepull,
    Rhel,
    Hooks,
    DeletePods,
}

impl Purpose {
    /// The role's name suffix, and what it grants.
    pub fn described(self) -> (&'static str, &'static str) {
        match self {
            Self::Always => ("", "What every run needs."),
            Self::Hosts => (
                "-hosts",
                "Reaches the hosts through privileged pods. This gives root on every node.",
            ),
            Self::Canary => (
                "-canary",
                "For --canary: creates and deletes pools, changes any node, evicts any pod.",
            ),
            Self::Disconnected => (
                "-disconnected",
                "For the check of a mirror registry or of --to-image: reads the signatures of \
                 releases.",
            ),
            Self::AdoptProcedure => (
                "-adopt",
                "For adopt-procedure: asks the hosts when they booted. This gives root on every \
                 node.",
            ),
            Self::Secrets => (
                "-secrets",
                "Gives the private keys and cloud credentials in these Secrets, which amounts to \
                 administrator. windlass reads only their metadata, but RBAC can't limit that.",
            ),
            Self::HostedSecrets => (
                "-secrets",
                "Reads Secrets of the hosted cluster. Its admin kubeconfig gives administrator \
                 there.",
            ),
            Self::EnforcePause => (
                "-enforce-pause",
                "For the admission policies. RBAC can't limit their creation to one name, and a \
                 policy can deny almost any write. A run with --no-enforce-pause does without.",
            ),
            Self::Operators => (
                "-operators",
                "For --operators update: changes subscriptions and catalogs, and approves install \
                 plans. An operator can be given any right, so this amounts to administrator.",
            ),

            Self::Alerts => (
                "-alerts",
                "For the alerts: gives tokens of a service account that reads all metrics and \
                 alerts. A run with --alerts off does without.",
            ),

            Self::Silence => (
                "-silence",
                "For --silence: gives tokens of a service account that can silence any alert.",
            ),

            Self::EtcdBackup => {
                ("-etcd-backup", "For --etcd-backup: gives root on the nodes, and so every Secret.")
            }

            Self::Prepull => (
                "-prepull",
                "For --prepull: pins images on the nodes, and runs pods in the namespace windlass.",
            ),

            Self::Rhel => ("-rhel", "For --rhel-inventory: changes any node, evicts any pod."),

            Self::Hooks => (
                "-hooks",
                "For --hooks. A Job can use any ServiceAccount and Secret of its namespace.",
            ),

            Self::DeletePods => (
                "-delete-pods",
                "For --delete-blocking-pods: deletes any pod of this namespace, despite its PDB.",
            ),

            Self::Mirror => (
                "-mirror",
                "For the replica: reads and rewrites the histories of all runs copied here. A run \
                 with another --replica does without.",
            ),
        }
    }
}
