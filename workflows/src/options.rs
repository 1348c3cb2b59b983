//! The options in a run's input, in one form for all workflows.

use windlass_activities::backup::BackupSettings;
use windlass_activities::network::reboot::RebootMethod;
use windlass_activities::preflight::AcceptedCheck;
use windlass_activities::update::credentials::CredentialsSpec;
use windlass_activities::update::rhel::RhelSettings;
use windlass_activities::windows::Calendar;
use windlass_cluster::HostedName;
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::shell::{join, quote};
use windlass_engine::Json;

use crate::canary::CanaryDrill;
use crate::catalogue::declarations;
use crate::declaration::Purpose;
use crate::hosted::HostedSettings;
use crate::hosted::config::HostedConfig;
use crate::hosted::etcd_restore::HostedEtcdRestore;
use crate::hosted::relocate::HostedMove;
use crate::hosted::update::HostedUpdate;
use crate::kuryr_to_ovn::KuryrMigration;
use crate::local::LocalUse;
use crate::network_migration::NetworkMigration;
use crate::ovn_central::CentralSettings;
use crate::plain::RunSettings;
use crate::run::Extras;
use crate::settings::UpdateSettings;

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
    /// Those of an update; the default for other workflows.
    pub(crate) settings: UpdateSettings,
}

impl Options {
    /// `None` if this build does not know the workflow, or can't read the input.
    pub fn of(workflow: &str, input: &Json) -> Option<Self> {
        let declaration = declarations().find(|known| known.name == workflow)?;
        (declaration.options)(input).ok()
    }

    fn back_up(&mut self, settings: Option<&BackupSettings>) {
        let Some(settings) = settings else { return };
        self.backup = Some(settings.clone());
        match &settings.access {
            HostAccess::Ssh { user } => self.local.ssh(user),
            HostAccess::Daemon | HostAccess::Pod { .. } => self.roles.push(Purpose::EtcdBackup),
        }
        if let Some(dir) = settings.dir.as_ref().map(quote) {
            self.local
                .add(format!("write etcd backups, with every Secret, to {dir}"));
        }
        if let Some(program) = settings.upload.as_ref().map(quote) {
            self.local.add(format!(
                "run {program} on each etcd backup, with every Secret"
            ));
        }
    }

    fn new(windows: Option<Calendar>, accepted_checks: Vec<AcceptedCheck>, extras: Extras) -> Self {
        let mut local = LocalUse::default();
        local.hooks.push(extras.hooks.clone());
        Self {
            windows,
            accepted_checks,
            extras,
            local,
            ..Self::default()
        }
    }
}

impl From<UpdateSettings> for Options {
    fn from(settings: UpdateSettings) -> Self {
        let mut options = Self::new(
            settings.windows.clone(),
            settings.accepted_checks.clone(),
            settings.extras.clone(),
        );
        options.settings = settings.clone();
        options
            .roles
            .extend(settings.requires_guard().then_some(Purpose::EnforcePause));
        options
            .roles
            .extend(settings.prepull.then_some(Purpose::Prepull));
        options.back_up(settings.etcd_backup.as_ref());
        if let Some(ansible) = settings.rhel.as_ref().and_then(RhelSettings::local_use) {
            options.roles.push(Purpose::Rhel);
            options.local.add(ansible);
        }
        (options.roles).extend(settings.updates_operators().then_some(Purpose::Operators));
        let local = &mut options.local;
        local.probes.push(settings.probes);
        if let Some(canary) = settings.canary {
            options.roles.push(Purpose::Canary);
            local.probes.push(canary.probes);
        } else if !settings.left_waves.is_empty() {
            options.roles.push(Purpose::Canary);
        }
        if let Some(url) = settings.upstream {
            local.add(format!("request the update graph from {url}"));
        }
        local.graphs(&settings.graphs);
        local.registries(&settings.registry);
        if let Some(goal) = &settings.vsphere_hardware {
            local.vcenters(goal);
        }
        if let Some(CredentialsSpec {
            manifests_dir: Some(dir),
            use_commands,
            ccoctl_arguments,
        }) = settings.credentials
        {
            let dir = quote(dir);
            local.add(format!("read the credential manifests in {dir}"));
            if use_commands {
                local.add(format!("run oc adm release extract, writing to {dir}"));
            }
            if use_commands && !ccoctl_arguments.is_empty() {
                let arguments = join(ccoctl_arguments);
                local.add(format!(
                    "run ccoctl {arguments} with your cloud login, writing to {dir}"
                ));
            }
        }
        options
    }
}

impl From<RunSettings> for Options {
    fn from(settings: RunSettings) -> Self {
        Self::new(settings.windows, settings.accepted_checks, settings.extras)
    }
}

impl From<CanaryDrill> for Options {
    fn from(input: CanaryDrill) -> Self {
        let mut options = Self::default();
        options.local.probes.push(input.spec.probes);
        options
    }
}

impl From<CentralSettings> for Options {
    fn from(settings: CentralSettings) -> Self {
        let mut options = Self::new(settings.windows, settings.accepted_checks, settings.extras);
        match settings.access {
            None => options.roles.push(Purpose::Hosts),
            Some(HostAccess::Ssh { user }) => options.local.ssh(&user),
            Some(HostAccess::Daemon | HostAccess::Pod { .. }) => {}
        }
        options
    }
}

impl From<NetworkMigration> for Options {
    fn from(input: NetworkMigration) -> Self {
        let mut options = Self::new(
            input.windows.clone(),
            input.accepted_checks.clone(),
            input.extras.clone(),
        );
        match &input.reboot_by {
            RebootMethod::Daemon if input.live => {}
            RebootMethod::Daemon => options.roles.push(Purpose::Hosts),
            RebootMethod::Ssh { user } => options.local.ssh(user),
            RebootMethod::OpenStack { cloud } => options.local.cloud(cloud),
        }
        options.back_up(input.etcd_backup.as_ref());
        options.migration = Some(input);
        options
    }
}

impl From<KuryrMigration> for Options {
    fn from(input: KuryrMigration) -> Self {
        let mut options = Self::from(input.migration);
        options.local.cloud(&input.cloud);
        options
    }
}

impl From<HostedSettings> for Options {
    fn from(settings: HostedSettings) -> Self {
        Self {
            hosted: Some(settings.cluster),
            ..Self::new(settings.windows, settings.accepted_checks, settings.extras)
        }
    }
}

impl From<HostedUpdate> for Options {
    fn from(input: HostedUpdate) -> Self {
        let mut options = Self::from(input.settings);
        let updates_engine = input.operators.is_some_and(|it| it.update);
        (options.roles).extend(updates_engine.then_some(Purpose::Operators));
        options.local.probes.push(input.probes);
        options.local.graphs(&input.query.graphs);
        options.local.registries(&input.query.registry);
        options
    }
}

impl From<HostedConfig> for Options {
    fn from(input: HostedConfig) -> Self {
        let mut options = Self::from(input.settings);
        options.local.probes.push(input.probes);
        options
    }
}

impl From<HostedEtcdRestore> for Options {
    fn from(input: HostedEtcdRestore) -> Self {
        let mut options = Self::from(input.settings);
        if let Some(file) = input.from.map(quote) {
            let upload = format!("read {file} and upload it to the cluster");
            options.local.add(upload);
        }
        options
    }
}

impl From<HostedMove> for Options {
    fn from(input: HostedMove) -> Self {
        let mut options = Self::from(input.settings);
        let name = quote(&input.to_context);
        let login = format!("log in with the kubeconfig's context {name}");
        options.local.add(login);
        options
    }
}
