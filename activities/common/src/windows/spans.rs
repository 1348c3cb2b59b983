//! Expands a calendar into concrete windows.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use chrono::{Days, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta};
use serde::{Deserialize, Serialize};
use windlass_engine::Timestamp;

use super::zone::{instants, zone};
use super::{Blackout, Calendar, RecurringWindow, Zone};

/// An interval in which work is allowed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Window {
    /// Inclusive.
    pub begins: Timestamp,
    /// Exclusive.
    pub ends: Timestamp,
}

impl Window {
    /// Whether it is open, and closes only where the search of its calendar stops. Nobody plans by an
    /// end that is more than a year away.
    pub fn is_endless(&self, now: Timestamp) -> bool {
        self.begins <= now && self.ends.since(now).as_secs() > 366 * 24 * 60 * 60
    }
}

/// A window, or a part of one removed by a blackout.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AgendaEntry<'a> {
    pub window: Window,
    /// The blackout that removes it, if any.
    pub blackout: Option<&'a Blackout>,
}

/// How far ahead to search; planning further is unrealistic.
const HORIZON: Days = Days::new(2 * 366);
/// How far back a window may have started: longer than any finite chain of weekly slots.
const LOOK_BACK: Days = Days::new(15);

type Span<T> = (T, T);
type Spans<'a> = Box<dyn Iterator<Item = Span<NaiveDateTime>> + 'a>;

impl Calendar {
    /// The windows open at or after `at`, in order, for two years: merged where adjacent, minus
    /// blackouts. The first may have started. Empty if the zone is unknown, which
    /// [`Calendar::place`] reports.
    pub fn windows_from(&self, at: Timestamp) -> impl Iterator<Item = Window> {
        self.agenda(at).filter(|entry| entry.blackout.is_none()).map(|entry| entry.window)
    }

    /// Like [`Calendar::windows_from`], including the parts removed by blackouts.
    pub fn agenda(&self, at: Timestamp) -> impl Iterator<Item = AgendaEntry<'_>> {
        let zone = zone(&self.zone).ok();
        let closed = zone.map_or_default(|zone| self.closed(zone, at));
        let open = zone.into_iter().flat_map(move |zone| self.open(zone, at));
        let mut over = 0;
        let parts = move |window: Window| {
            let is_over = |(span, _): &(Window, _)| span.ends <= window.begins;
            while closed.get(over).is_some_and(is_over) {
                over += 1;
            }
            cut(window, &closed[over..])
        };
        open.flat_map(parts).filter(move |entry| entry.window.ends > at)
    }

    /// The blackout in effect at `at`.
    pub fn blackout_at(&self, at: Timestamp) -> Option<&Blackout> {
        let closed = self.closed(zone(&self.zone).ok()?, at);
        closed
            .into_iter()
            .find(|(window, _)| window.begins <= at && at < window.ends)
            .map(|(_, blackout)| blackout)
    }

    /// The windows before blackouts.
    fn open(&self, zone: Zone, at: Timestamp) -> impl Iterator<Item = Window> {
        let (first, last) = searched_days(zone, at);
        let slots = self.slots.iter().map(|slot| slot_spans(slot, first, last));
        let mut once: Vec<_> = self.once.iter().map(|once| (once.from.0, once.until.0)).collect();
        once.sort_unstable();
        once.retain(|(from, _)| from.date() <= last);
        let sources: Vec<Spans> =
            slots.chain(std::iter::once(Box::new(once.into_iter()) as Spans)).collect();
        // Merge in local time first, so a repeated hour does not split adjacent windows.
        let local = merged(in_order(sources));
        let windows = merged(local.filter_map(move |span| to_instants(zone, span)));
        windows.map(|(begins, ends)| Window { begins, ends }).filter(move |window| window.ends > at)
    }

    /// The blackouts in order. With ambiguous midnights, they run from the first occurrence to the
    /// last.
    fn closed(&self, zone: Zone, at: Timestamp) -> Vec<(Window, &Blackout)> {
        let midnight = |day: NaiveDate| instants(zone, day.and_time(NaiveTime::MIN));
        let span = |first: NaiveDate, last: NaiveDate| Window {
            begins: midnight(first).0.into(),
            ends: midnight(last.succ_opt().unwrap_or(last)).1.into(),
        };
        let mut closed = Vec::new();
        for blackout in &self.blackouts {
            let Some(monthly) = blackout.monthly else {
                closed.push((span(blackout.first, blackout.last), blackout));
                continue;
            };
            let (first, last) = searched_days(zone, at);
            // The last window may stay open for a week.
            let last = last.checked_add_days(LOOK_BACK).unwrap_or(last);
            let days = first.max(blackout.first).iter_days();
            let days = days.take_while(|day| *day <= last.min(blackout.last));
            let days = days.filter(|day| monthly.contains(*day));
            closed.extend(days.map(|day| (span(day, day), blackout)));
        }
        closed.sort_by_key(|(window, _)| *window);
        closed
    }
}

