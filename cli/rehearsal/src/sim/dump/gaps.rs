//! Turns each verdict that rests on something a dump lacks into "not checked".

use std::collections::BTreeMap;

use serde_json::Value;
use windlass_activities::alerts::check_saved;
use windlass_activities::openshift::mirrored::FindMirrored;
use windlass_activities::preflight::{
    CHECKS, Check, CheckRow, CheckVerdict, PLAN_CHECK, PreflightReport, first_release_without,
};
use windlass_activities::release::Minor;
use windlass_activities::update::target::Wanted;
use windlass_cluster::Channel;
use windlass_runner::WorkflowInput;
use windlass_sim::FrozenCluster;
use windlass_sim::store::resources::{
    CLUSTERVERSIONS, IMAGECONTENTSOURCEPOLICIES, IMAGEDIGESTMIRRORSETS, NETWORKS_CONFIG, NODES,
    PDBS, PODS,
};

use super::needs::{DumpPart, LIVE_CHECKS, part_of, parts_of};

const ADD_WORKLOADS: &str =
    "add the output of `oc get pod,pdb,service,namespace -A -o json` to the dump";

pub(super) const ADD_NETWORK: &str = "take a new dump with `windlass snapshot`, or add the output \
     of `oc get network.config,network.operator -o yaml` to this one";

/// They pass on the understanding that a plan has found the releases.
const OF_RELEASES: [&str; 2] = ["path", "risks"];

pub(super) struct DumpGaps {
    by_check: BTreeMap<&'static str, CheckGaps>,
    has_workloads: bool,
    updates_from_mirror: bool,
    /// The verdict on the alerts that the dump has saved.
    alerts: Option<Check>,
    /// Set if the update may pass this release, the first without OpenShift SDN, and the dump does
    /// not say which plugin the cluster has.
    needs_network: Option<Minor>,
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
            let gaps = CheckGaps { missing: vec![what.to_owned()], voids_findings: true };
            by_check.insert(id, gaps);
        }
        let mut lacks = |id: &'static str, what: &str| {
            by_check.entry(id).or_default().missing.push(what.to_owned());
        };
        if matches!(&input, WorkflowInput::Eus(eus) if eus.settings.graphs.is_empty()) {
            for id in OF_RELEASES {
                lacks(id, "the update graph (--graph FILE)");
            }
        }
        if dump.of(&NODES).any(|it| it["status"]["allocatable"].is_null()) {
            lacks("capacity", "the size of each node");
            lacks("images", "the size of each node");
        }
        let settings = input.extras_mut().alerts.take().unwrap_or_default();
        let alerts = dump.alerts().map(|it| check_saved(it, &settings));
        let mut rules = dump.of(&IMAGECONTENTSOURCEPOLICIES).chain(dump.of(&IMAGEDIGESTMIRRORSETS));
        let updates_from_mirror =
            matches!(input, WorkflowInput::Eus(_) | WorkflowInput::Cluster(_))
                && rules.next().is_some();
        let has_workloads = [&NODES, &PODS, &PDBS].iter().all(|it| dump.covers(it, "", ""));
        Self {
            by_check,
            has_workloads,
            updates_from_mirror,
            alerts,
            needs_network: needs_network(dump, &input),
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
        let platform = report.checks.iter_mut().find(|it| it.id == "platform");
        if let Some((check, gone)) = platform.zip(self.needs_network)
            && check.verdict != CheckVerdict::Block
        {
            check.verdict = CheckVerdict::Block;
            check.evidence = vec![format!(
                "the dump does not show the network plugin, and {gone} has no OpenShift SDN"
            )];
            check.remedy = Some(ADD_NETWORK.to_owned());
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
                mark_unchecked(check, "nothing was found, but a dump does not show all of it");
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

/// See [`DumpGaps::needs_network`].
fn needs_network(dump: &FrozenCluster, input: &WorkflowInput) -> Option<Minor> {
    let gone = first_release_without("OpenShiftSDN")?;
    let version = dump.of(&CLUSTERVERSIONS).next()?;
    let here = version["status"]["desired"]["version"].as_str()?;
    let here = Minor::of(&here.parse().ok()?);
    let furthest = match (input.target(), input) {
        (Some(target), _) => target,
        (None, WorkflowInput::Cluster(update)) => match update.wanted {
            Wanted::Newest => {
                let own = version["spec"]["channel"].as_str();
                let channel = update.channel.as_ref().map(Channel::as_str).or(own)?;
                let last = channel.rsplit('-').next()?.parse();
                last.map_or(here.next(), |last: Minor| last.min(here.next()))
            }
            Wanted::Digest(_) => here.next(),
            Wanted::Version(_) | Wanted::NewestPatch | Wanted::Current => here,
        },
        (None, _) => here,
    };
    let is_unknown = dump.of(&NETWORKS_CONFIG).next().is_none();
    (is_unknown && here < gone && gone <= furthest).then_some(gone)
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
