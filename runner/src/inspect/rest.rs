//! What an overtaken or ended run leaves to do, as the input of a new run.

use std::net::IpAddr;

use windlass_activities::in_force::is_in_force;
use windlass_activities::meaning::{FieldValue, Harm};
use windlass_activities::network::NetworkPlugin;
use windlass_activities::openshift::pool::ListPools;
use windlass_activities::ovn_central::check::CheckCentral;
use windlass_activities::release::{Minor, present};
use windlass_activities::update::target::{UpdateTarget, Wanted};
use windlass_cluster::Cluster;
use windlass_cluster::shell::{join, quote};
use windlass_cluster::views::ClusterVersion;
use windlass_engine::view::RunView;
use windlass_engine::{OpenRun, Record, RunId};
use windlass_history::report::unfinished::with_host_options;
use windlass_history::run::calendar::calendar_standing;
use windlass_history::run::kind::RunKind;
use windlass_history::run::model::RunModel;
use windlass_history::run::overtaken::{Expectation, Rest};
use windlass_history::run::recorded::{fleet_of, over_clause};
use windlass_history::run::unfinished::{Unfinished, steps};
use windlass_workflows::network::NetworkMigration;
use windlass_workflows::ovn_central::{OvnCentralAdd, OvnCentralRemove};
use windlass_workflows::update::{ClusterUpdate, EusUpdate};
use windlass_workflows::{declaration_of, is_health_check_pause, local_use_of};

use super::overtaken::{Asker, compare, read_field};
use super::reachable::reachable;
use super::unfinished::{is_switched, unread};
use crate::connect::access::ClusterAccess;
use crate::connect::locate::no_context;
use crate::failure::Failure;
use crate::plan::{Planner, Survey, WorkflowInput};
use crate::runner::{Runner, RunnerFuture};
use crate::steer::reschedule::inherited_calendar;

/// The work that an ended run has left, with that run's options.
pub struct RestOfRun {
    pub ended: OpenRun,
    pub rest: Rest,
    /// What these options do on this machine, unless a run that was started here did it too.
    pub new_local_use: Vec<String>,
}

/// Who removes the pauses and policies that the run still has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CleanUp {
    /// It is open, and reverts them as it ends.
    ByRun,
    ByNextRun,
}

impl Runner {
    /// Adds to the model whether the run is overtaken, and what is left then.
    pub(super) async fn look_at_overtaking(&self, run: &mut RunModel) -> Result<(), Failure> {
        let state = &run.view.state;
        let history = self.history(state.run)?;
        let expected = Expectation::of(&history);
        if state.cluster.is_none() || expected.is_blank() {
            return Ok(());
        }
        let planner = self.advisory_planner(state).await?;
        let Planner { cluster, clock, .. } = &planner;
        let compared = compare(cluster, clock, &expected, &history, Asker::View);
        run.found_overtaking = compared.await.overtaking;
        if run.found_overtaking.is_none() {
            return Ok(());
        }
        run.rest =
            Some(Box::pin(rest_of(&planner, run, &history, &expected, CleanUp::ByRun)).await?);
        if Unfinished::of(run).is_empty() {
            let survey = Survey { cluster, clock };
            run.has_foreign_outage = is_switched(&survey, &run.view).await?;
        }
        Ok(())
    }

