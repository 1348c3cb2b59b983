//! What is left to do of the changes: on the HostedCluster, and in each pool.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::Cluster;
use windlass_cluster::views::hosted::{LocalReference, NodePool};
use windlass_cluster::views::{Conditions as _, ConfigMap, TlsSecret, View as _};
use windlass_engine::ActivityError;
use windlass_openshift::preflight::{Check, CheckFindings, OptionalRead, PlanFindings};

use super::changes::{CONFIG, ConfigChanges, NodeConfigMap, PROFILE, TUNING, is_version_of, stem};
use super::manifests::{MapData, have_same_values, manifests, objections, reroll_map};
use super::maps::name_taken;
use super::spec::{SpecPatch, fingerprint, read_spec};
use crate::checks;
use crate::pools::hold::rolls_unless_paused;
use crate::pools::in_place::REROLL;
use crate::pools::observation::{
    NodePoolObservation, PAUSED_AT, is_halted, is_held, is_held_for_config, rolled_out,
};
use crate::pools::{HeldPool, NodePoolSummary};
use crate::readiness::facts::{MachineFacts, optional};
use crate::remediation::is_paused_by_a_run;
use crate::state::HostedObservation;
use crate::target::HostedRef;

/// What the API allows in each of a pool's lists.
const MAX_REFERENCES: usize = 10;

/// The references of a HostedCluster to ConfigMaps, with the key that the operator reads.
const BUNDLES: [(&str, Option<&str>); 3] = [
    ("additionalTrustBundle", Some("ca-bundle.crt")),
    ("configuration.proxy.trustedCA", Some("ca-bundle.crt")),
    ("configuration.image.additionalTrustedCA", None),
];

/// The ConfigMaps in a pool's `spec.config` and `spec.tuningConfig`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ConfigLists {
    pub config: Vec<String>,
    pub tuning: Vec<String>,
}

impl ConfigLists {
    pub(crate) fn of(pool: &NodePool) -> Self {
        let names = |list: &[LocalReference]| list.iter().map(|it| it.name.clone()).collect();
        Self { config: names(&pool.spec.config), tuning: names(&pool.spec.tuning_config) }
    }

    fn all(&self) -> impl Iterator<Item = &String> {
        self.config.iter().chain(&self.tuning)
    }

    fn has(&self, name: &str) -> bool {
        self.all().any(|it| it == name)
    }

    pub(super) fn remove(&mut self, name: &str) {
        self.config.retain(|it| !is_version_of(it, name));
        self.tuning.retain(|it| !is_version_of(it, name));
    }

    /// It takes the place of its other versions.
    pub(super) fn add(&mut self, map: &NodeConfigMap, is_tuning: bool) {
        let stored = map.stored_name();
        if !self.has(&stored) {
            self.remove(stem(&map.name));
            let list = if is_tuning { &mut self.tuning } else { &mut self.config };
            list.push(stored);
        }
    }

    /// The fields of a pool's `spec` that differ from `old`, as a merge patch.
    pub(super) fn patch(&self, old: &Self) -> Value {
        let mut spec = json!({});
        let lists =
            [("config", &self.config, &old.config), ("tuningConfig", &self.tuning, &old.tuning)];
        for (field, new, _) in lists.into_iter().filter(|(_, new, old)| new != old) {
            let references: Vec<Value> = new.iter().map(|name| json!({"name": name})).collect();
            spec[field] = json!((!new.is_empty()).then_some(references));
        }
        json!({"spec": spec})
    }
}

/// What one pool gets.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolConfig {
    pub name: String,
    pub from: ConfigLists,
    pub to: ConfigLists,
    /// What the HostedCluster must have by then.
    pub spec: SpecPatch,
    /// The operator's hash of what its nodes have before the run; `None` during a rollout.
    pub rolled_out: Option<String>,
    /// False if an update gives it a release too.
    pub keeps_release: bool,
    /// The HostedCluster has changed since an earlier run paused the pool.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_backlog: bool,
}

impl PoolConfig {
    /// The way back to its old ConfigMaps.
    #[must_use]
    pub fn reverse(&self) -> Self {
        Self {
            from: self.to.clone(),
            to: self.from.clone(),
            spec: SpecPatch::default(),
            ..self.clone()
        }
    }

    pub fn is_rolling(&self) -> bool {
        self.rolled_out.is_none()
    }

    pub fn is_tuned(&self) -> bool {
        self.from.tuning != self.to.tuning
    }

