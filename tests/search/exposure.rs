//! The times in which the promise of docs/reference/guarantees.md is weaker: a neighbour has
//! unpaused a pool that has no admission policy and no worker that could pause it in time, or no
//! worker can withdraw a request that is on record. The story tells the judge of them, and
//! `accounts.rs` checks that the run reports what came of it.

use std::collections::BTreeSet;

use chrono::{DateTime, TimeDelta, Utc};
use windlass_engine::{Event, OpenRun, Record};
use windlass_judge::{Fact, Moment};
use windlass_sim::Sim;
use windlass_sim::store::resources::{BINDINGS, CLUSTERVERSIONS, NODES};

use super::cluster::PlayedCluster;
use super::neighbours::paused_pools;
use super::play::Play;

/// The node controller acts five seconds after a change of its pool.
const QUICK: TimeDelta = TimeDelta::seconds(5);

/// How long a new worker may take to withdraw a request: it gives the cluster 15 minutes.
const WITHDRAWAL: TimeDelta = TimeDelta::minutes(20);

/// Whether a release is requested that the cluster has not completed.
pub(super) fn is_in_hop(sim: &Sim) -> bool {
    let version = sim.store().get(&CLUSTERVERSIONS, None, "version").unwrap();
    let wanted = &version["spec"]["desiredUpdate"]["version"];
    let latest = &version["status"]["history"][0];
    wanted.is_string() && (latest["version"] != *wanted || latest["state"] != "Completed")
}

/// The nodes outside the control plane that have yet to reach their desired configuration.
fn chosen_workers(sim: &Sim) -> BTreeSet<String> {
    let nodes = sim.store().list(&NODES);
    let chosen = nodes.iter().map(|it| &it["metadata"]).filter(|node| {
        let config = |key| &node["annotations"][format!("machineconfiguration.openshift.io/{key}")];
        node["labels"]["node-role.kubernetes.io/master"].is_null()
            && config("currentConfig") != config("desiredConfig")
    });
    chosen.map(|node| node["name"].to_string()).collect()
}

/// Whether a node that is up has yet to end its drain, and so may reboot at any moment.
pub(super) fn has_draining_node(sim: &Sim) -> bool {
    sim.store().list(&NODES).iter().any(|node| {
        let annotations = &node["metadata"]["annotations"];
        let drain = |key| &annotations[format!("machineconfiguration.openshift.io/{key}")];
        let mut conditions = node["status"]["conditions"].as_array().into_iter().flatten();
        drain("desiredDrain").as_str().is_some_and(|it| it.starts_with("drain-"))
            && drain("desiredDrain") != drain("lastAppliedDrain")
            && conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
    })
}

fn is_guarded(sim: &Sim) -> bool {
    let binding = sim.store().get(&BINDINGS, None, "windlass-tickets");
    binding.is_some()
}

impl PlayedCluster {
    pub(super) fn attend_request(&mut self, until: DateTime<Utc>) {
        if let Some(since) = self.exposure.request_left_at.take() {
            self.ledger.see(since, Fact::RequestUnattended { until });
        }
    }

    /// A worker drives one of its runs.
    pub(super) fn note_driven(&mut self) {
        if std::mem::take(&mut self.exposure.is_forgotten) {
            self.exposure.has_lost_worker = false;
        }
    }

    /// Tells the judge which pools have been open and unguarded until then.
    pub(super) fn note_excused(&mut self, until: DateTime<Utc>) {
        for (pool, since) in &self.exposure.excused {
            let key = format!("pool/{pool}/paused");
            let away_since = *since;
            self.ledger.see(until, Fact::Undone { key, away_since });
        }
    }
}

impl Play {
    /// Counts the rounds and unpauses, and notes the pools that a neighbour has opened unseen.
    pub(super) fn watch_pools(&mut self) {
        let now = self.now();
        let is_at_work = self.has_worker(self.desk) && !self.machines[self.desk].state().is_asleep;
        if !is_at_work {
            self.at_work_since = None;
        }
        for index in 0..self.clusters.len() {
            self.watch_request(index, is_at_work);
            let is_suspended = self.open_run(index).map(OpenRun::is_suspended);
            let has_server = self.has_server();
            let cluster = &mut self.clusters[index];
            let paused: BTreeSet<String> = paused_pools(&cluster.sim).into_iter().collect();
            let chosen = chosen_workers(&cluster.sim);
            if !cluster.paused_pools.is_subset(&paused)
                || !chosen.is_subset(&cluster.chosen_workers)
            {
                self.openings += 1;
            }
            cluster.chosen_workers = chosen;
            if cluster.exposure.excused.keys().any(|pool| paused.contains(pool)) {
                cluster.note_excused(now);
            }
            let exposure = &mut cluster.exposure;
            exposure.unpaused.retain(|pool, _| !paused.contains(pool));
            exposure.excused.retain(|pool, _| !paused.contains(pool));
            exposure.is_unwatched &= is_suspended == Some(true);
            cluster.paused_pools = paused;
            let is_out_of_reach = exposure.is_forgotten || exposure.is_api_away(now);
            // A command in the foreground does not take the cluster of a run that stands still.
            let is_unclaimed = is_suspended.is_none() || exposure.is_unwatched && !has_server;
            if !is_at_work || is_unclaimed || is_out_of_reach {
                self.excuse_unpaused(index);
            }
        }
    }

