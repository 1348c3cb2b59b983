//! The etcd of hosted clusters.
