//! `hosted-etcd-replace`: gives one member an empty volume, so that it gets its data from the
//! leader again.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::hosted::etcd::replace::{
    AddEtcdMember, CheckEtcdReplace, DeleteEtcdClaim, DeleteEtcdPod, MemberRef,
};
use windlass_activities::hosted::etcd::{
    AwaitEtcdWhole, EtcdSnapshot, EtcdStatus, OperatorRepair, claim_name,
};
use windlass_activities::hosted::pause::{AwaitHostedPause, ReadHostedPause};
use windlass_engine::{Approval, Gate, WorkflowContext, WorkflowResult};

use super::etcd_snapshot::{SNAPSHOT_ACTIVITIES, take_snapshot};
use super::etcd_steps::{
    self, CHECK_LIMIT, await_repair, await_whole, failed_repair_task, local_copy_task, revert,
};
use super::suspension::{self, Suspension};
use super::terms::HostedTerms;
use crate::declaration::{Activities, Declaration, RoleScope, cards};
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedEtcdReplace {
    pub terms: HostedTerms,
    /// The member's pod: `etcd-1`.
    pub member: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EtcdMemberReplaced {
    /// False if the operator repaired the member, or it recovered.
    pub replaced: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<EtcdSnapshot>,
    pub evidence: Vec<String>,
    /// Manual tasks for the user.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub follow_up: Vec<String>,
}

pub(crate) const HOSTED_ETCD_REPLACE: Declaration = Declaration {
    name: "hosted-etcd-replace",
    revision: 1,
    summary: "replace one broken etcd member of a hosted cluster",
    activities: &[
        super::terms::ACTIVITIES,
        suspension::ACTIVITIES,
        etcd_steps::ACTIVITIES,
        SNAPSHOT_ACTIVITIES,
        &[Activities::Always(cards![
            AddEtcdMember,
            CheckEtcdReplace,
            DeleteEtcdClaim,
            DeleteEtcdPod
        ])],
    ],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_etcd_replace),
};

/// P90 of the snapshot and the new member's start.
const REPLACE_P90: Duration = Duration::from_secs(20 * 60);

struct MemberReplacement<'a> {
    ctx: &'a WorkflowContext,
    terms: &'a HostedTerms,
    member: MemberRef,
}

async fn hosted_etcd_replace(
    ctx: WorkflowContext,
    input: HostedEtcdReplace,
) -> WorkflowResult<EtcdMemberReplaced> {
    let cluster = input.terms.target();
    let name = &input.member;
    let run = MemberReplacement {
        ctx: &ctx,
        terms: &input.terms,
        member: MemberRef {
            cluster: cluster.clone(),
            name: name.clone(),
        },
    };
    let first = run.check().await?;
    await_repair(&ctx, &cluster).await?;
    let found = run.check().await?;
    if run.is_repaired(&first, &found) {
        return run.leave_alone(None).await;
    }
    let gate = Gate::new(format!("delete-member-{name}"), run.question(&found));
    let approval = ctx.gate(gate).await?;
    if input.terms.windows.is_some() {
        let step = ("etcd-replace", &*format!("replace {name}"));
        input
            .terms
            .in_window(&ctx, step, REPLACE_P90, || run.check())
            .await?;
    }
    let snapshot = take_snapshot(&ctx, &cluster).await?;
    let mut suspension = Suspension::new(&ctx, cluster);
    let outcome = run
        .replace(&mut suspension, &found, &approval, snapshot)
        .await;
    let reverted = revert(&mut suspension).await;
    let mut replaced = outcome?;
    reverted?;
    run.await_unpaused().await?;
    let copy = replaced.snapshot.as_ref();
    replaced
        .follow_up
        .extend(copy.map(|copy| local_copy_task(&copy.path)));
    Ok(replaced)
}

