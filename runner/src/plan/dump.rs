//! How checks and plans differ when their cluster is a dump.

use std::sync::Arc;

use windlass_activities::preflight::{CheckVerdict, OLDEST, PreflightReport};
use windlass_activities::release::{Minor, PINNED_LATER, Release, present};
use windlass_activities::update::path::{Hop, UpdatePath};
use windlass_activities::update::target::Wanted;
use windlass_cluster::views::{ClusterVersion, Conditions as _, Status};
use windlass_cluster::{Cluster, Settings};
use windlass_engine::dry_run::DryRunError;
use windlass_workflows::plan::DraftError;

use super::dump_source::DumpSource;
use super::input::WorkflowInput;
use super::planner::Planner;
use super::preflight::refused_plan;
use super::survey::{Survey, survey_failure};
use crate::failure::Failure;

impl Planner {
    /// Plans without a journal. Every request goes to `client`, whatever its address.
    pub async fn of_dump(
        client: kube::Client,
        settings: Settings,
        dump: DumpSource,
    ) -> Result<Self, Failure> {
        let clock = settings.clock.clone();
        let cluster = Arc::new(Cluster::from_client(client, settings).await?);
        Ok(Self {
            is_advisory: true,
            dump: Some(Box::new(dump)),
            ..Self::without_journal(cluster, clock)
        })
    }

    /// For a dump that lists no releases of the update's channel: a path by minor releases alone.
    pub(super) async fn assumed_path(
        &self,
        input: &WorkflowInput,
    ) -> Result<Option<UpdatePath>, Failure> {
        let (Some(_), WorkflowInput::Eus(eus)) = (&self.dump, input) else {
            return Ok(None);
        };
        let (version, from) = self.read_version().await?;
        if version.spec.channel == eus.channel.as_str()
            && version.says("RetrievedUpdates") == Status::True
            && (version.recommended().next().is_some()
                || !version.status.conditional_updates.is_empty())
        {
            return Ok(None);
        }
        let minors = Minor::of(&from.version).path_to(eus.target);
        let hops = minors.into_iter().map(|minor| Hop { minor, release: None });
        Ok(Some(UpdatePath {
            channel: eus.channel.clone(),
            from,
            hops: hops.collect(),
            source: "no update graph".to_owned(),
            notes: vec![format!(
                "releases: not checked: the dump lists none of channel {}; --graph FILE pins them",
                eus.channel
            )],
        }))
    }

    /// Explains a target that could not be looked up in a dump.
    pub(super) fn unlisted_target(&self, error: &DraftError) -> Option<Failure> {
        match error {
            DryRunError::Oracle(error) if self.dump.is_some() && error.code == "no-list" => {
                Some(no_list())
            }
            DryRunError::Oracle(_)
            | DryRunError::Broken(_)
            | DryRunError::Signal(_)
            | DryRunError::Endless(_) => None,
        }
    }

    /// Without a plan, no check has said that the release is too old.
    pub(super) async fn with_old_release(&self, mut failure: Failure) -> Result<Failure, Failure> {
        let here = Minor::of(&self.read_version().await?.1.version);
        if here < OLDEST {
            failure.message = format!("{here} is not supported, and {}", failure.message);
            failure.next = format!("update the cluster to {OLDEST} with `oc adm upgrade` first");
        }
        Ok(failure)
    }

    /// The checks of an update that need no plan.
    pub(super) async fn check_unplanned_dump(
        &self,
        dump: &DumpSource,
        input: &WorkflowInput,
        failure: Failure,
    ) -> Result<PreflightReport, Failure> {
        let Self { cluster, clock, .. } = self;
        let mut checks = if let WorkflowInput::Eus(eus) = input {
            eus.preflight(clock.now())
        } else if let WorkflowInput::Cluster(update) = input {
            let minor = match &update.wanted {
                Wanted::Version(version) => Minor::of(version),
                Wanted::Newest | Wanted::NewestPatch | Wanted::Digest(_) | Wanted::Current => {
                    Minor::of(&self.read_version().await?.1.version)
                }
            };
            let settings = &update.settings;
            let mut checks = settings.preflight(minor, update.pause_days, clock.now());
            checks.hops = vec![minor];
            checks.rolls_changes = input.rolls_changes();
            checks
        } else {
            return Err(failure);
        };
        checks.releases = self.named_releases(input).await?;
        let mut report = Survey { cluster, clock }.unplanned_checks(checks).await?;
        let is_gap = dump.why_no_plan.is_some() || failure == no_list();
        let mut plan = refused_plan(vec![failure.message], Some(failure.next));
        if is_gap {
            plan.verdict = CheckVerdict::NotChecked;
        }
        report.checks.push(plan);
        (dump.review)(&mut report);
        Ok(report)
    }

    /// The checks must judge these, and not others of their minor releases. The image of one that
    /// the cluster does not list is unknown.
    async fn named_releases(&self, input: &WorkflowInput) -> Result<Vec<Release>, Failure> {
        let named = if let WorkflowInput::Eus(eus) = input {
            eus.exact.as_slice()
        } else if let WorkflowInput::Cluster(update) = input
            && let Wanted::Version(version) = &update.wanted
        {
            std::slice::from_ref(version)
        } else {
            return Ok(Vec::new());
        };
        let (cluster, present) = self.read_version().await?;
        let mut releases = Vec::new();
        for version in named.iter().filter(|it| **it > present.version) {
            let conditional = cluster.status.conditional_updates.iter();
            let mut all = cluster.plain_updates().chain(conditional.map(|it| &it.release));
            let listed = all.find(|it| it.version == version.to_string());
            releases.push(Release {
                version: version.clone(),
                image: listed.map_or(PINNED_LATER, |it| &it.image).to_owned(),
            });
        }
        Ok(releases)
    }

    pub(super) async fn read_version(&self) -> Result<(ClusterVersion, Release), Failure> {
        let version = self.cluster.must_get(None, "version").await;
        let version: ClusterVersion = version.map_err(|error| survey_failure(&error))?;
        let release = present(&version).map_err(|error| survey_failure(&error))?;
        Ok((version, release))
    }
}

fn no_list() -> Failure {
    Failure::usage(
        "the dump lists no releases of this channel, and --from asks no update service",
        "pass a saved update graph with --graph FILE; \
         docs/update/mirror.md shows how to save one",
    )
}