    /// `gets a, loses b`.
    pub fn describe(&self) -> String {
        let only_in = |one: &ConfigLists, other: &ConfigLists| -> Vec<String> {
            let is_own = |name: &&String| !other.all().any(|it| it == *name);
            one.all().filter(is_own).cloned().collect()
        };
        let mut new = only_in(&self.to, &self.from);
        let fields = self.spec.fields().into_iter();
        new.extend(fields.map(|field| format!("the cluster's {field}")));
        let backlog = "all that the cluster has got since an earlier run paused it";
        new.extend(self.has_backlog.then(|| backlog.to_owned()));
        let parts = [("gets", new), ("loses", only_in(&self.from, &self.to))];
        let parts = parts.into_iter().filter(|(_, names)| !names.is_empty());
        let parts: Vec<String> =
            parts.map(|(verb, names)| format!("{verb} {}", names.join(", "))).collect();
        if parts.is_empty() {
            return "gets what an earlier run has written".to_owned();
        }
        parts.join(", and ")
    }

    /// Says so if another client has taken a change back.
    pub(crate) async fn undone(
        &self,
        cluster: &HostedRef,
        management: &Cluster,
        pool: &NodePool,
    ) -> Result<Option<String>, ActivityError> {
        if !self.spec.is_in_effect(cluster, management).await? {
            return Ok(Some(self.spec.undone(cluster)));
        }
        Ok((ConfigLists::of(pool) != self.to).then(|| overwritten(&self.name)))
    }
}

pub(super) fn overwritten(pool: &str) -> String {
    format!(
        "someone else changed spec.config or spec.tuningConfig of node pool {pool}; find out who \
         (a GitOps tool?), then end this run and plan again"
    )
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ConfigWork {
    /// The ConfigMaps that a pool needs and that do not exist yet, by their names in the manifests.
    pub missing: Vec<String>,
    /// Empty if the HostedCluster has it already.
    pub spec: SpecPatch,
    /// The chosen pools that are not done, in order.
    pub pools: Vec<PoolConfig>,
    /// With a change of the HostedCluster they all start before it. Otherwise each starts after its
    /// pool's gate. A pool without one is rolling already.
    pub holds: Vec<HeldPool>,
    /// Nothing is left to do, and the changes are right for this hosted cluster.
    pub is_done: bool,
    /// The empty MachineConfigs of the InPlace pools that are half rolled out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rerolls: Vec<NodeConfigMap>,
    /// The held pools whose nodes have what the HostedCluster goes back to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unchanged: Vec<String>,
}

impl ConfigWork {
    pub fn pool(&self, name: &str) -> Option<&PoolConfig> {
        self.pools.iter().find(|pool| pool.name == name)
    }

    pub fn hold(&self, name: &str) -> Option<&HeldPool> {
        self.holds.iter().find(|pool| pool.name == name)
    }

    pub(crate) fn add_facts(&self, mut findings: PlanFindings) -> PlanFindings {
        if !self.spec.is_empty() {
            findings = findings.fact("new", self.spec.fields().join(", "));
        }
        for pool in &self.pools {
            findings = findings.fact("changes", format!("{} {}", pool.name, pool.describe()));
        }
        for pool in &self.unchanged {
            let text = format!("{pool} is only unpaused: its nodes have these values");
            findings = findings.fact("changes", text);
        }
        findings
    }
}

/// The changes, compared with a hosted cluster.
pub(crate) struct ConfigScope {
    pub(crate) work: ConfigWork,
    /// Of the HostedCluster before the run.
    pub(crate) fingerprint: String,
    found: CheckFindings,
}

/// A ConfigMap of the changes, with its data.
type Source<'a> = (&'a NodeConfigMap, MapData);

