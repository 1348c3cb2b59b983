//! `windlass serve`: the real command, its page in a real browser, its API and its messages.
#![cfg(test)]

mod api;
mod browser;
mod clusters;
mod consent;
mod export;
mod files;
mod fleet_pauses;
mod freezes;
mod guards;
mod hand_over;
mod html;
mod interference;
mod laptop;
mod leftovers;
mod lifecycle;
mod metrics;
mod names;
mod notifications;
mod notify_config;
mod old_copies;
mod pages;
mod pod;
mod receiver;
mod reload;
mod roles;
mod routing;
mod simulated;
mod storm;
mod tokens;
mod unfinished;
mod waiting;
mod watch;
