//! The first person's verbs. Each word that a command accepts goes into the cluster's ledger: a yes
//! as of when it was typed, a no as of when the command returned.

use std::ops::Range;

use chrono::{NaiveDate, TimeDelta};
use windlass_engine::{OpenCommand, OpenRun, RunEnd, RunId};
use windlass_history::run::kind::RunKind;
use windlass_judge::{Moment, Word};
use windlass_runner::JournalView;
use windlass_sim::store::resources::{LEASES, SECRETS};

use super::cast::{COLLEAGUE, PERSON};
use super::cluster::{PlayedCluster, Wish};
use super::machine::context;
use super::play::{Play, Reply};
use super::routine::waits_for_window;
use super::setting::{Launch, NAME, blackout};
use super::story::Verb;

const WHY: [&str; 2] = ["--reason", "CHG-2"];

/// A rejection of these gates ends nothing.
const NOTICES: [&str; 5] = ["overrun-", "deadline-", "despite-", "reboot-again", "unpause-"];

pub(super) fn is_notice(gate: &str) -> bool {
    NOTICES.iter().any(|it| gate.starts_with(it))
}

/// The judge takes a write in the very instant of a new calendar to have followed it.
const AFTER_LAST_COMMAND: TimeDelta = TimeDelta::milliseconds(1);

impl Play {
    /// Does nothing if there is no run or gate to name.
    pub(super) async fn say(&mut self, verb: Verb, cluster: usize) {
        self.look_at(self.desk);
        let run = self.open_run(cluster).cloned();
        let fleet = self.open_runs().rfind(|run| RunKind::of(run) == RunKind::Fleet).cloned();
        match (verb, run, fleet) {
            (Verb::Approve, Some(run), _) => match run.open_gates().next() {
                Some(gate) => self.approve(&run, gate).await,
                None => self.approve_ahead(&run, cluster).await,
            },
            (Verb::Withdraw, Some(run), _) => self.withdraw(&run, cluster).await,
            (Verb::Reject, Some(run), _) => {
                if let Some(gate) = run.open_gates().find(|gate| !is_notice(gate))
                    && self.steer("reject", &run, &[gate]).await
                {
                    self.note(cluster, Word::Reject(gate.to_owned()), Wish::Stop);
                }
            }
            (Verb::Pause, Some(run), _) => self.pause(&run, cluster).await,
            (Verb::Unpause, Some(run), _) => {
                // A stop that was only local went with its journal.
                if self.has_lost_history {
                    self.repeat_stop(&run).await;
                }
                self.unpause(&run).await;
            }
            (Verb::Cancel, Some(run), _) => self.cancel(&run, cluster..cluster + 1).await,
            (Verb::Now, Some(run), _) if waits_for_window(&run) => {
                self.start_now(&run, cluster).await;
            }
            (Verb::RetryStep, Some(run), _) => {
                let mut open = run.open.iter();
                if let Some((step, _)) = open.find(|(_, it)| matches!(it, OpenCommand::Activity(_)))
                {
                    self.steer("retry", &run, &[&step.0.to_string()]).await;
                }
            }
            (Verb::PauseFleet, _, Some(fleet)) => {
                let open: Vec<usize> =
                    (0..self.clusters.len()).filter(|it| self.open_run(*it).is_some()).collect();
                if self.steer("pause", &fleet, &[]).await {
                    for cluster in open {
                        self.note_pause(cluster);
                    }
                }
            }
            (Verb::CancelFleet, _, Some(fleet)) => {
                self.cancel(&fleet, 0..self.clusters.len()).await;
            }
            (Verb::SkipCluster, _, Some(fleet)) => self.skip(&fleet, cluster).await,
            (Verb::RetryCluster, None, Some(fleet)) => {
                let before = self.clusters[cluster].request();
                if !self.steer("retry", &fleet, &[&context(cluster)]).await {
                    self.clusters[cluster].take_back(before);
                }
            }
            (Verb::Resume, ..) => drop(self.command(&["resume"]).await),
            (Verb::ResumeElsewhere, ..) => {
                self.command_on(1 - self.desk, &["resume"], TimeDelta::zero()).await;
            }
            (Verb::Blackout, ..) => self.add_blackout().await,
            (Verb::Reschedule, Some(run), _) => self.reschedule(&run, cluster).await,
            (Verb::StartAgain, None, None) => self.start_work().await,
            (Verb::StartElsewhere, None, None) => self.start_elsewhere().await,
            (Verb::Timer, ..) if !self.is_timer_off => drop(self.apply(self.desk, &[]).await),
            (Verb::TimerElsewhere, ..) if self.can_be_seen_elsewhere() => {
                self.apply(1 - self.desk, &[]).await;
            }
            (Verb::Adopt, Some(_), _) => drop(self.adopt().await),
            (Verb::Prune, ..) => self.prune().await,
            _ => {}
        }
    }

