//! What must be true in every story.

use std::collections::BTreeSet;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::Value;
use windlass_cluster::FIELD_MANAGER;
use windlass_cluster::views::{MachineConfigPool, View as _};
use windlass_engine::{Effect, OpenCommand, OpenRun, RunEnd};
use windlass_judge::{may_begin, watch_and_judge};
use windlass_sim::check::{paused_checks, pools_updated};
use windlass_sim::store::resources::{
    BINDINGS, CONFIGMAPS, DEPLOYMENTS, MACHINECONFIGPOOLS, POLICIES,
};
use windlass_sim::{AuditRecord, Sim};

use super::cluster::PlayedCluster;
use super::exposure::{has_draining_node, is_in_hop};
use super::finding::{Finding, FindingKind};
use super::machine::context;
use super::neighbours::paused_pools;
use super::play::Play;
use super::routine::waits_for_window;
use super::setting::BALANCER;

/// A hook that was under way at a stop may still write for so long.
const UNDER_WAY: TimeDelta = TimeDelta::seconds(2);

const PAUSED: &str = "cluster.x-k8s.io/paused";

impl Play {
    pub(super) fn find(&mut self, kind: FindingKind, text: String) {
        self.write(&format!("# WRONG: {kind:?}: {text}"));
        self.findings.push(Finding { kind, text });
    }

    /// Once an hour: if a window has closed while the run waited, its hooks are undone.
    pub(super) fn check_window_hooks(&mut self) {
        let now = self.now();
        let since = now - TimeDelta::minutes(19);
        let is_closed = |hours: windlass_judge::Hours| !hours.is_open(since) && !hours.is_open(now);
        if !self.setting.hours(&self.blackouts).is_some_and(is_closed) {
            return;
        }
        self.look_at(self.desk);
        self.watch_pools();
        if self.at_work_since.is_none_or(|at| at > since) {
            return;
        }
        for index in 0..self.clusters.len() {
            let cluster = &self.clusters[index];
            // These gates are open while nodes update.
            let is_idle = |gate: &str| {
                !["overrun-", "deadline-", "undone-"].iter().any(|it| gate.starts_with(it))
            };
            let waits = self.open_run(index).is_some_and(|run| {
                !run.is_suspended()
                    && run.last_at.to_datetime() < now - TimeDelta::minutes(10)
                    && (waits_for_window(run) || run.open_gates().any(is_idle))
            });
            let is_excused = cluster.is_overridden
                || cluster.exposure.is_api_away(since)
                || self.has_lost_history;
            if waits
                && !is_excused
                && !is_hosted_api_stopped(&cluster.sim)
                && is_out_of_balancer(&cluster.sim)
            {
                let text = format!("{} is still out of its balancer", context(index));
                self.find(FindingKind::HookOutlastsWindow, text);
            }
        }
    }

    /// Once an hour: an update that a person has paused under a server resumes its health checks
    /// when the nodes rest.
    pub(super) fn check_rest(&mut self) {
        let since = self.now() - TimeDelta::minutes(30);
        let is_served = self.has_server() && self.at_work_since.is_some_and(|at| at < since);
        if !is_served || !self.setting.is_update() || self.has_lost_history {
            return;
        }
        self.look_at(self.desk);
        for index in 0..self.clusters.len() {
            let cluster = &self.clusters[index];
            let is_paused = self.open_run(index).is_some_and(|run| {
                run.paused.is_some() && run.parked.is_none() && run.last_at.to_datetime() < since
            });
            if is_paused
                && self.trouble_until < since
                && !is_in_hop(&cluster.sim)
                && !has_draining_node(&cluster.sim)
                && cluster.sim.disruptions().iter().all(|it| it.at < since)
                && !paused_checks(cluster.sim.store()).is_empty()
            {
                let text = format!("the nodes of {} rest under a pause", context(index));
                self.find(FindingKind::HealthChecksLeftPaused, text);
            }
        }
    }

    /// A command that has taken a cluster over and left again has closed its pools.
    pub(super) fn check_takeover(&mut self) {
        let Some(run) = self.open_run(0).filter(|_| !self.has_worker(self.desk)) else {
            return;
        };
        let cluster = &self.clusters[0];
        // Without windows, a released pool rolls to its end.
        if cluster.is_meddled_with || self.setting.windows.is_none() || !self.setting.is_update() {
            return;
        }
        let is_rolling = |pool: &Value| {
            let name = pool["metadata"]["name"].as_str().unwrap();
            run.held.contains_key(&format!("pool/{name}/paused"))
                && pool["spec"]["paused"] != true
                && pool["spec"]["configuration"]["name"] != pool["status"]["configuration"]["name"]
        };
        if cluster.sim.store().list(&MACHINECONFIGPOOLS).iter().any(|pool| is_rolling(pool)) {
            let text = "a pool that the run lists as paused is open and rolling".to_owned();
            self.find(FindingKind::PoolOpenAfterTakeover, text);
        }
    }