impl ConfigScope {
    /// In an update, `updated_to` is the release image of the control plane when the changes are made.
    pub(crate) async fn read(
        management: &Cluster,
        state: &HostedObservation,
        machines: &MachineFacts,
        changes: &ConfigChanges,
        chosen: &[&NodePool],
        updated_to: Option<&str>,
    ) -> Result<Self, ActivityError> {
        let cluster = &state.cluster;
        let spec = read_spec(cluster, management).await?;
        let mut scope = Self {
            work: ConfigWork::default(),
            fingerprint: fingerprint(&spec),
            found: CheckFindings::default(),
        };
        let other = changes.written_for.iter();
        let other = other.filter(|name| **name != cluster.name.name);
        scope.found.block(other.map(|name| format!("the manifest is for hosted cluster {name}")));
        if !changes.spec.is_in(&spec) {
            scope.work.spec = changes.spec.clone();
            scope.check_references(cluster, management).await?;
        }
        let sources = scope.sources(cluster, management, changes).await?;
        let mut disabled = spec["capabilities"]["disabled"].as_array().into_iter().flatten();
        if disabled.any(|it| it == "NodeTuning")
            && sources.iter().any(|it| it.1.contains_key(TUNING))
        {
            let line = "the capability NodeTuning is disabled, so no profile would be applied";
            scope.found.block([line.to_owned()]);
        }
        let image = updated_to.unwrap_or(&state.hosted.spec.release.image);
        let afterwards = format!("{image}#{}", fingerprint(&changes.spec.applied_to(&spec)));
        for pool in chosen.iter().filter(|it| it.spec.platform.kind != "None") {
            let seen = NodePoolObservation::read(cluster, management, pool.name()).await?;
            let mut config = scope.pool_config(management, &seen, changes, &sources).await?;
            scope.take_over_rollout(state, &seen, &mut config);
            scope.check_lengths(&config);
            let mut checks = machines.machine_checks.iter();
            let is_left = checks.any(|it| it.name() == pool.name() && is_paused_by_a_run(it));
            let has_work = config.from != config.to || config.is_rolling();
            if updated_to.is_none() && !has_work && !is_left && scope.returns(&seen, &afterwards) {
                scope.work.unchanged.push(config.name);
            } else if has_work || scope.is_affected(pool) || is_left && !is_held(pool) {
                scope.work.pools.push(config);
            }
        }
        for pool in &state.pools {
            let config = scope.work.pool(pool.name());
            if config.is_some_and(|it| it.from != it.to) || scope.is_affected(pool) {
                let hold =
                    HeldPool::at(pool, image, state.now).with_fingerprint(&scope.fingerprint);
                scope.work.holds.push(hold);
            }
        }
        let work = &mut scope.work;
        for map in &changes.maps {
            let stored = map.stored_name();
            if !work.pools.iter().any(|pool| pool.to.has(&stored)) {
                work.missing.retain(|name| *name != map.name);
            }
        }
        work.is_done = work.spec.is_empty()
            && work.pools.is_empty()
            && work.unchanged.is_empty()
            && !scope.found.blocks();
        scope.warn(state, changes);
        Ok(scope)
    }

    /// Whether a change of the HostedCluster, by this run or an earlier one, would roll the pool.
    fn is_affected(&self, pool: &NodePool) -> bool {
        is_held_for_config(pool)
            || !self.work.spec.is_empty() && (is_held(pool) || rolls_unless_paused(pool))
    }

    /// Whether the HostedCluster goes back to what it had when the pool was held.
    fn returns(&self, seen: &NodePoolObservation, afterwards: &str) -> bool {
        let pool = &seen.pool;
        // A paused pool reports no changed machine settings. `Ready` keeps the generation from before
        // the pause, which shows whether anything else was written since.
        let has_other_change = pool.current("Ready", pool.generation() - 1).is_none()
            || pool.holds("UpdatingVersion").is_some()
            || self.work.spec.is_empty() && pool.holds("UpdatingConfig").is_some();
        is_held(pool)
            && pool.annotation(PAUSED_AT) == Some(afterwards)
            && !seen.is_rolling()
            && !has_other_change
    }

    /// A pool may be half rolled out. This is also the way back from a change that breaks the nodes.
    fn take_over_rollout(
        &mut self,
        state: &HostedObservation,
        seen: &NodePoolObservation,
        config: &mut PoolConfig,
    ) {
        let pool = &seen.pool;
        let name = pool.name();
        let has_strays = seen.strays(&state.guest).is_some();
        let is_changed = config.from != config.to || self.is_affected(pool);
        let only_goes_on = is_halted(pool) && config.from == config.to && self.work.spec.is_empty();
        let turns = seen.is_rolling() && is_changed && !only_goes_on;
        if has_strays || seen.is_rolling() && (!is_held(pool) || is_halted(pool) && is_changed) {
            config.rolled_out = None;
        }
        if turns {
            let line = format!("node pool {name} is still rolling: some nodes roll again");
            self.found.warn([line]);
        }
        // The upgrader does nothing for the hash that it last completed, whatever the nodes have.
        if seen.is_in_place() && (turns || has_strays) {
            let map = reroll_map(rolled_out(pool));
            config.to.add(&map, false);
            self.found.warn([format!(
                "node pool {name} also gets the empty MachineConfig {REROLL}, or HyperShift would \
                 take no node back; if a PDB holds one of its drains, accept hosted-drains, and \
                 relax the PDB only some minutes after the run has unpaused the pool"
            )]);
            if !self.work.rerolls.contains(&map) {
                self.work.rerolls.push(map);
            }
        }
    }