    /// Limits in docs/dev/internals.md: another machine knows only what the leases have, and
    /// sees an open fleet only by those runs of its clusters that a replica in a cluster has.
    fn can_be_seen_elsewhere(&self) -> bool {
        let has_fleet = self.open_runs().any(|run| RunKind::of(run) == RunKind::Fleet);
        let has_replica = |cluster: usize| {
            let store = self.clusters[cluster].sim.store();
            self.open_run(cluster).is_some_and(waits_for_window)
                && !store.list_in(&SECRETS, "windlass").is_empty()
        };
        let is_replicated = !self.has_lost_replica && (0..self.clusters.len()).any(has_replica);
        !self.has_unwitnessed_word && !self.must_repeat_words && (!has_fleet || is_replicated)
    }

    async fn pause(&mut self, run: &OpenRun, cluster: usize) {
        if self.steer("pause", run, &[]).await {
            self.note_pause(cluster);
        }
    }

    async fn cancel(&mut self, run: &OpenRun, clusters: Range<usize>) {
        if self.steer("cancel", run, &[]).await {
            for cluster in clusters {
                self.note(cluster, Word::Cancel, Wish::Stop);
            }
        }
    }

    async fn skip(&mut self, fleet: &OpenRun, cluster: usize) {
        if self.steer("skip", fleet, &[&context(cluster)]).await {
            self.note(cluster, Word::Skip, Wish::Stop);
        }
    }

    pub(super) fn note(&mut self, cluster: usize, word: Word, wish: Wish) {
        self.clusters[cluster].say(word);
        self.clusters[cluster].wish = wish;
        self.clusters[cluster].is_requested = false;
        self.note_missing_witness(cluster);
    }

    /// A limit in docs/dev/internals.md: a fleet's cluster has no lease before its turn. Of
    /// all other decisions that a lease lacks, the command has to warn.
    fn note_missing_witness(&mut self, cluster: usize) {
        let store = self.clusters[cluster].sim.store();
        let lease = store.get(&LEASES, Some("windlass"), "windlass");
        self.has_unwitnessed_word |= lease.is_none() && self.clusters.len() > 1;
    }

    pub(super) fn note_pause(&mut self, cluster: usize) {
        let is_stopped = self.clusters[cluster].wish == Wish::Stop;
        self.note(cluster, Word::Pause, if is_stopped { Wish::Stop } else { Wish::Pause });
    }

    pub(super) fn moment(&self, run: &OpenRun) -> Option<(usize, Moment)> {
        let cluster = self.cluster_of(run)?;
        Some((cluster, Moment::from(&*self.clusters[cluster].sim)))
    }

    /// Returns whether the command was accepted.
    async fn steer(&mut self, verb: &str, run: &OpenRun, more: &[&str]) -> bool {
        let id = format!("{:#}", run.run);
        self.command(&[&[verb, &id], more, &WHY].concat()).await.is_accepted
    }

    pub(super) async fn approve(&mut self, run: &OpenRun, gate: &str) {
        let typed = self.moment(run);
        if self.steer("approve", run, &[gate]).await {
            self.note_approval(typed, gate);
        }
    }

    pub(super) fn note_approval(&mut self, typed: Option<(usize, Moment)>, gate: &str) {
        self.approvals += 1;
        if let Some((cluster, typed)) = typed {
            let cluster = &mut self.clusters[cluster];
            cluster.ledger.say(typed, PERSON, Word::Approve(gate.to_owned()));
            cluster.is_overridden |= gate.starts_with("window-");
        }
    }

    fn planned_gates(&self, run: &OpenRun) -> Vec<String> {
        let journal = JournalView::open(&self.machines[self.desk].journal()).unwrap();
        let plan = journal.plan_of(run.run);
        plan.map_or_default(|plan| plan.gates())
    }

    async fn withdraw(&mut self, run: &OpenRun, cluster: usize) {
        let mut gates = self.planned_gates(run);
        if let Some(gate) = gates.pop()
            && self.steer("approve", run, &[&gate, "--withdraw"]).await
        {
            let cluster = &mut self.clusters[cluster];
            if std::mem::take(&mut cluster.approves_plan) {
                for other in gates {
                    cluster.say(Word::Approve(other));
                }
            }
            cluster.approved_ahead.retain(|it| *it != gate);
            cluster.say(Word::Withdraw(gate));
        }
    }

