//! A person's request to a run, bound to what that person saw.

pub(crate) mod ahead;
mod approval;
mod calendar;
pub(crate) mod freeze;
pub(crate) mod pause;
mod recovery;
pub(crate) mod worker;

use std::sync::Arc;
use std::time::Duration;

use windlass_engine::control::{Action, Refusal, Request, text_digest};
use windlass_engine::secrets::scrub;
use windlass_engine::view::GateView;
use windlass_engine::{OpenCommand, Pause, RunId};
use windlass_history::report::aftermath::{Aftermath, Stop};
use windlass_history::report::fleet::{FleetRow, FleetRowState, FleetTable};
use windlass_history::run::first_approval::ApprovalSubject;
use windlass_history::run::note::Note;
use windlass_history::run::recorded::{PauseCause, moved_to};
use windlass_runner::approval::{GatesAhead, MemberGates, refuse_rejection_ahead};
use windlass_runner::needs_identity;
use windlass_runner::stops::{came_with, is_pause_of};
use windlass_runner::{Failure, FailureClass, override_action, user_request};
use windlass_workflows::fleet::{ClusterAction, ClusterOverride, split_member_gate};

use self::approval::submit;
use self::worker::{hand_to_worker, vouch_for_caller};
use crate::access::{Role, RunRights};
use crate::params::Params;
use crate::tracker::{TrackedRun, Tracker};

pub(crate) use self::calendar::CalendarRequest;

/// A worker that takes longer is stuck, most likely on its disk.
const WORKER_LIMIT: Duration = Duration::from_secs(60);

const READ_AGAIN: &str = "read the run's current state, then decide again";

#[derive(Clone, Debug)]
pub(crate) enum Steering {
    /// `digest` is that of the text shown.
    Approve {
        gate: String,
        digest: String,
    },
    /// Of a planned gate that has not opened. `digest` is that of the plan.
    ApproveAhead {
        gate: String,
        digest: String,
    },
    Reject {
        gate: String,
        digest: String,
    },
    /// For a fleet, it also reaches the open runs of its clusters.
    Unpause,
    Cluster {
        cluster: String,
        action: ClusterAction,
        /// The [`cluster_digest`] that a page has shown.
        shown: Option<String>,
    },
    /// Continues a parked run.
    Resume,
    /// Repeats the preflight of a run that waits, and tells it the result.
    Recheck,
    Retry {
        step: String,
    },
    Cancel,
    Note {
        text: String,
    },
}

impl Steering {
    pub(crate) fn from_form(action: &str, form: &Params) -> Result<Self, Failure> {
        let field = |name: &str| {
            let value = form.get(name).map(str::to_owned);
            value.ok_or_else(|| missing(action, name))
        };
        Ok(match action {
            "approve" if flag(form, "ahead")? => Self::ApproveAhead {
                gate: field("gate")?,
                digest: field("digest")?.to_ascii_lowercase(),
            },
            "approve" => Self::Approve {
                gate: field("gate")?,
                digest: field("digest")?.to_ascii_lowercase(),
            },
            "reject" => {
                Self::Reject { gate: field("gate")?, digest: field("digest")?.to_ascii_lowercase() }
            }
            "unpause" => Self::Unpause,
            "skip" => Self::Cluster {
                cluster: field("cluster")?,
                action: ClusterAction::Skip,
                shown: field("cluster_digest").ok(),
            },
            "retry" if form.get("cluster").is_some() => Self::Cluster {
                cluster: field("cluster")?,
                action: ClusterAction::Retry,
                shown: field("cluster_digest").ok(),
            },
            "resume" => Self::Resume,
            "recheck" => Self::Recheck,
            "retry" => Self::Retry { step: field("step")? },
            "cancel" => Self::Cancel,
            "note" => Self::Note { text: field("text")? },
            _ => {
                return Err(Failure::not_found(
                    format!("there is no action {action}"),
                    "use approve, reject, withdraw, pause, unpause, resume, recheck, retry, skip, cancel or note",
                ));
            }
        })
    }

    /// A reason is required where the command line requires it.
    pub(crate) fn check_reason(&self, reason: Option<&str>) -> Result<(), Failure> {
        match (self, reason) {
            (Self::Cluster { .. }, None) => Err(missing("a decision on a cluster", "reason")),
            (Self::Retry { .. }, None) => Err(missing("retry", "reason")),
            _ => Ok(()),
        }
    }

