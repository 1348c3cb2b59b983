//! Moves a hosted cluster's control plane to another management cluster, while its nodes keep
//! running. The source is stopped before its last backup, and never runs again once the target has
//! started. Source: the vendor's "Hosted control planes", disaster recovery;
//! docs/workflows/hosted-backup.md has the details.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::hosted::backup::{PoolPauses, UnpauseScope, object_name};
use windlass_activities::hosted::etcd::CheckEtcd;
use windlass_activities::hosted::interference::{FindChangingMachines, HostedChange};
use windlass_activities::hosted::recheck::HostedWork;
use windlass_activities::hosted::relocate::{
    AwaitBackupSynced, AwaitTargetAccepts, CheckCopyStopped, CheckMove, CheckSourceFence,
    DiscardCopy, ListNetworkPods, MoveSurvey, RestartNetworkPod, ResumeTarget, WithdrawRoutes,
};
use windlass_activities::hosted::restore::selection::RestorePart;
use windlass_activities::hosted::restore::{TearDownHosted, writers};
use windlass_activities::preflight::PlanFindings;
use windlass_cluster::shell::quote;
use windlass_engine::{Approval, WorkflowError, WorkflowResult};

use super::settings::HostedSettings;
use super::steps::{HostedRun, Latest};
use super::suspension;
use super::velero::{self, BACKUP_ACTIVITIES, RESTORE_ACTIVITIES};
use crate::activities::{Activities, cards};
use crate::declaration::{Declaration, InputForm, RoleScope};
use crate::options::Options;
use crate::patch::Patch;
use crate::run::{Basis, Change, Rank, Reverted, Run};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedMove {
    #[serde(rename = "terms")]
    pub settings: HostedSettings,
    /// The target's kubeconfig context.
    pub to_context: String,
}

impl From<HostedMove> for Options {
    fn from(input: HostedMove) -> Self {
        let mut options = Self::from(input.settings);
        let name = quote(&input.to_context);
        let login = format!("log in with the kubeconfig's context {name}");
        options.local.add(login);
        options
    }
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
    revision: 2,
    summary: "move a hosted cluster to another management cluster",
    activities: &[
        super::settings::ACTIVITIES,
        super::recheck::ACTIVITIES,
        suspension::ACTIVITIES,
        BACKUP_ACTIVITIES,
        RESTORE_ACTIVITIES,
        &[
            Activities::Always(cards! {
                hosted::etcd::{CheckEtcd},
                hosted::interference::{FindChangingMachines},
                hosted::relocate::{AwaitBackupSynced, AwaitTargetAccepts, CheckCopyStopped,
                    CheckMove, CheckSourceFence, DiscardCopy, ResumeTarget},
            }),
            Activities::Conditional(cards! {
                hosted::relocate::{ListNetworkPods, RestartNetworkPod, WithdrawRoutes},
            }),
        ],
    ],
    scope: RoleScope::HostedDeleted,
    input: InputForm::Hosted,
    options: |input| Ok(input.to::<HostedMove>()?.into()),
    goal: None,
    drives: None,
    inherits_from: None,
    register: |declaration, registry| declaration.bind(registry, hosted_move),
};

/// The copy on the target, until it is started or deleted.
pub(crate) const COPY: &str = "unfinished/hosted-move-copy";
/// The stopped source, once the target may have started.
pub(crate) const SOURCE: &str = "unfinished/hosted-move-source";
const COPY_MAY_RUN: &str = "copy-may-run";
const WENT_BACK: &str = "went-back";

/// From stopping the source until the nodes have followed.
const MOVE_P90: Duration = Duration::from_mins(90);
const KEEP_BACKUP: Duration = Duration::from_hours(168);

