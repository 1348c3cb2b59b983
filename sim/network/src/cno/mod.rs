//! The network operator of releases 4.12 to 4.16, with its two control loops.
//!
//! One copies `network.config` into `network.operator`. The other validates `network.operator`,
//! deploys the plugins and writes the status of `network.config`. That status names a plugin before
//! any node runs it.

mod connectivity;
mod deploy;
mod live;
mod multus;
mod pods;
mod reboots;
mod spec;
mod subnets;
mod validate;

use chrono::{DateTime, Utc};
use semver::Version;
use serde_json::Value;
use windlass_sim_common::controllers::informer::ChangeSet;
use windlass_sim_common::controllers::{Controller, ReconcileContext, earlier};
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::resources::{
    CLUSTEROPERATORS, CLUSTERVERSIONS, CONFIGMAPS, NETWORKS_CONFIG, NETWORKS_OPERATOR,
};
use windlass_sim_common::world::graph::{ordinal, parse};
use windlass_sim_common::world::json::{ConditionValue, set_condition, text};
use windlass_sim_common::world::network::CLUSTER;
use windlass_sim_common::world::operators::NETWORK;
use windlass_sim_common::world::shape::NetworkPlugin;

use crate::egress::{self, Conversion};
use connectivity::Connectivity;
use multus::MultusRestarts;
use pods::DaemonPods;
use reboots::ProxyExceptions;
use spec::Spec;

/// Seconds from a change of `network.operator` to its effect.
const APPLIES_IN: std::ops::Range<u64> = 10..40;
/// Seconds until the operator notices what it does not watch: pools, DaemonSets, a request for a
/// live migration.
const RESYNC: u64 = 180;
/// The longest back-off after a failed pass, in seconds.
const MAX_BACK_OFF: u64 = 1000;
const OWN_NAMESPACE: &str = "openshift-network-operator";
/// The first minor release that converts egress objects only once the target is the default plugin.
const CONVERTS_AFTER_SWITCH: u64 = 16;
const EDIT_CONFIG: &str = "Use 'oc edit network.config.openshift.io cluster'";
const EDIT_OPERATOR: &str = "Use 'oc edit network.operator.openshift.io cluster'";

pub struct Cno {
    rng: Rng,
    /// The last observed spec of `network.operator`.
    seen: Value,
    applied: Option<Spec>,
    /// When `network.operator` is applied next.
    due: Option<DateTime<Utc>>,
    /// Why it was not applied.
    refusal: Option<ConditionValue>,
    /// What is wrong with either of the two objects.
    misconfigured: Option<ConditionValue>,
    pods: DaemonPods,
    multus: MultusRestarts,
    /// The last reported conditions.
    degraded: ConditionValue,
    progressing: ConditionValue,
    connectivity: Connectivity,
    /// Since when each pass has failed to convert the egress objects.
    failing_since: Option<DateTime<Utc>>,
    /// The boot of the node that it runs on, which is the first of the control plane.
    boot: String,
    exceptions: ProxyExceptions,
}

impl Cno {
    pub fn new(rng: Rng) -> Self {
        Self {
            multus: MultusRestarts::new(rng.fork("multus")),
            rng,
            seen: Value::Null,
            applied: None,
            due: None,
            refusal: None,
            misconfigured: None,
            pods: DaemonPods::default(),
            degraded: ConditionValue::no(),
            progressing: ConditionValue::no(),
            connectivity: Connectivity::Full,
            failing_since: None,
            boot: String::new(),
            exceptions: ProxyExceptions::default(),
        }
    }

    fn sync(&mut self, cx: &mut ReconcileContext<'_>) {
        let config = cx.store.get(&NETWORKS_CONFIG, None, CLUSTER);
        let (Some(config), Some(operator)) =
            (config, cx.store.get(&NETWORKS_OPERATOR, None, CLUSTER))
        else {
            return;
        };
        let mut spec = Spec(operator["spec"].clone());
        let previous = Spec::applied(self.applied.take(), &spec, &config["status"]);
        self.applied = Some(previous.clone());
        cx.shared.both_plugins = previous.is_live();
        let invalid = merge(cx, &config, &mut spec).err();
        let is_due = self.due.take_if(|at| *at <= cx.now).is_some();
        if is_due && spec.0["managementState"] != "Unmanaged" {
            if let Err(refusal) = self.apply(cx, &config, &previous, &mut spec) {
                self.refusal = Some(refusal);
            }
        } else if self.seen != spec.0 {
            self.due = earlier(self.due, Some(cx.in_seconds(self.rng.range(APPLIES_IN))));
        }
        cx.modify(&NETWORKS_OPERATOR, None, CLUSTER, |o| {
            // A client's concurrent write wins; it triggers another pass.
            if o["spec"] == operator["spec"] {
                o["spec"] = spec.0.clone();
            }
        });
        self.misconfigured = invalid.or_else(|| self.refusal.clone());
        // An idle cluster needs no timer.
        if !is_due
            || self.misconfigured.is_some()
            || !spec.target().is_empty()
            || live::is_in_progress(&config)
        {
            self.due = earlier(self.due, Some(cx.in_seconds(self.pause(cx.now))));
        }
        self.seen = spec.0;
    }

