//! The simulated management cluster and its hosted clusters.

mod api;
mod backup;
mod etcd;
mod support;
