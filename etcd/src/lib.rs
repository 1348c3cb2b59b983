//! A journal in etcd, shared by several workers.
