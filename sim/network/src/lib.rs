//! The network operator with its migrations between plugins, and the egress objects that they
//! convert.

mod cno;
mod egress;

pub use cno::Cno;
pub use egress::{LOST, install_egress};
