//! A hosted update's control plane and node pools. Its history has their releases, and does not
//! count the nodes that are done.

use windlass_activities::hosted::update::CheckHostedUpdate;
use windlass_activities::meaning::ReleaseStage;
use windlass_activities::release::Release;
use windlass_engine::Timestamp;

use super::{Part, PartProgress, PartState, when};
use crate::report::format::count;
use crate::run::cards::release_move;
use crate::run::model::RunModel;
use crate::run::unfinished::steps;

pub(super) fn parts(run: &RunModel, now: Timestamp) -> Vec<PartProgress> {
    let Some(found) = steps::first_output::<CheckHostedUpdate>(&run.view) else {
        return Vec::new();
    };
    let Some(path) = &found.path else {
        return Vec::new();
    };
    let target = path.target().title();
    let row = |part: Part, mut release: String, mut heading: Option<String>| {
        let mut since = None;
        for step in &run.view.steps {
            let Some(change) = release_move(step) else {
                continue;
            };
            if change.pool.map_or(Part::ControlPlane, Part::Pool) != part {
                continue;
            }
            let title = change.release.title();
            match (change.stage, steps::is_done(step)) {
                (ReleaseStage::Requested, false) => {}
                (ReleaseStage::Requested, true) | (ReleaseStage::Awaited, false) => {
                    heading = Some(title);
                }
                (ReleaseStage::Awaited, true) => {
                    (release, heading, since) = (title, None, step.ended_at);
                }
                (ReleaseStage::Withdrawn, _) => heading = None,
            }
        }
        let (state, value) = match &heading {
            Some(to) => (PartState::Updating, format!("{release} to {to}")),
            None if release == target => (PartState::Updated, release),
            None => (PartState::Pending, release),
        };
        let since = since.filter(|_| heading.is_none());
        let note = since.map(|at| format!("since {}", when(at, now)));
        PartProgress {
            value: Some(value),
            note: note.unwrap_or_default(),
            ..PartProgress::new(part, state)
        }
    };
    let under_way = path.under_way.as_ref().map(Release::title);
    let mut parts = vec![row(Part::ControlPlane, path.from.title(), under_way)];
    for pool in &found.pools {
        let config = found.config.as_ref().and_then(|it| it.pool(&pool.name));
        if config.is_some_and(|it| it.keeps_release) {
            continue;
        }
        let mut part = row(Part::Pool(pool.name.clone()), pool.version.clone(), None);
        // It may have the release, and still lack its configuration.
        if part.state == PartState::Updated && part.note.is_empty() {
            part.state = PartState::Pending;
        }
        let nodes = count(pool.nodes as usize, "node");
        part.note = match part.note.as_str() {
            "" => nodes,
            since => format!("{nodes}; {since}"),
        };
        parts.push(part);
    }
    parts
}
