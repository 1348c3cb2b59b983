//! The harms that have surely begun, and whose end the run has not asked for. A write in doubt counts
//! as an end, but not as a beginning.

use windlass_activities::meaning::{FieldValue, Harm, WorkMark};
use windlass_activities::network::NetworkPlugin;
use windlass_engine::view::{RunView, StepState};
use windlass_workflows::HOSTED_MOVE;
use windlass_workflows::fate::MIGRATION;

use crate::run::cards::{marked, work_marks};
use crate::run::model::RunModel;
use crate::run::unfinished::Unfinished;
use crate::run::unfinished::central::is_kicked_but_listed;

/// `found` is the value of the driven field.
pub fn lasting_harms(run: &RunModel, found: Option<&FieldValue>) -> Vec<Harm> {
    let view = &run.view;
    let is_mended = |harm| marked(view, WorkMark::Mends(harm)).next().is_some();
    let mut harms = Vec::new();
    for Unfinished { harm, .. } in Unfinished::of(run) {
        match harm {
            Harm::NetworkOutage if is_switched(view, found) && !is_mended(harm) => harms.push(harm),
            Harm::OvnQuorum if is_kicked_but_listed(view) => harms.push(harm),
            Harm::HostedRestore
                if has_surely_begun(view, harm) == Some(true) && !is_mended(harm) =>
            {
                harms.push(harm);
            }
            // An API that serves is enough, also on an etcd that lacks a member. A restore may
            // have found it stopped.
            Harm::HostedApi | Harm::EtcdData
                if has_surely_begun(view, Harm::HostedApi).unwrap_or(harm == Harm::EtcdData)
                    && !is_mended(Harm::HostedApi) =>
            {
                harms.push(Harm::HostedApi);
                if view.state.workflow == HOSTED_MOVE && !is_mended(Harm::HostedMove) {
                    harms.push(Harm::HostedMove);
                }
            }
            // The first three end by the run's own last write, and what follows tests a UID or a boot.
            Harm::HostedMove
            | Harm::EtcdQuorum
            | Harm::VmOff
            | Harm::NetworkOutage
            | Harm::OvnQuorum
            | Harm::HostedRestore
            | Harm::HostedApi
            | Harm::EtcdData
            | Harm::Workloads => {}
        }
    }
    harms
}

/// The field shows whether a switch in doubt has landed.
fn is_switched(view: &RunView, found: Option<&FieldValue>) -> bool {
    let migration = view.state.held.get(MIGRATION);
    let from = migration.and_then(|it| it.prior.to::<NetworkPlugin>().ok());
    found.zip(from).is_some_and(|(it, from)| *it != FieldValue::named(from.name()))
}

/// What the last step says that tells of it. `None` if no step does.
fn has_surely_begun(view: &RunView, harm: Harm) -> Option<bool> {
    view.steps.iter().rev().find_map(|step| {
        let marks = work_marks(step);
        let found = [
            (WorkMark::Begins(harm), step.state == StepState::Done),
            (WorkMark::FindsBegun(harm), true),
            (WorkMark::FindsNone(harm), false),
        ];
        Some(found.iter().find(|(mark, _)| marks.contains(mark))?.1)
    })
}
