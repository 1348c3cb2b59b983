//! The time between a request for a release and the cluster's verdict on it.
//!
//! While it fetches a release, the cluster says nothing: `ReleaseAccepted` stays as it was, and
//! `observedGeneration` lags by minutes. So only a condition that names the image counts.

use std::time::Duration;

use windlass_cluster::Snapshot;
use windlass_cluster::views::ClusterVersion;
use windlass_engine::Timestamp;

use super::recorded::{UPDATE, refusal_reason};
use super::refusal::{RejectionOutlook, ReleaseRejection, refusal};
use super::{Concern, Reason, Verdict};
use crate::release::Release;

/// How long a final refusal must last.
const REFUSAL_LIMIT: Duration = Duration::from_secs(60);
/// The same for one that is older than the wait. Its cause may have been fixed since, and the
/// cluster tries again within four minutes.
const NEXT_ATTEMPT: Duration = Duration::from_mins(5);
/// Allows three attempts to fetch a release, at up to four minutes each.
const RETRY_LIMIT: Duration = Duration::from_mins(15);
/// An etcd backup takes minutes; after an hour it needs investigating.
const PREPARATION_LIMIT: Duration = Duration::from_hours(1);

/// Why a requested release is not the cluster's target yet.
pub(super) fn not_accepted(version: &ClusterVersion, release: &Release) -> Option<Verdict> {
    if version.status.desired.image == release.image {
        return None;
    }
    let Some(refused) = version.refusal_of(&release.image) else {
        let what = "is not accepted yet: the cluster fetches and verifies the release, and says \
                    nothing for up to four minutes";
        let look = "oc -n openshift-cluster-version get pods,events".to_owned();
        return Some(Verdict::not_yet(Reason::waiting(UPDATE, what).look(look)));
    };
    let ReleaseRejection { outlook, cause } = refusal(refused);
    let (what, concern) = match outlook {
        RejectionOutlook::Passes => ("is not accepted yet", Concern::Waiting),
        RejectionOutlook::Retried => {
            ("is not accepted yet, the cluster is retrying", Concern::Broken)
        }
        RejectionOutlook::Final => ("is refused so far", Concern::Broken),
    };
    let reason = Reason::waiting(UPDATE, format!("{what}: {cause}"));
    Some(Verdict::not_yet(reason.since(refused.since()).graded(concern)))
}

/// Times how long a request stays unaccepted, from our first look: the cluster dates neither a
/// request nor its further attempts.
pub struct UpdateAcceptance {
    since: Option<Timestamp>,
    at_least: Duration,
}

impl UpdateAcceptance {
    pub fn new(at_least: Duration) -> Self {
        Self { since: None, at_least }
    }

    /// The failure, once the cluster has had its time.
    pub fn late(&mut self, snapshot: &Snapshot, release: &Release) -> Option<Verdict> {
        let version = snapshot.version()?;
        let asked = version.spec.desired_update.as_ref();
        if asked.is_none_or(|asked| asked.image != release.image)
            || version.status.desired.image == release.image
        {
            self.since = None;
            return None;
        }
        let began = *self.since.get_or_insert(snapshot.now);
        let title = release.title();
        let (due, message) = if let Some(refused) = version.refusal_of(&release.image) {
            let ReleaseRejection { outlook, cause } = refusal(refused);
            let fresh = refused.since().filter(|at| at.plus(REFUSAL_LIMIT) > began);
            let due = match (outlook, fresh) {
                (RejectionOutlook::Passes, _) => began.plus(PREPARATION_LIMIT.max(self.at_least)),
                (RejectionOutlook::Retried, _) => began.plus(RETRY_LIMIT.max(self.at_least)),
                (RejectionOutlook::Final, Some(at)) => at.plus(REFUSAL_LIMIT),
                (RejectionOutlook::Final, None) => began.plus(NEXT_ATTEMPT),
            };
            let reason = refusal_reason(&refused.reason);
            let message = format!(
                "the cluster refuses the update to {title} {reason}: {cause}; fix the cause, \
                 then retry"
            );
            (due, message)
        } else {
            let message = format!(
                "the cluster did not start the update to {title} within {} min and is still at {}; \
                 check `oc -n openshift-cluster-version logs deployment/cluster-version-operator`, \
                 then retry",
                RETRY_LIMIT.as_secs() / 60,
                version.status.desired.version
            );
            (began.plus(RETRY_LIMIT.max(self.at_least)), message)
        };
        let code = "update-refused";
        (snapshot.now >= due).then_some(Verdict::Failed { code, message })
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{at, condition, healthy, version};
    use windlass_cluster::views::{DesiredUpdate, Status};

    use super::*;
    use crate::testing::release;

    /// 4.17.9 is requested and not observed; `refused` is the release, minute, reason and cause.
    fn requested(refused: Option<(&str, i64, &str, &str)>) -> Snapshot {
        let mut snapshot = healthy();
        version(&mut snapshot, |version| {
            version.metadata.generation = Some(100);
            version.spec.desired_update =
                Some(DesiredUpdate { image: release("4.17.9").image, ..DesiredUpdate::default() });
            if let Some((of, minute, reason, cause)) = refused {
                let message = format!("image={:?} {cause}", release(of).image);
                let mut status = condition("ReleaseAccepted", Status::False, &message);
                status.reason = reason.to_owned();
                status.last_transition_time = Some(at(minute).to_datetime());
                version.status.conditions = vec![status];
            }
        });
        snapshot
    }

    /// upstream: observed-generation-lags
    #[test]
    fn a_refusal_counts_by_its_image_and_from_the_start_of_the_wait() {
        let check = |refused, says: &str, fails_after: i64, with: &str| {
            let mut snapshot = requested(refused);
            let wanted = release("4.17.9");
            let rejection = not_accepted(snapshot.version().unwrap(), &wanted).unwrap();
            assert!(rejection.to_string().contains(says), "{rejection}");
            let mut acceptance = UpdateAcceptance::new(Duration::ZERO);
            let failed = (0..100).find_map(|minute| {
                snapshot.now = at(minute);
                Some((minute, acceptance.late(&snapshot, &wanted)?.to_string()))
            });
            let (minute, message) = failed.unwrap();
            assert_eq!(minute, fails_after, "{message}");
            assert!(message.contains(with), "{message}");
        };
        let silent = "fetches and verifies the release";
        check(None, silent, 15, "did not start the update to 4.17.9");
        let earlier = Some(("4.17.8", -5, "LoadPayload", "broken"));
        check(earlier, silent, 15, "did not start");
        let broken = |minute| Some(("4.17.9", minute, "LoadPayload", "broken"));
        check(broken(0), "!! the update is refused so far", 1, "broken");
        check(broken(-90), "!! the update is refused so far", 5, "broken");
        let hangs = Some(("4.17.9", 0, "RetrievePayload", "deadline exceeded"));
        check(hangs, "is retrying", 15, "deadline exceeded");
        let unsigned = Some(("4.17.9", 0, "RetrievePayload", "cannot be verified"));
        check(unsigned, "is retrying", 15, "signature store");
        let backup = "Precondition \"EtcdRecentBackup\" failed because of \"Running\": soon";
        let backup = Some(("4.17.9", 0, "PreconditionChecks", backup));
        check(backup, "taking an etcd backup first", 60, "soon");
    }
}
