//! Every view of a run, in every state.

mod scenes;
mod views;
