//! Looking up runs, their workers and what they have left, without the journal's lock.

pub(crate) mod elsewhere;
pub(crate) mod hints;
mod hosted_request;
pub(crate) mod labels;
pub(crate) mod later_run;
pub(crate) mod leftovers;
pub(crate) mod models;
pub(crate) mod overtaken;
mod reachable;
mod recheck;
pub(crate) mod rest;
mod rights;
pub(crate) mod select;
pub(crate) mod step;
pub(crate) mod unfinished;
pub(crate) mod unrecorded;
pub(crate) mod visit;
pub(crate) mod workers;
