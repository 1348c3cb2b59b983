//! The hosted cluster's own API: what is read there, and activities that run against it.

use std::pin::Pin;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::hosted::HostedCluster;
use windlass_cluster::views::{ClusterOperator, Node, View as _};
use windlass_cluster::{Cluster, HostedName, Query};
use windlass_common::card::{ActivityOptions, Card, ClusterActivity, PlanState, Planning, Spread};
use windlass_common::condition::recorded::IN_GUEST;
use windlass_common::condition::{Reason, not_ready, operator_troubles};
use windlass_common::gone;
use windlass_common::rbac::Permission;
use windlass_common::silent::SilentNode;
use windlass_engine::{ActivityContext, ActivityError, ActivityName, Clock, Effect, Timestamp};
use windlass_openshift::admin_ack::AcknowledgeGate;
use windlass_openshift::cordon::{CordonNode, UncordonNode};
use windlass_openshift::node_health::{PauseNodeHealthCheck, ResumeNodeHealthCheck};

use crate::rbac::{GET_HOSTED, HOSTED_API};
use crate::target::HostedRef;

pub(crate) const CONNECT: &[Permission] = &[GET_HOSTED, HOSTED_API];

pub(crate) async fn connect(
    cluster: &HostedRef,
    world: &Cluster,
) -> Result<Cluster, ActivityError> {
    let management = cluster.management(world).await?;
    let hosted = cluster.read(&management).await?;
    Box::pin(management.hosted_api(&hosted)).await
}

/// The start of an `oc` command for the hosted API, for messages.
pub fn hosted_oc(name: &HostedName) -> String {
    format!(
        "oc --kubeconfig <(hcp create kubeconfig --namespace {} --name {})",
        name.namespace, name.name
    )
}

/// Precedes the name of a hosted cluster's node in the subject of a reason.
pub(crate) const HOSTED_NODE: &str = "hosted node ";

/// On a node: the name of its Machine.
const MACHINE: &str = "cluster.x-k8s.io/machine";

/// Why a wait for a silent node of the hosted cluster can't end. Cluster API replaces a machine that
/// is deleted, so a person decides whether its disks are lost.
pub(crate) fn silent_reason(
    cluster: &HostedRef,
    silent: &SilentNode,
    machine: Option<&str>,
) -> Reason {
    let node = &silent.node;
    let oc = hosted_oc(&cluster.name);
    let command = match machine {
        Some(machine) => format!("{} delete machines.cluster.x-k8s.io {machine}", cluster.oc()),
        None => format!("{oc} delete node {node}"),
    };
    let remedy = format!(
        "bring {node} back, or make sure that its machine is off, and give it up with its disks: \
         `{command}`"
    );
    Reason {
        subject: format!("{HOSTED_NODE}{node}"),
        ..silent.reason(remedy).look(format!("{oc} describe node {node}"))
    }
}

/// What the hosted API shows. The HostedCluster's copies of it freeze while that API is down.
pub(crate) enum GuestState {
    /// The run does without the hosted API.
    Unused,
    Down(String),
    Up(Box<GuestObjects>),
}

pub(crate) struct GuestObjects {
    name: HostedName,
    pub(crate) api: Cluster,
    pub(crate) nodes: Vec<Node>,
    pub(crate) operators: Vec<ClusterOperator>,
}

impl GuestState {
    pub(crate) async fn read(management: &Cluster, hosted: &HostedCluster, with_api: bool) -> Self {
        if !with_api {
            return Self::Unused;
        }
        match Box::pin(GuestObjects::read(management, hosted)).await {
            Ok(objects) => Self::Up(Box::new(objects)),
            Err(error) => Self::Down(error.message),
        }
    }

    pub(crate) fn objects(&self) -> Option<&GuestObjects> {
        match self {
            Self::Up(objects) => Some(objects),
            Self::Unused | Self::Down(_) => None,
        }
    }

    pub(crate) fn outage(&self) -> Option<Reason> {
        match self {
            Self::Down(why) => {
                Some(Reason::waiting("the hosted API", format!("can't be read: {why}")))
            }
            Self::Unused | Self::Up(_) => None,
        }
    }
}

impl GuestObjects {
    async fn read(management: &Cluster, hosted: &HostedCluster) -> Result<Self, ActivityError> {
        let api = management.hosted_api(hosted).await?;
        let nodes = api.list(&Query::default()).await?;
        let mut operators: Vec<ClusterOperator> = api.list(&Query::default()).await?;
        // The control plane reports for its own components, under operators without an owner.
        let history = &hosted.status.version.history;
        operators.retain(|operator| {
            let version = operator.rolled_out();
            operator.is_of_release() || history.iter().any(|entry| version == Some(&entry.version))
        });
        Ok(Self { name: hosted.hosted_name(), api, nodes, operators })
    }

    pub(crate) fn oc(&self) -> String {
        hosted_oc(&self.name)
    }

