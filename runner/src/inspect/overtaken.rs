//! Asks a cluster whether someone has overtaken an open run. It only reads, with the rights of the
//! run's workflow.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use windlass_activities::hosted::HostedRef;
use windlass_activities::meaning::{FieldValue, Harm, PremiseReader};
use windlass_activities::ovn_central::kick::KickServer;
use windlass_activities::ovn_central::{Central, Raft};
use windlass_cluster::Cluster;
use windlass_cluster::views::{ClusterNetwork, ClusterVersion, Deployment};
use windlass_engine::view::RunView;
use windlass_engine::{ActivityError, Clock, Record};
use windlass_history::run::model::RunModel;
use windlass_history::run::overtaken::{Expectation, lasting_harms};
use windlass_history::run::recorded::Overtaking;
use windlass_history::run::unfinished::{Unfinished, steps};
use windlass_workflows::DrivenField;

use super::unfinished::{have_all_rebooted, is_harm_over, unread};
use crate::connect::in_turns::in_turns;
use crate::failure::{Failure, FailureCause, FailureClass};
use crate::plan::Survey;
use crate::runner::Runner;

/// A step or a person waits for the answer.
const READ_LIMIT: Duration = Duration::from_secs(5);

/// Some harms take a command on each node. The step that waits for the answer may end an outage.
const HARM_LIMIT: Duration = Duration::from_secs(20);

