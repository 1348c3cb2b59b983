//! What operators do once OLM has installed them.

use std::collections::BTreeMap;
use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::disruption::{Cause, Kind};
use windlass_sim_common::store::resources::{
    CEPHCLUSTERS, CLUSTERSERVICEVERSIONS, CONFIGMAPS, DEPLOYMENTS, HYPERCONVERGEDS, INSTALLPLANS,
    MACHINECONFIGPOOLS, MULTICLUSTERENGINES, OPERATORCONDITIONS, SRIOVNETWORKNODESTATES,
    STORAGECLUSTERS, SUBSCRIPTIONS, VIRTUALMACHINEINSTANCES,
};
use windlass_sim_common::world::graph::{name_of, parse};
use windlass_sim_common::world::json::{annotation, label, name, text};
use windlass_sim_common::world::shape::{OlmOperator, OlmTrouble};
use windlass_sim_common::world::virtual_machines::OUTDATED;

use super::plans::PlanCauses;
use super::queue::{OlmQueue, OlmTask};
use super::writes::change;
use crate::bundle::VIRTUALIZATION;
use crate::catalog::{self, ENGINE, OCS, ODF, SRIOV, STORAGE};
use crate::objects::{declare_upgradeable, package_of};
use crate::products::{self, CEPH_CLUSTER, ENGINE_OBJECT, POOL_STATE, STORAGE_CLUSTER};

/// How long after the start of the first hop a veto ends.
const VETO: TimeDelta = TimeDelta::hours(6);
/// How long after the start of a drain SR-IOV unpauses its pool.
const SRIOV_DRAIN: TimeDelta = TimeDelta::minutes(20);

#[derive(Default)]
pub(super) struct ProductOperators {
    /// By package: the CSV that ran last, and when it has updated what it manages.
    rollouts: BTreeMap<&'static str, (String, Option<DateTime<Utc>>)>,
    /// Whether the HyperConverged had no workload update methods when it was last seen.
    are_machines_held: bool,
    is_veto_over: bool,
    /// When SR-IOV began its last drain, unless that was before the simulation.
    sriov_drain: Option<DateTime<Utc>>,
}

/// The operator of a product that runs now.
struct RunningProduct<'a> {
    package: &'static str,
    namespace: &'a str,
    csv: &'a str,
    version: &'a str,
}

impl ProductOperators {
    pub(super) fn sync(
        &mut self,
        cx: &ReconcileContext<'_>,
        queue: &mut OlmQueue,
        causes: &mut PlanCauses,
    ) {
        let olm = &cx.shared.shape.add_ons.olm;
        for listing in catalog::listings(olm) {
            let is_vetoing =
                listing.operator == OlmOperator::Anchor && olm.suffers(OlmTrouble::Veto);
            if OlmOperator::INVENTED.contains(&listing.operator) && !is_vetoing {
                continue;
            }
            let csvs = cx.store.list_in(&CLUSTERSERVICEVERSIONS, listing.namespace);
            let newest = csvs
                .iter()
                .filter(|csv| package_of(csv) == listing.package)
                .filter(|csv| matches!(text(csv, "/status/phase"), "Succeeded" | "Replacing"))
                .max_by_key(|csv| parse(text(csv, "/spec/version")));
            let Some(csv) = newest else { continue };
            let product = RunningProduct {
                package: listing.package,
                namespace: listing.namespace,
                csv: name(csv),
                version: text(csv, "/spec/version"),
            };
            match listing.package {
                VIRTUALIZATION => self.virtualization(cx, queue, &product),
                ODF => lead_dependents(cx, causes, &product),
                OCS => self.storage(cx, queue, &product),
                SRIOV => self.sriov(cx, queue, &product),
                ENGINE => self.engine(cx, queue, &product),
                _ if is_vetoing => self.end_veto(cx, queue, &product),
                _ => {}
            }
        }
    }

    /// `Some(false)` while a new operator updates what it manages, then `Some(true)` once.
    fn roll(
        &mut self,
        queue: &mut OlmQueue,
        product: &RunningProduct<'_>,
        seconds: Range<u64>,
    ) -> Option<bool> {
        let known = self.rollouts.entry(product.package);
        let (csv, end) = known.or_insert_with(|| (product.csv.to_owned(), None));
        if csv != product.csv {
            product.csv.clone_into(csv);
            *end = Some(queue.after(seconds));
        }
        let is_done = queue.has_reached((*end)?, OlmTask::Products);
        end.take_if(|_| is_done);
        Some(is_done)
    }

