//! The input of any workflow: the user's arguments and the values pinned by the plan.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::hooks::Hooks;
use windlass_activities::openshift::estimate::{Estimated, Estimates};
use windlass_activities::openshift::health::HealthProbes;
use windlass_activities::operators::OperatorSettings;
use windlass_activities::ovn_central::check::CheckCentral;
use windlass_activities::release::Minor;
use windlass_activities::update::canary::Wave;
use windlass_activities::update::path::ResolvePath;
use windlass_activities::update::target::{ResolveTarget, Wanted};
use windlass_activities::windows::Calendar;
use windlass_cluster::PoolName;
use windlass_engine::dry_run::DryRunStep;
use windlass_engine::secrets::scrub;
use windlass_engine::{ActivityName, Json, Timestamp};
use windlass_workflows::hosted::HostedInput;
use windlass_workflows::kuryr::KuryrMigration;
use windlass_workflows::local::LocalUse;
use windlass_workflows::network::NetworkMigration;
use windlass_workflows::ovn_central::{OvnCentralAdd, OvnCentralRemove, OvnCentralReplace, Pins};
use windlass_workflows::plain::PlainInput;
use windlass_workflows::plan::Draft;
use windlass_workflows::update::{ClusterUpdate, EusUpdate};
use windlass_workflows::{
    CLUSTER_UPDATE, Declaration, EUS_UPDATE, Extras, InputForm, KURYR_TO_OVN, OVN_CENTRAL_ADD,
    OVN_CENTRAL_REMOVE, OVN_CENTRAL_REPLACE, OVN_TO_SDN, SDN_TO_OVN, UpdateSettings,
    declaration_of, local_use_of,
};

