//! The search, and the tables and stories that are played like it.
#![cfg(test)]

// The module gives the tests' names the prefix by which `tests/run` selects them.
#[path = "mod.rs"]
mod search;
