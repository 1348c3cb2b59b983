//! Whether the part of a migration that nothing can stop fits a maintenance window.
//!
//! The network operator gives all pools a new configuration at once, and those that are not paused
//! roll on when a window closes. So they reserve their whole length. If no window is that long, the
//! check `window` blocks. Once a person has accepted it, they reserve nearly all of the longest window
//! instead, so that they start when it opens, and overrun it by no more than the check has said.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_common::card::{Spread, minutes};
use windlass_common::text::duration::span;
use windlass_common::windows::{Calendar, Window};
use windlass_engine::Timestamp;
use windlass_openshift::estimate::Estimates;
use windlass_openshift::pool::{PoolState, side_by_side};
use windlass_openshift::preflight::table::WINDOW;
use windlass_openshift::preflight::{Check, CheckVerdict};

/// P90 for the first node to drain and reboot on bare metal. No rollout starts with less of a window.
pub const FIRST_NODE_P90: Duration = minutes(30);

/// P90 from the switch to a healthy cluster: Multus, reboot requests, one bare-metal boot,
/// operators.
pub const OUTAGE_P90: Duration = minutes(90);

/// From the opening of a window to the request, for the checks.
const CHECKS: Duration = minutes(3);

/// How long after the opening a rollout that fits no window may still start.
const LATE_START: Duration = minutes(30);

/// One rollout of all pools, if the control plane goes first, and the others follow one by one.
pub fn rollout_in_rounds(estimates: &Estimates, pools: &[PoolState]) -> Spread {
    let others = pools.iter().filter(|pool| !pool.required);
    let others = others.map(|pool| estimates.pool(pool.nodes, &pool.max_unavailable));
    side_by_side(estimates, &Stretch::ControlPlane.pools(pools)).plus(others.sum())
}

/// What follows a migration's request, and must fit one window.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stretch {
    /// The rollout of the control plane. The other pools are paused, and follow in rounds.
    ControlPlane,
    /// The rollout of all pools, which takes back an earlier migration.
    AllPools,
    /// The rollout of all pools and the switch, since egress IPs are down until then. The reboots
    /// after the switch are so many seconds apart. upstream: egress-ips-moved-early
    UntilSwitch(u32),
    /// Both rollouts of the live method.
    Live,
}

impl Stretch {
    /// P90 from the request to its end.
    pub fn length(self, estimates: &Estimates, pools: &[PoolState]) -> Duration {
        let rollout = side_by_side(estimates, &self.pools(pools));
        let p90 = |all: Spread| Duration::from_secs(all.p90_seconds);
        let once = p90(rollout.plus(Spread::RECONCILE));
        match self {
            Self::ControlPlane | Self::AllPools => once,
            Self::UntilSwitch(interval) => {
                let nodes: u32 = pools.iter().map(|pool| pool.nodes).sum();
                once + OUTAGE_P90 + Duration::from_secs(interval.into()) * nodes
            }
            Self::Live => p90(rollout.plus(Spread::DAEMON_ROLLOUT).times(2)),
        }
    }

    /// The shortest window that it fits, without hooks.
    pub fn window(self, estimates: &Estimates, pools: &[PoolState]) -> Duration {
        self.length(estimates, pools) + CHECKS
    }

    /// Those of the pools that roll in it.
    fn pools(self, all: &[PoolState]) -> Vec<PoolState> {
        let rolls = |pool: &&PoolState| pool.required || self != Self::ControlPlane;
        all.iter().filter(rolls).cloned().collect()
    }

    fn work(self) -> &'static str {
        match self {
            Self::ControlPlane => "the preparation of the control plane",
            Self::AllPools => "the end of the earlier migration",
            Self::UntilSwitch(_) => "the preparation of the nodes with the switch",
            Self::Live => "the live migration",
        }
    }

    fn harm(self, overrun: &str) -> String {
        if let Self::UntilSwitch(_) = self {
            return format!(
                "it would overrun by up to {overrun}, so nodes may reboot after the close, and \
                 egress IPs stay down until a later window has room for the switch"
            );
        }
        format!("it can't be stopped, so nodes may reboot for up to {overrun} after the close")
    }
}

/// How long work of this `length` may go on after a window that has only `room` for it, in whole
/// hours.
pub fn overrun(length: Duration, room: Duration) -> String {
    let hours = length.saturating_sub(room).as_secs().div_ceil(3600);
    format!("{} h", hours.max(1))
}

