//! Follows one update that someone else drives, until every pool has the new release. Its only step
//! reads. It has no plan, because it decides nothing.

use serde::{Deserialize, Serialize};
use windlass_activities::update::watch::{FollowUpdate, Sighting, Stage};
use windlass_engine::WorkflowResult;

use crate::activities::{Activities, cards};
use crate::declaration::{Declaration, InputForm, RoleScope};
use crate::options::Options;
use crate::run::Run;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UpdateWatch {
    /// The cluster when the watch began.
    pub first: Sighting,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WatchedUpdate {
    pub version: String,
    pub summary: String,
}

pub(crate) const WATCH: Declaration = Declaration {
    name: "watch",
    revision: 1,
    summary: "follow an update that someone else drives",
    activities: &[ACTIVITIES],
    scope: RoleScope::Cluster,
    input: InputForm::Own,
    options: |_| Ok(Options::default()),
    goal: None,
    drives: None,
    inherits_from: None,
    register: |declaration, registry| declaration.bind(registry, watch),
};

const ACTIVITIES: &[Activities] = &[Activities::Always(cards! { update::watch::{FollowUpdate} })];

async fn watch(run: Run, input: UpdateWatch) -> WorkflowResult<WatchedUpdate> {
    let mut last = input.first;
    let mut deleted = Vec::new();
    while !matches!(last.stage, Stage::Complete { .. }) {
        let next = run.step(FollowUpdate { last: last.clone() }).await?;
        deleted.extend(last.nodes_lost_by(&next).iter().map(ToString::to_string));
        last = next;
    }
    let version = last.stage.version().to_owned();
    let mut summary = format!("the control plane and all pools are at {version}");
    if !deleted.is_empty() {
        summary.push_str("; nodes deleted or replaced during the update: ");
        summary.push_str(&deleted.join(", "));
    }
    Ok(WatchedUpdate { version, summary })
}
