//! What a caller may do with one run. The page asks before it shows a form, and so does the request.

use windlass_history::run::first_approval::ApprovalSubject;
use windlass_runner::approval::{ApprovalRule, Quorum};
use windlass_runner::{Failure, FailureClass};
use windlass_workflows::fleet::MemberState;

use super::caller::Role;
use crate::tracker::{TrackedRun, Tracker};

pub(crate) struct RunRights<'a> {
    pub(crate) tracker: &'a Tracker,
    run: &'a TrackedRun,
    clusters: Vec<String>,
    /// With the hosted clusters, which have rules but no roles.
    ruled: Vec<String>,
    pub(crate) rule: ApprovalRule,
}

impl<'a> RunRights<'a> {
    /// Those of the caller that the tracker is limited to.
    pub(crate) fn of(tracker: &'a Tracker, run: &'a TrackedRun) -> Self {
        let clusters = tracker.runner().cluster_names(run.state());
        let ruled = tracker.runner().ruled_names(run.state());
        Self { tracker, run, rule: tracker.caller().rules.rule_for(&ruled), ruled, clusters }
    }

    pub(crate) fn require(&self, role: Role) -> Result<(), Failure> {
        self.tracker.caller().require(role, &self.clusters)
    }

    pub(crate) fn note(&self) -> Result<(), Failure> {
        self.require(Role::Approver).or_else(|_| self.require(Role::Operator))
    }

    pub(crate) fn unpause(&self) -> Result<(), Failure> {
        match ApprovalSubject::pause(self.run.state()) {
            Some(subject) => self.approve(Some(&subject)),
            None => self.require(Role::Operator),
        }
    }

    /// The retry of a fleet's cluster can start a new run, whose first hop no gate precedes. So it is
    /// an approval under a rule, and where it undoes an approver's skip.
    pub(crate) fn retry(&self, cluster: &str) -> Result<(), Failure> {
        let fleet = self.run.watched.fleet.iter();
        let mut members = fleet.flat_map(|fleet| &fleet.progress.members);
        let is_skipped = members
            .any(|one| one.name == cluster && matches!(one.state, MemberState::Skipped { .. }));
        if !is_skipped && !self.rule.applies() {
            return self.require(Role::Operator);
        }
        let cluster = cluster.to_owned();
        self.approve(Some(&ApprovalSubject::Retry { cluster }))
    }

    /// Without a subject it is a decision of one approver, such as to skip a cluster.
    pub(crate) fn approve(&self, subject: Option<&ApprovalSubject>) -> Result<(), Failure> {
        self.require(Role::Approver)?;
        let name = &self.tracker.caller().name;
        let given = &self.run.watched.first_approvals;
        self.quorum()?.check(name, subject, given)
    }

    pub(crate) fn quorum(&self) -> Result<Quorum, Failure> {
        Quorum::new(self.rule, || {
            let mut starters = self.tracker.adopters(self.run.state().run);
            starters.push(self.tracker.starter(self.run)?);
            Ok(starters)
        })
    }

    /// Another server of the journal may have been given stricter rules than this one.
    pub(crate) fn check_rules_are_current(&self) -> Result<(), Failure> {
        let recorded = self.tracker.runner().approval_rules()?;
        if self.rule.includes(recorded.rule_for(&self.ruled)) {
            return Ok(());
        }
        Err(Failure::new(
            FailureClass::Forbidden,
            "the journal has a rule about approvals that this server was not given",
            "use another server, or give this one the same --roles-file",
        ))
    }
}
