//! The page: HTML from the server, which one small script keeps current.

mod ahead;
mod answer;
mod assets;
mod attention;
mod changes;
mod clusters;
mod controls;
mod export;
mod files;
mod fleet;
mod form;
mod freezes;
mod glance;
mod layout;
mod logbook;
pub(crate) mod login;
mod next;
mod now;
mod plan;
mod progress;
mod proposal;
mod raw;
mod report;
mod request;
mod routes;
mod run;
mod runs;
mod scale;
mod status_rows;
mod step;
mod text;
mod timeline;
mod times;
mod tonight;
mod watch;
mod widgets;

pub(crate) use assets::asset;
pub use export::html_export;
#[cfg(test)]
pub(crate) use glance::StateLabel;
pub(crate) use request::redirect;
pub(crate) use routes::{not_found, routes};
#[cfg(test)]
pub(crate) use {
    changes::alarms,
    now::{NowForms, arranged},
    widgets::gate_question,
};
