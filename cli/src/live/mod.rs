//! The live view of a run: redrawn in place on a terminal, printed line by line elsewhere.

mod canvas;
pub(crate) mod drive;
mod feed;
mod frame;
pub(crate) mod notify;
mod printed;
mod prompt;
mod remote;
mod screen;
pub(crate) mod signals;
pub(crate) mod unattended;
mod view;

pub(crate) use feed::{Feed, RequestSink};
pub(crate) use remote::watch_remote;
pub(crate) use screen::Screen;
pub(crate) use view::{LiveView, WatchEnd};
