//! Workflow arguments, and their conversion to a plan and an input.

mod accept;
mod alerts;
mod backup;
mod central;
mod extras;
mod hooks;
mod hosted;
mod network;
mod operators;
mod plain;
mod registry;
mod rhel;
mod settings;
mod vsphere;
mod words;

use central::{CentralArgs, CentralReplaceArgs};
use clap::{Args, Subcommand};
use hosted::HostedProcedure;
use network::{FromKuryrArgs, ManualArgs, ManualKuryrArgs, OrLive, ToOvnArgs, ToSdnArgs};
use plain::PlainProcedure;
use settings::UpdateSettingsArgs;
use windlass_activities::parse;
use windlass_activities::registry::Image;
use windlass_activities::update::target::Wanted;
use windlass_cluster::Channel;
use windlass_runner::{
    ClusterAccess, ClusterStanding, EarlierFleet, Failure, MemberStanding, Planner, PreparedRun,
    Runner, WorkflowInput,
};
use windlass_sim::ClusterShape;
use windlass_sim::graph::Release;
use windlass_sim::registry::{eus_path, newest_patch};
use windlass_sim::shape::{NetworkPlugin, Platform};
use windlass_workflows::cluster_update::ClusterUpdate;
use windlass_workflows::eus_update::EusUpdate;
use windlass_workflows::plan::Outline;
use windlass_workflows::{
    CLUSTER_UPDATE, EUS_UPDATE, KURYR_TO_OVN, OVN_CENTRAL_ADD, OVN_CENTRAL_REMOVE,
    OVN_CENTRAL_REPLACE, OVN_TO_SDN, SDN_TO_OVN,
};

pub(crate) use hooks::read_hooks;
pub(crate) use words::typed;

/// The workflows.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum Procedure {
    /// Update from one EUS release to the next; each worker reboots once
    EusUpdate(EusUpdateArgs),
    /// Update within the same minor release, or to the next one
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
pub(crate) enum ManualProcedure {
    /// Continue a migration from OpenShift SDN to OVN-Kubernetes
    SdnToOvn(OrLive<ManualArgs>),
    /// Continue a migration back from OVN-Kubernetes to OpenShift SDN
    OvnToSdn(OrLive<ManualArgs>),
    /// Continue a migration from Kuryr to OVN-Kubernetes
    KuryrToOvn(ManualKuryrArgs),
}

impl ManualProcedure {
    /// The workflow that continues it.
    pub(crate) fn procedure(&self) -> Procedure {
        match self {
            Self::SdnToOvn(args) => Procedure::SdnToOvn(args.map(ManualArgs::to_ovn)),
            Self::OvnToSdn(args) => Procedure::OvnToSdn(args.map(ManualArgs::to_sdn)),
            Self::KuryrToOvn(args) => Procedure::KuryrToOvn(args.kuryr()),
        }
    }
}

/// What an EUS-to-EUS update is told.
#[derive(Args, Clone, Debug)]
pub(crate) struct EusUpdateArgs {
    /// Target minor release, the next EUS release after the current one, e.g. 4.18
    #[arg(long, value_name = "MINOR")]
    to: Option<String>,
    /// The release of a hop by digest, for clusters without an update service:
    /// registry/repository@sha256:…; once for each hop
    #[arg(long, value_name = "IMAGE", conflicts_with = "channel")]
    to_image: Vec<String>,
    /// The update channel [default: eus-MINOR]
    #[arg(long, value_name = "NAME")]
    channel: Option<String>,
    /// How many days the pools may stay paused; certificates must stay valid that long
    #[arg(long, value_name = "DAYS", default_value_t = 60, value_parser = days)]
    pause_days: u32,
    #[command(flatten)]
    settings: UpdateSettingsArgs,
}

/// What a cluster update is told.
#[derive(Args, Clone, Debug)]
pub(crate) struct ClusterUpdateArgs {
    /// Target release: a version, or `latest` for the newest that the channel recommends
    #[arg(long, value_name = "VERSION", conflicts_with = "to_image")]
    to: Option<String>,
    /// Target release by digest, for clusters without an update service:
    /// registry/repository@sha256:…
    #[arg(long, value_name = "IMAGE")]
    to_image: Option<String>,
    /// The update channel [default: the cluster's current one]
    #[arg(long, value_name = "NAME")]
    channel: Option<String>,
    /// How many days the pools may stay paused; certificates must stay valid that long
    #[arg(long, value_name = "DAYS", default_value_t = 60, value_parser = days)]
    pause_days: u32,
    #[command(flatten)]
    settings: UpdateSettingsArgs,
}

