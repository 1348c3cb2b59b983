//! What every workflow on a hosted cluster is told, and how its checks are judged.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::checks;
use windlass_activities::hosted::interference::{FindHostedInterference, HostedChange};
use windlass_activities::preflight::{AcceptedCheck, PlanFindings};
use windlass_activities::windows::Calendar;
use windlass_cluster::HostedName;
use windlass_engine::{Json, WorkflowError, WorkflowResult};

use crate::activities::{Activities, cards};
use crate::options::Options;
use crate::patch::Patch;
use crate::plain::objections;
use crate::run::{Extras, Run};

/// What the settings themselves need.
pub(super) const ACTIVITIES: &[Activities] = &[
    Activities::Always(cards! { windows::{FindWindow, MissedWindow} }),
    Activities::Conditional(cards! {
        hosted::{ResolveHosted},
        hosted::interference::{FindHostedInterference},
    }),
];

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct HostedSettings {
    pub cluster: HostedName,
    /// When disruptive steps may start; `None` means any time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub windows: Option<Calendar>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_checks: Vec<AcceptedCheck>,
    #[serde(default, skip_serializing_if = "Extras::is_empty")]
    pub extras: Extras,
    /// The pins of the plan's findings.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub planned: BTreeMap<String, String>,
}

impl From<HostedSettings> for Options {
    fn from(settings: HostedSettings) -> Self {
        Self {
            hosted: Some(settings.cluster),
            ..Self::new(settings.windows, settings.accepted_checks, settings.extras)
        }
    }
}

/// The input of any workflow on a hosted cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedInput {
    #[serde(rename = "terms")]
    pub settings: HostedSettings,
    #[serde(flatten)]
    pub options: Map<String, Value>,
}

/// The hosted cluster that a run with this input works on, if any.
pub fn hosted_cluster(input: &Json) -> Option<HostedName> {
    let input: HostedInput = input.to().ok()?;
    Some(input.settings.cluster)
}

impl HostedSettings {
    /// The hosted cluster, on the run's own management cluster.
    pub fn target(&self) -> HostedRef {
        self.cluster.clone().into()
    }

    /// Fails if a GitOps tool, a webhook or the like would get in the way of this change.
    pub(super) async fn refuse_interference(
        &self,
        run: &Run,
        change: HostedChange,
    ) -> WorkflowResult<()> {
        self.refuse_interference_on(run, self.target(), change).await
    }

    /// The same on either management cluster.
    pub(super) async fn refuse_interference_on(
        &self,
        run: &Run,
        cluster: HostedRef,
        change: HostedChange,
    ) -> WorkflowResult<()> {
        if !run.patched(Patch::Interference) {
            return Ok(());
        }
        let found = run.step(FindHostedInterference { cluster, change }).await?;
        self.require(run, &found)
    }

    /// For the checks of a run's start. What `--accept-check` passes here stays accepted in the
    /// rechecks.
    pub(super) fn require(&self, run: &Run, findings: &PlanFindings) -> WorkflowResult<()> {
        run.accept_checks(&self.accepted_checks, &findings.checks);
        self.refuse(findings)
    }

    /// Fails if a check blocks that was not accepted, or if a pinned value has changed.
    pub(super) fn refuse(&self, findings: &PlanFindings) -> WorkflowResult<()> {
        let is_accepted = |id: &str| {
            checks::acceptable(id).is_ok() && self.accepted_checks.iter().any(|one| one.check == id)
        };
        let lines = objections(findings, is_accepted, &self.planned);
        if lines.is_empty() {
            return Ok(());
        }
        Err(WorkflowError::Failed(format!(
            "hosted cluster {} is not ready for this:\n{}",
            self.cluster,
            lines.join("\n")
        )))
    }
}
