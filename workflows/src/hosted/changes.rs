//! The temporary changes of an update or a pool replacement, and how they are reverted.

use std::time::Duration;

use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::guest::{InHosted, hosted_oc};
use windlass_activities::hosted::remediation::{ListHostedHealthChecks, SetPoolHealthCheck};
use windlass_activities::hosted::update::{
    AwaitReleaseAccepted, ReleaseChange, ReleaseWithdrawal, RequestHostedRelease,
    RequestPoolRelease, WithdrawHostedRelease,
};
use windlass_activities::update::canary::{CordonNode, UncordonNode};
use windlass_activities::update::node_health::{PauseNodeHealthCheck, ResumeNodeHealthCheck};
use windlass_cluster::{HealthCheckName, NodeName};
use windlass_engine::{Approval, WorkflowContext, WorkflowError, WorkflowResult};

use crate::limits::WAIT_RETRIES;

/// These steps end by themselves within minutes, unless the API server is down.
const ANSWER_LIMIT: Duration = Duration::from_secs(45 * 60);

#[derive(Clone, PartialEq, Eq)]
enum HostedChange {
    MachineCheck(HealthCheckName),
    NodeCheck(HealthCheckName),
    Cordon(NodeName),
    /// A release that the operator has not accepted yet.
    Request(Box<ReleaseChange>),
}

pub(super) struct HostedReverts<'a> {
    ctx: &'a WorkflowContext,
    cluster: HostedRef,
    pending: Vec<HostedChange>,
    /// What was accepted and continues by itself, whatever becomes of the run.
    pub(super) rolling: Option<String>,
}

impl<'a> HostedReverts<'a> {
    pub(super) fn new(ctx: &'a WorkflowContext, cluster: HostedRef) -> Self {
        Self {
            ctx,
            cluster,
            pending: Vec::new(),
            rolling: None,
        }
    }

    fn key(&self, change: &HostedChange) -> String {
        let what = match change {
            HostedChange::MachineCheck(name) => format!("machine-health-check/{name}/paused"),
            HostedChange::NodeCheck(name) => format!("node-health-check/{name}/paused"),
            HostedChange::Cordon(node) => format!("node/{node}/cordoned"),
            HostedChange::Request(release) => match &release.pool {
                None => "release".to_owned(),
                Some(pool) => format!("node-pool/{pool}/release"),
            },
        };
        format!("hosted/{}/{what}", self.cluster)
    }

    fn hold(&mut self, change: HostedChange) -> WorkflowResult<()> {
        let cluster = &self.cluster;
        let inside = hosted_oc(&cluster.name);
        let text = match &change {
            HostedChange::MachineCheck(name) => format!(
                "machine health check {name} of {cluster} is paused. To resume it by hand: {} \
                 annotate machinehealthchecks.cluster.x-k8s.io {name} cluster.x-k8s.io/paused-",
                cluster.oc()
            ),
            HostedChange::NodeCheck(name) => format!(
                "node health check {name} in {cluster} is paused. To resume it by hand: {inside} \
                 edit nodehealthcheck {name}, and remove windlass/… from pauseRequests"
            ),
            HostedChange::Cordon(node) => format!(
                "node {node} of {cluster} is cordoned. To uncordon it by hand: {inside} adm uncordon {node}"
            ),
            HostedChange::Request(release) => format!(
                "the request of {} for {} of {cluster}, if the operator does not accept it. Such \
                 a request may start at any time. To withdraw it by hand: {}",
                release.to.version,
                release.subject(),
                release.withdraw_command()
            ),
        };
        let prior = match &change {
            HostedChange::Request(release) => Some(&release.from),
            HostedChange::MachineCheck(_)
            | HostedChange::NodeCheck(_)
            | HostedChange::Cordon(_) => None,
        };
        self.ctx.hold(self.key(&change), text, &prior)?;
        self.pending.push(change);
        Ok(())
    }

    fn settle(&mut self, change: &HostedChange) {
        self.ctx.mark_reverted(self.key(change));
        self.pending.retain(|one| one != change);
    }

    fn inside<A>(&self, step: A) -> InHosted<A> {
        InHosted {
            cluster: self.cluster.clone(),
            step,
        }
    }

    fn set_check(&self, name: &HealthCheckName, paused: bool) -> SetPoolHealthCheck {
        SetPoolHealthCheck {
            cluster: self.cluster.clone(),
            name: name.clone(),
            paused,
        }
    }

    /// Pauses the health checks of one pool, or of all.
    pub(super) async fn pause_checks(
        &mut self,
        pool: Option<&str>,
        with_api: bool,
    ) -> WorkflowResult<()> {
        let list = ListHostedHealthChecks {
            cluster: self.cluster.clone(),
            pool: pool.map(str::to_owned),
            with_api,
        };
        let checks = self.ctx.run(list).await?;
        for name in checks.machines {
            self.hold(HostedChange::MachineCheck(name.clone()))?;
            self.ctx.run(self.set_check(&name, true)).await?;
        }
        for name in checks.nodes {
            self.hold(HostedChange::NodeCheck(name.clone()))?;
            self.ctx
                .run(self.inside(PauseNodeHealthCheck { name }))
                .await?;
        }
        Ok(())
    }

