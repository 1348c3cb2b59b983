//! The simulator's integration tests.
#![cfg(test)]

mod api;
mod hosted;
mod kube_ovn_files;
mod kube_ovn_hazards;
mod kube_ovn_model;
mod kube_ovn_rollouts;
mod kube_ovn_support;
mod kuryr_clean_up;
mod olm;
mod openstack;
mod openstack_support;
mod openstack_table;
mod world_access;
mod world_add_ons;
mod world_alerts;
mod world_backup;
mod world_control_plane;
mod world_delays;
mod world_disruptions;
mod world_drains;
mod world_jobs;
mod world_kubelets;
mod world_kuryr;
mod world_monitoring;
mod world_namespaces;
mod world_network;
mod world_nodes;
mod world_pinned_images;
mod world_pools;
mod world_refusals;
mod world_rounds;
mod world_scripted;
mod world_support;
mod world_time;
mod world_update;
