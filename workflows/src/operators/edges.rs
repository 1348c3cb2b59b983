//! Takes the operators of one namespace, or one extension, to their targets.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::operators::Target;
use windlass_activities::operators::act::{
    ApproveInstallPlan, AwaitEdge, AwaitExtension, DeleteInstallPlans, FindInstallPlan,
    MoveExtension, NextStep, PinExtension, PlanRef, SetOperatorChannel, WakeOlm,
};
use windlass_activities::text::recorded::revert_with_caveat;
use windlass_engine::{ActivityError, WorkflowError, WorkflowResult};

use super::slot::{ApprovedSlot, Outcome, edge_time};

/// How many steps in a row may pass without an edge. A plan that no approval covers takes five.
const MAX_DETOURS: u32 = 15;

/// The name of the request that OLM has not carried out yet.
pub(super) const REQUEST: &str = "operator";

impl ApprovedSlot<'_> {
    pub(super) async fn update_group(&mut self, targets: &[Target]) -> WorkflowResult<Outcome> {
        let run = self.operators.run;
        for target in targets {
            let Target { id, channel, .. } = target;
            run.status(format!("operators {}: {id} to {}", self.slot, target.to.version));
            let has_new_channel = *channel != target.old_channel;
            if id.is_extension() {
                let text = revert_with_caveat(
                    format!("{id} may update to {} at any time", target.to.version),
                    "withdraw it",
                    "unless it is being updated, set its version to the installed one",
                    format!("oc edit clusterextension {}", id.name),
                );
                run.name_request(REQUEST, text)?;
                self.start_in_time(MoveExtension(target.clone())).await?;
            } else if has_new_channel {
                let set = SetOperatorChannel {
                    id: id.clone(),
                    from: target.old_channel.clone(),
                    to: channel.clone(),
                };
                self.start_in_time(set).await?;
            }
            if has_new_channel {
                self.operators.changed(format!("the channel of {id}"), channel);
            }
        }
        let outcome = match targets {
            [target] if target.id.is_extension() => self.finish_extension(target).await?,
            [first, ..] => self.follow_edges(&first.id.namespace, targets).await?,
            [] => Outcome::Done,
        };
        for Target { id, to, .. } in targets.iter().filter(|_| matches!(outcome, Outcome::Done)) {
            run.add_evidence(format!("{id} {}: {}", self.slot, to.name));
        }
        Ok(outcome)
    }

    async fn finish_extension(&self, target: &Target) -> WorkflowResult<Outcome> {
        let run = self.operators.run;
        run.step(AwaitExtension(target.clone())).await?;
        run.settle_request(REQUEST);
        if run.step(PinExtension(target.clone())).await? {
            let field = format!("the version of {}", target.id);
            self.operators.changed(field, &target.to.version.to_string());
        }
        Ok(Outcome::Done)
    }

    async fn follow_edges(
        &mut self,
        namespace: &str,
        targets: &[Target],
    ) -> WorkflowResult<Outcome> {
        let run = self.operators.run;
        let mut find = FindInstallPlan {
            namespace: namespace.to_owned(),
            targets: targets.to_vec(),
            allowed: Vec::new(),
            woken: Vec::new(),
            is_first: true,
            edge_time: edge_time(targets),
        };
        let mut detours = 0;
        while detours < MAX_DETOURS {
            detours += 1;
            find.allowed.clone_from(&self.surprises.allowed);
            match run.step(find.clone()).await? {
                NextStep::Done { superseded } => return Ok(self.report(&superseded)),
                NextStep::Wake => {}
                NextStep::Approve(plan) => {
                    if !self.take_edge(plan, &find).await? {
                        continue;
                    }
                    detours = 0;
                    find.is_first = false;
                }
                NextStep::Replace { plan, unexpected } => {
                    if let Some(outcome) = self.handle_surprise(plan, unexpected).await? {
                        return Ok(outcome);
                    }
                }
            }
            find.woken = self.wake(find.namespaces()).await?;
        }
        let message = format!(
            "OLM keeps making InstallPlans that can't be approved, or another actor keeps changing \
             them; see `oc -n {namespace} get installplans`"
        );
        Err(WorkflowError::Activity {
            summary: find.summary(),
            error: ActivityError::permanent("operator-stuck", message),
        })
    }

    /// False if the plan was not approved after all.
    async fn take_edge(&self, plan: PlanRef, find: &FindInstallPlan) -> WorkflowResult<bool> {
        let run = self.operators.run;
        let text = revert_with_caveat(
            format!("InstallPlan {} may be approved", plan.name),
            "withdraw it",
            "only in phase RequiresApproval",
            format!(
                "oc -n {} patch installplan {} --type=merge -p \
                 '{{\"spec\":{{\"approved\":false}}}}'",
                plan.namespace, plan.name
            ),
        );
        run.name_request(REQUEST, text)?;
        if self.start(ApproveInstallPlan(plan.clone())).await? != Some(true) {
            run.settle_request(REQUEST);
            return Ok(false);
        }
        let wait = AwaitEdge {
            plan,
            edge_time: find.edge_time,
            edges: find.targets.iter().map(|it| it.edges).max().unwrap_or(1),
        };
        run.note_own_rollout(&wait.plan.namespace, &[]);
        run.step(wait).await?;
        run.settle_request(REQUEST);
        Ok(true)
    }

    /// First the targets may be stale, then the plan. If neither is, a person decides.
    async fn handle_surprise(
        &mut self,
        plan: PlanRef,
        unexpected: Vec<String>,
    ) -> WorkflowResult<Option<Outcome>> {
        let times = self.surprises.times_seen.entry(unexpected.clone()).or_default();
        *times += 1;
        let times = *times;
        if unexpected.is_empty() || times == 2 {
            self.operators.run.step(DeleteInstallPlans(plan)).await?;
        } else if times == 1 {
            return Ok(Some(Outcome::PinAgain));
        } else {
            let news = format!(
                "the InstallPlan in {} also installs {}, and can't be approved in part",
                plan.namespace,
                unexpected.join(", ")
            );
            self.ask_about(vec![news]).await?;
            self.surprises.allowed.extend(unexpected);
        }
        Ok(None)
    }

    async fn wake(&self, namespaces: Vec<String>) -> WorkflowResult<Vec<String>> {
        self.operators.progress.get().wakes += 1;
        let number = self.operators.progress.get().wakes;
        self.operators.run.step(WakeOlm { namespaces, number }).await
    }

    fn report(&self, superseded: &[String]) -> Outcome {
        let follow_up = &mut self.operators.progress.get().follow_up;
        for plan in superseded {
            let line = format!(
                "Delete the superseded InstallPlan {plan}: approving it may downgrade an operator."
            );
            if !follow_up.contains(&line) {
                follow_up.push(line);
            }
        }
        Outcome::Done
    }
}
