//! The kubelets' client CAs: certificate lifetimes and rotation schedules.

use chrono::{DateTime, SubsecRound as _, TimeDelta, Utc};
use serde_json::{Value, json};

use crate::clock::rfc3339;

/// The operator namespace that holds most signers.
const KUBE_APISERVER: &str = "openshift-kube-apiserver-operator";
/// The namespace of the signers for the kubelets' own certificates.
const KUBE_CONTROLLER_MANAGER: &str = "openshift-kube-controller-manager-operator";

/// One CA in the bundle.
pub(crate) struct Signer {
    /// Namespace and name of the Secret with its current certificate; `None` for an
    /// installer-created one that never rotates.
    pub(crate) secret: Option<(&'static str, &'static str)>,
    /// The subject set by the installer; `None` if the operator also created the first certificate.
    installed: Option<&'static str>,
    /// Lifetime of the first certificate.
    first_days: i64,
    /// Lifetimes for later certificates, by the first minor release they apply to.
    lifetimes: &'static [CertificateLifetime],
}

/// A certificate's lifetime and rotation age, in days.
#[derive(Clone, Copy)]
struct CertificateLifetime {
    since: u64,
    days: i64,
    refresh_days: i64,
}

const fn lifetime(since: u64, days: i64, refresh_days: i64) -> CertificateLifetime {
    CertificateLifetime { since, days, refresh_days }
}

/// The signer that kubelets use to authenticate the API server.
pub(crate) const TO_KUBELET: usize = 3;

/// In bundle order.
pub(crate) const SIGNERS: [Signer; 7] = [
    Signer {
        secret: None,
        installed: Some("admin-kubeconfig-signer"),
        first_days: 3650,
        lifetimes: &[],
    },
    Signer {
        secret: Some((KUBE_CONTROLLER_MANAGER, "csr-signer")),
        installed: None,
        first_days: 1,
        lifetimes: &[lifetime(0, 30, 15)],
    },
    Signer {
        secret: Some((KUBE_CONTROLLER_MANAGER, "csr-signer-signer")),
        installed: Some("kubelet-signer"),
        first_days: 1,
        lifetimes: &[lifetime(0, 60, 30)],
    },
    Signer {
        secret: Some((KUBE_APISERVER, "kube-apiserver-to-kubelet-signer")),
        installed: Some("kube-apiserver-to-kubelet-signer"),
        first_days: 365,
        lifetimes: &[lifetime(0, 365, 292), lifetime(19, 365, 30), lifetime(22, 365, 292)],
    },
    Signer {
        secret: Some((KUBE_APISERVER, "kube-control-plane-signer")),
        installed: Some("kube-control-plane-signer"),
        first_days: 365,
        lifetimes: &[lifetime(0, 60, 30)],
    },
    Signer {
        secret: None,
        installed: Some("kubelet-bootstrap-kubeconfig-signer"),
        first_days: 3650,
        lifetimes: &[],
    },
    Signer {
        secret: Some((KUBE_APISERVER, "node-system-admin-signer")),
        installed: None,
        first_days: 365,
        lifetimes: &[lifetime(0, 365, 292), lifetime(19, 1095, 876)],
    },
];

impl Signer {
    fn lifetime(&self, ordinal: u64) -> Option<CertificateLifetime> {
        self.lifetimes.iter().rev().find(|lifetime| lifetime.since <= ordinal).copied()
    }

    /// The common name of a certificate issued at this time.
    fn renewed(&self, at: DateTime<Utc>) -> String {
        match self.secret {
            Some((_, "csr-signer")) => format!("kube-csr-signer_@{}", at.timestamp()),
            Some((namespace, name)) => format!("{namespace}_{name}@{}", at.timestamp()),
            None => String::new(),
        }
    }
}

/// A certificate of the bundle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Certificate {
    /// Its index in [`SIGNERS`].
    pub(crate) signer: usize,
    subject: String,
    pub(crate) starts: DateTime<Utc>,
    pub(crate) ends: DateTime<Utc>,
}

impl Certificate {
    /// When it is rotated: after the release's period, or at the latest with a fifth of its
    /// lifetime left.
    pub(crate) fn renewal(&self, ordinal: u64) -> Option<DateTime<Utc>> {
        let lifetime = SIGNERS[self.signer].lifetime(ordinal)?;
        Some((self.starts + TimeDelta::days(lifetime.refresh_days)).min(self.last_renewal()))
    }

    /// When a fifth of its lifetime is left. Past this point, its rotation is broken.
    pub(crate) fn last_renewal(&self) -> DateTime<Utc> {
        self.ends - (self.ends - self.starts) / 5
    }

    /// The annotations of the Secret that holds it.
    pub(crate) fn annotations(&self) -> Value {
        let issuer = self.subject.trim_start_matches("CN=").split(',').next();
        json!({
            "auth.openshift.io/certificate-issuer": issuer,
            "auth.openshift.io/certificate-not-before": rfc3339(self.starts),
            "auth.openshift.io/certificate-not-after": rfc3339(self.ends),
        })
    }
}

/// The kubelets' client CA bundle, without expired certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientCa {
    pub(crate) certificates: Vec<Certificate>,
}

