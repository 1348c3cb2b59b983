//! The plan of a fleet, made of the plans of its clusters.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::json;
use windlass_activities::fleet::Adoption;
use windlass_engine::Timestamp;
use windlass_history::local_time;
use windlass_history::report::format;
use windlass_history::run::fleet_schedule::{
    MemberWork, WaveEstimate, WorkProfile, estimate_waves,
};
use windlass_history::run::planned_gate::PlannedGate;
use windlass_history::run::recorded;
use windlass_runner::rollout::{WaveCandidate, WaveRule, assign_waves};
use windlass_runner::{
    ClusterEndpoint, Failure, FailureClass, LeaseStop, MemberStanding, PreparedRun, Runner,
};
use windlass_workflows::fleet::{
    ApprovedScope, DoneCluster, FleetInput, FleetMember, FleetWave, MemberForecast, wave_gate,
};

use super::commit::FileOrigin;
use super::file::FleetFile;
use super::survey::{FleetSurvey, SurveyedCluster, survey};
use crate::application::FileCalendar;
use crate::context::ApplyContext;
use crate::procedure::typed;

/// Characters of a cluster's blockers that the fleet's run records.
const LONGEST_BLOCKER: usize = 300;

/// No estimate is more exact than this.
const NOTABLE_GAIN: std::time::Duration = std::time::Duration::from_mins(30);

pub struct FleetPlan {
    /// Without approvals.
    pub input: FleetInput,
    /// By cluster id.
    pub members: BTreeMap<String, PlannedMember>,
    /// The clusters at the target. They are no members, but count in their waves.
    pub done: Vec<DoneCluster>,
    pub blocked: Vec<BlockedCluster>,
    /// One for each wave.
    pub(crate) estimates: Vec<WaveEstimate>,
    pub warnings: Vec<String>,
    /// Of all clusters in the file, also the blocked ones.
    pub(crate) calendars: Vec<FileCalendar>,
    /// By cluster id.
    pub(crate) lease_stops: BTreeMap<String, LeaseStop>,
    pub(super) origin: FileOrigin,
    planned_at: Timestamp,
}

pub struct PlannedMember {
    pub endpoint: ClusterEndpoint,
    pub prepared: PreparedRun,
    pub candidate: WaveCandidate,
    /// The run that the fleet waits for. `prepared` then has its plan, and starts nothing.
    pub(crate) adopts: Option<Adoption>,
}

/// A cluster that is not blocked.
struct FoundCluster {
    id: String,
    endpoint: ClusterEndpoint,
    standing: MemberStanding,
    candidate: WaveCandidate,
    login: String,
    words: Vec<String>,
}

#[derive(Serialize)]
pub struct BlockedCluster {
    pub name: String,
    /// Known if it has answered.
    pub id: Option<String>,
    pub login: String,
    pub blockers: Vec<String>,
}

impl FleetPlan {
    /// The plan of a file that names its clusters.
    pub async fn of_fleet(context: &ApplyContext, file: &FleetFile) -> Result<Self, Failure> {
        Self::beyond(context, file, &BTreeMap::new()).await
    }

    /// Like `of_fleet`, if the clusters with these ids are known to be done, each with a sentence.
    pub async fn beyond(
        context: &ApplyContext,
        file: &FleetFile,
        done: &BTreeMap<String, String>,
    ) -> Result<Self, Failure> {
        if file.is_for_one_cluster() {
            let message = "the file has no key clusters, so it describes no fleet";
            return Err(Failure::usage(message, "add it, or use `windlass apply -f FILE`"));
        }
        if context.connections.named.context.is_some() {
            let message = "--context does not apply to a fleet: its file names the clusters";
            return Err(Failure::usage(message, "leave out --context"));
        }
        Self::of(context, file, done).await
    }

