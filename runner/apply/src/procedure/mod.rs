//! Workflow arguments, and their conversion to a plan and an input.

mod accept;
mod alerts;
mod backup;
pub mod calendar;
mod central;
mod current;
pub mod deletion;
mod extras;
mod hooks;
mod hosted;
pub mod needed;
mod network;
mod operators;
mod pace;
mod plain;
mod registry;
mod rhel;
mod settings;
mod vsphere;
mod words;
mod workloads;

use central::{CentralArgs, CentralReplaceArgs};
use clap::{Args, Subcommand};
use network::{FromKuryrArgs, ManualArgs, ManualKuryrArgs, OrLive, ToOvnArgs, ToSdnArgs};
use semver::Version;
use windlass_activities::parse;
use windlass_activities::registry::Image;
use windlass_activities::release::Minor;
use windlass_activities::update::target::Wanted;
use windlass_cluster::Channel;
use windlass_runner::{
    ClusterAccess, ClusterStanding, EarlierFleet, Failure, MemberStanding, Planner, Runner,
    WorkflowInput,
};
use windlass_workflows::update::{ClusterUpdate, EusUpdate};
use windlass_workflows::{
    CLUSTER_UPDATE, EUS_UPDATE, KURYR_TO_OVN, OVN_CENTRAL_ADD, OVN_CENTRAL_REMOVE,
    OVN_CENTRAL_REPLACE, OVN_TO_SDN, SDN_TO_OVN,
};

pub use hooks::read_hooks;
pub use hosted::HostedProcedure;
pub use plain::PlainProcedure;
pub use settings::UpdateSettingsArgs;
pub use words::{first_paragraph, typed};

/// The workflows.
#[derive(Subcommand, Clone, Debug)]
pub enum Procedure {
    /// Update from one EUS release to the next; each worker reboots once
    EusUpdate(EusUpdateArgs),
    /// Update to a patch or the next minor release, or roll MachineConfigs
    ClusterUpdate(ClusterUpdateArgs),
    /// Remove a node from Kube-OVN's ovn-central, in both databases
    OvnCentralRemove(CentralArgs),
    /// Add a node to Kube-OVN's ovn-central, in both databases
    OvnCentralAdd(CentralArgs),
    /// Replace a node of Kube-OVN's ovn-central with another
    OvnCentralReplace(CentralReplaceArgs),
    /// Migrate from OpenShift SDN to OVN-Kubernetes, offline or --live
    SdnToOvn(OrLive<ToOvnArgs>),
    /// Migrate back from OVN-Kubernetes to OpenShift SDN, offline or --live
    OvnToSdn(OrLive<ToSdnArgs>),
    /// Migrate from Kuryr to OVN-Kubernetes, and remove Kuryr's objects from the OpenStack project
    KuryrToOvn(FromKuryrArgs),
    #[command(flatten)]
    Plain(PlainProcedure),
    #[command(flatten)]
    Hosted(HostedProcedure),
}

/// The workflows that continue what was started by hand.
#[derive(Subcommand, Clone, Debug)]
pub enum ManualProcedure {
    /// Continue a migration from OpenShift SDN to OVN-Kubernetes
    SdnToOvn(OrLive<ManualArgs>),
    /// Continue a migration back from OVN-Kubernetes to OpenShift SDN
    OvnToSdn(OrLive<ManualArgs>),
    /// Continue a migration from Kuryr to OVN-Kubernetes
    KuryrToOvn(ManualKuryrArgs),
}

impl ManualProcedure {
    /// The workflow that continues it.
    pub fn procedure(&self) -> Procedure {
        match self {
            Self::SdnToOvn(args) => Procedure::SdnToOvn(args.map(ManualArgs::to_ovn)),
            Self::OvnToSdn(args) => Procedure::OvnToSdn(args.map(ManualArgs::to_sdn)),
            Self::KuryrToOvn(args) => Procedure::KuryrToOvn(args.kuryr()),
        }
    }
}

