//! The input of a run, whichever workflow it is for: what was asked, and what the plan pinned.

use windlass_activities::ovn::check::CheckCentral;
use windlass_activities::update::estimate::Estimates;
use windlass_activities::update::health::HealthProbes;
use windlass_activities::update::path::ResolvePath;
use windlass_activities::update::target::ResolveTarget;
use windlass_activities::windows::Calendar;
use windlass_cluster::PoolName;
use windlass_engine::dry_run::{DryRun, DryRunStep};
use windlass_engine::secrets::scrub;
use windlass_engine::{Activity as _, ActivityName, Json, Timestamp};
use windlass_workflows::cluster_update::ClusterUpdate;
use windlass_workflows::eus_update::EusUpdate;
use windlass_workflows::kuryr_to_ovn::KuryrMigration;
use windlass_workflows::local::LocalUse;
use windlass_workflows::network_migration::NetworkMigration;
use windlass_workflows::ovn_central::{OvnCentralAdd, OvnCentralRemove, OvnCentralReplace, Pins};
use windlass_workflows::roles::Purpose;
use windlass_workflows::{
    CLUSTER_UPDATE, EUS_UPDATE, KURYR_TO_OVN, OVN_CENTRAL_ADD, OVN_CENTRAL_REMOVE, OVN_CENTRAL_REPLACE, OVN_TO_SDN, SDN_TO_OVN,
    Terms,
};

use crate::failure::{Failure, FailureClass};

/// The input of a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WorkflowInput {
    /// Of an EUS-to-EUS update.
    Eus(EusUpdate),
    /// Of a cluster update.
    Cluster(ClusterUpdate),
    /// Of a member of ovn-central that leaves.
    Remove(OvnCentralRemove),
    /// Of a node that joins ovn-central.
    Add(OvnCentralAdd),
    /// Of an exchange of a member of ovn-central.
    Replace(OvnCentralReplace),
    /// Of a migration to OVN-Kubernetes.
    ToOvn(NetworkMigration),
    /// Of a migration to OpenShift SDN.
    ToSdn(NetworkMigration),
    /// Of a migration from Kuryr.
    FromKuryr(KuryrMigration),
}

impl WorkflowInput {
    /// Reads the input of a workflow.
    pub fn read(workflow: &str, json: &Json) -> Result<Self, Failure> {
        let unreadable = |e: serde_json::Error| {
            Failure::usage(format!("the input of {workflow} can't be read: {e}"), "plan again with this build")
        };
        let input = match workflow {
            EUS_UPDATE => json.to().map(Self::Eus).map_err(unreadable),
            CLUSTER_UPDATE => json.to().map(Self::Cluster).map_err(unreadable),
            OVN_CENTRAL_REMOVE => json.to().map(Self::Remove).map_err(unreadable),
            OVN_CENTRAL_ADD => json.to().map(Self::Add).map_err(unreadable),
            OVN_CENTRAL_REPLACE => json.to().map(Self::Replace).map_err(unreadable),
            SDN_TO_OVN => json.to().map(Self::ToOvn).map_err(unreadable),
            OVN_TO_SDN => json.to().map(Self::ToSdn).map_err(unreadable),
            KURYR_TO_OVN => json.to().map(Self::FromKuryr).map_err(unreadable),
            other => Err(Failure::usage(format!("there is no workflow {other}"), "plan again with this build")),
        }?;
        if let Some(terms) = input.terms() {
            // A plan may have been made on another machine.
            refuse_missing_programs(&terms.probes)?;
            terms.canary.as_ref().map_or(Ok(()), |spec| refuse_missing_programs(&spec.probes))?;
        }
        Ok(input)
    }

