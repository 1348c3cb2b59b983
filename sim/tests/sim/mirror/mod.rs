//! A disconnected cluster and its registries.

mod disconnected;
mod registries;
