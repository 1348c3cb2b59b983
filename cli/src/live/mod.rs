//! The live view: what a run is at, drawn in place on a terminal and told line by line elsewhere.

mod asker;
mod board;
mod canvas;
pub(crate) mod drive;
mod feed;
mod frame;
pub(crate) mod notify;
mod printed;
mod remote;
mod screen;
mod signals;
mod stage;

pub(crate) use crate::render::cause::foresees;
pub(crate) use board::Board;
pub(crate) use feed::{Feed, Teller};
pub(crate) use remote::watch_remote;
pub(crate) use screen::Screen;
pub(crate) use stage::{Ending, Stage};