async fn hosted_move(run: Run, input: HostedMove) -> WorkflowResult<HostedMoved> {
    let mut run = HostedRun::new(run, &input.settings);
    run.note_rollout_of_plane();
    run.caveat = " (reverted only if the run ends before the target starts)";
    let survey = Latest::new(check(&run, &input).await?);
    let subject = run.checks_of(HostedWork::Move { to_context: input.to_context.clone() });
    run.recheck_by_day(&subject);
    approve_outage(&run, &input).await?;
    let check_again = |_| async {
        survey.set(if run.rechecks() {
            run.recheck_and_read(&subject, || read(&run, &input)).await?
        } else {
            check(&run, &input).await?
        });
        Ok(())
    };
    let outage = run
        .disruption("move", "move the hosted cluster", MOVE_P90, &subject)
        .checking(check_again)
        .relying_on(&[Rank::HostedPause], || run.pause(true));

    let outage = outage.ready(Basis::Nothing).await?;
    run.status("stopping the source");
    say_on_going_back(&run, None);
    run.pause(true).await?;
    run.stop(&writers(), Some(&outage)).await?;
    run.end_rechecks();

    // The API is down, so nothing below waits for a window or a freeze.
    let finishing = run.finishing();
    let run = run.clone();
    let survey = survey.get();
    let moving = Move { run, survey };
    let run = &moving.run;
    let (fence, backup) = run.through_pause(moving.back_up_behind_fence()).await?;
    let mut evidence = vec![backup];
    evidence.extend(run.through_pause(moving.restore_on_target()).await?);
    let approval = moving.switch_names().await?;

    // The point of no return. A pause holds it, since a cancel can still start the source again.
    moving.start_target(fence, &approval).await?;
    let target = &moving.survey.target;
    let started = run.through_pause(async {
        // A pool's health check would delete machines whose nodes still call the source.
        velero::resume(run, target, UnpauseScope::ExceptPools).await?;
        evidence.push(velero::resume(run, target, UnpauseScope::All).await?);
        moving.restart_network().await
    });
    let mut follow_up = Vec::from_iter(started.await?);
    follow_up.extend(moving.hosts_task());
    follow_up.extend(moving.private_link_task());
    if let Some(peer) = &target.on {
        run.follow_workloads_to(&peer.context, &peer.cluster);
    }
    drop(finishing);
    moving.forget_source().await?;
    Ok(HostedMoved { evidence, follow_up })
}

async fn check(run: &HostedRun, input: &HostedMove) -> WorkflowResult<MoveSurvey> {
    run.status("checking both management clusters");
    let (survey, findings) = read(run, input).await?;
    let settings = &run.settings;
    settings.require(run, &findings)?;
    settings.refuse_interference(run, HostedChange::Removal).await?;
    settings.refuse_interference_on(run, survey.target.clone(), HostedChange::Arrival).await?;
    if run.patched(Patch::Interference) {
        let cluster = run.target();
        settings.require(run, &run.step(FindChangingMachines { cluster }).await?)?;
    }
    Ok(survey)
}

/// The reads of [`check`] that a plan lists.
async fn read(run: &HostedRun, input: &HostedMove) -> WorkflowResult<(MoveSurvey, PlanFindings)> {
    let check =
        CheckMove { cluster: input.settings.target(), to_context: input.to_context.clone() };
    let mut survey = run.step(check).await?;
    let mut findings = std::mem::take(&mut survey.findings);
    let cluster = run.target();
    findings.merge(run.step(CheckEtcd { cluster }).await?.findings);
    Ok((survey, findings))
}

async fn approve_outage(run: &Run, input: &HostedMove) -> WorkflowResult<Approval> {
    let source = &input.settings.cluster;
    let question = format!(
        "Stop the control plane of {source}, to move it to {}? Its API is down until the target \
         runs, usually for 30 to 60 minutes. Pods on its nodes keep running.\nUntil you approve \
         switch-names, any ending starts the source again.",
        input.to_context
    );
    // Approving `outage` takes the hosted API down, in a move or for a `SingleReplica` control plane.
    run.ask("outage", question).await
}

/// `names` may lead to the target by now.
fn say_on_going_back(run: &HostedRun, names: Option<String>) {
    let started = format!("{} was started again on the source.", run.cluster);
    run.on_end(WENT_BACK, Rank::Advice, |run| async move {
        if !run.has_left(Rank::Replicas) {
            run.note(started);
        }
        if let Some(names) = names {
            run.note(format!("If you moved these DNS names, move them back: {names}."));
        }
        Ok(Reverted::Done)
    });
}

/// The steps after the source has stopped.
#[derive(Clone)]
struct Move {
    run: HostedRun,
    survey: MoveSurvey,
}

impl Move {
    async fn back_up_behind_fence(&self) -> WorkflowResult<(CheckSourceFence, String)> {
        let run = &self.run;
        let source = &self.run.cluster;
        let mut fence = CheckSourceFence { source: source.clone(), since: None };
        fence.since = Some(run.step(fence.clone()).await?);
        let scope = self.survey.scope.clone();
        let backup = velero::take_backup(run, source, scope, KEEP_BACKUP.as_secs(), None).await?;
        // Older plugins unpause a hosted cluster after its backup.
        run.step(fence.clone()).await?;
        Ok((fence, backup))
    }

