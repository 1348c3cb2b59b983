//! The rule for a pool that rolls in rounds: each choice of a node is a new start.
//!
//! A run chooses a node by a write to it. The controller chooses while the pool is open, as in the
//! rounds of earlier releases, and after the last unpause.

use chrono::{DateTime, Utc};
use windlass_sim::disruption::{Cause, Disruption, Kind};
use windlass_sim::ledger::{ClientChoice, PoolClass};

use super::{ApprovedTarget, Judge};
use crate::choices;
use crate::cover::Cover;
use crate::decisions::{REACTION, Step};
use crate::evidence::Write;
use crate::ledger::Moment;
use crate::verdict::{Findings, Pass, Ruling};

/// The name under which the pools of both lanes share one override.
const LANES: &str = "the pools side by side";

impl Judge<'_, '_> {
    /// Judges a client's choice of a node, if it is this run's.
    pub(super) fn add_choice(&mut self, place: usize, findings: &mut Findings) {
        let choice = &self.evidence.choices[place];
        let key = (choice.node.as_str(), choice.at);
        if choice.at < self.run.began.at {
            self.choices.insert(key, None);
            return;
        }
        let write = self.causes.of_choice(choice);
        let sent = write.map_or(choice.at.into(), |write| write.when);
        if !self.run.contains(choice.at.into()) || write.is_some_and(Write::is_foreign) {
            return;
        }
        if choice.class == PoolClass::Wave {
            self.waves.insert(&choice.pool);
        } else if self.run.start.side_by_side && choice.has_two_lanes {
            self.pools_in_lanes.insert(&choice.pool);
        }
        let ruling = match choices::keeps_limits(self.evidence, place) {
            Ok(()) => self.of_choice(choice, sent),
            Err(why) => Err(why.to_owned()),
        };
        findings.add(&choices::describe(choice), &choice.pool, &ruling);
        self.choices.insert(key, Some(ruling));
        self.pools_in_rounds.insert(&choice.pool);
    }

    /// Each choice needs the approval of its target, the person's newest word, and a window.
    fn of_choice(&mut self, choice: &ClientChoice, sent: Moment) -> Ruling {
        let ClientChoice { pool, target, .. } = choice;
        choices::keeps_lanes(self.evidence, self.run.start, choice, |other| {
            let ruling = self.choices.get(&(other.node.as_str(), other.at));
            ruling.is_some_and(Option::is_some)
        })?;
        let gates = Cover::gates_of_pool(self.run, pool);
        let gate = self.run.gates.require(&gates, sent.at)?;
        self.is_approved_target(gate, pool, &target.config, Some(&target.image), sent.at)?;
        let word = self.run.may_begin(sent, Some(gate))?;
        let word = word.and(self.run.stops.may_disrupt(sent)?);
        let word = word.and(self.run.stops.may_unpause(pool, sent)?);
        Ok(word.and(self.window_of_pool(pool, gate, sent.at, Some(sent))?))
    }

    /// An override holds for one pool, or for all the pools that roll side by side.
    fn window_of_pool(
        &mut self,
        pool: &str,
        gate: &str,
        at: DateTime<Utc>,
        sent: Option<Moment>,
    ) -> Ruling {
        if self.pools_in_lanes.contains(pool) {
            let waves = &self.waves;
            self.run.window(at, sent, Step::Lanes { waves }, LANES)
        } else {
            self.run.window(at, sent, Step::Pool(pool), gate)
        }
    }

    /// An approval covers one configuration and image. A switch of the network may render another.
    fn is_approved_target(
        &mut self,
        gate: &str,
        pool: &str,
        target: &str,
        image: Option<&str>,
        at: DateTime<Utc>,
    ) -> Result<(), String> {
        if self.run.gates.has_left_unanswered(gate, target, at) {
            return Err(format!("is for {target}, which nobody approved"));
        }
        let mut all = self.evidence.disruptions.iter();
        let switch = all.rfind(|one| one.kind == Kind::NetworkSwitch && one.at <= at);
        let since = self.run.gates.approved_at(gate, at).max(switch.map(|one| one.at));
        let first = self.targets.entry((pool.to_owned(), since));
        let first =
            first.or_insert_with(|| ApprovedTarget { config: target.to_owned(), image: None });
        if first.config != target {
            return Err(format!("is not for the approved {}", first.config));
        }
        if image.is_some_and(|it| first.image.get_or_insert_with(|| it.to_owned()) != it) {
            return Err("is not for the approved image".to_owned());
        }
        Ok(())
    }

    /// A choice can't be recalled, so what the node does then shares its fate.
    pub(super) fn follows_choice(&self, disruption: &Disruption) -> Option<Pass> {
        let chosen = disruption.chosen?;
        let ruling = self.choices.get(&(disruption.node.as_str(), chosen))?;
        Some(self.shares(ruling.as_ref(), chosen, disruption, disruption))
    }

    /// The run answers for a scripted change too, until it has left the pool open for good.
    pub(super) fn is_in_round(&self, disruption: &Disruption) -> bool {
        let gate = format!("release-pool-{}", disruption.pool);
        let is_asked = self.run.gates.asked_at(&gate, disruption.at).is_some();
        is_asked
            && match self.causes.opening(disruption) {
                Some(opening) => opening.closed.is_some() || disruption.cause != Cause::Scenario,
                None => self.pools_in_rounds.contains(disruption.pool.as_str()),
            }
    }

    /// In rounds nothing goes on by itself: each choice of the controller needs approval and window.
    pub(super) fn in_round(&mut self, disruption: &Disruption, chosen: DateTime<Utc>) -> Ruling {
        let pool = &disruption.pool;
        let gate = format!("release-pool-{pool}");
        self.run.gates.require(std::slice::from_ref(&gate), chosen)?;
        if let Cause::Rollout(target) = &disruption.cause {
            self.is_approved_target(&gate, pool, target, None, chosen)?;
        }
        let opening = self.causes.last_unpause(disruption);
        // The pool takes seconds to choose, and a stop can't be faster.
        let is_prompt = opening.is_some_and(|opened| chosen - opened.at <= REACTION);
        let began = if is_prompt { opening } else { Some(chosen.into()) };
        let word = self.run.may_cause(began, Some(&gate))?;
        let word = word.and(self.is_not_held(disruption, began)?);
        let window = self.window_of_pool(pool, &gate, chosen, began);
        let window = window.or(Err("follows a choice of the node outside the windows"))?;
        let mut pass = word.and(window);
        if self.run.is_in_window(chosen) {
            pass = pass.and(self.run.overrun(disruption.at, &disruption.to_string()));
        }
        Ok(pass)
    }
}
