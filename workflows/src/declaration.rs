//! What a workflow declares beside its function. The registry, the roles, the preflight and the
//! planner derive from it.

use serde::Serialize;
use serde::de::DeserializeOwned;
use windlass_activities::card::Card;
use windlass_activities::network::NetworkPlugin;
use windlass_activities::openshift::workloads::Place;
use windlass_cluster::HostedName;
use windlass_engine::{Json, Registry, WorkflowContext, WorkflowResult};

use crate::activities::Activities;
use crate::goal::Goal;
use crate::inheritance::InheritsFrom;
use crate::options::Options;
use crate::run::{self, Run};

pub struct Declaration {
    /// Never changes once released.
    pub name: &'static str,
    /// Grows with each change to the workflow's commands.
    pub revision: u32,
    pub summary: &'static str,
    /// Everything that the workflow or its plan runs, including what only older runs do. Workflows
    /// share these lists.
    pub(crate) activities: &'static [&'static [Activities]],
    pub(crate) scope: RoleScope,
    pub input: InputForm,
    /// Reads the options from a run's input.
    pub(crate) options: fn(&Json) -> serde_json::Result<Options>,
    /// Reads the goal from a run's input. With one, a plan's digest covers releases, pools and steps;
    /// without, it covers every fact and request. So a released workflow can't gain or lose its goal.
    pub goal: Option<fn(&Json) -> serde_json::Result<Goal>>,
    /// A value in it that a run has neither read nor sent shows that people have overtaken the run. With
    /// `None`, only a [`Harm`](windlass_activities::meaning::Harm) that is over shows that.
    pub drives: Option<DrivenField>,
    pub inherits_from: Option<InheritsFrom>,
    /// Calls [`Self::bind`] with the workflow's function.
    pub(crate) register: fn(&'static Self, Registry) -> Registry,
}

impl Declaration {
    /// Registers `function` under this declaration. Its temporary changes are reverted however it
    /// ends. A debug build stops a run at an undeclared activity.
    pub(crate) fn bind<C: From<Run> + 'static, I, O, Fut>(
        &'static self,
        registry: Registry,
        function: fn(C, I) -> Fut,
    ) -> Registry
    where
        I: Serialize + DeserializeOwned + 'static,
        O: Serialize + Send + 'static,
        Fut: Future<Output = WorkflowResult<O>> + Send + 'static,
    {
        registry.workflow(self.name, self.revision, move |ctx: WorkflowContext, input: I| {
            let ctx = if cfg!(debug_assertions) {
                let declared: Vec<_> = self.cards().map(|card| card.name()).collect();
                ctx.with_activity_check(move |name| self.check_declared(&declared, name))
            } else {
                ctx
            };
            // What was read from JSON can be written and read again.
            let options = Json::of(&input).and_then(|json| (self.options)(&json));
            let Options { extras, hosted, windows, .. } = options.unwrap_or_default();
            let run = Run::new(ctx, extras, windows);
            run.compare_workloads_at(self.place_of_workloads(hosted.clone()));
            run.show_to_next_recheck();
            let procedure = Box::pin(function(run.clone().into(), input));
            async move { run.conduct(self.name, hosted, procedure).await }
        })
    }

    /// Whether it works on one hosted cluster. Its input is then a `HostedInput`.
    pub fn is_hosted(&self) -> bool {
        self.input == InputForm::Hosted
    }

    /// Whether its input is a `PlainInput`.
    pub fn is_plain(&self) -> bool {
        self.input == InputForm::Plain
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = &Activities> {
        let own = self.activities.iter().copied().flatten();
        own.chain(run::alerts::ACTIVITIES)
            .chain(run::hooks::ACTIVITIES)
            .chain(run::reschedule::ACTIVITIES)
    }

    pub(crate) fn cards(&self) -> impl Iterator<Item = Card> {
        let all = self.groups().chain(run::worse::ACTIVITIES);
        all.flat_map(Activities::cards)
    }

    fn place_of_workloads(&self, hosted: Option<HostedName>) -> Place {
        match hosted {
            Some(name) => Place::Hosted { name, moved_to: None },
            None if matches!(self.scope, RoleScope::KubeOvn) => Place::Listed,
            None => Place::Watched,
        }
    }

    fn check_declared(&self, declared: &[&str], activity: &str) -> Result<(), String> {
        if declared.contains(&activity) {
            return Ok(());
        }
        Err(format!(
            "activity {activity} is not declared: add its type to a `cards!` list in the \
             declaration of {}",
            self.name
        ))
    }
}