    /// Seconds until the next pass. A back-off that doubles is as long as all earlier ones together.
    fn pause(&self, now: DateTime<Utc>) -> u64 {
        let Some(since) = self.failing_since else {
            return RESYNC;
        };
        let failed_for = (now - since).num_seconds().unsigned_abs();
        failed_for.clamp(APPLIES_IN.start, MAX_BACK_OFF)
    }

    /// Starts the operator again after a reboot of its node, which ends a back-off.
    fn follow_host(&mut self, cx: &ReconcileContext<'_>) {
        let host = cx.informer.masters.first();
        let host = host.and_then(|node| cx.informer.nodes.get(node));
        let boot = host.map_or("", |node| text(node, "/status/nodeInfo/bootID"));
        if self.boot != boot {
            boot.clone_into(&mut self.boot);
            self.exceptions.sync(cx);
            if self.failing_since.take().is_some() {
                self.due = Some(cx.now);
            }
        }
    }

    /// Whether a ConfigMap that the operator watches cuts its back-off short.
    fn is_prompted(&self, change_set: &ChangeSet) -> bool {
        self.failing_since.is_some()
            && change_set.keys(&CONFIGMAPS).any(|(ns, _)| ns == OWN_NAMESPACE)
    }

    fn apply(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        config: &Value,
        previous: &Spec,
        spec: &mut Spec,
    ) -> Result<(), ConditionValue> {
        *spec = accept(cx, previous, spec, &config["status"])?;
        self.applied = Some(spec.clone());
        let keeps_multus = multus::only_restarts(&release(cx), previous, spec);
        deploy::apply(cx, previous, spec, keeps_multus);
        if keeps_multus {
            self.multus.begin(cx);
        }
        reboots::sync_ipsec(cx, previous, spec);
        if let Err(error) = convert_egress(cx, previous, spec) {
            // The real operator only logs this, and never gets to the status.
            tracing::debug!(error, "failed to migrate egress objects");
            self.failing_since.get_or_insert(cx.now);
            return Ok(());
        }
        self.failing_since = None;
        let mut updated = config.clone();
        spec.write_status(previous, &mut updated["status"]);
        let rollout = live::is_in_progress(config).then(|| deploy::rollout(cx)).flatten();
        if live::is_requested(cx, config) && rollout.is_none() {
            let conditions = live::conditions(cx, config, spec).map_err(|why| {
                ConditionValue::new(
                    "True",
                    "StatusError",
                    format!("Could not update cluster configuration status: {why}"),
                )
            })?;
            for (kind, condition) in conditions {
                set_condition(&mut updated, kind, &condition, cx.now);
            }
        }
        report(cx, "Progressing", &mut self.progressing, rollout);
        if updated != *config {
            cx.modify(&NETWORKS_CONFIG, None, CLUSTER, |c| {
                c["status"] = updated["status"].take();
            });
        }
        self.refusal = None;
        Ok(())
    }
}

impl Controller for Cno {
    fn name(&self) -> &'static str {
        "cno"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        change_set.of(&NETWORKS_CONFIG)
            || change_set.of(&NETWORKS_OPERATOR)
            || !change_set.nodes.is_empty()
            || self.is_prompted(change_set)
            || (self.pods.are_missing() && change_set.of(&CLUSTEROPERATORS))
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        self.follow_host(cx);
        if self.is_prompted(cx.change_set) {
            self.due = Some(cx.now);
        }
        let changed = cx.change_set.of(&NETWORKS_CONFIG) || cx.change_set.of(&NETWORKS_OPERATOR);
        if changed || self.applied.is_none() || self.due.is_some_and(|at| at <= cx.now) {
            self.sync(cx);
            // Still due only if one of the two objects was deleted.
            self.due.take_if(|at| *at <= cx.now);
        }
        let due = earlier(self.due, self.pods.follow(cx));
        let due = earlier(due, self.multus.follow(cx));
        if cx.shared.faults.degraded(NETWORK) {
            // The end of the fault clears the condition.
            self.degraded = ConditionValue::no();
        } else {
            let degraded = self.misconfigured.clone().or_else(|| self.pods.hung(cx));
            report(cx, "Degraded", &mut self.degraded, degraded);
        }
        earlier(due, self.connectivity.follow(cx, &mut self.rng))
    }
}

