//! Maintenance windows: when a step may start so that it ends inside one.
//!
//! A [`Calendar`] defines when work is allowed, in one zone's local time. Across DST changes, a
//! window is never open outside its stated hours. An ambiguous opening time uses the second
//! occurrence, and an ambiguous closing time the first after the opening. A skipped time maps to
//! the transition.

mod calendar;
mod clock;
mod close;
mod compare;
mod day_filter;
mod error;
mod find;
mod flags;
mod missed;
mod month_days;
mod place;
mod slot;
mod spans;
#[cfg(test)]
mod tests;
mod text;
mod written;
mod zone;
mod zone_rules;

pub use calendar::Calendar;
pub use clock::ClocksAgree;
pub use close::FindClose;
pub use compare::FindMoreTime;
pub use day_filter::DayFilter;
pub use error::CalendarError;
pub use find::FindWindow;
pub use missed::MissedWindow;
pub use month_days::MonthDays;
pub use place::Placement;
pub use slot::{Blackout, Cron, Once, RecurringWindow};
pub use spans::{AgendaEntry, Window};
pub use text::{Day, LocalTime, TimeOfDay};
pub use zone::zone_meant;
pub use zone_rules::Zone;