impl ClientCa {
    /// The bundle of a cluster installed at `installed`. Its API server signer expires in
    /// `signer_days`.
    pub(crate) fn grown(
        installed: DateTime<Utc>,
        signer_days: i64,
        ordinal: u64,
        now: DateTime<Utc>,
    ) -> Self {
        // Certificates have one-second precision.
        let installed = installed.trunc_subsecs(0);
        let now = now.trunc_subsecs(0);
        let mut bundle = Self::default();
        for (index, signer) in SIGNERS.iter().enumerate() {
            let starts = if index == TO_KUBELET {
                now + TimeDelta::days(signer_days - signer.first_days)
            } else {
                installed
            };
            let subject = signer.installed.map_or_else(
                || format!("CN={}", signer.renewed(starts)),
                |cn| format!("CN={cn},OU=openshift"),
            );
            let first = Certificate {
                signer: index,
                subject,
                starts,
                ends: starts + TimeDelta::days(signer.first_days),
            };
            // An overdue signer has broken rotation.
            let broken = index == TO_KUBELET && first.last_renewal() <= now;
            bundle.certificates.push(first);
            while let Some(at) = bundle
                .current(index)
                .and_then(|c| c.renewal(ordinal))
                .filter(|at| *at <= now && !broken)
            {
                bundle.renew(index, ordinal, at);
            }
        }
        bundle.forget_ended(now);
        bundle
    }

    /// The certificate that a signer signs with.
    pub(crate) fn current(&self, signer: usize) -> Option<&Certificate> {
        self.certificates.iter().rfind(|c| c.signer == signer)
    }

    /// Updates a signer's current certificate from its Secret.
    pub(crate) fn correct(&mut self, signer: usize, starts: DateTime<Utc>, ends: DateTime<Utc>) {
        if let Some(current) = self.certificates.iter_mut().rfind(|c| c.signer == signer) {
            (current.starts, current.ends) = (starts, ends);
        }
    }

    /// Gives a signer a new certificate; the old one stays in the bundle until it expires.
    pub(crate) fn renew(&mut self, signer: usize, ordinal: u64, now: DateTime<Utc>) {
        let Some(lifetime) = SIGNERS[signer].lifetime(ordinal) else {
            return;
        };
        let now = now.trunc_subsecs(0);
        let subject = format!("CN={}", SIGNERS[signer].renewed(now));
        let place = self.certificates.partition_point(|c| c.signer <= signer);
        let ends = now + TimeDelta::days(lifetime.days);
        self.certificates.insert(place, Certificate { signer, subject, starts: now, ends });
    }

    /// Drops expired certificates, except each signer's current one.
    pub(crate) fn forget_ended(&mut self, now: DateTime<Utc>) {
        let successor = |all: &[Certificate], at: usize| {
            all.get(at + 1).is_some_and(|next| next.signer == all[at].signer)
        };
        let all = std::mem::take(&mut self.certificates);
        let keep = (0..all.len()).filter(|at| all[*at].ends > now || !successor(&all, *at));
        self.certificates = keep.map(|at| all[at].clone()).collect();
    }

    /// When the next certificate is dropped.
    pub(crate) fn next_end(&self, now: DateTime<Utc>) -> Option<DateTime<Utc>> {
        self.certificates.iter().map(|c| c.ends).filter(|ends| *ends > now).min()
    }

    /// `status.certExpirys` of a pool.
    pub fn expirys(&self) -> Value {
        let entry = |c: &Certificate| {
            json!({
                "bundle": "KubeAPIServerServingCAData",
                "subject": c.subject,
                "expiry": rfc3339(c.ends),
            })
        };
        self.certificates.iter().map(entry).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(ordinal: u64, signer_days: i64, name: &str, expected: &[i64]) {
        let now = DateTime::UNIX_EPOCH + TimeDelta::days(20_000);
        let bundle = ClientCa::grown(now - TimeDelta::days(115), signer_days, ordinal, now);
        let days: Vec<i64> = bundle
            .certificates
            .iter()
            .filter(|c| c.subject.contains(name))
            .map(|c| (c.ends - now).num_days())
            .collect();
        assert_eq!(days, expected, "{name} at {ordinal}");
    }

    #[test]
    fn signer_lifetimes_and_rotation_match_their_operators() {
        check(16, 250, "kube-csr-signer_@", &[5, 20]);
        check(16, 250, "csr-signer-signer@", &[5, 35]);
        check(16, 250, "kubelet-signer,", &[250]);
        check(16, 250, "kube-control-plane-signer", &[250, 5, 35]);
        check(16, 250, "node-system-admin-signer@", &[250]);
        check(16, 20, "kube-apiserver-to-kubelet-signer", &[20]);
        check(16, 20, "admin-kubeconfig-signer", &[3535]);
        // From 4.19 to 4.21 it is replaced each month.
        check(20, 250, "kube-apiserver-to-kubelet-signer", &[250, 280, 310, 340]);
        check(22, 250, "kube-apiserver-to-kubelet-signer", &[250]);
    }

    #[test]
    fn an_old_certificate_stays_until_it_expires() {
        let start = DateTime::UNIX_EPOCH;
        let mut bundle = ClientCa::grown(start, 365, 16, start);
        let csr = 1;
        let count =
            |bundle: &ClientCa| bundle.certificates.iter().filter(|c| c.signer == csr).count();
        bundle.renew(csr, 16, start + TimeDelta::hours(20));
        bundle.forget_ended(start + TimeDelta::hours(23));
        assert_eq!(count(&bundle), 2);
        bundle.forget_ended(start + TimeDelta::hours(25));
        assert_eq!(count(&bundle), 1);
        bundle.forget_ended(start + TimeDelta::days(60));
        assert_eq!(count(&bundle), 1, "the current one stays");
        assert!(bundle.certificates.is_sorted_by_key(|c| c.signer));
    }
}
