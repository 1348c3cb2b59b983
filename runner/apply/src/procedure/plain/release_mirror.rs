//! Arguments of `release-mirror`.

use std::path::PathBuf;

use windlass_activities::mirror::{
    CopyDestination, MIRROR_CHECKS, MirrorTarget, PathQuery, ReleaseChoice,
};
use windlass_activities::parse;
use windlass_activities::registry::Image;
use windlass_activities::update::target::check_address;
use windlass_cluster::Channel;
use windlass_runner::{Failure, WorkflowInput};
use windlass_workflows::RELEASE_MIRROR;
use windlass_workflows::mirror::ReleaseMirror;

use super::settings::{PlainArgs, RunSettingsArgs, workflow_input};
use crate::procedure::registry::RegistryArgs;
use crate::procedure::words::{absolute, listed};

const ARCHITECTURES: [&str; 5] = ["amd64", "arm64", "multi", "ppc64le", "s390x"];
const PATH_OPTIONS: [&str; 6] = ["to", "arch", "channel", "upstream", "graph", "accept_risk"];

#[derive(clap::Args, Clone, Debug)]
pub struct ReleaseMirrorArgs {
    /// Copy the current release and the path to this one: 4.18, 4.18.5 or latest
    #[arg(long, value_name = "RELEASE")]
    pub to: Option<MirrorTarget>,
    /// Copy exactly this release: registry/repository@sha256:…; may be repeated
    #[arg(long, value_name = "IMAGE", conflicts_with_all = PATH_OPTIONS)]
    to_image: Vec<String>,
    /// The mirror registry to fill, which the cluster then uses
    #[arg(long, value_name = "HOST/PATH")]
    pub registry: Option<String>,
    /// Copy into this directory instead, for an air gap; needs no cluster
    #[arg(long, value_name = "DIR", conflicts_with_all = ["registry", "from_disk", "graph_image"])]
    to_disk: Option<PathBuf>,
    /// Copy the releases that --to-disk wrote to this directory
    #[arg(long, value_name = "DIR", conflicts_with = "to_image", conflicts_with_all = PATH_OPTIONS)]
    from_disk: Option<PathBuf>,
    /// With --to-disk: the release that the cluster has now
    #[arg(long, value_name = "VERSION")]
    // `rehearse` has a global `--from FILE`, and clap needs both to have one type.
    from: Option<PathBuf>,
    /// With --to-disk: the architecture of its release [default: amd64]
    #[arg(long, value_name = "NAME", requires = "to_disk", value_parser = ARCHITECTURES)]
    arch: Option<String>,
    /// The update channel [default: eus-MINOR for an EUS update, else the cluster's or stable-MINOR]
    #[arg(long, value_name = "NAME")]
    channel: Option<String>,
    /// The update service to ask for the path [default: the vendor's]
    #[arg(long, value_name = "URL")]
    upstream: Option<String>,
    /// Read the update graph from this file instead; may be repeated
    #[arg(long, value_name = "FILE")]
    graph: Vec<PathBuf>,
    /// Accept a risk of a conditional update, by its name; may be repeated
    #[arg(long, value_name = "RISK")]
    accept_risk: Vec<String>,
    /// Give the cluster's UpdateService this graph data, which is in the mirror: …@sha256:…
    #[arg(long, value_name = "IMAGE")]
    graph_image: Option<String>,
    #[command(flatten)]
    access: RegistryArgs,
    #[command(flatten)]
    settings: RunSettingsArgs,
    #[arg(skip)]
    pub simulated: bool,
}

fn image(text: &str) -> Result<Image, Failure> {
    let next = "`oc adm release info IMAGE` prints it, after \"Pull From\"";
    text.trim().parse().map_err(|why: String| Failure::usage(why, next))
}

impl ReleaseMirrorArgs {
    fn destination(&self) -> Result<CopyDestination, Failure> {
        let example = "--registry mirror.example.com:8443";
        match (&self.registry, &self.to_disk) {
            (Some(registry), _) => registry
                .parse()
                .map(CopyDestination::Registry)
                .map_err(|why| Failure::usage(why, format!("write it as in: {example}"))),
            (None, Some(dir)) => Ok(CopyDestination::Disk(absolute(dir))),
            (None, None) => Err(Failure::usage(
                "release-mirror needs a place for the releases",
                format!("add {example}, or --to-disk DIR"),
            )),
        }
    }

    fn releases(&self) -> Result<ReleaseChoice, Failure> {
        if let Some(dir) = &self.from_disk {
            return Ok(ReleaseChoice::Disk(absolute(dir)));
        }
        if !self.to_image.is_empty() {
            let images = self.to_image.iter().map(|text| image(text));
            return images.collect::<Result<_, _>>().map(ReleaseChoice::Images);
        }
        let to = self.to.clone().ok_or_else(|| {
            Failure::usage(
                "release-mirror needs the target release",
                "add --to, for instance: --to 4.18; or --to-image, or --from-disk",
            )
        })?;
        let example = "the cluster's release, as in: --from 4.16.20";
        let from = match (&self.from, &self.to_disk) {
            (Some(from), Some(_)) => {
                let version = parse::version(&from.to_string_lossy());
                let version =
                    version.map_err(|why| Failure::usage(why, format!("write {example}")));
                Some((version?, self.arch.as_deref().unwrap_or("amd64").to_owned()))
            }
            (None, Some(_)) => {
                let message = "--to-disk asks no cluster, so it needs the start of the path";
                return Err(Failure::usage(message, format!("add {example}")));
            }
            (Some(_), None) => {
                let message = "without --to-disk, the path starts at the cluster's release";
                return Err(Failure::usage(message, "leave out --from"));
            }
            (None, None) => None,
        };
        if let Some(Err(error)) = self.upstream.as_deref().map(check_address) {
            return Err(Failure::usage(error.message, "correct --upstream"));
        }
        Ok(ReleaseChoice::Path(PathQuery {
            to,
            from,
            channel: self.channel.clone().map(Channel::new),
            accepted_risks: listed(&self.accept_risk),
            upstream: self.upstream.clone(),
            graphs: self.graph.iter().map(|path| absolute(path)).collect(),
        }))
    }
}

impl PlainArgs for ReleaseMirrorArgs {
    fn name(&self) -> &'static str {
        RELEASE_MIRROR
    }

    fn input(&self) -> Result<WorkflowInput, Failure> {
        if self.simulated && (self.to_disk.is_some() || self.from_disk.is_some()) {
            return Err(Failure::usage(
                "a rehearsal copies between simulated registries, and uses no disk",
                "windlass rehearse release-mirror",
            ));
        }
        let mut settings = self.settings.settings(|name| MIRROR_CHECKS.acceptable(name))?;
        settings.without_cluster = self.to_disk.is_some();
        let input = ReleaseMirror {
            settings,
            releases: self.releases()?,
            to: self.destination()?,
            access: self.access.access()?,
            graph_image: self.graph_image.as_deref().map(image).transpose()?,
        };
        workflow_input(RELEASE_MIRROR, &input)
    }
}
