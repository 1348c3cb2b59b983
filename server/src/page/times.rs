//! Times in the server's zone, and ages on a cluster's clock.

use maud::{Html, html};
use windlass_engine::Timestamp;
use windlass_history::local_time;
use windlass_history::report::cause::rough;

use crate::tracker::TrackedRun;

/// One reading of a cluster's clock.
pub(super) struct ClusterTime {
    pub(super) now: Timestamp,
    /// That clock's seconds per real second, unless it is 1.
    speed: Option<f64>,
}

impl ClusterTime {
    pub(super) fn of(run: &TrackedRun) -> Self {
        Self {
            now: run.now(),
            speed: Some(run.speed()).filter(|speed| (speed - 1.0).abs() > f64::EPSILON),
        }
    }

    pub(super) fn at(now: Timestamp) -> Self {
        Self { now, speed: None }
    }

    /// How long ago `at` was. The script counts on from it, without the viewer's clock.
    pub(super) fn age(&self, at: Timestamp) -> Html {
        let age = self.now.since(at);
        html! {
            time datetime=(at) data-age=(age.as_secs()) data-speed=[self.speed] { (rough(age)) }
        }
    }

    pub(super) fn countdown(&self, to: Timestamp) -> Html {
        let left = to.since(self.now);
        html! {
            time datetime=(to) data-left=(left.as_secs()) data-speed=[self.speed] { (rough(left)) }
        }
    }
}

/// `23:06:05`
pub(super) fn clock(at: Timestamp) -> Html {
    html! { time datetime=(at) { (local_time::clock(at)) } }
}

/// `23:06`
pub(super) fn hour_and_minute(at: Timestamp) -> String {
    local_time::clock(at).chars().take(5).collect()
}

/// `2026-12-22 23:06 CET`
pub(super) fn moment(at: Timestamp) -> Html {
    html! { time datetime=(at) { (local_time::moment(at)) } }
}

/// `Sat 9 Jan 22:00`, for a table whose caption has the year and the zone.
pub(super) fn weekday_and_time(at: Timestamp) -> Html {
    html! { time datetime=(at) { (local_time::date(at)) " " (hour_and_minute(at)) } }
}

/// The day and its zone, as a heading above times of day.
pub(super) fn day(at: Timestamp) -> String {
    format!("{} {}", local_time::day(at), local_time::zone(at))
}
