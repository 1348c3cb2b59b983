//! What a cluster is left with and must be finished: an outage, a weakened quorum, a VM that is off.

pub mod central;
pub mod steps;

use windlass_activities::hosted::etcd::replace::DeleteEtcdClaim;
use windlass_activities::meaning::{Harm, WorkMark};
use windlass_activities::network::check::CheckMigration;
use windlass_activities::network::infer::{InferStep, MigrationStep};
use windlass_activities::network::operator::PrepareMigration;
use windlass_activities::network::switch::SwitchPlugin;
use windlass_activities::openshift::workloads::LeftOutage;
use windlass_engine::OpenRun;
use windlass_engine::view::{RunView, StepView};
use windlass_workflows::SDN_TO_OVN;
use windlass_workflows::fate::{MIGRATION, MOVED_SOURCE, harm_of, is_about_failed_undo};

use super::cards::{marked, work_marks};
use super::model::RunModel;
use central::CentralChange;

/// Stands for an outage where a change's key is expected. It is persisted.
pub const OUTAGE: &str = "outage";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Unfinished<'a> {
    pub harm: Harm,
    /// The recorded change that it belongs to.
    pub key: &'a str,
    pub course: Course,
}

/// What becomes of a harm if a person stops the open run now.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Course {
    /// The cluster has been asked for all that ends it.
    EndsByItself,
    /// A runner ends it, also after a pause or a cancel.
    EndedByRunner,
    /// A runner undoes it after a cancel or a rejection. A pause holds the step that would end it
    /// otherwise, which can't be undone.
    UndoneAtTheEnd,
    /// A cancel leaves it. For a pause, see [`Unfinished::is_finished_in_pause`].
    Lasts,
}

impl<'a> Unfinished<'a> {
    /// The worst first. It lasts beyond the run's end, until a later run has taken the change over,
    /// or the cluster has shown that it is over.
    pub fn of(run: &'a RunModel) -> Vec<Self> {
        let view = &run.view;
        let mut all = Vec::new();
        if super::recorded::moved_to(&view.state).is_some() {
            return all;
        }
        if !run.is_outage_over {
            all.extend(network_outage(view));
            all.extend(move_outage(view));
            all.extend(LeftOutage::of(&view.state).map(|_| Self {
                harm: Harm::Workloads,
                key: OUTAGE,
                course: Course::Lasts,
            }));
        }
        if run.has_foreign_outage {
            all.push(Self { harm: Harm::NetworkOutage, key: MIGRATION, course: Course::Lasts });
        }
        for key in view.state.held.keys() {
            if let Some(harm) = harm_of(key)
                && let Some(course) = course_of(view, harm)
            {
                all.push(Self { harm, key, course });
            }
        }
        // These say why the API server is stopped, and that it must not simply be started.
        let is_cause = |one: &Self| matches!(one.harm, Harm::HostedMove | Harm::EtcdData);
        if all.iter().any(is_cause) {
            all.retain(|one| one.harm != Harm::HostedApi);
        }
        all.retain(|one| !run.is_harm_over(one.harm));
        all.sort();
        all.dedup_by_key(|one| one.harm);
        all
    }

    /// Whether a runner ends it although a person has paused the run. It does so from the step that has
    /// begun the harm, as long as the run needs no answer.
    pub fn is_finished_in_pause(self, run: &RunModel) -> bool {
        let view = &run.view;
        let state = &view.state;
        let is_halted = state.ended.is_some()
            || state.cancelling
            || state.parked.is_some()
            || state.open_gates().next().is_some()
            || run.overtaking().is_some();
        if self.course != Course::Lasts || is_halted {
            return false;
        }
        // A pause that is on record may have come before the step's attempt.
        let has_begun = |step: &StepView| {
            steps::is_done(step) || steps::is_under_way(step) && state.paused.is_none()
        };
        let is_marked = |mark| marked(view, mark).any(has_begun);
        match self.harm {
            Harm::NetworkOutage if run.has_foreign_outage => false,
            Harm::NetworkOutage | Harm::HostedRestore | Harm::HostedMove => {
                is_marked(WorkMark::Begins(self.harm)) || is_marked(WorkMark::FindsBegun(self.harm))
            }
            Harm::OvnQuorum => CentralChange::of(view).is_some_and(|it| it.is_decided(has_begun)),
            Harm::EtcdQuorum => steps::of::<DeleteEtcdClaim>(view).any(has_begun),
            Harm::EtcdData | Harm::HostedApi | Harm::VmOff | Harm::Workloads => false,
        }
    }

