//! The plan of a fleet, made of the plans of its clusters.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use windlass_engine::Timestamp;
use windlass_runner::report::format;
use windlass_runner::rollout::{
    WaveCandidate, WaveEstimate, WaveRule, WorkProfile, assign_waves, estimate_waves,
};
use windlass_runner::{ClusterEndpoint, Failure, FailureClass, PreparedRun};
use windlass_workflows::fleet::{FleetInput, FleetMember, FleetWave, wave_gate};

use super::file::FleetFile;
use super::survey::{FleetSurvey, SurveyedCluster, survey};
use crate::app::{App, access_to};
use crate::procedure::typed;

pub(crate) struct FleetPlan {
    /// Without approvals.
    pub(crate) input: FleetInput,
    /// By cluster id.
    pub(crate) members: BTreeMap<String, PlannedMember>,
    pub(crate) blocked: Vec<BlockedCluster>,
    /// One for each wave.
    pub(crate) estimates: Vec<WaveEstimate>,
    pub(crate) warnings: Vec<String>,
}

pub(crate) struct PlannedMember {
    pub(crate) endpoint: ClusterEndpoint,
    pub(crate) prepared: PreparedRun,
    pub(crate) candidate: WaveCandidate,
    login: String,
    words: Vec<String>,
}

#[derive(Serialize)]
pub(crate) struct BlockedCluster {
    pub(crate) name: String,
    /// Known if it could be planned.
    id: Option<String>,
    pub(crate) login: String,
    pub(crate) blockers: Vec<String>,
}

