//! Machine health checks: paused while nodes reboot, or they delete the machines of rebooting
//! nodes.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{MachineHealthCheck, View as _};
use windlass_cluster::{CallError, Cluster, HealthCheckName, Patch, Query, retry_on_conflict};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::parse::duration;
use windlass_common::rbac::{LIST_HEALTH_CHECKS, MACHINE, MACHINES, Permission, within};
use windlass_common::text::duration::span;
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_common::undone;
use windlass_engine::{ActivityContext, ActivityError, RunId};

pub const NAMESPACE: &str = "openshift-machine-api";
/// Pauses a health check, whatever its value; ours names the run.
pub const PAUSED: &str = "cluster.x-k8s.io/paused";
/// The platform's check for machines that the cloud terminates; it must stay active.
const TERMINATION_HANDLER: &str = "machine-api-termination-handler";

/// Lists the machine health checks that a rolling reboot could trigger.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListHealthChecks {}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HealthCheck {
    pub name: HealthCheckName,
    /// The value of the pause annotation, if set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused: Option<String>,
}

impl ClusterActivity for ListHealthChecks {
    card!("list-health-checks", Observe, AtEveryRest);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Vec<HealthCheck>;

    fn summary(&self) -> String {
        "list the machine health checks".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        vec![LIST_HEALTH_CHECKS]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<HealthCheck>, ActivityError> {
        Ok(health_checks(cx.world())
            .await?
            .iter()
            .filter(|check| can_be_paused(check))
            .map(described)
            .collect())
    }
}

const EDIT_HEALTH_CHECK: &[Permission] = &[
    within(MACHINES, "get", MACHINE, "machinehealthchecks"),
    within(MACHINES, "patch", MACHINE, "machinehealthchecks"),
];

/// Reads the machine health checks, without the platform's own; none on clusters that have no
/// machine API.
pub async fn health_checks(cluster: &Cluster) -> Result<Vec<MachineHealthCheck>, CallError> {
    let query = Query { namespace: Some(NAMESPACE.to_owned()), ..Query::default() };
    let mut checks = cluster.list_if_served::<MachineHealthCheck>(&query).await?;
    checks.retain(|check| check.name() != TERMINATION_HANDLER);
    checks.sort_by(|a, b| a.name().cmp(b.name()));
    Ok(checks)
}

/// The operator of Azure Red Hat OpenShift replaces the annotations of its check after each change.
pub fn can_be_paused(check: &MachineHealthCheck) -> bool {
    let mut owners = check.metadata.owner_references.iter().flatten();
    !owners.any(|owner| owner.api_version.starts_with("aro.openshift.io/"))
}

/// The warning about one that [can't be paused](can_be_paused).
pub fn stays_active(check: &MachineHealthCheck) -> String {
    let conditions = check.spec.unhealthy_conditions.iter();
    let limit = conditions.filter_map(|it| duration(&it.timeout).ok()).min();
    format!(
        "machine health check {} can replace a worker that is down for {}; Azure Red Hat \
         OpenShift owns it, and pauses it only while the control plane updates",
        check.name(),
        limit.map_or("too long".to_owned(), |limit| span(limit.as_secs()))
    )
}

/// Whether an earlier run has left one paused, so that a new run has that to finish.
pub async fn is_any_left_paused(cluster: &Cluster) -> Result<bool, CallError> {
    let checks = health_checks(cluster).await?;
    let mut pauses = checks.iter().filter_map(|check| check.annotation(PAUSED));
    Ok(pauses.any(is_ours))
}

pub fn described(check: &MachineHealthCheck) -> HealthCheck {
    HealthCheck {
        name: HealthCheckName::new(check.name()),
        paused: check.annotation(PAUSED).map(str::to_owned),
    }
}

/// The annotation value that identifies a run's pause.
pub fn owner_of(run: RunId) -> String {
    format!("windlass/{run}")
}

/// Whether any windlass run set the pause.
pub fn is_ours(paused: &str) -> bool {
    paused.starts_with("windlass/")
}

/// Pauses a machine health check and marks the run as the owner.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PauseHealthCheck {
    pub name: HealthCheckName,
    /// The annotation value of an ended run whose pause is taken over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_by: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HealthCheckPaused {
    pub name: HealthCheckName,
    /// Whether this run owns the pause; only then is it reverted.
    pub ours: bool,
    pub paused_by: String,
}

impl ClusterActivity for PauseHealthCheck {
    card!("pause-health-check", Declare, Routine, AtEveryRest);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = HealthCheckPaused;