use crate::failure::{Failure, FailureClass};

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WorkflowInput {
    Eus(EusUpdate),
    Cluster(ClusterUpdate),
    Remove(OvnCentralRemove),
    Add(OvnCentralAdd),
    Replace(OvnCentralReplace),
    ToOvn(NetworkMigration),
    ToSdn(NetworkMigration),
    FromKuryr(KuryrMigration),
    /// A workflow on a hosted cluster, by its registered name.
    Hosted(&'static str, HostedInput),
    /// Any other workflow, by its registered name.
    Plain(&'static str, PlainInput),
}

impl WorkflowInput {
    pub fn read(workflow: &str, json: &Json) -> Result<Self, Failure> {
        let mut input = Self::parse(workflow, json)?;
        refuse_bad_hooks(&input.extras_mut().hooks)?;
        if let Some(settings) = input.settings() {
            // A plan may have been made on another machine.
            refuse_missing_programs(&settings.probes)?;
            settings
                .canary
                .as_ref()
                .map_or(Ok(()), |spec| refuse_missing_programs(&spec.probes))?;
        }
        Ok(input)
    }

    /// As [`read`](Self::read), for an input that is not going to run here.
    pub(crate) fn parse(workflow: &str, json: &Json) -> Result<Self, Failure> {
        let next = "plan again with this build";
        let parsed = declaration_of(workflow).and_then(|known| Self::parse_as(known, json));
        let Some(parsed) = parsed else {
            return Err(Failure::usage(format!("there is no workflow {workflow}"), next));
        };
        parsed.map_err(|e| {
            Failure::usage(format!("the input of {workflow} can't be read: {e}"), next)
        })
    }

    /// `None` if the workflow declares a type of its own that has no variant here.
    fn parse_as(workflow: &Declaration, json: &Json) -> Option<serde_json::Result<Self>> {
        let name = workflow.name;
        Some(match workflow.input {
            InputForm::Plain => json.to().map(|input| Self::Plain(name, input)),
            InputForm::Hosted => json.to().map(|input| Self::Hosted(name, input)),
            InputForm::Own => match name {
                EUS_UPDATE => json.to().map(Self::Eus),
                CLUSTER_UPDATE => json.to().map(Self::Cluster),
                OVN_CENTRAL_REMOVE => json.to().map(Self::Remove),
                OVN_CENTRAL_ADD => json.to().map(Self::Add),
                OVN_CENTRAL_REPLACE => json.to().map(Self::Replace),
                SDN_TO_OVN => json.to().map(Self::ToOvn),
                OVN_TO_SDN => json.to().map(Self::ToSdn),
                KURYR_TO_OVN => json.to().map(Self::FromKuryr),
                _ => return None,
            },
        })
    }

    /// The workflow's registered name.
    pub fn workflow(&self) -> &'static str {
        match self {
            Self::Eus(_) => EUS_UPDATE,
            Self::Cluster(_) => CLUSTER_UPDATE,
            Self::Remove(_) => OVN_CENTRAL_REMOVE,
            Self::Add(_) => OVN_CENTRAL_ADD,
            Self::Replace(_) => OVN_CENTRAL_REPLACE,
            Self::ToOvn(_) => SDN_TO_OVN,
            Self::ToSdn(_) => OVN_TO_SDN,
            Self::FromKuryr(_) => KURYR_TO_OVN,
            Self::Hosted(workflow, _) | Self::Plain(workflow, _) => workflow,
        }
    }

    /// The recorded form.
    pub fn json(&self) -> Result<Json, Failure> {
        let written = match self {
            Self::Eus(input) => Json::of(input),
            Self::Cluster(input) => Json::of(input),
            Self::Remove(input) => Json::of(input),
            Self::Add(input) => Json::of(input),
            Self::Replace(input) => Json::of(input),
            Self::ToOvn(input) | Self::ToSdn(input) => Json::of(input),
            Self::FromKuryr(input) => Json::of(input),
            Self::Hosted(_, input) => Json::of(input),
            Self::Plain(_, input) => Json::of(input),
        };
        written.map_err(|e| {
            Failure::new(
                FailureClass::Failed,
                format!("the input can't be written as JSON: {e}"),
                "plan again",
            )
        })
    }

    /// Whether the run works on this machine alone.
    pub fn is_without_cluster(&self) -> bool {
        matches!(self, Self::Plain(_, input) if input.settings.without_cluster)
    }

    /// Its effects on the local machine.
    pub fn local_use(&self) -> Result<LocalUse, Failure> {
        Ok(local_use_of(self.workflow(), &self.json()?))
    }

    /// Input is recorded verbatim and would not work with its secrets redacted.
    pub fn refuse_secrets(&self) -> Result<(), Failure> {
        let Some(line) = self.local_use()?.lines().into_iter().find(|line| scrub(line) != *line)
        else {
            return Ok(());
        };
        Err(Failure::usage(
            format!("this would put a secret into the plan and the journal: {}", scrub(&line)),
            "leave it out; a probe can read it from url_file or token_file, a command from a file \
             or its environment",
        ))
    }

    /// An update's settings other than its target.
    pub fn settings(&self) -> Option<&UpdateSettings> {
        match self {
            Self::Eus(input) => Some(&input.settings),
            Self::Cluster(input) => Some(&input.settings),
            Self::Remove(_)
            | Self::Add(_)
            | Self::Replace(_)
            | Self::ToOvn(_)
            | Self::ToSdn(_)
            | Self::FromKuryr(_)
            | Self::Hosted(..)
            | Self::Plain(..) => None,
        }
    }

    /// When its disruptive steps may start; `None` means any time.
    pub fn calendar_mut(&mut self) -> &mut Option<Calendar> {
        match self {
            Self::Eus(EusUpdate { settings, .. })
            | Self::Cluster(ClusterUpdate { settings, .. }) => &mut settings.windows,
            Self::Remove(OvnCentralRemove { settings, .. })
            | Self::Add(OvnCentralAdd { settings, .. })
            | Self::Replace(OvnCentralReplace { settings, .. }) => &mut settings.windows,
            Self::ToOvn(input) | Self::ToSdn(input) => &mut input.windows,
            Self::FromKuryr(input) => &mut input.migration.windows,
            Self::Hosted(_, input) => &mut input.settings.windows,
            Self::Plain(_, input) => &mut input.settings.windows,
        }
    }

    /// Its hooks, and what it does about alerts.
    pub fn extras_mut(&mut self) -> &mut Extras {
        match self {
            Self::Eus(EusUpdate { settings, .. })
            | Self::Cluster(ClusterUpdate { settings, .. }) => &mut settings.extras,
            Self::Remove(OvnCentralRemove { settings, .. })
            | Self::Add(OvnCentralAdd { settings, .. })
            | Self::Replace(OvnCentralReplace { settings, .. }) => &mut settings.extras,
            Self::ToOvn(input) | Self::ToSdn(input) => &mut input.extras,
            Self::FromKuryr(input) => &mut input.migration.extras,
            Self::Hosted(_, input) => &mut input.settings.extras,
            Self::Plain(_, input) => &mut input.settings.extras,
        }
    }

    pub fn settings_mut(&mut self) -> Option<&mut UpdateSettings> {
        match self {
            Self::Eus(input) => Some(&mut input.settings),
            Self::Cluster(input) => Some(&mut input.settings),
            Self::Remove(_)
            | Self::Add(_)
            | Self::Replace(_)
            | Self::ToOvn(_)
            | Self::ToSdn(_)
            | Self::FromKuryr(_)
            | Self::Hosted(..)
            | Self::Plain(..) => None,
        }
    }

    /// The minor release that an update names as its target, if it does.
    pub fn target(&self) -> Option<Minor> {
        if let Self::Eus(update) = self {
            Some(update.target)
        } else if let Self::Cluster(update) = self
            && let Wanted::Version(version) = &update.wanted
        {
            Some(Minor::of(version))
        } else {
            None
        }
    }

    /// Whether it is `cluster-update --to current`.
    pub fn rolls_changes(&self) -> bool {
        matches!(self, Self::Cluster(update) if update.wanted == Wanted::Current)
    }

    /// Whether it takes over a network migration that has started.
    pub(super) fn adopts_migration(&self) -> bool {
        if let Self::ToOvn(migration)
        | Self::ToSdn(migration)
        | Self::FromKuryr(KuryrMigration { migration, .. }) = self
        {
            return migration.adopt;
        }
        false
    }

    /// The settings of a network migration.
    pub(crate) fn migration_mut(&mut self) -> Option<&mut NetworkMigration> {
        match self {
            Self::ToOvn(input) | Self::ToSdn(input) => Some(input),
            Self::FromKuryr(input) => Some(&mut input.migration),
            Self::Eus(_)
            | Self::Cluster(_)
            | Self::Remove(_)
            | Self::Add(_)
            | Self::Replace(_)
            | Self::Hosted(..)
            | Self::Plain(..) => None,
        }
    }

    /// The durations that a plan has filled in, or that a person gave.
    pub fn estimates(&self) -> Option<&Estimates> {
        if let Self::ToOvn(migration)
        | Self::ToSdn(migration)
        | Self::FromKuryr(KuryrMigration { migration, .. }) = self
        {
            return migration.estimates.as_ref();
        }
        self.settings()?.estimates.as_ref()
    }

    /// Fills unspecified settings with values from the cluster.
    pub(crate) fn fill_defaults(
        &mut self,
        now: Timestamp,
        estimates: Estimates,
        layered: Option<Vec<String>>,
    ) {
        let Some(settings) = self.settings_mut() else {
            return;
        };
        settings.deadlines = true;
        settings.guards_cluster = true;
        settings.rounds = true;
        settings.chooses_nodes = true;
        settings.credentials.get_or_insert_default();
        settings.longest_window_seconds =
            settings.windows.as_ref().map(|calendar| calendar.longest(now).as_secs());
        let given = settings.estimates.take();
        settings.estimates = Some(merged(estimates, given));
        if let Some(mut layered) = layered {
            layered.retain(|product| settings.operators.iter().all(|it| it.leaves(product)));
            settings.layered = layered;
        }
    }

    /// Asks for a forecast if any packages are installed, and keeps only those in its catalogs.
    pub(crate) fn fit_operators(&mut self, installed: &[String]) {
        let has_forecast = !installed.is_empty() && !self.rolls_changes();
        match self.settings_mut().map(|settings| &mut settings.operators) {
            Some(Some(operators)) => operators.keep_packages(installed),
            Some(none) if has_forecast => *none = Some(OperatorSettings::default()),
            Some(None) | None => {}
        }
    }

    /// Only a cluster with RHEL nodes gets the steps for them, with or without an inventory.
    pub(crate) fn fit_rhel(&mut self, has_rhel_nodes: bool) {
        if let Some(settings) = self.settings_mut() {
            let given = settings.rhel.take();
            settings.rhel = has_rhel_nodes.then(|| given.unwrap_or_default());
        }
    }

    /// Continues with the pools that earlier runs left paused.
    pub(crate) fn inherit_paused_pools(&mut self, left_paused: &[PoolName]) {
        if let Some(settings) = self.settings_mut() {
            settings.left_paused = left_paused.to_vec();
        }
    }

    /// Takes over what an earlier run has marked in the cluster, whatever became of its journal.
    pub(crate) fn inherit_marks(&mut self, left_waves: Vec<Wave>, is_pause_enforced: bool) {
        if let Some(settings) = self.settings_mut() {
            settings.left_waves = left_waves;
            settings.left_guard = is_pause_enforced;
        }
    }

    /// Removes the pinned values, as the basis for a new plan.
    pub(crate) fn unpinned(mut self) -> Self {
        if let Some(settings) = self.settings_mut() {
            settings.planned.clear();
        }
        match &mut self {
            Self::Eus(input) => input.planned = None,
            Self::Cluster(input) => input.planned = None,
            Self::Remove(OvnCentralRemove { settings, .. })
            | Self::Add(OvnCentralAdd { settings, .. })
            | Self::Replace(OvnCentralReplace { settings, .. }) => settings.planned = None,
            Self::Hosted(_, input) => input.settings.planned.clear(),
            Self::Plain(_, input) => input.settings.planned.clear(),
            Self::ToOvn(_) | Self::ToSdn(_) | Self::FromKuryr(_) => {}
        }
        self
    }

    /// Pins the values found by the dry run.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other results pin nothing")]
    pub(crate) fn pinned(mut self, draft: &Draft) -> Self {
        if let Self::Hosted(_, input) = &mut self {
            input.settings.planned.clone_from(&draft.findings.pins);
        } else if let Self::Plain(_, input) = &mut self {
            input.settings.planned.clone_from(&draft.findings.pins);
        } else if let Some(settings) = self.settings_mut() {
            settings.planned.clone_from(&draft.findings.pins);
        }
        for timed in draft.steps() {
            let DryRunStep::Activity { asked, result: Ok(output) } = &timed.what else {
                continue;
            };
            let is = |name: ActivityName| asked.activity == name.as_str();
            match &mut self {
                Self::Eus(input) if is(ResolvePath::NAME) => input.planned = output.to().ok(),
                Self::Cluster(input) if is(ResolveTarget::NAME) => input.planned = output.to().ok(),
                Self::Remove(OvnCentralRemove { settings, .. })
                | Self::Add(OvnCentralAdd { settings, .. })
                | Self::Replace(OvnCentralReplace { settings, .. })
                    if is(CheckCentral::NAME) =>
                {
                    settings.planned = output.to().ok().as_ref().map(Pins::of);
                }
                _ => {}
            }
        }
        self
    }
}

/// Probe commands run locally, and a missing one would stop the run mid-maintenance.
pub fn refuse_missing_programs(probes: &HealthProbes) -> Result<(), Failure> {
    probes.check_programs().map_err(|error| {
        Failure::with_advice(FailureClass::Usage, &error, "correct the probes, then plan again")
    })
}

/// For hooks that were not read from a file just now.
pub(super) fn refuse_bad_hooks(hooks: &Hooks) -> Result<(), Failure> {
    let next = "correct the hooks, then plan again";
    hooks.check().map_err(|error| Failure::with_advice(FailureClass::Usage, &error, next))
}

/// The cluster's estimates, overridden by the user's.
pub(super) fn merged(mut found: Estimates, given: Option<Estimates>) -> Estimates {
    let Some(given) = given else { return found };
    if given.hop.p90_seconds > 0 {
        found.set_hop(given.hop, Estimated::Hop.given());
    }
    if given.node.p90_seconds > 0 {
        found.set_node(given.node, Estimated::Node.given());
    }
    found
}

#[cfg(test)]
mod tests {
    use windlass_workflows::CATALOGUE;

    use super::*;

    /// Catches: a new workflow declares `InputForm::Own`, and the runner can't plan it.
    #[test]
    fn every_workflow_has_a_form_that_the_runner_reads() {
        let json = Json::of(&()).unwrap();
        for workflow in CATALOGUE {
            let parsed = WorkflowInput::parse_as(workflow, &json);
            assert!(parsed.is_some(), "{}", workflow.name);
        }
    }
}
