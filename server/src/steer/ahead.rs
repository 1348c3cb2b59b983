//! Withdraws an approval, and approves or withdraws one gate for the clusters of a wave.
//!
//! A cluster that has a run takes the request there. For one that waits for its turn, the fleet
//! records it, under the name that [`member_gate`] gives.

use std::time::Duration;

use windlass_engine::control::text_digest;
use windlass_engine::{RunId, Timestamp};
use windlass_history::report::format::count;
use windlass_history::run::planned_gate::PlannedGate;
use windlass_history::run::recorded::is_same_person;
use windlass_runner::Failure;
use windlass_runner::approval::{GatesAhead, withdrawable};
use windlass_workflows::fleet::{MemberProgress, MemberState, member_gate};

use super::worker::vouch_for_caller;
use super::{READ_AGAIN, Steering, flag, missing, same_plan, send, within_limit};
use crate::access::RunRights;
use crate::call::Params;
use crate::tracker::{TrackedRun, Tracker};

/// While a cluster's run is being started, neither the fleet nor that run can take the request.
const START_POLL: Duration = Duration::from_millis(250);
const START_POLLS: u32 = 80;

/// More clusters than this are counted in an answer.
const NAMED: usize = 10;

/// A gate that a run has not used, and how far its approval has come.
pub(crate) struct GateAhead {
    /// The run that records its answers, and its name there.
    pub(crate) run: RunId,
    pub(crate) name: String,
    pub(crate) allows: Vec<String>,
    pub(crate) expected_at: Option<Timestamp>,
    pub(crate) is_undecided: bool,
    /// The decision that can be withdrawn, as in `approved in advance`, and who has made it.
    pub(crate) decision: Option<(&'static str, String)>,
    /// Those whose approval waits for another.
    pub(crate) first: Vec<String>,
    /// Who has taken its last approval back, and why.
    pub(crate) withdrawal: Option<String>,
}

/// One gate of the clusters of one wave.
pub(crate) struct WaveGate {
    pub(crate) wave: String,
    pub(crate) gate: String,
    /// Each comes with its name on screens.
    pub(crate) clusters: Vec<(String, GateAhead)>,
}

pub(crate) struct GateRequest<'a> {
    gate: &'a str,
    wave: Option<&'a str>,
    /// The digest of the fleet's plan, for an approval. A withdrawal has none.
    plan: Option<&'a str>,
    /// A page can narrow a wave down to one cluster.
    cluster: Option<&'a str>,
    /// The [`WaveGate::digest`] that a page has shown.
    listed: Option<&'a str>,
    reason: Option<&'a str>,
}

impl GateAhead {
    /// The gates of one run. For a fleet, they include the approvals that it keeps for its clusters.
    pub(crate) fn of_run(run: &TrackedRun) -> Vec<Self> {
        let watched = &run.watched;
        if run.state().ended.is_some() || run.state().cancelling {
            return Vec::new();
        }
        let decided = withdrawable(watched, run.now()).into_iter();
        let mut gates: Vec<Self> = decided.map(|gate| Self::new(run, &gate.name)).collect();
        for gate in watched.view.open_gates() {
            gates.extend(Some(Self::new(run, &gate.name)).filter(|it| !it.first.is_empty()));
        }
        let ahead = GatesAhead::of(&watched.view, &watched.planned);
        gates.extend(ahead.undecided().into_iter().map(|gate| Self {
            allows: gate.allows.clone(),
            expected_at: gate.expected_at,
            is_undecided: true,
            ..Self::new(run, &gate.name)
        }));
        gates
    }

    fn new(run: &TrackedRun, name: &str) -> Self {
        let watched = &run.watched;
        let recorded = watched.view.gates.iter().find(|gate| gate.name == name);
        let decision = recorded.and_then(|gate| {
            let decision = gate.decision.as_ref()?;
            let words = match (decision.approved, gate.opened_at) {
                (false, _) => "rejected",
                (true, None) => "approved in advance",
                (true, Some(_)) => "approved",
            };
            Some((words, watched.answers.approvers(name, &decision.by)))
        });
        let first = watched.first_approvals.iter();
        let first = first.filter(|it| it.subject.is_of_gate(name));
        Self {
            run: run.state().run,
            name: name.to_owned(),
            allows: Vec::new(),
            expected_at: None,
            is_undecided: false,
            decision,
            first: first.map(|it| it.by.clone()).collect(),
            withdrawal: watched.answers.withdrawal(name).map(|it| it.text.clone()),
        }
    }

    pub(crate) fn can_be_withdrawn(&self) -> bool {
        self.decision.is_some() || !self.first.is_empty()
    }