fn release(cx: &ReconcileContext<'_>) -> Version {
    let version = cx.store.get(&CLUSTERVERSIONS, None, "version");
    parse(
        version
            .as_deref()
            .map_or(cx.shared.shape.version.as_str(), |v| text(v, "/status/desired/version")),
    )
}

/// Copies `network.config` into the operator's spec; a live migration does so step by step.
fn merge(cx: &ReconcileContext<'_>, config: &Value, spec: &mut Spec) -> Result<(), ConditionValue> {
    let failed = |reason, what: &str, why: &str| {
        ConditionValue::new("True", reason, format!("{what} ({why}). {EDIT_CONFIG} to fix."))
    };
    let invalid =
        |why: String| failed("InvalidClusterConfig", "The cluster configuration is invalid", &why);
    subnets::validate_cluster(&config["spec"]).map_err(invalid)?;
    if live::is_requested(cx, config) {
        live::validate(cx, config, spec).map_err(invalid)?;
        live::advance(cx, config, spec).map_err(|why| {
            failed("NetworkTypeMigrationFailed", "Failed to process SDN live migration", why)
        })?;
    } else {
        spec.set_type(text(config, "/spec/networkType"));
        // Without the annotation, the operator drops the fields that it had set.
        if live::is_in_progress(config) && spec.is_live() {
            spec.set_migration(Value::Null);
        }
    }
    spec.copy_ranges(&config["spec"]);
    Ok(())
}

/// The spec with its defaults, if it is valid and safe to apply.
fn accept(
    cx: &ReconcileContext<'_>,
    previous: &Spec,
    spec: &Spec,
    status: &Value,
) -> Result<Spec, ConditionValue> {
    let minor = ordinal(&release(cx));
    let list = |errors: Vec<String>| {
        (!errors.is_empty()).then(|| format!("invalid configuration: [{}]", errors.join(" ")))
    };
    let refuse =
        |message: String| Err(ConditionValue::new("True", "InvalidOperatorConfig", message));
    if let Some(why) = list(validate::settings(spec, minor)) {
        return refuse(format!(
            "The operator configuration is invalid ({why}). {EDIT_OPERATOR} to fix."
        ));
    }
    let mut filled = spec.clone();
    if let Some(migration) =
        filled.0.get_mut("migration").and_then(Value::as_object_mut).filter(|_| minor < live::SINCE)
    {
        // The CRD of these releases has no such field.
        migration.remove("mode");
    }
    filled.fill_defaults(previous, deploy::host_mtu(cx));
    if let Some(why) = list(validate::change(previous, &filled, status, minor)) {
        return refuse(format!(
            "Not applying unsafe configuration change: {why}. {EDIT_OPERATOR} to undo the change."
        ));
    }
    Ok(filled)
}

fn convert_egress(cx: &ReconcileContext<'_>, previous: &Spec, spec: &Spec) -> Result<(), String> {
    if spec.target().is_empty() {
        // The other plugin's CRDs exist only during a migration, and take their objects with them.
        let mut unused = NetworkPlugin::ALL
            .into_iter()
            .filter(|plugin| !previous.target().is_empty() && !spec.deploys(*plugin));
        return unused
            .try_for_each(|plugin| egress::forget(cx.store, plugin))
            .map_err(|error| error.to_string());
    }
    let minor = ordinal(&release(cx));
    let features = &spec.0["migration"]["features"];
    let conversion =
        Conversion { store: cx.store, features, minor, platform: cx.shared.shape.platform };
    let converted = match NetworkPlugin::named(spec.target()) {
        Some(NetworkPlugin::Kuryr) | None => {
            return Err(format!("{} is not a target of a migration", spec.target()));
        }
        Some(_) if minor >= CONVERTS_AFTER_SWITCH && spec.target() != spec.network_type() => Ok(()),
        Some(NetworkPlugin::Ovn) => conversion.forward(),
        Some(NetworkPlugin::Sdn) => conversion.back(previous.deploys(NetworkPlugin::Sdn)),
    };
    converted.map_err(|error| error.to_string())
}

/// Writes a changed condition to `network.operator` and the ClusterOperator. `None` means `False`.
fn report(
    cx: &ReconcileContext<'_>,
    kind: &str,
    value: &mut ConditionValue,
    condition: Option<ConditionValue>,
) {
    let condition = condition.unwrap_or_else(ConditionValue::no);
    if *value != condition {
        for (resource, name) in [(&NETWORKS_OPERATOR, CLUSTER), (&CLUSTEROPERATORS, NETWORK)] {
            cx.modify(resource, None, name, |o| {
                set_condition(o, kind, &condition, cx.now);
            });
        }
        *value = condition;
    }
}
