//! What `windlass snapshot` keeps of a cluster: what rehearsals and plans need, and no secrets.
//!
//! A build without the simulator writes snapshots too, so this crate depends on no other of ours.

mod for_plans;
mod kinds;

pub use for_plans::{PLAN_KINDS, drop_unused_packages, has_plan_kinds, is_only_for_plans};
pub use kinds::{CaptureScope, CapturedKind, KINDS};

use chrono::{DateTime, Utc};
use serde::Serialize;
use serde_json::Value;

/// The value of a snapshot's field `windlass`.
pub const MARK: &str = "cluster-snapshot";
/// The format of this build.
pub const FORMAT: u32 = 1;

/// A snapshot as it is written. The simulator reads it, and fields that people add by hand.
#[derive(Debug, Serialize)]
pub struct Capture {
    windlass: &'static str,
    format: u32,
    /// The windlass build that took it.
    pub build: &'static str,
    /// By the cluster's clock.
    pub taken: DateTime<Utc>,
    /// Failed reads and their reasons.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<String>,
    pub objects: Vec<Value>,
}

impl Capture {
    /// An empty snapshot of this moment.
    pub fn new(taken: DateTime<Utc>) -> Self {
        Self {
            windlass: MARK,
            format: FORMAT,
            build: env!("CARGO_PKG_VERSION"),
            taken,
            unread: vec![],
            objects: vec![],
        }
    }
}

/// The `ClusterVersion`, if the objects include everything that a rehearsal can't do without.
pub fn check_essentials(objects: &[Value]) -> Result<&Value, String> {
    let of = |kind: &'static str| objects.iter().filter(move |object| object["kind"] == kind);
    let version = of("ClusterVersion").next().ok_or("it has no ClusterVersion")?;
    for pool in ["master", "worker"] {
        if !of("MachineConfigPool").any(|object| object["metadata"]["name"] == pool) {
            return Err(format!("it has no MachineConfigPool {pool}"));
        }
    }
    Ok(version)
}
