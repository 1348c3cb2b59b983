//! The one check on what a command asks of a run. Under a rule, a request needs a person's token,
//! unless it is known to let nothing begin.

use windlass_activities::openshift::recheck::RECHECK_SIGNAL;
use windlass_cluster::own_secrets::{TOKEN_FILE_VARIABLE, TOKEN_VARIABLE};
use windlass_engine::control::{Action, RECOVERY_SIGNAL, Request, WITHDRAWAL_SIGNAL};
use windlass_engine::{Event, OpenRun, RunId};
use windlass_history::report::identity::IDENTITY_SIGNAL;
use windlass_history::run::first_approval::{ApprovalSubject, FirstApproval};
use windlass_history::run::fleet_input::fleet_input;
use windlass_history::run::kind::RunKind;
use windlass_history::run::labels::REASON_SIGNAL;
use windlass_history::run::plan_signal::{FILE_SIGNAL, PLAN_SIGNAL};
use windlass_history::run::recorded::{PauseCause, fleet_of, is_pause_to_replace};
use windlass_workflows::calendar::CALENDAR_SIGNAL;
use windlass_workflows::fleet::{CALENDARS_SIGNAL, CLUSTER_SIGNAL};

use super::first::{first_approval_action, for_action};
use super::{ApprovalRules, Quorum};
use crate::failure::{Failure, FailureClass};
use crate::runner::{Runner, RunnerFuture};

/// The signals that let nothing begin. Any other needs an approval. A calendar with more time opens
/// a gate of its own, and a step begins only after the run's own recheck.
const HARMLESS_SIGNALS: [&str; 8] = [
    CALENDAR_SIGNAL,
    CALENDARS_SIGNAL,
    FILE_SIGNAL,
    IDENTITY_SIGNAL,
    PLAN_SIGNAL,
    REASON_SIGNAL,
    RECHECK_SIGNAL,
    WITHDRAWAL_SIGNAL,
];

/// Whose token a request needs under a rule.
enum Need {
    NoOne,
    Operator,
    /// One approver who did not start the run, also where an approval takes two.
    Approver,
    /// As many approvers as the rule asks for.
    Approval,
}

/// What to record for a request.
enum Admission {
    /// The request, in the name of the token's owner if it needed one.
    Whole(Request),
    /// Only that this person agrees.
    Partial(Box<(FirstApproval, OpenRun)>),
}

impl Runner {
    /// Returns the request as it may be sent. If it needs more approvers, this person's approval
    /// is recorded, and the error says so.
    pub fn admit(&self, request: Request) -> RunnerFuture<'_, Request> {
        Box::pin(async move {
            let (first, run) = match self.admission(request)? {
                Admission::Whole(request) => return Ok(request),
                Admission::Partial(partial) => *partial,
            };
            let record = Request {
                run: run.run,
                by: first.by.clone(),
                reason: first.reason.clone(),
                what: first_approval_action(&first)?,
            };
            self.record_request(record, &self.clock_of_run(&run)).await?;
            self.record_identity(run.run, &first.by, 1).await;
            Err(incomplete(&first, "is recorded"))
        })
    }

    /// Like [`admit`](Self::admit), for the holder of the journal's lock. It records nothing.
    pub(crate) fn admitted(&self, request: Request) -> Result<Request, Failure> {
        match self.admission(request)? {
            Admission::Whole(request) => Ok(request),
            Admission::Partial(partial) => Err(incomplete(&partial.0, "was not recorded")),
        }
    }

    fn admission(&self, request: Request) -> Result<Admission, Failure> {
        // A fleet carries out what was decided in its own run.
        if is_harmless(&request.what) || fleet_of(&request.by).is_some() {
            return Ok(Admission::Whole(request));
        }
        let rules = self.approval_rules()?;
        if rules.is_empty() {
            return Ok(Admission::Whole(request));
        }
        let run = self.view()?.run(request.run)?.view.state;
        let subject = ApprovalSubject::of(&run, &request.what);
        let Some(rule) = self.describe_rule(&rules, &run, subject.as_ref()) else {
            return Ok(Admission::Whole(request));
        };
        let need = need(&run, &request, subject.as_ref());
        if matches!(need, Need::NoOne) {
            return Ok(Admission::Whole(request));
        }
        if matches!(request.what, Action::Unpause)
            && PauseCause::of_run(&run) == Some(PauseCause::PlanUnapproved)
        {
            return Err(Failure::new(
                FailureClass::Forbidden,
                format!("{rule}, and a plan is approved where it is shown"),
                "approve it on the page of `windlass serve`, or through its API",
            ));
        }
        let person = self.token_owner()?.ok_or_else(|| needs_token(&rule))?;
        let clusters = self.cluster_names(&run);
        let request = Request { by: person.name.clone(), ..request };
        if matches!(need, Need::Operator) {
            person.require_operator(&clusters)?;
            return Ok(Admission::Whole(request));
        }
        person.require_approver(&clusters)?;
        let quorum =
            Quorum::new(rules.rule_for(&self.ruled_names(&run)), || self.starters(run.run))?;
        let given = self.first_approvals(run.run)?;
        quorum.check(&person.name, subject.as_ref(), &given)?;
        if matches!(need, Need::Approver) || quorum.needed() == 1 {
            return Ok(Admission::Whole(request));
        }
        let subject = subject.ok_or_else(|| {
            Failure::new(
                FailureClass::Forbidden,
                format!("{rule}, and this request answers nothing that is open in the run"),
                format!("`windlass explain {:#}` says what it waits for", run.run),
            )
        })?;
        if quorum.is_met(&person.name, &subject, &given) {
            return Ok(Admission::Whole(request));
        }
        let first = quorum.first_approval(&person.name, subject, &given);
        let first = for_action(first, &run, &request.what, request.reason)?;
        Ok(Admission::Partial(Box::new((first, run))))
    }

    /// The owner of this command's token, who must be an operator. `None` if no rule covers the run.
    pub(crate) fn operator_under_rule(&self, run: &OpenRun) -> Result<Option<String>, Failure> {
        let Some(rule) = self.describe_rule(&self.approval_rules()?, run, None) else {
            return Ok(None);
        };
        let person = self.token_owner()?.ok_or_else(|| needs_token(&rule))?;
        person.require_operator(&self.cluster_names(run))?;
        Ok(Some(person.name))
    }

    /// Why a rule applies to a request, if one does.
    fn describe_rule(
        &self,
        rules: &ApprovalRules,
        run: &OpenRun,
        subject: Option<&ApprovalSubject>,
    ) -> Option<String> {
        if let Some(ApprovalSubject::Retry { cluster }) = subject
            && let Some(rule) = rules.describe(std::slice::from_ref(cluster))
        {
            return Some(rule);
        }
        let rule = rules.describe(&self.ruled_names(run))?;
        Some(if RunKind::of(run) == RunKind::Fleet {
            format!("a fleet has the rules of all its clusters: {rule}")
        } else {
            rule
        })
    }

    /// Who started a run or its fleet, and the open fleets that wait for it.
    fn starters(&self, run: RunId) -> Result<Vec<String>, Failure> {
        let own = self.started_by(run)?;
        let mut starters = vec![match fleet_of(&own) {
            Some(fleet) => self.started_by(fleet)?,
            None => own,
        }];
        for fleet in self.view()?.open_runs().runs {
            let Some(input) = fleet_input(&fleet) else {
                continue;
            };
            let mut adopted = input.members().filter_map(|(_, one)| one.adopts.as_ref());
            let table = self.fleet_table(fleet.run)?;
            if adopted.any(|adopted| adopted.run == run)
                || table.is_some_and(|table| table.open_runs().contains(&run))
            {
                starters.push(self.started_by(fleet.run)?);
            }
        }
        Ok(starters)
    }

    /// Fails for a fleet that is not in this journal.
    pub fn started_by(&self, run: RunId) -> Result<String, Failure> {
        let first = self.view()?.records_of(run).next().transpose()?;
        if let Some(Event::RunStarted { by, .. }) = first.map(|first| first.event) {
            return Ok(by);
        }
        Err(Failure::new(
            FailureClass::Forbidden,
            format!("the starter is unknown, because fleet {run:#} is not in this journal"),
            "import the fleet's run, or cancel this one and start it again",
        ))
    }

    fn first_approvals(&self, run: RunId) -> Result<Vec<FirstApproval>, Failure> {
        let records: Result<Vec<_>, _> = self.view()?.records_of(run).collect();
        Ok(FirstApproval::open_in(&records?))
    }
}