    /// Asks the cluster what is left now. Fails for a run that is open.
    pub fn rest_of(&self, run: RunId) -> RunnerFuture<'_, RestOfRun> {
        Box::pin(async move {
            let model = self.model(run).await?.model;
            let ended = model.view.state.clone();
            if ended.ended.is_none() {
                return Err(Failure::usage(
                    format!("run {run:#} is still open, so no other can take over its work"),
                    if self.cannot_replay(run) {
                        format!("windlass cancel {run:#} --abandon --reason '…'")
                    } else {
                        format!("windlass cancel {run:#} && windlass resume {run:#}")
                    },
                ));
            }
            let of_owner = self.owners_history(&ended).await?;
            let mut history = of_owner.map_or_else(|| self.history(run), Ok)?;
            history.retain(|record| !record.event.ends_run());
            let rest = self.rest_after(&model, &history).await?;
            let mut new_local_use = local_use_of(&ended.workflow, &ended.input).lines();
            new_local_use.retain(|line| !self.was_allowed(line));
            Ok(RestOfRun { ended, rest, new_local_use })
        })
    }

    /// What an open run would leave if it were abandoned now. `None` if no plan can tell.
    pub fn rest_if_abandoned<'a>(&'a self, run: &'a RunModel) -> RunnerFuture<'a, Option<Rest>> {
        Box::pin(async move {
            let state = &run.view.state;
            if RunKind::of(state) != RunKind::Cluster {
                return Ok(None);
            }
            let rest = self.rest_after(run, &self.history(state.run)?).await?;
            // Starting over would not finish what is half done. The run's alarm says what does.
            let starts_over = matches!(rest, Rest::Work { input: None, .. });
            Ok((!starts_over || Unfinished::of(run).is_empty()).then_some(rest))
        })
    }

    /// What is left by a run that reverts nothing more.
    async fn rest_after(&self, run: &RunModel, history: &[Record]) -> Result<Rest, Failure> {
        let expected = Expectation::of(history);
        let planner = self.advisory_planner(&run.view.state).await?;
        Box::pin(rest_of(&planner, run, history, &expected, CleanUp::ByNextRun)).await
    }

    async fn advisory_planner(&self, run: &OpenRun) -> Result<Planner, Failure> {
        let id = run.cluster.as_deref().unwrap_or(Cluster::NONE);
        Ok(Planner {
            cluster: self.look_at(id).await?,
            clock: self.clock_of_run(run),
            open: Vec::new(),
            learns_from: Some(self.clone()),
            name: None,
            dump: None,
            is_advisory: true,
        })
    }

    /// The access that leads to a run's cluster: `own` if it does.
    pub async fn access_to_run(
        &self,
        own: ClusterAccess,
        run: &OpenRun,
    ) -> Result<ClusterAccess, Failure> {
        let Some(id) = &run.cluster else {
            return Ok(own);
        };
        let candidates = [vec![own], self.candidates(id)].concat();
        let reached = self.reach(Some(id), candidates).await?;
        let identity = reached.cluster.check_identity(id);
        identity.map_err(|_| no_context(id))?;
        Ok(reached.access)
    }
}

async fn rest_of(
    planner: &Planner,
    run: &RunModel,
    history: &[Record],
    expected: &Expectation,
    clean_up: CleanUp,
) -> Result<Rest, Failure> {
    let state = &run.view.state;
    let seen = run.found_overtaking.as_ref().or(expected.held_for.as_ref());
    let is_over = |harm: &Harm| seen.is_some_and(|it| it.has(over_clause(*harm)));
    let mut input = WorkflowInput::parse(&state.workflow, &state.input)?;
    let calendar = calendar_standing(history, input.calendar_mut().take());
    *input.calendar_mut() = inherited_calendar(calendar)?;
    Ok(if let Some(fleet) = fleet_of(&run.view.by) {
        Rest::Work {
            what: "a retry of this cluster in its fleet".to_owned(),
            command: format!("windlass explain {fleet:#}"),
            input: None,
        }
    } else if let Some(found) = read_field(&planner.cluster, expected).await? {
        rest_from(planner, run, input, &found, clean_up).await?
    } else if declaration_of(&state.workflow).is_some_and(|it| it.goal.is_some()) {
        // Its plan leaves out what is done.
        Rest::Work {
            what: "what a new plan shows".to_owned(),
            command: format!("windlass start {} …", state.workflow),
            input: Some((input.workflow(), input.json()?)),
        }
    } else if expected.harms.iter().any(is_over) {
        // A restore or a move that people have given up is no work to offer again.
        Rest::Nothing("the outage is over".to_owned())
    } else {
        Rest::Work {
            what: "what a new plan shows, if the work is still wanted".to_owned(),
            command: format!("windlass plan {} …", state.workflow),
            input: None,
        }
    })
}

