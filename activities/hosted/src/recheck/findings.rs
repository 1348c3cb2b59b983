//! Collects what stands against one step of a hosted run.

use std::collections::BTreeSet;

use windlass_cluster::Cluster;
use windlass_common::card::ClusterActivity;
use windlass_common::check::{Check, FindingKey};
use windlass_common::condition::Reason;
use windlass_common::condition::health::{Bearing, HealthFinding};
use windlass_common::lasting::LastingWrite;
use windlass_common::rbac::Permission;
use windlass_engine::ActivityError;
use windlass_openshift::preflight::reconcilers;
use windlass_openshift::recheck::{Obstacle, RecheckFindings};

use crate::rbac::{OPTIONAL, for_hosted};
use crate::target::HostedRef;

pub(super) struct StepFindings<'a> {
    step: &'a str,
    pub(super) found: RecheckFindings,
}

impl<'a> StepFindings<'a> {
    pub(super) fn new(step: &'a str) -> Self {
        Self { step, found: RecheckFindings::default() }
    }

    pub(super) fn add(&mut self, checks: &[Check]) {
        self.found.add_checks(self.step, checks);
    }

    /// Keeps the reason's own advice, which says more than that of its check.
    pub(super) fn add_reason(&mut self, key: FindingKey, mut reason: Reason, bearing: Bearing) {
        let look = reason.look.as_ref().map(|it| format!("see `{it}`"));
        reason.remedy = reason.remedy.or(look);
        let finding = HealthFinding { key, reason, bearing, is_accepted: false };
        let obstacle = Obstacle::of_health(self.step, finding);
        self.found.obstacles.extend(obstacle);
    }

    pub(super) fn leave_out(&mut self, is_harmless: impl Fn(&FindingKey) -> bool) {
        let keys = self.found.obstacles.iter().map(|it| &it.key);
        let left_out = keys.filter(|key| is_harmless(key)).cloned();
        self.found.unjudged.extend(left_out);
        self.found.obstacles.retain(|it| !is_harmless(&it.key));
    }

    /// This finding does not concern the step, but has not healed either.
    pub(super) fn keep_acceptance(&mut self, key: FindingKey) {
        self.found.unjudged.insert(key);
    }

    /// For findings that the step could not get past, whatever a person says.
    pub(super) fn make_firm(&mut self, is_firm: impl Fn(&FindingKey) -> bool) {
        for obstacle in &mut self.found.obstacles {
            obstacle.is_firm |= is_firm(&obstacle.key);
        }
    }

    /// What was known of these checks still holds.
    pub(super) fn mark_unread(&mut self, checks: &[&str]) {
        let checks = checks.iter().map(|id| (*id).to_owned());
        self.found.unread.extend(checks);
    }

    /// The two checks that a plan makes of its writes: `access` and `reconcilers`.
    pub(super) async fn add_writes(
        &mut self,
        management: &Cluster,
        cluster: &HostedRef,
        mut writes: Writes,
    ) -> Result<(), ActivityError> {
        writes.permissions.retain(|one| !OPTIONAL.contains(one));
        let needed = for_hosted(writes.permissions, Some(&cluster.name));
        let access = RecheckFindings::of_access(management, self.step, needed).await;
        self.found.merge(access);
        let owners = Box::pin(reconcilers::check(management, &writes.lasting)).await?;
        self.add(owners.as_slice());
        Ok(())
    }
}

/// What a step is going to write.
#[derive(Default)]
pub(super) struct Writes {
    permissions: BTreeSet<Permission>,
    lasting: Vec<LastingWrite>,
}

impl Writes {
    pub(super) fn with<A: ClusterActivity>(mut self, write: &A) -> Self {
        self.lasting.extend(write.lasting_writes());
        self.with_rights_of::<A>()
    }

    /// For a write whose input is not known yet, or whose owners another check asks for.
    pub(super) fn with_rights_of<A: ClusterActivity>(mut self) -> Self {
        self.permissions.extend(A::permissions());
        self
    }
}