    /// The registered name of the workflow that it is for.
    pub(crate) fn workflow(&self) -> &'static str {
        match self {
            Self::Eus(_) => EUS_UPDATE,
            Self::Cluster(_) => CLUSTER_UPDATE,
            Self::Remove(_) => OVN_CENTRAL_REMOVE,
            Self::Add(_) => OVN_CENTRAL_ADD,
            Self::Replace(_) => OVN_CENTRAL_REPLACE,
            Self::ToOvn(_) => SDN_TO_OVN,
            Self::ToSdn(_) => OVN_TO_SDN,
            Self::FromKuryr(_) => KURYR_TO_OVN,
        }
    }

    /// As it is recorded.
    pub(crate) fn json(&self) -> Result<Json, Failure> {
        let written = match self {
            Self::Eus(input) => Json::of(input),
            Self::Cluster(input) => Json::of(input),
            Self::Remove(input) => Json::of(input),
            Self::Add(input) => Json::of(input),
            Self::Replace(input) => Json::of(input),
            Self::ToOvn(input) | Self::ToSdn(input) => Json::of(input),
            Self::FromKuryr(input) => Json::of(input),
        };
        written.map_err(|e| Failure::new(FailureClass::Failed, format!("the input can't be written as JSON: {e}"), "plan again"))
    }

    /// The role that its options need and that planning does not use.
    pub(crate) fn extra_role(&self) -> Option<Purpose> {
        match self {
            Self::Eus(EusUpdate { terms, .. }) | Self::Cluster(ClusterUpdate { terms, .. }) => {
                terms.canary.as_ref().map(|_| Purpose::Canary)
            }
            Self::Remove(OvnCentralRemove { terms, .. })
            | Self::Add(OvnCentralAdd { terms, .. })
            | Self::Replace(OvnCentralReplace { terms, .. }) => terms.access.is_none().then_some(Purpose::Hosts),
            Self::ToOvn(migration) | Self::ToSdn(migration) | Self::FromKuryr(KuryrMigration { migration, .. }) => {
                (migration.reboot_by.is_daemon() && !migration.live).then_some(Purpose::Hosts)
            }
        }
    }

    /// What it does on this machine.
    pub fn local_use(&self) -> Result<LocalUse, Failure> {
        Ok(LocalUse::of(self.workflow(), &self.json()?))
    }

    /// An input is recorded as it is, and would not work with its secrets replaced.
    pub fn refuse_secrets(&self) -> Result<(), Failure> {
        let Some(line) = self.local_use()?.lines().into_iter().find(|line| scrub(line) != *line) else { return Ok(()) };
        Err(Failure::usage(
            format!("this would put a secret into the plan and the journal: {}", scrub(&line)),
            "leave it out; a probe can read it from url_file or token_file, a command from a file or its environment",
        ))
    }

    /// What was settled for an update besides where it goes.
    pub(crate) fn terms(&self) -> Option<&Terms> {
        match self {
            Self::Eus(input) => Some(&input.terms),
            Self::Cluster(input) => Some(&input.terms),
            Self::Remove(_) | Self::Add(_) | Self::Replace(_) | Self::ToOvn(_) | Self::ToSdn(_) | Self::FromKuryr(_) => None,
        }
    }

    /// When disruptive steps may begin, if not at any time.
    pub(crate) fn calendar(&self) -> Option<&Calendar> {
        match self {
            Self::Eus(EusUpdate { terms, .. }) | Self::Cluster(ClusterUpdate { terms, .. }) => terms.windows.as_ref(),
            Self::Remove(OvnCentralRemove { terms, .. })
            | Self::Add(OvnCentralAdd { terms, .. })
            | Self::Replace(OvnCentralReplace { terms, .. }) => terms.windows.as_ref(),
            Self::ToOvn(input) | Self::ToSdn(input) => input.windows.as_ref(),
            Self::FromKuryr(input) => input.migration.windows.as_ref(),
        }
    }

    fn terms_mut(&mut self) -> Option<&mut Terms> {
        match self {
            Self::Eus(input) => Some(&mut input.terms),
            Self::Cluster(input) => Some(&mut input.terms),
            Self::Remove(_) | Self::Add(_) | Self::Replace(_) | Self::ToOvn(_) | Self::ToSdn(_) | Self::FromKuryr(_) => None,
        }
    }

    /// Takes over what the cluster tells about itself, where the person said nothing.
    pub(crate) fn fill_defaults(&mut self, now: Timestamp, estimates: Estimates, layered: Option<Vec<String>>) {
        let Some(terms) = self.terms_mut() else { return };
        terms.deadlines = true;
        terms.credentials.get_or_insert_default();
        terms.longest_window_seconds = terms.windows.as_ref().map(|calendar| calendar.longest(now).as_secs());
        let given = terms.estimates.take();
        terms.estimates = Some(merged(estimates, given));
        if let Some(layered) = layered {
            terms.layered = layered;
        }
    }

    /// Continues with the pools that earlier runs left paused.
    pub(crate) fn inherit_paused_pools(&mut self, left_paused: &[PoolName]) {
        if let Some(terms) = self.terms_mut() {
            terms.left_paused = left_paused.to_vec();
        }
    }

    /// Without the pins of a plan: what a new plan begins with.
    pub(crate) fn unpinned(mut self) -> Self {
        match &mut self {
            Self::Eus(input) => input.planned = None,
            Self::Cluster(input) => input.planned = None,
            Self::Remove(OvnCentralRemove { terms, .. })
            | Self::Add(OvnCentralAdd { terms, .. })
            | Self::Replace(OvnCentralReplace { terms, .. }) => terms.planned = None,
            Self::ToOvn(_) | Self::ToSdn(_) | Self::FromKuryr(_) => {}
        }
        self
    }

    /// With what a run was foreseen to find.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other results pin nothing")]
    pub(crate) fn pinned(mut self, foresight: &DryRun) -> Self {
        for deed in &foresight.deeds {
            let DryRunStep::Activity { asked, result: Ok(output) } = &deed.what else { continue };
            let is = |name: ActivityName| asked.activity == name.as_str();
            match &mut self {
                Self::Eus(input) if is(ResolvePath::NAME) => input.planned = output.to().ok(),
                Self::Cluster(input) if is(ResolveTarget::NAME) => input.planned = output.to().ok(),
                Self::Remove(OvnCentralRemove { terms, .. })
                | Self::Add(OvnCentralAdd { terms, .. })
                | Self::Replace(OvnCentralReplace { terms, .. })
                    if is(CheckCentral::NAME) =>
                {
                    terms.planned = output.to().ok().as_ref().map(Pins::of)
                }
                _ => {}
            }
        }
        self
    }
}

/// The commands run here, and a probe that can't be started would stop the run in the middle of a night.
pub fn refuse_missing_programs(probes: &HealthProbes) -> Result<(), Failure> {
    probes
        .check_programs()
        .map_err(|error| Failure::with_advice(FailureClass::Usage, &error, "correct the probes, then plan again"))
}

/// What the cluster tells, with what a person expects in its place.
fn merged(mut found: Estimates, given: Option<Estimates>) -> Estimates {
    let Some(given) = given else { return found };
    if given.hop.p90_seconds > 0 {
        found.hop = given.hop;
        found.source.retain(|source| !source.starts_with("control plane"));
        found.source.push("control plane: as given with --expect-hop".to_owned());
    }
    if given.node.p90_seconds > 0 {
        found.node = given.node;
        found.source.retain(|source| !source.starts_with("node"));
        found.source.push("node: as given with --expect-node".to_owned());
    }
    found
}
