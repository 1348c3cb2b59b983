//! The etcd of hosted clusters, through the Kubernetes API.

mod commands;
mod members;
mod real;
mod recovery;
mod restores;
mod support;
