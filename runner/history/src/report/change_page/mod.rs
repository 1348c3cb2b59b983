//! The page for a change board, in Markdown: before a run from its plan, and afterwards from its
//! history.
//!
//! Both pages come from the same plan and outline, which the run records. So the page afterwards has
//! everything that the board has read, with what happened beside it.

mod actual;
mod causes;
mod clock;
mod impact;
mod markdown;
mod nights;
mod outcome;
mod outline;
mod page;
mod remains;
#[cfg(test)]
mod tests;

pub use outline::{RecordedOutline, RecordedPlan};
pub use page::{ChangePage, fleet_page, page_of_run};