    fn summary(&self) -> String {
        match &self.left_by {
            None => format!("pause machine health check {}", self.name),
            Some(left_by) => {
                format!("take over the pause of machine health check {} from {left_by}", self.name)
            }
        }
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<MachineHealthCheck>(
            Some(NAMESPACE),
            self.name.as_str(),
            &pause("windlass/RUN", None),
        )]
    }

    fn assumed(&self) -> Option<HealthCheckPaused> {
        Some(HealthCheckPaused {
            name: self.name.clone(),
            ours: true,
            paused_by: ASSUMED.to_owned(),
        })
    }

    fn permissions() -> Vec<Permission> {
        EDIT_HEALTH_CHECK.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<HealthCheckPaused, ActivityError> {
        let owner = owner_of(cx.attempt().run);
        let name = self.name.as_str();
        let check: MachineHealthCheck = cx.world().must_get(Some(NAMESPACE), name).await?;
        if let Some(by) = check.annotation(PAUSED).filter(|by| self.left_by.as_deref() != Some(by))
        {
            return Ok(HealthCheckPaused {
                ours: by == owner,
                paused_by: by.to_owned(),
                name: self.name,
            });
        }
        let patch = pause(&owner, check.metadata.resource_version.as_deref());
        cx.world().patch::<MachineHealthCheck>(Some(NAMESPACE), name, &patch).await?;
        Ok(HealthCheckPaused { ours: true, paused_by: owner, name: self.name })
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<Option<String>, ActivityError> {
        let name = self.name.as_str();
        let check: Option<MachineHealthCheck> = cx.world().get(Some(NAMESPACE), name).await?;
        // A run of an earlier release may have tried to pause any of them.
        let active = check.filter(|it| can_be_paused(it) && it.annotation(PAUSED).is_none());
        Ok(active.map(|check| {
            let by = undone::by_last_writer(&check.metadata);
            format!("machine health check {name} was resumed by {by}")
        }))
    }

    async fn await_undone(&self, cx: ActivityContext<Cluster>) {
        undone::await_health_check(&cx).await;
    }
}

/// The resource version keeps two concurrent callers from both claiming the pause.
fn pause(owner: &str, resource_version: Option<&str>) -> Patch {
    Patch::Merge(
        json!({"metadata": {"annotations": {PAUSED: owner}, "resourceVersion": resource_version}}),
    )
}

/// Resumes a machine health check if this run paused it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ResumeHealthCheck {
    pub name: HealthCheckName,
}

impl ResumeHealthCheck {
    /// The same change for a dry run. The run's own patch applies only once the check is paused.
    pub fn dry_run_request(&self) -> String {
        let patch = Patch::Merge(json!({"metadata": {"annotations": {PAUSED: null}}}));
        patch_line::<MachineHealthCheck>(Some(NAMESPACE), self.name.as_str(), &patch)
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HealthCheckResumed {
    Resumed,
    AlreadyActive,
    /// Paused by another owner, and left paused.
    PausedByOther {
        paused_by: String,
    },
    /// The check no longer exists.
    Gone,
}

impl ClusterActivity for ResumeHealthCheck {
    card!("resume-health-check", Declare, Routine, AtEveryRest);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = HealthCheckResumed;

    fn summary(&self) -> String {
        format!("resume machine health check {}", self.name)
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<MachineHealthCheck>(
            Some(NAMESPACE),
            self.name.as_str(),
            &unpause("windlass/RUN"),
        )]
    }

    fn assumed(&self) -> Option<HealthCheckResumed> {
        Some(HealthCheckResumed::Resumed)
    }

    fn left_to_others(&self, output: &HealthCheckResumed) -> Option<String> {
        matches!(output, HealthCheckResumed::PausedByOther { .. })
            .then(|| format!("machine health check {} stays paused by someone else", self.name))
    }

    fn permissions() -> Vec<Permission> {
        EDIT_HEALTH_CHECK.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<HealthCheckResumed, ActivityError> {
        let owner = owner_of(cx.attempt().run);
        let name = self.name.as_str();
        let found: Option<MachineHealthCheck> = cx.world().get(Some(NAMESPACE), name).await?;
        let outcome = resumption(found.as_ref(), &owner);
        if outcome == HealthCheckResumed::Resumed {
            let patch = unpause(&owner);
            cx.world()
                .patch::<MachineHealthCheck>(Some(NAMESPACE), name, &patch)
                .await
                .map_err(retry_on_conflict)?;
        }
        Ok(outcome)
    }
}

fn unpause(owner: &str) -> Patch {
    let key = format!("/metadata/annotations/{}", PAUSED.replace('/', "~1"));
    Patch::Json(json!([{"op": "test", "path": key, "value": owner}, {"op": "remove", "path": key}]))
}

fn resumption(check: Option<&MachineHealthCheck>, owner: &str) -> HealthCheckResumed {
    let Some(check) = check else {
        return HealthCheckResumed::Gone;
    };
    match check.annotation(PAUSED) {
        None => HealthCheckResumed::AlreadyActive,
        Some(by) if by == owner => HealthCheckResumed::Resumed,
        Some(by) => HealthCheckResumed::PausedByOther { paused_by: by.to_owned() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_runs_own_pause_is_reverted() {
        let check = |annotation: Option<&str>, expect: HealthCheckResumed| {
            let mut found = MachineHealthCheck::default();
            let annotations =
                annotation.map(|value| [(PAUSED.to_owned(), value.to_owned())].into());
            found.metadata.annotations = annotations;
            assert_eq!(resumption(Some(&found), "windlass/1"), expect);
        };
        check(None, HealthCheckResumed::AlreadyActive);
        check(Some("windlass/1"), HealthCheckResumed::Resumed);
        check(
            Some("windlass/2"),
            HealthCheckResumed::PausedByOther { paused_by: "windlass/2".to_owned() },
        );
        check(Some(""), HealthCheckResumed::PausedByOther { paused_by: String::new() });
        assert_eq!(resumption(None, "windlass/1"), HealthCheckResumed::Gone);
    }
}
