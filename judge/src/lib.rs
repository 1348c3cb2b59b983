//! The rule: every drain, reboot, shutdown, machine deletion and start of an update is covered by an
//! approval, and begins inside a window if the run has any. In a pool that is rolled in rounds, each
//! node is chosen inside one. The same holds for each update of an operator that a client causes.
//!
//! The judge compares what a simulated cluster did with what people decided in a run's history.

mod cover;
mod decisions;
mod power;

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_engine::{Record, Timestamp};
use windlass_sim::Sim;
use windlass_sim::disruption::{Cause, Disruption, Kind};

use cover::Cover;
use decisions::{Decisions, Round};

/// How long the cluster is watched after a run has ended.
const AFTERWARDS: Duration = Duration::from_secs(24 * 3600);

/// After a pause this long, what a client does next is a new start and needs a window again.
const LONG_PAUSE: Duration = Duration::from_secs(12 * 3600);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// The first violation in each pool, for each reason.
    pub violations: Vec<String>,
    /// For each rollout that began in a window, its first disruption outside one. In rounds, one
    /// for each node.
    pub overruns: Vec<String>,
}

/// Judges a run. If it has ended, a simulated day passes first.
pub async fn watch_and_judge(sim: &Sim, history: &[Record]) -> Verdict {
    let mut left = vec![];
    if history.iter().any(|record| record.event.ends_run()) {
        // Looked at first, since a health check would replace a machine that was left off.
        left = power::unrecorded_leftovers(sim, history);
        sim.clock().sleep(AFTERWARDS).await;
    }
    let mut verdict = judge(history, &sim.disruptions());
    verdict.violations.extend(left);
    verdict
}

/// Judges the disruptions, oldest first, that began since the start of the run.
pub fn judge(history: &[Record], disruptions: &[Disruption]) -> Verdict {
    let Some(run) = Decisions::of(history) else {
        return Verdict::default();
    };
    let mut judge = Judge {
        run,
        rollouts: BTreeMap::new(),
        rolls: BTreeMap::new(),
        overruns: BTreeMap::new(),
    };
    let mut violations: Vec<(&Disruption, String, usize)> = Vec::new();
    for (index, disruption) in disruptions.iter().enumerate() {
        let Err(why) = judge.allow(disruption, &disruptions[..index]) else {
            continue;
        };
        if judge.run.reports_cause_of(disruption) {
            continue;
        }
        let mut known = violations.iter_mut();
        match known.find(|(first, same, _)| first.pool == disruption.pool && *same == why) {
            Some((.., more)) => *more += 1,
            None => violations.push((disruption, why, 0)),
        }
    }
    let violations = violations.into_iter().map(|(first, why, more)| match more {
        0 => format!("{first} {why}"),
        _ => format!("{first} {why} (and {more} more)"),
    });
    Verdict {
        violations: violations.collect(),
        overruns: judge.overruns.into_values().collect(),
    }
}

struct Judge<'a> {
    run: Decisions<'a>,
    /// By gate: when the rollout that it approved was last seen to go on.
    rollouts: BTreeMap<String, Timestamp>,
    /// By gate: the target of a hosted pool's last roll, and when that began.
    rolls: BTreeMap<String, (String, Timestamp)>,
    /// By gate, hop or chosen node.
    overruns: BTreeMap<String, String>,
}

