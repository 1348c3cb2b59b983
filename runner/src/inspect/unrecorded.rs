//! The temporary changes that can be found without a journal, because the cluster shows that
//! windlass has made them.

use std::collections::{BTreeMap, BTreeSet};

use windlass_activities::openshift::enforce_pause::{HELD_BY, POLICY};
use windlass_activities::openshift::guard::policy::{TICKETS, VERSION};
use windlass_activities::openshift::guard::{GUARDED, HELD, left_policy};
use windlass_activities::openshift::machine_health::{NAMESPACE, PAUSED, health_checks, is_ours};
use windlass_activities::text::recorded::{pool_state, revert_by_hand, revert_with_caveat};
use windlass_cluster::views::{AdmissionPolicy, MachineConfigPool, NodeHealthCheck, View as _};
use windlass_cluster::{CallError, Cluster, Query};
use windlass_engine::{Event, Json, OpenRun, PendingRevert, RunId};
use windlass_history::run::elsewhere::RunElsewhere;
use windlass_history::run::fleet_input::fleet_input;
use windlass_history::run::kind::RunKind;
use windlass_history::run::recorded::{EndCause, has_ended_for_restore};
use windlass_workflows::fleet::child_id;

use super::leftovers::ChangeSurvey;
use crate::connect::access::ClusterAccess;
use crate::connect::in_turns::in_turns;
use crate::failure::{Failure, FailureClass};
use crate::owner::LeaseReading;
use crate::runner::{Runner, RunnerFuture};

/// More runs than a fleet starts on one cluster. Each after the first takes a person's `retry`.
const MOST_TURNS: u32 = 100;

/// With the key and the form of text that a workflow gives it.
pub(crate) struct MarkedChange {
    pub(crate) key: String,
    pub(crate) text: String,
}

/// The marked changes of one cluster.
#[derive(Default)]
pub struct MarkedChanges {
    /// Its id.
    pub cluster: String,
    changes: Vec<MarkedChange>,
}

impl MarkedChanges {
    /// The texts of those that none of these runs has on record.
    pub fn beyond<'a>(mut self, runs: impl Iterator<Item = &'a OpenRun>) -> Vec<String> {
        for run in runs.filter(|run| run.cluster.as_ref() == Some(&self.cluster)) {
            self.changes.retain(|it| !run.held.contains_key(&it.key));
        }
        self.changes.into_iter().map(|it| it.text).collect()
    }
}

/// The run under which a cluster's marked changes are listed.
struct RestoredRun {
    index: usize,
    /// The cluster's name, if that run is a fleet which has lost the cluster's own.
    member: Option<String>,
}

impl RestoredRun {
    /// Whether this is the fleet with that `id`, and has started the `run`.
    fn has_started(&self, id: RunId, run: RunId) -> bool {
        let is_child = |name: &String| (1..=MOST_TURNS).any(|it| child_id(id, name, it) == run);
        self.member.as_ref().is_some_and(is_child)
    }
}

impl Runner {
    /// A run that was restored or adopted may lack its last changes. Gives it those that windlass has
    /// marked on its cluster, unless another run lists them, or is open there. `taken` has the ids
    /// of the clusters where a later run is known to rely on a change.
    pub async fn add_unrecorded(
        &self,
        runs: &mut Vec<OpenRun>,
        others: &[RunElsewhere],
        taken: &BTreeSet<String>,
        survey: &mut ChangeSurvey,
    ) {
        let mut tasks = Vec::new();
        let mut by_cluster = self.restored_runs(runs, others);
        by_cluster.retain(|id, _| !taken.contains(id));
        for (id, restored) in by_cluster {
            let runner = self.clone();
            let run = runs[restored.index].run;
            tasks.push(async move {
                let find = async {
                    let cluster = runner.look_at(&id).await?;
                    let lease = runner.read_lease(&cluster).await?;
                    let is_lost = |open| restored.has_started(run, open) && lease.is_ours(open);
                    let foreign = runner.open_foreign_run(&lease)?.filter(|it| !is_lost(*it));
                    Ok::<_, Failure>((foreign, unowned_changes(&cluster, &lease).await?))
                };
                let found = find.await;
                (id, restored, found)
            });
        }
        let mut answers = in_turns(tasks).await;
        answers.sort_by(|(one, ..), (other, ..)| one.cmp(other));
        for (id, restored, found) in answers {
            match found {
                Ok((None, found)) => add_changes(runs, &id, &restored, found, survey),
                Ok((Some(_), found)) if found.is_empty() => {}
                Ok((Some(foreign), _)) => drop(survey.foreign_runs.insert(id, foreign)),
                Err(failure) => {
                    let name = self.cluster_label(Some(&id));
                    if survey.failures.iter().all(|(known, _)| *known != name) {
                        survey.failures.push((name, failure.message));
                    }
                }
            }
        }
    }