    async fn restore_on_target(&self) -> WorkflowResult<Vec<String>> {
        let run = &self.run;
        let target = &self.survey.target;
        let backup = object_name(&target.name, run.run_id());
        let synced = AwaitBackupSynced { target: target.clone(), backup: backup.clone() };
        run.step(synced).await?;
        let text = format!(
            "{target} is a paused copy that shares its machines with the source. Do not unpause \
             it, and delete it only as docs/workflows/hosted-backup.md describes"
        );
        let first = self.clone();
        let last = self.clone();
        run.on_end(COPY_MAY_RUN, Rank::Fence, |_| first.fence_copy());
        run.change(Change::new(COPY, text, Rank::Copy), |_| last.discard_copy())?;
        let mut parts = vec![
            RestorePart::Cluster,
            RestorePart::References,
            RestorePart::ControlPlane { machines_exist: true },
        ];
        // An agent whose ClusterDeployment is missing would be unbound.
        parts.extend(self.survey.hosts.clone().map(RestorePart::Hosts));
        let paused = PoolPauses::new();
        let mut evidence = velero::restore_paused(run, target, &backup, parts, &paused).await?;
        if run.patched(Patch::TargetAccepts) {
            let target = target.clone();
            evidence.push(run.step(AwaitTargetAccepts { target }).await?);
        }
        Ok(evidence)
    }

    fn is_on_aws(&self) -> bool {
        self.survey.scope.platform == "AWS"
    }

    async fn switch_names(&self) -> WorkflowResult<Approval> {
        let run = &self.run;
        say_on_going_back(run, Some(self.survey.names.join(", ")));
        // Approving `switch-names` confirms that the DNS names point at the target.
        let approval = run.ask("switch-names", self.switch_question()).await?;
        if self.is_on_aws() {
            let source = run.target();
            run.step(WithdrawRoutes { source }).await?;
        }
        Ok(approval)
    }

    fn switch_question(&self) -> String {
        let target = &self.survey.target;
        let names = self.survey.names.iter().map(String::as_str);
        let is_routed = |name: &&str| self.survey.routed_names.iter().any(|one| one == name);
        let (automatic, manual): (Vec<&str>, Vec<&str>) =
            names.partition(|name| self.is_on_aws() && is_routed(name));
        let manual = (!manual.is_empty())
            .then(|| format!("First point these DNS names at the target: {}.", manual.join(", ")));
        let automatic = (!automatic.is_empty()).then(|| {
            format!(
                "The run deletes the source's routes, so that external-dns moves these names: \
                 {}. Without external-dns, move them yourself.",
                automatic.join(", ")
            )
        });
        let how = manual.into_iter().chain(automatic).collect::<Vec<_>>().join("\n");
        format!(
            "Start {target}? Its etcd is restored and healthy, and the source is stopped. After \
             this, the source must never run again.\n{how}\nThe target's addresses: {} get \
             services,routes\nRejecting starts the source again.",
            target.oc()
        )
    }

    async fn start_target(
        &self,
        fence: CheckSourceFence,
        approval: &Approval,
    ) -> WorkflowResult<()> {
        let run = &self.run;
        let target = self.survey.target.clone();
        let resume = ResumeTarget { target, fence };
        let resume = run.step(resume).approved(approval).finishes();
        let (resumed, may_have_begun) = resume.traced().await;
        // Only a permanent failure, or a cancel that came first, proves that it had no effect.
        let has_failed = matches!(resumed, Err(WorkflowError::Activity { .. }));
        if !has_failed && (may_have_begun || !run.patched_onward(Patch::CancelBeforeStart)) {
            self.retire_source()?;
        }
        resumed.map(|_| run.mark_reverted(COPY))
    }

    /// The source starts again only if the copy has not. Asks if the target does not answer: that may
    /// be why the move is given up.
    async fn fence_copy(self) -> WorkflowResult<Reverted> {
        let run = &self.run;
        let target = &self.survey.target;
        let check = run.step(CheckCopyStopped { target: target.clone() });
        let is_stopped = match check.fail_when_exhausted().await {
            Ok(is_stopped) => is_stopped,
            Err(WorkflowError::Cancelled) => return Err(WorkflowError::Cancelled),
            Err(why) => {
                let question = format!(
                    "Start the source again? The run never started {target}, but can't confirm \
                     that it is still paused: {why}\nApprove only if it is. Rejecting leaves the \
                     source stopped."
                );
                // The gate `start-source` opens when a move goes back while its target does not answer.
                run.ask("start-source", question).await.is_ok()
            }
        };
        if !is_stopped {
            self.retire_source()?;
            run.note(format!("The source stays stopped, because {target} may have started."));
        }
        Ok(Reverted::Done)
    }