    /// Whether [`Self::of`] can find anything for an ended run. This needs no history.
    pub fn is_possible(run: &OpenRun) -> bool {
        let mut keys = run.held.keys();
        keys.any(|key| key == MIGRATION || key == MOVED_SOURCE || harm_of(key).is_some())
            || LeftOutage::of(run).is_some()
    }
}

/// Whether the history says that a cluster's network or a hosted cluster's API is down.
pub(crate) fn has_outage(view: &RunView) -> bool {
    let mut harms = view.state.held.keys().filter_map(|key| harm_of(key));
    harms.any(|harm| matches!(harm, Harm::HostedApi | Harm::HostedRestore))
        || network_outage(view).is_some()
        || move_outage(view).is_some()
}

/// Whether an offline migration has taken egress IPs down with its request, and has not switched yet.
/// upstream: egress-ips-moved-early
pub fn are_egress_ips_down(view: &RunView) -> bool {
    let state = &view.state;
    if state.workflow != SDN_TO_OVN || !state.held.contains_key(MIGRATION) {
        return false;
    }
    let adopted = steps::first_output::<InferStep>(view).and_then(|found| found.step);
    let is_requested = steps::of::<PrepareMigration>(view).any(steps::is_done)
        || adopted.is_some_and(|step| step <= MigrationStep::Prepared);
    let mut reports = steps::of::<CheckMigration>(view).filter_map(steps::output::<CheckMigration>);
    is_requested
        && !steps::of::<SwitchPlugin>(view).any(|it| steps::is_done(it) || steps::is_under_way(it))
        && reports.any(|report| report.egress.is_some_and(|it| it.has_ips()))
}

/// For a harm that is on record. `None` if it has not begun.
fn course_of(view: &RunView, harm: Harm) -> Option<Course> {
    let is_undo_failing = view.state.open_gates().any(is_about_failed_undo);
    Some(match harm {
        Harm::OvnQuorum if CentralChange::of(view).is_some_and(|it| it.is_harmless()) => {
            return None;
        }
        Harm::HostedRestore if is_ended(view, harm) => Course::EndsByItself,
        _ if is_end_awaited(view, harm) => Course::EndsByItself,
        // A VM's shutdown, upgrade and start are one step.
        Harm::VmOff if !is_undo_failing => Course::EndedByRunner,
        Harm::EtcdData | Harm::HostedApi if !is_undo_failing => Course::UndoneAtTheEnd,
        Harm::NetworkOutage
        | Harm::HostedRestore
        | Harm::HostedMove
        | Harm::EtcdData
        | Harm::HostedApi
        | Harm::OvnQuorum
        | Harm::EtcdQuorum
        | Harm::VmOff
        | Harm::Workloads => Course::Lasts,
    })
}

/// From the switch of an offline migration until every node has rebooted. Nodes that reboot once
/// more after that have no working pods to lose.
fn network_outage(view: &RunView) -> Option<Unfinished<'static>> {
    if view.state.ended.is_some() && !view.state.held.contains_key(MIGRATION) {
        return None;
    }
    let harm = Harm::NetworkOutage;
    let mut has_begun = false;
    for step in &view.steps {
        let marks = work_marks(step);
        has_begun |= marks.contains(&WorkMark::FindsBegun(harm))
            || (marks.contains(&WorkMark::Begins(harm))
                && (steps::is_done(step) || steps::is_under_way(step)));
        has_begun &= !marks.contains(&WorkMark::FindsNone(harm));
    }
    if !has_begun || is_ended(view, harm) {
        return None;
    }
    Some(Unfinished { harm, key: MIGRATION, course: course_of(view, harm)? })
}

/// From the moment at which the source may no longer start, until the copy has no pause left.
fn move_outage(view: &RunView) -> Option<Unfinished<'static>> {
    let harm = Harm::HostedMove;
    let begins = |step: &StepView| {
        steps::is_under_way(step) && work_marks(step).contains(&WorkMark::Begins(harm))
    };
    let has_begun = view.state.held.contains_key(MOVED_SOURCE) || view.steps.iter().any(begins);
    (has_begun && !is_ended(view, harm)).then_some(Unfinished {
        harm,
        key: MOVED_SOURCE,
        course: Course::Lasts,
    })
}

fn is_ended(view: &RunView, harm: Harm) -> bool {
    marked(view, WorkMark::Ends(harm)).any(steps::is_done)
}

fn is_end_awaited(view: &RunView, harm: Harm) -> bool {
    marked(view, WorkMark::AwaitsEnd(harm)).any(|step| !step.state.is_over())
}