    /// At a gate, `status` lists the changes that are in force, and a worker if there is one.
    pub(super) async fn check_status(&mut self, run: &OpenRun) {
        let Some(index) = self.cluster_of(run) else {
            return;
        };
        let before = (self.writes, self.has_worker(self.desk));
        let status =
            self.command(&["status", &format!("{:#}", run.run), "-o", "json"]).await.json();
        if before != (self.writes, self.has_worker(self.desk)) || status["state"] != "waiting" {
            return;
        }
        if status["worker"].is_object() && !before.1 {
            self.find(FindingKind::StatusUntrue, "it names a worker, and none runs".to_owned());
        }
        // What earlier runs have left is in `leftovers`.
        let runs = self.runs.iter().filter(|it| it.cluster == run.cluster).count();
        // A write without a recorded outcome may or may not have taken effect.
        self.look_at(self.desk);
        if runs == 1
            && !self.open_run(index).is_some_and(is_writing)
            && let Some(text) = self.difference(index, &status["held"])
        {
            self.find(FindingKind::StatusUntrue, text);
        }
    }

    pub(super) async fn check_way_on(&mut self, run: &OpenRun) {
        let id = format!("{:#}", run.run);
        let explained = self.command(&["explain", &id, "-o", "json"]).await.json();
        self.write(&format!("  # {}", explained["why"]));
        if explained["options"].as_array().is_none_or(Vec::is_empty) {
            self.find(FindingKind::NoWayOn, explained["why"].to_string());
        }
    }

    pub(super) async fn check_the_end(&mut self) {
        self.check_leftovers().await;
        self.check_completed();
        let for_good = self.now() + TimeDelta::days(2);
        for cluster in &mut self.clusters {
            cluster.attend_request(for_good);
            cluster.note_excused(for_good);
        }
        let verdicts = self.clusters.iter().map(|it| watch_and_judge(&it.sim, &it.ledger));
        for (index, verdict) in futures::future::join_all(verdicts).await.into_iter().enumerate() {
            self.tally.count(&verdict);
            self.check_accounts(index, &verdict.excused);
            for text in verdict.violations {
                self.find(
                    FindingKind::Rule(reason_of(&text)),
                    format!("{}: {text}", context(index)),
                );
            }
            if let Some(text) = hook_after_stop(&self.clusters[index]) {
                self.find(FindingKind::HookAfterStop, text);
            }
        }
    }

    async fn check_leftovers(&mut self) {
        if self.open_runs().next().is_some() {
            return;
        }
        // Only the cluster knows the changes that a journal has lost.
        while self.clusters.iter().any(|it| it.exposure.is_api_away(self.now())) {
            self.pass(TimeDelta::minutes(10)).await;
        }
        let reply = self.command(&["leftovers", "-o", "json"]).await;
        let listed = reply.json();
        for index in 0..self.clusters.len() {
            let id = self.clusters[index].sim.cluster_id();
            let all = listed.as_array().into_iter().flatten();
            let own = all.filter(|it| it["cluster"] == id).cloned().collect();
            if let Some(text) = self.difference(index, &own) {
                self.find(FindingKind::LeftoversUntrue, text);
            }
            // Without its run, a change of the current cluster is named beside the list.
            let named = if index == 0 { reply.stderr.as_str() } else { "" };
            self.check_policies(index, &own, named);
            self.check_health_checks(index, &own, named);
        }
    }

    /// A policy keeps the cluster from updating its nodes, so a lost history is no excuse.
    fn check_policies(&mut self, index: usize, listed: &Value, named: &str) {
        let store = self.clusters[index].sim.store();
        let has_policy = !store.list(&POLICIES).is_empty() || !store.list(&BINDINGS).is_empty();
        let all = listed.as_array().into_iter().flatten();
        let mut keys = all.filter_map(|it| it["key"].as_str());
        if has_policy
            && !keys.any(|key| key.starts_with("admission-policy/"))
            && !named.contains("lacks: admission policy")
        {
            let text = format!("{} still has an admission policy", context(index));
            self.find(FindingKind::PolicyLeft, text);
        }
    }

    /// A paused health check repairs no node, so a lost history is no excuse here either.
    fn check_health_checks(&mut self, index: usize, listed: &Value, named: &str) {
        let all = listed.as_array().into_iter().flatten();
        let keys: Vec<&str> = all.filter_map(|it| it["key"].as_str()).collect();
        for name in paused_checks(self.clusters[index].sim.store()) {
            if !keys.contains(&format!("machine-health-check/{name}/paused").as_str())
                && !named.contains(&format!("lacks: machine health check {name}"))
            {
                let text = format!("{name} of {} is still paused", context(index));
                self.find(FindingKind::HealthChecksLeftPaused, text);
            }
        }
    }

    /// An update that says `completed` has left no node behind.
    fn check_completed(&mut self) {
        for index in 0..self.clusters.len() {
            let cluster = &self.clusters[index];
            let run = self.runs.iter().find(|run| Some(run.run) == cluster.run);
            let is_completed =
                run.is_some_and(|run| matches!(run.ended, Some(RunEnd::Completed(_))));
            if is_completed
                && self.setting.is_update()
                && !cluster.is_meddled_with
                && let Some(violation) = pools_updated(cluster.sim.store()).first()
            {
                self.find(FindingKind::StatusUntrue, format!("completed, but {violation}"));
            }
        }
    }

