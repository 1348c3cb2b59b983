//! The person or program behind a request, and its roles.

use std::fmt;

use windlass_runner::approval::{ApprovalRule, ApprovalRules, Person};
use windlass_runner::rollout::NamePattern;
use windlass_runner::{Failure, FailureClass};

/// Operators and approvers are also viewers. Neither has the other's rights.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Role {
    Viewer,
    Operator,
    Approver,
}

/// One role on the clusters of one pattern.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct RoleGrant {
    pub(super) role: Role,
    pub(super) clusters: NamePattern,
}

/// The default may do nothing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Caller {
    /// As the history records it.
    pub(crate) name: String,
    /// False for a name that was typed at login, or that is only the server's own user.
    pub(crate) is_verified: bool,
    pub(super) grants: Vec<RoleGrant>,
    /// The rules that its approvals are subject to.
    pub(super) rules: ApprovalRules,
}

impl Role {
    pub(super) const ALL: [Self; 3] = [Self::Viewer, Self::Operator, Self::Approver];
}

impl fmt::Display for Role {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Viewer => "viewer",
            Self::Operator => "operator",
            Self::Approver => "approver",
        })
    }
}

impl Caller {
    /// Has every role on all clusters.
    pub(crate) fn unlimited(name: String) -> Self {
        let everywhere = |role| RoleGrant { role, clusters: NamePattern("*".to_owned()) };
        Self {
            name,
            is_verified: false,
            grants: Role::ALL.map(everywhere).into(),
            rules: ApprovalRules::default(),
        }
    }

    /// Sees the same clusters, and changes nothing.
    pub(crate) fn into_viewer(mut self) -> Self {
        for grant in &mut self.grants {
            grant.role = Role::Viewer;
        }
        self
    }

    pub(crate) fn may(&self, role: Role, cluster: &str) -> bool {
        self.patterns(role).any(|pattern| pattern.matches(cluster))
    }

    pub(crate) fn may_somewhere(&self, role: Role) -> bool {
        self.patterns(role).next().is_some()
    }

    pub(crate) fn sees(&self, cluster: &str) -> bool {
        self.may(Role::Viewer, cluster)
    }

    /// Also decides who sees what belongs to no cluster.
    pub(crate) fn sees_all(&self) -> bool {
        self.patterns(Role::Viewer).any(|pattern| pattern.0 == "*")
    }

    /// What applies to approvals on these clusters.
    pub(crate) fn rule_on(&self, clusters: &[String]) -> ApprovalRule {
        self.rules.rule_for(clusters)
    }

    /// A start is held by the journal's rules, which a failed reload or another server may have
    /// left weaker than this server's.
    pub(crate) fn check_rules_are_recorded(&self, recorded: &ApprovalRules) -> Result<(), Failure> {
        if recorded.includes(&self.rules) {
            return Ok(());
        }
        Err(Failure::new(
            FailureClass::Forbidden,
            "this server has a rule about approvals that the journal lacks",
            "give all servers the same --roles-file, then send this one SIGHUP",
        ))
    }

    /// Fails unless it has the role on each of the clusters.
    pub(crate) fn require(
        &self,
        role: Role,
        clusters: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<(), Failure> {
        let clusters = clusters.into_iter();
        let mut lacking = clusters.filter(|cluster| !self.may(role, cluster.as_ref()));
        let Some(first) = lacking.next() else {
            return Ok(());
        };
        let more = match lacking.count() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        let name = &self.name;
        let first = first.as_ref();
        Err(Failure::new(
            FailureClass::Forbidden,
            format!("{name} lacks the role {role} on cluster {first}{more}"),
            "ask someone who has it, or the administrator of this server",
        ))
    }

    /// As the journal records it for the command line.
    pub(crate) fn person(&self, token: String) -> Person {
        let patterns = |role| self.patterns(role).map(|it| it.0.clone()).collect();
        Person {
            name: self.name.clone(),
            token,
            operator: patterns(Role::Operator),
            approver: patterns(Role::Approver),
        }
    }

    fn patterns(&self, role: Role) -> impl Iterator<Item = &NamePattern> {
        let grants = self.grants.iter();
        grants
            .filter(move |grant| grant.role == role || role == Role::Viewer)
            .map(|grant| &grant.clusters)
    }
}
