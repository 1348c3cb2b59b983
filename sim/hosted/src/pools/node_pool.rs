//! The hypershift operator's NodePool controller.

use std::sync::Arc;

use serde_json::{Value, json};
use windlass_sim_common::store::ResourceType;
use windlass_sim_common::store::resources::{
    AGENTMACHINES, AWSMACHINES, CAPI_MACHINEDEPLOYMENTS, CAPI_MACHINEHEALTHCHECKS, CAPI_MACHINES,
    CAPI_MACHINESETS, HOSTEDCLUSTERS, KUBEVIRTMACHINES, NODEPOOLS,
};
use windlass_sim_common::world::json::{
    annotate, annotation, condition, condition_is, has_annotation, name, namespace, put, text,
};

use super::common::{
    CLUSTER_NAME, CURRENT_CONFIG, CURRENT_CONFIG_VERSION, MACHINE_TEMPLATE, MAX_UNAVAILABLE,
    NODE_POOL, RELEASE_VERSION, TARGET_CONFIG_VERSION, TIMEOUTS, WantedNodes, delete_machine,
    of_pool, scaled,
};
use super::conditions::{self, PoolConditions};
use super::config::PoolManifests;
use super::{api_proxy, tuning, user_data};
use crate::context::{
    CAPI_PAUSED, FINALIZER, HostedContext, content, count, is_deleting, no, reconciliation_active,
    spec_id, stamp, unannotate, yes,
};
use crate::core_config::trust_bundle_error;
use crate::guest::Guest;
use crate::ledger::DestructionCause;
use crate::operator::control_plane_image;
use crate::releases::look_up;
use crate::state::ClusterKey;

pub(crate) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    if !cx.operator_runs() {
        return;
    }
    let cluster = cx.living(&HOSTEDCLUSTERS, &key.namespace, &key.name);
    for pool in cx.store.list_in(&NODEPOOLS, &key.namespace) {
        if pool["spec"]["clusterName"] != key.name {
            continue;
        }
        match &cluster {
            Some(_) if is_deleting(&pool) => delete(cx, key, &pool, DestructionCause::PoolDeleted),
            None if is_deleting(&pool) => delete(cx, key, &pool, DestructionCause::ClusterDeleted),
            Some(cluster) if cx.has_noticed(&pool) => NodePoolRound {
                cx,
                ns: key.control_plane(),
                guest: &cx.state.guests[key],
                cluster,
                pool: &pool,
            }
            .run(),
            Some(_) | None => {}
        }
    }
}

/// Deletes what belongs to a pool, and lets the pool go once its machines are gone.
fn delete(cx: &HostedContext<'_>, key: &ClusterKey, pool: &Value, cause: DestructionCause) {
    let ns = key.control_plane();
    for r in [&CAPI_MACHINEDEPLOYMENTS, &CAPI_MACHINESETS, &CAPI_MACHINEHEALTHCHECKS] {
        for object in of_pool(cx, r, &ns, pool) {
            cx.delete(r, &ns, name(&object));
        }
    }
    let machines = of_pool(cx, &CAPI_MACHINES, &ns, pool);
    for machine in &machines {
        delete_machine(cx, &cx.state.guests[key], machine, cause);
    }
    if machines.is_empty() {
        cx.finalize(&NODEPOOLS, pool, FINALIZER);
    }
}

/// One round for one pool.
struct NodePoolRound<'a> {
    cx: &'a HostedContext<'a>,
    /// The control plane's namespace.
    ns: String,
    guest: &'a Guest,
    cluster: &'a Value,
    pool: &'a Value,
}

