//! Operators that OLM manages: their catalogs, their objects, and OLM's controllers.
//!
//! Seam: hosted clusters read [`engine_release`].

mod bundle;
mod catalog;
mod controllers;
mod extensions;
mod install;
mod objects;
mod products;
mod render;

pub use controllers::Olm;
pub use install::install;
pub use objects::running_versions;
pub use products::engine_release;
pub use render::{RenderedCatalog, catalogs};
