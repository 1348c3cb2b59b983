//! The words for what must be finished. They lead every view of a run.

use serde::Serialize;
use windlass_activities::meaning::Harm;
use windlass_activities::network::reboot::RebootMethod;
use windlass_activities::openshift::workloads::LeftOutage;
use windlass_cluster::shell::quote;
use windlass_engine::{Json, Timestamp};
use windlass_workflows::hosted::etcd_replace::HostedEtcdReplace;
use windlass_workflows::hosted::hosted_cluster;
use windlass_workflows::kuryr::KuryrMigration;
use windlass_workflows::network::NetworkMigration;
use windlass_workflows::{HOSTED_MOVE, stopped_vm};

use crate::report::adviser::Adviser;
use crate::report::change;
use crate::report::progress::migration::are_most_back;
use crate::report::suggestion::Suggestion;
use crate::report::unreplayable;
use crate::run::model::RunModel;
use crate::run::recorded::PauseCause;
use crate::run::state::RunState;
use crate::run::unfinished::central::CentralChange;
use crate::run::unfinished::{Course, Unfinished};

const UNCHECKED: &str =
    " The cluster did not show whether someone has ended that, so this is the run's record.";

/// For a run that no command on this machine can continue.
const ELSEWHERE: &str = "see \"Let it go on\" in docs/on-call/README.md";

/// The JSON form is a public contract.
#[derive(Clone, Serialize)]
pub struct Alarm {
    pub what: &'static str,
    pub text: String,
    /// The command that gets it finished, or else the section of the manual. `None` while the run
    /// works on it.
    pub next: Option<String>,
}

impl Alarm {
    pub fn of(run: &RunModel, now: Timestamp) -> Vec<Self> {
        let caveat = if run.are_harms_unchecked { UNCHECKED } else { "" };
        let alarm = |one: Unfinished<'_>| Self {
            what: one.harm.as_str(),
            text: describe(run, one) + caveat,
            next: next(run, one, now).map(|it| run.hints.complete(&it)),
        };
        Unfinished::of(run).into_iter().map(alarm).collect()
    }

    /// Adds what the cluster's other runs have left, unless one of these says the same.
    pub fn add_others(alarms: &mut Vec<Self>, others: &[Self]) {
        for other in others {
            if alarms.iter().all(|alarm| alarm.text != other.text) {
                alarms.push(other.clone());
            }
        }
    }

    /// The words before its command.
    pub fn lead(&self) -> &'static str {
        if self.what == Harm::Workloads.as_str() { "To find out why:" } else { "To finish it:" }
    }

    /// The text, and the command at its end for copying.
    pub fn line(&self) -> String {
        match &self.next {
            Some(next) => format!("{} {} {next}", self.text, self.lead()),
            None => self.text.clone(),
        }
    }
}

/// What a runner finishes before it obeys a signal to stop. `None` if the run has no such work, or if
/// it could not get on with it: waiting would then only delay the stop. Like a pause, a signal lets
/// no run pass a point of no return.
pub fn work_before_exit(run: &RunModel, now: Timestamp) -> Option<String> {
    let mut unfinished = Unfinished::of(run).into_iter();
    let work = unfinished.find(|it| match it.course {
        Course::EndsByItself | Course::EndedByRunner => true,
        Course::UndoneAtTheEnd | Course::Lasts => it.is_finished_in_pause(run),
    })?;
    let state = run.state_at(now);
    let goes_on = if state == RunState::Paused(PauseCause::Person) {
        run.view.current().next().is_some() && run.view.open_gates().next().is_none()
    } else {
        let waits =
            matches!(state, RunState::Blocked(_) | RunState::Frozen | RunState::WaitingForWindow);
        !waits && !state.stands_still()
    };
    goes_on.then(|| describe(run, work))
}

pub(super) fn describe(run: &RunModel, one: Unfinished<'_>) -> String {
    let hosted = hosted_cluster(&run.view.state.input).unwrap_or_default();
    match one.harm {
        Harm::NetworkOutage if one.course == Course::EndsByItself && are_most_back(run) => {
            "The outage is on for the nodes that are not back from their reboot; most nodes are back."
                .to_owned()
        }
        Harm::NetworkOutage => {
            "The outage is on: pods have no network until their nodes have rebooted.".to_owned()
        }
        Harm::HostedRestore => {
            format!("Hosted cluster {hosted} may be down: its restore is not finished.")
        }
        Harm::HostedMove => format!(
            "Hosted cluster {hosted} may be down: its source is stopped, and its copy is not fully \
             started."
        ),
        Harm::EtcdData => {
            format!("Hosted cluster {hosted} is down: the restore of its etcd is not finished.")
        }
        Harm::HostedApi => format!("Hosted cluster {hosted} is down: its API server is stopped."),
        Harm::OvnQuorum => {
            "ovn-central is half changed: its databases may tolerate fewer failures.".to_owned()
        }
        Harm::EtcdQuorum => format!(
            "An etcd member of hosted cluster {hosted} is half replaced: one more failure may stop \
             its API."
        ),
        Harm::VmOff => format!(
            "The VM of node {} may be off.",
            stopped_vm(one.key).unwrap_or_default()
        ),
        Harm::Workloads => format!(
            "The run has left an outage: {}. The run needs a person until that is running again, \
             or deleted.",
            LeftOutage::of(&run.view.state).unwrap_or_default()
        ),
    }
}

