//! Runs the vendor's playbook on one host. Its exit code proves nothing: it is 0 for a host that the
//! playbook leaves out.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::outside::{Program, ProgramEnd, RunningProgram};
use windlass_cluster::views::Node;
use windlass_cluster::{Cluster, NodeName, Patch, xdg};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::gone::GoneNode;
use windlass_common::poll;
use windlass_common::rbac::{Permission, WAIT, on};
use windlass_engine::{ActivityContext, ActivityError, FailureKind, OutcomeCheck};
use windlass_openshift::rhel::mark::{Mark, PATCH_NODE};
use windlass_openshift::rhel::nodes::{Surroundings, settle};

use super::{RhelSettings, playbook_time, variables};
use crate::canary::owner_of;

/// The playbook allows its packages an hour, and a reboot and the kubelet ten minutes each. Its
/// hooks have no limit.
pub(super) const PLAYBOOK_LIMIT: Duration = minutes(3 * 60);

const LOOK: Duration = Duration::from_secs(15);

/// A pool's controller waits five seconds before it takes the next node.
const LOOK_AT_CORDON: Duration = Duration::from_secs(2);

/// Returns a remark if the node is updated, but the playbook has failed or found an older patch.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RunPlaybook {
    pub node: NodeName,
    /// Its name in the inventory.
    pub host: String,
    #[serde(rename = "terms")]
    pub settings: RhelSettings,
    /// The host's boot ID, if the node can't report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot: Option<String>,
}

impl ClusterActivity for RunPlaybook {
    card!("run-playbook", Once);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Option<String>;

    fn summary(&self) -> String {
        let node = &self.node;
        format!("run the playbook on RHEL node {node} for its packages: it reboots again")
    }

    fn requests(&self) -> Vec<String> {
        vec![self.settings.command(&self.host)]
    }

    fn assumed(&self) -> Option<Option<String>> {
        Some(None)
    }

    fn node(&self) -> Option<&NodeName> {
        Some(&self.node)
    }

    fn without_node(&self) -> Result<Self::Output, ActivityError> {
        Ok(Some(format!("RHEL {}", GoneNode::new(&self.node))))
    }

    fn permissions() -> Vec<Permission> {
        [WAIT, &[on("get", "", "nodes"), PATCH_NODE]].concat()
    }

    fn duration(&self, plan: &PlanState) -> Spread {
        playbook_time(plan.node)
    }

