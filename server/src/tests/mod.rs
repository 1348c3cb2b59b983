//! Every view of a run, in every state.

mod page;
mod scenes;
mod views;
