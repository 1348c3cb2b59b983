//! Moves a hosted cluster's control plane to another management cluster, while its nodes keep
//! running. The source is stopped before its last backup, and never runs again once the target has
//! started. Source: the vendor's "Hosted control planes", disaster recovery; docs/hosted-move.md
//! explains the deviations.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::backup::{UnpauseScope, object_name};
use windlass_activities::hosted::etcd::CheckEtcd;
use windlass_activities::hosted::relocate::{
    AwaitBackupSynced, CheckCopyStopped, CheckMove, CheckSourceFence, DiscardCopy, ListNetworkPods,
    MoveSurvey, RestartNetworkPod, ResumeTarget, WithdrawRoutes,
};
use windlass_activities::hosted::restore::selection::RestorePart;
use windlass_activities::hosted::restore::{TearDownHosted, writers};
use windlass_engine::{Approval, Gate, WorkflowContext, WorkflowError, WorkflowResult};

use super::etcd_steps::{CHECK_LIMIT, revert};
use super::suspension::{self, Suspension};
use super::terms::HostedTerms;
use super::velero::{self, BACKUP_ACTIVITIES, RESTORE_ACTIVITIES, VELERO_LIMIT, with_notes};
use crate::declaration::{Activities, Declaration, RoleScope, cards};
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedMove {
    pub terms: HostedTerms,
    /// The target's kubeconfig context.
    pub to_context: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedMoved {
    pub evidence: Vec<String>,
    /// Manual tasks for the user.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub follow_up: Vec<String>,
}

pub(crate) const HOSTED_MOVE: Declaration = Declaration {
    name: "hosted-move",
    revision: 1,
    summary: "move a hosted cluster to another management cluster",
    activities: &[
        super::terms::ACTIVITIES,
        suspension::ACTIVITIES,
        BACKUP_ACTIVITIES,
        RESTORE_ACTIVITIES,
        &[
            Activities::Always(cards![
                AwaitBackupSynced,
                CheckCopyStopped,
                CheckEtcd,
                CheckMove,
                CheckSourceFence,
                DiscardCopy,
                ResumeTarget
            ]),
            Activities::Conditional(cards![ListNetworkPods, RestartNetworkPod, WithdrawRoutes]),
        ],
    ],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_move),
};

/// The copy on the target, until it is started or deleted.
const COPY: &str = "unfinished/hosted-move-copy";
/// The stopped source, once the target may have started.
const SOURCE: &str = "unfinished/hosted-move-source";

/// From stopping the source until the nodes have followed.
const MOVE_P90: Duration = Duration::from_secs(90 * 60);
/// Velero looks at the bucket once a minute by default.
const SYNC_LIMIT: Duration = Duration::from_secs(15 * 60);
const POD_LIMIT: Duration = Duration::from_secs(10 * 60);
const KEEP_BACKUP: Duration = Duration::from_secs(7 * 24 * 3600);

async fn hosted_move(ctx: WorkflowContext, input: HostedMove) -> WorkflowResult<HostedMoved> {
    let ctx = &ctx;
    let source = input.terms.target();
    check(ctx, &input).await?;
    let question = format!(
        "Stop the control plane of {source}, to move it to {}? Its API is down until the target \
         runs, usually for 30 to 60 minutes. Pods on its nodes keep running.\nUntil you approve \
         switch-names, any ending starts the source again.",
        input.to_context
    );
    ctx.gate(Gate::new("outage", question)).await?;
    let step = ("move", "move the hosted cluster");
    let survey = input
        .terms
        .in_window(ctx, step, MOVE_P90, || check(ctx, &input))
        .await?;
    let mut relocation = Relocation {
        ctx,
        suspension: Suspension::new(ctx, source.clone()).reverted_only_before("the target starts"),
        source,
        survey,
        has_copy: false,
        names_may_lead_to_target: false,
        evidence: Vec::new(),
    };
    let (resume, approval) = match relocation.prepare().await {
        Ok(prepared) => prepared,
        Err(error) => return relocation.go_back(error).await,
    };
    match ctx.run(resume).approved(&approval).await {
        // Only a permanent failure proves that the request had no effect.
        Err(error @ WorkflowError::Activity { .. }) => relocation.go_back(error).await,
        resumed => {
            relocation.retire_source()?;
            resumed?;
            relocation.finish().await
        }
    }
}

async fn check(ctx: &WorkflowContext, input: &HostedMove) -> WorkflowResult<MoveSurvey> {
    ctx.status("checking both management clusters");
    let cluster = input.terms.target();
    let check = CheckMove {
        cluster: cluster.clone(),
        to_context: input.to_context.clone(),
    };
    let mut survey = ctx.run(check).await?;
    let etcd = ctx.run(CheckEtcd { cluster }).timeout(CHECK_LIMIT).await?;
    survey.findings.merge(etcd.findings);
    input.terms.require(&survey.findings)?;
    Ok(survey)
}