impl MemberReplacement<'_> {
    async fn check(&self) -> WorkflowResult<EtcdStatus> {
        let check = CheckEtcdReplace {
            member: self.member.clone(),
        };
        let report = self.ctx.run(check).timeout(CHECK_LIMIT).await?;
        self.terms.require(&report.findings)?;
        Ok(report.status)
    }

    fn claim_uid<'s>(&self, status: &'s EtcdStatus) -> Option<&'s str> {
        let claim = status.member(&self.member.name)?.claim.as_ref();
        claim.map(|claim| claim.uid.as_str())
    }

    /// Whether the member was repaired since `before`. The operator's Job ends before the new pod
    /// is ready.
    fn is_repaired(&self, before: &EtcdStatus, now: &EtcdStatus) -> bool {
        let has_new_volume = self.claim_uid(before) != self.claim_uid(now);
        let was_worked_on = has_new_volume || before.repair == OperatorRepair::Running;
        let has_recovered = now.problems().is_empty() && !before.problems().is_empty();
        has_recovered || was_worked_on && now.repair != OperatorRepair::Failed
    }

    async fn leave_alone(
        &self,
        snapshot: Option<EtcdSnapshot>,
    ) -> WorkflowResult<EtcdMemberReplaced> {
        let whole = await_whole(self.ctx, &AwaitEtcdWhole::of(&self.member.cluster)).await?;
        let note = format!(
            "{} was repaired by the operator or recovered; this run deleted nothing",
            self.member.name
        );
        Ok(EtcdMemberReplaced {
            replaced: false,
            snapshot,
            evidence: vec![note, whole],
            follow_up: Vec::new(),
        })
    }

    /// The pause keeps the operator from starting a repair beside ours.
    async fn replace(
        &self,
        suspension: &mut Suspension<'_>,
        approved: &EtcdStatus,
        approval: &Approval,
        snapshot: EtcdSnapshot,
    ) -> WorkflowResult<EtcdMemberReplaced> {
        let Self { ctx, member, .. } = self;
        ctx.status(format!("replacing {}", member.name));
        suspension.pause(false).await?;
        await_repair(ctx, &member.cluster).await?;
        let found = self.check().await?;
        // The approval is for the volume that the gate showed.
        if self.is_repaired(approved, &found) || self.claim_uid(approved) != self.claim_uid(&found)
        {
            return self.leave_alone(Some(snapshot)).await;
        }
        let key = format!("unfinished/etcd-member/{}/{}", member.cluster, member.name);
        ctx.hold(&key, self.unfinished(), &None::<String>)?;
        if !found.lists(&member.name) {
            let add = AddEtcdMember {
                member: member.clone(),
            };
            let step = |_| ctx.run(add.clone()).timeout(CHECK_LIMIT);
            retry_or_ask(ctx, "add-member", step).await?;
        }
        let claim = DeleteEtcdClaim {
            member: member.clone(),
            uid: self.claim_uid(&found).unwrap_or_default().to_owned(),
        };
        let step = |_| {
            ctx.run(claim.clone())
                .approved(approval)
                .timeout(CHECK_LIMIT)
        };
        if let Some(uid) = retry_or_ask(ctx, "delete-claim", step).await? {
            let pod = DeleteEtcdPod {
                member: member.clone(),
                uid,
            };
            let step = |_| ctx.run(pod.clone()).timeout(CHECK_LIMIT);
            retry_or_ask(ctx, "delete-pod", step).await?;
        }
        let whole = await_whole(ctx, &AwaitEtcdWhole::of(&member.cluster)).await?;
        ctx.mark_reverted(key);
        Ok(EtcdMemberReplaced {
            replaced: true,
            evidence: vec![whole, snapshot.summary()],
            snapshot: Some(snapshot),
            follow_up: Vec::from_iter(failed_repair_task(&member.cluster, &found)),
        })
    }

    /// Until the operators have resumed, they would not repair the next member.
    async fn await_unpaused(&self) -> WorkflowResult<()> {
        let cluster = || self.member.cluster.clone();
        let pauses = self.ctx.run(ReadHostedPause { cluster: cluster() }).await?;
        if pauses.cluster.is_some() {
            return Ok(());
        }
        let wait = AwaitHostedPause {
            cluster: cluster(),
            paused: false,
        };
        self.ctx
            .run(wait)
            .timeout(CHECK_LIMIT)
            .retry(WAIT_RETRIES)
            .await
            .map(drop)
    }

    fn question(&self, status: &EtcdStatus) -> String {
        let MemberRef { cluster, name } = &self.member;
        format!(
            "Delete {name} of {cluster} and its volume {}?\n{}\nThe new member gets its data from \
             the leader. Until then, etcd can't lose another member.\nRejecting ends the run; \
             nothing was changed yet.",
            claim_name(name),
            status.describe().join("\n")
        )
    }

    fn unfinished(&self) -> String {
        let MemberRef { cluster, name } = &self.member;
        format!(
            "the replacement of {name} is not finished, so etcd may have no redundancy. If claim \
             {} is terminating, and the other members are healthy: {} delete pod {name}",
            claim_name(name),
            cluster.oc()
        )
    }
}
