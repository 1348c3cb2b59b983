//! The in-cluster replica: writing, reading back, and tampering with its Secrets.

mod harness;
mod secrets;
mod storm;
