//! What other people and controllers do to the clusters.

use chrono::TimeDelta;
use serde_json::{Value, json};
use windlass_judge::Word;
use windlass_sim::Sim;
use windlass_sim::check::paused_checks;
use windlass_sim::scenario::{PayloadFailure, When, WorldFault};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{
    MACHINECONFIGPOOLS, MACHINECONFIGS, MACHINEHEALTHCHECKS, NODES,
};

use super::cluster::Reconciler;
use super::machine::context;
use super::play::Play;
use super::story::{Meddling, Trouble};

const GPU: &str = "gpu";
const GPU_ROLE: &str = "node-role.kubernetes.io/gpu";

/// The worker that neighbours pick on, and the one that changes its pool.
pub(super) const VICTIM: &str = "worker-0";
const MOVER: &str = "worker-1";

impl Play {
    pub(super) async fn meddle(&mut self, meddling: Meddling, cluster: usize) {
        let sim = self.clusters[cluster].sim.clone();
        let when =
            When { after_minutes: sim.clock().elapsed().as_secs_f64() / 60.0, ..When::default() };
        let fault = match meddling {
            Meddling::Reconcile { every_millis, times, everything } => {
                self.reconcilers.push(Reconciler {
                    cluster,
                    next_at: self.now(),
                    every: TimeDelta::milliseconds(every_millis.into()),
                    times_left: times,
                    everything,
                });
                return self.reconcile();
            }
            Meddling::NodeJoinsPool => return self.join_pool(cluster, &sim).await,
            Meddling::PoolGoes => return self.delete_pool(cluster, &sim).await,
            Meddling::NewMachineConfig => {
                WorldFault::MachineConfigAdded { when, pool: "worker".to_owned() }
            }
            Meddling::MachineDeleted => {
                WorldFault::MachineDeleted { when, node: VICTIM.to_owned() }
            }
            Meddling::Trouble(trouble, minutes) => {
                let until = self.now() + TimeDelta::minutes(minutes.into());
                self.trouble_until = self.trouble_until.max(until);
                if trouble == Trouble::ApiAway {
                    self.note_api_away(cluster, until);
                }
                fault_of(trouble, when, minutes.into())
            }
        };
        if !matches!(fault, WorldFault::JobsFail { .. }) {
            self.clusters[cluster].is_meddled_with = true;
        }
        let mut shown = serde_json::to_value(&fault).unwrap();
        shown.as_object_mut().unwrap().remove("when");
        self.write(&format!("# a fault of {}: {shown}", context(cluster)));
        sim.disturb(fault);
    }

    /// Lets each reconciler write that is due.
    pub(super) fn reconcile(&mut self) {
        let now = self.now();
        let mut due = Vec::new();
        for reconciler in self.reconcilers.iter_mut().filter(|it| it.next_at <= now) {
            reconciler.next_at = now + reconciler.every;
            reconciler.times_left -= 1;
            due.push((reconciler.cluster, reconciler.everything, reconciler.every));
        }
        self.reconcilers.retain(|it| it.times_left > 0);
        for (cluster, everything, every) in due {
            let sim = self.clusters[cluster].sim.clone();
            for pool in paused_pools(&sim) {
                self.unpause_pool(cluster, &pool);
                self.note_foreign_unpause(cluster, pool, every);
            }
            if everything && !paused_checks(sim.store()).is_empty() {
                self.oc(cluster, "annotate mhc -A --all cluster.x-k8s.io/paused-");
                unpause_health_checks(&sim);
            }
        }
    }

    pub(super) fn unpause_pool(&mut self, cluster: usize, pool: &str) {
        let patch = json!({"spec": {"paused": false}});
        self.oc(cluster, &format!("patch mcp {pool} --type merge -p '{patch}'"));
        let cluster = &mut self.clusters[cluster];
        let unpause = |pool: &mut Value| set_paused(pool, false, "reconciler");
        let store = cluster.sim.store();
        store.modify(&MACHINECONFIGPOOLS, None, pool, unpause).unwrap();
        if cluster.paused_by_hand.take_if(|it| *it == pool).is_some() {
            cluster.say(Word::UnpausePool(pool.to_owned()));
        }
    }

