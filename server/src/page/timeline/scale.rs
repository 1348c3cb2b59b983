//! Maps times to the width of a timeline, in percent. Long idle times get a fixed, narrow width.

use std::time::Duration;

use windlass_engine::Timestamp;

use super::rows::{RowKind, TimeSpan, TimelineRow};

/// A shorter idle time is never compressed.
const SHORTEST_GAP: Duration = Duration::from_secs(5 * 60);

/// Wide enough to write a gap's length in.
pub(super) const GAP_WIDTH: f64 = 9.0;

/// The most that all gaps take together.
const GAPS_WIDTH: f64 = 45.0;

/// The round distances between ticks, in minutes.
const TICK_MINUTES: [i32; 10] = [1, 2, 5, 15, 30, 60, 120, 360, 720, 1440];
const MOST_TICKS: f64 = 7.0;

pub(super) struct TimeScale {
    /// Times and their positions, ascending. Between two of them the scale is linear.
    points: Vec<(Timestamp, f64)>,
    pub(super) gaps: Vec<TimeSpan>,
    /// The seconds outside of the gaps.
    to_scale: f64,
}

impl TimeScale {
    pub(super) fn of(rows: &[&TimelineRow]) -> Self {
        let first = rows.iter().map(|row| row.span.0).min().unwrap_or_default();
        let last = rows.iter().map(|row| row.span.1).max().unwrap_or_default();
        let mut gaps = idle(rows, (first, last));
        let total = |spans: &[TimeSpan]| spans.iter().map(length).sum::<Duration>();
        let busy = last.since(first).saturating_sub(total(&gaps));
        gaps.retain(|gap| length(gap) > SHORTEST_GAP.max(busy / 6));
        let to_scale = last.since(first).saturating_sub(total(&gaps));
        let to_scale = to_scale.as_secs_f64().max(1.0);
        let count = f64::from(u32::try_from(gaps.len()).unwrap_or(u32::MAX));
        let gap_width = GAP_WIDTH.min(GAPS_WIDTH / count.max(1.0));
        let per_second = (100.0 - gap_width * count) / to_scale;
        let mut points = vec![(first, 0.0)];
        let mut previous = (first, 0.0);
        for (from, until) in &gaps {
            let x = previous.1 + from.since(previous.0).as_secs_f64() * per_second;
            previous = (*until, x + gap_width);
            points.extend([(*from, x), previous]);
        }
        points.push((
            last,
            previous.1 + last.since(previous.0).as_secs_f64() * per_second,
        ));
        Self {
            points,
            gaps,
            to_scale,
        }
    }

    pub(super) fn x(&self, at: Timestamp) -> f64 {
        let after = self.points.partition_point(|(time, _)| *time <= at);
        match (
            after.checked_sub(1).map(|index| self.points[index]),
            self.points.get(after),
        ) {
            (Some((from, left)), Some((until, right))) => {
                left + (right - left) * at.since(from).div_duration_f64(until.since(from))
            }
            (Some((_, x)), None) => x,
            (None, _) => 0.0,
        }
    }

    /// Round times outside of the gaps.
    pub(super) fn ticks(&self) -> Vec<Timestamp> {
        let fits = |minutes: &i32| self.to_scale / f64::from(minutes * 60) <= MOST_TICKS;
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

/// The parts of `whole` in which no step works, or the run is parked.
fn idle(rows: &[&TimelineRow], whole: TimeSpan) -> Vec<TimeSpan> {
    let spans = |kinds: &[RowKind]| {
        let rows = rows.iter().filter(|row| kinds.contains(&row.kind));
        rows.map(|row| row.span).collect::<Vec<_>>()
    };
    let mut idle = spans(&[RowKind::Parked]);
    let mut from = whole.0;
    for busy in merged(spans(&[RowKind::Work, RowKind::Read])) {
        idle.push((from, busy.0));
        from = busy.1;
    }
    idle.push((from, whole.1));
    idle.retain(|(from, until)| from < until);
    merged(idle)
}

fn merged(mut spans: Vec<TimeSpan>) -> Vec<TimeSpan> {
    spans.sort_unstable();
    let mut merged: Vec<TimeSpan> = Vec::new();
    for span in spans {
        match merged.last_mut() {
            Some(last) if span.0 <= last.1 => last.1 = last.1.max(span.1),
            Some(_) | None => merged.push(span),
        }
    }
    merged
}