fn next(run: &RunModel, one: Unfinished<'_>, now: Timestamp) -> Option<String> {
    let state = run.state_at(now);
    let open = &run.view.state;
    let adviser = Adviser::of(run);
    let suggest = |wanted| adviser.command(wanted).unwrap_or(ELSEWHERE.to_owned());
    let is_halted = matches!(state, RunState::Parked | RunState::Interrupted);
    Some(match state {
        RunState::Ended(_) => adviser.next(Suggestion::FollowUp(&after_the_end(run, one))),
        // A runner starts a VM also for a run that is paused.
        _ if one.course == Course::EndedByRunner && !run.is_driven => suggest(Suggestion::MakeSafe),
        _ if unreplayable::is_parked(open) && !adviser.is_away() => format!(
            "`{}` with build {}; or else `{}`, and then: {}",
            suggest(Suggestion::Resume),
            unreplayable::last_build(run),
            suggest(Suggestion::Abandon),
            after_the_end(run, one)
        ),
        _ if run.overtaking().is_some() => adviser.next(Suggestion::Resume),
        // To resume it only carries out the cancellation.
        _ if is_halted && open.cancelling && one.course == Course::Lasts => {
            let resume = suggest(Suggestion::Resume);
            format!("{resume}; {}", after_the_end(run, one))
        }
        // A pause hides a step that is stuck, so that one still calls for the unpause.
        RunState::Paused(PauseCause::Person)
            if run.is_driven
                && (run.obstacle.is_none() || run.is_in_planned_outage(now))
                && (one.course == Course::EndsByItself || one.is_finished_in_pause(run))
                && run.view.current().next().is_some()
                && run.at(now).trouble().is_none() =>
        {
            return None;
        }
        RunState::Paused(_) | RunState::Parked | RunState::Interrupted => {
            suggest(Suggestion::Resume)
        }
        RunState::AtGate { is_working: false } => {
            suggest(Suggestion::Approve { gate: open.open_gates().next()?, digest: None })
        }
        RunState::Damaged => "windlass verify".to_owned(),
        RunState::AtGate { is_working: true }
        | RunState::Blocked(_)
        | RunState::Watching(_)
        | RunState::Stuck
        | RunState::Overdue
        | RunState::ClusterFailed
        | RunState::Cancelling
        | RunState::Retrying
        | RunState::Frozen
        | RunState::WaitingForWindow
        | RunState::Waiting
        | RunState::Working => return None,
    })
}

/// What finishes it once the run has ended: a command, or else a section of the manual.
pub(super) fn after_the_end(run: &RunModel, one: Unfinished<'_>) -> String {
    let state = &run.view.state;
    let recorded = state.held.get(one.key).and_then(change::command);
    let command = match one.harm {
        // Starting over would delete a cluster that is coming up.
        Harm::HostedRestore if one.course == Course::EndsByItself => None,
        Harm::HostedRestore | Harm::VmOff => recorded.map(str::to_owned),
        // People may have switched back, and then the opposite migration ends it.
        Harm::NetworkOutage if run.has_outdated_advice() => None,
        Harm::NetworkOutage => {
            // An adoption that ends at its first gate has recorded none.
            let again = format!("windlass adopt-procedure {}", state.workflow);
            Some(with_host_options(recorded.unwrap_or(&again), &state.input))
        }
        // The command would name the members that the history knows.
        Harm::OvnQuorum if run.ends_overtaken || run.overtaking().is_some() => None,
        Harm::OvnQuorum => CentralChange::of(&run.view).and_then(|it| it.command()),
        Harm::EtcdQuorum => state.input.to().ok().as_ref().map(replace_again),
        Harm::Workloads => LeftOutage::of(state).map(|it| it.first_look()),
        // Which side may start, and on which data, takes a look that no command makes.
        Harm::HostedMove | Harm::EtcdData | Harm::HostedApi => None,
    };
    command.unwrap_or_else(|| {
        let (section, page) = section(one.harm, &state.workflow);
        format!("see \"{section}\" in {page}")
    })
}