    async fn approve_ahead(&mut self, run: &OpenRun, cluster: usize) {
        let Some(gate) = self.planned_gates(run).pop() else {
            return;
        };
        let typed = Moment::from(&*self.clusters[cluster].sim);
        if self.steer("approve", run, &[&gate, "--ahead"]).await {
            let cluster = &mut self.clusters[cluster];
            cluster.approved_ahead.push(gate.clone());
            cluster.ledger.say(typed, PERSON, Word::Approve(gate));
        }
    }

    /// Only if the person has learned that one may be lost. The cluster's list keeps her stops,
    /// unless she was told that they are only local.
    pub(super) async fn repeat_lost_decisions(&mut self) {
        if !std::mem::take(&mut self.must_repeat_words) {
            return;
        }
        self.repeat_blackouts().await;
        if !self.has_unwitnessed_word {
            return;
        }
        for cluster in 0..self.clusters.len() {
            match self.clusters[cluster].wish {
                Wish::Go => {}
                // The fleet of the backup has yet to start the run that was paused.
                Wish::Pause if self.open_run(cluster).is_none() => {
                    self.clusters[cluster].say(Word::Unpause);
                    self.clusters[cluster].wish = Wish::Go;
                }
                Wish::Pause => self.say(Verb::Pause, cluster).await,
                Wish::Stop if self.open_runs().next().is_none() => self.is_timer_off = true,
                Wish::Stop if self.setting.is_fleet() => self.say(Verb::SkipCluster, cluster).await,
                Wish::Stop => self.say(Verb::Cancel, cluster).await,
            }
        }
    }

    async fn repeat_blackouts(&mut self) {
        let runs: Vec<OpenRun> = self.open_runs().cloned().collect();
        for day in self.blackouts.clone() {
            let days = blackout(day);
            for run in &runs {
                self.steer("reschedule", run, &["--blackout", &days]).await;
            }
        }
    }

    /// She does not let a run go on that a recovery has ended, or whose stop was only local.
    pub(super) async fn repeat_stop(&mut self, run: &OpenRun) {
        let pause = run.paused.as_ref();
        let was_ended = pause.is_some_and(|it| it.reason.contains("ended in a restored journal"));
        if let Some(cluster) = self.cluster_of(run)
            && (was_ended || self.has_unwitnessed_word && self.clusters[cluster].wish == Wish::Stop)
            && !run.cancelling
        {
            self.cancel(run, cluster..cluster + 1).await;
        }
    }

    pub(super) async fn unpause(&mut self, run: &OpenRun) {
        Box::pin(self.repeat_lost_decisions()).await;
        let typed = self.moment(run);
        let members = self.members_of(run);
        let id = format!("{:#}", run.run);
        let reply = self.command(&[&["unpause", &id], &WHY[..]].concat()).await;
        self.note_unpause(typed, &reply);
        self.note_fleets_unpause(members, &reply);
    }

    /// If this run is a fleet, the open runs of its clusters, each with the present moment.
    pub(super) fn members_of(&self, run: &OpenRun) -> Vec<(RunId, usize, Moment)> {
        let is_fleet = RunKind::of(run) == RunKind::Fleet;
        let runs = (0..self.clusters.len()).filter_map(|it| self.open_run(it));
        let members = runs.filter(|_| is_fleet).filter_map(|member| {
            let (cluster, now) = self.moment(member)?;
            Some((member.run, cluster, now))
        });
        members.collect()
    }

    /// A fleet's `unpause` is her word for each of its runs, but for those that it names as still paused.
    pub(super) fn note_fleets_unpause(
        &mut self,
        members: Vec<(RunId, usize, Moment)>,
        reply: &Reply,
    ) {
        let has_reached = reply.stderr.contains("of its clusters: no longer paused");
        for (run, cluster, typed) in members {
            let stays = reply.stderr.contains(&format!("{run:#}: still paused by"));
            if has_reached && !stays && !self.clusters[cluster].has_colleagues_pause {
                self.lift_pause(cluster, typed);
            }
        }
    }

    pub(super) fn note_unpause(&mut self, typed: Option<(usize, Moment)>, reply: &Reply) {
        let Some((index, typed)) = typed.filter(|_| reply.is_accepted) else {
            return;
        };
        let cluster = &mut self.clusters[index];
        // She lifts the pause of the second person only if she is shown it.
        let lifted = format!("lifted the pause of {COLLEAGUE}");
        cluster.has_colleagues_pause &= !reply.stderr.contains(&lifted);
        if cluster.has_colleagues_pause || reply.stderr.contains("still paused by") {
            return;
        }
        self.lift_pause(index, typed);
    }

