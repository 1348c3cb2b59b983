//! What every simulated cluster has: the store, the API server, the shape, and the controllers of
//! nodes and workloads.
//!
//! It imports no subject. It calls one only as a [`controllers::Controller`], or through a trait of
//! [`seams`], [`containers`] or [`outside`].

pub mod addresses;
pub mod api;
pub mod audit;
pub mod clock;
pub mod containers;
pub mod controllers;
pub mod disruption;
pub mod faults;
pub mod frozen;
pub mod ingress;
pub mod machine_daemon;
pub mod monitoring;
pub mod outside;
pub mod processes;
pub mod quantity;
pub mod reach;
pub mod releases;
pub mod rng;
pub mod scenario;
pub mod seams;
pub mod store;
pub mod tls;
pub mod world;
