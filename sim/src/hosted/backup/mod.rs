//! Backups and restores of hosted clusters, and their deletion.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::context::HostedController;
use super::etcd::SimHostedEtcd;
use super::state::HostedState;
use crate::store::ApiError;

/// The backup tool and its initial state.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BackupShape {}

/// The backups of all management clusters.
#[derive(Clone, Debug)]
pub struct SimHostedBackups;

impl SimHostedBackups {
    pub(crate) fn install(_: &Arc<HostedState>, _: &SimHostedEtcd) -> Result<Self, ApiError> {
        Ok(Self)
    }

    pub(crate) fn controllers(&self, _site: usize) -> Vec<Box<dyn HostedController>> {
        vec![]
    }

    pub fn violations(&self) -> Vec<String> {
        vec![]
    }
}