/// What the check `window` needs to know of a run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Schedule {
    pub calendar: Calendar,
    pub estimates: Estimates,
    /// What the hooks around the rollouts take of their window.
    pub hook_seconds: u64,
    /// Between the reboots after the switch.
    pub reboot_interval_seconds: u32,
}

pub(crate) struct Fit {
    pub(crate) check: Check,
    /// What the rollouts reserve, if no window is long enough for them.
    pub(crate) reserve: Option<Duration>,
}

impl Schedule {
    pub(crate) fn fit(&self, pools: &[PoolState], stretch: Stretch, now: Timestamp) -> Fit {
        let longest = self.longest_window(now);
        let hooks = Duration::from_secs(self.hook_seconds);
        let length = stretch.length(&self.estimates, pools);
        let needs = length + hooks + CHECKS;
        let work = stretch.work();
        let [takes, window] = [needs, longest].map(|it| span(it.as_secs()));
        let found = format!("{work} takes up to {takes}, and the longest window is {window}");
        if needs <= longest {
            return Fit { check: WINDOW.line(CheckVerdict::Pass, found), reserve: None };
        }
        let reserve = longest.saturating_sub(hooks + LATE_START);
        let reserve = reserve.max(FIRST_NODE_P90).min(length);
        let harm = stretch.harm(&overrun(length, reserve));
        let evidence = format!("{found}; {harm}{}", self.cause(&stretch.pools(pools)));
        let sizes = self.sizes_that_fit(pools, stretch, longest.saturating_sub(hooks + CHECKS));
        let sizes =
            sizes.map(|it| format!(", or --max-unavailable {it} if the cluster can spare them"));
        let remedy = format!(
            "plan again with a --window of {takes}{}, or --expect-node if nodes are faster here; \
             or accept the overrun with --accept-check window --reason TEXT",
            sizes.unwrap_or_default()
        );
        Fit {
            check: Check { remedy: Some(remedy), ..WINDOW.line(CheckVerdict::Block, evidence) },
            reserve: Some(reserve),
        }
    }

    /// By the wall clock too, or the run would wait for the one night of the year that has another hour.
    fn longest_window(&self, now: Timestamp) -> Duration {
        let wall = |at| self.calendar.local(at).naive_local();
        let length = |window: Window| {
            let begins = window.begins.max(now);
            let real = window.ends.since(begins);
            let by_clock = (wall(window.ends) - wall(begins)).to_std();
            by_clock.map_or(real, |it| it.min(real))
        };
        let lengths = self.calendar.windows_from(now).map(length);
        lengths.max().unwrap_or_default()
    }

    /// Names the pool that decides the time.
    fn cause(&self, pools: &[PoolState]) -> String {
        let time = |pool: &&PoolState| self.estimates.pool(pool.nodes, &pool.max_unavailable);
        let slowest = pools.iter().max_by_key(|pool| time(pool).p90_seconds);
        slowest.map_or_else(String::new, |pool| {
            format!(
                " (pool {}: {} nodes, {} at a time, up to {} each)",
                pool.name,
                pool.nodes,
                pool.max_unavailable,
                span(self.estimates.node.p90_seconds)
            )
        })
    }