    /// A run that has ended, or that waits at a gate, has had its chance to withdraw the request. So
    /// has one that was paused under a worker.
    fn watch_request(&mut self, index: usize, is_at_work: bool) {
        let now = self.now();
        let exposure = &self.clusters[index].exposure;
        let is_on_time = self.machines[self.desk].state().skew.is_zero();
        let can_act = is_at_work && is_on_time && !exposure.is_api_away(now);
        // A command in the foreground that leaves because of the pause is not lost.
        let is_lost = is_at_work || exposure.has_lost_worker || exposure.request_left_at.is_some();
        let is_left = |run: &OpenRun| {
            let is_named = run.held.contains_key("update-request") || self.has_lost_history;
            if run.parked.is_some() || run.awaits_recovery() {
                is_named
            } else if run.paused.is_some() {
                is_named && !can_act && is_lost
            } else {
                is_named && !can_act && !run.needs_input()
            }
        };
        let is_left = exposure.is_forgotten || self.open_run(index).is_some_and(is_left);
        let cluster = &mut self.clusters[index];
        if !is_left {
            cluster.attend_request(now + WITHDRAWAL);
        } else if self.setting.is_update() && is_in_hop(&cluster.sim) {
            let now = Moment::from(&*cluster.sim);
            cluster.exposure.request_left_at.get_or_insert(now);
        }
    }

    /// A run answers for the nodes from when it pauses its first pool, or takes it over.
    pub(super) fn note_held_pool(&mut self, machine: usize, record: &Record) {
        let Event::ChangeHeld { key, .. } = &record.event else {
            return;
        };
        if windlass_workflows::paused_pool(key).is_none() {
            return;
        }
        if !self.seen.contains_key(&record.run) {
            self.look_at(machine);
        }
        let mut clusters = self.clusters.iter_mut();
        if let Some(cluster) = clusters.find(|it| it.run == Some(record.run)) {
            let now = cluster.sim.clock().now();
            cluster.exposure.spans.entry(record.run).or_insert(now..now);
        }
    }

    pub(super) fn note_foreign_unpause(&mut self, cluster: usize, pool: String, every: TimeDelta) {
        let now = self.now();
        self.clusters[cluster].exposure.unpaused.insert(pool, now);
        if every < QUICK && self.reconcilers.iter().any(|it| it.next_at <= now + QUICK) {
            self.excuse_unpaused(cluster);
        }
        self.watch_pools();
    }

    pub(super) fn note_new_pool(&mut self, cluster: usize, pool: &str) {
        let now = self.now();
        let cluster = &mut self.clusters[cluster];
        if is_in_hop(&cluster.sim) && !is_guarded(&cluster.sim) {
            cluster.exposure.unpaused.insert(pool.to_owned(), now);
            self.watch_pools();
        }
    }

    fn excuse_unpaused(&mut self, cluster: usize) {
        if is_guarded(&self.clusters[cluster].sim) {
            return;
        }
        let exposure = &mut self.clusters[cluster].exposure;
        for (pool, since) in std::mem::take(&mut exposure.unpaused) {
            exposure.excused.entry(pool).or_insert(since);
        }
    }

    pub(super) fn note_api_away(&mut self, cluster: usize, until: DateTime<Utc>) {
        let cluster = &mut self.clusters[cluster];
        let until = until + TimeDelta::minutes(5);
        cluster.exposure.api_away_until = Some(until);
        self.watch_pools();
    }

    pub(super) fn note_lost_worker(&mut self) {
        self.look_at(self.desk);
        for cluster in &mut self.clusters {
            cluster.exposure.has_lost_worker = true;
        }
        self.watch_pools();
    }

    pub(super) fn note_new_worker(&mut self) {
        for index in 0..self.clusters.len() {
            let is_suspended = self.open_run(index).is_some_and(OpenRun::is_suspended);
            let cluster = &mut self.clusters[index];
            cluster.exposure.is_unwatched = is_suspended;
            cluster.ledger.see(&*cluster.sim, Fact::WorkerStarted);
        }
        self.note_takeover();
    }

    /// From now on, an open pool is the fault of the holder of the lease.
    pub(super) fn note_takeover(&mut self) {
        if self.has_worker(self.desk) && self.machines[self.desk].state().skew.is_zero() {
            self.at_work_since = Some(self.now());
        }
        for cluster in &mut self.clusters {
            if !cluster.exposure.is_forgotten {
                cluster.exposure.has_lost_worker = false;
            }
        }
    }
}