    async fn sources<'a>(
        &mut self,
        cluster: &HostedRef,
        management: &Cluster,
        changes: &'a ConfigChanges,
    ) -> Result<Vec<Source<'a>>, ActivityError> {
        let namespace = &cluster.name.namespace;
        let mut sources = Vec::new();
        for map in &changes.maps {
            let name = map.stored_name();
            let stored = optional(management.get::<ConfigMap>(Some(namespace), &name).await)?;
            let stored_data = stored.seen().map(|stored| &stored.data);
            let given = Some(&map.data).filter(|data| !data.is_empty());
            let data = given.or(stored_data);
            let problem = match (&stored, data) {
                (OptionalRead::Unreadable(why), _) => Some(format!("ConfigMap {name}: {why}")),
                (_, None) => Some(format!("there is no ConfigMap {name} in {namespace}")),
                (_, Some(data)) if !data.contains_key(CONFIG) && !data.contains_key(TUNING) => {
                    Some(format!("ConfigMap {name} has no key {CONFIG} or {TUNING}"))
                }
                (OptionalRead::Seen(stored), Some(data)) if stored.data != *data => {
                    Some(name_taken(&name))
                }
                (OptionalRead::Seen(_), Some(_)) => None,
                (OptionalRead::Absent, Some(_)) => {
                    self.work.missing.push(map.name.clone());
                    None
                }
            };
            self.found.block(problem);
            sources.push((map, data.cloned().unwrap_or_default()));
        }
        Ok(sources)
    }

    /// The data of a pool's ConfigMaps, by name.
    async fn read_maps(
        &mut self,
        management: &Cluster,
        namespace: &str,
        lists: &ConfigLists,
    ) -> Result<BTreeMap<String, MapData>, ActivityError> {
        let mut all = BTreeMap::new();
        for name in lists.all() {
            let map = optional(management.get::<ConfigMap>(Some(namespace), name).await)?;
            self.found.unread(&format!("ConfigMap {name}"), &map);
            all.extend(map.seen().map(|it| (name.clone(), it.data.clone())));
        }
        Ok(all)
    }

    /// The operator stops at a reference to something that does not exist.
    async fn check_references(
        &mut self,
        cluster: &HostedRef,
        management: &Cluster,
    ) -> Result<(), ActivityError> {
        let namespace = cluster.name.namespace.as_str();
        let spec = self.work.spec.clone();
        for (field, key) in BUNDLES {
            let Some(name) = spec.name_at(field) else {
                continue;
            };
            let map = optional(management.get::<ConfigMap>(Some(namespace), &name).await)?;
            self.require(&format!("ConfigMap {name} in {namespace}"), &map);
            let has = |key: &&str| map.seen().is_none_or(|map| map.data.contains_key(*key));
            let lacking = key.filter(|key| !has(key));
            self.found.block(lacking.map(|key| format!("ConfigMap {name} has no key {key}")));
        }
        for name in ["pullSecret", "sshKey"].map(|it| spec.name_at(it)).iter().flatten() {
            let secret = management.get_value_metadata(TlsSecret::RESOURCE, Some(namespace), name);
            let secret = optional(secret.await)?;
            self.require(&format!("Secret {name} in {namespace}"), &secret);
        }
        Ok(())
    }

    fn require<T>(&mut self, what: &str, read: &OptionalRead<T>) {
        match read {
            OptionalRead::Seen(_) => {}
            OptionalRead::Absent => self.found.block([format!("there is no {what}")]),
            OptionalRead::Unreadable(_) => {
                self.found.warn([format!("{what} can't be read; check that it exists")]);
            }
        }
    }

    fn check_lengths(&mut self, config: &PoolConfig) {
        let PoolConfig { name, to, .. } = config;
        if to.config.len().max(to.tuning.len()) > MAX_REFERENCES {
            self.found.block([format!(
                "node pool {name} would name over {MAX_REFERENCES} ConfigMaps in one list; put \
                 several manifests into one"
            )]);
        }
    }

    async fn pool_config(
        &mut self,
        management: &Cluster,
        seen: &NodePoolObservation,
        changes: &ConfigChanges,
        sources: &[Source<'_>],
    ) -> Result<PoolConfig, ActivityError> {
        let pool = &seen.pool;
        let name = pool.name().to_owned();
        let from = ConfigLists::of(pool);
        let mut to = from.clone();
        for removed in &changes.removed {
            to.remove(removed);
        }
        let mut kept = BTreeMap::new();
        if !sources.is_empty() {
            kept = self.read_maps(management, pool.namespace_name(), &to).await?;
        }
        let mut new = Vec::new();
        for (map, data) in sources {
            if !to.has(&map.stored_name()) && !has_equal_version(&kept, map) {
                to.add(map, data.contains_key(TUNING));
                new.extend(manifests(data));
            }
        }
        kept.retain(|name, _| to.has(name));
        let refused = objections(&new, &kept, seen.is_in_place()).into_iter();
        self.found.block(refused.map(|why| format!("node pool {name} {why}")));
        // An older operator keeps its copy of a profile for as long as the pool has any.
        let gets_profile = new.iter().any(|it| it["kind"] == PROFILE);
        let lost = from.tuning.iter().filter(|it| !to.tuning.contains(it));
        self.found.block(lost.filter(|_| gets_profile).map(|old| {
            format!(
                "node pool {name} would get a PerformanceProfile and lose {old}: an older operator \
                 then keeps both; run --remove-config {old} first"
            )
        }));
        Ok(PoolConfig {
            name,
            from,
            to,
            spec: changes.spec.clone(),
            rolled_out: Some(rolled_out(pool).to_owned()),
            keeps_release: true,
            has_backlog: is_held_for_config(pool)
                && !is_halted(pool)
                && pool.annotation(PAUSED_AT).is_some_and(|it| !it.ends_with(&self.fingerprint)),
        })
    }

    fn warn(&mut self, state: &HostedObservation, changes: &ConfigChanges) {
        let Self { work, found, .. } = self;
        let is_used = |name: &&String| {
            let mut references = work.pools.iter().flat_map(|pool| pool.from.all());
            references.any(|reference| is_version_of(reference, name))
        };
        let unused = changes.removed.iter().filter(|name| *name != REROLL && !is_used(name));
        found.warn(unused.map(|name| format!("no chosen node pool has {name}")));
        for pool in &state.pools {
            let name = pool.name();
            let is_early = !work.spec.is_empty() || is_held(pool);
            let what = match (work.hold(name), work.pool(name)) {
                _ if pool.spec.platform.kind == "None" => {
                    "is left alone: on the platform None its nodes are configured by hand"
                }
                _ if work.unchanged.iter().any(|it| it == name) => continue,
                (Some(_), Some(_)) if is_early => "is paused until its gate, and does not scale",
                (Some(_), None) => "is still paused after this run, and does not scale",
                (None, _) if !work.spec.is_empty() && NodePoolSummary::of(pool).nodes > 0 => {
                    "rolls when its own pause is lifted"
                }
                _ => continue,
            };
            found.warn([format!("node pool {name} {what}")]);
        }
    }

    /// P62. `is_all` if the run has nothing else to do.
    pub(crate) fn check(&self, is_all: bool) -> Check {
        let mut found = self.found.clone();
        if is_all && self.work.is_done {
            let line = "the hosted cluster and the chosen node pools have these changes already: \
                        there is nothing to do";
            found.block([line.to_owned()]);
        }
        found.fine("each node pool rolls only after its gate");
        let remedy = if found.blocks() {
            "correct the changes or the cluster, and plan again"
        } else {
            "keep pauses short: a machine that is replaced in a paused pool may not boot, and a \
             backup in the namespace may unpause it"
        };
        checks::CHANGES.judge(found, remedy)
    }
}

/// A stored name follows the text, so another layout of the same values has another name.
fn has_equal_version(kept: &BTreeMap<String, MapData>, map: &NodeConfigMap) -> bool {
    let mut versions = kept.iter().filter(|(name, _)| **name != map.name && stem(name) == map.name);
    !map.data.is_empty() && versions.any(|(_, data)| have_same_values(data, &map.data))
}
