//! The signers of the kubelets' client CA. Each is rotated on schedule, and the old certificate
//! stays listed until it expires.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use super::informer::ChangeSet;
use super::{Controller, ReconcileContext, earlier};
use crate::store::resources::{CLUSTEROPERATORS, MACHINECONFIGPOOLS, SECRETS};
use crate::world::json::{name, time};
use crate::world::operators::ordinal_of;
use crate::world::signers::{Certificate, SIGNERS};

/// Rotates the signers' certificates.
#[derive(Default)]
pub struct Certificates {
    /// The renewal plan for each signer's current certificate.
    plans: BTreeMap<usize, Renewal>,
}

/// When a certificate is rotated; depends on its operator's release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Renewal {
    ends: DateTime<Utc>,
    ordinal: u64,
    due: Option<DateTime<Utc>>,
}

impl Renewal {
    /// A certificate already past its rotation time has broken rotation: it just expires.
    fn of(certificate: &Certificate, ordinal: u64, now: DateTime<Utc>) -> Self {
        let due = certificate.renewal(ordinal).filter(|_| certificate.last_renewal() > now);
        Self { ends: certificate.ends, ordinal, due }
    }
}

impl Controller for Certificates {
    fn name(&self) -> &'static str {
        "certificates"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        change_set.of(&SECRETS) || change_set.of(&CLUSTEROPERATORS)
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        let ordinal = ordinal_of(cx.store, "kube-apiserver");
        let before = cx.shared.client_ca.clone();
        let rotating =
            SIGNERS.iter().enumerate().filter_map(|(index, signer)| Some((index, signer.secret?)));
        let due = rotating.fold(None, |due, (signer, (ns, secret))| {
            earlier(due, self.rotate(cx, signer, ns, secret, ordinal))
        });
        cx.shared.client_ca.forget_ended(cx.now);
        if cx.shared.client_ca != before {
            publish(cx);
        }
        earlier(due, cx.shared.client_ca.next_end(cx.now))
    }
}

impl Certificates {
    /// Rotates a signer's certificate if due; returns the next due time.
    fn rotate(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        signer: usize,
        ns: &str,
        secret: &str,
        ordinal: u64,
    ) -> Option<DateTime<Utc>> {
        let held = cx.store.get(&SECRETS, Some(ns), secret)?;
        let at = |edge: &str| {
            time(&held, &format!("/metadata/annotations/auth.openshift.io~1certificate-not-{edge}"))
        };
        cx.shared.client_ca.correct(signer, at("before")?, at("after")?);
        let plan = |cx: &ReconcileContext<'_>| {
            cx.shared.client_ca.current(signer).map(|c| Renewal::of(c, ordinal, cx.now))
        };
        let known = self
            .plans
            .get(&signer)
            .copied()
            .filter(|p| Some(p.ends) == at("after") && p.ordinal == ordinal);
        let mut renewal = known.or_else(|| plan(cx))?;
        if renewal.due.is_some_and(|due| due <= cx.now) {
            cx.shared.client_ca.renew(signer, ordinal, cx.now);
            let annotations = cx.shared.client_ca.current(signer)?.annotations();
            cx.modify(&SECRETS, Some(ns), secret, |s| {
                s["metadata"]["annotations"] = annotations;
            });
            renewal = plan(cx)?;
        }
        self.plans.insert(signer, renewal);
        renewal.due
    }
}

/// Publishes the bundle to the pools that list it. Their nodes get it without a rollout, even if
/// paused.
fn publish(cx: &ReconcileContext<'_>) {
    let expirys = cx.shared.client_ca.expirys();
    for pool in cx
        .store
        .list(&MACHINECONFIGPOOLS)
        .iter()
        .filter(|pool| pool["status"]["certExpirys"].is_array())
    {
        cx.modify(&MACHINECONFIGPOOLS, None, name(pool), |p| {
            p["status"]["certExpirys"] = expirys.clone();
        });
    }
}
