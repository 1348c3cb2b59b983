//! What updates a cluster: the version operator, the machine config operator, the update service
//! and the playbook for RHEL workers.

mod backup;
mod cvo;
mod gates;
mod images;
mod mco;
pub mod rhel;
pub mod update_service;

pub use backup::BackupController;
pub use cvo::Cvo;
pub use gates::UpgradeableController;
pub use images::Images;
pub use mco::{Mco, PinnedImages, Playbooks};