impl FleetPlan {
    pub(crate) async fn of(app: &App, file: &FleetFile) -> Result<Self, Failure> {
        let (members, blocked) = sorted_out(survey(app, file).await?)?;
        // Simulated clusters have a clock of their own.
        let first = members.first().map(|first| first.endpoint.clone());
        let clock = first.map_or_else(|| app.clock(), |one| access_to(one, &[]).settings.clock);
        let rules: Vec<WaveRule> = file.waves.iter().map(|(_, rule)| rule.clone()).collect();
        let candidates: Vec<_> = members.iter().map(|one| one.candidate.clone()).collect();
        let waves = assign_waves(&rules, &candidates).into_iter();
        let waves = waves.map(|(rule, taken)| FleetWave {
            name: rule.name,
            canary: rule.canary,
            clusters: taken.iter().map(|at| members[*at].member()).collect(),
        });
        let (waves, empty): (Vec<_>, Vec<_>) = waves.partition(|wave| !wave.clusters.is_empty());
        let mut plan = Self {
            input: FleetInput {
                name: file.name.clone(),
                workflow: file.procedure.name().to_owned(),
                strategy: file.strategy.clone(),
                waves,
                file: Some(file.applied.clone()),
            },
            members: members.into_iter().map(|one| (one.id(), one)).collect(),
            blocked,
            estimates: Vec::new(),
            warnings: Vec::new(),
        };
        for wave in empty {
            if wave.canary && !plan.members.is_empty() {
                return Err(plan.no_canary(&wave.name));
            }
            plan.warnings
                .push(format!("wave {} has no cluster", wave.name));
        }
        plan.estimate(clock.now());
        Ok(plan)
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

    fn estimate(&mut self, now: Timestamp) {
        self.estimates = estimate_waves(&self.input, now, |member, turn| {
            let profile = WorkProfile::of(&self.members[&member.id].prepared.plan);
            profile.end(turn, Duration::from_secs(member.expected_seconds))
        });
        let deadline = self.input.strategy.progress_deadline_seconds;
        let runs = self.estimates.iter().flat_map(|wave| &wave.runs);
        for ((_, member), (turn, ends)) in self.input.members().zip(runs) {
            let name = &member.name;
            match ends.map(|ends| ends.since(*turn)) {
                None => self
                    .warnings
                    .push(format!("{name} has no window left at its turn")),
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

    /// Covers the strategy, the waves, each cluster's plan, and which clusters are left out.
    pub(crate) fn digest(&self) -> String {
        let input = &self.input;
        let members = input.members();
        let members = members.map(|(wave, one)| (&wave.name, wave.canary, &one.name, &one.plan));
        let members: Vec<_> = members.collect();
        let blocked: Vec<_> = self.blocked.iter().map(|one| &one.name).collect();
        let content = serde_json::json!([input.name, input.strategy, members, blocked]);
        blake3::hash(content.to_string().as_bytes()).to_hex()[..16].to_owned()
    }

    /// The gates of the fleet's own run.
    pub(crate) fn wave_gates(&self) -> Vec<String> {
        let later = self.input.waves.iter().skip(1);
        let gated = later.filter(|_| self.input.strategy.approve_waves);
        gated.map(|wave| wave_gate(&wave.name)).collect()
    }

    /// The gates of the clusters' runs, each with the number of clusters that have it.
    pub(crate) fn cluster_gates(&self) -> BTreeMap<String, usize> {
        let mut gates = BTreeMap::new();
        for gate in self
            .members
            .values()
            .flat_map(|one| one.prepared.plan.gates())
        {
            *gates.entry(gate).or_default() += 1;
        }
        gates
    }

    pub(crate) fn refuse_blocked(&self, leave_out: bool) -> Result<(), Failure> {
        let count = format::count(self.blocked.len(), "cluster");
        let next = match self.members.len() {
            0 => "resolve the blockers, then plan again".to_owned(),
            _ if leave_out || self.blocked.is_empty() => return Ok(()),
            _ => typed(std::env::args().chain(["--leave-out-blocked".to_owned()])),
        };
        let message = format!(
            "{} can't start on {count}, listed above",
            self.input.workflow
        );
        Err(Failure::new(FailureClass::Failed, message, next))
    }
}

impl PlannedMember {
    fn id(&self) -> String {
        self.prepared.plan.cluster.clone()
    }

    fn member(&self) -> FleetMember {
        FleetMember {
            name: self.candidate.names[0].clone(),
            id: self.id(),
            login: self.login.clone(),
            input: self.prepared.input.clone(),
            plan: self.prepared.plan.digest.clone(),
            expected_seconds: self.prepared.outline.p50_seconds,
            approvals: Vec::new(),
        }
    }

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

/// The clusters that can start, each once, and those that can't.
fn sorted_out(survey: FleetSurvey) -> Result<(Vec<PlannedMember>, Vec<BlockedCluster>), Failure> {
    let mut members: Vec<PlannedMember> = Vec::new();
    let mut blocked = Vec::new();
    for SurveyedCluster { found, words, plan } in survey.clusters {
        let prepared = match plan {
            Ok(prepared) if prepared.plan.blockers.is_empty() => prepared,
            other => {
                let described = |f: Failure| vec![format!("{}; {}", f.message, f.next)];
                blocked.push(BlockedCluster {
                    name: found.name,
                    id: other.as_ref().ok().map(|one| one.plan.cluster.clone()),
                    login: found.login,
                    blockers: other.map_or_else(described, |prepared| prepared.plan.blockers),
                });
                continue;
            }
        };
        let id = prepared.plan.cluster.clone();
        let is_namesake = |one: &&PlannedMember| one.candidate.names.contains(&found.name);
        if let Some(other) = members
            .iter()
            .filter(is_namesake)
            .find(|one| one.id() != id)
        {
            let logins = format!("{} and {}", other.login, found.login);
            let message = format!("two clusters are named {}: {logins}", found.name);
            return Err(Failure::usage(
                message,
                "give one of their sources a prefix",
            ));
        }
        let member = PlannedMember {
            endpoint: found.endpoint,
            candidate: WaveCandidate {
                names: vec![found.name],
                labels: found.labels,
                is_hub: survey.hubs.contains(&id),
            },
            prepared,
            login: found.login,
            words,
        };
        match members.iter_mut().find(|one| one.id() == id) {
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
    members: &[PlannedMember],
    blocked: &[BlockedCluster],
) -> Result<(), Failure> {
    for cluster in blocked {
        if let Some(twin) = members.iter().find(|one| Some(one.id()) == cluster.id) {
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