    fn oc(&mut self, cluster: usize, command: &str) {
        self.clusters[cluster].is_meddled_with = true;
        self.write(&format!("oc --context {} {command}", context(cluster)));
    }

    pub(super) async fn create_pool(&mut self, cluster: usize) {
        let store = self.clusters[cluster].sim.store().clone();
        if store.get(&MACHINECONFIGPOOLS, None, GPU).is_none() {
            self.write(&format!(
                "oc --context {} create -f empty-pool-{GPU}.yaml",
                context(cluster)
            ));
            store.create(&MACHINECONFIGPOOLS, new_pool()).unwrap();
            // The run may have listed the pools, and be about to request its hop.
            self.pass(TimeDelta::seconds(1)).await;
            self.note_new_pool(cluster, GPU);
            // Until it is rendered.
            self.pass(TimeDelta::seconds(29)).await;
        }
    }

    /// Pauses the pools with workers, and gives them a kernel argument.
    pub(super) async fn apply_change(&mut self) {
        let pools = self.setting.pools.split(',');
        let pools: Vec<&str> = pools.filter_map(|it| it.split('=').next()).collect();
        self.write(&format!("# on each: pause {pools:?}, oc apply -f 99-worker-audit.yaml"));
        for cluster in &self.clusters {
            let store = cluster.sim.store();
            for pool in &pools {
                let pause = |pool: &mut Value| set_paused(pool, true, "kubectl-patch");
                store.modify(&MACHINECONFIGPOOLS, None, pool, pause).unwrap();
            }
            let labels = json!({"machineconfiguration.openshift.io/role": "worker"});
            let config = json!({
                "apiVersion": "machineconfiguration.openshift.io/v1", "kind": "MachineConfig",
                "metadata": {"name": "99-worker-audit", "labels": labels},
                "spec": {"kernelArguments": ["audit=1"]},
            });
            store.create(&MACHINECONFIGS, config).unwrap();
        }
        // Until it is rendered, and the pools' status says so.
        self.pass(TimeDelta::minutes(2)).await;
    }

    async fn join_pool(&mut self, cluster: usize, sim: &Sim) {
        self.create_pool(cluster).await;
        // A run that has just been ended may be about to unpause the pool, which it has found empty.
        self.pass(TimeDelta::seconds(1)).await;
        if is_harmless_move(sim, GPU) {
            self.oc(cluster, &format!("label node {MOVER} {GPU_ROLE}="));
            let join = |node: &mut Value| node["metadata"]["labels"][GPU_ROLE] = "".into();
            sim.store().modify(&NODES, None, MOVER, join).unwrap();
        }
    }

    async fn delete_pool(&mut self, cluster: usize, sim: &Sim) {
        let store = sim.store();
        if store.get(&MACHINECONFIGPOOLS, None, GPU).is_none() || !is_harmless_move(sim, "worker") {
            return;
        }
        self.oc(cluster, &format!("label node {MOVER} {GPU_ROLE}-"));
        let leave = |node: &mut Value| {
            node["metadata"]["labels"].as_object_mut().unwrap().remove(GPU_ROLE);
        };
        store.modify(&NODES, None, MOVER, leave).unwrap();
        self.pass(TimeDelta::seconds(30)).await;
        self.oc(cluster, &format!("delete mcp {GPU}"));
        store.delete(&MACHINECONFIGPOOLS, None, GPU, &Preconditions::default()).unwrap();
    }
}

pub(super) fn paused_pools(sim: &Sim) -> Vec<String> {
    let mut pools = sim.store().list(&MACHINECONFIGPOOLS);
    pools.retain(|pool| pool["spec"]["paused"] == true);
    let name = |pool: &Value| pool["metadata"]["name"].as_str().unwrap().to_owned();
    pools.iter().map(|pool| name(pool)).collect()
}