    async fn of(
        context: &ApplyContext,
        file: &FleetFile,
        done: &BTreeMap<String, String>,
    ) -> Result<Self, Failure> {
        let survey = survey(context, file, done).await?;
        let calendars = survey.calendars();
        let lease_stops = survey.lease_stops();
        let (found, blocked) = sorted_out(survey)?;
        // Simulated clusters have a clock of their own.
        let first = found.first().map(|first| first.endpoint.clone());
        let clock = first.map_or_else(
            || context.connections.own().settings.clock,
            |one| context.connections.to(one).settings.clock,
        );
        let rules: Vec<WaveRule> = file.waves.iter().map(|(_, rule)| rule.clone()).collect();
        let candidates: Vec<_> = found.iter().map(|one| one.candidate.clone()).collect();
        let has_work = found.iter().any(|one| !matches!(one.standing, MemberStanding::Done(_)));
        let mut found: Vec<_> = found.into_iter().map(Some).collect();
        let mut plan = Self {
            input: FleetInput {
                name: file.name.clone(),
                workflow: file.procedure.name().to_owned(),
                strategy: file.strategy.clone(),
                file: Some(file.applied.clone()),
                ..FleetInput::default()
            },
            members: BTreeMap::new(),
            done: Vec::new(),
            blocked,
            estimates: Vec::new(),
            warnings: Vec::new(),
            calendars,
            lease_stops,
            origin: file.origin.clone(),
            planned_at: clock.now(),
        };
        for (rule, taken) in assign_waves(&rules, &candidates) {
            let (name, canary) = (rule.name.clone(), rule.canary);
            if taken.is_empty() && canary && has_work {
                return Err(plan.no_canary(&name));
            } else if taken.is_empty() {
                plan.warnings.push(format!("wave {name} has no cluster"));
                continue;
            }
            let mut wave =
                FleetWave { name, canary, strategy: rule.strategy, ..FleetWave::default() };
            for cluster in taken.iter().filter_map(|at| found[*at].take()) {
                plan.add(cluster, &mut wave);
            }
            plan.group_by_windows(&mut wave, |one| rule.place_in_list(one));
            plan.input.waves.push(wave);
        }
        plan.done = plan.input.done().cloned().collect();
        plan.estimate();
        plan.warn_of_times();
        plan.warn_of_listed_orders();
        plan.warnings.extend(unused_concurrency(&plan.input));
        let left_out = plan.blocked.iter().map(|one| {
            let why = format::one_line(&one.blockers.join(" | "), LONGEST_BLOCKER);
            recorded::left_out(&one.name, why)
        });
        plan.input.warnings = plan.warnings.iter().cloned().chain(left_out).collect();
        Ok(plan)
    }

    fn add(&mut self, found: FoundCluster, wave: &mut FleetWave) {
        let name = found.candidate.names[0].clone();
        let id = found.id;
        let (prepared, adopts, at_target) = match found.standing {
            MemberStanding::Done(why) => return wave.done.push(DoneCluster { name, id, why }),
            MemberStanding::Work(prepared, adopts) => (*prepared, adopts, None),
            MemberStanding::Unchecked { prepared, adoption, why } => {
                (*prepared, Some(adoption), Some(why))
            }
        };
        let PreparedRun { plan, outline, .. } = &prepared;
        let label = Runner::member_label(&name, &id, &found.endpoint);
        let gates = PlannedGate::in_steps(&plan.steps).into_iter();
        let ahead = gates.filter_map(|gate| {
            let before = WorkProfile::before_gate(plan, &gate.name)?;
            let allows = self.input.share_lines(&gate.allows);
            Some((gate.name, (before.parts().to_vec(), allows)))
        });
        let ahead = ahead.collect();
        wave.clusters.push(FleetMember {
            name,
            id: id.clone(),
            login: found.login,
            input: prepared.input.clone(),
            plan: plan.digest.clone(),
            expected_seconds: outline.p50_seconds,
            approvals: Vec::new(),
            approved: Some(ApprovedScope::of(&plan.scope, &mut self.input.covered)),
            forecast: Some(MemberForecast {
                from: outline.from.clone(),
                to: outline.updates.last().cloned(),
                windows: plan.calendar.as_ref().map(super::render::windows),
                label,
                gates: Some(plan.gates()),
                parts: WorkProfile::of(plan).parts().to_vec(),
                ahead,
                ..MemberForecast::default()
            }),
            adopts,
            at_target,
            overrules: prepared.overruled_ids(),
            window_group: None,
        });
        let member = PlannedMember {
            endpoint: found.endpoint,
            prepared,
            candidate: found.candidate,
            adopts,
        };
        self.members.insert(id, member);
    }

