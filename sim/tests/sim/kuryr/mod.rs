//! Kuryr and its cloud.

mod clean_up;
mod migration;
mod openstack;
mod openstack_table;
mod support;
