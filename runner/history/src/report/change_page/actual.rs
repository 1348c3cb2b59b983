//! Sets what a run did beside the nights of its plan.

use std::collections::{BTreeMap, BTreeSet};

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::meaning::StepRole;
use windlass_activities::update::control_plane::RequestUpdate;
use windlass_activities::windows::Window;
use windlass_engine::view::{RunView, StepKind, StepView};
use windlass_engine::{Effect, Record, Timestamp};

use super::nights::{PageNight, Stretch, is_final, is_work, summed_up};
use crate::report::cause::not_started;
use crate::report::cluster_history::{ClusterHistory, NodeUpdate};
use crate::report::format::count;
use crate::report::rows::activities::is_key_change;
use crate::report::rows::fold::rows;
use crate::report::rows::row::{LONG, Row};
use crate::run::calendar::{calendar_in, calendar_standing};
use crate::run::cards::has_role;

/// A run's history, folded once for all parts of the page.
pub(super) struct FoldedRun<'a> {
    pub(super) records: &'a [Record],
    pub(super) view: &'a RunView,
    pub(super) cluster: ClusterHistory,
    pub(super) work: Vec<DoneWork<'a>>,
}

/// A step that counts towards a night's length, or a series of rounds.
pub(super) struct DoneWork<'a> {
    pub(super) row: Row,
    pub(super) step: &'a StepView,
    activity: &'a str,
    class: Effect,
}

impl Stretch {
    /// The cluster's clock may differ a little from the journal's.
    pub(super) fn has(&self, at: Timestamp) -> bool {
        self.begins <= at.plus(LONG) && at <= self.ends.plus(LONG)
    }
}

impl<'a> FoldedRun<'a> {
    pub(super) fn of(records: &'a [Record], view: &'a RunView) -> Self {
        let as_work = |row: Row| {
            let step = view.step(row.first_step())?;
            let StepKind::Activity { name, class, .. } = &step.kind else {
                return None;
            };
            let counts = row.is_rounds || is_work(name, *class) && not_started(step).is_none();
            counts.then_some(DoneWork { row, step, activity: name, class: *class })
        };
        let rows = rows(view, records, view.state.last_at).into_iter();
        Self {
            records,
            view,
            cluster: ClusterHistory::of(records),
            work: rows.filter_map(as_work).collect(),
        }
    }

    /// Fills in what happened, and adds the nights that the plan did not have.
    pub(super) fn add_to(&self, nights: &mut Vec<PageNight>) {
        let has_windows = nights.iter().any(|night| night.window.is_some());
        for work in &self.work {
            let place = if has_windows || nights.is_empty() {
                self.night_of(work, nights)
            } else {
                Some(0)
            };
            if let Some(place) = place {
                let stretch = nights[place].actual.get_or_insert(Stretch {
                    begins: work.row.started_at,
                    ends: work.row.ended_at,
                    work: Vec::new(),
                });
                stretch.ends = stretch.ends.max(work.row.ended_at);
            }
        }
        for stretch in nights.iter_mut().filter_map(|it| it.actual.as_mut()) {
            stretch.work = self.work_in(stretch);
        }
        nights.sort_by_key(|it| it.actual.as_ref().or(it.planned.as_ref()).map(|it| it.begins));
    }

    /// `None` for work between the nights that disrupts nothing, such as a backup.
    fn night_of(&self, work: &DoneWork<'_>, nights: &mut Vec<PageNight>) -> Option<usize> {
        let at = work.row.started_at;
        let is_open = |window: &Window| (window.begins..window.ends).contains(&at);
        let is_its_own = |night: &PageNight| night.window.as_ref().is_some_and(is_open);
        if let Some(place) = nights.iter().position(is_its_own) {
            return Some(place);
        }
        let window = self.window_from(at).filter(is_open);
        let goes_on = |night: &PageNight| night.actual.as_ref().is_some_and(|it| it.has(at));
        if let Some(place) = nights.iter().rposition(goes_on).filter(|_| window.is_none()) {
            return Some(place);
        }
        let begins_night = is_final(work.activity, work.class)
            || has_role(work.activity, StepRole::Unstoppable)
            || window.is_some() && is_key_change(work.activity, work.class);
        begins_night.then(|| {
            nights.push(PageNight { window, planned: None, actual: None });
            nights.len() - 1
        })
    }

    /// The first window of the calendar that the run had at that time.
    fn window_from(&self, at: Timestamp) -> Option<Window> {
        let before = &self.records[..self.records.partition_point(|it| it.at <= at)];
        let first = calendar_in(&self.view.state.input.to_value());
        let calendar = calendar_standing(before, first).accepted?;
        calendar.windows_from(at).next()
    }

    /// The nodes whose update or reboot began in a night, by pool.
    pub(super) fn nodes_in(&self, stretch: &Stretch) -> BTreeMap<&str, Vec<&NodeUpdate>> {
        let mut pools = BTreeMap::<_, Vec<_>>::new();
        for node in &self.cluster.nodes {
            if node.moments().next().is_some_and(|it| stretch.has(it.at)) {
                let pool = node.pool.as_deref().unwrap_or_default();
                pools.entry(pool).or_default().push(node);
            }
        }
        pools
    }

    fn work_in(&self, stretch: &Stretch) -> Vec<String> {
        let hops = self.cluster.hops.iter().filter(|hop| stretch.has(hop.started_at));
        let mut work: Vec<String> = hops
            .map(|hop| match hop.completed_at {
                Some(_) => format!("control plane updated to {}", hop.version),
                None => format!("update of the control plane to {} begun", hop.version),
            })
            .collect();
        let has_hops = !work.is_empty();
        let named = |is_named: &dyn Fn(&DoneWork<'_>) -> bool| {
            let own = self.work.iter().filter(|it| stretch.has(it.row.started_at));
            let own = own.filter(|it| it.row.is_done && is_named(it));
            summed_up(own.map(|it| (it.activity, it.row.summary.as_str())))
        };
        let pools = self.nodes_in(stretch);
        work.extend(named(&|it| {
            let is_hop = has_hops && it.activity == RequestUpdate::NAME.as_str();
            let is_counted = it.row.is_rounds && !pools.is_empty();
            is_final(it.activity, it.class) && !is_hop && !is_counted
        }));
        for (pool, nodes) in pools {
            let distinct: BTreeSet<&String> = nodes.iter().map(|it| &it.node).collect();
            let verb =
                if nodes.iter().all(|it| it.has_rebooted) { "rebooted" } else { "worked on" };
            let nodes = count(distinct.len(), "node");
            work.push(match pool {
                "" => format!("{nodes} {verb}"),
                pool => format!("{nodes} of pool {pool} {verb}"),
            });
        }
        if work.is_empty() {
            work = named(&|it| is_key_change(it.activity, it.class));
        }
        work
    }
}