/// A stop never waits for a token. A start is held by [`Runner::admit_start`].
fn is_harmless(action: &Action) -> bool {
    match action {
        Action::Start { .. }
        | Action::Cancel
        | Action::Pause
        | Action::Reject { .. }
        | Action::Note { .. } => true,
        Action::Signal { signal, .. } => HARMLESS_SIGNALS.contains(&signal.as_str()),
        Action::Approve { .. }
        | Action::Unpark
        | Action::Unpause
        | Action::Retry { .. }
        | Action::Skip { .. }
        | Action::MarkDone { .. }
        | Action::SetTimeout { .. } => false,
    }
}

/// The roles are those that the server asks for.
fn need(run: &OpenRun, request: &Request, subject: Option<&ApprovalSubject>) -> Need {
    match &request.what {
        _ if subject.is_some() => Need::Approval,
        Action::Unpause if lifts_own_pause(run, request) => Need::NoOne,
        Action::Unpause | Action::Unpark | Action::Retry { .. } | Action::SetTimeout { .. } => {
            Need::Operator
        }
        // It ends a held run.
        Action::Signal { signal, .. } if signal == RECOVERY_SIGNAL => Need::Operator,
        // It skips a fleet's cluster.
        Action::Signal { signal, .. } if signal == CLUSTER_SIGNAL => Need::Approver,
        Action::Signal { .. }
        | Action::Approve { .. }
        | Action::Skip { .. }
        | Action::MarkDone { .. }
        | Action::Start { .. }
        | Action::Cancel
        | Action::Pause
        | Action::Reject { .. }
        | Action::Note { .. } => Need::Approval,
    }
}

/// `apply` pauses a run to see whether it can still be replaced, and lets it go on if not.
fn lifts_own_pause(run: &OpenRun, request: &Request) -> bool {
    let pause = run.paused.as_ref();
    pause.is_some_and(|pause| pause.by == request.by && is_pause_to_replace(pause))
}

fn needs_token(rule: &str) -> Failure {
    Failure::new(
        FailureClass::Forbidden,
        format!("{rule}, and the command line can't prove who you are without your token"),
        format!(
            "repeat the command with your token of the server in {TOKEN_VARIABLE}, or in the file \
             that {TOKEN_FILE_VARIABLE} names"
        ),
    )
}

fn incomplete(first: &FirstApproval, what: &str) -> Failure {
    let FirstApproval { by, subject, .. } = first;
    Failure::new(
        FailureClass::NeedsPerson,
        format!("the approval of {subject} by {by} {what}: {}; nothing begins yet", first.tally()),
        "another approver repeats this command, with their own token",
    )
}