    fn limits(&self) -> ActivityOptions {
        waits(PLAYBOOK_LIMIT)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<String>, ActivityError> {
        await_earlier_playbook(&cx, &self.node).await?;
        let found = Surroundings::read(cx.world(), &self.node).await?;
        let Some(found) = found else {
            return self.without_node();
        };
        if found.has_succeeded() {
            return Ok(None);
        }
        if let Some(objection) = found.objection(&owner_of(cx.attempt().run)) {
            return Err(objection);
        }
        let boot = self.boot.as_deref().unwrap_or(&found.state.boot);
        let config = found.node.desired_config();
        let step = &cx.idempotency_key();
        let mark = Mark { step, boot, config };
        if Mark::of(&found.node) != Some(mark) {
            let patch = mark.patch();
            let marked = cx.world().patch::<Node>(None, self.node.as_str(), &patch);
            marked.await.map_err(|error| not_started(error.into()))?;
        }
        let log = log_of(cx.world(), &self.node);
        let mut playbook = self.start(cx.world(), &log).await?;
        let ended = async {
            cx.progress(running(&self.node, &log));
            let guarded = found.node.is_drained_by_operator().then_some(boot);
            let end = self.await_end(&cx, &mut playbook, guarded).await?;
            let missing = settle(&cx, &[(&self.node, boot)]).await?;
            if GoneNode::check(cx.world(), &self.node).await? {
                return Ok(self.without_node());
            }
            let remark = self.lag(cx.world()).await?;
            Ok(self.judge(&end, &missing, &log).map(|it| it.or(remark)))
        };
        // Whatever fails now must not start it again.
        ended
            .await
            .map_err(|error: ActivityError| ActivityError { kind: FailureKind::Unknown, ..error })?
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<Option<String>>, ActivityError> {
        let node = &self.node;
        let Some(found) = Surroundings::read(cx.world(), node).await? else {
            let gone = format!("node {node} no longer exists");
            return Ok(OutcomeCheck::CannotTell(gone));
        };
        let step = cx.idempotency_key();
        let Some(mark) = Mark::of_any_config(&found.node).filter(|mark| mark.step == step) else {
            let evidence = format!("node {node} lacks the mark that precedes the playbook");
            return Ok(OutcomeCheck::DidNotHappen(evidence));
        };
        await_earlier_playbook(&cx, node).await?;
        let missing = settle(&cx, &[(node, mark.boot)]).await?;
        let log = log_of(cx.world(), node);
        Ok(if missing.is_empty() {
            OutcomeCheck::Happened {
                output: self.lag(cx.world()).await?,
                evidence: format!("node {node} has rebooted, and is ready with the new kubelet"),
            }
        } else {
            OutcomeCheck::CannotTell(format!(
                "the playbook was started and does not run on this machine, but {}. A task may \
                 still run on host {}, or the playbook on another machine; read {} where it \
                 started, and retry only if both have ended",
                missing.join("; "),
                self.host,
                log.display()
            ))
        })
    }
}

impl RunPlaybook {
    async fn start<'a>(
        &self,
        cluster: &'a Cluster,
        log: &Path,
    ) -> Result<RunningProgram<'a>, ActivityError> {
        let program = Program {
            name: "ansible-playbook",
            arguments: &self.settings.arguments(&self.host),
            dir: Some(Path::new(self.settings.dir())),
            variables: &variables(),
            log,
            effect: CommandEffect::Write,
            // To stop it would leave the node half updated.
            outlives: true,
        };
        let error = match cluster.outside().start(&program).await {
            Ok(running) => return Ok(running),
            Err(error) => ActivityError::from(error),
        };
        let is_idle = matches!(cluster.outside().is_running(log).await, Ok(false));
        Err(if is_idle { not_started(error) } else { error })
    }

    /// `guarded` is the boot ID of a host whose update the daemon has not finished.
    async fn await_end(
        &self,
        cx: &ActivityContext<Cluster>,
        playbook: &mut RunningProgram<'_>,
        mut guarded: Option<&str>,
    ) -> Result<ProgramEnd, ActivityError> {
        loop {
            let limit = guarded.map_or(PLAYBOOK_LIMIT, |_| LOOK_AT_CORDON);
            if let Some(end) = playbook.ended_within(limit).await? {
                return Ok(end);
            }
            let Some(boot) = guarded else { continue };
            match self.cordon_after_daemon(cx.world(), boot).await {
                Ok(true) => guarded = None,
                Ok(false) => {}
                // The playbook goes on regardless, and so must the watch.
                Err(error) => cx.progress(format!(
                    "the playbook is running, but the cordon of node {} is in doubt: {}",
                    self.node, error.message
                )),
            }
        }
    }

    /// The new kubelet may start minutes before the playbook's reboot. The daemon then finishes, and
    /// has the node uncordoned. True once that has happened; a later uncordon is the playbook's own.
    async fn cordon_after_daemon(
        &self,
        cluster: &Cluster,
        boot: &str,
    ) -> Result<bool, ActivityError> {
        let node: Node = cluster.must_get(None, self.node.as_str()).await?;
        if node.is_drained_by_operator() || node.has_pending_drain_request() {
            return Ok(false);
        }
        if node.status.node_info.boot_id == boot && !node.spec.unschedulable {
            let patch = Patch::Merge(json!({
                "metadata": {"resourceVersion": node.metadata.resource_version},
                "spec": {"unschedulable": true},
            }));
            cluster.patch::<Node>(None, self.node.as_str(), &patch).await?;
        }
        Ok(true)
    }

