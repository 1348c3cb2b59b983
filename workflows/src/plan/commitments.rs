//! What the steps between two gates do to the cluster, for the question before a start.

use windlass_activities::hosted::config::ChangeHostedConfig;
use windlass_activities::hosted::replace::DrainHostedNodes;
use windlass_activities::hosted::update::{ReleaseChange, RequestHostedRelease};
use windlass_activities::network::operator::{EndMigration, PrepareMigration};
use windlass_activities::openshift::evict::DrainNode;
use windlass_activities::openshift::pool::ReleasePool;
use windlass_activities::openshift::round::OpenRound;
use windlass_activities::operators::act::{ApproveInstallPlan, MoveExtension};
use windlass_activities::update::control_plane::RequestUpdate;
use windlass_engine::Effect;
use windlass_engine::dry_run::ActivityRequest;

use super::PlannedStep;
use super::changes::ChangeOutline;
use super::hooks::is_hook;
use super::predicted::is;
use super::sources::PlanSources;
use super::steps::asked_by_step;

/// Work that begins once the gates before it are approved.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Commitment {
    /// The index of its first step in the plan.
    pub first_step: usize,
    /// Completes "This …": `updates the control plane to 4.17.11`.
    pub does: String,
}

/// In the order of the plan. Between two gates it names what disrupts or can't be undone, and only
/// if there is nothing of that kind, the other changes.
pub(super) fn commitments(sources: &PlanSources<'_>, steps: &[PlannedStep]) -> Vec<Commitment> {
    let numbered: Vec<(usize, &PlannedStep)> = steps.iter().enumerate().collect();
    let requests = asked_by_step(sources);
    let changes = ChangeOutline::of(sources);
    let mut all = Vec::new();
    for stretch in numbered.split(|(_, step)| step.is_gate()) {
        let mut found: Vec<Commitment> = Vec::new();
        let mut severe = Vec::new();
        let mut mild = Vec::new();
        for &(first_step, step) in stretch {
            if step.class == Effect::Observe {
                continue;
            }
            let asked = requests[first_step];
            match asked.and_then(|asked| well_known(asked, &changes)) {
                Some(does) if found.iter().any(|known| known.does == does) => {}
                Some(does) => found.push(Commitment { first_step, does }),
                None if asked.is_some_and(is_severe) => severe.push((first_step, step)),
                None => mild.push((first_step, step)),
            }
        }
        found.extend(summed_up(&severe));
        if found.is_empty() {
            found.extend(summed_up(&mild));
        }
        found.sort_by_key(|one| one.first_step);
        all.extend(found);
    }
    all
}

/// For the steps whose summary names the request rather than what follows from it.
fn well_known(asked: &ActivityRequest, changes: &ChangeOutline) -> Option<String> {
    let input = &asked.input;
    if is::<RequestUpdate>(asked) {
        let release = input.to::<RequestUpdate>().ok()?.release.title();
        Some(format!("updates the control plane to {release}"))
    } else if is::<RequestHostedRelease>(asked) {
        let release = input.to::<ReleaseChange>().ok()?.to.title();
        Some(format!("updates the hosted control plane to {release}"))
    } else if is::<ReleasePool>(asked) {
        let pool = input.to::<ReleasePool>().ok()?.pool;
        Some(format!("drains and reboots the nodes of pool {pool}"))
    } else if let Some(pool) = changes.spared_by(asked) {
        Some(format!("rolls the change to the nodes of pool {pool}"))
    } else if is::<OpenRound>(asked) {
        let pool = input.to::<OpenRound>().ok()?.seen.pool;
        Some(format!("drains and reboots the nodes of pool {pool}"))
    } else if is::<ApproveInstallPlan>(asked) || is::<MoveExtension>(asked) {
        Some("updates operators".to_owned())
    } else {
        None
    }
}

fn is_severe(asked: &ActivityRequest) -> bool {
    let is_final = matches!(asked.class, Effect::Once | Effect::Irreversible);
    is_final && !is_hook(asked)
        || is::<DrainNode>(asked)
        || is::<DrainHostedNodes>(asked)
        || is::<PrepareMigration>(asked)
        || is::<EndMigration>(asked)
        || is::<ChangeHostedConfig>(asked)
}

/// The first of the steps, and how many follow.
fn summed_up(steps: &[(usize, &PlannedStep)]) -> Option<Commitment> {
    let ((first_step, step), others) = steps.split_first()?;
    // A summary may explain itself after a colon, which does not fit inside a sentence.
    let (action, mut remarks) = match step.summary.split_once(": ") {
        Some((action, remark)) => (action, vec![remark.to_owned()]),
        None => (step.summary.as_str(), Vec::new()),
    };
    match others.len() {
        0 => {}
        1 => remarks.push("1 more step follows".to_owned()),
        more => remarks.push(format!("{more} more steps follow")),
    }
    let verb = if step.is_of_hook() { "runs" } else { "will" };
    let does = if remarks.is_empty() {
        format!("{verb} {action}")
    } else {
        format!("{verb} {action} ({})", remarks.join("; "))
    };
    Some(Commitment { first_step: *first_step, does })
}
