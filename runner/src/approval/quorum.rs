//! Who may approve in a run, and how many must. The server and the command line both ask here.

use windlass_history::run::first_approval::{ApprovalSubject, FirstApproval};
use windlass_history::run::recorded::{is_same_person, is_unverified, starter_name};

use super::ApprovalRule;
use crate::failure::{Failure, FailureClass};

/// A rule, as it applies to one run.
pub struct Quorum {
    rule: ApprovalRule,
    /// Those of the run and of its fleets. Only the rule `not-starter` needs them.
    starters: Vec<String>,
}

impl Quorum {
    pub fn new(
        rule: ApprovalRule,
        starters: impl FnOnce() -> Result<Vec<String>, Failure>,
    ) -> Result<Self, Failure> {
        let starters = if rule.not_starter { starters()? } else { Vec::new() };
        Ok(Self { rule, starters })
    }

    /// How many people must approve. Any approver may be the starter behind an unverified name, so
    /// that takes one more.
    pub fn needed(&self) -> usize {
        let has_unverified = self.starters.iter().any(|name| is_unverified(name));
        1 + usize::from(self.rule.two_approvers) + usize::from(has_unverified)
    }

    /// Refuses the starter, and someone whose approval is on record and not enough. Without a
    /// subject it is a decision of one approver.
    pub fn check(
        &self,
        name: &str,
        subject: Option<&ApprovalSubject>,
        given: &[FirstApproval],
    ) -> Result<(), Failure> {
        let refuse = |message| {
            let next = "ask another approver";
            Err(Failure::new(FailureClass::Forbidden, message, next))
        };
        if self.bars(name) {
            return refuse(format!("{name} started this run, so someone else must approve"));
        }
        let is_own = |first: &FirstApproval| {
            Some(&first.subject) == subject && is_same_person(&first.by, name)
        };
        if let Some(subject) = subject
            && given.iter().any(is_own)
            && !self.is_met(name, subject, given)
        {
            return refuse(format!(
                "{name} has approved already; the next approval must be someone else's"
            ));
        }
        Ok(())
    }

    /// Whether this person's approval is enough, together with those given.
    pub fn is_met(&self, name: &str, subject: &ApprovalSubject, given: &[FirstApproval]) -> bool {
        self.count(name, subject, given) >= self.needed()
    }

    /// The record of an approval that is not enough yet.
    pub fn first_approval(
        &self,
        name: &str,
        subject: ApprovalSubject,
        given: &[FirstApproval],
    ) -> FirstApproval {
        let count = [self.count(name, &subject, given), self.needed()];
        FirstApproval {
            by: name.to_owned(),
            subject,
            seen: None,
            reason: None,
            count: (count != [1, 2]).then_some(count),
        }
    }

    fn count(&self, name: &str, subject: &ApprovalSubject, given: &[FirstApproval]) -> usize {
        let mut people = vec![name];
        for first in given {
            let is_new = !people.iter().any(|one| is_same_person(one, &first.by));
            if first.subject == *subject && is_new && !self.bars(&first.by) {
                people.push(&first.by);
            }
        }
        people.len()
    }

    fn bars(&self, name: &str) -> bool {
        let mut starters = self.starters.iter();
        starters.any(|starter| is_same_person(starter_name(starter), name))
    }
}
