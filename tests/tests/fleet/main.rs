//! Fleets: many clusters in waves.
#![cfg(test)]

mod rollout;
mod workflow;

use windlass_native as _;
