//! A run's steps as rows with a weight, which each view filters.
//!
//! A run has thousands of steps, and most are routine. [`fold::rows`] decides once which steps share
//! a row, and how much each row matters:
//!
//! | View | Shows |
//! |---|---|
//! | the page's timeline | all rows, with the instant ones folded into their neighbours |
//! | [`lines`], for `history -v` | all rows in the logbook's words, with the other events between them |
//! | [`key_steps`], for `rehearse` | the key rows, with similar ones merged |
//! | [`short`], for `history` | the lines of the key steps, and of all that did not go as planned |
//!
//! A runner writes its log before it knows how a step ends, so [`run_log`] weighs single events.
//! [`activities`] asks the cards how much a step matters.

pub mod activities;
pub mod fold;
pub mod key_steps;
pub mod lines;
mod rounds;
pub mod row;
pub mod run_log;
pub mod short;
pub(crate) mod waits;
