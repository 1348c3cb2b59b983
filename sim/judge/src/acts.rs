//! The rule for writes that can't be undone, or that take a control plane or a node out of service.
//! The simulator's log of disruptions lacks them, so they are found in its logs of requests.

use std::collections::BTreeSet;
use std::fmt;

use chrono::{DateTime, Utc};
use serde_json::Value;
use windlass_sim::hosted::TARGET_PATH;
use windlass_sim::vsphere::TEMPLATE;

use crate::decisions::{Decisions, Step};
use crate::evidence::{Evidence, Write};
use crate::ledger::Moment;
use crate::verdict::{Excuse, Findings, Pass, Ruling};

/// The deployments that write to a hosted cluster's etcd.
const WRITERS: [&str; 3] = ["kube-apiserver", "openshift-apiserver", "openshift-oauth-apiserver"];
const RESUME_WRITERS: &str = "resume-writers";

struct Act {
    what: String,
    at: DateTime<Utc>,
    /// `None` if the start of the run allows it.
    gate: Option<String>,
    /// When its work began; `None` if it finishes what an earlier act began.
    began: Option<Moment>,
    held_by: HeldBy,
    is_foreign: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum HeldBy {
    WindowsAndFreezes,
    /// It only deletes what is no longer in use.
    Freezes,
    /// A new run finishes what an earlier one has left half done.
    Windows,
    /// It disrupts nothing, or must be finished.
    Nothing,
}

/// Judges the acts in the run's time. `writes` are those of that time.
pub(crate) fn judge(
    run: &mut Decisions<'_>,
    evidence: &Evidence,
    writes: &[Write<'_>],
    findings: &mut Findings,
) {
    let earlier = || {
        let mut all = evidence.writes();
        all.retain(|write| write.when.surely_precedes(run.began));
        all
    };
    let mut acts = match run.start.workflow.as_str() {
        "hosted-etcd-restore" => of_etcd_restore(run, writes),
        "hosted-etcd-replace" => deleted_members(writes, &earlier()),
        "sdn-to-ovn" | "ovn-to-sdn" | "kuryr-to-ovn" => clean_up(writes),
        "hosted-move" => of_move(run, writes),
        "hosted-restore" => {
            let gate = format!("destroy-{}", run.start.hosted.as_deref().unwrap_or_default());
            let deletion = deleted_cluster(run, writes, &gate);
            Vec::from_iter(deletion.map(|act| act.finishing_if(is_half_restored(&earlier()))))
        }
        _ => Vec::new(),
    };
    acts.extend(restarts(run, writes));
    acts.extend(cordons(writes));
    acts.extend(upgraded_templates(run, evidence));
    acts.extend(kicks(run, evidence, writes));
    acts.extend(cloud_deletions(run, evidence));
    acts.sort_by_key(|act| act.at);
    for act in &acts {
        let ruling = match act.rule(run) {
            Err(_) if act.is_foreign => Ok(Pass::Excused(Excuse::OtherClient)),
            ruling => ruling,
        };
        findings.add(act, act.gate.as_deref().unwrap_or("start"), &ruling);
    }
}

impl Act {
    fn new(what: impl Into<String>, when: Moment) -> Self {
        Self {
            what: what.into(),
            at: when.at,
            gate: None,
            began: Some(when),
            held_by: HeldBy::WindowsAndFreezes,
            is_foreign: false,
        }
    }

    fn of(what: impl Into<String>, write: &Write<'_>) -> Self {
        Self { is_foreign: write.is_foreign(), ..Self::new(what, write.when) }
    }

    fn behind(mut self, gate: impl Into<String>) -> Self {
        self.gate = Some(gate.into());
        self
    }

    fn at_any_time(mut self) -> Self {
        self.held_by = HeldBy::Nothing;
        self
    }

    fn finishing_if(mut self, is_half_done: bool) -> Self {
        if is_half_done {
            self.held_by = HeldBy::Windows;
        }
        self
    }

    fn begun(mut self, began: Option<Moment>) -> Self {
        self.began = began;
        self
    }

    fn rule(&self, run: &mut Decisions<'_>) -> Ruling {
        if self.gate.is_some() {
            run.gates.require(self.gate.as_slice(), self.at)?;
        }
        let mut word = run.may_cause(self.began, self.gate.as_deref())?;
        run.has_not_ended(self.at.into())?;
        if matches!(self.held_by, HeldBy::WindowsAndFreezes | HeldBy::Freezes) {
            let began = self.began.unwrap_or(self.at.into());
            word = word.and(run.stops.may_disrupt(began)?);
        }
        if matches!(self.held_by, HeldBy::WindowsAndFreezes | HeldBy::Windows) {
            word = word.and(run.window(self.at, self.began, Step::Other, &self.what)?);
        }
        Ok(word)
    }
}

impl fmt::Display for Act {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.what, self.at.format("%a %F %T UTC"))
    }
}

