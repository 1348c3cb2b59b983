//! Turns each verdict that rests on something a dump lacks into "not checked".

use std::collections::BTreeMap;

use serde_json::Value;
use windlass_activities::alerts::check_saved;
use windlass_activities::openshift::mirrored::FindMirrored;
use windlass_activities::preflight::{
    CHECKS, Check, CheckRow, CheckVerdict, PLAN_CHECK, PreflightReport,
};
use windlass_runner::WorkflowInput;
use windlass_sim::FrozenCluster;
use windlass_sim::store::resources::{
    CLUSTERVERSIONS, IMAGECONTENTSOURCEPOLICIES, IMAGEDIGESTMIRRORSETS, NODES, PDBS, PODS,
};

use super::needs::{DumpPart, LIVE_CHECKS, part_of, parts_of};

const ADD_WORKLOADS: &str =
    "add the output of `oc get pod,pdb,service,namespace -A -o json` to the dump";

/// They pass on the understanding that a plan has found the releases.
const OF_RELEASES: [&str; 2] = ["path", "risks"];

pub(super) struct DumpGaps {
    by_check: BTreeMap<&'static str, CheckGaps>,
    has_workloads: bool,
    updates_from_mirror: bool,
    /// The verdict on the alerts that the dump has saved.
    alerts: Option<Check>,
}

#[derive(Default)]
struct CheckGaps {
    /// What the dump does not show.
    missing: Vec<String>,
    voids_findings: bool,
}

impl CheckGaps {
    fn of(row: &CheckRow, dump: &FrozenCluster) -> Self {
        let mut gaps = Self::default();
        for fact in row.needs.iter().chain(row.reads) {
            for part in parts_of(*fact) {
                gaps.add(missing(dump, part), row.needs.contains(fact));
            }
        }
        for listing in row.lists.iter().flatten() {
            let is_vital = listing.vital_namespace.is_some();
            gaps.add(missing(dump, part_of(listing)), is_vital);
        }
        gaps
    }

    fn add(&mut self, missing: Option<String>, voids_findings: bool) {
        let Some(what) = missing else {
            return;
        };
        self.voids_findings |= voids_findings;
        if !self.missing.contains(&what) {
            self.missing.push(what);
        }
    }
}

impl DumpGaps {
    pub(super) fn of(dump: &FrozenCluster, mut input: WorkflowInput) -> Self {
        let mut by_check = BTreeMap::new();
        for row in CHECKS {
            by_check.insert(row.id, CheckGaps::of(row, dump));
        }
        for &(id, what) in LIVE_CHECKS {
            let gaps = CheckGaps {
                missing: vec![what.to_owned()],
                voids_findings: true,
            };
            by_check.insert(id, gaps);
        }
        let mut lacks = |id: &'static str, what: &str| {
            by_check
                .entry(id)
                .or_default()
                .missing
                .push(what.to_owned());
        };
        if matches!(&input, WorkflowInput::Eus(eus) if eus.settings.graphs.is_empty()) {
            for id in OF_RELEASES {
                lacks(id, "the update graph (--graph FILE)");
            }
        }
        if dump
            .of(&NODES)
            .any(|it| it["status"]["allocatable"].is_null())
        {
            lacks("capacity", "the size of each node");
            lacks("images", "the size of each node");
        }
        let settings = input.extras_mut().alerts.take().unwrap_or_default();
        let alerts = dump.alerts().map(|it| check_saved(it, &settings));
        let mut rules = dump
            .of(&IMAGECONTENTSOURCEPOLICIES)
            .chain(dump.of(&IMAGEDIGESTMIRRORSETS));
        let updates_from_mirror =
            matches!(input, WorkflowInput::Eus(_) | WorkflowInput::Cluster(_))
                && rules.next().is_some();
        let has_workloads = [&NODES, &PODS, &PDBS]
            .iter()
            .all(|it| dump.covers(it, "", ""));
        Self {
            by_check,
            has_workloads,
            updates_from_mirror,
            alerts,
        }
    }

    pub(super) fn review(&self, report: &mut PreflightReport) {
        // A plan makes this check only for releases that it knows.
        let mirror = FindMirrored::unpinned("this is a dump");
        if self.updates_from_mirror && report.checks.iter().all(|it| it.id != mirror.id) {
            report.checks.push(mirror);
        }
        let is_unplanned = report.checks.iter().any(|it| it.id == PLAN_CHECK);
        for check in &mut report.checks {
            if let Some(saved) = self.alerts.as_ref().filter(|it| it.id == check.id) {
                check.clone_from(saved);
            }
            self.review_check(check);
            if is_unplanned
                && check.verdict == CheckVerdict::Pass
                && OF_RELEASES.contains(&check.id.as_str())
            {
                mark_unchecked(check, "without a plan, the releases are not known");
            }
        }
        report.checks.dedup();
        if !self.has_workloads {
            report.drains.clear();
            report.headroom.clear();
        }
    }

    fn review_check(&self, check: &mut Check) {
        let Some(gaps) = self.by_check.get(check.id.as_str()) else {
            if check.verdict == CheckVerdict::Pass {
                mark_unchecked(
                    check,
                    "nothing was found, but a dump does not show all of it",
                );
            }
            return;
        };
        if gaps.missing.is_empty() {
            return;
        }
        let line = format!("the dump does not show {}", gaps.missing.join(", "));
        if gaps.voids_findings || check.verdict <= CheckVerdict::NotChecked {
            mark_unchecked(check, &line);
            if check.id == "budgets" {
                check.remedy = Some(ADD_WORKLOADS.to_owned());
            }
        } else {
            check.evidence.push(format!("there may be more: {line}"));
        }
    }
}

fn mark_unchecked(check: &mut Check, why: &str) {
    check.verdict = CheckVerdict::NotChecked;
    check.evidence = vec![why.to_owned()];
    check.remedy = None;
    check.accepted = None;
}

/// Describes a part if the dump lacks it.
fn missing(dump: &FrozenCluster, part: DumpPart) -> Option<String> {
    let version = dump.of(&CLUSTERVERSIONS).next().unwrap_or(&Value::Null);
    let (resource, namespace, name) = match part {
        DumpPart::All(resource) => (resource, "", ""),
        DumpPart::Within(resource, namespace) => (resource, namespace, ""),
        DumpPart::Named(resource, namespace, name) => (resource, namespace, name),
        DumpPart::FieldOwners if version["metadata"]["managedFields"].is_array() => return None,
        DumpPart::FieldOwners => return Some("managedFields".to_owned()),
        DumpPart::Updates if version["status"].get("availableUpdates").is_some() => return None,
        DumpPart::Updates => return Some("the updates on offer".to_owned()),
        DumpPart::Alerts if dump.alerts().is_some() => return None,
        DumpPart::Alerts => return Some("which alerts are firing".to_owned()),
        DumpPart::Live(what) => return Some(what.to_owned()),
        DumpPart::Unsupported(plural) => {
            return Some(format!("{plural} in a form that windlass reads"));
        }
    };
    let plural = resource.plural;
    if dump.covers(resource, namespace, name) {
        None
    } else if dump.of(resource).next().is_none() {
        Some(plural.to_owned())
    } else if !name.is_empty() {
        Some(format!("{} {namespace}/{name}", resource.singular))
    } else if !namespace.is_empty() {
        Some(format!("the {plural} of {namespace}"))
    } else if resource.namespaced {
        Some(format!("the {plural} of all namespaces"))
    } else {
        Some(format!("all {plural}"))
    }
}
