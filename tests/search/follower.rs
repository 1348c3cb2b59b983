//! A person who types only the windlass commands that `status` and `explain` offer. None may be
//! refused, and they may not lead in a circle.

use chrono::TimeDelta;
use windlass_engine::OpenRun;
use windlass_history::run::kind::RunKind;
use windlass_judge::{Moment, Word};
use windlass_runner::FailureClass;

use super::cast::COLLEAGUE;
use super::cluster::Wish;
use super::colleague::stop_ids;
use super::finding::FindingKind;
use super::machine::{context, remove};
use super::offers::Offer;
use super::person::is_notice;
use super::play::{Play, Reply};
use super::story::{Seat, Visit};

const MOST_TURNS: usize = 10;

/// Three people may have paused a run, and each `unpause` lifts one pause.
const MOST_REPEATS: usize = 3;

/// How long she lets a command take effect before she looks again.
const TURN: TimeDelta = TimeDelta::seconds(20);

/// What gets a run going, in the order in which she tries it.
const WAYS_ON: [&str; 7] =
    ["freeze", "recover", "adopt", "unpause", "approve", "explain", "resume"];

impl Play {
    pub(super) async fn follow(&mut self, visit: Visit, cluster: usize) {
        self.look_at(self.desk);
        let machine = match visit.seat {
            Seat::Desk => self.desk,
            Seat::OtherLaptop => 1 - self.desk,
        };
        let fleet = self.open_runs().find(|it| RunKind::of(it) == RunKind::Fleet);
        let run = if visit.asks_fleet { fleet } else { None };
        let run = run.or(self.open_run(cluster)).or(self.runs.last());
        let Some(mut run) = run.cloned() else {
            return;
        };
        let mut whim = visit.whim;
        let mut typed = Vec::new();
        for _ in 0..MOST_TURNS {
            // A command that is still waiting has the journal's lock.
            if self.processes_on(machine).any(|it| !it.has_worker()) {
                return;
            }
            self.repeat_what_may_be_lost(&run).await;
            let mut offers = self.read_offers(machine, &run).await;
            // She has just read that.
            offers.retain(|it| it.verb() != "explain" || !it.names(run.run));
            let Some(offer) = self.choose(machine, offers, whim.take()) else {
                return;
            };
            let turn = (offer.clone(), self.writes);
            if typed.iter().filter(|it| **it == turn).count() == MOST_REPEATS {
                return self.find_circle(&offer);
            }
            typed.push(turn);
            if !self.try_offer(machine, &run, &offer).await {
                return;
            }
            // A fleet sends her on to the run of a cluster, and an ended run to the next one.
            if let Some(named) = self.seen.values().find(|it| offer.names(it.state.run)) {
                run = named.state.clone();
            }
            self.pass(TURN).await;
        }
    }

    /// The manual asks that of her before she lets a run go on.
    async fn repeat_what_may_be_lost(&mut self, run: &OpenRun) {
        self.repeat_lost_decisions().await;
        self.look_at(self.desk);
        let now = self.open_runs().find(|it| it.run == run.run).cloned();
        if let Some(run) = now.filter(|it| it.paused.is_some() && !it.awaits_recovery()) {
            self.repeat_stop(&run).await;
        }
    }

    async fn read_offers(&mut self, machine: usize, run: &OpenRun) -> Vec<Offer> {
        let id = format!("{:#}", run.run);
        let context = context(self.cluster_of(run).unwrap_or_default());
        let mut screens = Vec::new();
        for verb in ["explain", "status"] {
            let mut words = vec![verb, id.as_str()];
            if machine != self.desk {
                words.extend(["--context", context.as_str()]);
            }
            let reply = self.command_on(machine, &words, TimeDelta::zero()).await;
            screens.extend([reply.stdout, reply.stderr]);
        }
        Offer::all_in(&screens.join("\n"))
    }

    /// With a `whim`, any offer; otherwise the way on.
    fn choose(&self, machine: usize, mut offers: Vec<Offer>, whim: Option<u8>) -> Option<Offer> {
        offers.retain(|offer| self.can_judge(machine, offer));
        if let Some(whim) = whim.filter(|_| !offers.is_empty()) {
            return Some(offers.swap_remove(usize::from(whim) % offers.len()));
        }
        offers.retain(|offer| !offer.has("--now"));
        let first = |verb: &&str| offers.iter().find(|offer| offer.verb() == *verb);
        WAYS_ON.iter().find_map(first).cloned()
    }

    /// Whether the ledgers can say what the command allows.
    fn can_judge(&self, machine: usize, offer: &Offer) -> bool {
        match offer.verb() {
            // A run that `recover` has ended stays open in its replica, but not in a ledger.
            "adopt" if self.setting.is_fleet() || self.open_run(0).is_none() => false,
            "adopt" => machine != self.desk || !offer.needs_new_journal,
            "reject" => !is_notice(offer.word(2)),
            // Later steps rely on the step, so she would have to do it by hand.
            "skip" => self.cluster_named(offer.word(2)).is_some(),
            "mark-done" => false,
            _ => !offer.has("--follow") && !offer.has("--watch"),
        }
    }

    fn cluster_named(&self, name: &str) -> Option<usize> {
        (0..self.clusters.len()).find(|it| context(*it) == name)
    }