    fn lift_pause(&mut self, cluster: usize, typed: Moment) {
        let cluster = &mut self.clusters[cluster];
        cluster.ledger.say(typed, PERSON, Word::Unpause);
        if cluster.wish == Wish::Pause {
            cluster.wish = Wish::Go;
        }
    }

    async fn start_now(&mut self, run: &OpenRun, cluster: usize) {
        let typed = Moment::from(&*self.clusters[cluster].sim);
        let id = format!("{:#}", run.run);
        let words = [&["resume", &id, "--now"], &WHY[..]].concat();
        if self.drive(&words, TimeDelta::zero()).await.is_accepted {
            self.note_override(cluster, typed);
        }
    }

    pub(super) fn note_override(&mut self, cluster: usize, typed: Moment) {
        let cluster = &mut self.clusters[cluster];
        cluster.ledger.say(typed, PERSON, Word::Override);
        cluster.is_overridden = true;
    }

    /// Types a command that becomes the worker, unless there is one.
    pub(super) async fn drive(&mut self, words: &[&str], working: TimeDelta) -> Reply {
        self.drive_on(self.desk, words, working).await
    }

    async fn drive_on(&mut self, machine: usize, words: &[&str], working: TimeDelta) -> Reply {
        let mut options = self.mirror_options(machine);
        options.extend(self.has_worker(machine).then(|| "--detach".to_owned()));
        let words: Vec<&str> =
            words.iter().copied().chain(options.iter().map(String::as_str)).collect();
        self.command_on(machine, &words, working).await
    }

    /// The person reads the plan, and starts it.
    pub(super) async fn start_work(&mut self) {
        let clusters = self.clusters.iter_mut();
        let before: Vec<_> = clusters.map(PlayedCluster::request).collect();
        let reply = match self.setting.launch {
            Launch::Start => self.start_by_options().await,
            Launch::File | Launch::Fleet(_) if self.runs.is_empty() && self.writes == 0 => {
                self.write_work_file();
                self.apply(self.desk, &[]).await
            }
            Launch::File | Launch::Fleet(_) => self.apply_as_planned(TimeDelta::zero()).await,
        };
        if !reply.is_accepted {
            for (cluster, before) in self.clusters.iter_mut().zip(before) {
                cluster.take_back(before);
            }
        }
    }

    async fn start_elsewhere(&mut self) {
        self.interrupt().await;
        self.move_desk(1 - self.desk);
        self.runs.clear();
        if self.setting.is_served {
            self.serve().await;
        }
        self.start_work().await;
    }

    /// She leaves it to a new run to inherit them, unless her journal has lost something. After a run
    /// has completed, the next one continues none.
    pub(super) fn typed_blackouts(&self) -> &[NaiveDate] {
        let ended = self.seen.values().filter(|it| it.has_ended);
        let last = ended.map(|it| &it.state).max_by_key(|run| run.started_at);
        let has_completed = last.is_some_and(|run| matches!(run.ended, Some(RunEnd::Completed(_))));
        if self.setting.launch == Launch::Start && !self.has_lost_history && !has_completed {
            &[]
        } else {
            &self.blackouts
        }
    }

    async fn start_by_options(&mut self) -> Reply {
        let options = self.setting.arguments(&self.scratch, self.typed_blackouts());
        let options: Vec<&str> = options.iter().map(String::as_str).collect();
        if self.setting.approves_all {
            let words = [&["start"], &options[..], &["--yes"]].concat();
            return self.drive(&words, TimeDelta::zero()).await;
        }
        let digest = self.digest(&options).await;
        let words = [&["start"], &options[..], &["--digest", &digest]].concat();
        self.drive(&words, TimeDelta::zero()).await
    }

    async fn digest(&mut self, subject: &[&str]) -> String {
        let is_doubled = std::mem::take(&mut self.is_doubled);
        let plan = self.command(&[&["plan"], subject, &["-o", "json"]].concat()).await;
        self.is_doubled = is_doubled;
        plan.json()["digest"].as_str().unwrap_or("none").to_owned()
    }

    fn write_work_file(&mut self) {
        self.write_file(NAME, &self.setting.file(&self.scratch, &self.blackouts));
    }

    fn work_file(&self) -> String {
        format!("{}/{NAME}.yaml", self.scratch.display())
    }

