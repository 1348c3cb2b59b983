//! One slot: its gate, its windows, its catalogs, and then one namespace after the other.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_activities::card::{ClusterActivity, Spread};
use windlass_activities::hooks::StageKind;
use windlass_activities::operators::act::{
    AwaitCatalogs, AwaitExtension, MoveCatalog, ReleaseOperator,
};
use windlass_activities::operators::{
    CatalogForecast, CatalogId, Pinned, Slot, Target, VIRTUALIZATION,
};
use windlass_engine::{ActivityError, Approval, WorkflowError, WorkflowResult};

use super::Operators;
use crate::run::{Basis, Clearance, Disruption, Precondition, ROUND_CHECKS};

/// A slot that has its approval.
pub(crate) struct ApprovedSlot<'a> {
    pub(super) operators: &'a Operators<'a>,
    pub(crate) slot: Slot,
    /// Its gate.
    pub(crate) name: String,
    pub(super) approval: Approval,
    question: String,
    /// What a person has approved beyond the plan.
    news: Vec<String>,
    /// `None` until the catalogs have moved.
    targets: Option<Vec<Target>>,
    clearance: Clearance<'a>,
    /// Whether nothing has started since the first window and checks.
    is_untouched: bool,
    pub(super) surprises: Surprises,
}

pub(super) enum Outcome {
    Done,
    /// A catalog may have changed since the targets were pinned.
    PinAgain,
}

/// The CSVs that plans have named, and that were not expected.
#[derive(Default)]
pub(super) struct Surprises {
    pub(super) times_seen: BTreeMap<Vec<String>, u32>,
    pub(super) allowed: Vec<String>,
}

/// What must be left of a window for one edge of these.
pub(super) fn edge_time(targets: &[Target]) -> Spread {
    let time = |target: &Target| {
        if target.id.is_extension() {
            AwaitExtension(target.clone()).time()
        } else {
            target.rule.edge_time()
        }
    };
    let longest = targets.iter().map(time).max_by_key(|it| it.p90_seconds);
    longest.unwrap_or(Spread::REQUEST)
}

fn p90(time: Spread) -> Duration {
    Duration::from_secs(time.p90_seconds)
}