    /// The run that ended first among those with [unrecorded changes](Self::add_unrecorded). Only
    /// such a run leads `leftovers` to the cluster that has them.
    pub async fn first_with_unrecorded(&self) -> Result<Option<OpenRun>, Failure> {
        let mut runs = self.view()?.runs().runs;
        let mut survey = ChangeSurvey::default();
        self.add_unrecorded(&mut runs, &[], &BTreeSet::new(), &mut survey).await;
        runs.retain(|it| survey.in_force.keys().any(|(run, _)| *run == it.run));
        Ok(runs.into_iter().min_by_key(|run| run.last_at))
    }

    /// By the id of each cluster that has no open run.
    fn restored_runs(
        &self,
        runs: &[OpenRun],
        others: &[RunElsewhere],
    ) -> BTreeMap<String, RestoredRun> {
        let known: BTreeSet<&String> = runs.iter().filter_map(|it| it.cluster.as_ref()).collect();
        let mut restored = BTreeMap::new();
        for (index, run) in runs.iter().enumerate() {
            let is_last = || runs[index + 1..].iter().all(|it| it.cluster != run.cluster);
            let may_lack_steps = has_ended_for_restore(run)
                || has_ended_early(run) && is_last() && self.was_adopted(run);
            if !may_lack_steps && !has_ended_early(run) {
                continue;
            }
            if let Some(fleet) = fleet_input(run) {
                for (_, member) in fleet.members() {
                    let id = member.id.clone();
                    // A restored fleet that ends before it starts a cluster never learns of its run.
                    if !may_lack_steps && known.contains(&id) {
                        continue;
                    }
                    let member = Some(member.name.clone());
                    restored.entry(id).or_insert(RestoredRun { index, member });
                }
            } else if may_lack_steps
                && let Some(id) = run.cluster.clone().filter(|id| id != Cluster::NONE)
            {
                let member = None;
                restored.insert(id, RestoredRun { index, member });
            }
        }
        for run in runs.iter().chain(others.iter().map(|other| &other.state)) {
            if let (None, Some(id)) = (&run.ended, &run.cluster)
                && RunKind::of(run) != RunKind::Watch
            {
                restored.remove(id);
            }
        }
        restored
    }

    /// The command that lists the runs reports a damaged one.
    fn was_adopted(&self, run: &OpenRun) -> bool {
        let history = self.history(run.run).unwrap_or_default();
        history.iter().any(|record| matches!(record.event, Event::RunAdopted { .. }))
    }

    /// What windlass has marked on a cluster, unless the last of these runs there accounts for all of
    /// it. Each comes with the command that reverts it. The journal that had them may be lost.
    pub fn changes_without_run<'a>(
        &'a self,
        access: &'a ClusterAccess,
        runs: &'a [OpenRun],
    ) -> RunnerFuture<'a, MarkedChanges> {
        Box::pin(async move {
            let cluster = self.reporting_to(|_| {}).look_through(access).await?;
            let id = Some(cluster.id().as_str());
            let own = || runs.iter().filter(|run| run.cluster.as_deref() == id);
            let last = own().max_by_key(|run| run.started_at);
            // A run that has ended early may not have got to the changes of a lost one.
            let accounts_for_all = |run: &OpenRun| {
                if has_ended_early(run) {
                    has_ended_for_restore(run) || self.was_adopted(run)
                } else {
                    EndCause::of(run) != Some(EndCause::Moved)
                }
            };
            let lease = self.read_lease(&cluster).await?;
            if last.is_some_and(accounts_for_all) && self.open_foreign_run(&lease)?.is_none() {
                return Ok(MarkedChanges::default());
            }
            Ok(MarkedChanges {
                changes: unowned_changes(&cluster, &lease).await?,
                cluster: cluster.id().as_str().to_owned(),
            })
        })
    }
}

async fn unowned_changes(
    cluster: &Cluster,
    lease: &LeaseReading,
) -> Result<Vec<MarkedChange>, Failure> {
    if lease.driver.is_some() {
        return Ok(Vec::new());
    }
    let found = marked_changes(cluster).await;
    found.map_err(|error| Failure::new(FailureClass::Unavailable, error.to_string(), "retry"))
}