/// `found` is the value of the driven field.
async fn rest_from(
    planner: &Planner,
    run: &RunModel,
    mut input: WorkflowInput,
    found: &FieldValue,
    clean_up: CleanUp,
) -> Result<Rest, Failure> {
    if let WorkflowInput::Eus(update) = &mut input {
        follow_in_eus_update(update, found);
    } else if let WorkflowInput::Cluster(update) = &mut input {
        follow_in_cluster_update(update, found);
    } else if let Some(before) = steps::first_output::<CheckCentral>(&run.view) {
        let leaving = before.leaving.as_ref().map(|it| it.address);
        let staying = before
            .central
            .node_ips
            .iter()
            .filter(|it| before.all_leaving().all(|old| old.address != **it));
        let (removes, adds) = halves_left(leaving, before.joining, staying.count(), found);
        if !removes && !adds {
            if Unfinished::of(run).is_empty() {
                let why = if before.joining.is_none_or(|it| found.has_member(it)) {
                    "NODE_IPS has the wanted members"
                } else {
                    "another node has replaced the member"
                };
                return Ok(Rest::Nothing(why.to_owned()));
            }
            // No workflow does that, but its checks print the commands.
            return Ok(Rest::Work {
                what: "making the databases and their clients agree with NODE_IPS".to_owned(),
                command: describe(&input, found)?.1,
                input: None,
            });
        }
        if let WorkflowInput::Replace(both) = input.clone() {
            let settings = both.settings;
            if !adds {
                let node = both.node;
                input = WorkflowInput::Remove(OvnCentralRemove { node, settings });
            } else if !removes {
                let node = both.with;
                input = WorkflowInput::Add(OvnCentralAdd { node, settings });
            }
        }
    }
    if !Unfinished::of(run).is_empty()
        && let Some(back) = way_back(&input, found)
    {
        return work(&back, found);
    }
    match planner.reached(&mut input).await {
        Ok(Some(why)) => match input.migration_mut() {
            // A migration that ends early leaves its health checks paused, for an adoption.
            Some(migration) if !migration.live && has_paused_checks(planner, &run.view).await? => {
                migration.adopt = true;
            }
            Some(_) | None => return Ok(Rest::Nothing(why)),
        },
        Ok(None) if clean_up == CleanUp::ByRun && is_updated(planner, &input).await? => {
            return Ok(Rest::Nothing(format!("it is at {}", found.name)));
        }
        Ok(None) => {}
        // The plan asks again, and reports it.
        Err(failure) => tracing::debug!(cause = failure.message, "the goal may be reached"),
    }
    match Box::pin(reachable(planner, &input)).await {
        Ok(reachable) => work(&reachable, found),
        Err(refusal) => {
            let mut rest = work(&input, found)?;
            if let Rest::Work { what, .. } = &mut rest {
                what.extend([", which can't be planned now: ", &refusal.message]);
            }
            Ok(rest)
        }
    }
}

/// Whether a member of ovn-central is still to leave, and whether one is still to join. Any node
/// beyond the `staying` members serves as the replacement.
fn halves_left(
    leaving: Option<IpAddr>,
    joining: Option<IpAddr>,
    staying: usize,
    found: &FieldValue,
) -> (bool, bool) {
    let removes = leaving != joining && leaving.is_some_and(|it| found.has_member(it));
    let is_replaced =
        leaving.is_some() && found.name.split(',').count() > staying + usize::from(removes);
    (removes, !is_replaced && joining.is_some_and(|it| !found.has_member(it)))
}

/// The adoption of the opposite migration, if people have switched back to the former plugin.
fn way_back(input: &WorkflowInput, found: &FieldValue) -> Option<WorkflowInput> {
    let adoption = |of: &NetworkMigration| NetworkMigration {
        adopt: true,
        reboot_by: of.reboot_by.clone(),
        reboot_interval_seconds: of.reboot_interval_seconds,
        windows: of.windows.clone(),
        estimates: of.estimates.clone(),
        extras: of.extras.clone(),
        ..NetworkMigration::default()
    };
    match (input, NetworkPlugin::named(&found.name)?) {
        (WorkflowInput::ToOvn(it), NetworkPlugin::OpenShiftSdn) => {
            Some(WorkflowInput::ToSdn(adoption(it)))
        }
        (WorkflowInput::ToSdn(it), NetworkPlugin::OvnKubernetes) => {
            Some(WorkflowInput::ToOvn(adoption(it)))
        }
        _ => None,
    }
}