impl Operators<'_> {
    /// The slot after so many hops, if the run has one.
    pub(crate) fn slot(&self, number: usize) -> Option<Slot> {
        self.forecast.slots.get(number).copied()
    }

    /// Opens a slot's gate, with the `warning` in its text. `None` if there is nothing to do.
    /// `precondition` and `check` get the slot's name.
    pub(crate) async fn approve<'a, F: Future<Output = WorkflowResult<()>> + Send + 'a>(
        &'a self,
        number: usize,
        warning: &str,
        precondition: impl FnOnce(&str) -> Precondition,
        check: impl Fn(String) -> F + Send + Sync + 'a,
    ) -> WorkflowResult<Option<ApprovedSlot<'a>>> {
        let slot = self.slot(number);
        let Some(slot) = slot.filter(|_| self.ours().next().is_some()) else {
            return Ok(None);
        };
        let name = match number {
            0 => "operators-before".to_owned(),
            hop => format!("operators-hop-{hop}"),
        };
        self.run.status(format!("operators {slot}"));
        let pinned = if !self.catalog_moves(slot).is_empty() {
            None
        } else if number == 0 && self.forecast.approved(0).is_empty() {
            Some(Pinned::default())
        } else {
            Some(self.pin(slot, &name).await?)
        };
        let restores = slot.next.is_none() && !self.held_settings().is_empty();
        if !restores && pinned == Some(Pinned::default()) {
            self.progress.get().current_at = Some(slot.at);
            return Ok(None);
        }
        let news = pinned.as_ref().map_or_default(|it| it.news.clone());
        let targets = pinned.map(|it| it.targets);
        let question = self.question(slot, targets.as_deref().unwrap_or_default(), warning);
        let precondition = precondition(&name);
        precondition.watch_by_day(self.run);
        // Approving `operators-before` or `operators-hop-N` updates the operators, which can't be undone.
        let approval = self.run.ask_with_news(&name, question.clone(), &news).await?;
        let checked = name.clone();
        let disruption = self.disruption(slot, &name, targets.as_deref(), precondition);
        let disruption = disruption.checking(move |_| check(checked.clone()));
        let clearance = disruption.ready(Basis::Later).await?;
        Ok(Some(ApprovedSlot {
            operators: self,
            slot,
            clearance,
            name,
            approval,
            question,
            news,
            targets,
            is_untouched: true,
            surprises: Surprises::default(),
        }))
    }

    fn disruption(
        &self,
        slot: Slot,
        name: &str,
        targets: Option<&[Target]>,
        precondition: Precondition,
    ) -> Disruption<'_> {
        let due = self.ours().filter(|it| it.moves.get(slot.number).is_some_and(|it| it.is_due));
        let times = due.map(|it| it.rule.edge_time());
        let times = times.chain([edge_time(targets.unwrap_or_default())]);
        let lead = targets.map_or(p90(Spread::POD_ROLLOUT), |_| Duration::ZERO);
        self.run
            .disruption(name, format!("update the operators {slot}"), precondition)
            .of_kind(StageKind::Operators)
            .within(self.windows, times.map(p90).max().unwrap_or_default())
            .with_lead(lead)
            .in_rounds()
    }

    fn question(&self, slot: Slot, targets: &[Target], warning: &str) -> String {
        let mut lines = Vec::new();
        for forecast in &self.forecast.operators {
            let Some(mut line) = forecast.approved(slot.number) else {
                continue;
            };
            let Some(operator) = self.ours().find(|it| it.id == forecast.id) else {
                lines.push(line);
                continue;
            };
            let target = targets.iter().find(|it| it.id == operator.id);
            let now = target.map(|it| format!("; now {} to {}", it.from.version, it.to.version));
            let restarts = operator.rule.restarts.as_ref().map(|it| format!("; restarts {it}"));
            line.extend(now.into_iter().chain(restarts));
            lines.push(line);
        }
        let moves = self.catalog_moves(slot).into_iter();
        lines.extend(moves.map(|it| format!("catalog {} gets the image {}", it.id, it.image)));
        let settings = self.held_settings().into_iter().filter(|_| slot.next.is_none());
        lines.extend(settings.map(|(_, hold)| format!("{hold} is put back at the end")));
        let when = match self.windows {
            Some(_) => {
                " in the open or next maintenance window, edge by edge, over as many as it \
                 needs"
            }
            None => "",
        };
        format!(
            "Update the operators {slot}?\n- {}\n{warning}An operator's update can't be undone. \
             Approve to start{when}. Rejecting ends the run.",
            lines.join("\n- ")
        )
    }

    fn catalog_moves(&self, slot: Slot) -> Vec<MoveCatalog> {
        let earlier = self.forecast.slots.iter().take(slot.number);
        let earlier: Vec<&Slot> = earlier.collect();
        let moves = |catalog: &CatalogForecast| {
            let last = earlier.iter().rev().find_map(|it| catalog.images.get(&it.at));
            let image = catalog.images.get(&slot.at)?;
            (image != last.unwrap_or(&catalog.image))
                .then(|| MoveCatalog { id: catalog.id.clone(), image: image.clone() })
        };
        self.forecast.catalogs.iter().filter_map(moves).collect()
    }

    /// Those that the run's operators come from.
    pub(super) fn catalogs(&self) -> Vec<CatalogId> {
        let is_used = |id: &CatalogId| {
            self.ours()
                .any(|it| it.catalog.as_ref().map_or(id.namespace.is_empty(), |own| own == id))
        };
        let all = self.forecast.catalogs.iter();
        let used = all.filter(|it| !it.images.is_empty() || is_used(&it.id));
        used.map(|it| it.id.clone()).collect()
    }

    async fn pin(&self, slot: Slot, name: &str) -> WorkflowResult<Pinned> {
        let catalogs = self.catalogs();
        let moved = self.catalog_moves(slot);
        self.run.step(AwaitCatalogs { catalogs, moved }).or_ask(name).await?;
        self.progress.get().is_catalog_moving = false;
        self.run.step(self.forecast.pin(slot.number)).or_ask(name).await
    }
}

