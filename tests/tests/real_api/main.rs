//! The real command on a real Kubernetes control plane, with only the roles that it prints.
//!
//! The simulator plays the operators and kubelets. windlass never talks to its API server, except
//! as the API of a hosted cluster.
#![cfg(test)]

mod audit;
mod backup;
mod bridge;
mod by_hand;
mod control_plane;
mod fast_date;
mod fixture;
mod guard;
mod handover;
mod hooks;
mod kubelet;
mod login;
mod objects;
mod olm;
mod person;
mod pod;
mod recovery;
mod refusals;
mod runs;
mod stops;