/// A neighbour that moves a node into an open pool with another configuration reboots it, not windlass.
fn is_harmless_move(sim: &Sim, pool: &str) -> bool {
    let store = sim.store();
    let (Some(node), Some(pool)) =
        (store.get(&NODES, None, MOVER), store.get(&MACHINECONFIGPOOLS, None, pool))
    else {
        return false;
    };
    let content =
        |name: &Value| Some(store.get(&MACHINECONFIGS, None, name.as_str()?)?["spec"].clone());
    let has = content(
        &node["metadata"]["annotations"]["machineconfiguration.openshift.io/desiredConfig"],
    );
    pool["spec"]["paused"] == true || has == content(&pool["spec"]["configuration"]["name"])
}

/// As on an API server, the field now belongs to its last writer.
pub(super) fn set_paused(pool: &mut Value, paused: bool, writer: &str) {
    pool["spec"]["paused"] = paused.into();
    let managed = &pool["metadata"]["managedFields"];
    let mut entries = managed.as_array().cloned().unwrap_or_default();
    entries.retain(|entry| entry["manager"] != writer);
    for entry in &mut entries {
        if let Some(Value::Object(fields)) = entry.pointer_mut("/fieldsV1/f:spec") {
            fields.remove("f:paused");
        }
    }
    entries.push(json!({
        "manager": writer,
        "operation": "Update",
        "apiVersion": pool["apiVersion"],
        "time": pool["metadata"]["creationTimestamp"],
        "fieldsType": "FieldsV1",
        "fieldsV1": {"f:spec": {"f:paused": {}}},
    }));
    pool["metadata"]["managedFields"] = entries.into();
}

fn unpause_health_checks(sim: &Sim) {
    for check in sim.store().list(&MACHINEHEALTHCHECKS) {
        let text = |key| check["metadata"][key].as_str();
        let unpause = |check: &mut Value| {
            if let Some(annotations) = check["metadata"]["annotations"].as_object_mut() {
                annotations.remove("cluster.x-k8s.io/paused");
            }
        };
        sim.store()
            .modify(&MACHINEHEALTHCHECKS, text("namespace"), text("name").unwrap(), unpause)
            .unwrap();
    }
}

fn new_pool() -> Value {
    let role = "machineconfiguration.openshift.io/role";
    let roles = json!({"key": role, "operator": "In", "values": ["worker", GPU]});
    json!({
        "apiVersion": "machineconfiguration.openshift.io/v1",
        "kind": "MachineConfigPool",
        "metadata": {"name": GPU},
        "spec": {
            "machineConfigSelector": {"matchExpressions": [roles]},
            "nodeSelector": {"matchLabels": {GPU_ROLE: ""}},
        },
    })
}

fn fault_of(trouble: Trouble, when: When, lasting: f64) -> WorldFault {
    let minutes = Some(lasting);
    let node = VICTIM.to_owned();
    match trouble {
        Trouble::NewPdb => WorldFault::DrainBlocked { when, node, minutes },
        Trouble::NodeStuck => WorldFault::NodeStuck { when, node, minutes },
        Trouble::NodesDie(count) => WorldFault::NodesDie {
            when,
            after_minutes: 5.0,
            skip: 0,
            count: Some(count),
            off_minutes: minutes,
        },
        Trouble::OperatorDegraded => WorldFault::OperatorDegraded {
            when,
            operator: "ingress".to_owned(),
            reason: "Stuck".to_owned(),
            message: "it does not act".to_owned(),
            minutes,
        },
        Trouble::UpdateRefused => WorldFault::UpdateRefused {
            when,
            reason: PayloadFailure::RetrievePayload,
            version: None,
            minutes,
        },
        Trouble::HooksFail | Trouble::HooksHang => {
            WorldFault::JobsFail { when, hang: trouble == Trouble::HooksHang, minutes }
        }
        Trouble::ApiAway => WorldFault::ApiAway { when, minutes: lasting },
    }
}
