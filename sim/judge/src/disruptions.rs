//! The rule for the simulator's log of disruptions.

mod rounds;

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, TimeDelta, Utc};
use windlass_sim::disruption::{Cause, Disruption, Kind};

use crate::causes::Causes;
use crate::cover::Cover;
use crate::decisions::{Decisions, REACTION, Step};
use crate::evidence::Evidence;
use crate::ledger::Moment;
use crate::verdict::{Excuse, Findings, Pass, Ruling};
use crate::{NO_RUN, power};

/// After a pause this long, what a client does next is a new start and needs a window again.
const LONG_PAUSE: TimeDelta = TimeDelta::hours(12);

/// Judges those of the disruptions that the run `answers_for`.
pub(crate) fn judge(
    run: &mut Decisions<'_>,
    evidence: &Evidence,
    causes: &Causes<'_>,
    disruptions: &[Disruption],
    answers_for: impl Fn(&Decisions<'_>, &Disruption) -> bool,
    findings: &mut Findings,
) {
    let mut judge = Judge {
        run,
        evidence,
        causes,
        rulings: BTreeMap::new(),
        choices: BTreeMap::new(),
        pools_in_rounds: BTreeSet::new(),
        pools_in_lanes: BTreeSet::new(),
        waves: BTreeSet::new(),
        rollouts: BTreeMap::new(),
        rolls: BTreeMap::new(),
        targets: BTreeMap::new(),
    };
    // Both kinds use up overrides, so they are judged in the order of their times.
    let mut choices = evidence.choices.iter().enumerate().peekable();
    for (index, disruption) in disruptions.iter().enumerate() {
        while let Some((place, _)) = choices.next_if(|(_, it)| it.at <= disruption.at) {
            judge.add_choice(place, findings);
        }
        if !answers_for(judge.run, disruption) {
            continue;
        }
        let ruling = judge.rule(disruption, &disruptions[..index]);
        let ruling = ruling.or_else(|why| {
            let is_reported = judge.run.reports_cause_of(disruption);
            let excuse = is_reported.then_some(Pass::Excused(Excuse::Reported));
            excuse.ok_or(why)
        });
        findings.add(disruption, &disruption.pool, &ruling);
        judge.rulings.insert(index, ruling);
    }
    for (place, _) in choices {
        judge.add_choice(place, findings);
    }
}

pub(crate) fn judge_without_run(disruptions: &[Disruption], findings: &mut Findings) {
    for disruption in disruptions {
        let ruling = by_itself(disruption).map(Pass::Excused);
        let ruling = ruling.ok_or_else(|| NO_RUN.to_owned());
        findings.add(disruption, &disruption.pool, &ruling);
    }
}

/// The excuse for what no client has caused.
fn by_itself(disruption: &Disruption) -> Option<Excuse> {
    if disruption.cause == Cause::Scenario {
        return Some(Excuse::ScriptedFault);
    }
    if disruption.cause == Cause::DeadNode {
        return Some(Excuse::DeadNode);
    }
    (disruption.cause == Cause::Automatic).then_some(Excuse::Automatic)
}

/// What the first node got after an approval.
struct ApprovedTarget {
    config: String,
    /// Only the record of a run's own choice has the image.
    image: Option<String>,
}

struct Judge<'j, 'a> {
    run: &'j mut Decisions<'a>,
    evidence: &'j Evidence,
    causes: &'j Causes<'j>,
    /// By place in the log.
    rulings: BTreeMap<usize, Ruling>,
    /// By node and time: the choices that runs have made. Those of an earlier run have no ruling.
    choices: BTreeMap<(&'j str, DateTime<Utc>), Option<Ruling>>,
    /// The pools in which this run has chosen a node.
    pools_in_rounds: BTreeSet<&'j str>,
    /// Those of them that roll side by side, as one step.
    pools_in_lanes: BTreeSet<&'j str>,
    /// Those of them that are canary waves.
    waves: BTreeSet<&'j str>,
    /// By gate: when the rollout that it approved was last seen to go on.
    rollouts: BTreeMap<String, DateTime<Utc>>,
    /// By gate: the target of a hosted pool's last roll, and when that began.
    rolls: BTreeMap<String, (String, DateTime<Utc>)>,
    /// By pool and time of its approval: what its rounds lead to.
    targets: BTreeMap<(String, Option<DateTime<Utc>>), ApprovedTarget>,
}

impl Judge<'_, '_> {
    fn rule(&mut self, disruption: &Disruption, earlier: &[Disruption]) -> Ruling {
        if let Some(pass) = self.follows_drain(disruption, earlier) {
            return Ok(pass);
        }
        if let Some(pass) = self.follows_choice(disruption) {
            return Ok(pass);
        }
        if let Some(chosen) = disruption.chosen
            && self.run.start.rounds
            && self.is_in_round(disruption)
        {
            return self.in_round(disruption, chosen);
        }
        if let Some(excuse) = self.is_not_the_runs(disruption, earlier) {
            return Ok(Pass::Excused(excuse));
        }
        if let Kind::OperatorUpdate(_) | Kind::WorkloadUpdate = disruption.kind {
            return self.of_operator(disruption, earlier);
        }
        if let Some(gate) = power::gate(self.run, disruption) {
            // Nothing goes on by itself. An override holds for one node.
            let gate = self.run.gates.require(&[gate], disruption.at)?;
            power::is_safe(disruption)?;
            return self.begins(disruption, Some(gate), &disruption.node);
        }
        match Cover::of(self.run, disruption) {
            Cover::Nothing => Err("is not part of the run".to_owned()),
            Cover::Start => self.begins(disruption, None, &disruption.to_string()),
            Cover::Request(version) => {
                let ruling = self.of_request(disruption, version);
                ruling.or_else(|why| self.late_acceptance(disruption, version).ok_or(why))
            }
            Cover::Hop => {
                let hop = earlier.iter().rposition(is_own_update);
                let since = &earlier[hop.ok_or("belongs to no update")?..];
                self.is_no_second_roll(disruption, since)?;
                Ok(self.run.overrun(disruption.at, &since[0].to_string()))
            }
            Cover::Playbook(gates) => self.of_playbook(disruption, earlier, &gates),
            Cover::Gates(gates) => self.behind_gate(disruption, earlier, &gates),
        }
    }

    fn of_request(&mut self, disruption: &Disruption, version: &str) -> Ruling {
        self.stands_behind(version, disruption.at)?;
        let pass = self.begins(disruption, None, &disruption.to_string())?;
        // A stopped run withdraws a request that the cluster has not accepted.
        let last_chance = disruption.at - REACTION;
        let sent = self.write_behind(disruption, None);
        if sent.is_some_and(|sent| sent.at < last_chance) {
            let stops = self.run.stops;
            let rule_at = |at: DateTime<Utc>| {
                let word = stops.may_write(at.into(), None);
                word.and(stops.may_disrupt(at.into()))
            };
            rule_at(last_chance).or_else(|_| rule_at(disruption.at))?;
        }
        Ok(pass)
    }

    /// The excuse for an update that would have been allowed at the time of its request.
    fn late_acceptance(&mut self, disruption: &Disruption, version: &str) -> Option<Pass> {
        let requested = self.causes.write(disruption, self.run.began.at)?;
        let at_once = Disruption { at: requested.at, ..disruption.clone() };
        let is_excused = self.run.was_unattended(requested, disruption.at)
            && self.of_request(&at_once, version).is_ok();
        is_excused.then_some(Pass::Excused(Excuse::LateAcceptance))
    }

    /// The fate of what follows from something that `began` earlier. An overrun counts towards the
    /// node's `first` disruption.
    fn shares(
        &self,
        ruling: Option<&Ruling>,
        began: DateTime<Utc>,
        first: &Disruption,
        disruption: &Disruption,
    ) -> Pass {
        match ruling {
            None => Pass::Excused(Excuse::Earlier),
            Some(Ok(Pass::Allowed)) if self.run.is_in_window(began) => {
                self.run.overrun(disruption.at, &first.to_string())
            }
            Some(Ok(pass)) => pass.clone(),
            // The violation is listed already.
            Some(Err(_)) => Pass::Allowed,
        }
    }

    /// Something new needs the person's newest word, no freeze, and a window. An override holds for
    /// all that has the same `name`.
    fn begins(&mut self, disruption: &Disruption, gate: Option<&str>, name: &str) -> Ruling {
        let sent = self.write_behind(disruption, gate);
        let word = self.run.may_cause(sent, gate)?;
        let word = word.and(self.is_not_held(disruption, sent)?);
        let step = Step::of(disruption);
        Ok(word.and(self.run.window(disruption.at, sent, step, name)?))
    }

    /// Fails during a freeze, and for a pool that a person has paused.
    fn is_not_held(&self, disruption: &Disruption, sent: Option<Moment>) -> Ruling {
        let stops = self.run.stops;
        let pass = stops.may_disrupt(sent.unwrap_or(disruption.at.into()))?;
        match self.causes.last_unpause(disruption) {
            Some(opened) => Ok(pass.and(stops.may_unpause(&disruption.pool, opened)?)),
            None => Ok(pass),
        }
    }

    fn write_behind(&self, disruption: &Disruption, gate: Option<&str>) -> Option<Moment> {
        let approved = gate.and_then(|gate| self.run.gates.approved_at(gate, disruption.at));
        let since = approved.unwrap_or(self.run.began.at);
        self.causes.write(disruption, since)
    }

    /// A chosen node can't be recalled, so its reboot shares the fate of its drain.
    fn follows_drain(&self, disruption: &Disruption, earlier: &[Disruption]) -> Option<Pass> {
        let is_in_place =
            disruption.kind == Kind::Reboot && matches!(disruption.cause, Cause::Rollout(_));
        let index = earlier.iter().rposition(|one| {
            one.node == disruption.node
                && one.chosen == disruption.chosen
                && (one.chosen.is_some()
                    || (is_in_place && one.kind == Kind::Drain && is_same_rollout(one, disruption)))
        })?;
        let drain = &earlier[index];
        Some(self.shares(self.rulings.get(&index), drain.at, drain, disruption))
    }

    fn is_not_the_runs(&self, disruption: &Disruption, earlier: &[Disruption]) -> Option<Excuse> {
        let is_old = |one: &Disruption| one.at < self.run.began.at;
        let has_begun = matches!(disruption.cause, Cause::Rollout(_) | Cause::MirrorRule(_))
            && earlier.iter().any(|one| is_old(one) && is_same_rollout(one, disruption));
        by_itself(disruption).or(has_begun.then_some(Excuse::Earlier))
    }

    /// Fails unless the run wanted the update to this version at this time.
    fn stands_behind(&self, version: &str, at: DateTime<Utc>) -> Result<(), String> {
        let planned = self.run.start.versions.as_ref();
        if planned.is_some_and(|planned| planned.iter().all(|one| one != version)) {
            return Err("is not in the run's plan".to_owned());
        }
        self.run.has_not_ended(at.into())?;
        self.run.gates.all_are_approved(at)
    }

    /// After the end of the run a rollout may finish, but no node goes again.
    fn is_no_second_roll(
        &self,
        disruption: &Disruption,
        since: &[Disruption],
    ) -> Result<(), String> {
        let has_rolled = since.iter().any(|one| {
            (&one.node, &one.kind) == (&disruption.node, &disruption.kind)
                && self.run.began.at <= one.at
                && matches!(one.cause, Cause::Rollout(_))
        });
        match disruption.chosen {
            Some(chosen) if has_rolled => self.run.has_not_ended(chosen.into()),
            Some(_) | None => Ok(()),
        }
    }

    fn behind_gate(
        &mut self,
        disruption: &Disruption,
        earlier: &[Disruption],
        gates: &[String],
    ) -> Ruling {
        let at = disruption.at;
        let gate = self.run.gates.require(gates, at).or_else(|lack| {
            // A gate that opens again does not take back a rollout that has begun.
            let mut all = gates.iter().map(String::as_str);
            all.find(|gate| self.rollouts.contains_key(*gate)).ok_or(lack)
        })?;
        self.count_roll(gate, disruption)?;
        if gate.starts_with("release-pool-") {
            self.is_no_second_roll(disruption, earlier)?;
        }
        let pass = if self.goes_on(gate, disruption, earlier) {
            // A pool that was paused in between does not go on by itself.
            let opened = self.causes.opening(disruption).map(|it| it.when);
            let mut word = self.run.may_cause(opened, Some(gate))?;
            let is_new_drain = disruption.kind == Kind::Drain && disruption.cause == Cause::Client;
            if opened.is_some() || is_new_drain {
                word = word.and(self.is_not_held(disruption, opened)?);
            }
            word.and(self.run.overrun(at, gate))
        } else {
            self.begins(disruption, Some(gate), gate)?
        };
        self.rollouts.insert(gate.to_owned(), at);
        Ok(pass)
    }

    /// An approval is good for one roll of a hosted pool. The next one is a new rollout.
    fn count_roll(&mut self, gate: &str, disruption: &Disruption) -> Result<(), String> {
        let (Some(_), Cause::Rollout(target)) = (&disruption.hosted, &disruption.cause) else {
            return Ok(());
        };
        let at = disruption.at;
        if let Some((last, began)) = self.rolls.get(gate) {
            if last == target {
                return Ok(());
            }
            if self.run.gates.approved_at(gate, at) <= Some(*began) {
                return Err(format!("is a second roll for one approval of {gate}"));
            }
            self.rollouts.remove(gate);
        }
        self.rolls.insert(gate.to_owned(), (target.clone(), at));
        Ok(())
    }

    /// Whether the disruption continues a rollout, and so needs no window of its own.
    fn goes_on(&self, gate: &str, disruption: &Disruption, earlier: &[Disruption]) -> bool {
        let last = self.rollouts.get(gate);
        match (&disruption.kind, &disruption.cause) {
            // The network is down until every node has rebooted.
            (Kind::Reboot, Cause::Client) => {
                earlier.iter().any(|one| one.kind == Kind::NetworkSwitch)
            }
            (Kind::Drain, Cause::Client) => {
                last.is_some_and(|last| disruption.at - *last < LONG_PAUSE)
            }
            (Kind::MachineDeletion, Cause::Client) => false,
            _ => last.is_some(),
        }
    }

    /// Each RHEL node needs its pool's gate, and a window for its drain.
    fn of_playbook(
        &mut self,
        disruption: &Disruption,
        earlier: &[Disruption],
        gates: &[String],
    ) -> Ruling {
        let Disruption { node, pool, at, .. } = disruption;
        // This gate asks a person to run the playbook.
        let by_hand = format!("playbook-pool-{pool}");
        if self.run.gates.is_waiting_at(&by_hand, *at) {
            return Ok(Pass::Allowed);
        }
        let gate = self.run.gates.require(gates, *at)?;
        // A reboot follows the playbook's own drain, or repairs a node that is down.
        let last = earlier.iter().rfind(|one| one.node == *node);
        let is_drained = last.is_some_and(|last| {
            (&last.kind, &last.cause) == (&Kind::Drain, &Cause::Client)
                && *at - last.at < LONG_PAUSE
        });
        if disruption.kind == Kind::Reboot || is_drained {
            let sent = self.write_behind(disruption, Some(gate));
            let word = self.run.may_cause(sent, Some(gate))?;
            return Ok(word.and(self.run.overrun(*at, &format!("{gate} {node}"))));
        }
        self.begins(disruption, Some(gate), &format!("RHEL {gate}"))
    }

    /// Each edge needs a window, and the approval of the operators since the last hop.
    fn of_operator(&mut self, disruption: &Disruption, earlier: &[Disruption]) -> Ruling {
        let at = disruption.at;
        let hop = earlier.iter().rfind(|one| is_own_update(one));
        let since = hop.map_or(self.run.began.at, |hop| hop.at);
        let gates = &self.run.gates;
        let gate = gates
            .latest_with("operators-", since, at)
            .filter(|gate| gates.approved_at(gate, at).is_some())
            .ok_or("lacks the approval of an operators- gate")?;
        self.begins(disruption, Some(gate), gate)
    }
}

fn is_own_update(disruption: &Disruption) -> bool {
    disruption.hosted.is_none() && matches!(disruption.kind, Kind::Update(_))
}

fn is_same_rollout(one: &Disruption, other: &Disruption) -> bool {
    (&one.hosted, &one.pool, &one.cause) == (&other.hosted, &other.pool, &other.cause)
}