    pub(crate) fn awaits(&self, person: &str) -> bool {
        self.is_undecided && !self.first.iter().any(|by| is_same_person(by, person))
    }
}

impl WaveGate {
    /// Empty unless the run is an open fleet.
    pub(crate) fn all(tracker: &Tracker, fleet: &TrackedRun) -> Vec<Self> {
        let is_open = fleet.state().ended.is_none() && !fleet.state().cancelling;
        let Some(history) = fleet.watched.fleet.as_ref().filter(|_| is_open) else {
            return Vec::new();
        };
        let progress = &history.progress;
        let mut all: Vec<Self> = Vec::new();
        for ((wave, planned), member) in progress.input.members().zip(&progress.members) {
            let kept = |gate: &str| GateAhead::new(fleet, &member_gate(gate, &planned.name));
            let mut gates = Vec::new();
            if waits_for_turn(member) {
                let forecast = planned.forecast.as_ref();
                let names = forecast.iter().flat_map(|it| &it.gates).flatten();
                for name in names.filter(|name| !planned.approvals.contains(name)) {
                    let mut gate = kept(name);
                    gate.allows = match forecast.and_then(|it| it.ahead.get(name)) {
                        Some((_, allows)) => progress.input.shared_lines(allows),
                        None => vec![PlannedGate::work_of(&progress.input, planned)],
                    };
                    gate.is_undecided = gate.decision.is_none();
                    gates.push((name.clone(), gate));
                }
            } else if matches!(member.state, MemberState::Running { .. })
                && let Some(child) = member.run.and_then(|run| tracker.followed(run))
            {
                for mut gate in GateAhead::of_run(&child) {
                    if gate.decision.is_none() && gate.withdrawal.is_none() {
                        gate.withdrawal = kept(&gate.name).withdrawal;
                    }
                    gates.push((gate.name.clone(), gate));
                }
            }
            for (gate, one) in gates {
                let cluster = (planned.label().to_owned(), one);
                match all
                    .iter_mut()
                    .find(|it| it.wave == wave.name && it.gate == gate)
                {
                    Some(known) => known.clusters.push(cluster),
                    None => all.push(Self {
                        wave: wave.name.clone(),
                        gate,
                        clusters: vec![cluster],
                    }),
                }
            }
        }
        all
    }

    /// The clusters whose gate this person can approve ahead, or else withdraw.
    pub(crate) fn targets(&self, person: &str, approves: bool) -> Vec<&(String, GateAhead)> {
        let is_meant = |(_, gate): &&(String, GateAhead)| {
            if approves {
                gate.awaits(person)
            } else {
                gate.can_be_withdrawn()
            }
        };
        self.clusters.iter().filter(is_meant).collect()
    }

    /// Identifies such a list. It stays the same when one of its clusters starts.
    pub(crate) fn digest(targets: &[&(String, GateAhead)]) -> String {
        let seen: Vec<_> = targets
            .iter()
            .map(|(name, it)| (name, &it.withdrawal))
            .collect();
        text_digest(&serde_json::json!(seen).to_string())
    }
}

fn waits_for_turn(member: &MemberProgress) -> bool {
    use MemberState::{Blocked, Pending, Starting};
    matches!(member.state, Pending | Blocked | Starting) && !member.has_changed_plan()
}

impl<'a> GateRequest<'a> {
    /// `None` for any other action.
    pub(crate) fn from_form(action: &str, form: &'a Params) -> Result<Option<Self>, Failure> {
        let field = |name| form.get(name).ok_or_else(|| missing(action, name));
        let wave = form.get("wave");
        let plan = match action {
            "withdraw" => None,
            "approve" if wave.is_some() && flag(form, "ahead")? => Some(field("digest")?),
            "approve" if wave.is_some() => {
                return Err(Failure::usage(
                    "open gates are approved one at a time, not for a wave",
                    "add the field `ahead` for gates that have not opened",
                ));
            }
            _ => return Ok(None),
        };
        Ok(Some(Self {
            gate: field("gate")?,
            wave,
            plan,
            cluster: form.get("cluster"),
            listed: form.get("listed"),
            reason: form.get("reason"),
        }))
    }

