//! The second person. He knows nothing of the first, has a cluster login and no journal, and
//! repeats nothing.

use std::collections::BTreeSet;

use chrono::{DateTime, SubsecRound as _, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_history::run::labels;
use windlass_judge::{Moment, Word};
use windlass_sim::Sim;
use windlass_sim::store::resources::{LEASES, MACHINECONFIGPOOLS};

use super::cast::{BASTION, COLLEAGUE, GivenFreeze, STOP};
use super::machine::context;
use super::neighbours::{paused_pools, set_paused};
use super::play::{Play, Reply};
use super::story::{Objection, Terminal, Tool};

const INCIDENT: &str = "INC-2041";

const POOL: &str = "worker";

impl Play {
    pub(super) async fn object(&mut self, objection: Objection, cluster: usize) {
        match objection {
            Objection::Freeze { tool, minutes } => {
                let end = |minutes: u32| self.now() + TimeDelta::minutes(minutes.into());
                let until = minutes.map(|minutes| end(minutes).trunc_subsecs(0));
                self.freeze(cluster, tool, until).await;
            }
            Objection::Lift => self.lift_freezes(cluster).await,
            Objection::Pause(terminal) => {
                if self.stop_run("pause", cluster, terminal).await {
                    self.note_stop(cluster, Word::Pause);
                    self.clusters[cluster].has_colleagues_pause |= terminal == Terminal::Bastion;
                }
            }
            Objection::Cancel(terminal) => {
                if self.stop_run("cancel", cluster, terminal).await {
                    self.note_stop(cluster, Word::Cancel);
                }
            }
            Objection::PausePool => self.pause_pool(cluster),
        }
    }

    /// A pause or cancel from a machine that does not have the run.
    pub(super) fn note_stop(&mut self, cluster: usize, word: Word) {
        self.note_objection(cluster, word);
        self.clusters[cluster].is_requested = false;
    }

    fn note_objection(&mut self, cluster: usize, word: Word) {
        let cluster = &mut self.clusters[cluster];
        cluster.ledger.say(&*cluster.sim, COLLEAGUE, word);
    }

    async fn type_on(&mut self, machine: usize, cluster: usize, words: &[&str]) -> Reply {
        let context = context(cluster);
        let words = [words, &["--reason", INCIDENT, "--context", &context]].concat();
        self.command_on(machine, &words, TimeDelta::zero()).await
    }

    /// Returns whether the command has given its word.
    async fn stop_run(&mut self, verb: &str, cluster: usize, terminal: Terminal) -> bool {
        self.look_at(self.desk);
        let Some(run) = self.open_run(cluster) else {
            return false;
        };
        let id = format!("{:#}", run.run);
        let (machine, run) = match terminal {
            Terminal::Bastion => (BASTION, id),
            Terminal::OtherLaptop => (1 - self.desk, id),
            Terminal::OtherLaptopByName => (1 - self.desk, labels::name(run).unwrap_or(id)),
        };
        let reply = self.type_on(machine, cluster, &[verb, &run]).await;
        reply.is_accepted && !reply.is_only_local()
    }

    async fn freeze(&mut self, cluster: usize, tool: Tool, until: Option<DateTime<Utc>>) {
        let sim = self.clusters[cluster].sim.clone();
        let before = stop_ids(&sim);
        let id = if tool == Tool::Command {
            let time = until.map(|until| until.format("%FT%TZ").to_string());
            let mut words = vec!["freeze"];
            if let Some(time) = &time {
                words.extend(["--until", time]);
            }
            if !self.type_on(BASTION, cluster, &words).await.is_accepted {
                return;
            }
            let after = stop_ids(&sim);
            let new = after.difference(&before).next().cloned();
            // The same command again adds no second freeze.
            let mut given = self.clusters[cluster].freezes.iter();
            let is_repeated =
                until.is_none() && given.any(|it| it.tool == tool && after.contains(&it.id));
            if is_repeated && new.is_none() {
                return;
            }
            // A freeze that the lease lacks was promised all the same.
            new.unwrap_or_default()
        } else {
            let id = format!("incident-{}", self.script.len());
            let text = match until {
                Some(until) => json!({"by": COLLEAGUE, "reason": INCIDENT, "until": until}),
                None => INCIDENT.into(),
            };
            let text = text.as_str().map_or_else(|| text.to_string(), str::to_owned);
            if !self.annotate(cluster, &id, Some(&text)) {
                return;
            }
            id
        };
        let word = Word::Freeze { id: id.clone(), since: None, until };
        self.note_objection(cluster, word);
        if until.is_none() {
            let freezes = &mut self.clusters[cluster].freezes;
            freezes.push(GivenFreeze { id, tool });
        }
    }

    /// Those without an end.
    pub(super) async fn lift_freezes(&mut self, cluster: usize) {
        for freeze in std::mem::take(&mut self.clusters[cluster].freezes) {
            let typed = Moment::from(&*self.clusters[cluster].sim);
            let is_lifted = match freeze.tool {
                Tool::Command => {
                    let words = ["freeze", "--lift", &freeze.id];
                    self.type_on(BASTION, cluster, &words).await.is_accepted
                }
                Tool::Oc => self.annotate(cluster, &freeze.id, None),
            };
            let cluster = &mut self.clusters[cluster];
            if is_lifted {
                cluster.ledger.say(typed, COLLEAGUE, Word::Lift(freeze.id));
            } else {
                cluster.freezes.push(freeze);
            }
        }
    }

    /// Fails without a lease, and while the API server is away.
    fn annotate(&mut self, cluster: usize, id: &str, text: Option<&str>) -> bool {
        if self.clusters[cluster].exposure.is_api_away(self.now()) {
            return false;
        }
        let key = format!("{STOP}{id}");
        let change = text.map_or_else(|| format!("{key}-"), |text| format!("{key}='{text}'"));
        let context = context(cluster);
        self.write(&format!("oc --context {context} -n windlass annotate lease windlass {change}"));
        let annotate = |lease: &mut Value| {
            let annotations = &mut lease["metadata"]["annotations"];
            if let Some(text) = text {
                annotations[&key] = text.into();
            } else if let Some(all) = annotations.as_object_mut() {
                all.remove(&key);
            }
        };
        let store = self.clusters[cluster].sim.store();
        let outcome = store.modify(&LEASES, Some("windlass"), "windlass", annotate);
        outcome.is_ok()
    }

    /// Only before the run has paused a pool: after that, his write would change nothing.
    fn pause_pool(&mut self, cluster: usize) {
        let played = &self.clusters[cluster];
        let spans = &played.exposure.spans;
        if played.run.is_some_and(|run| spans.contains_key(&run))
            || played.exposure.is_api_away(self.now())
            || !paused_pools(&played.sim).is_empty()
            || !played.sim.disruptions().is_empty()
        {
            return;
        }
        let pause = |pool: &mut Value| set_paused(pool, true, "kubectl-patch");
        let store = played.sim.store();
        store.modify(&MACHINECONFIGPOOLS, None, POOL, pause).unwrap();
        let patch = json!({"spec": {"paused": true}});
        let context = context(cluster);
        self.write(&format!("oc --context {context} patch mcp {POOL} --type merge -p '{patch}'"));
        self.note_objection(cluster, Word::PausePool(POOL.to_owned()));
        self.clusters[cluster].paused_by_hand = Some(POOL);
    }

    /// The incident is over. A pool that a run has come to hold is the run's to unpause.
    pub(super) async fn end_objections(&mut self) {
        for cluster in 0..self.clusters.len() {
            self.lift_freezes(cluster).await;
            let played = &self.clusters[cluster];
            let is_untouched =
                played.exposure.spans.is_empty() && played.sim.disruptions().is_empty();
            if let Some(pool) = played.paused_by_hand.filter(|_| is_untouched) {
                self.unpause_pool(cluster, pool);
            }
        }
    }
}

pub(super) fn stop_ids(sim: &Sim) -> BTreeSet<String> {
    let Some(lease) = sim.store().get(&LEASES, Some("windlass"), "windlass") else {
        return BTreeSet::new();
    };
    let annotations = lease["metadata"]["annotations"].as_object();
    let all = annotations.into_iter().flatten();
    all.filter(|(_, text)| text.to_string().contains("freeze"))
        .filter_map(|(key, _)| Some(key.strip_prefix(STOP)?.to_owned()))
        .collect()
}