    fn no_canary(&self, wave: &str) -> Failure {
        let blocked = self.blocked.iter();
        let blocked = blocked.map(|one| format!("\n{}: {}", one.name, one.blockers.join(" | ")));
        Failure::new(
            FailureClass::Failed,
            format!(
                "no cluster of the canary wave {wave} can start first{}",
                blocked.collect::<String>()
            ),
            "resolve their blockers, or choose other canaries; a hub can't be one",
        )
    }

    /// Lets the windows order the clusters that have the same `place`, if their calendars differ.
    fn group_by_windows(&self, wave: &mut FleetWave, place: impl Fn(&WaveCandidate) -> usize) {
        let place_of = |one: &FleetMember| place(&self.members[&one.id].candidate);
        let calendar_of = |one: &FleetMember| &self.members[&one.id].prepared.plan.calendar;
        for group in wave.clusters.chunk_by_mut(|a, b| place_of(a) == place_of(b)) {
            let differ = group.iter().any(|it| calendar_of(it) != calendar_of(&group[0]));
            for member in group {
                member.window_group = differ.then(|| place_of(member));
            }
        }
    }

    fn estimates_of(&self, input: &FleetInput) -> Vec<WaveEstimate> {
        let now = self.planned_at;
        let work = |(_, member): (_, &FleetMember)| {
            let planned = &self.members[&member.id];
            let profile = WorkProfile::of(&planned.prepared.plan);
            match planned.adopts {
                Some(_) if member.expected_seconds == 0 => MemberWork::UnderWay(now),
                Some(_) => MemberWork::UnderWay(profile.planned_end().unwrap_or(now).max(now)),
                None => MemberWork::Pending(profile),
            }
        };
        let work: Vec<MemberWork> = input.members().map(work).collect();
        estimate_waves(input, &work, |_| 0, now)
    }

    fn estimate(&mut self) {
        self.estimates = self.estimates_of(&self.input);
        for (wave, estimate) in self.input.waves.iter_mut().zip(&mut self.estimates) {
            // A plan's times include the seconds that it took to make.
            let calendar_of = |one: &FleetMember| &self.members[&one.id].prepared.plan.calendar;
            if wave.clusters.iter().all(|one| calendar_of(one).is_none()) {
                estimate.stretch = std::time::Duration::ZERO;
            }
            for (member, run) in wave.clusters.iter_mut().zip(&estimate.runs) {
                let forecast = member.forecast.get_or_insert_default();
                (forecast.turn, forecast.ends) = (Some(run.turn), run.ends);
            }
        }
    }

    fn warn_of_times(&mut self) {
        let waves = &self.input.waves;
        let last = waves.iter().rposition(|wave| !wave.clusters.is_empty());
        for wave in &waves[..last.unwrap_or_default()] {
            if wave.clusters.is_empty() && wave.strategy.soak_seconds.is_some() {
                self.warnings.push(format!(
                    "wave {} has no work to do, so it does not soak, and later waves don't wait",
                    wave.name
                ));
            }
        }
        let runs = self.estimates.iter().flat_map(|wave| &wave.runs);
        for ((wave, member), run) in self.input.members().zip(runs) {
            let (name, deadline) = (member.label(), self.input.progress_deadline(wave));
            match run.ends.map(|ends| ends.since(run.turn)) {
                None => self.warnings.push(format!("{name} has no window left at its turn")),
                Some(time) if deadline.is_some_and(|limit| time.as_secs() > limit) => {
                    self.warnings.push(format!(
                        "{name} is expected to miss progressDeadline: it takes {} from its turn",
                        format::duration(time)
                    ));
                }
                Some(_) => {}
            }
        }
    }