impl Procedure {
    /// The registered name.
    pub(crate) fn name(&self) -> &'static str {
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

    /// Fills in rehearsal defaults and prevents requests outside the simulated cluster.
    pub(crate) fn for_cluster_at(&mut self, shape: &ClusterShape) {
        let version = &shape.version;
        let by_digest = (shape.add_ons.mirror.as_ref()).is_some_and(|it| !it.update_service);
        match self {
            Self::EusUpdate(args) => {
                args.settings.simulated = true;
                args.settings.backup.simulated = true;
                if let (None, Ok(here)) = (&args.to, parse::minor(version)) {
                    args.to = Some(here.next_eus().to_string());
                }
                if by_digest && args.to_image.is_empty() {
                    args.to_image = eus_path(shape).iter().map(Release::image).collect();
                }
            }
            Self::ClusterUpdate(args) => {
                args.settings.simulated = true;
                args.settings.backup.simulated = true;
                if by_digest && args.to.is_none() && args.to_image.is_none() {
                    args.to_image = newest_patch(shape).as_ref().map(Release::image);
                }
                if args.to_image.is_none() {
                    args.to.get_or_insert_with(|| LATEST.to_owned());
                }
            }
            Self::OvnCentralRemove(args) => _ = args.node.get_or_insert_with(|| LEAVES.to_owned()),
            Self::OvnCentralAdd(args) => _ = args.node.get_or_insert_with(|| JOINS.to_owned()),
            Self::OvnCentralReplace(args) => {
                args.node.get_or_insert_with(|| LEAVES.to_owned());
                args.with.get_or_insert_with(|| JOINS.to_owned());
            }
            Self::Plain(plain) => plain.args_mut().rehearsal_defaults(version),
            Self::Hosted(hosted) => hosted.args_mut().rehearsal_defaults(),
            Self::SdnToOvn(to_ovn) => to_ovn.args.common.backup.simulated = true,
            Self::OvnToSdn(to_sdn) => to_sdn.args.common.backup.simulated = true,
            Self::KuryrToOvn(args) => args.to_ovn.common.backup.simulated = true,
        }
    }

    /// The part of the input that the arguments determine.
    pub(crate) fn input(&self) -> Result<WorkflowInput, Failure> {
        let input = match self {
            Self::EusUpdate(args) => args.input().map(WorkflowInput::Eus),
            Self::ClusterUpdate(args) => args.input().map(WorkflowInput::Cluster),
            Self::OvnCentralRemove(args) => args.removal().map(WorkflowInput::Remove),
            Self::OvnCentralAdd(args) => args.addition().map(WorkflowInput::Add),
            Self::OvnCentralReplace(args) => args.exchange().map(WorkflowInput::Replace),
            Self::SdnToOvn(args) => args
                .migration(ToOvnArgs::migration)
                .map(WorkflowInput::ToOvn),
            Self::OvnToSdn(args) => args
                .migration(ToSdnArgs::migration)
                .map(WorkflowInput::ToSdn),
            Self::KuryrToOvn(args) => args.migration().map(WorkflowInput::FromKuryr),
            Self::Plain(plain) => plain.args().input(),
            Self::Hosted(hosted) => hosted.args().workflow_input(),
        }?;
        input.refuse_secrets()?;
        Ok(input)
    }

    /// Whether the user listed the layered products to be prompted about.
    pub(crate) fn names_layered(&self) -> bool {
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

    /// Adapts a simulated cluster to this workflow.
    pub(crate) fn adapt(&self, shape: &mut ClusterShape) {
        match self {
            Self::OvnCentralRemove(_) | Self::OvnCentralAdd(_) | Self::OvnCentralReplace(_) => {
                shape.kube_ovn.get_or_insert_default();
            }
            Self::SdnToOvn(args) => {
                shape.network = NetworkPlugin::Sdn;
                adapt_network(shape, args.args.needs_openstack());
            }
            Self::OvnToSdn(args) => adapt_network(shape, args.args.needs_openstack()),
            Self::KuryrToOvn(_) => {
                shape.network = NetworkPlugin::Kuryr;
                shape.use_kuryr();
            }
            Self::Plain(plain) => plain.args().adapt(shape),
            Self::Hosted(hosted) => {
                shape.hosted.get_or_insert_default();
                hosted.args().adapt(shape);
            }
            Self::EusUpdate(args) => args.settings.ride.adapt(shape),
            Self::ClusterUpdate(args) => args.settings.ride.adapt(shape),
        }
    }
}

/// Rehearsals include egress on networks that support it.
fn adapt_network(shape: &mut ClusterShape, needs_openstack: bool) {
    shape.egress = true;
    if needs_openstack {
        shape.platform = Platform::OpenStack;
    }
}

impl Procedure {
    /// The plan of what is left to do, unless the cluster is at the target.
    pub(crate) async fn standing(&self, planner: &Planner) -> Result<ClusterStanding, Failure> {
        let standing = planner
            .standing(self.input()?, !self.names_layered())
            .await?;
        if let ClusterStanding::Work(prepared) = &standing {
            self.refuse_other_release(&prepared.outline)?;
        }
        Ok(standing)
    }

