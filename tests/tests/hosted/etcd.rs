//! The etcd of hosted clusters.

mod files;
mod guard;