    /// Skipping a cluster lets a fleet go on without its result, as approving its gate would. A
    /// step's retry needs no approver: it never repeats a step that may have happened.
    fn check_rights(&self, rights: &RunRights<'_>, run: &TrackedRun) -> Result<(), Failure> {
        match self {
            Self::Approve { gate, .. } => {
                rights.approve(ApprovalSubject::gate(run.state(), gate).as_ref())
            }
            Self::ApproveAhead { gate, .. } => {
                rights.approve(Some(&ApprovalSubject::Ahead { name: gate.clone() }))
            }
            Self::Reject { .. } => rights.require(Role::Approver),
            Self::Cluster { action: ClusterAction::Skip, .. } => rights.approve(None),
            Self::Cluster { cluster, .. } => rights.retry(cluster),
            Self::Unpause => rights.unpause(),
            Self::Note { .. } | Self::Recheck => rights.note(),
            Self::Resume | Self::Retry { .. } | Self::Cancel => rights.require(Role::Operator),
        }
    }

    async fn action(
        self,
        tracker: &Tracker,
        run: &TrackedRun,
        seen: Option<&str>,
        user: &str,
        reason: Option<&str>,
    ) -> Result<Action, Failure> {
        let state = run.state();
        if state.ended.is_some() {
            return Err(Refusal::RunEnded { run: state.run }.into());
        }
        let if_unchanged = |action| match seen {
            Some(seen) if seen != state_digest(run) => Err(changed(run)),
            Some(_) | None => Ok(action),
        };
        match self {
            Self::Approve { gate, digest } => Ok(Action::Approve {
                seen: Some(recorded_digest(run, &gate, digest)?),
                gate,
                in_advance: false,
                plan: None,
            }),
            Self::ApproveAhead { gate, digest } => {
                let watched = &run.watched;
                if let Some(history) = &watched.fleet
                    && split_member_gate(&gate).is_some()
                {
                    let (fleet, progress) = (state, &history.progress);
                    MemberGates { fleet, progress }.approvable(&gate)?;
                } else {
                    GatesAhead::of(&watched.view, &watched.planned).approvable(&gate)?;
                }
                same_plan(run, &digest)?;
                Ok(Action::approve_ahead(gate, Some(digest)))
            }
            Self::Reject { gate, digest } => {
                refuse_rejection_ahead(&run.watched.view, &gate)?;
                recorded_digest(run, &gate, digest)?;
                Ok(Action::Reject { gate })
            }
            Self::Unpause => if_unchanged(Action::Unpause),
            Self::Cluster { cluster, action, shown } => {
                let table = fleet(tracker, run)?;
                if let Some(shown) = shown {
                    same_cluster(tracker, &table, &cluster, action, &shown)?;
                }
                let wanted = ClusterOverride {
                    cluster,
                    action,
                    by: user.to_owned(),
                    reason: scrub(reason.unwrap_or_default()).into_owned(),
                };
                if_unchanged(override_action(&table, &wanted)?)
            }
            Self::Resume => if_unchanged(Action::Unpark),
            Self::Recheck => tracker.runner().check_again(state.run).await,
            Self::Retry { step } => if_unchanged(Action::Retry { step }),
            Self::Cancel => if_unchanged(Action::Cancel),
            Self::Note { text } => Ok(Action::Note { text }),
        }
    }
}

/// Returns once the request is on disk and the tracker shows it.
///
/// `seen` is the [`state_digest`] that the user saw. A decision at a gate is bound to the gate's
/// text instead, and a note to nothing.
pub(crate) async fn send(
    tracker: &Tracker,
    run: RunId,
    reason: Option<&str>,
    seen: Option<&str>,
    steering: Steering,
) -> Result<(), Failure> {
    steering.check_reason(reason)?;
    let user = tracker.caller().name.as_str();
    let deliver = async {
        tracker.refresh().await;
        let current = tracker.run(run)?;
        steering.check_rights(&RunRights::of(tracker, &current), &current)?;
        tracker.refuse_damaged(&current)?;
        if let Steering::Note { text } = &steering
            && takes_notes_after_end(&current)
        {
            let note = Note { by: user.to_owned(), text: text.clone(), at: current.now() };
            return tracker.runner().add_note_after_end(run, note).await;
        }
        // Any other hold, such as a plan that awaits its approval, was not passed on to the clusters.
        let is_passed_on = PauseCause::of_run(current.state()) == Some(PauseCause::Person);
        let with_children = current.watched.fleet.is_some()
            && matches!(steering, Steering::Unpause)
            && is_passed_on;
        let action = steering.clone().action(tracker, &current, seen, user, reason).await?;
        if current.state().awaits_recovery() && matches!(action, Action::Unpause | Action::Cancel) {
            // The digest proves that the difference was shown.
            seen.ok_or_else(|| missing("a decision on a held run", "digest"))?;
            let ends = matches!(action, Action::Cancel);
            return recovery::recover(tracker, &current, reason, ends).await;
        }
        if matches!(action, Action::Unpause) && ApprovalSubject::pause(current.state()).is_some() {
            // A name may select another run by now.
            seen.ok_or_else(|| missing("the approval of a held run", "digest"))?;
        }
        if with_children {
            // All or nothing.
            for child in children(tracker, &current, true)? {
                steering.check_rights(&RunRights::of(tracker, &child), &child)?;
            }
        }
        tracker.runner().refuse_old_copy(run).await?;
        let table = tracker.fleet_table(&current);
        let withdrawn = table.map_or_else(Vec::new, |fleet| fleet.withdrawn_by(&action));
        submit(tracker, &current, reason, action).await??;
        tracker.refresh().await;
        if let Some(lifted) = current.state().paused.as_ref().filter(|_| with_children) {
            Box::pin(unpause_children(tracker, run, lifted, reason)).await?;
        }
        // The fleet would cancel them too, but not while it is paused.
        for (_, child) in withdrawn {
            let send = |request| async { Ok(to_worker(tracker, request).await??) };
            tracker.runner().stop_child(run, child, send).await?;
            tracker.refresh().await;
        }
        Ok(())
    };
    within_limit(tracker, deliver).await
}