#[derive(Args, Clone, Debug)]
pub struct EusUpdateArgs {
    /// The next EUS release: 4.18 for the newest of it, or exactly 4.18.3
    #[arg(long, value_name = "VERSION")]
    pub to: Option<String>,
    /// The exact release of a hop on the way, e.g. 4.17.9 [default: the newest that leads on]
    #[arg(long, value_name = "VERSION")]
    via: Vec<String>,
    /// The release of a hop by digest, for clusters without an update service:
    /// registry/repository@sha256:…; once for each hop
    #[arg(long, value_name = "IMAGE", conflicts_with = "channel")]
    pub to_image: Vec<String>,
    /// The update channel [default: eus-MINOR]
    #[arg(long, value_name = "NAME")]
    channel: Option<String>,
    /// How many days the pools may stay paused; certificates must stay valid that long
    #[arg(long, value_name = "DAYS", default_value_t = 60, value_parser = days)]
    pause_days: u32,
    #[command(flatten)]
    pub settings: UpdateSettingsArgs,
}

#[derive(Args, Clone, Debug)]
pub struct ClusterUpdateArgs {
    /// Target release: a version, `latest-patch`, or `latest`, which may be the next minor release;
    /// `current` rolls only the changes that wait in paused pools
    #[arg(long, value_name = "VERSION", conflicts_with = "to_image")]
    pub to: Option<String>,
    /// Target release by digest, for clusters without an update service:
    /// registry/repository@sha256:…
    #[arg(long, value_name = "IMAGE")]
    pub to_image: Option<String>,
    /// With --to current: leave the pools paused at the end, so that the next change waits too
    #[arg(long)]
    keep_paused: bool,
    /// The update channel [default: the cluster's current one]
    #[arg(long, value_name = "NAME")]
    channel: Option<String>,
    /// How many days the pools may stay paused; certificates must stay valid that long
    #[arg(long, value_name = "DAYS", default_value_t = 60, value_parser = days)]
    pause_days: u32,
    #[command(flatten)]
    pub settings: UpdateSettingsArgs,
}

impl Procedure {
    /// The registered name.
    pub fn name(&self) -> &'static str {
        match self {
            Self::EusUpdate(_) => EUS_UPDATE,
            Self::ClusterUpdate(_) => CLUSTER_UPDATE,
            Self::OvnCentralRemove(_) => OVN_CENTRAL_REMOVE,
            Self::OvnCentralAdd(_) => OVN_CENTRAL_ADD,
            Self::OvnCentralReplace(_) => OVN_CENTRAL_REPLACE,
            Self::SdnToOvn(_) => SDN_TO_OVN,
            Self::OvnToSdn(_) => OVN_TO_SDN,
            Self::KuryrToOvn(_) => KURYR_TO_OVN,
            Self::Plain(plain) => plain.args().name(),
            Self::Hosted(hosted) => hosted.args().name(),
        }
    }

    /// The part of the input that the arguments determine.
    pub fn input(&self) -> Result<WorkflowInput, Failure> {
        let input = match self {
            Self::EusUpdate(args) => args.input().map(WorkflowInput::Eus),
            Self::ClusterUpdate(args) => args.input().map(WorkflowInput::Cluster),
            Self::OvnCentralRemove(args) => args.removal().map(WorkflowInput::Remove),
            Self::OvnCentralAdd(args) => args.addition().map(WorkflowInput::Add),
            Self::OvnCentralReplace(args) => args.exchange().map(WorkflowInput::Replace),
            Self::SdnToOvn(args) => args.migration(ToOvnArgs::migration).map(WorkflowInput::ToOvn),
            Self::OvnToSdn(args) => args.migration(ToSdnArgs::migration).map(WorkflowInput::ToSdn),
            Self::KuryrToOvn(args) => args.migration().map(WorkflowInput::FromKuryr),
            Self::Plain(plain) => plain.args().input(),
            Self::Hosted(hosted) => hosted.args().workflow_input(),
        }?;
        input.refuse_secrets()?;
        Ok(input)
    }

    /// Whether the user listed the layered products to be prompted about.
    pub fn names_layered(&self) -> bool {
        match self {
            Self::EusUpdate(args) => args.settings.names_layered(),
            Self::ClusterUpdate(args) => args.settings.names_layered(),
            Self::OvnCentralRemove(_)
            | Self::OvnCentralAdd(_)
            | Self::OvnCentralReplace(_)
            | Self::SdnToOvn(_)
            | Self::OvnToSdn(_)
            | Self::KuryrToOvn(_)
            | Self::Plain(_)
            | Self::Hosted(_) => false,
        }
    }

    /// The plan of what is left to do, unless the cluster is at the target.
    pub async fn standing(&self, planner: &Planner) -> Result<ClusterStanding, Failure> {
        planner.standing(self.input()?, !self.names_layered()).await
    }

    /// The same for a cluster of a fleet, which may adopt an open run.
    pub(crate) async fn member_standing(
        &self,
        runner: &Runner,
        planner: Planner,
        access: &ClusterAccess,
        earlier: &EarlierFleet,
    ) -> Result<MemberStanding, Failure> {
        let standing =
            runner.member_standing(planner, access, earlier, self.input()?, !self.names_layered());
        standing.await
    }
}