struct Relocation<'a> {
    ctx: &'a WorkflowContext,
    source: HostedRef,
    survey: MoveSurvey,
    suspension: Suspension<'a>,
    has_copy: bool,
    names_may_lead_to_target: bool,
    evidence: Vec<String>,
}

impl Relocation<'_> {
    /// Everything that can still be taken back. Returns the step that can't.
    async fn prepare(&mut self) -> WorkflowResult<(ResumeTarget, Approval)> {
        let ctx = self.ctx;
        ctx.status("stopping the source");
        self.suspension.pause(true).await?;
        self.suspension.stop(&writers()).await?;
        let mut fence = CheckSourceFence {
            source: self.source.clone(),
            since: None,
        };
        fence.since = Some(ctx.run(fence.clone()).await?);
        let scope = self.survey.scope.clone();
        let backup = velero::take_backup(ctx, &self.source, scope, KEEP_BACKUP.as_secs()).await?;
        self.evidence.push(backup);
        // Older plugins unpause a hosted cluster after its backup.
        ctx.run(fence.clone()).await?;
        self.copy().await?;
        self.names_may_lead_to_target = true;
        let approval = ctx.gate(self.switch_gate()).await?;
        if self.is_on_aws() {
            let source = self.source.clone();
            ctx.run(WithdrawRoutes { source }).await?;
        }
        let target = self.survey.target.clone();
        Ok((ResumeTarget { target, fence }, approval))
    }

    async fn copy(&mut self) -> WorkflowResult<()> {
        let ctx = self.ctx;
        let target = &self.survey.target;
        let backup = object_name(&target.name, ctx.run_id());
        let synced = AwaitBackupSynced {
            target: target.clone(),
            backup: backup.clone(),
        };
        ctx.run(synced)
            .timeout(SYNC_LIMIT)
            .retry(WAIT_RETRIES)
            .await?;
        let text = format!(
            "{target} is a paused copy that shares its machines with the source. Do not unpause \
             it, and delete it only as docs/hosted-move.md describes"
        );
        ctx.hold(COPY, text, &None::<String>)?;
        self.has_copy = true;
        let mut parts = vec![
            RestorePart::Cluster,
            RestorePart::References,
            RestorePart::ControlPlane {
                machines_exist: true,
            },
        ];
        // An agent whose ClusterDeployment is missing would be unbound.
        parts.extend(self.survey.hosts.clone().map(RestorePart::Hosts));
        let evidence = velero::restore_paused(ctx, target, &backup, parts).await?;
        self.evidence.extend(evidence);
        Ok(())
    }

    fn is_on_aws(&self) -> bool {
        self.survey.scope.platform == "AWS"
    }

    fn switch_gate(&self) -> Gate {
        let target = &self.survey.target;
        let names = self.survey.names.iter().map(String::as_str);
        let is_routed = |name: &&str| self.survey.routed_names.iter().any(|one| one == name);
        let (automatic, manual): (Vec<&str>, Vec<&str>) =
            names.partition(|name| self.is_on_aws() && is_routed(name));
        let manual = (!manual.is_empty()).then(|| {
            format!(
                "First point these DNS names at the target: {}.",
                manual.join(", ")
            )
        });
        let automatic = (!automatic.is_empty()).then(|| {
            format!(
                "The run deletes the source's routes, so that external-dns moves these names: \
                 {}. Without external-dns, move them yourself.",
                automatic.join(", ")
            )
        });
        let how = manual
            .into_iter()
            .chain(automatic)
            .collect::<Vec<_>>()
            .join("\n");
        let text = format!(
            "Start {target}? Its etcd is restored and whole, and the source is stopped. After \
             this, the source must never run again.\n{how}\nThe target's addresses: {} get \
             services,routes\nRejecting starts the source again.",
            target.oc()
        );
        Gate::new("switch-names", text)
    }

    /// Starts the source again, then deletes the copy.
    async fn go_back<T>(mut self, error: WorkflowError) -> WorkflowResult<T> {
        let ctx = self.ctx;
        if self.has_copy && !self.is_copy_stopped().await {
            self.retire_source()?;
            let note = format!(
                "The source stays stopped, because {} may have started.",
                self.survey.target
            );
            return Err(with_notes(error, &[note]));
        }
        ctx.status("starting the source again");
        match revert(&mut self.suspension).await {
            Ok(()) | Err(WorkflowError::Cancelled) => {}
            Err(stuck) => return Err(with_notes(error, &[stuck.to_string()])),
        }
        let mut notes = vec![format!("{} was started again on the source.", self.source)];
        if self.names_may_lead_to_target {
            let names = self.survey.names.join(", ");
            notes.push(format!(
                "If you moved these DNS names, move them back: {names}."
            ));
        }
        if self.has_copy {
            ctx.status("deleting the copy on the target");
            let target = self.survey.target.clone();
            let discard = ctx.run(DiscardCopy { target }).timeout(VELERO_LIMIT);
            match discard.fail_when_exhausted().await {
                Ok(_) => ctx.mark_reverted(COPY),
                Err(why) => notes.push(format!("The copy on the target is left: {why}.")),
            }
        }
        Err(with_notes(error, &notes))
    }

    /// Asks if the target does not answer: that may be why the move is given up.
    async fn is_copy_stopped(&self) -> bool {
        let target = &self.survey.target;
        let check = || {
            let target = target.clone();
            let call = self.ctx.run(CheckCopyStopped { target });
            call.retry(WAIT_RETRIES).fail_when_exhausted()
        };
        let mut checked = check().await;
        if checked == Err(WorkflowError::Cancelled) {
            checked = check().await;
        }
        let why = match checked {
            Ok(is_stopped) => return is_stopped,
            Err(why) => why,
        };
        let question = format!(
            "Start the source again? The run never started {target}, but can't confirm that it \
             is still paused: {why}\nApprove only if it is. Rejecting leaves the source stopped."
        );
        self.ctx
            .gate(Gate::new("start-source", question))
            .await
            .is_ok()
    }

    /// Replaces the record of how to start the source with the warning not to.
    fn retire_source(&mut self) -> WorkflowResult<()> {
        let text = format!(
            "the stopped control plane of {} is still on the source, and shares its machines with \
             the one on the target. Do not unpause it, and delete it only as docs/hosted-move.md \
             describes",
            self.source
        );
        self.ctx.hold(SOURCE, text, &None::<String>)?;
        self.suspension.forget();
        Ok(())
    }

    async fn finish(mut self) -> WorkflowResult<HostedMoved> {
        let ctx = self.ctx;
        let target = &self.survey.target;
        ctx.mark_reverted(COPY);
        // A pool's health check would delete machines whose nodes still call the source.
        velero::resume(ctx, target, UnpauseScope::ExceptPools).await?;
        let serving = velero::resume(ctx, target, UnpauseScope::All).await?;
        let mut follow_up = Vec::new();
        if self.is_on_aws() {
            follow_up.extend(self.restart_network().await?);
        }
        if let Some(hosts) = &self.survey.hosts {
            follow_up.push(format!(
                "The BareMetalHosts of its agents are still on the source, in namespace {}.",
                hosts.namespace
            ));
        }
        let question = format!(
            "Delete the stopped control plane of {} from the source, with its etcd volumes? Its \
             machines and OIDC documents stay.\nIt now runs as {target}. This gate can wait for \
             days.",
            self.source
        );
        let approval = ctx.gate(Gate::new("forget-source", question)).await?;
        ctx.status("deleting the source");
        let teardown = TearDownHosted {
            cluster: self.source.clone(),
            uid: Some(self.survey.uid.clone()),
            keeps_namespace: false,
        };
        velero::tear_down(ctx, &teardown, &approval).await?;
        velero::await_removed(ctx, &self.source).await?;
        ctx.mark_reverted(SOURCE);
        self.evidence.push(serving);
        Ok(HostedMoved {
            evidence: self.evidence,
            follow_up,
        })
    }

    /// Returns a manual task if the hosted API is out of reach.
    async fn restart_network(&self) -> WorkflowResult<Option<String>> {
        let ctx = self.ctx;
        let cluster = &self.survey.target;
        ctx.status("restarting the nodes' OVN pods");
        let list = ListNetworkPods {
            cluster: cluster.clone(),
        };
        let pods = match ctx
            .run(list)
            .retry(WAIT_RETRIES)
            .fail_when_exhausted()
            .await
        {
            Err(WorkflowError::Activity { error, .. }) => {
                return Ok(Some(format!(
                    "In the hosted cluster, delete the ovnkube-node pods in \
                     openshift-ovn-kubernetes, one node at a time. The run could not: {error}."
                )));
            }
            listed => listed?,
        };
        for pod in pods {
            let restart = RestartNetworkPod {
                cluster: cluster.clone(),
                pod,
            };
            let step = |_| {
                ctx.run(restart.clone())
                    .timeout(POD_LIMIT)
                    .retry(WAIT_RETRIES)
            };
            retry_or_ask(ctx, "network-pod", step).await?;
        }
        Ok(None)
    }
}