/// An adoption does not inherit how the hosts are reached.
pub fn with_host_options(adopt: &str, input: &Json) -> String {
    let mut words = vec![adopt.to_owned()];
    let migration = match input.to::<KuryrMigration>() {
        Ok(kuryr) => {
            words.push(format!("--os-cloud {}", quote(&kuryr.cloud)));
            Some(kuryr.migration)
        }
        Err(_) => input.to::<NetworkMigration>().ok(),
    };
    match migration.map(|it| it.reboot_by) {
        Some(RebootMethod::Ssh { user }) => words.push(format!("--reboot-by ssh:{}", quote(user))),
        Some(RebootMethod::OpenStack { cloud }) => {
            words.push(format!("--reboot-by openstack:{}", quote(cloud)));
        }
        Some(RebootMethod::Daemon) | None => {}
    }
    words.join(" ")
}

/// Unlike the deletion of the pod by hand, it asks the quorum guard first.
fn replace_again(input: &HostedEtcdReplace) -> String {
    format!(
        "windlass start hosted-etcd-replace --cluster {} --member {}",
        input.settings.cluster,
        quote(&input.member)
    )
}

fn section(harm: Harm, workflow: &str) -> (&'static str, &'static str) {
    let of_move = ("Finishing a move by hand", "docs/workflows/hosted-backup.md");
    match harm {
        Harm::NetworkOutage => ("Started by hand", "docs/workflows/network.md"),
        Harm::HostedRestore => ("If a restore ends early", "docs/workflows/hosted-backup.md"),
        Harm::HostedMove => of_move,
        Harm::HostedApi if workflow == HOSTED_MOVE => of_move,
        Harm::HostedApi | Harm::EtcdData => {
            ("Starting the control plane by hand", "docs/workflows/hosted-etcd.md")
        }
        Harm::OvnQuorum => ("When something goes wrong", "docs/workflows/ovn-central.md"),
        Harm::EtcdQuorum => ("Replacing a member", "docs/workflows/hosted-etcd.md"),
        Harm::VmOff => ("While a VM is off", "docs/workflows/vsphere.md"),
        Harm::Workloads => ("If the work breaks something", "docs/update/approvals.md"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::report::aftermath::{Aftermath, Stop};
    use crate::report::scene::{done, minute, model, step};

    /// An offline migration that has switched the network, and is now in this step.
    fn in_outage(activity: &str, is_paused: bool) -> RunModel {
        let input = json!({"boots": [], "outage_minutes": 60});
        let mut events = vec![
            step(1, "switch-network-plugin", &json!({})),
            done(1, &json!(null)),
            step(2, activity, &input),
        ];
        events.extend(is_paused.then(|| json!({"RunPaused": {"by": "ana", "reason": "lunch"}})));
        model("sdn-to-ovn", &json!({}), &events)
    }

    #[test]
    fn a_signal_waits_for_an_outage_to_end_but_passes_no_point_of_no_return() {
        for activity in ["await-multus", "await-reboots"] {
            let work = work_before_exit(&in_outage(activity, false), minute(11));
            assert!(work.is_some(), "{activity}");
        }
        let key = windlass_workflows::fate::MOVED_SOURCE;
        let held = json!({"ChangeHeld": {"command": 1, "key": key, "text": "", "prior": null}});
        let events = [held, step(2, "await-restore", &json!({}))];
        let moving = model(HOSTED_MOVE, &json!({}), &events);
        assert!(!Unfinished::of(&moving).is_empty());
        assert_eq!(work_before_exit(&moving, minute(11)), None);
    }

    #[test]
    fn a_paused_run_calls_no_one_for_the_api_outage_of_its_reboots() {
        let mut run = in_outage("await-reboots", true);
        run.on_obstacle(Some("its lease can't be renewed".to_owned()), minute(12));
        assert_eq!(Alarm::of(&run, minute(13))[0].next, None);
        assert!(Alarm::of(&run, minute(90))[0].next.is_some());
    }

    #[test]
    fn a_pause_without_a_runner_says_that_a_server_would_end_the_outage() {
        let mut run = in_outage("await-multus", false);
        run.is_driven = false;
        let warnings = Aftermath::of(&run, Stop::Pause).warnings.concat();
        assert!(warnings.contains("only `windlass serve` ends that"), "{warnings}");
    }

    #[test]
    fn an_adoption_reaches_the_hosts_as_the_run_did() {
        let by_nova = json!({"reboot_by": {"openstack": {"cloud": "my lab"}}});
        for (input, expect) in [
            (json!({}), "adopt"),
            (json!({"reboot_by": {"ssh": {"user": "core"}}}), "adopt --reboot-by ssh:core"),
            (
                json!({"cloud": "east", "migration": by_nova}),
                "adopt --os-cloud east --reboot-by openstack:'my lab'",
            ),
        ] {
            let input = Json::of(&input).unwrap();
            assert_eq!(with_host_options("adopt", &input), expect);
        }
    }
}