impl NodePoolRound<'_> {
    fn run(&self) {
        let Self { cx, pool, .. } = *self;
        let machines = of_pool(cx, &CAPI_MACHINES, &self.ns, pool);
        let mut found = conditions::early(pool);
        let rolled = self.roll(&machines, &mut found);
        let seen = spec_id(pool);
        cx.edit(&NODEPOOLS, pool, |pool| {
            if spec_id(pool) != seen {
                return;
            }
            self.adopt(pool);
            for (kind, value) in &found {
                stamp(pool, kind, value, cx.now);
            }
            put(&mut pool["status"], "nodesInfo", conditions::nodes_info(cx, self.pool, &machines));
            if let Some((group, target)) = &rolled {
                report_rollout(pool, group, target);
            }
        });
    }

    fn adopt(&self, pool: &mut Value) {
        let metadata = &mut pool["metadata"];
        let mut finalizers = metadata["finalizers"].as_array().cloned().unwrap_or_default();
        if !finalizers.iter().any(|finalizer| finalizer == FINALIZER) {
            finalizers.push(json!(FINALIZER));
            metadata["finalizers"] = json!(finalizers);
        }
        metadata["ownerReferences"] = json!([{
            "apiVersion": self.cluster["apiVersion"],
            "kind": self.cluster["kind"],
            "name": name(self.cluster),
            "uid": self.cluster["metadata"]["uid"],
        }]);
    }

    /// Stops at the first thing that is invalid, so that later conditions stay as they were.
    fn roll(
        &self,
        machines: &[Arc<Value>],
        found: &mut PoolConditions,
    ) -> Option<(Arc<Value>, WantedNodes)> {
        let Self { cx, cluster, pool, .. } = *self;
        let image = text(pool, "/spec/release/image");
        let release = conditions::release(cx, cluster, pool)
            .map_err(|why| format!("Failed to get release image: {why}"));
        let using = format!("Using release image: {image}");
        let release = validate(found, "ValidReleaseImage", &using, release)?;
        let active = reconciliation_active(pool, "ReconciliationActive", cx.now);
        found.extend([("ValidArchPlatform", yes("")), ("ReconciliationActive", active)]);
        let manifests = PoolManifests::read(cx, cluster, pool);
        let manifests = validate(found, "ValidMachineConfig", "", manifests)?;
        let target = manifests.wanted(cx, cluster, pool, release);
        let group = cx.get(self.group_type(), &self.ns, name(pool));
        found.extend(conditions::late(
            cx,
            cluster,
            pool,
            &target,
            &group.unwrap_or_default(),
            machines,
        ));
        if trust_bundle_error(cx, cluster).is_some() {
            return None;
        }
        // The operator asks the control plane's wanted release what it can do.
        look_up(cx, cluster, control_plane_image(cluster)).ok()?;
        let tuned = tuning::follow(cx, &self.ns, pool);
        validate(found, "ValidTuningConfig", "", tuned)?;
        self.apply(&target, found).map(|group| (group, target))
    }

    fn group_type(&self) -> &'static ResourceType {
        if self.is_in_place() { &CAPI_MACHINESETS } else { &CAPI_MACHINEDEPLOYMENTS }
    }

    fn is_in_place(&self) -> bool {
        self.pool["spec"]["management"]["upgradeType"] == "InPlace"
    }

    /// Writes the pool's MachineDeployment or MachineSet and returns it, unless the pool must wait.
    fn apply(&self, target: &WantedNodes, found: &mut PoolConditions) -> Option<Arc<Value>> {
        let Self { cx, pool, .. } = *self;
        let r = self.group_type();
        if self.cluster["status"]["kubeconfig"].is_null() {
            return None;
        }
        if cx.waits_for_pause(pool) {
            self.pause(target);
            return None;
        }
        api_proxy::config(cx, self.cluster, &target.version)?;
        self.guest.lock().targets.insert(
            name(pool).to_owned(),
            format!("{} {}", target.config_version, target.template),
        );
        user_data::write(cx, self.guest, &target.user_data(pool));
        if target.payload_error.is_some() {
            let user_data = target.user_data(pool);
            self.guest.lock().unserved.insert(user_data);
        }
        cx.ensure(r, &self.ns, name(pool), || {
            let mut group = self.fields();
            self.shape_group(&mut group, target);
            group
        });
        let group = cx.modify(r, &self.ns, name(pool), |group| {
            self.shape_group(group, target);
        })?;
        let template = if annotation(pool, MACHINE_TEMPLATE) == target.template {
            no("AsExpected", "")
        } else {
            yes(format!(
                "platform machine template update in progress. Target template: {}",
                target.template
            ))
        };
        found.push(("UpdatingPlatformMachineTemplate", template));
        if let Some(mut ready) = condition(&group, "Ready").map(content) {
            if ready.reason.is_empty() {
                "AsExpected".clone_into(&mut ready.reason);
            }
            found.push(("Ready", ready));
        }
        self.apply_health_check(found);
        Some(group)
    }

    fn pause(&self, target: &WantedNodes) {
        let Self { cx, pool, .. } = *self;
        let group = cx.modify(self.group_type(), &self.ns, name(pool), |group| {
            annotate(group, CAPI_PAUSED, "true");
        });
        if let Some(group) = group
            && user_data::is_swept(cx, self.cluster)
        {
            user_data::hold(cx, self.guest, &group, &target.user_data(pool));
        }
    }

    /// The first fields of a Cluster API object of this pool.
    fn fields(&self) -> Value {
        let infra_id = &self.cluster["spec"]["infraID"];
        json!({
            "metadata": {
                "labels": { CLUSTER_NAME: infra_id },
                "annotations": { NODE_POOL: self.reference() },
            },
            "spec": { "clusterName": infra_id, "selector": { "matchLabels": self.labels() } },
        })
    }

    fn reference(&self) -> String {
        format!("{}/{}", namespace(self.pool), name(self.pool))
    }

    /// The labels of the pool's machines.
    fn labels(&self) -> Value {
        let infra_id = text(self.cluster, "/spec/infraID");
        let own = format!("{infra_id}-{}-{}", name(self.cluster), name(self.pool));
        json!({ CLUSTER_NAME: infra_id, &own: own })
    }

    fn shape_group(&self, group: &mut Value, target: &WantedNodes) {
        let spec = &self.pool["spec"];
        unannotate(group, CAPI_PAUSED);
        let replicas = if spec["autoScaling"].is_null() {
            count(spec, "/replicas")
        } else {
            count(group, "/spec/replicas")
                .min(count(spec, "/autoScaling/max"))
                .max(count(spec, "/autoScaling/min"))
        };
        group["spec"]["replicas"] = json!(replicas);
        group["spec"]["template"] = self.template(target);
        if self.is_in_place() {
            let allowed = scaled(
                &spec["management"]["inPlace"]["maxUnavailable"],
                count(spec, "/replicas"),
                false,
            );
            annotate(group, MAX_UNAVAILABLE, &allowed.max(1).to_string());
            annotate(group, TARGET_CONFIG_VERSION, &target.config_version);
            if !has_annotation(group, CURRENT_CONFIG_VERSION) {
                annotate(group, CURRENT_CONFIG_VERSION, &target.config_version);
            }
        } else {
            let replace = &spec["management"]["replace"];
            group["spec"]["strategy"] = json!({ "type": replace["strategy"] });
            put(&mut group["spec"]["strategy"], "rollingUpdate", replace["rollingUpdate"].clone());
        }
    }

    fn template(&self, target: &WantedNodes) -> Value {
        let spec = &self.pool["spec"];
        let platform: &ResourceType = match text(spec, "/platform/type") {
            "Agent" => &AGENTMACHINES,
            "KubeVirt" => &KUBEVIRTMACHINES,
            _ => &AWSMACHINES,
        };
        let mut template = json!({
            "metadata": { "labels": self.labels(), "annotations": { NODE_POOL: self.reference() } },
            "spec": {
                "clusterName": self.cluster["spec"]["infraID"],
                "version": target.version,
                "bootstrap": { "dataSecretName": target.user_data(self.pool) },
                "infrastructureRef": {
                    "apiVersion": platform.api_version(),
                    "kind": format!("{}Template", platform.kind),
                    "namespace": self.ns,
                    "name": target.template,
                },
            },
        });
        for timeout in TIMEOUTS {
            put(&mut template["spec"], timeout, spec[timeout].clone());
        }
        if !self.is_in_place() {
            annotate(&mut template, RELEASE_VERSION, &target.version);
        }
        template
    }

    /// An annotation that pauses the check stays.
    fn apply_health_check(&self, found: &mut PoolConditions) {
        let Self { cx, pool, .. } = *self;
        if pool["spec"]["management"]["autoRepair"] != true {
            cx.delete(&CAPI_MACHINEHEALTHCHECKS, &self.ns, name(pool));
            found.push(("AutorepairEnabled", no("AsExpected", "")));
            return;
        }
        if !condition_is(pool, "ReachedIgnitionEndpoint", "True") {
            return;
        }
        cx.ensure(&CAPI_MACHINEHEALTHCHECKS, &self.ns, name(pool), || {
            let timeout =
                if pool["spec"]["platform"]["type"] == "Agent" { "16m0s" } else { "8m0s" };
            let unready = ["False", "Unknown"]
                .map(|status| json!({ "type": "Ready", "status": status, "timeout": timeout }));
            let mut check = self.fields();
            check["spec"]["unhealthyConditions"] = json!(unready);
            check["spec"]["maxUnhealthy"] = json!(2);
            check["spec"]["nodeStartupTimeout"] = json!("20m0s");
            check
        });
        found.push(("AutorepairEnabled", yes("")));
    }
}