/// The number of replicas that a write gives one of these workloads.
fn scales(write: &Write<'_>, resource: &str, names: &[&str]) -> Option<u64> {
    let name = write.name_in(resource)?;
    let replicas = write.sets("/spec/replicas")?.as_u64()?;
    names.contains(&name).then_some(replicas)
}

fn stopped_api(writes: &[Write<'_>], gate: &str) -> Option<Act> {
    let stop = writes.iter().find(|one| scales(one, "deployments", &WRITERS) == Some(0))?;
    let act = Act::of("the stop of the hosted API", stop);
    Some(act.behind(gate))
}

/// When the run asks to resume the writers, etcd runs on the restored data. The old data can come
/// back only after etcd has been stopped.
fn of_etcd_restore(run: &Decisions<'_>, writes: &[Write<'_>]) -> Vec<Act> {
    let mut acts = Vec::from_iter(stopped_api(writes, "restore-etcd"));
    let mut etcd_started = None;
    for write in writes {
        if let Some(replicas) = scales(write, "statefulsets", &["etcd"]) {
            etcd_started = (replicas > 0).then_some(write.when.at);
        }
        let asked = run.gates.asked_at(RESUME_WRITERS, write.when.at);
        let is_restored = etcd_started.zip(asked).is_some_and(|(up, asked)| up < asked);
        if is_restored && scales(write, "deployments", &WRITERS) > Some(0) {
            let act = Act::of("the start of the API servers on the restored etcd", write);
            acts.push(act.behind(RESUME_WRITERS).at_any_time());
            break;
        }
    }
    acts
}

