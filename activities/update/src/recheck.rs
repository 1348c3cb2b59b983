//! The preflight of an open update, for its next step and the pools that are still behind.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{ClusterVersion, MachineConfigPool, Node, View as _};
use windlass_cluster::{Channel, Cluster, NodeName, PoolName, membership};
use windlass_common::card::ClusterActivity as _;
use windlass_common::check::{AcceptedFindings, FindingKey};
use windlass_common::condition::health::NextStep;
use windlass_common::lasting::LastingWrite;
use windlass_common::rbac::{Permission, WAIT};
use windlass_common::release::Release;
use windlass_engine::{ActivityContext, ActivityError, FailureKind};
use windlass_openshift::max_unavailable::SetMaxUnavailable;
use windlass_openshift::preflight::table::{INSTALLED_OPERATORS, RECONCILERS};
use windlass_openshift::preflight::{Preflight, RunActivities, reconcilers};
use windlass_openshift::recheck::{Obstacle, Recheck, RecheckFindings, RecheckSubject};

use crate::control_plane::{RequestUpdate, UpdateState};
use crate::target::CheckRisks;

pub type FindUpdateObstacles = Recheck<UpdateChecks>;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UpdateChecks {
    /// That of the run's start.
    pub preflight: Box<Preflight>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hop: Option<Box<NextHop>>,
    /// The next step, if it is neither a hop nor a pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other: Option<OtherStep>,
    /// In the order of their rollouts.
    pub pools: Vec<PoolName>,
    /// The pools that roll in one step with the first of those.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub beside: Vec<PoolName>,
    /// From then on, the run watches the cluster anyway.
    pub has_paused_pools: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NextHop {
    pub name: String,
    pub step: NextStep,
    pub release: Release,
    /// What the run's request is going to replace.
    pub seen: UpdateState,
    /// The cluster's list of updates counts once it follows this channel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offered_in: Option<Channel>,
}

/// A slot of operators, or the playbook of RHEL nodes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OtherStep {
    pub name: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub drains: Vec<NodeName>,
    /// The name and the kind of the hop that follows a slot, perhaps in the same window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub then_hop: Option<(String, NextStep)>,
}

/// What a slot is there to cure before its hop.
const CURED_BY_SLOTS: [&str; 2] = [INSTALLED_OPERATORS.id, "upgradeable"];

impl OtherStep {
    /// Leaves the following hop only the findings that the slot neither cures nor has itself. One
    /// that holds the hop could otherwise not be accepted for the slot.
    fn narrow(&self, found: &mut RecheckFindings) {
        let Some((hop, _)) = &self.then_hop else {
            return;
        };
        let own = found.obstacles.iter().filter(|it| it.step == self.name);
        let own: Vec<FindingKey> = own.map(|it| it.key.clone()).collect();
        found.obstacles.retain(|it| {
            let is_cured = CURED_BY_SLOTS.contains(&it.key.check.as_str());
            it.step != *hop || !is_cured && !own.contains(&it.key)
        });
        found.unjudged.extend(CURED_BY_SLOTS.map(FindingKey::plain));
    }
}

impl NextHop {
    /// Whether someone has asked for a release meanwhile. The run's request deals with that.
    fn is_preempted(&self, version: &ClusterVersion) -> bool {
        UpdateState::of(version).asked.is_some_and(|asked| {
            let is_own_start =
                self.seen.head.as_ref().is_some_and(|head| head.image == asked.image);
            !is_own_start && self.seen.asked != Some(asked)
        })
    }
}

impl UpdateChecks {
    fn named_steps(&self) -> Vec<(String, NextStep)> {
        let hop = self.hop.iter().map(|hop| (hop.name.clone(), hop.step.clone()));
        let pools = self.pools.iter().map(|pool| {
            let step = NextStep::Pool {
                pool: pool.clone(),
                max_unavailable: self.preflight.max_unavailable.get(pool).cloned(),
            };
            (format!("pool-{pool}"), step)
        });
        let other = self.other.iter();
        let other = other.flat_map(|step| {
            std::iter::once((step.name.clone(), NextStep::Other)).chain(step.then_hop.clone())
        });
        other.chain(hop).chain(pools).collect()
    }