    /// Compares a list of temporary changes with the cluster. A journal can't know what it has lost,
    /// nor what a neighbour did behind its back.
    fn difference(&self, index: usize, listed: &Value) -> Option<String> {
        let PlayedCluster { sim, is_meddled_with, paused_by_hand, .. } = &self.clusters[index];
        let keys = listed.as_array()?.iter().filter_map(|it| it["key"].as_str());
        let mut listed: BTreeSet<String> = keys.filter_map(subject_of).collect();
        let pools = paused_pools(sim).into_iter().map(|pool| format!("pool {pool}"));
        let mut actual: BTreeSet<String> = pools.collect();
        actual.extend((!paused_checks(sim.store()).is_empty()).then(|| "health checks".to_owned()));
        actual.extend(is_out_of_balancer(sim).then(|| BALANCER.to_owned()));
        if let Some(pool) = paused_by_hand {
            actual.remove(&format!("pool {pool}"));
            listed.remove(&format!("pool {pool}"));
        }
        // Her own pause, or one that she has asked for, is no leftover unless a run holds it.
        for pool in sim.store().list(&MACHINECONFIGPOOLS) {
            let pool: MachineConfigPool = serde_json::from_value((*pool).clone()).unwrap();
            let is_hers = pool.paused_by().is_some_and(|(by, _)| by != FIELD_MANAGER);
            let subject = format!("pool {}", pool.name());
            if self.setting.rolls_changes() && is_hers && !listed.contains(&subject) {
                actual.remove(&subject);
            }
        }
        let is_wrong = if *is_meddled_with { !actual.is_subset(&listed) } else { actual != listed };
        (is_wrong && !self.has_lost_history)
            .then(|| format!("it lists {listed:?} for {}, which has {actual:?}", context(index)))
    }
}

fn is_writing(run: &OpenRun) -> bool {
    let mut open = run.open.values();
    open.any(|it| matches!(it, OpenCommand::Activity(step) if step.class != Effect::Observe))
}

/// `None` for the changes that are not compared.
fn subject_of(key: &str) -> Option<String> {
    match key.split('/').collect::<Vec<_>>()[..] {
        ["pool", pool, "paused"] => Some(format!("pool {pool}")),
        ["machine-health-check", .., "paused"] => Some("health checks".to_owned()),
        ["hook", BALANCER, ..] => Some(BALANCER.to_owned()),
        _ => None,
    }
}

fn is_out_of_balancer(sim: &Sim) -> bool {
    let map = sim.store().get(&CONFIGMAPS, Some("default"), BALANCER);
    map.is_some_and(|map| map["data"]["member"] == "out")
}

pub(super) fn balancer_moves(sim: &Sim) -> Vec<DateTime<Utc>> {
    let mut writes = sim.audit().records();
    writes.retain(|write| write.code < 300 && write.body["data"]["member"].is_string());
    writes.iter().map(|write| write.at).collect()
}

pub(super) fn disruptions_under_health_check(sim: &Sim) -> usize {
    let mut writes = sim.audit().records();
    writes.retain(|write| write.code < 300 && write.path.contains("/machinehealthchecks/"));
    let is_paused = |at| {
        let last = writes.iter().rfind(|write| write.at <= at);
        last.is_some_and(|it| it.body["metadata"]["annotations"][PAUSED].is_string())
    };
    sim.disruptions().iter().filter(|it| !is_paused(it.at)).count()
}

fn hook_after_stop(cluster: &PlayedCluster) -> Option<String> {
    let is_action = |write: &&AuditRecord| {
        write.code < 300
            && (write.body["data"]["member"] == "out"
                || (write.verb == "create" && write.path.contains("/namespaces/default/jobs")))
    };
    let writes = cluster.sim.audit().records();
    writes.iter().filter(is_action).find_map(|write| {
        may_begin(&cluster.ledger, write.at - UNDER_WAY).err()?;
        let why = may_begin(&cluster.ledger, write.at).err()?;
        Some(format!("the hook's write to {} at {} {why}", write.path, write.at))
    })
}

/// Tells the kinds of violations apart. The reason follows the time.
fn reason_of(violation: &str) -> String {
    let reason = violation.split_once(" UTC ").map_or(violation, |(_, reason)| reason);
    let reason = reason.split(" (and ").next().unwrap_or(reason);
    let reason = reason.split(" at ").next().unwrap_or(reason);
    reason.replace(|it: char| it.is_ascii_digit(), "")
}

/// The disruption is then still under way, and its hooks must stay in force.
fn is_hosted_api_stopped(sim: &Sim) -> bool {
    let server = sim.store().get(&DEPLOYMENTS, Some("clusters-shop"), "kube-apiserver");
    server.is_some_and(|it| it["spec"]["replicas"] == 0)
}
