//! The backups of a running simulation.

use std::sync::Arc;

use serde_json::Value;
use windlass_sim_common::store::ApiError;
use windlass_sim_common::store::resources::{HOSTEDCLUSTERS, VELERO_BACKUPS};
use windlass_sim_common::world::json::name;
use windlass_sim_common::world::shape::hosted_backup::BackupFault;

use super::agents::AgentBindings;
use super::backups::VeleroBackups;
use super::bucket::Bucket;
use super::identity::AwsIdentity;
use super::names::{ApiNames, ServiceRoutes, SharedChanges};
use super::oadp;
use super::records::RecoveryRecords;
use super::recovery::RestoredClusters;
use super::restores::VeleroRestores;
use super::staging::{BackupStaging, SourceResumer, vendor_backup};
use super::sync::BucketSync;
use super::teardown::ClusterTeardown;
use crate::context::HostedController;
use crate::etcd::EtcdClusters;
use crate::state::HostedState;

/// The bucket, the DNS names and the OIDC documents. Hosted clusters are named without their
/// namespace.
#[derive(Clone, Debug)]
pub struct HostedBackups {
    state: Arc<HostedState>,
    etcd: EtcdClusters,
    bucket: Bucket,
    records: RecoveryRecords,
}

impl HostedBackups {
    pub(crate) fn install(state: &Arc<HostedState>, etcd: &EtcdClusters) -> Result<Self, ApiError> {
        let shape = &state.shape.backup;
        for site in state.sites.iter().filter(|_| shape.installed) {
            oadp::install(site.store(), shape)?;
        }
        Ok(Self {
            state: Arc::clone(state),
            etcd: etcd.clone(),
            bucket: Bucket::default(),
            records: RecoveryRecords::default(),
        })
    }

    pub(crate) fn controllers(&self, site: usize) -> Vec<Box<dyn HostedController>> {
        let shape = &self.state.shape.backup;
        let records = || self.records.clone();
        let bucket = || self.bucket.clone();
        let backups = || VeleroBackups::new(bucket(), self.etcd.clone());
        let mut all: Vec<Box<dyn HostedController>> = vec![
            Box::new(AgentBindings),
            Box::new(ClusterTeardown::new(records())),
            Box::new(AwsIdentity(records())),
            Box::new(RestoredClusters),
            Box::new(ServiceRoutes),
        ];
        if self.state.sites.len() > 1 {
            all.push(Box::new(SharedChanges));
            if site == 0 {
                all.push(Box::new(ApiNames::new(records())));
            }
        }
        if site == 1 && shape.has(BackupFault::SourceResumes) {
            all.push(Box::new(SourceResumer::default()));
        }
        if shape.installed {
            if site == 0 {
                all.push(Box::new(BackupStaging::new(backups(), bucket())));
            }
            let restores = VeleroRestores::new(bucket(), self.etcd.clone(), records());
            all.push(Box::new(backups()));
            all.push(Box::new(restores));
            all.push(Box::new(BucketSync::new(bucket())));
        }
        all
    }

    /// Starts a Backup on the first management cluster, as `hcp create oadp-backup` does.
    pub fn back_up(&self, backup: &str, cluster: &str) -> Result<Arc<Value>, ApiError> {
        let store = self.state.sites[0].store();
        let mut all = store.list(&HOSTEDCLUSTERS).into_iter();
        let found = all
            .find(|one| name(one) == cluster)
            .ok_or_else(|| ApiError::not_found(&HOSTEDCLUSTERS, cluster))?;
        store.create(&VELERO_BACKUPS, vendor_backup(backup, &found))
    }

    /// The names of the backups in the bucket.
    pub fn stored(&self) -> Vec<String> {
        self.bucket.archives().keys().cloned().collect()
    }

    /// The management cluster that the API's DNS name leads to: 0, or 1 for the target.
    pub fn leads_to(&self, cluster: &str) -> usize {
        let facts = self.records.facts();
        let found = facts.names.iter().find(|(key, _)| key.name == cluster);
        found.map_or(0, |(_, site)| *site)
    }

    /// Whether a cluster on AWS exists and has its OIDC documents.
    pub fn has_oidc_documents(&self, cluster: &str) -> bool {
        let facts = self.records.facts();
        let infra_id = facts.infra_id(cluster);
        infra_id.is_some_and(|id| facts.oidc_documents.contains(&id))
    }

    /// Writes the OIDC documents again, as `hypershift fix dr-oidc-iam` does.
    pub fn repair_oidc(&self, cluster: &str) {
        let mut facts = self.records.facts();
        let infra_id = facts.infra_id(cluster);
        facts.oidc_documents.extend(infra_id);
        self.state.wake();
    }

    /// Restores that wrote to other hosted clusters, two control planes that served at once, and
    /// OIDC documents that are missing now.
    pub fn violations(&self) -> Vec<String> {
        let facts = self.records.facts();
        let mut all = facts.violations.clone();
        for ((key, _), infra_id) in &facts.oidc_users {
            if !facts.oidc_documents.contains(infra_id) {
                all.insert(format!("hosted cluster {key} has lost its OIDC documents"));
            }
        }
        all.into_iter().collect()
    }
}
