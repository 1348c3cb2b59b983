use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::MachineConfigPool;
use windlass_cluster::{Cluster, NodeName, Snapshot};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits_for_healing,
};
use windlass_common::check::{AcceptedFindings, FindingKey};
use windlass_common::condition::health::{NextStep, dead_node_key};
use windlass_common::condition::recorded::{BETWEEN_FINDINGS, SubjectKind, Symptom};
use windlass_common::condition::{Concern, Reason, Severity, Verdict};
use windlass_common::gone::GoneNode;
use windlass_common::meaning::{Meaning, ObjectPart};
use windlass_common::poll;
use windlass_common::rbac::{Permission, WAIT, on};
use windlass_common::text::requests::ASSUMED;
use windlass_common::wait::{SETTLED, wait_despite};
use windlass_engine::{ActivityContext, ActivityError, Timestamp};
use windlass_openshift::storage::{LIST_STORAGE, await_storage};
use windlass_openshift::verify::CheckHealth;
use windlass_openshift::wave::{CanaryNode, Wave};

use super::baseline::{NodeBaseline, NodeSample, WaveBaseline};

/// Waits until the cluster is healthy with a wave on the new release. Fails permanently on timeout.
///
/// Other waits leave that decision to the user; here, a wave that does not become healthy has
/// failed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitWaveHealthy {
    pub wave: Wave,
    pub limit_minutes: u32,
    #[serde(default, skip_serializing_if = "AcceptedFindings::is_empty")]
    pub accepted: AcceptedFindings,
    /// What must work on its nodes.
    #[serde(default, skip_serializing_if = "WaveBaseline::is_empty")]
    pub baseline: WaveBaseline,
    /// Set if the baseline is from the start of a soak.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub soak: Option<EndedSoak>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EndedSoak {
    pub ended_at: Timestamp,
    pub is_repeated: bool,
}