/// The field of a cluster that a workflow takes from one value to another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DrivenField {
    /// The `spec.desiredUpdate` that the cluster has last accepted. One that it refuses changes nothing.
    Release,
    /// A HostedCluster's `spec.release.image`.
    HostedRelease,
    /// `spec.networkType`.
    NetworkType,
    /// ovn-central's `NODE_IPS`.
    CentralMembers,
}

impl DrivenField {
    /// Histories have these words, in the reasons of holds.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Release => "its release",
            Self::HostedRelease => "the hosted cluster's release",
            Self::NetworkType => "its network type",
            Self::CentralMembers => "NODE_IPS",
        }
    }
}

/// The type as which the runner reads a workflow's input.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InputForm {
    /// A `PlainInput`: `RunSettings`, and options that the runner passes on.
    Plain,
    /// A `HostedInput`: `HostedSettings`, and options that the runner passes on.
    Hosted,
    /// The workflow's own type. To be planned, it needs a variant of the runner's `WorkflowInput`.
    Own,
}

/// Which objects the roles of a workflow are narrowed to.
#[derive(Clone, Copy)]
pub(crate) enum RoleScope {
    /// Not narrowed.
    Cluster,
    /// The namespace in which Kube-OVN is installed.
    KubeOvn,
    /// The namespaces of one hosted cluster.
    Hosted,
    /// The namespace of one HostedCluster, but not that of its control plane, which the run deletes.
    HostedDeleted,
    /// The objects of two network plugins.
    Migration { from: NetworkPlugin, to: NetworkPlugin },
}

#[cfg(test)]
mod tests {
    use windlass_activities::card::OnCluster;
    use windlass_activities::openshift::pool::ListPools;

    use windlass_engine::{Event, Record, RunId, Timestamp, replay};

    use super::*;
    use crate::activities::cards;

    async fn list_pools(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
        ctx.run(OnCluster(ListPools {})).await.map(drop)
    }

    const COMPLETE: Declaration = Declaration {
        name: "example",
        revision: 1,
        summary: "",
        activities: &[&[Activities::Always(cards! { openshift::pool::{ListPools} })]],
        scope: RoleScope::Cluster,
        input: InputForm::Own,
        options: |_| Ok(Options::default()),
        goal: None,
        drives: None,
        inherits_from: None,
        register: |declaration, registry| declaration.bind(registry, list_pools),
    };
    const INCOMPLETE: Declaration = Declaration {
        activities: &[&[Activities::Always(cards! { openshift::pool::{PausePool} })]],
        ..COMPLETE
    };

    fn error_at_start(declaration: &'static Declaration) -> Option<String> {
        let event = Event::RunStarted {
            workflow: declaration.name.to_owned(),
            revision: 1,
            build: String::new(),
            input: Json::of(&()).unwrap(),
            cluster: None,
            by: String::new(),
        };
        let started = Record {
            global: 1,
            run: RunId::from_bytes([0; 16]),
            seq: 1,
            at: Timestamp::default(),
            event,
        };
        let registry = (declaration.register)(declaration, Registry::new());
        replay(vec![started], &registry).err().map(|error| error.to_string())
    }

    /// Catches: a workflow runs an activity that its roles do not cover.
    #[test]
    fn a_debug_build_refuses_an_undeclared_activity() {
        assert_eq!(error_at_start(&COMPLETE), None);
        let error = error_at_start(&INCOMPLETE).unwrap_or_default();
        assert_eq!(
            error.contains("activity list-pools is not declared: add its type"),
            cfg!(debug_assertions),
            "{error}"
        );
    }
}