    /// The lowest values with which all pools fit the `room`, as for `--max-unavailable`.
    fn sizes_that_fit(
        &self,
        pools: &[PoolState],
        stretch: Stretch,
        room: Duration,
    ) -> Option<String> {
        let fits = |pool: PoolState| stretch.length(&self.estimates, &[pool]) <= room;
        let mut sizes = Vec::new();
        for pool in pools.iter().filter(|&pool| !fits(pool.clone())) {
            let is_enough = |slots: &u32| {
                fits(PoolState { max_unavailable: slots.to_string(), ..pool.clone() })
            };
            // To take all nodes of a pool down at once is no advice.
            let slots = (2..pool.nodes).find(is_enough).filter(|_| !pool.required)?;
            sizes.push(format!("{}={slots}", pool.name));
        }
        Some(sizes.join(",")).filter(|it| !it.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::at;

    use super::*;

    const ROUNDS: Stretch = Stretch::ControlPlane;
    const WHOLE: Stretch = Stretch::AllPools;
    const EGRESS: Stretch = Stretch::UntilSwitch(0);
    const LIVE: Stretch = Stretch::Live;

    /// Three control-plane nodes and these workers, of up to 12 minutes each, on a Sunday at noon.
    fn fit(windows: &[&str], (nodes, at_once): (u32, &str), stretch: Stretch, hooks: u64) -> Fit {
        let pool = |name: &str, nodes, at_once: &str| PoolState {
            nodes,
            max_unavailable: at_once.to_owned(),
            required: name == "master",
            ..PoolState::unseen(&name.into(), false)
        };
        let slots = windows.iter().map(|window| {
            let (days, hours) = window.split_once(' ').unwrap();
            let (from, until) = hours.split_once('-').unwrap();
            format!("{{days: [{days}], from: '{from}', until: '{until}'}}")
        });
        let slots = slots.collect::<Vec<_>>().join(", ");
        let calendar = format!("{{zone: Europe/Berlin, slots: [{slots}]}}");
        let schedule = Schedule {
            calendar: Calendar::parse(&calendar).unwrap(),
            estimates: Estimates { node: Spread::minutes(6, 12), ..Estimates::default() },
            hook_seconds: hooks * 60,
            reboot_interval_seconds: 0,
        };
        let pools = [pool("master", 3, "1"), pool("worker", nodes, at_once)];
        schedule.fit(&pools, stretch, at(0))
    }

    /// A row that blocks has the minutes that are reserved, and the hours of overrun.
    #[test]
    fn rollouts_fit_a_window_whole_or_block() {
        let four: &[&str] = &["tue 22:00-02:00"];
        let mixed: &[&str] = &["tue 22:00-23:00", "sat 08:00-20:00"];
        let night: &[&str] = &["sat 22:00-06:00"];
        #[rustfmt::skip]
        let rows = [
            ("a small cluster fits", four, (4, "1"), WHOLE, 0, None),
            ("pools roll side by side", four, (18, "1"), WHOLE, 0, None),
            ("the checks need time too", four, (19, "1"), WHOLE, 0, Some((210, 1))),
            ("a large one overruns", four, (40, "1"), WHOLE, 0, Some((210, 5))),
            ("more nodes at a time fit", four, (40, "3"), WHOLE, 0, None),
            ("so does a share", four, (120, "10%"), WHOLE, 0, None),
            ("a live one rolls twice", four, (18, "1"), LIVE, 0, Some((210, 5))),
            ("hooks take their part", four, (18, "1"), WHOLE, 60, Some((150, 2))),
            ("one long window is enough", mixed, (24, "1"), LIVE, 0, None),
            ("an overrun takes the longest", mixed, (48, "1"), LIVE, 0, Some((690, 9))),
            ("the end of summer time is no window", night, (42, "1"), WHOLE, 0, Some((450, 2))),
            ("workers in rounds need no long window", four, (120, "1"), ROUNDS, 0, None),
            ("the control plane must still fit", &["tue 22:00-22:40"], (120, "1"), ROUNDS, 0, Some((30, 1))),
            ("egress IPs add the switch", four, (11, "1"), EGRESS, 0, None),
            ("and so block sooner", four, (12, "1"), EGRESS, 0, Some((210, 1))),
            ("staggered reboots count too", four, (11, "1"), Stretch::UntilSwitch(60), 0, Some((210, 1))),
            ("one node always has its time", &["tue 22:00-22:40"], (4, "1"), WHOLE, 0, Some((30, 1))),
        ];
        for (rule, windows, workers, stretch, hooks, expected) in rows {
            let Fit { check, reserve } = fit(windows, workers, stretch, hooks);
            let blocks = check.verdict == CheckVerdict::Block;
            assert_eq!(blocks, expected.is_some(), "{rule}: {check}");
            assert_eq!(reserve, expected.map(|it| minutes(it.0)), "{rule}");
            if let Some((_, hours)) = expected {
                let overrun = stretch.harm(&format!("{hours} h"));
                assert!(check.line().contains(&overrun), "{rule}: {check}");
            }
        }
    }

    #[test]
    fn the_finding_names_its_cause_and_the_ways_out() {
        let line = |window, workers| fit(&[window], (workers, "1"), EGRESS, 0).check.line();
        assert_eq!(
            line("tue 22:00-02:00", 40),
            "window: the preparation of the nodes with the switch takes up to 9 h 43 min, and the \
             longest window is 4 h; it would overrun by up to 7 h, so nodes may reboot after the \
             close, and egress IPs stay down until a later window has room for the switch (pool \
             worker: 40 nodes, 1 at a time, up to 12 min each); plan again with a --window of 9 h \
             43 min, or --max-unavailable worker=4 if the cluster can spare them, or \
             --expect-node if nodes are faster here; or accept the overrun with --accept-check \
             window --reason TEXT"
        );
        // The control plane alone is too slow for this one.
        assert!(!line("tue 22:00-22:40", 40).contains("--max-unavailable"));
    }
}