/// The first and the last day on which a window that matters at `at` may open.
fn searched_days(zone: Zone, at: Timestamp) -> Span<NaiveDate> {
    let today = at.to_datetime().with_timezone(&zone).date_naive();
    let first = today.checked_sub_days(LOOK_BACK).unwrap_or(today);
    (first, today.checked_add_days(HORIZON).unwrap_or(today))
}

fn slot_spans(slot: &RecurringWindow, first: NaiveDate, last: NaiveDate) -> Spans<'_> {
    match slot {
        RecurringWindow::Weekly { days, from, until, only } => {
            let on = first.iter_days().take_while(move |day| *day <= last);
            let on = on.filter(|day| {
                days.iter().any(|named| named.0 == chrono::Datelike::weekday(day))
                    && only.allows(*day)
            });
            let closes = if until <= from { Days::new(1) } else { Days::new(0) };
            Box::new(on.filter_map(move |day| {
                Some((from.on(day), until.on(day.checked_add_days(closes)?)))
            }))
        }
        RecurringWindow::Cron { cron, length } => {
            let length = TimeDelta::from_std(*length).unwrap_or_default();
            let times = cron.times();
            let time = times.first().copied().unwrap_or_default();
            let days = first.iter_days().take_while(move |day| *day <= last);
            let days = days.filter(move |day| cron.opens_at(day.and_time(time)));
            let opens = days.flat_map(move |day| {
                let times = times.clone().into_iter();
                times.map(move |time| day.and_time(time))
            });
            Box::new(opens.filter_map(move |from| Some((from, from.checked_add_signed(length)?))))
        }
    }
}

/// The spans of sorted sources, in the order in which they begin.
fn in_order(mut sources: Vec<Spans<'_>>) -> impl Iterator<Item = Span<NaiveDateTime>> {
    let firsts = sources.iter_mut().enumerate();
    let mut heads: BinaryHeap<_> =
        firsts.filter_map(|(index, source)| Some(Reverse((source.next()?, index)))).collect();
    std::iter::from_fn(move || {
        let mut head = heads.peek_mut()?;
        let Reverse((span, index)) = *head;
        match sources[index].next() {
            Some(next) => *head = Reverse((next, index)),
            None => drop(PeekMut::pop(head)),
        }
        Some(span)
    })
}

/// Merges adjacent or overlapping sorted spans.
fn merged<T: Ord + Copy>(spans: impl Iterator<Item = Span<T>>) -> impl Iterator<Item = Span<T>> {
    let mut spans = spans.peekable();
    std::iter::from_fn(move || {
        let (begins, mut ends) = spans.next()?;
        while let Some((_, later)) = spans.next_if(|(next, _)| *next <= ends) {
            ends = ends.max(later);
        }
        Some((begins, ends))
    })
}

/// Opens at the last occurrence of the start time, and closes at the next occurrence of the end
/// time.
fn to_instants(zone: Zone, (from, until): Span<NaiveDateTime>) -> Option<Span<Timestamp>> {
    let (_, begins) = instants(zone, from);
    let (first, second) = instants(zone, until);
    let ends = if first > begins { first } else { second };
    (begins < ends).then(|| (begins.into(), ends.into()))
}

fn cut<'a>(window: Window, closed: &[(Window, &'a Blackout)]) -> Vec<AgendaEntry<'a>> {
    let mut entries = Vec::new();
    let mut from = window.begins;
    let mut add = |begins: Timestamp, ends: Timestamp, blackout| {
        if begins < ends {
            entries.push(AgendaEntry { window: Window { begins, ends }, blackout });
        }
    };
    for (span, blackout) in closed
        .iter()
        .take_while(|(span, _)| span.begins < window.ends)
        .filter(|(span, _)| span.ends > window.begins)
    {
        add(from, span.begins, None);
        add(from.max(span.begins), span.ends.min(window.ends), Some(*blackout));
        from = from.max(span.ends);
        if from >= window.ends {
            break;
        }
    }
    add(from, window.ends, None);
    entries
}
