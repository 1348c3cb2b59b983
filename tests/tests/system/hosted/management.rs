//! The management cluster: its own update, and what all workflows on hosted clusters share.

mod connections;
mod open_runs;
mod own_update;
