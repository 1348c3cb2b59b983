//! What happens to the machines.

use chrono::TimeDelta;
use windlass_sim::api::Verb;
use windlass_sim::faults::{ApiFault, FaultEffect, FaultScript, FaultTrigger, Match};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::SECRETS;

use super::machine::remove;
use super::play::Play;
use super::setting::Replica;
use super::story::Mishap;

impl Play {
    pub(super) async fn befall(&mut self, mishap: Mishap) {
        let desk = self.machines[self.desk].clone();
        let name = &desk.name;
        match mishap {
            Mishap::Kill => self.kill().await,
            Mishap::Interrupt => self.interrupt().await,
            Mishap::Restart => {
                self.kill().await;
                self.start_worker().await;
            }
            Mishap::Sleep { minutes } => {
                self.write(&format!("# {name} falls asleep"));
                desk.change(|state| state.is_asleep = true);
                self.alarms[self.desk] = Some(self.now() + TimeDelta::minutes(minutes.into()));
                self.note_lost_worker();
            }
            Mishap::WrongClock { minutes_ahead } => {
                self.write(&format!("# the clock of {name} is {minutes_ahead} minutes ahead"));
                desk.change(|state| state.skew = TimeDelta::minutes(minutes_ahead.into()));
                self.at_work_since = None;
            }
            Mishap::Loss => {
                self.kill().await;
                self.write(&format!("{name}$ rm -r journal"));
                remove(&desk.journal());
                self.runs.clear();
                self.note_lost_journal();
                self.adopt().await;
                self.repeat_lost_decisions().await;
            }
            Mishap::Backup => {
                self.write(&format!("{name}$ cp -r journal backup"));
                desk.back_up_journal();
            }
            Mishap::Restore if desk.has_backup() && desk.journal().exists() => {
                self.kill().await;
                self.write(&format!("{name}$ rm -r journal; cp -r backup journal"));
                desk.restore_journal();
                self.note_lost_journal();
                self.look_at(self.desk);
                self.repeat_lost_decisions().await;
            }
            Mishap::Restore => {}
            Mishap::RestoreElsewhere => {
                let other = 1 - self.desk;
                self.write(&format!("# the backup of {name} is restored elsewhere"));
                self.machines[other].restore_journal_of(&desk);
                let reply = self.command_on(other, &["resume"], TimeDelta::zero()).await;
                self.write(&format!("# {}", reply.stderr));
            }
            Mishap::LostReplica => self.lose_replica(),
            Mishap::StuckReplica => self.block_replica(),
            Mishap::BlindToStops => desk.change(|state| state.is_blind_to_stops = true),
        }
    }

    pub(super) fn wake(&mut self, machine: usize) {
        if self.alarms[machine].take().is_some() {
            self.write(&format!("# {} wakes up", self.machines[machine].name));
            self.machines[machine].change(|state| state.is_asleep = false);
            if machine == self.desk && self.has_worker(machine) {
                self.note_takeover();
            }
        }
    }

    async fn kill(&mut self) {
        if self.processes_on(self.desk).next().is_none() {
            return;
        }
        self.write(&format!("{}$ kill -9 %windlass", self.machines[self.desk].name));
        self.processes_on(self.desk).for_each(|it| it.kill());
        self.note_lost_worker();
        // The tasks are dropped when they are next polled.
        self.pass(TimeDelta::milliseconds(1)).await;
        self.look_at(self.desk);
        self.note_unheard_gates();
    }

    pub(super) async fn interrupt(&mut self) {
        if self.processes_on(self.desk).next().is_none() {
            return;
        }
        self.wake(self.desk);
        self.write(&format!("{}$ kill -INT %windlass", self.machines[self.desk].name));
        self.processes_on(self.desk).for_each(|it| it.interrupt());
        let limit = self.now() + TimeDelta::minutes(5);
        while self.processes_on(self.desk).next().is_some() && self.now() < limit {
            self.step(limit).await;
        }
        self.kill().await;
    }

    fn block_replica(&mut self) {
        self.write("# the replica takes no more writes");
        for cluster in &self.clusters {
            for secret in cluster.sim.store().list_in(&SECRETS, "windlass") {
                let fault = ApiFault {
                    on: Match {
                        verbs: vec![Verb::Patch],
                        name: secret["metadata"]["name"].as_str().map(str::to_owned),
                        ..Match::default()
                    },
                    when: FaultTrigger::default(),
                    effect: FaultEffect::ResetBefore,
                };
                cluster.sim.faults().add(FaultScript { api: vec![fault] });
            }
        }
    }

    fn lose_replica(&mut self) {
        self.has_lost_replica = true;
        if self.setting.replica != Replica::InCluster {
            self.write("rm -r share");
            return remove(&self.scratch.join("share"));
        }
        self.write("oc delete secrets -n windlass --all");
        for cluster in &self.clusters {
            let store = cluster.sim.store();
            for secret in store.list_in(&SECRETS, "windlass") {
                let name = secret["metadata"]["name"].as_str().unwrap();
                store.delete(&SECRETS, Some("windlass"), name, &Preconditions::default()).unwrap();
            }
        }
    }
}
