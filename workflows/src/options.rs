//! The options in a run's input, in one form for all workflows.

use windlass_activities::backup::BackupSettings;
use windlass_activities::preflight::AcceptedCheck;
use windlass_activities::windows::Calendar;
use windlass_cluster::HostedName;
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::shell::quote;

use crate::activities::Purpose;
use crate::local::LocalUse;
use crate::network::input::NetworkMigration;
use crate::recorded::POOL_GATE;
use crate::run::Extras;
use crate::update::settings::UpdateSettings;

#[derive(Default)]
pub struct Options {
    /// When disruptive steps may start; `None` means any time.
    pub windows: Option<Calendar>,
    /// The optional roles that the run needs and its plan does not use.
    pub roles: Vec<Purpose>,
    /// Where its etcd backups go, if it takes any.
    pub backup: Option<BackupSettings>,
    pub(crate) accepted_checks: Vec<AcceptedCheck>,
    pub(crate) extras: Extras,
    pub(crate) hosted: Option<HostedName>,
    pub(crate) migration: Option<NetworkMigration>,
    pub(crate) local: LocalUse,
    /// Those of an update. A migration has only those of its rounds, and others have the default.
    pub(crate) settings: UpdateSettings,
}

impl Options {
    /// Whether a hop reserves the vendor's figure, for want of the cluster's own.
    pub fn has_vendors_hop(&self) -> bool {
        self.settings.estimates().hop_nodes.is_some()
    }

    /// Whether the run has `--side-by-side`.
    pub fn is_side_by_side(&self) -> bool {
        self.settings.side_by_side
    }

    /// What a gate allows besides the steps of the plan, which can't know that a drain will block.
    pub fn unplanned_change(&self, gate: &str) -> Option<String> {
        let deletion = self.settings.delete_blocking_pods.as_ref()?;
        gate.starts_with(POOL_GATE).then(|| format!("delete {deletion} (irreversible)"))
    }

    pub(crate) fn back_up(&mut self, settings: Option<&BackupSettings>) {
        let Some(settings) = settings else { return };
        self.backup = Some(settings.clone());
        match &settings.access {
            HostAccess::Ssh { user } => self.local.ssh(user),
            HostAccess::Daemon | HostAccess::Pod { .. } => self.roles.push(Purpose::EtcdBackup),
        }
        if let Some(dir) = &settings.dir {
            self.local.backups(dir);
        }
        if let Some(program) = settings.upload.as_ref().map(quote) {
            self.local.add(format!("run {program} on each etcd backup, with every Secret"));
        }
    }

    pub(crate) fn new(
        windows: Option<Calendar>,
        accepted_checks: Vec<AcceptedCheck>,
        extras: Extras,
    ) -> Self {
        let mut local = LocalUse::default();
        local.hooks.push(extras.hooks.clone());
        Self { windows, accepted_checks, extras, local, ..Self::default() }
    }
}