    fn virtualization(
        &mut self,
        cx: &ReconcileContext<'_>,
        queue: &mut OlmQueue,
        product: &RunningProduct<'_>,
    ) {
        let Some(object) = cx.store.get(&HYPERCONVERGEDS, Some(product.namespace), VIRTUALIZATION)
        else {
            return;
        };
        if let Some(is_done) = self.roll(queue, product, 120..240) {
            product.veto(cx, !is_done);
            change(cx, &HYPERCONVERGEDS, &object, |object| {
                products::report_virtualization(object, product.version, is_done, cx.now);
            });
            for machine in cx.store.list(&VIRTUALMACHINEINSTANCES).iter().filter(|_| is_done) {
                change(cx, &VIRTUALMACHINEINSTANCES, machine, |machine| {
                    machine["metadata"]["labels"][OUTDATED] = json!("");
                });
            }
        }
        let is_held =
            object["spec"]["workloadUpdateStrategy"]["workloadUpdateMethods"] == json!([]);
        let was_held = std::mem::replace(&mut self.are_machines_held, is_held);
        if !is_held && migrate_outdated(cx) {
            let cause = if was_held { Cause::Client } else { Cause::Automatic };
            cx.store.note_disruption(Kind::WorkloadUpdate, "", "", cause);
        }
    }

    fn storage(
        &mut self,
        cx: &ReconcileContext<'_>,
        queue: &mut OlmQueue,
        product: &RunningProduct<'_>,
    ) {
        if let Some(is_done) = self.roll(queue, product, 360..720) {
            cx.modify(&STORAGECLUSTERS, Some(STORAGE), STORAGE_CLUSTER, |object| {
                products::report_storage(object, product.version, is_done);
            });
            cx.modify(&CEPHCLUSTERS, Some(STORAGE), CEPH_CLUSTER, |object| {
                products::report_ceph(object, is_done);
            });
        }
    }

    /// After an update its nodes are in progress until their pool is no longer behind. A drain
    /// waits for the same, and not for a pause. Afterwards it ends any pause of the pool.
    fn sriov(
        &mut self,
        cx: &ReconcileContext<'_>,
        queue: &mut OlmQueue,
        product: &RunningProduct<'_>,
    ) {
        let Some(pool) = cx.store.get(&MACHINECONFIGPOOLS, None, "worker") else {
            return;
        };
        let is_behind =
            pool["spec"]["configuration"]["name"] != pool["status"]["configuration"]["name"];
        let mut asking = cx.store.list(&SRIOVNETWORKNODESTATES);
        asking.retain(|state| products::asks_for_drain(state));
        let is_marked = annotation(&pool, POOL_STATE) == "Paused";
        if !is_marked && let Some(state) = asking.first() {
            if is_behind {
                return;
            }
            self.sriov_drain = Some(cx.now);
            change(cx, &MACHINECONFIGPOOLS, &pool, |pool| {
                products::pause_for_sriov(pool, true);
            });
            change(cx, &SRIOVNETWORKNODESTATES, state, |state| {
                products::report_drain(state, true);
            });
        }
        if is_marked || !asking.is_empty() {
            let began = self.sriov_drain.unwrap_or(cx.shared.started);
            if !queue.has_reached(began + SRIOV_DRAIN, OlmTask::Products) {
                return;
            }
            change(cx, &MACHINECONFIGPOOLS, &pool, |pool| {
                products::pause_for_sriov(pool, false);
            });
        }
        let is_busy = self.roll(queue, product, 60..120) == Some(false);
        for state in cx.store.list(&SRIOVNETWORKNODESTATES) {
            let waits = is_behind && state["status"]["syncStatus"] == "InProgress";
            change(cx, &SRIOVNETWORKNODESTATES, &state, |state| {
                products::report_drain(state, false);
                if is_busy || waits {
                    state["status"]["syncStatus"] = json!("InProgress");
                }
            });
        }
    }

    fn engine(
        &mut self,
        cx: &ReconcileContext<'_>,
        queue: &mut OlmQueue,
        product: &RunningProduct<'_>,
    ) {
        let Some(is_done) = self.roll(queue, product, 180..360) else {
            return;
        };
        product.veto(cx, !is_done);
        cx.modify(&MULTICLUSTERENGINES, None, ENGINE_OBJECT, |object| {
            products::report_engine(object, product.version, is_done);
        });
        if let Some(release) = products::engine_release(cx.store).filter(|_| is_done) {
            update_hypershift(cx, product.version, &name_of(release));
        }
    }