    /// `None` unless a hop is next, whose release a channel must offer.
    pub fn risks(&self) -> Option<CheckRisks> {
        let hop = self.hop.as_ref().filter(|hop| hop.offered_in.is_some())?;
        Some(CheckRisks {
            release: hop.release.clone(),
            accepted: self.preflight.accepted_risks.clone(),
        })
    }

    fn judge_offer(&self, version: &ClusterVersion, found: &mut RecheckFindings) {
        let Some(hop) = &self.hop else { return };
        if hop.is_preempted(version) {
            found.obstacles.retain(|it| it.key.check != "version" || it.key.names_object());
            return;
        }
        let is_listed = hop.offered_in == Some(Channel::new(version.spec.channel.clone()));
        let risks = self.risks().filter(|_| is_listed);
        let Some(Err(error)) = risks.map(|risks| risks.judge(version)) else {
            return;
        };
        if error.kind == FailureKind::Permanent {
            found.obstacles.push(Obstacle {
                step: hop.name.clone(),
                is_of_partial_read: false,
                since: None,
                key: FindingKey::new(
                    "risks",
                    format!("release {}", hop.release.title()),
                    &error.code,
                ),
                text: error.message,
                remedy: Some("wait until that changes, or cancel the run first".to_owned()),
                is_firm: true,
            });
        } else {
            found.unread.insert("risks".to_owned());
        }
    }

    fn cordoned(&self, pools: &[MachineConfigPool], nodes: &[Node]) -> Vec<String> {
        let remaining = self.pools.iter().chain(&self.beside);
        let remains = |name: &str| remaining.clone().any(|it| it.as_str() == name);
        let cordoned = nodes.iter().filter(|node| {
            node.spec.unschedulable
                && !node.is_drained_by_operator()
                && membership(node, pools.iter()).is_some_and(|pool| remains(pool.name()))
        });
        cordoned.map(|node| node.name().to_owned()).collect()
    }

    /// The nodes that the next step drains, other than those of its own pool.
    fn further_drains(&self, pools: &[MachineConfigPool], nodes: &[Node]) -> Vec<NodeName> {
        let waits_beside = |node: &&Node| {
            membership(node, pools.iter()).is_some_and(|pool| {
                self.beside.iter().any(|it| it.as_str() == pool.name())
                    && node.current_config() != pool.spec.configuration.name
            })
        };
        let beside = nodes.iter().filter(waits_beside);
        let named = self.other.iter().flat_map(|step| step.drains.clone());
        named.chain(beside.map(|it| it.name().into())).collect()
    }

    /// The pauses, and what the next step writes.
    fn lasting_writes(&self) -> Vec<LastingWrite> {
        let mut writes = self.preflight.lasting_writes();
        if let Some(hop) = &self.hop {
            let request = RequestUpdate {
                release: hop.release.clone(),
                seen: hop.seen.clone(),
                accepted_risks: Vec::new(),
            };
            writes.extend(request.lasting_writes());
        } else if let Some(pool) = self.pools.first()
            && self.other.is_none()
        {
            let resize = SetMaxUnavailable {
                pool: pool.clone(),
                value: self.preflight.max_unavailable.get(pool).cloned(),
            };
            writes.extend(resize.lasting_writes());
        }
        writes
    }
}

impl RecheckSubject for UpdateChecks {
    const ACTIVITY: &'static str = "find-update-obstacles";

    fn steps(&self) -> Vec<String> {
        let steps = self.named_steps().into_iter();
        steps.map(|(name, _)| name).collect()
    }