impl ApprovedSlot<'_> {
    /// Waits for a window with room for an edge, and for the checks.
    pub(crate) async fn await_window(&self) -> WorkflowResult<()> {
        let soon = self.operators.run.now().plus(ROUND_CHECKS);
        let last = self.clearance.opening();
        let basis = match last.latest_start() {
            // An override of the window holds for the whole slot.
            Some(latest) if soon <= latest => Basis::Window(last),
            Some(_) | None => Basis::Nothing,
        };
        self.clearance.renew(basis).await
    }

    /// Needs the operators held, and [`Self::await_window`].
    pub(crate) async fn update(&mut self) -> WorkflowResult<()> {
        let operators = self.operators;
        operators.progress.get().current_at = None;
        self.move_catalogs().await?;
        let mut unfinished = Vec::new();
        let mut asked = 0;
        loop {
            let mut targets = self.targets(std::mem::take(&mut unfinished)).await?;
            let outcome = loop {
                unfinished = next_group(&mut targets);
                if unfinished.is_empty() {
                    break Ok(Outcome::Done);
                }
                self.turn_to(edge_time(&unfinished)).await?;
                match self.update_group(&unfinished).await {
                    Ok(Outcome::Done) => {}
                    other => break other,
                }
            };
            match outcome {
                Ok(Outcome::Done) => break,
                Ok(Outcome::PinAgain) => {}
                Err(error) => {
                    operators.run.ask_to_retry(&self.name, &mut asked, error).await?;
                }
            }
        }
        operators.run.settle_request(super::edges::REQUEST);
        operators.progress.get().current_at = Some(self.slot.at);
        if self.slot.next.is_none() {
            self.restore_settings().await?;
        }
        operators.run.end_rechecks();
        Ok(())
    }

    async fn move_catalogs(&self) -> WorkflowResult<()> {
        let operators = self.operators;
        for catalog in operators.catalog_moves(self.slot) {
            operators.progress.get().is_catalog_moving = true;
            let start = |_| self.start_in_time(catalog.clone());
            operators.run.retry_or_ask(&self.name, start).await?;
            operators.changed(format!("the image of catalog {}", catalog.id), &catalog.image);
        }
        Ok(())
    }

    /// Pins the targets, unless the gate has shown them. An `unfinished` operator may look updated,
    /// since its subscription names a CSV as soon as that exists.
    async fn targets(&mut self, mut unfinished: Vec<Target>) -> WorkflowResult<Vec<Target>> {
        if let Some(targets) = self.targets.take() {
            return Ok(targets);
        }
        let Pinned { mut targets, news } = self.operators.pin(self.slot, &self.name).await?;
        self.ask_about(news).await?;
        for target in &mut targets {
            let earlier = unfinished.iter().find(|it| it.id == target.id);
            target.expected.extend(earlier.iter().flat_map(|it| it.expected.clone()));
        }
        unfinished.retain(|it| targets.iter().all(|target| target.id != it.id));
        for target in &mut unfinished {
            target.old_channel.clone_from(&target.channel);
        }
        Ok([unfinished, targets].concat())
    }

    /// Opens the gate again for what no approval covers yet.
    pub(super) async fn ask_about(&mut self, mut news: Vec<String>) -> WorkflowResult<()> {
        news.retain(|line| !self.news.contains(line));
        if !news.is_empty() {
            let run = self.operators.run;
            self.approval = run.ask_with_news(&self.name, self.question.clone(), &news).await?;
            self.news.extend(news);
        }
        Ok(())
    }

    /// The last operator may have harmed the cluster, and the next may need more of the window.
    async fn turn_to(&mut self, time: Spread) -> WorkflowResult<()> {
        if std::mem::take(&mut self.is_untouched) {
            return Ok(());
        }
        self.clearance.resize(p90(time));
        self.await_window().await
    }

    /// Runs a disruptive step. `None` if it was too late: then the window and checks hold again, and
    /// the caller looks at the cluster again.
    pub(super) async fn start<A: ClusterActivity>(
        &self,
        activity: A,
    ) -> WorkflowResult<Option<A::Output>> {
        let step = self.operators.run.step(activity).approved(&self.approval);
        match step.starts(&self.clearance).await {
            Err(WorkflowError::Activity { error, .. }) if error.code == ActivityError::EXPIRED => {
                self.await_window().await.map(|()| None)
            }
            outcome => outcome.map(Some),
        }
    }

    /// The same for a step that is as right in the next window.
    pub(super) async fn start_in_time<A: ClusterActivity>(
        &self,
        activity: A,
    ) -> WorkflowResult<()> {
        while self.start(activity.clone()).await?.is_none() {}
        Ok(())
    }

    /// Putting a product's setting back may move its workloads.
    async fn restore_settings(&mut self) -> WorkflowResult<()> {
        let operators = self.operators;
        let run = operators.run;
        for (operator, hold) in operators.held_settings() {
            self.turn_to(operator.rule.edge_time()).await?;
            let key = hold.key();
            let restore = ReleaseOperator { hold, current_at: None };
            run.stop_keeping(&key);
            run.retry_or_ask(&self.name, |_| self.start_in_time(restore.clone())).await?;
            run.settle(&key);
            if operator.id.package == VIRTUALIZATION {
                operators.await_migrations().await?;
            }
        }
        Ok(())
    }
}

/// Takes out the first extension, or all targets of the first namespace: they share their plans.
fn next_group(targets: &mut Vec<Target>) -> Vec<Target> {
    let Some(first) = targets.first().map(|it| it.id.clone()) else {
        return Vec::new();
    };
    let belongs = |it: &mut Target| {
        it.id == first || !first.is_extension() && it.id.namespace == first.namespace
    };
    targets.extract_if(.., belongs).collect()
}