/// Reports a validation in its condition.
fn validate<T>(
    found: &mut PoolConditions,
    kind: &'static str,
    message: &str,
    result: Result<T, String>,
) -> Option<T> {
    let value = match &result {
        Ok(_) => yes(message),
        Err(why) => no("ValidationFailed", why),
    };
    found.push((kind, value));
    result.ok()
}

/// The pool's version and hashes move only when all nodes are there.
fn report_rollout(pool: &mut Value, group: &Value, target: &WantedNodes) {
    pool["status"]["replicas"] = json!(count(group, "/status/availableReplicas"));
    let is_complete = if group["kind"] == CAPI_MACHINESETS.kind {
        annotation(group, CURRENT_CONFIG_VERSION) == target.config_version
    } else {
        let counts = ["/status/replicas", "/status/updatedReplicas", "/status/availableReplicas"];
        group["status"]["observedGeneration"] == group["metadata"]["generation"]
            && counts.iter().all(|at| count(group, at) == count(group, "/spec/replicas"))
    };
    if is_complete {
        pool["status"]["version"] = json!(target.version);
        annotate(pool, CURRENT_CONFIG, &target.config);
        annotate(pool, CURRENT_CONFIG_VERSION, &target.config_version);
        annotate(pool, MACHINE_TEMPLATE, &target.template);
    }
}
