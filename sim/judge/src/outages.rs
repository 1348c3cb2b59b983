//! When no runner could close a pool.

use chrono::{DateTime, Utc};

use crate::ledger::Moment;

#[derive(Clone, Copy)]
pub(crate) struct Outage {
    pub(crate) from: Moment,
    pub(crate) until: DateTime<Utc>,
}

/// The first outage after a pool was opened, with those that overlap it. A runner could have closed
/// the pool before any later one.
pub(crate) fn first_after(opened: Moment, all: impl Iterator<Item = Outage>) -> Option<Outage> {
    let mut later: Vec<Outage> = all.filter(|it| !it.from.surely_precedes(opened)).collect();
    later.sort_by_key(|it| it.from.at);
    let mut first = *later.first()?;
    for next in later {
        if next.from.at <= first.until {
            first.until = first.until.max(next.until);
        }
    }
    Some(first)
}