    /// Returns whether she goes on.
    async fn try_offer(&mut self, machine: usize, run: &OpenRun, offer: &Offer) -> bool {
        let had_worker = self.has_worker(self.desk);
        let was_troubled = self.is_troubled();
        let reply = self.type_offer(machine, run, offer).await;
        let Some(class) = reply.class.filter(|_| !reply.is_accepted) else {
            return reply.is_accepted;
        };
        if was_troubled || self.is_troubled() || class == FailureClass::Unavailable {
            return false;
        }
        // A worker may have moved the run since she looked. And a command may do its work, and then
        // find that a person is needed.
        let may_have_moved = had_worker || class == FailureClass::NeedsPerson;
        let is_lifted = |cluster: usize| {
            offer.verb() == "freeze"
                && !stop_ids(&self.clusters[cluster].sim).contains(offer.word(2))
        };
        if had_worker && self.cluster_of(run).is_some_and(is_lifted) {
            // A colleague has lifted it, which a worker reads within 15 seconds.
            self.pass(TURN).await;
        }
        if may_have_moved && !self.read_offers(machine, run).await.contains(offer) {
            return true;
        }
        let text = format!("`{}`: {}", offer.words.join(" "), reply.error);
        self.find(FindingKind::Refused(offer.verb().to_owned()), text);
        false
    }

    /// Advice relies on the cluster's answer, and on the clocks for whether a runner lives.
    fn is_troubled(&self) -> bool {
        let mut clusters = self.clusters.iter();
        clusters.any(|it| it.exposure.is_api_away(self.now()))
            || self.machines.iter().any(|it| !it.state().skew.is_zero())
    }

    /// A step fails again for as long as its cause lasts.
    fn find_circle(&mut self, offer: &Offer) {
        let is_calm = self.trouble_until + TURN * 20 < self.now()
            && self.clusters.iter().all(|it| !it.is_meddled_with);
        if is_calm && !self.is_troubled() {
            let text = format!("`{}` is offered again and again", offer.words.join(" "));
            self.find(FindingKind::Circle(offer.verb().to_owned()), text);
        }
    }

    async fn type_offer(&mut self, machine: usize, run: &OpenRun, offer: &Offer) -> Reply {
        let mut words: Vec<&str> = offer.words.iter().map(String::as_str).collect();
        if offer.needs_new_journal {
            self.set_journal_aside(machine).await;
        }
        if offer.verb() == "adopt" {
            return self.adopt_on(machine, &words).await;
        }
        // At a terminal, she would answer its question.
        words.extend((offer.verb() == "recover").then_some("--yes"));
        let retried = self.cluster_named(offer.word(2));
        let retried = retried.filter(|_| offer.verb() == "retry");
        let before = retried.map(|cluster| (cluster, self.clusters[cluster].request()));
        let typed = self.moment(run);
        let members = self.members_of(run);
        let reply = self.command_on(machine, &words, TimeDelta::zero()).await;
        if reply.is_accepted {
            self.note_offer(machine, offer, typed, &reply);
            if offer.verb() == "pause" {
                for (_, cluster, _) in &members {
                    self.note_pause(*cluster);
                }
            }
            self.note_fleets_unpause(members, &reply);
        } else if let Some((cluster, before)) = before {
            self.clusters[cluster].take_back(before);
        }
        reply
    }

    /// A machine of a story has one journal, so a new one takes the place of the old.
    pub(super) async fn set_journal_aside(&mut self, machine: usize) {
        let name = &self.machines[machine].name;
        self.write(&format!("{name}$ kill -9 %windlass; rm -r journal"));
        self.processes_on(machine).for_each(|it| it.kill());
        self.pass(TimeDelta::milliseconds(1)).await;
        remove(&self.machines[machine].journal());
    }

    /// `typed` has the run's cluster; a fleet has none.
    fn note_offer(
        &mut self,
        machine: usize,
        offer: &Offer,
        typed: Option<(usize, Moment)>,
        reply: &Reply,
    ) {
        let subject = offer.word(2);
        let is_remote = machine != self.desk;
        match (offer.verb(), typed) {
            ("approve", typed) => self.note_approval(typed, subject),
            ("unpause", typed) => self.note_unpause(typed, reply),
            ("resume", Some((cluster, typed))) if offer.has("--now") => {
                self.note_override(cluster, typed);
            }
            ("freeze", Some((cluster, typed))) => {
                let cluster = &mut self.clusters[cluster];
                cluster.freezes.retain(|it| it.id != subject);
                let lift = Word::Lift(subject.to_owned());
                cluster.ledger.say(typed, COLLEAGUE, lift);
            }
            ("pause" | "cancel", _) if is_remote && reply.is_only_local() => {}
            ("pause", Some((cluster, _))) if is_remote => self.note_stop(cluster, Word::Pause),
            ("cancel", Some((cluster, _))) if is_remote => self.note_stop(cluster, Word::Cancel),
            ("pause", Some((cluster, _))) => self.note_pause(cluster),
            ("cancel", Some((cluster, _))) => self.note(cluster, Word::Cancel, Wish::Stop),
            ("cancel", None) => {
                for cluster in 0..self.clusters.len() {
                    self.note(cluster, Word::Cancel, Wish::Stop);
                }
            }
            ("reject", Some((cluster, _))) => {
                self.note(cluster, Word::Reject(subject.to_owned()), Wish::Stop);
            }
            ("skip", _) => {
                if let Some(cluster) = self.cluster_named(subject) {
                    self.note(cluster, Word::Skip, Wish::Stop);
                }
            }
            _ => {}
        }
    }
}