    async fn apply(&mut self, machine: usize, more: &[&str]) -> Reply {
        let file = self.work_file();
        let words = [&["apply", "-f", &file, "--yes"], more].concat();
        self.drive_on(machine, &words, TimeDelta::zero()).await
    }

    async fn apply_as_planned(&mut self, working: TimeDelta) -> Reply {
        let file = self.work_file();
        let digest = self.digest(&["-f", &file]).await;
        self.drive(&["apply", "-f", &file, "--yes", "--digest", &digest], working).await
    }

    /// The day of the next window. Only once, since each day of waiting costs its renewals of the
    /// lease.
    fn day_to_black_out(&self) -> Option<NaiveDate> {
        let hours = self.setting.hours(&[])?;
        if !self.blackouts.is_empty() || self.open_runs().next().is_none() {
            return None;
        }
        let mut opens = self.now();
        while !hours.is_open(opens) {
            opens += TimeDelta::minutes(10);
        }
        Some(opens.date_naive())
    }

    async fn reschedule(&mut self, run: &OpenRun, cluster: usize) {
        self.pass(AFTER_LAST_COMMAND).await;
        if let Some(day) = self.day_to_black_out()
            && self.steer("reschedule", run, &["--blackout", &blackout(day)]).await
        {
            self.blackouts.push(day);
            let hours = self.setting.hours(&self.blackouts);
            self.clusters[cluster].say(Word::ChangeHours(hours));
        }
    }

    async fn add_blackout(&mut self) {
        self.pass(AFTER_LAST_COMMAND).await;
        let Some(day) = self.day_to_black_out() else {
            return;
        };
        self.blackouts.push(day);
        self.write_work_file();
        // To accept the change is to give up a pause, as its text says.
        let paused: Vec<usize> =
            (0..self.clusters.len()).filter(|it| self.clusters[*it].wish == Wish::Pause).collect();
        for cluster in self.clusters.iter_mut().filter(|it| it.wish != Wish::Stop) {
            cluster.request();
        }
        // Without a worker, the command first drives the old run to its end.
        let reply = self.apply_as_planned(TimeDelta::minutes(1)).await;
        // The command also fails if it can't stop work that is under way.
        let is_accepted = reply.is_accepted || reply.error.contains("the new calendar is recorded");
        for cluster in paused {
            if self.open_run(cluster).is_some_and(|run| run.paused.is_some()) {
                self.clusters[cluster].take_back((Wish::Pause, false));
            }
        }
        if is_accepted {
            let hours = self.setting.hours(&self.blackouts);
            for cluster in 0..self.clusters.len() {
                self.clusters[cluster].say(Word::ChangeHours(hours.clone()));
                self.note_missing_witness(cluster);
            }
        } else {
            self.blackouts.clear();
            self.write_work_file();
        }
    }

    pub(super) async fn adopt(&mut self) -> Reply {
        let other = 1 - self.desk;
        let place = self.replica_place();
        let mut words = [&["adopt", "--from", &place], &WHY[..]].concat();
        if self.has_worker(self.desk) && !self.machines[self.desk].state().is_asleep {
            words.push("--force");
        }
        let reply = self.adopt_on(other, &words).await;
        // The other machine has a copy that differs, and the refusal asks for an empty journal.
        let is_empty = !self.machines[self.desk].journal().exists();
        if is_empty && reply.asks_for_empty_journal() {
            return self.adopt_on(self.desk, &words).await;
        }
        reply
    }

    /// She allows what the run does on that machine.
    pub(super) async fn adopt_on(&mut self, machine: usize, words: &[&str]) -> Reply {
        let mirror = self.mirror_options(machine);
        let mut words = words.to_vec();
        words.extend(mirror.iter().map(String::as_str));
        let mut reply = self.command_on(machine, &words, TimeDelta::zero()).await;
        let advice = reply.next.clone();
        if let Some((_, digest)) = advice.split_once(" --allow-local ") {
            words.extend(["--allow-local", digest]);
            reply = self.command_on(machine, &words, TimeDelta::zero()).await;
        }
        if reply.is_accepted {
            self.note_adoption(machine);
            self.check_takeover();
        }
        reply
    }

    /// A directory can be pruned only without a worker, so the runs get some time to end first.
    async fn prune(&mut self) {
        if self.open_runs().all(|run| run.cancelling || RunKind::of(run) == RunKind::Fleet) {
            Box::pin(self.attend(self.now() + TimeDelta::minutes(30), |_| false)).await;
        }
        self.interrupt().await;
        let exports = self.scratch.join("exports").display().to_string();
        self.command(&["journal", "prune", "--older-than", "1s", "--export-to", &exports]).await;
    }
}