    pub(super) async fn cordon(&mut self, node: &NodeName) -> WorkflowResult<()> {
        self.hold(HostedChange::Cordon(node.clone()))?;
        let cordon = CordonNode { node: node.clone() };
        self.ctx.run(self.inside(cordon)).await.map(drop)
    }

    /// Takes the changes off the record, because their objects are being deleted.
    pub(super) fn forget(&mut self) {
        for change in self.pending.clone() {
            self.settle(&change);
        }
    }

    /// Requests a release, and returns once it is accepted. Otherwise it is withdrawn before the
    /// error is returned. A pool needs its approval.
    pub(super) async fn request(
        &mut self,
        release: &ReleaseChange,
        approval: Option<&Approval>,
    ) -> WorkflowResult<()> {
        let ctx = self.ctx;
        let change = HostedChange::Request(Box::new(release.clone()));
        // An earlier run has requested it.
        let is_new = release.from != release.to.image;
        if is_new {
            self.hold(change.clone())?;
        }
        let requested = match approval {
            _ if !is_new => Ok(String::new()),
            None => ctx.run(RequestHostedRelease(release.clone())).await,
            Some(approval) => {
                ctx.run(RequestPoolRelease(release.clone()))
                    .approved(approval)
                    .await
            }
        };
        let accepted = match requested {
            Ok(_) => {
                let wait = AwaitReleaseAccepted(release.clone());
                ctx.run(wait)
                    .timeout(ANSWER_LIMIT)
                    .retry(WAIT_RETRIES)
                    .await
            }
            Err(error) => Err(error),
        };
        match accepted {
            Err(WorkflowError::Activity { summary, mut error }) if is_new => {
                self.revert_one(&change).await?;
                if self.rolling.is_some() {
                    return Ok(());
                }
                if error.code == "update-refused" {
                    error.message.push_str("; the request was withdrawn");
                }
                Err(WorkflowError::Activity { summary, error })
            }
            Err(error) => Err(error),
            Ok(_) => {
                self.rolling = Some(rolling(release));
                if is_new {
                    self.settle(&change);
                }
                Ok(())
            }
        }
    }

    async fn revert_one(&mut self, change: &HostedChange) -> WorkflowResult<()> {
        let ctx = self.ctx;
        match change {
            HostedChange::MachineCheck(name) => _ = ctx.run(self.set_check(name, false)).await?,
            HostedChange::NodeCheck(name) => {
                let resume = ResumeNodeHealthCheck { name: name.clone() };
                ctx.run(self.inside(resume)).await?;
            }
            HostedChange::Cordon(node) => {
                ctx.run(self.inside(UncordonNode { node: node.clone() }))
                    .await?;
            }
            HostedChange::Request(release) => {
                let withdraw = WithdrawHostedRelease((**release).clone());
                if ctx.run(withdraw).timeout(ANSWER_LIMIT).await? == ReleaseWithdrawal::TooLate {
                    self.rolling = Some(rolling(release));
                }
            }
        }
        self.settle(change);
        Ok(())
    }

    /// Reverts everything, a request first. A step that fails does not hold back the others.
    pub(super) async fn revert(&mut self) -> WorkflowResult<()> {
        let mut pending = self.pending.clone();
        pending.sort_by_key(|change| !matches!(change, HostedChange::Request(_)));
        let mut outcome = Ok(());
        for change in pending {
            let mut reverted = self.revert_one(&change).await;
            // A run's one cancellation may arrive just now.
            if reverted == Err(WorkflowError::Cancelled) {
                reverted = self.revert_one(&change).await.and(reverted);
            }
            outcome = outcome.and(reverted);
        }
        outcome
    }

    /// Ends a run on any outcome. `notes` says what is left to do if it ends early.
    pub(super) async fn end<T>(
        mut self,
        outcome: WorkflowResult<T>,
        notes: impl FnOnce(Option<String>) -> Vec<String>,
    ) -> WorkflowResult<T> {
        if !self.pending.is_empty() {
            self.ctx.status("reverting the temporary changes");
        }
        let reverted = self.revert().await;
        let error = match outcome {
            Ok(done) => return reverted.map(|()| done),
            Err(error) => error,
        };
        let mut lines = notes(self.rolling.take());
        lines.extend(reverted.err().filter(|_| !self.pending.is_empty()).map(|error| {
            format!("Not everything was reverted ({error}); `windlass leftovers` lists the rest.")
        }));
        if lines.is_empty() {
            return Err(error);
        }
        if error != WorkflowError::Cancelled {
            lines.insert(0, error.to_string());
        }
        Err(WorkflowError::Failed(lines.join("\n")))
    }
}

fn rolling(release: &ReleaseChange) -> String {
    format!(
        "The update of {} to {}",
        release.subject(),
        release.to.version
    )
}