/// Lifts the pauses that came with a fleet's. One that someone has put on one cluster alone stays.
async fn unpause_children(
    tracker: &Tracker,
    fleet: RunId,
    lifted: &Pause,
    reason: Option<&str>,
) -> Result<(), Failure> {
    let runner = tracker.runner();
    let people = [lifted.by.clone()];
    let paused = children(tracker, &*tracker.run(fleet)?, true)?;
    for child in paused {
        let state = child.state();
        let Some(own) = &state.paused else {
            continue;
        };
        if came_with(own, lifted) {
            match submit(tracker, &child, reason, Action::Unpause).await? {
                Ok(()) | Err(Refusal::RunEnded { .. }) => {}
                Err(refusal) => return Err(refusal.into()),
            }
        } else if !is_pause_of(own, &lifted.by) {
            // Behind the pause of another person, the fleet's may still wait for its turn.
            let mut request = user_request(state.run, reason.map(str::to_owned), Action::Unpause);
            request.by.clone_from(&tracker.caller().name);
            let clock = runner.clock_of_run(state);
            runner.unpause(request, Some(&people), Some(lifted), &clock).await?;
        }
    }
    tracker.refresh().await;
    Ok(())
}

/// A run that has moved to another journal takes its notes there.
pub(crate) fn takes_notes_after_end(run: &TrackedRun) -> bool {
    run.state().ended.is_some() && moved_to(run.state()).is_none()
}

async fn within_limit<T>(
    tracker: &Tracker,
    deliver: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let deliver = tracker.drivers.unless_outage(deliver);
    let delivered = tokio::time::timeout(WORKER_LIMIT, deliver).await;
    delivered.unwrap_or_else(|_| {
        Err(Failure::new(
            FailureClass::Unavailable,
            format!("the runner did not answer within {WORKER_LIMIT:?}"),
            "the request may still be recorded; check the run's history before you retry",
        ))
    })
}

async fn to_worker(tracker: &Tracker, request: Request) -> Result<Result<(), Refusal>, Failure> {
    let run = request.run;
    let is_callers = request.by == tracker.caller().name && needs_identity(&request.what);
    let answer = hand_to_worker(tracker, request).await?;
    if is_callers && answer.is_ok() {
        vouch_for_caller(tracker, run, 1).await;
    }
    Ok(answer)
}

/// Identifies what a person sees when deciding on a run. Times, attempts and progress don't count.
pub(crate) fn state_digest(run: &TrackedRun) -> String {
    let state = run.state();
    // A step's number fixes its input and its text. Timers come and go by themselves.
    let steps: Vec<u32> = state
        .open
        .iter()
        .filter(|(_, open)| !matches!(open, OpenCommand::Timer { .. }))
        .map(|(command, _)| command.0)
        .collect();
    let seen = serde_json::json!([
        state.run,
        steps,
        state.parked,
        state.paused.as_ref().map(|pause| [&pause.by, &pause.reason]),
        state.cancelling,
        state.ended.is_some(),
        state.held.keys().collect::<Vec<_>>(),
    ]);
    text_digest(&seen.to_string())
}

