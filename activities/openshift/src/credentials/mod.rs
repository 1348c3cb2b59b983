//! How a cluster gets its cloud credentials, and whether they allow the next minor.

pub mod annotation;
pub mod state;
