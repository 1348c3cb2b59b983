//! Operators that OLM manages: their catalogs, and their objects.

pub(crate) mod bundle;
pub(crate) mod catalog;
pub(crate) mod extensions;
pub(super) mod install;
pub(crate) mod objects;
pub(crate) mod products;
pub(crate) mod render;
