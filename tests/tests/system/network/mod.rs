//! Migrations between OpenShift SDN and OVN-Kubernetes.

mod adopted;
mod away;
mod cancel;
mod command;
mod egress;
mod hazards;
mod host_policies;
mod live;
mod migration;
mod outage;
mod reboot_openstack;
mod reboot_ssh;
mod rollback;
mod rounds;
mod stall;
mod vendor_text;
mod windows;

pub(super) use adopted::shut_down;
