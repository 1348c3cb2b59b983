//! Maps times to the width of a chart, in percent. Long idle times get a fixed, narrow width.

use std::time::Duration;

use windlass_engine::Timestamp;

pub(super) type TimeSpan = (Timestamp, Timestamp);

/// The most that all gaps take together.
const GAPS_WIDTH: f64 = 45.0;

/// The round distances between ticks, in minutes.
const TICK_MINUTES: [i32; 10] = [1, 2, 5, 15, 30, 60, 120, 360, 720, 1440];

pub(super) struct TimeScale {
    /// Times and their positions, ascending. Between two of them the scale is linear.
    points: Vec<(Timestamp, f64)>,
    pub(super) gaps: Vec<TimeSpan>,
    /// The seconds outside of the gaps.
    to_scale: f64,
}

impl TimeScale {
    /// Each gap gets `gap_width`, or less if there are many.
    pub(super) fn with_gaps((first, last): TimeSpan, gaps: Vec<TimeSpan>, gap_width: f64) -> Self {
        let to_scale = last.since(first).saturating_sub(gaps.iter().map(length).sum());
        let to_scale = to_scale.as_secs_f64().max(1.0);
        let count = f64::from(u32::try_from(gaps.len()).unwrap_or(u32::MAX));
        let gap_width = gap_width.min(GAPS_WIDTH / count.max(1.0));
        let per_second = (100.0 - gap_width * count) / to_scale;
        let mut points = vec![(first, 0.0)];
        let mut previous = (first, 0.0);
        for (from, until) in &gaps {
            let x = previous.1 + from.since(previous.0).as_secs_f64() * per_second;
            previous = (*until, x + gap_width);
            points.extend([(*from, x), previous]);
        }
        points.push((last, previous.1 + last.since(previous.0).as_secs_f64() * per_second));
        Self { points, gaps, to_scale }
    }

    pub(super) fn x(&self, at: Timestamp) -> f64 {
        let after = self.points.partition_point(|(time, _)| *time <= at);
        match (after.checked_sub(1).map(|index| self.points[index]), self.points.get(after)) {
            (Some((from, left)), Some((until, right))) => {
                left + (right - left) * at.since(from).div_duration_f64(until.since(from))
            }
            (Some((_, x)), None) => x,
            (None, _) => 0.0,
        }
    }

    /// Round times outside of the gaps.
    pub(super) fn ticks(&self, most: f64) -> Vec<Timestamp> {
        let fits = |minutes: &i32| self.to_scale / f64::from(minutes * 60) <= most;
        let Some(minutes) = TICK_MINUTES.into_iter().find(fits) else {
            return Vec::new();
        };
        let distance = i64::from(minutes) * 60_000_000;
        let within = |ends: &[(Timestamp, f64)]| {
            let first = ends[0].0.as_micros() / distance + 1;
            let last = ends[1].0.as_micros() / distance;
            (first..=last).map(move |tick| Timestamp::from_micros(tick * distance))
        };
        self.points.chunks(2).flat_map(within).collect()
    }
}

pub(super) fn length((from, until): &TimeSpan) -> Duration {
    until.since(*from)
}

pub(super) fn percent(x: f64) -> String {
    format!("{x:.2}%")
}

/// Sorts spans, and joins those that are at most this far apart.
pub(super) fn merged(mut spans: Vec<TimeSpan>, distance: Duration) -> Vec<TimeSpan> {
    spans.sort_unstable();
    let mut merged: Vec<TimeSpan> = Vec::new();
    for span in spans {
        match merged.last_mut() {
            Some(last) if span.0 <= last.1.plus(distance) => last.1 = last.1.max(span.1),
            Some(_) | None => merged.push(span),
        }
    }
    merged
}
