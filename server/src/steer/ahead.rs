//! Lists the gates that runs have not used, and takes a caller's withdrawal or approval of a wave.
//! [`FleetClusters`] decides where such a request goes for each cluster.

use windlass_engine::control::text_digest;
use windlass_engine::{RunId, Timestamp};
use windlass_history::report::format::count;
use windlass_history::run::planned_gate::PlannedGate;
use windlass_history::run::recorded::is_same_person;
use windlass_runner::Failure;
use windlass_runner::approval::{
    ClustersRequest, FleetClusters, GateResults, GateSender, GatesAhead, waits_for_turn,
    withdrawable,
};
use windlass_workflows::fleet::{MemberState, member_gate};

use super::worker::vouch_for_caller;
use super::{READ_AGAIN, Steering, flag, missing, same_plan, send, within_limit};
use crate::access::RunRights;
use crate::params::Params;
use crate::tracker::{TrackedRun, Tracker};

/// More clusters than this are counted in an answer.
const NAMED: usize = 10;

/// A gate that a run has not used, and how far its approval has come.
pub(crate) struct GateAhead {
    /// Its name in the run that records its answers.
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
                for gate in GateAhead::of_run(&child) {
                    gates.push((gate.name.clone(), gate));
                }
            }
            for (gate, one) in gates {
                let cluster = (planned.label().to_owned(), one);
                match all.iter_mut().find(|it| it.wave == wave.name && it.gate == gate) {
                    Some(known) => known.clusters.push(cluster),
                    None => {
                        all.push(Self { wave: wave.name.clone(), gate, clusters: vec![cluster] });
                    }
                }
            }
        }
        all
    }

    /// The clusters whose gate this person can approve ahead, or else withdraw.
    pub(crate) fn targets(&self, person: &str, approves: bool) -> Vec<&(String, GateAhead)> {
        let is_meant = |(_, gate): &&(String, GateAhead)| {
            if approves { gate.awaits(person) } else { gate.can_be_withdrawn() }
        };
        self.clusters.iter().filter(is_meant).collect()
    }

    /// Identifies such a list. It stays the same when one of its clusters starts.
    pub(crate) fn digest(targets: &[&(String, GateAhead)]) -> String {
        let seen: Vec<_> = targets.iter().map(|(name, it)| (name, &it.withdrawal)).collect();
        text_digest(&serde_json::json!(seen).to_string())
    }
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
            return Ok(format!("Gate {gate}: The answer is withdrawn, so the gate asks."));
        };
        let fleet = tracker.run(run)?;
        let rights = RunRights::of(tracker, &fleet);
        if let Some(plan) = self.plan {
            rights.approve(None)?;
            same_plan(&fleet, &plan.to_ascii_lowercase())?;
        } else {
            rights.note()?;
        }
        let clusters = if self.listed.or(self.cluster).is_some() {
            FleetClusters::named(run, self.chosen(tracker, &fleet, wave)?)
        } else {
            FleetClusters::of_wave(&tracker.runner().view()?, run, wave)?
        };
        let sender = CallerSender { tracker, reason: self.reason };
        let gates = [gate.to_owned()];
        let request = ClustersRequest { gates: &gates, withdraws: self.plan.is_none(), sender };
        let answer = Box::pin(clusters.send(tracker.runner(), &request)).await;
        let what = self.plan.map_or("withdrawal", |_| "approval");
        let done: Vec<&str> = answer.recorded.iter().map(|it| it.label.as_str()).collect();
        let recorded = format!("{what} is recorded for {}", some_of(&done));
        let Some(first) = answer.failed.first() else {
            return Ok(format!("Gate {gate}: Your {recorded}."));
        };
        let refused = count(answer.failed.len(), "cluster");
        let message = if done.is_empty() && answer.failed.len() == 1 {
            first.message.clone()
        } else {
            format!("the {recorded}, and not for {refused}: {}", first.message)
        };
        Err(Failure { message, ..first.clone() })
    }

    /// The names of the clusters that a page has listed, or of the one that was chosen there.
    fn chosen(
        &self,
        tracker: &Tracker,
        fleet: &TrackedRun,
        wave: &str,
    ) -> Result<Vec<String>, Failure> {
        let gate = self.gate;
        let all = WaveGate::all(tracker, fleet);
        let found = all.iter().find(|it| it.wave == wave && it.gate == gate);
        let person = &tracker.caller().name;
        let targets = found.map_or_default(|it| it.targets(person, self.plan.is_some()));
        let is_same = self.listed == Some(WaveGate::digest(&targets).as_str());
        let labels: Vec<&str> = targets.iter().map(|(label, _)| label.as_str()).collect();
        let is_chosen = |label: &str| {
            labels.contains(&label) && self.cluster.map_or(is_same, |chosen| chosen == label)
        };
        let history = fleet.watched.fleet.iter();
        let members = history.flat_map(|it| it.progress.input.members());
        let chosen = members.filter(|(of, it)| of.name == wave && is_chosen(it.label()));
        let names: Vec<String> = chosen.map(|(_, it)| it.name.clone()).collect();
        if names.is_empty() {
            let verb = self.plan.map_or("withdraw", |_| "approve");
            let message = format!(
                "nothing was recorded: in wave {wave}, you can now {verb} gate {gate} for {}",
                some_of(&labels)
            );
            return Err(Failure::usage(message, READ_AGAIN));
        }
        Ok(names)
    }
}

/// Sends in the caller's name, and checks the caller's rights on each run.
struct CallerSender<'a> {
    tracker: &'a Tracker,
    reason: Option<&'a str>,
}

impl GateSender for CallerSender<'_> {
    async fn approve(&self, run: RunId, gates: Vec<String>) -> Result<GateResults, Failure> {
        // The run may be newer than what the tracker has.
        self.tracker.refresh().await;
        let digest = self.tracker.run(run)?.watched.consent.digest.clone();
        let mut answers = Vec::new();
        for gate in gates {
            let digest = digest.clone().unwrap_or_default();
            let steering = Steering::ApproveAhead { gate, digest };
            answers.push(Box::pin(send(self.tracker, run, self.reason, None, steering)).await);
        }
        Ok(answers)
    }

    async fn withdraw(&self, run: RunId, gate: &str) -> Result<(), Failure> {
        withdraw(self.tracker, run, gate, self.reason).await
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
        runner.withdraw_approval_as(by, run, gate, reason, &clock).await?;
        vouch_for_caller(tracker, run, 1).await;
        tracker.refresh().await;
        Ok(())
    };
    within_limit(tracker, deliver).await
}

fn some_of(names: &[&str]) -> String {
    match names.len() {
        0 => "no cluster".to_owned(),
        1..=NAMED => names.join(", "),
        all => count(all, "cluster"),
    }
}
