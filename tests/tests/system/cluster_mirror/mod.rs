//! Records in the cluster itself: what gets there, what is read back, and whatever somebody does to the Secrets.

mod harness;
mod secrets;
mod storm;
