//! What the tests of endings ask about a state that must be finished.

use std::sync::Arc;
use std::time::Duration;

use windlass_activities::meaning::Harm;
use windlass_cluster::{Cluster, Settings};
use windlass_engine::view::RunView;
use windlass_history::report::aftermath::{Aftermath, Stop};
use windlass_history::report::unfinished::Alarm;
use windlass_history::run::model::RunModel;
use windlass_history::run::unfinished::Unfinished;
use windlass_runner::is_harm_over;
use windlass_tests::TestCluster;

/// How long a command waits for a look at a cluster.
const LOOKUP_LIMIT: Duration = Duration::from_secs(5);

pub(crate) fn model(cluster: &TestCluster) -> RunModel {
    RunModel::new(RunView::fold(&cluster.history()).expect("a run"))
}

/// What the history alone shows.
pub(crate) fn harms(run: &RunModel) -> Vec<Harm> {
    Unfinished::of(run).iter().map(|one| one.harm).collect()
}

/// What finishes the one harm of an ended run.
#[track_caller]
pub(crate) fn way_out(run: &RunModel) -> String {
    let mut alarms = Alarm::of(run, run.view.state.last_at);
    assert_eq!(alarms.len(), 1, "{:?}", harms(run));
    alarms.remove(0).next.expect("the run has ended")
}

pub(crate) fn warns(cluster: &TestCluster, stop: Stop) -> bool {
    !Aftermath::of(&model(cluster), stop).warnings.is_empty()
}

/// The harms of a run that are left after a look at the cluster.
pub(crate) async fn remaining(cluster: &TestCluster, run: &RunModel) -> Vec<Harm> {
    let client = kube::Client::new(cluster.sim.service(), "default");
    let clock = cluster.clock();
    let api = Cluster::from_client(client, Settings::simulated(clock.clone())).await;
    let api = Arc::new(api.expect("the cluster answers"));
    let mut left = Vec::new();
    for harm in harms(run) {
        let look = tokio::time::timeout(LOOKUP_LIMIT, is_harm_over(&api, clock, &run.view, harm));
        if !look.await.expect("an answer in time").expect("an answer") {
            left.push(harm);
        }
    }
    left
}