    async fn lag(&self, cluster: &Cluster) -> Result<Option<String>, ActivityError> {
        let found = Surroundings::read(cluster, &self.node).await?;
        Ok(found.and_then(|found| found.lags()).map(|wanted| {
            let node = &self.node;
            format!("The repositories of node {node} lack the control plane's kubelet, {wanted}")
        }))
    }

    /// The output stays in the log: it may show the proxy's password.
    fn judge(
        &self,
        end: &ProgramEnd,
        missing: &[String],
        log: &Path,
    ) -> Result<Option<String>, ActivityError> {
        let task = failed_task(&end.output).map(|task| format!(" at the task {task:?}"));
        let ending = format!(
            "the playbook ended with exit code {}{}",
            end.code,
            task.filter(|_| end.code != 0).unwrap_or_default()
        );
        let log = log.display();
        if missing.is_empty() {
            let node = &self.node;
            let remark = format!("Node {node} is updated, although {ending}; see {log}");
            return Ok((end.code != 0).then_some(remark));
        }
        let message = format!("{ending}, and {}; read {log}", missing.join("; "));
        Err(ActivityError::permanent("playbook-failed", message))
    }
}

/// No doubt is left about the playbook, whatever became of the request.
fn not_started(error: ActivityError) -> ActivityError {
    match error.kind {
        FailureKind::Unknown => ActivityError::transient(&error.code, error.message),
        FailureKind::Transient | FailureKind::Permanent => error,
    }
}

/// The name of the last task that failed.
fn failed_task(output: &str) -> Option<&str> {
    let (before, _) = output.rsplit_once("\nfatal: ")?;
    let (_, task) = before.rsplit_once("TASK [")?;
    Some(task.lines().next()?.rsplit_once(']')?.0)
}

/// One for each node, whatever the run: its lock keeps two playbooks apart.
fn log_of(cluster: &Cluster, node: &NodeName) -> PathBuf {
    // The messages of a simulated cluster must not depend on this machine.
    let state = xdg::state_home().filter(|_| !cluster.outside().is_simulated());
    let state = state.unwrap_or_else(|| ".local/state".into());
    let name = format!("{}-{node}.log", cluster.id()).replace('/', "-");
    state.join("windlass-playbooks").join(name)
}

fn running(node: &NodeName, log: &Path) -> String {
    let log = log.display();
    format!("the playbook is running on node {node}; its log is {log}")
}

/// Waits for a playbook that has outlived its worker.
pub(super) async fn await_earlier_playbook(
    cx: &ActivityContext<Cluster>,
    node: &NodeName,
) -> Result<(), ActivityError> {
    let log = log_of(cx.world(), node);
    poll::until_clear(cx, LOOK, || async {
        let is_running = cx.world().outside().is_running(&log).await?;
        Ok(is_running.then(|| running(node, &log)))
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_node_decides_and_the_output_stays_in_the_log() {
        let step = RunPlaybook {
            node: "w-1".into(),
            host: "w-1.example.com".to_owned(),
            settings: RhelSettings::default(),
            boot: None,
        };
        let judge = |code, missing: &[String]| {
            let output = "TASK [a] ***\nfatal: [h]: ignored\n\nTASK [r : Pull [1]] ***\nfatal: \
                          [h]: FAILED! => hunter2\n\nTASK [debug] ***\nok";
            let output = output.to_owned();
            let verdict = step.judge(&ProgramEnd { code, output }, missing, Path::new("L"));
            verdict.map_err(|error| error.message)
        };
        assert_eq!(judge(0, &[]), Ok(None));
        let remark = "Node w-1 is updated, although the playbook ended with exit code 2 at the \
                      task \"r : Pull [1]\"; see L";
        assert_eq!(judge(2, &[]), Ok(Some(remark.to_owned())));
        let failure = "the playbook ended with exit code 0, and it is old; read L";
        assert_eq!(judge(0, &["it is old".to_owned()]), Err(failure.to_owned()));
    }
}