    /// Names each wave whose own list ends later than the order of its windows would.
    fn warn_of_listed_orders(&mut self) {
        for position in 0..self.input.waves.len() {
            let listed = &self.input.waves[position];
            let mut wave = listed.clone();
            self.group_by_windows(&mut wave, |_| 0);
            if wave == *listed {
                continue;
            }
            let mut input = self.input.clone();
            input.waves[position] = wave;
            let other = &self.estimates_of(&input)[position];
            let gain = self.estimates[position].ends.since(other.ends);
            if gain >= NOTABLE_GAIN && other.runs.iter().all(|run| run.ends.is_some()) {
                self.warnings.push(format!(
                    "wave {} keeps the order of its list; in the order of its windows it would end \
                     {} sooner, at {}; for that, choose its clusters with a selector or one pattern",
                    listed.name,
                    format::duration(gain),
                    local_time::moment(other.ends)
                ));
            }
        }
    }

    /// Covers the strategy, the waves, each cluster's plan, which clusters are left out, the file's
    /// approvals in advance, and which clusters go in the order of their windows.
    pub fn digest(&self) -> String {
        let input = &self.input;
        let members = input.members();
        let members = members.map(|(wave, one)| (&wave.name, wave.canary, &one.name, &one.plan));
        let members: Vec<_> = members.collect();
        let blocked: Vec<_> = self.blocked.iter().map(|one| &one.name).collect();
        let mut content =
            vec![json!(input.name), json!(input.strategy), json!(members), json!(blocked)];
        let stated = input.file.iter().flat_map(|file| &file.lines);
        let approvals = stated.filter(|line| line.starts_with("approve"));
        content.extend(approvals.map(|line| json!(line)));
        let grouped = input.members().filter(|(_, one)| one.window_group.is_some());
        content.extend(grouped.map(|(_, one)| json!([one.name, one.window_group])));
        let own = input.waves.iter().filter(|wave| !wave.strategy.is_empty());
        content.extend(own.map(|wave| json!([wave.name, wave.strategy])));
        let content = json!(content);
        blake3::hash(content.to_string().as_bytes()).to_hex()[..16].to_owned()
    }

    /// The gates of the fleet's own run.
    pub(crate) fn wave_gates(&self) -> Vec<String> {
        let gated = self.input.gated_waves();
        gated.map(|wave| wave_gate(&wave.name)).collect()
    }

    /// The gates of the clusters' runs, each with the number of clusters that have it.
    pub(crate) fn cluster_gates(&self) -> BTreeMap<String, usize> {
        let mut gates = BTreeMap::new();
        for gate in self.members.values().flat_map(|one| one.prepared.plan.gates()) {
            *gates.entry(gate).or_default() += 1;
        }
        gates
    }

    /// When a gate is first expected: one of the clusters' runs, or of the fleet's own.
    pub(crate) fn first_opening(&self, gate: &str) -> Option<Timestamp> {
        let mut own = PlannedGate::in_fleet(&self.input).into_iter();
        if let Some(own) = own.find(|own| own.name == gate) {
            return own.expected_at;
        }
        let openings = self.input.members().filter_map(|(_, member)| {
            let plan = &self.members[&member.id].prepared.plan;
            WorkProfile::before_gate(plan, gate)?.expected_end(member.forecast.as_ref()?.turn?)
        });
        openings.min()
    }

    pub fn refuse_blocked(&self, leave_out: bool) -> Result<(), Failure> {
        let count = format::count(self.blocked.len(), "cluster");
        let next = match self.members.len() {
            _ if self.blocked.is_empty() => return Ok(()),
            0 if self.done.is_empty() => "resolve the blockers, then plan again".to_owned(),
            _ if leave_out => return Ok(()),
            _ => typed(std::env::args().chain(["--leave-out-blocked".to_owned()])),
        };
        let message = format!("{} can't start on {count}, listed above", self.input.workflow);
        Err(Failure::new(FailureClass::Failed, message, next))
    }
}

