//! A simulated cluster: a Kubernetes API server and the controllers of the platforms that windlass
//! maintains.

pub mod api;
pub mod audit;
pub mod check;
pub mod clock;
pub mod containers;
mod controllers;
pub mod disruption;
pub mod faults;
mod frozen;
pub mod hazards;
pub mod hosted;
mod ingress;
pub mod kube_ovn;
pub mod kuryr;
mod machine_daemon;
pub mod monitoring;
pub mod openstack;
pub mod outside;
pub mod registry;
pub mod rhel;
pub mod rng;
pub mod scenario;
pub mod serve;
mod sim;
pub mod store;
mod tls;
mod update_service;
pub mod vsphere;
mod world;

pub use api::ApiService;
pub use audit::{Audit, AuditRecord};
pub use clock::SimClock;
pub use controllers::ledger;
pub use faults::FaultScript;
pub use frozen::{DUMP, DUMP_FILES, DUMP_KEPT_BYTES, FrozenCluster, FrozenError};
pub use machine_daemon::BACKUP_SECRET;
pub use rng::Rng;
pub use scenario::Scenario;
pub use serve::SimServer;
pub use sim::Sim;
pub use store::Store;
pub use world::olm::render::RenderedCatalog;
pub use world::shape::ClusterShape;
pub use world::{graph, shape, snapshot};