impl EndedSoak {
    /// A runner that was away sees the incidents of days, such as a reboot by hand. Those that may
    /// be from after the soak count only in a second one.
    fn counts(self, incident_at: Option<Timestamp>, now: Timestamp) -> bool {
        self.is_repeated || incident_at.unwrap_or(now).since(self.ended_at) <= minutes(60)
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WaveHealthy {
    /// Describes the last sample.
    pub evidence: String,
    /// Its nodes that no longer exist.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gone: Vec<NodeName>,
    /// For the soak that follows. After a soak it is empty, unless that must be repeated.
    #[serde(default, skip_serializing_if = "WaveBaseline::is_empty")]
    pub baseline: WaveBaseline,
}

impl ClusterActivity for AwaitWaveHealthy {
    card!("await-wave-healthy", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.releases(|step| {
        ObjectPart::of::<MachineConfigPool>(None, step.wave.pool.as_str(), "metadata.uid")
    });
    type Output = WaveHealthy;

    fn summary(&self) -> String {
        format!(
            "wait up to {} min until the cluster is healthy with wave {}",
            self.limit_minutes, self.wave.name
        )
    }

    fn assumed(&self) -> Option<WaveHealthy> {
        Some(WaveHealthy {
            evidence: ASSUMED.to_owned(),
            gone: Vec::new(),
            baseline: WaveBaseline::new(),
        })
    }

    fn permissions() -> Vec<Permission> {
        [WAIT, &[LIST_STORAGE, on("get", "", "nodes")]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::SETTLE
    }

    /// It has its own timeout; this one covers outages of the API server.
    fn limits(&self) -> ActivityOptions {
        waits_for_healing(minutes(2 * 60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<WaveHealthy, ActivityError> {
        let limit = Duration::from_secs(60 * u64::from(self.limit_minutes));
        let health = CheckHealth {
            next: Some(NextStep::Other),
            accepted: self.accepted.clone(),
            ..CheckHealth::default()
        };
        let (seen, until) = loop {
            let until = cx.now().plus(limit);
            let seen = wait_despite(&cx, SETTLED, &health.accepted, |snapshot| {
                judge(snapshot, &health, &self.wave, cx.now(), until)
            });
            let seen = seen.await?;
            if !await_storage(&cx, &self.accepted).await? {
                break (seen, until);
            }
        };
        let mut gone = Vec::new();
        for node in &self.wave.nodes {
            if !seen.snapshot.nodes.contains_key(node.name.as_str()) {
                GoneNode::new(&node.name).record();
                gone.push(node.name.clone());
            }
        }
        let baseline = Box::pin(self.compare_nodes(&cx, until)).await?;
        Ok(WaveHealthy { gone, baseline, evidence: seen.evidence })
    }
}

impl AwaitWaveHealthy {
    /// Gives what the nodes have lost time to return. Returns [`WaveHealthy::baseline`].
    async fn compare_nodes(
        &self,
        cx: &ActivityContext<Cluster>,
        until: Timestamp,
    ) -> Result<WaveBaseline, ActivityError> {
        loop {
            let mut next = WaveBaseline::new();
            let mut incidents = Vec::new();
            let mut losses = Vec::new();
            let mut lacking = None;
            for CanaryNode { name, .. } in &self.wave.nodes {
                if self.accepted.contains(&dead_node_key(name.as_str())) {
                    continue;
                }
                cx.progress(format!("reading the nodes of wave {}", self.wave.name));
                let Some(sample) = NodeSample::read(cx.world(), name).await? else {
                    continue;
                };
                let before = self.baseline.get(name);
                next.insert(name.clone(), sample.baseline(before));
                let Some(before) = before else {
                    continue;
                };
                if self.soak.is_some() {
                    incidents.extend(sample.incidents(before));
                }
                for loss in sample.losses(before) {
                    lacking = Some((name, before));
                    losses.push(loss);
                }
            }
            let now = cx.now();
            let counts = |it: &Reason| self.soak.is_some_and(|soak| soak.counts(it.since, now));
            if incidents.iter().any(counts) || (lacking.is_some() && now >= until) {
                return Err(worse([incidents, losses].concat()));
            }
            let Some((name, before)) = lacking else {
                if self.soak.is_some() && incidents.is_empty() {
                    next.clear();
                }
                return Ok(next);
            };
            // One node at a time, since a wave can have thousands of pods.
            poll::until_met(cx, 1, &|| Box::pin(has_returned(cx, name, before, until))).await?;
        }
    }
}

/// Also met when the time is up.
async fn has_returned(
    cx: &ActivityContext<Cluster>,
    node: &NodeName,
    before: &NodeBaseline,
    until: Timestamp,
) -> Result<Verdict, ActivityError> {
    let sample = NodeSample::read(cx.world(), node).await?;
    let losses = sample.filter(|_| cx.now() < until).map(|it| it.losses(before));
    Ok(Verdict::from_reasons(losses.unwrap_or_default(), String::new))
}

fn worse(reasons: Vec<Reason>) -> ActivityError {
    let reasons = reasons.into_iter().map(|it| it.graded(Concern::Broken));
    let verdict = Verdict::from_reasons(reasons.collect(), String::new);
    let message = format!("its nodes are worse than before: {verdict}");
    ActivityError::permanent("not-healthy", message)
}

fn judge(
    snapshot: &Snapshot,
    health: &CheckHealth,
    wave: &Wave,
    now: Timestamp,
    until: Timestamp,
) -> Verdict {
    let verdict = match gone(snapshot, wave) {
        Some(gone) => return gone,
        None => health.judge(snapshot),
    };
    if verdict.is_met() || now < until {
        return verdict;
    }
    Verdict::Failed { code: "not-healthy", message: verdict.to_string() }
}

/// The faults of operators that a failure of [`AwaitWaveHealthy`] shows. A history has only its text.
pub fn operator_faults_in(error: &ActivityError) -> AcceptedFindings {
    if error.code != "not-healthy" {
        return AcceptedFindings::new();
    }
    error.message.split(BETWEEN_FINDINGS).filter_map(operator_fault).collect()
}

fn operator_fault(entry: &str) -> Option<FindingKey> {
    let (_, entry) = Severity::read(entry);
    let (name, what) = SubjectKind::Operator.name_in(entry)?.split_once(' ')?;
    let symptom = if Symptom::Degraded.is_in(what) {
        "degraded"
    } else {
        Symptom::Unavailable.is_in(what).then_some("unavailable")?
    };
    Some(FindingKey::new("operators", SubjectKind::Operator.named(name), symptom))
}

/// A wave that has lost all its nodes proves nothing.
fn gone(snapshot: &Snapshot, wave: &Wave) -> Option<Verdict> {
    let mut nodes = wave.nodes.iter();
    if nodes.any(|node| snapshot.nodes.contains_key(node.name.as_str())) {
        return None;
    }
    let missing = wave.nodes.first()?;
    let message = format!(
        "node {} of wave {} no longer exists; end this run and start another",
        missing.name, wave.name
    );
    Some(Verdict::Failed { code: "not-healthy", message })
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{at, healthy as healthy_cluster, operator};
    use windlass_cluster::views::Status;
    use windlass_openshift::wave::fixtures::wave;

    use super::*;

    #[test]
    fn a_cluster_that_does_not_become_healthy_in_time_has_failed_its_wave() {
        let check = |minute: i64, edit: &dyn Fn(&mut Snapshot), expect: &str| {
            let mut snapshot = healthy_cluster();
            edit(&mut snapshot);
            let shown = match judge(&snapshot, &CheckHealth::default(), &wave(), at(minute), at(20))
            {
                Verdict::Met { evidence } => format!("met: {evidence}"),
                Verdict::NotYet { .. } => "not yet".to_owned(),
                Verdict::Failed { message, .. } => format!("failed: {message}"),
            };
            assert_eq!(shown, expect);
        };
        let degraded = |snapshot: &mut Snapshot| {
            operator(snapshot, "dns", |operator| {
                operator.status.conditions[2].status = Status::True;
            });
        };
        check(0, &|_| {}, "met: 4 operators and 5 nodes are healthy");
        check(30, &|_| {}, "met: 4 operators and 5 nodes are healthy");
        check(19, &degraded, "not yet");
        check(
            20,
            &degraded,
            "failed: !! operator dns is degraded: all is well (since 2026-03-01 10:00:00Z)",
        );
        check(
            0,
            &|snapshot| drop(std::sync::Arc::make_mut(&mut snapshot.nodes).remove("worker-0")),
            "failed: node worker-0 of wave canary no longer exists; end this run and start another",
        );
    }

    #[test]
    fn the_operators_that_a_failed_wave_shows_can_be_accepted() {
        for (kind, status) in [("Degraded", Status::True), ("Available", Status::False)] {
            let mut snapshot = healthy_cluster();
            operator(&mut snapshot, "dns", |operator| {
                let mut conditions = operator.status.conditions.iter_mut();
                conditions.find(|it| it.kind == kind).unwrap().status = status;
            });
            let mut health = CheckHealth { next: Some(NextStep::Other), ..CheckHealth::default() };
            let shown = judge(&snapshot, &health, &wave(), at(20), at(20)).to_string();
            health.accepted = operator_faults_in(&ActivityError::permanent("not-healthy", shown));
            assert_eq!(health.accepted.len(), 1, "{kind}");
            assert!(health.judge(&snapshot).is_met(), "{kind}");
        }
    }

    /// A workflow reads this error again at each replay.
    #[test]
    fn the_error_of_a_failed_wave_is_read_as_released() {
        let released = "!! operator dns is not available: no pods; slow: operator ingress is \
                        degraded: one pod; operator etcd is progressing: a new revision";
        let expected = [
            FindingKey::new("operators", "operator dns", "unavailable"),
            FindingKey::new("operators", "operator ingress", "degraded"),
        ];
        let error = ActivityError::permanent("not-healthy", released);
        assert_eq!(operator_faults_in(&error), AcceptedFindings::from(expected));
    }

    #[test]
    fn a_runner_that_was_away_blames_the_soak_only_for_what_happened_in_it() {
        for (incident, now, is_repeated, expected) in [
            (None, 32, false, true),
            (Some(50), 52, false, true),
            (Some(20), 3000, false, true),
            (Some(2000), 3000, false, false),
            (None, 3000, false, false),
            (None, 3000, true, true),
        ] {
            let soak = EndedSoak { ended_at: at(30), is_repeated };
            assert_eq!(soak.counts(incident.map(at), at(now)), expected, "{incident:?} {now}");
        }
    }

    #[test]
    fn a_wave_is_judged_by_the_nodes_that_it_still_has() {
        let mut wave = wave();
        wave.nodes.push(wave.nodes[0].clone());
        wave.nodes[0].name = "worker-9".into();
        assert_eq!(gone(&healthy_cluster(), &wave), None);
    }
}
