//! Fixtures: a leased cluster with a replica, and records of any size.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;
use windlass_cluster::Cluster;
use windlass_cluster::lease::{self, AcquireMode, Claim, Holder, LeaseGuard};
use windlass_cluster::replica::{ClusterReplica, read_cluster};
use windlass_engine::replica::{ReplicaCopy, ReplicaError, ReplicaTarget as _};
use windlass_engine::{Event, Json, NewEvent, Record, RunId, Timestamp};
use windlass_sim::api::Verb;
use windlass_sim::faults::{ApiFault, FaultEffect, FaultTrigger, Match};
use windlass_sim::store::resources::SECRETS;
use windlass_sim::{FaultScript, Sim};
use windlass_tests::{ConnectedCluster, Fixture};

pub(crate) const JOURNAL: &str = "019aa000-0000-7000-8000-00000000000a";
pub(crate) const ABOUT: &str = "windlass-00000000000a";

/// A cluster whose lease the test holds.
pub(crate) struct LeasedCluster {
    pub(crate) sim: Sim,
    pub(crate) cluster: Arc<Cluster>,
    _held: LeaseGuard,
}

impl LeasedCluster {
    pub(crate) async fn new() -> Self {
        let ConnectedCluster { sim, cluster, .. } = Fixture::default().connected().await;
        let holder = Holder {
            home: "laptop-1.1".to_owned(),
            journal: JOURNAL.to_owned(),
            start: "s1".to_owned(),
        };
        let claim = Claim {
            held: windlass_cluster::lease::HeldLeases::default(),
            holder,
            who: "ana@laptop-1".to_owned(),
            pid: 4242,
        };
        let held = lease::take(&cluster, &claim, &AcquireMode::IfFree, &[], &|_| ())
            .await
            .expect("it is free");
        Self { sim, cluster, _held: held }
    }

    pub(crate) fn mirror(&self) -> ClusterReplica {
        ClusterReplica::new(&self.cluster, JOURNAL)
    }

    /// An opened replica.
    pub(crate) async fn opened(&self) -> ClusterReplica {
        let mut mirror = self.mirror();
        mirror.open(true).await.expect("it opens");
        mirror
    }

    pub(crate) async fn copy(&self) -> ReplicaCopy {
        let mut copies = read_cluster(&self.cluster).await.expect("it is readable");
        assert_eq!(copies.len(), 1);
        copies.remove(0)
    }

    /// The replica Secrets, by name.
    pub(crate) fn secrets(&self) -> BTreeMap<String, Value> {
        let ours = self
            .sim
            .store()
            .list(&SECRETS)
            .into_iter()
            .filter(|secret| secret["metadata"]["namespace"] == "windlass");
        ours.map(|secret| {
            (secret["metadata"]["name"].as_str().unwrap_or_default().to_owned(), (*secret).clone())
        })
        .collect()
    }

    pub(crate) fn edit(&self, name: &str, edit: impl FnOnce(&mut Value)) {
        self.sim.store().modify(&SECRETS, Some("windlass"), name, edit).expect("it is there");
    }

    pub(crate) fn delete(&self, name: &str) {
        let any = windlass_sim::store::Preconditions::default();
        self.sim.store().delete(&SECRETS, Some("windlass"), name, &any).expect("it is there");
    }

    /// Injects a fault into the next matching Secret request.
    pub(crate) fn fault(&self, verb: Verb, name: Option<&str>, effect: FaultEffect) {
        let on = Match {
            verbs: vec![verb],
            resource: Some("secrets".to_owned()),
            name: name.map(str::to_owned),
            ..Match::default()
        };
        let once = FaultTrigger { times: Some(1), ..FaultTrigger::default() };
        self.sim.faults().add(FaultScript { api: vec![ApiFault { on, when: once, effect }] });
    }
}

pub(crate) fn run(number: u8) -> RunId {
    RunId::from_bytes([number; 16])
}

pub(crate) fn chunk(run: u8, number: u32) -> String {
    format!("{ABOUT}-{}-{number}", format!("{run:02x}").repeat(6))
}

/// An event of about `bytes` bytes.
pub(crate) fn new(run_number: u8, seq: u64, bytes: usize) -> NewEvent {
    let event = match seq {
        1 => Event::RunStarted {
            workflow: "w".to_owned(),
            revision: 1,
            build: "test".to_owned(),
            input: Json::of(&"x".repeat(bytes)).expect("JSON"),
            cluster: None,
            by: "ana".to_owned(),
        },
        _ => Event::NoteAdded { text: "x".repeat(bytes), by: "ana".to_owned() },
    };
    NewEvent { run: run(run_number), seq, at: Timestamp::from_micros(7), event }
}

pub(crate) fn record(run: u8, seq: u64, bytes: usize) -> Record {
    let NewEvent { run, seq, at, event } = new(run, seq, bytes);
    Record { global: 0, run, seq, at, event }
}

pub(crate) fn ended(run: u8, seq: u64) -> Record {
    Record { event: Event::RunCompleted { output: Json::null() }, ..record(run, seq, 0) }
}

pub(crate) fn numbered(run: u8, seqs: std::ops::RangeInclusive<u64>, bytes: usize) -> Vec<Record> {
    seqs.map(|seq| record(run, seq, bytes)).collect()
}

pub(crate) fn refused(error: &ReplicaError) -> String {
    assert!(matches!(error, ReplicaError::Refused(_)), "{error}");
    error.to_string()
}
