//! The temporary changes that keep operators still outside their slots, and the lasting ones.

use windlass_activities::operators::OperatorForecast;
use windlass_activities::operators::act::{
    AwaitCatalogs, FindOperatorHolds, HoldOperator, OperatorHold, ReleaseOperator,
};
use windlass_engine::{WorkflowError, WorkflowResult};

use super::{Operators, Progress};
use crate::run::{Change, Rank, Reverted, Run};

fn holds_of(operator: &OperatorForecast) -> impl Iterator<Item = OperatorHold> {
    let id = operator.id.clone();
    let own = if id.is_extension() {
        OperatorHold::Extension(id)
    } else {
        OperatorHold::Subscription(id)
    };
    let setting = operator.rule.hold.clone().map(OperatorHold::Setting);
    std::iter::once(own).chain(setting)
}

impl Operators<'_> {
    /// Finds what has to be held, and takes over what an earlier run has left. Changes nothing.
    pub(crate) async fn take_over(&self) -> WorkflowResult<()> {
        let candidates: Vec<OperatorHold> = self.ours().flat_map(holds_of).collect();
        if candidates.is_empty() {
            return Ok(());
        }
        let found = self.run.step(FindOperatorHolds(candidates)).await?;
        for hold in &found.left {
            self.record(hold)?;
            self.run.keep(hold.key(), &self.holding(hold.clone()));
        }
        let mut progress = self.progress.get();
        let first = self.forecast.slots.first().map(|slot| slot.at);
        progress.current_at = first.filter(|_| found.left.is_empty());
        progress.holds = found;
        Ok(())
    }

    pub(crate) async fn hold(&self) -> WorkflowResult<()> {
        let holds = self.progress.get().holds.clone();
        for hold in holds.left.into_iter().chain(holds.needed) {
            if !self.is_held(&hold) {
                self.record(&hold)?;
                self.run.make_and_keep(hold.key(), self.holding(hold)).await?;
            }
        }
        Ok(())
    }

    fn holding(&self, hold: OperatorHold) -> HoldOperator {
        let has_hops = self.forecast.slots.iter().any(|slot| slot.next.is_some());
        HoldOperator { hold, has_hops }
    }

    fn is_held(&self, hold: &OperatorHold) -> bool {
        self.run.pending(Rank::Operators).contains(&hold.key())
    }

    fn record(&self, hold: &OperatorHold) -> WorkflowResult<()> {
        let change = Change::new(&hold.key(), hold.describe(), Rank::Operators);
        let progress = self.progress.clone();
        let hold = hold.clone();
        self.run.change(change, move |run| release(run, progress, hold))
    }

    /// The products whose setting is held.
    pub(super) fn held_settings(&self) -> Vec<(&OperatorForecast, OperatorHold)> {
        let held = self.ours().filter_map(|operator| {
            let hold = OperatorHold::Setting(operator.rule.hold.clone()?);
            self.is_held(&hold).then_some((operator, hold))
        });
        held.collect()
    }

    /// Ends the holds that can be ended.
    pub(crate) async fn release(&self) -> WorkflowResult<()> {
        if self.run.pending(Rank::Operators).is_empty() {
            return Ok(());
        }
        // A drain may just have moved a catalog's pod. If it stays down, its operators stay held.
        let catalogs = self.catalogs();
        let moved = Vec::new();
        match self.run.step(AwaitCatalogs { catalogs, moved }).await {
            Ok(()) | Err(WorkflowError::Activity { .. }) => self.run.revert(Rank::Operators).await,
            Err(other) => Err(other),
        }
    }

    /// Notes a change that is not reverted. It is reported however the run ends.
    pub(super) fn changed(&self, field: String, value: &str) {
        self.progress.get().lasting.insert(field, value.to_owned());
        let progress = self.progress.clone();
        self.run.on_end("lasting-changes", Rank::Advice, |run| async move {
            progress.lasting().into_iter().for_each(|line| run.note(line));
            Ok(Reverted::Done)
        });
    }

    /// What is left to a person.
    pub(crate) fn follow_up(&self) -> Vec<String> {
        let others = self.progress.get().follow_up.clone();
        [self.progress.lasting(), others].concat()
    }
}

impl Progress {
    fn lasting(&self) -> Vec<String> {
        let line = |(field, value): (&String, &String)| {
            format!("If git manages it, commit this, or the next sync undoes it: {field}: {value}")
        };
        self.get().lasting.iter().map(line).collect()
    }
}

/// A hold stays on record if its end would start an update, or move workloads.
async fn release(run: Run, progress: Progress, hold: OperatorHold) -> WorkflowResult<Reverted> {
    let is_catalog_moving = progress.get().is_catalog_moving;
    let release = ReleaseOperator { hold: hold.clone(), current_at: progress.get().current_at };
    let why = if matches!(hold, OperatorHold::Setting(_)) {
        Some("putting it back may restart workloads".to_owned())
    } else if is_catalog_moving {
        Some("a catalog has just got another image".to_owned())
    } else {
        run.step(release).await?
    };
    let Some(why) = why else {
        return Ok(Reverted::Done);
    };
    let line = format!(
        "The {hold} stays held: {why}. A run with --operators update takes it over; `windlass \
         leftovers` says how to release it by hand."
    );
    run.note(&line);
    progress.get().follow_up.push(line);
    Ok(Reverted::Left)
}
