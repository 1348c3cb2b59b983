//! The simulated management cluster and its hosted clusters.

mod api;
mod backup;
mod config_rolls;
mod control_plane;
mod etcd;
mod in_place;
mod management;
mod node_config;
mod pools;
mod schemas;
mod storage;
mod support;
mod user_data;