/// Identifies what a decision on one cluster of a fleet would do. The other clusters don't count,
/// and neither do the steps of its run, as long as a skip would leave the same behind.
pub(crate) fn cluster_digest(tracker: &Tracker, row: &FleetRow, action: ClusterAction) -> String {
    let child = row.run.and_then(|run| tracker.followed(run));
    let child = child.filter(|child| child.state().ended.is_none());
    let left = child.map(|child| Aftermath::of(&child.watched, Stop::End).notes);
    let seen = match action {
        ClusterAction::Skip => {
            let is_soaking = row.state == FleetRowState::Soaking;
            serde_json::json!([row.cluster, row.allows(action), is_soaking, left])
        }
        ClusterAction::Retry => serde_json::json!([row.cluster, row.state, row.run]),
    };
    text_digest(&seen.to_string())
}

fn same_cluster(
    tracker: &Tracker,
    table: &FleetTable,
    cluster: &str,
    action: ClusterAction,
    shown: &str,
) -> Result<(), Failure> {
    let row = table.clusters.iter().find(|row| row.cluster == cluster);
    let Some(row) = row.filter(|row| cluster_digest(tracker, row, action) != shown) else {
        return Ok(());
    };
    let why = match row.reason.as_str() {
        "" => String::new(),
        reason => format!(" ({reason})"),
    };
    let message = format!(
        "cluster {} has changed since it was shown, and is {} now{why}; nothing was recorded",
        row.label,
        row.state.as_str()
    );
    Err(Failure::usage(message, READ_AGAIN))
}

/// The digest that the worker knows, if `shown` identifies the open gate's text. The two differ
/// where a secret was redacted.
fn recorded_digest(run: &TrackedRun, gate: &str, shown: String) -> Result<String, Failure> {
    let state = run.state();
    let mut open = run.watched.view.open_gates();
    let asked = open.find(|open| open.name == gate).map(GateView::digest);
    let refusal = match (asked, run.gate_digests.get(gate)) {
        (Some(asked), Some(recorded)) if shown == asked || shown == *recorded => {
            return Ok(recorded.clone());
        }
        (Some(asked), _) => {
            Refusal::OtherText { run: state.run, gate: gate.to_owned(), seen: shown, asked }
        }
        (None, _) => Refusal::GateNotOpen {
            run: state.run,
            gate: gate.to_owned(),
            open: state.open_gates().map(str::to_owned).collect(),
        },
    };
    let is_known = run.watched.view.gates.iter().any(|it| it.name == gate);
    let next = if is_known {
        READ_AGAIN.to_owned()
    } else {
        format!("{READ_AGAIN}; the field `ahead` approves a planned gate before it opens")
    };
    Err(Failure { next, ..refusal.into() })
}

fn same_plan(run: &TrackedRun, shown: &str) -> Result<(), Failure> {
    let id = run.state().run;
    match run.watched.consent.digest.as_deref() {
        Some(digest) if digest == shown => Ok(()),
        Some(digest) => Err(Failure::usage(
            format!("run {id:#} follows plan {digest}, not {shown}"),
            "read its plan, then send that plan's `approved_digest`",
        )),
        None => Err(Failure::usage(
            format!("run {id:#} has no digest of its plan"),
            "approve the gate when it opens",
        )),
    }
}

fn flag(form: &Params, name: &str) -> Result<bool, Failure> {
    match form.get(name) {
        None | Some("false") => Ok(false),
        Some("true") => Ok(true),
        Some(other) => {
            let message = format!("{name} can't be {other:?}");
            Err(Failure::usage(message, "give true or false"))
        }
    }
}

fn fleet(tracker: &Tracker, run: &TrackedRun) -> Result<FleetTable, Failure> {
    tracker.fleet_table(run).ok_or_else(|| {
        let message = format!("run {:#} is not a fleet", run.state().run);
        Failure::usage(message, "name the fleet's run")
    })
}

/// Leaves out those that wait for an approver, since the fleet does not show what they ask.
fn children(
    tracker: &Tracker,
    run: &TrackedRun,
    paused: bool,
) -> Result<Vec<Arc<TrackedRun>>, Failure> {
    let open = fleet(tracker, run)?.open_children(paused).into_iter();
    let mut children = open.map(|child| tracker.run(child)).collect::<Result<Vec<_>, _>>()?;
    children.retain(|child| ApprovalSubject::pause(child.state()).is_none());
    Ok(children)
}

fn changed(run: &TrackedRun) -> Failure {
    let run = run.state().run;
    let message = format!("run {run:#} has changed since it was shown; nothing was recorded");
    Failure::usage(message, READ_AGAIN)
}

fn missing(action: &str, field: &str) -> Failure {
    Failure::usage(
        format!("{action} needs a {field}"),
        format!("fill in the field `{field}`, then send it again"),
    )
}
