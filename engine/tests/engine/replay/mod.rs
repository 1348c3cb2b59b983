//! Replay: what a history and a workflow lead to, what is said when they do not go together, and that it is the same every time.

mod leads;
mod live;
mod mismatches;
mod property;
mod support;
