//! The catalogue of checks for hosted clusters.

use windlass_input::spelling::close_to;

use crate::preflight::{Check, CheckFindings, NotAcceptable};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HostedCheck {
    number: &'static str,
    pub id: &'static str,
    title: &'static str,
    /// Why it can't be accepted.
    firm: Option<&'static str>,
}

impl HostedCheck {
    pub const PERMISSIONS: Self = Self::new("P02", "access", "this login has the permissions")
        .firm("the run would stop half-way, at the first step that lacks a permission");
    pub const SUPPORTED: Self = Self::new(
        "P35",
        "hosted-supported",
        "the HyperShift operator supports the release",
    )
    .firm("the operator would refuse the release");
    pub const ACCESS: Self = Self::new("P36", "hosted-access", "the hosted API can be reached");
    pub const PATH: Self = Self::new("P37", "hosted-path", "the update path is recommended")
        .firm("risks are accepted by name, with --accept-risk");
    pub const SKEW: Self = Self::new(
        "P38",
        "hosted-skew",
        "node pools stay within the version skew",
    );
    pub const HEALTH: Self = Self::new("P39", "hosted-health", "the hosted cluster is healthy");
    pub const LEFTOVERS: Self = Self::new(
        "P40",
        "hosted-leftovers",
        "nothing is left paused or forced",
    );
    pub const REPLICAS: Self = Self::new(
        "P41",
        "hosted-replicas",
        "the control plane is highly available",
    );
    pub const ETCD: Self = Self::new("P42", "hosted-etcd", "etcd has a safe quorum")
        .firm("etcd could lose its quorum or its data");
    pub const COPY: Self = Self::new("P43", "hosted-copy", "there is a recent backup");
    pub const MANAGEMENT_ROOM: Self =
        Self::new("P44", "management-room", "the management cluster has room");
    pub const POOLS_STEADY: Self = Self::new("P45", "pools-steady", "no node pool is changing");
    pub const DRAINS: Self = Self::new("P46", "hosted-drains", "the hosted nodes can be drained");
    pub const REMEDIATION: Self = Self::new(
        "P47",
        "hosted-remediation",
        "no machine is being remediated",
    );
    pub const SPARE_MACHINES: Self =
        Self::new("P48", "spare-machines", "there are machines to surge to");
    pub const OPERATOR: Self = Self::new("P49", "operator", "the HyperShift operator runs");
    pub const IMAGES: Self = Self::new("P50", "hosted-images", "the release can be pulled");
    pub const CERTIFICATES: Self = Self::new(
        "P51",
        "hosted-certificates",
        "the control plane's certificates are valid",
    );
    pub const BACKUP_TOOL: Self = Self::new("P53", "backup-tool", "OADP is ready");
    pub const BACKUP_CONTENT: Self = Self::new("P54", "backup-content", "the backup is complete")
        .firm("the hosted cluster could not be restored from it");
    pub const FIXED_NAMES: Self = Self::new("P55", "fixed-names", "the API has a fixed name")
        .firm("the nodes could not follow the control plane");
    pub const TARGET_CLUSTER: Self = Self::new(
        "P56",
        "target-cluster",
        "the target can take the hosted cluster",
    );
    pub const AGENTS_SEPARATE: Self = Self::new(
        "P57",
        "agents-separate",
        "the hosts survive the control plane",
    )
    .firm("the hosts could be wiped");
    pub const SOURCE_FENCED: Self =
        Self::new("P58", "source-fenced", "the source no longer serves")
            .firm("two control planes could run at the same time");
    pub const NAMESPACE_SHARED: Self = Self::new(
        "P59",
        "namespace-shared",
        "other hosted clusters stay untouched",
    )
    .firm("other hosted clusters could be overwritten");

    pub const POOLS_STAY: Self =
        Self::new("P60", "hosted-proxy", "no node pool rolls before its gate");
    pub const DELETABLE: Self = Self::new(
        "P61",
        "hosted-deletable",
        "the operator can delete the hosted cluster",
    )
    .firm("the deletion would hang, and could not be taken back");
    pub const CHANGES: Self = Self::new(
        "P62",
        "hosted-changes",
        "the changes can be made pool by pool",
    );

    pub const ALL: &[Self] = &[
        // The checks of the updates that can also block here.
        Self::new(
            "P15",
            "installed-operators",
            "operators support the release",
        ),
        Self::new("P29", "reconcilers", "no GitOps tool reverts the changes"),
        Self::new("P30", "storage", "storage survives a drain").firm("a reboot could lose data"),
        Self::new("P31", "webhooks", "webhooks admit new pods"),
        Self::PERMISSIONS,
        Self::SUPPORTED,
        Self::ACCESS,
        Self::PATH,
        Self::SKEW,
        Self::HEALTH,
        Self::LEFTOVERS,
        Self::REPLICAS,
        Self::ETCD,
        Self::COPY,
        Self::MANAGEMENT_ROOM,
        Self::POOLS_STEADY,
        Self::DRAINS,
        Self::REMEDIATION,
        Self::SPARE_MACHINES,
        Self::OPERATOR,
        Self::IMAGES,
        Self::CERTIFICATES,
        Self::BACKUP_TOOL,
        Self::BACKUP_CONTENT,
        Self::FIXED_NAMES,
        Self::TARGET_CLUSTER,
        Self::AGENTS_SEPARATE,
        Self::SOURCE_FENCED,
        Self::NAMESPACE_SHARED,
        Self::POOLS_STAY,
        Self::DELETABLE,
        Self::CHANGES,
    ];

    const fn new(number: &'static str, id: &'static str, title: &'static str) -> Self {
        Self {
            number,
            id,
            title,
            firm: None,
        }
    }

    const fn firm(self, why: &'static str) -> Self {
        Self {
            firm: Some(why),
            ..self
        }
    }

    /// The most severe findings decide the verdict.
    pub fn judge(self, findings: CheckFindings, remedy: &str) -> Check {
        findings
            .judge(self.id, self.title, remedy)
            .numbered(self.number)
    }

    /// Resolves the ID or number of a check that users may accept.
    pub fn acceptable(name: &str) -> Result<Vec<String>, NotAcceptable> {
        let is_it = |check: &&Self| check.id == name || check.number.eq_ignore_ascii_case(name);
        let check = Self::ALL
            .iter()
            .find(is_it)
            .ok_or_else(|| NotAcceptable::Unknown {
                name: name.to_owned(),
                close: close_to(name, Self::ALL.iter().map(|check| check.id)),
            })?;
        match check.firm {
            Some(why) => Err(NotAcceptable::Firm {
                check: check.id.to_owned(),
                why,
            }),
            None => Ok(vec![check.id.to_owned()]),
        }
    }
}