    /// After the source has started again.
    async fn discard_copy(self) -> WorkflowResult<Reverted> {
        let Self { run, survey } = self;
        if run.has_left(Rank::Replicas) {
            return Ok(Reverted::Left);
        }
        run.status("deleting the copy on the target");
        let discard = run.step(DiscardCopy { target: survey.target });
        match discard.fail_when_exhausted().await {
            Ok(_) => Ok(Reverted::Done),
            Err(WorkflowError::Cancelled) => Err(WorkflowError::Cancelled),
            Err(why) => {
                run.note(format!("The copy on the target is left: {why}."));
                Ok(Reverted::Left)
            }
        }
    }

    /// Replaces the record of how to start the source with the warning not to.
    fn retire_source(&self) -> WorkflowResult<()> {
        let text = format!(
            "the stopped control plane of {} is still on the source, and shares its machines with \
             the one on the target. Do not unpause it, and delete it only as \
             docs/workflows/hosted-backup.md describes",
            self.run.cluster
        );
        let run = &self.run;
        run.hold(SOURCE, text, &None::<String>)?;
        run.never_resume(&writers());
        run.leave(Rank::Copy);
        run.settle(COPY_MAY_RUN);
        run.settle(WENT_BACK);
        Ok(())
    }

    fn hosts_task(&self) -> Option<String> {
        let namespace = &self.survey.hosts.as_ref()?.namespace;
        Some(format!(
            "The BareMetalHosts of its agents are still on the source, in namespace {namespace}."
        ))
    }

    /// Their finalizers are skipped: the clean-up would also delete the DNS records, which now belong
    /// to the target.
    fn private_link_task(&self) -> Option<String> {
        self.survey.has_private_link.then(|| {
            format!(
                "The source's VPC endpoints and endpoint services are still in AWS. Delete this hosted \
                 cluster's, except those that `{} get awsendpointservices -o yaml` names.",
                self.survey.target.oc()
            )
        })
    }

    /// It disrupts nothing, but can't be undone, so each try waits until the target works.
    async fn forget_source(&self) -> WorkflowResult<()> {
        let run = &self.run;
        let target = &self.survey.target;
        let question = format!(
            "Delete the stopped control plane of {} from the source, with its etcd volumes? Its \
             machines and OIDC documents stay.\nIt now runs as {target}. This gate can wait for \
             days.",
            self.run.cluster
        );
        let subject = run.checks_of(HostedWork::SourceRemoval { target: target.clone() });
        run.recheck_by_day(&subject);
        // Approving `forget-source` deletes the old control plane.
        let approval = run.ask("forget-source", question).await?;
        run.status("deleting the source");
        let teardown = TearDownHosted {
            cluster: run.target(),
            uid: Some(self.survey.uid.clone()),
            keeps_namespace: false,
        };
        let step = |tries| {
            let step = run.step(teardown.clone()).approved(&approval);
            // One that has failed half-way waits for no window. It looks for stops itself.
            if tries == 0 {
                step.in_window(&subject)
            } else {
                step.after_recheck(&subject).finishes()
            }
        };
        run.while_stopped(&writers(), "teardown", step).await?;
        velero::await_removed(run, &self.run.cluster).await?;
        run.mark_reverted(SOURCE);
        Ok(())
    }

    /// On AWS. Returns a manual task if the hosted API is out of reach.
    async fn restart_network(&self) -> WorkflowResult<Option<String>> {
        if !self.is_on_aws() {
            return Ok(None);
        }
        let run = &self.run;
        let cluster = || self.survey.target.clone();
        run.status("restarting the nodes' OVN pods");
        let list = run.step(ListNetworkPods { cluster: cluster() });
        let pods = match list.fail_when_exhausted().await {
            Err(WorkflowError::Activity { error, .. }) => {
                return Ok(Some(format!(
                    "In the hosted cluster, delete the ovnkube-node pods in \
                     openshift-ovn-kubernetes, one node at a time. The run could not: {error}."
                )));
            }
            listed => listed?,
        };
        for pod in pods {
            let restart = RestartNetworkPod { cluster: cluster(), pod };
            run.step(restart).or_ask("network-pod").await?;
        }
        Ok(None)
    }
}