impl Judge<'_> {
    /// Fails with the end of a sentence that says what the disruption lacks.
    fn allow(&mut self, disruption: &Disruption, earlier: &[Disruption]) -> Result<(), String> {
        let at = Timestamp::from(disruption.at);
        if let Some(chosen) = disruption.chosen.map(Timestamp::from)
            && let Some(round) = self.run.round(&disruption.pool, chosen)
            && !(round.is_returned && disruption.cause == Cause::Scenario)
        {
            return self.allow_in_round(disruption, earlier, chosen, &round);
        }
        if !self.is_to_be_judged(disruption, earlier) {
            return Ok(());
        }
        if let Kind::OperatorUpdate(_) | Kind::WorkloadUpdate = disruption.kind {
            return self.allow_operator(disruption, earlier);
        }
        if let Some(gate) = power::gate(&self.run, disruption) {
            return power::allow(&mut self.run, disruption, &gate);
        }
        let (rollout, goes_on) = match Cover::of(&self.run, disruption) {
            Cover::Nothing => return Err("is not part of the run".to_owned()),
            Cover::Start => (disruption.to_string(), false),
            Cover::Request(version) => {
                self.run.stands_behind(version, at)?;
                (disruption.to_string(), false)
            }
            Cover::Hop => {
                let hop = earlier
                    .iter()
                    .rfind(|one| matches!(one.kind, Kind::Update(_)));
                (hop.ok_or("belongs to no update")?.to_string(), true)
            }
            Cover::Playbook(gates) => return self.allow_playbook(disruption, earlier, &gates),
            Cover::Gates(gates) => {
                let gate = self.run.approval(&gates, at).or_else(|| {
                    // A gate that opens again does not take back a rollout that has begun.
                    (gates.iter().map(String::as_str))
                        .find(|gate| self.rollouts.contains_key(*gate))
                });
                let gate = gate.ok_or_else(|| format!("lacks the approval of {}", gates[0]))?;
                self.count_roll(gate, disruption)?;
                (gate.to_owned(), self.goes_on(gate, disruption, earlier))
            }
        };
        if !self.run.is_in_window(at) {
            if goes_on {
                let first = self.overruns.entry(rollout.clone());
                first.or_insert_with(|| overrun(disruption));
            } else if !self.run.use_override(at) {
                return Err("began outside the windows".to_owned());
            }
        }
        self.rollouts.insert(rollout, at);
        Ok(())
    }

    /// An approval is good for one roll of a hosted pool. The next one is a new rollout.
    fn count_roll(&mut self, gate: &str, disruption: &Disruption) -> Result<(), String> {
        let (Some(_), Cause::Rollout(target)) = (&disruption.hosted, &disruption.cause) else {
            return Ok(());
        };
        let at = Timestamp::from(disruption.at);
        if let Some((last, began)) = self.rolls.get(gate) {
            if last == target {
                return Ok(());
            }
            if self.run.approved_at(gate, at) <= Some(*began) {
                return Err(format!("is a second roll for one approval of {gate}"));
            }
            self.rollouts.remove(gate);
        }
        self.rolls.insert(gate.to_owned(), (target.clone(), at));
        Ok(())
    }

    /// Each RHEL node needs its pool's gate, and a window for its drain.
    fn allow_playbook(
        &mut self,
        disruption: &Disruption,
        earlier: &[Disruption],
        gates: &[String],
    ) -> Result<(), String> {
        let Disruption { node, pool, .. } = disruption;
        let at = Timestamp::from(disruption.at);
        // This gate asks a person to run the playbook.
        if self.run.is_waiting_at(&format!("playbook-pool-{pool}"), at) {
            return Ok(());
        }
        let gate = self.run.approval(gates, at);
        let gate = gate.ok_or_else(|| format!("lacks the approval of {}", gates[0]))?;
        if self.run.is_in_window(at) {
            return Ok(());
        }
        // A reboot follows the playbook's own drain, or repairs a node that is down.
        let last = earlier.iter().rfind(|one| one.node == *node);
        let is_drained = last.is_some_and(|last| {
            (&last.kind, &last.cause) == (&Kind::Drain, &Cause::Client)
                && at.since(last.at.into()) < LONG_PAUSE
        });
        if disruption.kind == Kind::Reboot || is_drained {
            let key = format!("{gate} {node}");
            self.overruns.insert(key, overrun(disruption));
        } else if !self.run.use_override_for(gate, at) {
            return Err("began outside the windows".to_owned());
        }
        Ok(())
    }

    /// Each edge needs a window, and the approval of the operators since the last hop.
    fn allow_operator(
        &mut self,
        disruption: &Disruption,
        earlier: &[Disruption],
    ) -> Result<(), String> {
        let at = Timestamp::from(disruption.at);
        let mut hops = earlier.iter().filter(|one| one.hosted.is_none());
        let hop = hops.rfind(|one| matches!(one.kind, Kind::Update(_)));
        let since = hop.map_or(self.run.started, |hop| hop.at.into());
        let gate = (self.run.latest_approval("operators-", since, at))
            .ok_or("lacks the approval of an operators- gate")?;
        if self.run.is_in_window(at) || self.run.use_override_for(gate, at) {
            return Ok(());
        }
        Err("began outside the windows".to_owned())
    }

    /// In rounds nothing goes on by itself: each choice of a node needs approval and window.
    fn allow_in_round(
        &mut self,
        disruption: &Disruption,
        earlier: &[Disruption],
        chosen: Timestamp,
        round: &Round,
    ) -> Result<(), String> {
        let Disruption { node, pool, .. } = disruption;
        let is_in_time = self.run.is_in_window(chosen);
        if is_in_time && !self.run.is_in_window(disruption.at.into()) {
            // The reboot replaces the drain of the same choice.
            let choice = format!("{chosen} {node}");
            self.overruns.insert(choice, overrun(disruption));
        }
        if (earlier.iter()).any(|one| one.chosen == disruption.chosen && one.node == *node) {
            return Ok(());
        }
        let gates = [format!("release-pool-{pool}")];
        if self.run.approval(&gates, chosen).is_none() {
            return Err(format!("lacks the approval of {}", gates[0]));
        }
        if matches!(&disruption.cause, Cause::Rollout(target) if *target != round.target) {
            return Err(format!("is not for the approved {}", round.target));
        }
        if is_in_time || self.run.use_override_for(pool, chosen) {
            return Ok(());
        }
        Err("follows a choice of the node outside the windows".to_owned())
    }

    /// Leaves out scripted faults, OLM's automatic updates, what was under way before the run, and
    /// the reboot that follows a drain: a chosen node can't be recalled.
    fn is_to_be_judged(&self, disruption: &Disruption, earlier: &[Disruption]) -> bool {
        let is_old = |one: &Disruption| Timestamp::from(one.at) < self.run.started;
        if is_old(disruption) || matches!(disruption.cause, Cause::Scenario | Cause::Automatic) {
            return false;
        }
        if !matches!(disruption.cause, Cause::Rollout(_) | Cause::MirrorRule(_)) {
            return true;
        }
        !earlier.iter().any(|one| {
            let is_its_drain = (&one.kind, &disruption.kind) == (&Kind::Drain, &Kind::Reboot)
                && one.node == disruption.node;
            (&one.hosted, &one.pool, &one.cause)
                == (&disruption.hosted, &disruption.pool, &disruption.cause)
                && (is_old(one) || is_its_drain)
        })
    }

    /// Whether the disruption continues a rollout, and so needs no window of its own.
    fn goes_on(&self, gate: &str, disruption: &Disruption, earlier: &[Disruption]) -> bool {
        let last = self.rollouts.get(gate);
        let is_switched = earlier.iter().any(|one| one.kind == Kind::NetworkSwitch);
        match (&disruption.kind, &disruption.cause) {
            // The network is down until every node has rebooted.
            (Kind::Reboot, Cause::Client) => is_switched,
            (Kind::Drain, Cause::Client) => {
                last.is_some_and(|last| Timestamp::from(disruption.at).since(*last) < LONG_PAUSE)
            }
            (Kind::MachineDeletion, Cause::Client) => false,
            _ => last.is_some(),
        }
    }
}

fn overrun(disruption: &Disruption) -> String {
    format!("{disruption} began after its window had closed")
}