    fn watched_step(&self) -> Option<NextStep> {
        let (_, next) = self.named_steps().into_iter().next()?;
        Some(next)
    }

    fn step_of_pool(&self, pool: &PoolName) -> Option<String> {
        let lead = self.pools.first().filter(|_| self.beside.contains(pool));
        let named = self.pools.iter().find(|it| *it == pool).or(lead)?;
        Some(format!("pool-{named}"))
    }

    fn is_point_of_no_return(&self) -> bool {
        self.hop.is_some()
    }

    fn watches_by_day(&self) -> bool {
        self.has_paused_pools
    }

    fn permissions() -> Vec<Permission> {
        [Preflight::permissions(), WAIT.to_vec()].concat()
    }

    async fn find(
        &self,
        cx: &ActivityContext<Cluster>,
        accepted: &AcceptedFindings,
        activities: &RunActivities,
    ) -> Result<RecheckFindings, ActivityError> {
        let facts = self.preflight.read(cx, activities, true).await?;
        let version = facts.version.clone();
        let steps = self.named_steps();
        let cordoned = self.cordoned(&facts.pools, &facts.nodes);
        let drains = self.further_drains(&facts.pools, &facts.nodes);
        let mut found = self.preflight.judge_steps_draining(facts, &steps, &drains, accepted);
        found.cordoned = cordoned;
        if let Some(other) = &self.other {
            other.narrow(&mut found);
        }
        self.judge_offer(&version, &mut found);
        if let Some((next, _)) = steps.first()
            && !self.preflight.accepts(RECONCILERS.id)
        {
            let writes = self.lasting_writes();
            if let Ok(check) = Box::pin(reconcilers::check(cx.world(), &writes)).await {
                found.add_checks(next, check.as_slice());
            } else {
                found.unread.insert(RECONCILERS.id.to_owned());
            }
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::testing::fixtures::{condition, healthy};
    use windlass_cluster::testing::{FakeApiServer, POOLS, attempt};
    use windlass_cluster::views::{ConditionalRisk, ConditionalUpdate, Status};
    use windlass_common::release::Minor;
    use windlass_common::testing::{offer, release};

    use super::*;

    fn checks() -> UpdateChecks {
        UpdateChecks {
            preflight: Box::new(Preflight::new(Minor::new(4, 18), 14)),
            hop: Some(Box::new(NextHop {
                name: "hop-1".to_owned(),
                step: NextStep::Hop,
                release: release("4.17.9"),
                seen: UpdateState::of(healthy().version().unwrap()),
                offered_in: Some(Channel::new("eus-4.18".to_owned())),
            })),
            other: None,
            pools: vec!["worker".into()],
            beside: Vec::new(),
            has_paused_pools: false,
        }
    }

    #[test]
    fn a_cordon_is_named_only_in_a_remaining_pool() {
        let snapshot = healthy();
        let pools: Vec<_> = snapshot.pools.values().map(|it| (**it).clone()).collect();
        let mut nodes: Vec<Node> = snapshot.nodes.values().map(|it| (**it).clone()).collect();
        for node in &mut nodes {
            node.spec.unschedulable = ["master-0", "worker-1"].contains(&node.name());
        }
        assert_eq!(checks().cordoned(&pools, &nodes), ["worker-1"]);
    }

    #[test]
    fn the_next_step_drains_the_waiting_nodes_of_the_pools_beside_it() {
        let snapshot = healthy();
        let mut pools: Vec<_> = snapshot.pools.values().map(|it| (**it).clone()).collect();
        let nodes: Vec<Node> = snapshot.nodes.values().map(|it| (**it).clone()).collect();
        let beside = UpdateChecks { beside: vec!["worker".into()], ..checks() };
        assert!(beside.further_drains(&pools, &nodes).is_empty());
        for pool in &mut pools {
            pool.spec.configuration.name = "new".to_owned();
        }
        let drains = beside.further_drains(&pools, &nodes);
        assert!(drains.contains(&"worker-0".into()) && !drains.contains(&"master-0".into()));
        assert!(checks().further_drains(&pools, &nodes).is_empty());
    }

    #[test]
    fn a_slot_names_what_it_does_not_cure_before_the_next_hop() {
        let slot = OtherStep {
            name: "slot".to_owned(),
            drains: Vec::new(),
            then_hop: Some(("hop-2".to_owned(), NextStep::Hop)),
        };
        let obstacles = [
            ("slot", "operators"),
            ("hop-2", "operators"),
            ("hop-2", "installed-operators"),
            ("hop-2", "budgets"),
        ]
        .map(|(step, check)| json!({"step": step, "check": check, "object": "a", "symptom": "b", "text": ""}));
        let mut found: RecheckFindings =
            serde_json::from_value(json!({"obstacles": obstacles})).unwrap();
        slot.narrow(&mut found);
        let left = found.obstacles.iter();
        let left: Vec<_> = left.map(|it| (&*it.step, &*it.key.check)).collect();
        assert_eq!(left, [("slot", "operators"), ("hop-2", "budgets")]);

        let checks = UpdateChecks { hop: None, other: Some(slot), ..checks() };
        assert_eq!(checks.steps(), ["slot", "hop-2", "pool-worker"]);
    }

    #[test]
    fn a_hop_needs_its_offer_once_the_channel_is_set() {
        type Row = (&'static str, fn(&mut ClusterVersion));
        let rows: &[Row] = &[
            ("edge-withdrawn", |_| {}),
            ("", |it| {
                it.status.available_updates = Some(vec![offer("4.17.9", &[])]);
            }),
            ("", |it| it.spec.channel.clear()),
            ("", |it| {
                it.spec.desired_update = serde_json::from_value(json!({"image": "other"})).unwrap();
            }),
            ("new-risk", |it| {
                it.status.conditional_updates = vec![ConditionalUpdate {
                    release: offer("4.17.9", &[]),
                    risks: vec![ConditionalRisk {
                        name: "SlowBoot".to_owned(),
                        ..ConditionalRisk::default()
                    }],
                    conditions: vec![condition("Recommended", Status::False, "")],
                }];
            }),
            ("unread", |it| {
                it.status.available_updates = None;
                it.status.conditions.clear();
            }),
        ];
        for (expect, edit) in rows {
            let mut version = healthy().version().unwrap().clone();
            "eus-4.18".clone_into(&mut version.spec.channel);
            version.status.available_updates = Some(vec![offer("4.17.8", &[])]);
            edit(&mut version);
            let mut found = RecheckFindings::default();
            checks().judge_offer(&version, &mut found);
            let firm = found.obstacles.iter().filter(|it| it.is_firm);
            let symptoms = firm.map(|it| it.key.symptom.as_str());
            let said: String = symptoms.chain(found.unread.iter().map(|_| "unread")).collect();
            assert_eq!(said, *expect);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_reconciler_is_found_with_few_requests() {
        let server = FakeApiServer::healthy();
        server.edit(POOLS, "worker", |pool| {
            pool["spec"]["paused"] = json!(false);
            pool["metadata"]["managedFields"] = json!([{
                "manager": "argocd-controller",
                "operation": "Apply",
                "fieldsV1": {"f:spec": {"f:paused": {}}},
            }]);
        });
        let cluster = server.cluster().await;
        let (cx, _) = attempt(&cluster);
        let before = server.requests().len();
        let activities = RunActivities { required: Vec::new(), known: Vec::new() };
        let found = checks().find(&cx, &AcceptedFindings::new(), &activities).await.unwrap();
        let is_found = |it: &Obstacle| it.key.check == RECONCILERS.id;
        assert!(found.obstacles.iter().any(is_found), "{found:?}");
        assert!(server.requests().len() - before < 45, "{:#?}", server.requests());
    }
}
