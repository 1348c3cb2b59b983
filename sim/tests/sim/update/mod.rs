//! The version operator, the pools and the RHEL playbook.

mod access;
mod choices;
mod daemon;
mod delays;
mod fault_free;
mod images;
mod kubelets;
mod pinned_images;
mod pools;
mod refusals;
mod rhel;
mod rounds;
mod tickets;
