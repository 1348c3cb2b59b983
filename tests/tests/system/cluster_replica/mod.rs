//! The in-cluster replica: writing, reading back, and tampering with its Secrets.

mod leased;
mod secrets;
mod storm;
