//! The checks that an option or a kind of node adds to a run. The step's own activity judges each.

use crate::preflight::CheckRow;

pub const ETCD_BACKUP: CheckRow = CheckRow::unnumbered("etcd-backup", "etcd can be backed up");
pub const HOOKS: CheckRow = CheckRow::unnumbered("hooks", "the hooks can use the cluster");
/// It is accepted together with the check of the operators' limits.
pub const OPERATOR_UPDATES: CheckRow =
    CheckRow::unnumbered(super::INSTALLED_OPERATORS.id, "the operators can follow the update");
pub const PREPULL: CheckRow =
    CheckRow::unnumbered("prepull", "images can be pulled ahead").only_warns();
pub const RHEL_HOSTS: CheckRow =
    CheckRow::unnumbered("rhel-hosts", "the playbook can update the RHEL nodes");
pub const PROTECT: CheckRow = CheckRow::unnumbered("protect", "the protected pods can be listed");