/// Says why an open run must be held. `None` also if the cluster can't tell, if a person has overruled
/// the finding, or if the run is cancelled.
pub async fn find_overtaking(
    cluster: &Arc<Cluster>,
    clock: &Arc<dyn Clock>,
    history: &[Record],
) -> Option<Overtaking> {
    let expected = Expectation::of(history);
    if expected.is_cancelled {
        return None;
    }
    let compared = Box::pin(compare(cluster, clock, &expected, history, Asker::Runner));
    compared.await.overtaking
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Asker {
    Runner,
    /// It may show a stranger's run, so it uses neither ssh nor a cloud.
    View,
}

#[derive(Default)]
pub(crate) struct Comparison {
    pub(crate) overtaking: Option<Overtaking>,
    /// Whether a read has failed.
    pub(crate) is_partial: bool,
}

impl Comparison {
    fn or_unknown<T: Default>(&mut self, read: Result<T, Failure>) -> T {
        read.unwrap_or_else(|failure| {
            tracing::debug!(cause = failure.message, "can't tell if a run is overtaken");
            self.is_partial = true;
            T::default()
        })
    }
}

/// `history` may be empty unless the run may have a harm.
pub(crate) async fn compare(
    cluster: &Arc<Cluster>,
    clock: &Arc<dyn Clock>,
    expected: &Expectation,
    history: &[Record],
    asker: Asker,
) -> Comparison {
    let mut comparison = Comparison::default();
    if expected.held_for.is_some() {
        comparison.overtaking.clone_from(&expected.held_for);
        return comparison;
    }
    let found = comparison.or_unknown(read_field(cluster, expected).await);
    let found = found.as_ref();
    let mut broken = Vec::new();
    let reader = PremiseReader::new(cluster);
    for premise in expected.premises.all() {
        let read = async { premise.is_broken(&reader).await.map_err(unread) };
        if comparison.or_unknown(within(HARM_LIMIT, read).await) {
            broken.push(premise);
        }
    }
    let mut lasting = Vec::new();
    let mut over = Vec::new();
    if !expected.harms.is_empty()
        && let Some(run) = RunView::fold(history).map(RunModel::new)
    {
        lasting = lasting_harms(&run, found);
        if comparison.or_unknown(within(HARM_LIMIT, has_rejoined(cluster, &run.view)).await) {
            lasting.push(Harm::OvnQuorum);
        }
        let mut others: Vec<Harm> = Unfinished::of(&run).iter().map(|it| it.harm).collect();
        others.retain(|harm| !lasting.contains(harm));
        for harm in lasting.iter().chain(&others) {
            // The others decide nothing. A hold names them, so that no view goes on reporting them.
            if lasting.contains(harm) || expected.judge(found, &broken, &over, &lasting).is_some() {
                let is_over = within(HARM_LIMIT, async {
                    if *harm == Harm::NetworkOutage && asker == Asker::Runner {
                        Box::pin(have_all_rebooted(&Survey { cluster, clock }, &run.view)).await
                    } else {
                        is_harm_over(cluster, clock, &run.view, *harm).await
                    }
                });
                if comparison.or_unknown(is_over.await) {
                    over.push(*harm);
                }
            }
        }
    }
    comparison.overtaking = expected.judge(found, &broken, &over, &lasting);
    comparison
}

pub(super) async fn read_field(
    cluster: &Cluster,
    expected: &Expectation,
) -> Result<Option<FieldValue>, Failure> {
    let read = Box::pin(field_value(cluster, expected));
    within(READ_LIMIT, async { read.await.map_err(unread) }).await
}

async fn field_value(
    cluster: &Cluster,
    expected: &Expectation,
) -> Result<Option<FieldValue>, ActivityError> {
    Ok(match (expected.field(), &expected.hosted) {
        (Some(DrivenField::Release), _) => {
            let version: ClusterVersion = cluster.must_get(None, "version").await?;
            let head = version.status.history.first();
            head.map(|it| FieldValue::release(&it.version, &it.image))
        }
        (Some(DrivenField::HostedRelease), Some(hosted)) => {
            let hosted = HostedRef::from(hosted.clone());
            let image = hosted.read(cluster).await?.spec.release.image;
            Some(FieldValue::release("", &image))
        }
        (Some(DrivenField::NetworkType), _) => {
            let network: ClusterNetwork = cluster.must_get(None, "cluster").await?;
            Some(FieldValue::named(&network.spec.network_type))
        }
        (Some(DrivenField::CentralMembers), _) => {
            let namespace = expected.namespace.as_deref();
            members(&cluster.must_get(namespace, "ovn-central").await?)
        }
        (Some(DrivenField::HostedRelease) | None, _) => None,
    })
}

async fn within<T>(
    limit: Duration,
    read: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let answer = timeout(limit, read).await;
    answer.map_err(|_| Failure::new(FailureClass::Unavailable, "no answer", "retry"))?
}

/// Whether another server has the address of the one that a step in doubt was to kick.
async fn has_rejoined(cluster: &Cluster, run: &RunView) -> Result<bool, Failure> {
    let step = run.current().find(|step| steps::is::<KickServer>(step));
    let Some(kick) = step.and_then(steps::input::<KickServer>) else {
        return Ok(false);
    };
    let central = Box::pin(Central::look(cluster)).await.map_err(unread)?;
    let mut voters = central.raft(kick.database).into_iter().flat_map(Raft::voters);
    Ok(voters.any(|it| it.address == kick.address && it.short != kick.short))
}

fn members(central: &Deployment) -> Option<FieldValue> {
    let mut containers = central.spec.template.spec.containers.iter();
    let text = containers.find_map(|it| it.variable("NODE_IPS"))?;
    let parts = text.split([',', ' ', '[', ']']).filter(|it| !it.is_empty());
    let addresses: Option<Vec<_>> = parts.map(|it| it.parse().ok()).collect();
    addresses.map(FieldValue::members)
}

impl Runner {
    /// Asks the clusters which harms are over, for those open runs that stand still. Nothing is
    /// stored, since such a run may cause the harm again.
    pub async fn look_at_open_harms(&self, mut runs: Vec<&mut RunModel>) {
        for run in &mut runs {
            run.harms_over.clear();
            run.are_harms_unchecked = false;
        }
        runs.retain(|run| {
            let state = &run.view.state;
            state.ended.is_none()
                && !Unfinished::of(run).is_empty()
                && run.state_at(state.last_at).stands_still()
        });
        let mut looks = Vec::new();
        for (index, run) in runs.iter().enumerate() {
            let runner = self.clone();
            let run = RunModel::clone(run);
            looks.push(async move { (index, timeout(READ_LIMIT, runner.harms_over(&run)).await) });
        }
        for (index, over) in in_turns(looks).await {
            match over {
                Ok(Ok(over)) => runs[index].harms_over = over,
                Ok(Err(failure)) => {
                    tracing::debug!(cause = failure.message, "a harm may be over");
                    // A journal that is read away from its cluster shows only records anyway.
                    let is_away = matches!(failure.cause, FailureCause::NoContext { .. });
                    runs[index].are_harms_unchecked = !is_away;
                }
                Err(_elapsed) => runs[index].are_harms_unchecked = true,
            }
        }
    }

    async fn harms_over(&self, run: &RunModel) -> Result<Vec<Harm>, Failure> {
        let state = &run.view.state;
        let id = state.cluster.as_deref().unwrap_or(Cluster::NONE);
        let cluster = self.look_at(id).await?;
        let clock = self.clock_of_run(state);
        let mut over = Vec::new();
        for Unfinished { harm, .. } in Unfinished::of(run) {
            if is_harm_over(&cluster, &clock, &run.view, harm).await? {
                over.push(harm);
            }
        }
        Ok(over)
    }
}
