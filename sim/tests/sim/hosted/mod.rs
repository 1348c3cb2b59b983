//! The simulated management cluster and its hosted clusters.

mod api;
mod backup;
mod config_rolls;
mod control_plane;
mod etcd;
mod management;
mod node_config;
mod pools;
mod storage;
mod support;