    /// Returns a sentence about what was recorded.
    pub(crate) async fn send(&self, tracker: &Tracker, run: RunId) -> Result<String, Failure> {
        tracker.refresh().await;
        let gate = self.gate;
        let Some(wave) = self.wave else {
            withdraw(tracker, run, gate, self.reason).await?;
            return Ok(format!(
                "Gate {gate}: The answer is withdrawn, so the gate asks."
            ));
        };
        let fleet = tracker.run(run)?;
        let rights = RunRights::of(tracker, &fleet);
        if let Some(plan) = self.plan {
            rights.approve(None)?;
            same_plan(&fleet, &plan.to_ascii_lowercase())?;
        } else {
            rights.note()?;
        }
        await_starts(tracker, run, wave).await?;
        let all = WaveGate::all(tracker, &*tracker.run(run)?);
        let (mut done, mut refused) = (Vec::new(), Vec::new());
        for (cluster, target) in self.targets(tracker, &all, wave)? {
            match self.send_one(tracker, target).await {
                Ok(()) => done.push(cluster.as_str()),
                Err(failure) => refused.push((cluster.as_str(), failure)),
            }
        }
        let what = if self.plan.is_some() {
            "approval"
        } else {
            "withdrawal"
        };
        let recorded = format!("{what} is recorded for {}", some_of(&done));
        let Some((_, first)) = refused.first() else {
            return Ok(format!("Gate {gate}: Your {recorded}."));
        };
        let names: Vec<&str> = refused.iter().map(|(name, _)| *name).collect();
        let message = format!(
            "the {recorded}, and not for {}: {}",
            some_of(&names),
            first.message
        );
        Err(Failure {
            message,
            ..first.clone()
        })
    }

    fn targets<'w>(
        &self,
        tracker: &Tracker,
        all: &'w [WaveGate],
        wave: &str,
    ) -> Result<Vec<&'w (String, GateAhead)>, Failure> {
        let gate = self.gate;
        let Some(found) = all.iter().find(|it| it.wave == wave && it.gate == gate) else {
            let message = format!("no cluster of a wave {wave} has a gate {gate} ahead");
            return Err(Failure::not_found(message, READ_AGAIN));
        };
        let mut targets = found.targets(&tracker.caller().name, self.plan.is_some());
        let is_same = self
            .listed
            .is_none_or(|it| it == WaveGate::digest(&targets));
        let names: Vec<&str> = targets.iter().map(|(name, _)| name.as_str()).collect();
        let left = some_of(&names);
        targets.retain(|(name, _)| self.cluster.is_none_or(|chosen| chosen == name));
        if targets.is_empty() || !is_same && self.cluster.is_none() {
            let verb = if self.plan.is_some() {
                "approve"
            } else {
                "withdraw"
            };
            let message = format!(
                "nothing was recorded: in wave {wave}, you can now {verb} gate {gate} for {left}"
            );
            return Err(Failure::usage(message, READ_AGAIN));
        }
        Ok(targets)
    }

    async fn send_one(&self, tracker: &Tracker, target: &GateAhead) -> Result<(), Failure> {
        if self.plan.is_none() {
            return withdraw(tracker, target.run, &target.name, self.reason).await;
        }
        let digest = tracker.run(target.run)?.watched.consent.digest.clone();
        let steering = Steering::ApproveAhead {
            gate: target.name.clone(),
            digest: digest.unwrap_or_default(),
        };
        send(tracker, target.run, self.reason, None, steering).await
    }
}

/// Like any stop, a withdrawal is open to operators and approvers, and takes only one of them.
async fn withdraw(
    tracker: &Tracker,
    run: RunId,
    gate: &str,
    reason: Option<&str>,
) -> Result<(), Failure> {
    let deliver = async {
        let current = tracker.run(run)?;
        RunRights::of(tracker, &current).note()?;
        tracker.refuse_damaged(&current)?;
        let runner = tracker.runner();
        let clock = runner.clock_of_run(current.state());
        let by = tracker.caller().name.clone();
        runner
            .withdraw_approval_as(by, run, gate, reason, &clock)
            .await?;
        vouch_for_caller(tracker, run, 1).await;
        tracker.refresh().await;
        Ok(())
    };
    within_limit(tracker, deliver).await
}

/// After its limit, the cluster that is still starting refuses the request, and the others take it.
async fn await_starts(tracker: &Tracker, fleet: RunId, wave: &str) -> Result<(), Failure> {
    for _ in 0..START_POLLS {
        let current = tracker.run(fleet)?;
        let is_starting = current.watched.fleet.iter().any(|history| {
            let progress = &history.progress;
            let mut members = progress.input.members().zip(&progress.members);
            members.any(|((of, _), it)| of.name == wave && it.state == MemberState::Starting)
        });
        if !is_starting || current.state().is_suspended() {
            break;
        }
        tokio::time::sleep(START_POLL).await;
    }
    Ok(())
}

fn some_of(names: &[&str]) -> String {
    match names.len() {
        0 => "no cluster".to_owned(),
        1..=NAMED => names.join(", "),
        all => count(all, "cluster"),
    }
}