    pub(crate) fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.name() == name)
    }

    pub(crate) fn about_node(&self, name: &str, what: impl Into<String>) -> Reason {
        Reason::waiting(format!("{HOSTED_NODE}{name}"), what)
            .look(format!("{} describe node {name}", hosted_oc(&self.name)))
    }

    pub(crate) fn not_ready(&self, node: &Node) -> Option<Reason> {
        let reason = not_ready(node)?;
        Some(self.about_node(node.name(), reason.what).since(reason.since))
    }

    /// The reason of a wait that can't do without this node, if it is silent.
    pub(crate) fn silent(&self, node: &Node) -> Option<Reason> {
        let silent = SilentNode::of(node)?;
        let cluster = HostedRef::from(self.name.clone());
        Some(silent_reason(&cluster, &silent, node.annotation(MACHINE)))
    }

    /// Why a node that should be at rest is not ready.
    pub(crate) fn down(&self, node: &Node) -> Option<Reason> {
        self.silent(node).or_else(|| self.not_ready(node))
    }

    pub(crate) fn operator_troubles(&self, now: Timestamp) -> Vec<Reason> {
        let mut reasons = Vec::new();
        for operator in &self.operators {
            for reason in operator_troubles(operator, now) {
                reasons.push(self.about_operator(operator.name(), reason));
            }
        }
        reasons
    }

    pub(crate) fn about_operator(&self, name: &str, reason: Reason) -> Reason {
        Reason {
            subject: format!("hosted operator {name}"),
            ..reason.look(format!("{} describe co {name}", self.oc()))
        }
    }
}

/// An activity that also works on a hosted API. It must not need an outcome check.
pub trait HostedActivity: ClusterActivity {
    const HOSTED_NAME: ActivityName;
}

impl HostedActivity for AcknowledgeGate {
    const HOSTED_NAME: ActivityName = ActivityName::new("acknowledge-hosted-gate");
}

impl HostedActivity for PauseNodeHealthCheck {
    const HOSTED_NAME: ActivityName = ActivityName::new("pause-hosted-node-health-check");
}

impl HostedActivity for ResumeNodeHealthCheck {
    const HOSTED_NAME: ActivityName = ActivityName::new("resume-hosted-node-health-check");
}

impl HostedActivity for CordonNode {
    const HOSTED_NAME: ActivityName = ActivityName::new("cordon-hosted-node");
}

impl HostedActivity for UncordonNode {
    const HOSTED_NAME: ActivityName = ActivityName::new("uncordon-hosted-node");
}

/// Runs an activity against a hosted cluster's API.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct InHosted<A> {
    pub cluster: HostedRef,
    pub step: A,
}

impl<A> InHosted<A> {
    pub fn new(cluster: &HostedRef, step: A) -> Self {
        let cluster = cluster.clone();
        Self { cluster, step }
    }
}

impl<A: HostedActivity> ClusterActivity for InHosted<A> {
    const PLANNING: Planning<Self> = Planning::Assume;
    const RELEASED_SUMMARY: Option<fn(&Self) -> String> = Some(|it| it.step.released_summary());
    const NAME: ActivityName = A::HOSTED_NAME;
    const EFFECT: Effect = A::EFFECT;
    type Output = A::Output;

    fn card() -> Card {
        Card::of::<Self>()
    }

    fn summary(&self) -> String {
        self.step.summary()
    }

    fn requests(&self) -> Vec<String> {
        let requests = self.step.requests().into_iter();
        requests.map(|request| format!("{request} (hosted API)")).collect()
    }

    fn left_to_others(&self, output: &Self::Output) -> Option<String> {
        self.step.left_to_others(output)
    }

    fn assumed(&self) -> Option<A::Output> {
        self.step.assumed()
    }

    fn permissions() -> Vec<Permission> {
        CONNECT.to_vec()
    }

    fn duration(&self, plan: &PlanState) -> Spread {
        self.step.duration(plan)
    }

    fn limits(&self) -> ActivityOptions {
        self.step.limits()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<A::Output, ActivityError> {
        let api = connect(&self.cluster, cx.world()).await?;
        let outcome = gone::run(self.step, with_world(&cx, api)).await;
        outcome.map_err(|error| ActivityError {
            message: format!("{IN_GUEST}{}: {}", self.cluster, error.message),
            ..error
        })
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<Option<String>, ActivityError> {
        let api = connect(&self.cluster, cx.world()).await?;
        self.step.check_undone(with_world(&cx, api)).await
    }
}

fn with_world(cx: &ActivityContext<Cluster>, world: Cluster) -> ActivityContext<Cluster> {
    let (outer, detailed) = (cx.clone(), cx.clone());
    ActivityContext::new(
        Arc::new(world),
        cx.attempt(),
        Arc::new(AttemptClock(cx.clone())),
        Arc::new(move |text: String| outer.progress(text)),
    )
    .with_details(Arc::new(move |text: String, details: windlass_engine::Json| {
        detailed.progress_with(text, &details);
    }))
}

struct AttemptClock(ActivityContext<Cluster>);

impl Clock for AttemptClock {
    fn now(&self) -> Timestamp {
        self.0.now()
    }

    fn sleep_until(&self, at: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(self.0.sleep(at.since(self.0.now())))
    }
}