fn work(input: &WorkflowInput, found: &FieldValue) -> Result<Rest, Failure> {
    let (what, command) = describe(input, found)?;
    Ok(Rest::Work { what, command, input: Some((input.workflow(), input.json()?)) })
}

/// Whether an update has reached its goal, apart from the pauses and policies that are left.
async fn is_updated(planner: &Planner, input: &WorkflowInput) -> Result<bool, Failure> {
    if input.settings().is_none_or(|it| it.rhel.is_some()) {
        return Ok(false);
    }
    let Planner { cluster, clock, .. } = planner;
    let version = cluster.must_get(None, "version").await;
    let version: ClusterVersion = version.map_err(unread)?;
    let at = present(&version).map_err(unread)?;
    let is_at_target = if let WorkflowInput::Eus(update) = input {
        Minor::of(&at.version) >= update.target
    } else {
        matches!(input, WorkflowInput::Cluster(it) if it.wanted == Wanted::Version(at.version.clone()))
    };
    let pools = Survey { cluster, clock }.read(ListPools {}).await?;
    Ok(is_at_target
        && version.status.desired.image == at.image
        && pools.iter().all(|it| it.nodes == 0 || it.target == it.rolled_out))
}

async fn has_paused_checks(planner: &Planner, run: &RunView) -> Result<bool, Failure> {
    for (key, change) in &run.state.held {
        if is_health_check_pause(key) {
            let found = Box::pin(is_in_force(&planner.cluster, key, &change.prior));
            if found.await.map_err(unread)? == Some(true) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// The release that people chose for a hop replaces the planned one.
fn follow_in_eus_update(update: &mut EusUpdate, found: &FieldValue) {
    let Ok(version) = found.name.parse() else {
        return;
    };
    let minor = Minor::of(&version);
    let mut hops = update.planned.iter().flat_map(|path| &path.hops);
    if update.images.is_empty() && hops.any(|hop| hop.minor == minor) {
        update.exact.retain(|it| Minor::of(it) > minor);
        update.exact.insert(0, version);
    }
}

/// The target stays the planned one, unless people have gone beyond it.
fn follow_in_cluster_update(update: &mut ClusterUpdate, found: &FieldValue) {
    let has_release = |it: &&UpdateTarget| it.release.is_named() && it.changes.is_none();
    let Some(planned) = update.planned.as_ref().filter(has_release) else {
        return;
    };
    let target = &planned.release.version;
    if let Ok(version) = found.name.parse()
        && target.cmp(&version).is_lt()
    {
        update.wanted = Wanted::Version(version);
        update.settings.accepted_risks.clear();
    } else if !matches!(update.wanted, Wanted::Digest(_)) {
        update.wanted = Wanted::Version(target.clone());
    }
}

/// A few words on the work, and its command.
fn describe(input: &WorkflowInput, found: &FieldValue) -> Result<(String, String), Failure> {
    let workflow = input.workflow();
    let update_to = |target: String| {
        if found.name == target {
            format!("the nodes that are not at {target} yet")
        } else {
            format!("the update to {target}")
        }
    };
    let migration = |adopts: bool, is_live: bool| {
        let (what, verb) = if adopts {
            ("the rest of the migration, and its clean-up", "adopt-procedure")
        } else {
            ("the whole migration, if it is still wanted", "start")
        };
        let live = if is_live { " --live" } else { "" };
        let command = format!("windlass {verb} {workflow}{live}");
        let outage = if adopts && !is_live {
            "; after the switch, pods have no network until their node has rebooted"
        } else {
            ""
        };
        Ok((format!("{what}{outage}"), with_host_options(&command, &input.json()?)))
    };
    let (what, options) = match input {
        WorkflowInput::ToOvn(it) | WorkflowInput::ToSdn(it) => return migration(it.adopt, it.live),
        WorkflowInput::FromKuryr(it) => return migration(it.migration.adopt, false),
        WorkflowInput::Eus(it) => {
            let target = it.exact_target().map(ToString::to_string);
            let target = target.unwrap_or_else(|| it.target.to_string());
            (update_to(target), join(it.release_options()))
        }
        WorkflowInput::Cluster(it) => match &it.wanted {
            Wanted::Version(to) => (update_to(to.to_string()), format!("--to {to}")),
            Wanted::Digest(to) => (update_to(to.clone()), format!("--to-image {}", quote(to))),
            Wanted::Current => {
                let option = if it.settings.keep_paused { " --keep-paused" } else { "" };
                (it.wanted.to_string(), format!("--to current{option}"))
            }
            Wanted::Newest => {
                (update_to("the newest release".to_owned()), "--to latest".to_owned())
            }
            Wanted::NewestPatch => {
                (update_to("the newest patch release".to_owned()), "--to latest-patch".to_owned())
            }
        },
        WorkflowInput::Remove(OvnCentralRemove { node, .. }) => {
            (format!("removing {node}"), format!("--node {}", quote(node)))
        }
        WorkflowInput::Add(OvnCentralAdd { node, .. }) => {
            (format!("adding {node}"), format!("--node {}", quote(node)))
        }
        WorkflowInput::Replace(it) => {
            let order = if it.add_first { " --add-first" } else { "" };
            let old = quote(&it.node);
            let new = quote(&it.with);
            let what = "the whole replacement, if it is still wanted";
            (what.to_owned(), format!("--node {old} --with {new}{order}"))
        }
        WorkflowInput::Hosted(_, it) => {
            let to = it.options.get("to").and_then(serde_json::Value::as_str);
            let to = to.unwrap_or("…");
            let options = format!("--cluster {} --to {}", it.settings.cluster, quote(to));
            (update_to(to.to_owned()), options)
        }
        WorkflowInput::Plain(..) => ("what a new plan shows".to_owned(), "…".to_owned()),
    };
    let mut command = format!("windlass start {workflow} {options}");
    if let WorkflowInput::Cluster(ClusterUpdate { channel: Some(channel), .. }) = input {
        command.extend([" --channel ", &quote(channel.as_str())]);
    }
    Ok((what, command))
}

#[cfg(test)]
mod tests {
    use windlass_engine::Json;

    use super::*;

    #[test]
    fn an_outage_that_people_have_switched_back_ends_with_the_opposite_adoption() {
        let options =
            Json::of(&serde_json::json!({"reboot_by": {"ssh": {"user": "core"}}})).unwrap();
        for (workflow, own, former, opposite) in [
            ("sdn-to-ovn", "OVNKubernetes", "OpenShiftSDN", "ovn-to-sdn"),
            ("ovn-to-sdn", "OpenShiftSDN", "OVNKubernetes", "sdn-to-ovn"),
        ] {
            let input = WorkflowInput::parse(workflow, &options).unwrap();
            assert!(way_back(&input, &FieldValue::named(own)).is_none());
            let found = FieldValue::named(former);
            let (what, command) = describe(&way_back(&input, &found).unwrap(), &found).unwrap();
            assert_eq!(
                command,
                format!("windlass adopt-procedure {opposite} --reboot-by ssh:core")
            );
            assert!(what.contains("pods have no network"), "{what}");
        }
    }

    #[test]
    fn any_new_member_of_ovn_central_is_the_replacement() {
        let address = |host: u8| IpAddr::from([10, 0, 0, host]);
        for (leaving, members, left) in [
            (Some(3), &[1, 2, 3][..], (true, true)),
            (Some(3), &[1, 2], (false, true)),
            (Some(3), &[1, 2, 4], (false, false)),
            (Some(3), &[1, 2, 5], (false, false)),
            (Some(3), &[1, 2, 3, 5], (true, false)),
            (Some(4), &[1, 2, 5], (false, false)),
            (None, &[1, 2, 5], (false, true)),
        ] {
            let found = FieldValue::members(members.iter().copied().map(address).collect());
            assert_eq!(
                halves_left(leaving.map(address), Some(address(4)), 2, &found),
                left,
                "{members:?}"
            );
        }
    }
}
