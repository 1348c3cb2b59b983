//! A step for a node that no longer exists has nothing to do.
//!
//! A node may go at any point of a step, and the failure then has many forms. So the cluster is
//! asked after any failure of a step that has a [node](ClusterActivity::node).

use std::fmt;

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::Node;
use windlass_cluster::{CallError, Cluster, NodeName};
use windlass_engine::{ActivityContext, ActivityError, FailureKind, Observer, OutcomeCheck};

use crate::card::ClusterActivity;
use crate::overtaken::OVERTAKEN;

/// The observation that a step's node no longer exists.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct GoneNode {
    pub node: NodeName,
}

impl GoneNode {
    pub const KIND: &str = "gone-node";

    pub fn new(node: &NodeName) -> Self {
        Self { node: node.clone() }
    }

    /// Puts it into the run's history.
    pub fn record(&self) {
        if let Some(observer) = Observer::current() {
            observer.record(Self::KIND, self);
        }
    }

    /// Asks the API server whether a node is gone, and records it if so.
    pub async fn check(cluster: &Cluster, node: &NodeName) -> Result<bool, CallError> {
        let is_gone = cluster.get::<Node>(None, node.as_str()).await?.is_none();
        if is_gone {
            Self::new(node).record();
        }
        Ok(is_gone)
    }
}

impl fmt::Display for GoneNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} no longer exists", self.node)
    }
}

type Attempt<'a, T> = BoxFuture<'a, Result<T, ActivityError>>;

/// Makes one attempt. A write that is in doubt stays so, for its outcome check or its retry.
pub fn run<A: ClusterActivity>(
    step: A,
    cx: ActivityContext<Cluster>,
) -> Attempt<'static, A::Output> {
    let instead = step.node().map(|node| (node.clone(), step.without_node()));
    let attempt = Box::pin(step.run(cx.clone()));
    unless_gone(cx, attempt, instead, |outcome| outcome.as_ref().is_err_and(may_be_about_node))
}

pub(crate) fn check_outcome<A: ClusterActivity>(
    step: &A,
    cx: ActivityContext<Cluster>,
) -> Attempt<'_, OutcomeCheck<A::Output>> {
    let instead = step.node().map(|node| {
        let evidence = GoneNode::new(node).to_string();
        let over = step.without_node().map(|output| OutcomeCheck::Happened { output, evidence });
        (node.clone(), over)
    });
    let check = Box::pin(step.check_outcome(cx.clone()));
    unless_gone(cx, check, instead, |outcome| match outcome {
        Ok(found) => matches!(found, OutcomeCheck::CannotTell(_)),
        Err(error) => may_be_about_node(error),
    })
}

fn may_be_about_node(error: &ActivityError) -> bool {
    error.kind != FailureKind::Unknown
        && ![ActivityError::FENCED, OVERTAKEN].contains(&&*error.code)
}

fn unless_gone<'a, T: Send + 'a>(
    cx: ActivityContext<Cluster>,
    attempt: Attempt<'a, T>,
    instead: Option<(NodeName, Result<T, ActivityError>)>,
    has_failed: fn(&Result<T, ActivityError>) -> bool,
) -> Attempt<'a, T> {
    let Some((node, instead)) = instead else {
        return attempt;
    };
    Box::pin(async move {
        let outcome = attempt.await;
        // If the node can't be read, the step's own failure stands.
        if has_failed(&outcome) && matches!(GoneNode::check(cx.world(), &node).await, Ok(true)) {
            return instead;
        }
        outcome
    })
}
