//! The reboots that an update has still to start, window by window.

use std::time::Duration;

use windlass_activities::windows::Window;
use windlass_engine::Timestamp;
use windlass_workflows::plan::PoolRounds;
use windlass_workflows::update::ClusterUpdate;

use super::Forecast;
use crate::report::format::count;
use crate::report::progress::{ClusterProgress, PartProgress, is_update, when};
use crate::run::model::RunModel;

/// A hop, or the nodes of a pool that start in one window.
pub struct ExpectedReboots {
    pub at: Timestamp,
    pub takes: Duration,
    /// The pool, and how many of its nodes. `None` for the control plane.
    pub nodes: Option<(String, usize)>,
    /// Whether the plan expects some of them to get their change without a reboot.
    is_spared: bool,
}

impl ExpectedReboots {
    pub fn summary(&self) -> String {
        match &self.nodes {
            Some((pool, nodes)) if self.is_spared => {
                format!("the change reaches {} of pool {pool}", count(*nodes, "node"))
            }
            Some((pool, 1)) => format!("1 node of pool {pool} drains and reboots"),
            Some((pool, nodes)) => format!("{nodes} nodes of pool {pool} drain and reboot"),
            None => "the control plane updates, and its nodes reboot".to_owned(),
        }
    }
}

impl Forecast<'_> {
    /// In their order. Empty unless the run is an update.
    pub fn reboots(&self, run: &RunModel, progress: &ClusterProgress) -> Vec<ExpectedReboots> {
        let state = &run.view.state;
        if !is_update(run) || state.ended.is_some() || state.cancelling {
            return Vec::new();
        }
        let Some(earliest) = self.earliest else {
            return Vec::new();
        };
        let nodes = |pool: &str| progress.pool(pool).map_or(0, PartProgress::waiting);
        let whole = |pool: &str, at, takes| ExpectedReboots {
            at,
            takes,
            nodes: Some((pool.to_owned(), nodes(pool))),
            is_spared: false,
        };
        let mut all = Vec::new();
        let current = self.run.planned[..self.next].last();
        if let Some(pool) = current.and_then(|it| it.pool.as_deref()) {
            if let Some((rounds, begins, is_in_windows)) = self.rest_of_rounds() {
                all.extend(self.by_window(pool, nodes(pool), rounds, (begins, is_in_windows)));
            } else if let Some(ends) = self.current_ends() {
                all.push(whole(pool, earliest, ends.since(earliest)));
            }
        }
        for step in self.steps() {
            let at = step.at;
            match (step.planned.pool.as_deref(), self.rounds(step.planned)) {
                (Some(pool), Some(rounds)) => {
                    all.extend(self.by_window(pool, nodes(pool), rounds, (at, true)));
                }
                (Some(pool), None) => all.push(whole(pool, at, step.takes)),
                (None, _) if step.planned.is_hop() => all.push(ExpectedReboots {
                    at,
                    takes: Duration::from_secs(step.planned.p50_seconds),
                    nodes: None,
                    is_spared: false,
                }),
                (None, _) => {}
            }
        }
        all.retain(|it| it.nodes.as_ref().is_none_or(|(_, nodes)| *nodes > 0));
        let update = state.input.to::<ClusterUpdate>().ok();
        let changes = update.and_then(|it| it.planned?.changes).unwrap_or_default();
        for one in &mut all {
            let pool = one.nodes.as_ref().map(|(pool, _)| pool.as_str());
            one.is_spared =
                changes.iter().any(|it| Some(it.pool.as_str()) == pool && it.reboots < it.waiting);
        }
        all
    }

    fn by_window(
        &self,
        pool: &str,
        nodes: usize,
        rounds: PoolRounds,
        (begins, is_in_windows): (Timestamp, bool),
    ) -> Vec<ExpectedReboots> {
        let nights = match self.schedule.calendar().filter(|_| is_in_windows) {
            Some(calendar) => rounds.starts(calendar, begins),
            None => vec![(begins, rounds.count)],
        };
        let at_once = nodes.div_ceil(rounds.count.max(1) as usize);
        let mut left = nodes;
        let night = |(at, count): (Timestamp, u32)| {
            let nodes = left.min(at_once * count as usize);
            left -= nodes;
            ExpectedReboots {
                at,
                takes: rounds.node * count,
                nodes: Some((pool.to_owned(), nodes)),
                is_spared: false,
            }
        };
        nights.into_iter().map(night).collect()
    }

    /// The window in which the run works next, and what it does there:
    /// `Wed 22:00 CET to Thu 02:00 CET: about 6 nodes reboot, and the run ends`.
    pub fn next_window(
        &self,
        run: &RunModel,
        progress: &ClusterProgress,
    ) -> Option<(Window, String)> {
        let calendar = self.schedule.calendar()?;
        let reboots = self.reboots(run, progress);
        let (window, mut work) = if let Some(first) = reboots.first() {
            (calendar.first_from(first.at).ok()?, Vec::new())
        } else {
            let window = self.next_placement()?.1.window;
            let inside = self.next_placements().take_while(|(_, it)| it.begin_at < window.ends);
            let mut steps: Vec<&str> = inside.map(|(step, _)| step).collect();
            steps.dedup();
            let more = steps.split_off(steps.len().min(2)).len();
            let mut work = vec![format!("it will {}", steps.join(", then "))];
            work.extend((more > 0).then(|| format!("then take {}", count(more, "more step"))));
            (window, work)
        };
        if calendar.has_only_blackouts() || !self.holds_until(window.ends) {
            return None;
        }
        let inside = || reboots.iter().filter(|it| it.at < window.ends);
        if inside().any(|it| it.nodes.is_none()) {
            work.push("the control plane updates".to_owned());
        }
        match inside().filter_map(|it| Some(it.nodes.as_ref()?.1)).sum() {
            0 => {}
            nodes if inside().all(|it| it.is_spared) => {
                work.push(format!("the change reaches about {}", count(nodes, "node")));
            }
            1 => work.push("1 node reboots".to_owned()),
            nodes => work.push(format!("about {} reboot", count(nodes, "node"))),
        }
        if self.ends().is_some_and(|end| end <= window.ends) {
            work.push("and the run ends".to_owned());
        }
        if run.next_blocker().is_some() {
            work = vec!["blocked".to_owned()];
        } else if !run.blockers().is_empty() {
            work.push("as far as the preflight allows".to_owned());
        }
        let now = self.run.now;
        let ends = when(window.ends, now);
        let span = if window.begins > now {
            format!("{} to {ends}", when(window.begins, now))
        } else {
            format!("until {ends}")
        };
        Some((window, format!("{span}: {}", work.join(", "))))
    }
}