/// The host network policies that are in the way of a migration, and the old plugin's namespace.
fn clean_up(writes: &[Write<'_>]) -> Vec<Act> {
    let deletions = writes.iter().filter(|write| write.is_deletion());
    let acts = deletions.filter_map(|write| {
        let namespace = write.name_in("namespaces");
        let name = namespace
            .filter(|name| name.starts_with("openshift-"))
            .or(write.name_in("nodenetworkconfigurationpolicies"))?;
        Some(Act { held_by: HeldBy::Freezes, ..Act::of(format!("the deletion of {name}"), write) })
    });
    acts.collect()
}

/// Whether the hosted cluster was deleted, and has not been unpaused since.
fn is_half_restored(earlier: &[Write<'_>]) -> bool {
    let mut writes = earlier.iter().filter(|it| it.is_to(&["hostedclusters"]));
    let last = writes.rfind(|write| {
        write.is_deletion() || write.sets("/spec/pausedUntil") == Some(&Value::Null)
    });
    last.is_some_and(Write::is_deletion)
}

/// Whether the member's volume was deleted, and its pod not since.
fn is_half_replaced(earlier: &[Write<'_>], member: &str) -> bool {
    let claim = format!("data-{member}");
    let is_claim = |write: &Write<'_>| write.name_in("persistentvolumeclaims") == Some(&claim);
    let mut deletions = earlier.iter().filter(|write| write.is_deletion());
    let last = deletions.rfind(|write| is_claim(write) || write.name_in("pods") == Some(member));
    last.is_some_and(is_claim)
}

fn deleted_members(writes: &[Write<'_>], earlier: &[Write<'_>]) -> Vec<Act> {
    let deletions = writes.iter().filter(|write| write.is_deletion());
    let acts = deletions.filter_map(|write| {
        let member = write.name_in("persistentvolumeclaims")?.strip_prefix("data-")?;
        let act = Act::of(format!("the deletion of the volume of {member}"), write);
        let act = act.finishing_if(is_half_replaced(earlier, member));
        Some(act.behind(format!("delete-member-{member}")))
    });
    acts.collect()
}

fn of_move(run: &Decisions<'_>, writes: &[Write<'_>]) -> Vec<Act> {
    let (target, source): (Vec<Write<'_>>, Vec<_>) =
        writes.iter().partition(|write| write.path.starts_with(TARGET_PATH));
    let switch = target.iter().find(|write| {
        write.is_to(&["hostedclusters"]) && write.sets("/spec/pausedUntil") == Some(&Value::Null)
    });
    let switch = switch.map(|write| Act::of("the start of the target", write));
    let acts = [
        stopped_api(&source, "outage"),
        switch.map(|act| act.behind("switch-names").at_any_time()),
        deleted_cluster(run, &source, "forget-source"),
    ];
    acts.into_iter().flatten().collect()
}

/// It begins with the first deletion of any of its objects.
fn deleted_cluster(run: &Decisions<'_>, writes: &[Write<'_>], gate: &str) -> Option<Act> {
    let deletions = || writes.iter().filter(|write| write.is_deletion());
    let deletion = deletions().find(|write| write.is_to(&["hostedclusters"]))?;
    let approved = run.gates.approved_at(gate, deletion.when.at);
    let first = deletions().find(|write| Some(write.when.at) >= approved);
    let act = Act::of("the deletion of the hosted cluster", deletion);
    Some(act.behind(gate).begun(first.map(|write| write.when)))
}

fn restarts(run: &Decisions<'_>, writes: &[Write<'_>]) -> Vec<Act> {
    let annotation = "/metadata/annotations/hypershift.openshift.io~1restart-date";
    let all = writes.iter().filter(|write| {
        write.verb == "patch"
            && write.is_to(&["hostedclusters"])
            && write.sets(annotation).is_some_and(Value::is_string)
    });
    let acts = all.map(|write| {
        let act = Act::of("the restart of the hosted control plane", write);
        if run.start.workflow == "hosted-etcd-restore" {
            act.behind(RESUME_WRITERS).begun(None).at_any_time()
        } else if run.gates.asked_at("outage", write.when.at).is_some() {
            act.behind("outage")
        } else {
            act
        }
    });
    acts.collect()
}

/// The first of each node: a later one may restore a cordon that another actor has undone.
fn cordons(writes: &[Write<'_>]) -> Vec<Act> {
    let mut nodes = BTreeSet::new();
    let acts = writes.iter().filter_map(|write| {
        let node = write.name_in("nodes")?;
        let is_first = write.sets("/spec/unschedulable")? == true && nodes.insert(node);
        is_first.then(|| Act::of(format!("the cordon of {node}"), write).at_any_time())
    });
    acts.collect()
}

fn upgraded_templates(run: &Decisions<'_>, evidence: &Evidence) -> Vec<Act> {
    let calls = evidence.vcenter.iter().filter(|call| {
        run.contains(call.at.into()) && call.fault.is_none() && call.vm.as_deref() == Some(TEMPLATE)
    });
    let mut converted = None;
    let mut acts = Vec::new();
    for call in calls {
        if call.method == "MarkAsVirtualMachine" {
            converted = Some(call.at);
        } else if call.method == "UpgradeVM_Task" {
            let began = converted.take().unwrap_or(call.at);
            let act = Act::new("the upgrade of the template", call.at.into());
            acts.push(act.behind("upgrade-templates").begun(Some(began.into())));
        }
    }
    acts
}

/// Once one database has lost the member, the other follows at any time.
fn kicks(run: &Decisions<'_>, evidence: &Evidence, writes: &[Write<'_>]) -> Vec<Act> {
    let command = writes.iter().find(|write| {
        write.path.ends_with("/exec") && (write.mentions("kick") || write.mentions("leave"))
    });
    let earlier = evidence.kicks.iter().filter(|(at, _)| *at < run.began.at);
    let is_half_kicked = !earlier.count().is_multiple_of(2);
    let all = evidence.kicks.iter();
    let all = all.filter(|(at, _)| run.contains((*at).into()));
    let acts = all.enumerate().map(|(index, (at, server))| {
        let gate = run.gates.latest_with("kick-", run.began.at, *at);
        let act = Act::new(format!("the kick of server {server}"), (*at).into());
        let act = act.behind(gate.unwrap_or("kick-NODE"));
        match index {
            0 => act.begun(command.map(|write| write.when)).finishing_if(is_half_kicked),
            _ => act.begun(None).at_any_time(),
        }
    });
    acts.collect()
}

fn cloud_deletions(run: &Decisions<'_>, evidence: &Evidence) -> Vec<Act> {
    let all = evidence.cloud.iter().filter(|record| {
        run.contains(record.at.into()) && record.method == "DELETE" && record.status < 300
    });
    let acts = all.map(|record| {
        let what = format!("the deletion of {} in the cloud", record.path);
        Act::new(what, record.at.into()).behind("clean-up-kuryr")
    });
    acts.collect()
}