    /// The same for a cluster of a fleet, which may adopt an open run.
    pub(crate) async fn member_standing(
        &self,
        runner: &Runner,
        planner: Planner,
        access: &ClusterAccess,
        earlier: &EarlierFleet,
    ) -> Result<MemberStanding, Failure> {
        let standing = runner.member_standing(
            planner,
            access,
            earlier,
            self.input()?,
            !self.names_layered(),
        );
        let standing = standing.await?;
        if let MemberStanding::Work(prepared, None) = &standing {
            self.refuse_other_release(&prepared.outline)?;
        }
        Ok(standing)
    }

    /// Its hooks take their time, and do nothing.
    pub(crate) async fn prepare_rehearsal(
        &self,
        planner: &Planner,
    ) -> Result<PreparedRun, Failure> {
        let mut input = self.input()?;
        let hooks = &mut input.extras_mut().hooks;
        hooks.is_rehearsal = !hooks.is_empty();
        self.prepare_input(planner, input).await
    }

    pub(crate) async fn prepare_input(
        &self,
        planner: &Planner,
        input: WorkflowInput,
    ) -> Result<PreparedRun, Failure> {
        let prepared = planner.plan(input, !self.names_layered()).await?;
        self.refuse_other_release(&prepared.outline)?;
        Ok(prepared)
    }

    /// An EUS update targets its channel's newest release. Refuses a different explicit version
    /// rather than silently replacing it.
    fn refuse_other_release(&self, outline: &Outline) -> Result<(), Failure> {
        let Self::EusUpdate(args) = self else {
            return Ok(());
        };
        let typed = args
            .to
            .as_deref()
            .and_then(|to| parse::version(to).ok())
            .map(|version| version.to_string());
        match (typed, outline.updates.last()) {
            (Some(typed), Some(last)) if typed != *last && parse::version(last).is_ok() => {
                Err(Failure::usage(
                    format!(
                        "eus-update goes to the newest release that the channel offers, {last}, \
                         not to {typed}"
                    ),
                    format!("--to {last}"),
                ))
            }
            _ => Ok(()),
        }
    }
}

/// The member that leaves in a rehearsal.
const LEAVES: &str = "control-plane-2";

/// The node that joins in a rehearsal.
const JOINS: &str = "worker-0";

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
const LATEST: &str = "latest";

impl EusUpdateArgs {
    fn input(&self) -> Result<EusUpdate, Failure> {
        let asked = self.to.as_ref().ok_or_else(|| {
            Failure::usage(
                "eus-update needs the target minor release",
                "add --to, for instance: --to 4.18",
            )
        })?;
        let target = parse::minor(asked)
            .map_err(|error| Failure::usage(error, "write it as in: --to 4.18"))?;
        let channel = self
            .channel
            .clone()
            .map_or_else(|| Channel::new(format!("eus-{target}")), Channel::new);
        let images = words::listed(&self.to_image);
        let next = "`oc adm release info IMAGE -o jsonpath={.digest}` prints the digest";
        for image in &images {
            (image.parse::<Image>()).map_err(|error| Failure::usage(error, next))?;
        }
        Ok(EusUpdate {
            channel,
            target,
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
            (Some(version), None) => {
                let next = "write the whole version, or --to latest for the newest in the channel";
                Wanted::Version(
                    parse::version(version).map_err(|error| Failure::usage(error, next))?,
                )
            }
            (None, None) => {
                let next = "add --to, for instance: --to 4.16.30, or --to latest";
                return Err(Failure::usage(
                    "cluster-update needs the target release",
                    next,
                ));
            }
        };
        let channel = self.channel.clone().map(Channel::new);
        Ok(ClusterUpdate {
            channel,
            wanted,
            pause_days: self.pause_days,
            planned: None,
            settings: self.settings.settings()?,
        })
    }
}