    fn end_veto(
        &mut self,
        cx: &ReconcileContext<'_>,
        queue: &mut OlmQueue,
        product: &RunningProduct<'_>,
    ) {
        if let Some(hop) = cx.shared.accepted.first().filter(|_| !self.is_veto_over)
            && queue.has_reached(*hop + VETO, OlmTask::Products)
        {
            self.is_veto_over = true;
            product.veto(cx, false);
        }
    }
}

impl RunningProduct<'_> {
    fn veto(&self, cx: &ReconcileContext<'_>, is_busy: bool) {
        let why = format!("the update to {} is in progress", self.version);
        cx.modify(&OPERATORCONDITIONS, Some(self.namespace), self.csv, |object| {
            declare_upgradeable(object, is_busy.then_some(why.as_str()), cx.now);
        });
    }
}

/// Starts a live migration of each outdated VM; returns whether there was one.
fn migrate_outdated(cx: &ReconcileContext<'_>) -> bool {
    let mut machines = cx.store.list(&VIRTUALMACHINEINSTANCES);
    machines.retain(|one| {
        label(one, OUTDATED).is_some() && text(one, "/status/evacuationNodeName").is_empty()
    });
    for machine in &machines {
        change(cx, &VIRTUALMACHINEINSTANCES, machine, |machine| {
            machine["status"]["evacuationNodeName"] = machine["status"]["nodeName"].clone();
        });
    }
    !machines.is_empty()
}

/// ODF keeps its dependents in its own release's channel, and approves any plan with a CSV that
/// it misses.
fn lead_dependents(cx: &ReconcileContext<'_>, causes: &mut PlanCauses, odf: &RunningProduct<'_>) {
    let version = parse(odf.version);
    let channel = format!("stable-{}.{}", version.major, version.minor);
    let own = cx.store.get(&SUBSCRIPTIONS, Some(STORAGE), ODF);
    let listings = catalog::listings(&cx.shared.shape.add_ons.olm);
    for listing in listings.filter(|one| one.operator == OlmOperator::Odf && one.package != ODF) {
        let changed = cx.modify(&SUBSCRIPTIONS, Some(STORAGE), listing.package, |object| {
            object["spec"]["channel"] = json!(channel);
            if let Some(own) = &own {
                object["metadata"]["ownerReferences"] = controlled_by(own);
            }
        });
        if let Some(subscription) = changed {
            causes.expect_channel(&subscription, &channel);
        }
        let wanted = format!("{}.v{version}", listing.package);
        if cx.store.get(&CLUSTERSERVICEVERSIONS, Some(STORAGE), &wanted).is_some() {
            continue;
        }
        for plan in cx.store.list_in(&INSTALLPLANS, STORAGE) {
            let names = plan["spec"]["clusterServiceVersionNames"].as_array();
            if names.is_some_and(|all| all.contains(&json!(wanted)))
                && plan["status"]["phase"] == "RequiresApproval"
                && plan["spec"]["approved"] == false
            {
                causes.expect_approval(&plan);
                change(cx, &INSTALLPLANS, &plan, |plan| {
                    plan["spec"]["approved"] = json!(true);
                });
            }
        }
    }
}

fn controlled_by(owner: &Value) -> Value {
    json!([{
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": name(owner),
        "uid": owner["metadata"]["uid"],
        "controller": true,
        "blockOwnerDeletion": true,
    }])
}

/// The engine brings a HyperShift operator that supports one more release.
fn update_hypershift(cx: &ReconcileContext<'_>, engine: &str, release: &str) {
    const SUPPORTED: &str = "supported-versions";
    let ns = Some("hypershift");
    cx.modify(&CONFIGMAPS, ns, SUPPORTED, |map| {
        let known = map["data"][SUPPORTED].as_str().unwrap_or_default();
        let mut known: Value = serde_json::from_str(known).unwrap_or_default();
        if let Some(versions) = known.get_mut("versions").and_then(Value::as_array_mut) {
            versions.insert(0, json!(release));
            map["data"][SUPPORTED] = json!(known.to_string());
        }
    });
    cx.modify(&DEPLOYMENTS, ns, "operator", |operator| {
        if let Some(image) = operator.pointer_mut("/spec/template/spec/containers/0/image") {
            *image = json!(format!("registry.example.com/{ENGINE}/hypershift-operator:{engine}"));
        }
    });
}