/// Parses a number of days: `60`, `60d`, `8 weeks`.
fn days(text: &str) -> Result<u32, String> {
    let days = text
        .trim()
        .parse()
        .ok()
        .or_else(|| u32::try_from(parse::duration(text).ok()?.as_secs() / 86_400).ok());
    days.filter(|days| *days > 0)
        .ok_or_else(|| format!("{text:?} is not a number of days, as in 60"))
}

/// Keyword for the newest release.
pub const LATEST: &str = "latest";

/// The same within the cluster's minor release.
const LATEST_PATCH: &str = "latest-patch";

/// The cluster's own release, with the changes that wait in its paused pools.
const CURRENT: &str = "current";

impl EusUpdateArgs {
    /// The releases of `--via`, in order.
    fn on_the_way(&self, target: Minor) -> Result<Vec<Version>, Failure> {
        let next = "name at most one release of each minor between the two EUS releases";
        let mut releases: Vec<Version> = Vec::new();
        for text in words::listed(&self.via) {
            let version = parse::version(&text).map_err(|error| Failure::usage(error, next))?;
            let minor = Minor::of(&version);
            if minor.is_eus() || minor.next_eus() != target {
                return Err(Failure::usage(
                    format!("--via {version} is not a hop on the way to {target}"),
                    next,
                ));
            }
            if releases.iter().any(|other| Minor::of(other) == minor) {
                return Err(Failure::usage(format!("--via names two releases of {minor}"), next));
            }
            releases.push(version);
        }
        releases.sort();
        Ok(releases)
    }

    fn input(&self) -> Result<EusUpdate, Failure> {
        let typed = self.to.as_ref().ok_or_else(|| {
            Failure::usage(
                "eus-update needs the target minor release",
                "add --to, for instance: --to 4.18",
            )
        })?;
        let target = parse::minor(typed)
            .map_err(|error| Failure::usage(error, "write it as in: --to 4.18"))?;
        let channel = self
            .channel
            .clone()
            .map_or_else(|| Channel::new(format!("eus-{target}")), Channel::new);
        let images = words::listed(&self.to_image);
        let next = "`oc adm release info IMAGE -o jsonpath={.digest}` prints the digest";
        for image in &images {
            image.parse::<Image>().map_err(|error| Failure::usage(error, next))?;
        }
        let mut exact = self.on_the_way(target)?;
        // `4.18.03` must not pass for the minor release.
        if typed.split('.').nth(2).is_some_and(|it| it.contains(char::is_numeric)) {
            let version = parse::version(typed);
            exact.push(
                version.map_err(|error| Failure::usage(error, "write it as in: --to 4.18.3"))?,
            );
        }
        Ok(EusUpdate {
            channel,
            target,
            exact,
            images,
            pause_days: self.pause_days,
            planned: None,
            settings: self.settings.settings()?,
        })
    }
}

impl ClusterUpdateArgs {
    fn input(&self) -> Result<ClusterUpdate, Failure> {
        let wanted = match (&self.to, &self.to_image) {
            (_, Some(image)) => Wanted::Digest(image.clone()),
            (Some(version), None) if version.eq_ignore_ascii_case(LATEST) => Wanted::Newest,
            (Some(version), None) if version.eq_ignore_ascii_case(LATEST_PATCH) => {
                Wanted::NewestPatch
            }
            (Some(version), None) if version.eq_ignore_ascii_case(CURRENT) => Wanted::Current,
            (Some(version), None) => {
                let next = "write the whole version, or --to latest-patch for the newest patch";
                Wanted::Version(
                    parse::version(version).map_err(|error| Failure::usage(error, next))?,
                )
            }
            (None, None) => {
                let next = "add --to, for instance: --to 4.16.30, or --to latest-patch";
                return Err(Failure::usage("cluster-update needs the target release", next));
            }
        };
        self.refuse_unusable_options(&wanted)?;
        let channel = self.channel.clone().map(Channel::new);
        let mut settings = self.settings.settings()?;
        settings.keep_paused = self.keep_paused;
        Ok(ClusterUpdate { channel, wanted, pause_days: self.pause_days, planned: None, settings })
    }
}
