//! `windlass approve` for the clusters of a fleet that have no run yet, and for a whole wave.

use std::sync::Arc;

use windlass_cluster::shell::quote;
use windlass_engine::control::Action;
use windlass_engine::{Clock, RunId};
use windlass_history::report::format;
use windlass_runner::approval::{
    ClusterGate, ClustersRequest, FleetClusters, GateResults, GateSender,
};
use windlass_runner::{Failure, Runner, user_request};

use crate::app::App;
use crate::exit::{Exit, Outcome};

/// Sends in the name of the command's user.
struct UserSender<'a> {
    runner: &'a Runner,
    clock: Arc<dyn Clock>,
    reason: Option<&'a str>,
}

impl GateSender for UserSender<'_> {
    async fn approve(&self, run: RunId, gates: Vec<String>) -> Result<GateResults, Failure> {
        let digest = self.runner.view()?.approved_digest(run);
        let requests = gates.into_iter().map(|gate| {
            let what = Action::approve_ahead(gate, digest.clone());
            user_request(run, self.reason.map(str::to_owned), what)
        });
        let sent = self.runner.send_approvals(run, requests.collect(), &self.clock);
        sent.await
    }

    async fn withdraw(&self, run: RunId, gate: &str) -> Result<(), Failure> {
        let sent = self.runner.withdraw_approval(run, gate, self.reason, &self.clock);
        sent.await.map(drop)
    }
}

pub(super) async fn send(
    app: &App,
    clusters: &FleetClusters,
    gates: &[String],
    withdraws: bool,
    reason: Option<&str>,
) -> Outcome {
    let sender = UserSender { runner: &app.runner, clock: app.clock(), reason };
    let request = ClustersRequest { gates, withdraws, sender };
    let mut answer = clusters.send(&app.runner, &request).await;
    for ClusterGate { label, gate, allows } in &answer.recorded {
        app.ui.info(&if withdraws {
            format!("cluster {label}: approval withdrawn; gate {gate} waits for a new one")
        } else {
            format!("cluster {label}: gate {gate} approved in advance")
        });
        for allowed in allows {
            app.ui.info(&format!("  {allowed}"));
        }
    }
    for failure in &answer.passed_over {
        app.ui.info(&format!("passed over: {}", failure.message));
    }
    if !answer.recorded.is_empty() && !withdraws {
        app.ui.info(&format!(
            "{} recorded; a gate still asks if its run finds something new",
            format::count(answer.recorded.len(), "approval")
        ));
    }
    let last = answer.failed.pop();
    for failure in &answer.failed {
        app.ui.fail(failure);
    }
    last.map_or(Ok(Exit::Done), Err)
}

/// The error for an approval without `--ahead`.
pub(super) fn not_started(fleet: RunId, name: &str, gate: Option<&String>) -> Failure {
    Failure::not_found(
        format!(
            "cluster {name} waits for its turn in fleet {fleet:#}, so none of its gates is open"
        ),
        format!("windlass approve {} {} --ahead", quote(name), gate.map_or("GATE", String::as_str)),
    )
}