/// A warning if the limit on failures keeps a stated `maxConcurrency` from being reached.
fn unused_concurrency(input: &FleetInput) -> Option<String> {
    let is_held_back = |wave: &&FleetWave| {
        let own = wave.strategy.max_concurrency.is_some();
        (own || input.strategy.max_concurrency.is_some() && !wave.canary)
            && input.at_once(wave, 0) < input.max_concurrency(Some(wave)).min(wave.clusters.len())
    };
    let waves = input.waves.iter().filter(is_held_back);
    let wave = waves.max_by_key(|wave| wave.clusters.len())?;
    let (most, at_once) = (input.max_concurrency(Some(wave)), input.at_once(wave, 0));
    let whose = wave.strategy.max_concurrency.map_or_default(|_| format!(" of wave {}", wave.name));
    let (limit, otherwise) = if wave.canary {
        ("a canary wave".to_owned(), String::new())
    } else {
        (
            format!("maxFailures: {}", input.max_failures(Some(wave))),
            format!(", or raise maxFailures to {}", most - 1),
        )
    };
    Some(format!(
        "maxConcurrency{whose} is {most}, but {limit} allows only {at_once} at once; to run {most}, \
         add softFailureLimit: true to the strategy{otherwise}"
    ))
}

impl FoundCluster {
    /// Takes on a second name of the same cluster.
    fn absorb(&mut self, other: Self) -> Result<(), Failure> {
        let WaveCandidate { names, labels, .. } = &mut self.candidate;
        if self.words != other.words {
            let message = format!(
                "{} and {} are the same cluster, but have different options",
                names[0], other.candidate.names[0]
            );
            return Err(Failure::usage(message, "exclude one of them"));
        }
        for name in other.candidate.names {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        for (key, value) in other.candidate.labels {
            labels.entry(key).or_insert(value);
        }
        Ok(())
    }
}

/// The clusters that are not blocked, each once, and those that are.
fn sorted_out(survey: FleetSurvey) -> Result<(Vec<FoundCluster>, Vec<BlockedCluster>), Failure> {
    let mut members: Vec<FoundCluster> = Vec::new();
    let mut blocked = Vec::new();
    for SurveyedCluster { found, words, id, standing, .. } in survey.clusters {
        let standing = match standing {
            Ok(MemberStanding::Work(prepared, _)) if !prepared.plan.blockers.is_empty() => {
                Err(prepared.plan.blockers)
            }
            other => {
                other.map_err(|failure| vec![format!("{}; {}", failure.message, failure.next)])
            }
        };
        let (id, standing) = match (id, standing) {
            (Some(id), Ok(standing)) => (id, standing),
            (id, standing) => {
                blocked.push(BlockedCluster {
                    name: found.name,
                    id,
                    login: found.login,
                    blockers: standing.err().unwrap_or_default(),
                });
                continue;
            }
        };
        let is_namesake = |one: &&FoundCluster| one.candidate.names.contains(&found.name);
        if let Some(other) = members.iter().filter(is_namesake).find(|one| one.id != id) {
            let logins = format!("{} and {}", other.login, found.login);
            let message = format!("two clusters are named {}: {logins}", found.name);
            return Err(Failure::usage(message, "give one of their sources a prefix"));
        }
        let member = FoundCluster {
            id: id.clone(),
            endpoint: found.endpoint,
            candidate: WaveCandidate {
                names: vec![found.name],
                labels: found.labels,
                is_hub: survey.hubs.contains(&id),
            },
            standing,
            login: found.login,
            words,
        };
        match members.iter_mut().find(|one| one.id == id) {
            Some(same) => same.absorb(member)?,
            None => members.push(member),
        }
    }
    refuse_blocked_twins(&members, &blocked)?;
    // A hub that is reached through another one goes before it.
    members.sort_by_key(|one| {
        one.candidate.is_hub && !matches!(one.endpoint, ClusterEndpoint::Hub(..))
    });
    Ok((members, blocked))
}

/// A cluster that the plan lists as left out must not be changed under another name.
fn refuse_blocked_twins(
    members: &[FoundCluster],
    blocked: &[BlockedCluster],
) -> Result<(), Failure> {
    for cluster in blocked {
        if let Some(twin) = members.iter().find(|one| Some(&one.id) == cluster.id.as_ref()) {
            let BlockedCluster { name, blockers, .. } = cluster;
            let message = format!(
                "{} and {name} are the same cluster, but {name} is blocked: {}",
                twin.candidate.names[0],
                blockers.join(" | ")
            );
            return Err(Failure::usage(message, "exclude one of them"));
        }
    }
    Ok(())
}