fn has_ended_early(run: &OpenRun) -> bool {
    matches!(EndCause::of(run), Some(EndCause::Cancelled | EndCause::Failed))
}

fn add_changes(
    runs: &mut Vec<OpenRun>,
    id: &str,
    restored: &RestoredRun,
    mut found: Vec<MarkedChange>,
    survey: &mut ChangeSurvey,
) {
    for run in runs.iter().filter(|run| run.cluster.as_deref() == Some(id)) {
        found.retain(|change| !run.held.contains_key(&change.key));
    }
    let mut index = restored.index;
    if restored.member.is_some() {
        let mut on_cluster = runs[index].clone();
        on_cluster.cluster = Some(id.to_owned());
        index = runs.len();
        runs.push(on_cluster);
    }
    let run = &mut runs[index];
    for MarkedChange { key, mut text } in found {
        // A fleet's commands get the context of the cluster that is named before them.
        if let Some(name) = &restored.member {
            text = format!("{name}: {text}");
        }
        let held = PendingRevert { text, prior: Json::null(), since: run.last_at };
        survey.in_force.insert((run.run, key.clone()), true);
        run.held.insert(key, held);
    }
}

pub(crate) async fn marked_changes(cluster: &Cluster) -> Result<Vec<MarkedChange>, CallError> {
    let mut found = paused_health_checks(cluster).await?;
    let all = Query::default();
    let pools = if_allowed(cluster.list_if_served::<MachineConfigPool>(&all).await)?;
    for pool in &pools {
        if pool.spec.paused && pool.annotation(HELD).or(pool.annotation(HELD_BY)).is_some() {
            let name = pool.name();
            found.push(MarkedChange {
                key: format!("pool/{name}/paused"),
                text: revert_with_caveat(
                    pool_state(name, "is paused"),
                    "unpause it",
                    "which reboots its nodes if an update is waiting",
                    format!(
                        "oc patch mcp/{name} --type=merge -p '{{\"spec\":{{\"paused\":false}}}}'"
                    ),
                ),
            });
        }
    }
    let policies = if_allowed(cluster.list_if_served::<AdmissionPolicy>(&all).await)?;
    let tickets = (TICKETS, format!("{TICKETS} {VERSION}"), format!("{HELD}- {GUARDED}-"));
    for (name, objects, marks) in [tickets, (POLICY, POLICY.to_owned(), format!("{HELD_BY}-"))] {
        if left_policy(&pools) == Some(name) || policies.iter().any(|it| it.name() == name) {
            found.push(MarkedChange {
                key: format!("admission-policy/{name}"),
                text: revert_with_caveat(
                    format!("admission policy {name} keeps workers from updating"),
                    "remove it",
                    "which lets unpaused pools roll",
                    format!(
                        "oc delete validatingadmissionpolicybinding,validatingadmissionpolicy \
                         {objects}; oc annotate mcp --all {marks}"
                    ),
                ),
            });
        }
    }
    Ok(found)
}

async fn paused_health_checks(cluster: &Cluster) -> Result<Vec<MarkedChange>, CallError> {
    let mut found = Vec::new();
    for check in if_allowed(health_checks(cluster).await)? {
        if check.annotation(PAUSED).is_some_and(is_ours) {
            let name = check.name();
            found.push(MarkedChange {
                key: format!("machine-health-check/{name}/paused"),
                text: revert_by_hand(
                    format!("machine health check {name} is paused"),
                    "resume it",
                    format!("oc -n {NAMESPACE} annotate mhc/{name} {PAUSED}-"),
                ),
            });
        }
    }
    let all = Query::default();
    for check in if_allowed(cluster.list_if_served::<NodeHealthCheck>(&all).await)? {
        if check.spec.pause_requests.iter().any(|by| is_ours(by)) {
            let name = check.name();
            found.push(MarkedChange {
                key: format!("node-health-check/{name}/paused"),
                text: revert_by_hand(
                    format!("node health check {name} is paused"),
                    "resume it",
                    format!(
                        "oc edit nodehealthcheck {name}, and remove windlass/… from pauseRequests"
                    ),
                ),
            });
        }
    }
    Ok(found)
}

/// Not every workflow's role may list each kind.
fn if_allowed<T>(listed: Result<Vec<T>, CallError>) -> Result<Vec<T>, CallError> {
    match listed {
        Err(error) if error.is_forbidden() => Ok(Vec::new()),
        listed => listed,
    }
}
