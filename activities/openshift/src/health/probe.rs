use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, waits};
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};

use super::finding::{ProbeFinding, ProbeState};
use super::spec::HealthProbes;
use super::{command, http_probe, prometheus};

/// One bad response during a load balancer failover is noise; three in a row are not.
const TRIES: u32 = 3;

const BETWEEN_TRIES: Duration = Duration::from_secs(20);

/// Runs every probe, and fails permanently if one stays unhealthy.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ProbeHealth {
    pub probes: HealthProbes,
    /// The subject: `wave canary`.
    pub label: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ProbesPassed {
    /// Each probe's result.
    pub evidence: Vec<String>,
}

impl ClusterActivity for ProbeHealth {
    card!("probe-health", Observe, BetweenRounds);
    const PLANNING: Planning<Self> = Planning::Assume;
    const DISPLAY_FIELDS: &'static [&'static str] = &["label"];
    type Output = ProbesPassed;

    fn summary(&self) -> String {
        format!("run the health probes for {}", self.label)
    }

    fn assumed(&self) -> Option<ProbesPassed> {
        Some(ProbesPassed { evidence: vec![ASSUMED.to_owned()] })
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    /// Three rounds of the longest command.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<ProbesPassed, ActivityError> {
        let findings = poll::until(&cx, BETWEEN_TRIES, Limit::Looks(TRIES), || async {
            let findings = look(&cx, &self).await;
            let troubles =
                describe(findings.iter().filter(|finding| finding.state != ProbeState::Healthy));
            if troubles.is_empty() {
                return Ok(Look::Done(findings));
            }
            Ok(Look::NotYet { why: format!("retrying: {troubles}"), at_limit: Ok(findings) })
        })
        .await?;
        judge(&findings)
    }
}

async fn look(cx: &ActivityContext<Cluster>, step: &ProbeHealth) -> Vec<ProbeFinding> {
    let ProbeHealth { probes, label } = step;
    let cluster = cx.world();
    let alerts = async {
        match &probes.prometheus {
            Some(probe) => Some(prometheus::look(cluster, probe).await),
            None => None,
        }
    };
    let answers = join_all(probes.http.iter().map(|probe| http_probe::look(cluster, probe)));
    let command = |probe| command::look(probe, cluster, cx.attempt().run, label);
    let commands = join_all(probes.commands.iter().map(command));
    let (alerts, answers, commands) = futures::join!(alerts, answers, commands);
    alerts.into_iter().chain(answers).chain(commands).collect()
}

fn judge(findings: &[ProbeFinding]) -> Result<ProbesPassed, ActivityError> {
    let of = |state: ProbeState| findings.iter().filter(move |finding| finding.state == state);
    if of(ProbeState::Unhealthy).next().is_some() {
        let message = describe(of(ProbeState::Unhealthy).chain(of(ProbeState::Unknown)));
        return Err(ActivityError::permanent("not-well", message));
    }
    if of(ProbeState::Unknown).next().is_some() {
        return Err(ActivityError::transient("not-known", describe(of(ProbeState::Unknown))));
    }
    let mut evidence: Vec<String> = findings.iter().map(ToString::to_string).collect();
    if evidence.is_empty() {
        evidence.push("no probes are configured".to_owned());
    }
    Ok(ProbesPassed { evidence })
}

fn describe<'a>(findings: impl Iterator<Item = &'a ProbeFinding>) -> String {
    findings.map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use windlass_engine::FailureKind;

    use super::*;

    #[test]
    fn unhealthy_is_permanent_and_unknown_is_retried() {
        let check = |findings: &[ProbeFinding], expect: Result<&[&str], (FailureKind, &str)>| {
            let outcome = judge(findings)
                .map(|healthy| healthy.evidence)
                .map_err(|error| (error.kind, error.message));
            let expect = expect.map(|lines| lines.iter().map(ToString::to_string).collect());
            assert_eq!(outcome, expect.map_err(|(kind, text)| (kind, text.to_owned())));
        };
        let healthy = ProbeFinding::healthy("http shop", "answered 200");
        let unhealthy = ProbeFinding::unhealthy("command check", "ended with 1");
        let unknown = ProbeFinding::unknown("alerts", "no token");
        check(&[], Ok(&["no probes are configured"]));
        check(std::slice::from_ref(&healthy), Ok(&["http shop: answered 200"]));
        check(
            &[unknown.clone(), healthy.clone()],
            Err((FailureKind::Transient, "alerts: no token")),
        );
        check(
            &[unknown, healthy, unhealthy],
            Err((FailureKind::Permanent, "command check: ended with 1; alerts: no token")),
        );
    }
}
