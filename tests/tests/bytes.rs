//! Parsers of untrusted bytes must not panic or use excessive memory.
//!
//! The invariants are in `tests/src/readers/`. `tests/fuzz/` is coverage-guided; these tests use random
//! inputs.

use std::sync::Arc;

use parking_lot::Mutex;
use peak_alloc::PeakAlloc;
use windlass_cluster::Cluster;
use windlass_engine::view::RunView;
use windlass_engine::{OpenRun, Record, Registry, RunId, Timestamp, replay};
use windlass_tests::readers::{self, cluster, event, export, log, plan};
use windlass_tests::{FuzzBudget, fuzz_reader};

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// One reader at a time, so that the memory measured is its own.
static TURN: Mutex<()> = Mutex::new(());

/// Catches: `frame::check` has no record length limit; a record with the maximum sequence number is
/// accepted.
#[test]
fn a_log_of_any_bytes() {
    let _turn = TURN.lock();
    let storm = FuzzBudget { cases: 800, most_bytes: 1 << 17 };
    fuzz_reader("log", storm, &log::seeds(), log::verify_unmodified);
    fuzz_reader("log with recomputed checksums", storm, &log::seeds()[..1], |bytes| {
        let mut bytes = bytes.to_vec();
        log::reseal(&mut bytes);
        log::verify_unmodified(&bytes)
    });
}

/// Catches: `in_advance` is never written.
#[test]
fn an_event_of_any_bytes() {
    let _turn = TURN.lock();
    fuzz_reader(
        "event",
        FuzzBudget { cases: 3_000, most_bytes: 1 << 16 },
        &event::seeds(),
        event::verify,
    );
}

/// Well-formed events in impossible orders must display, fold and replay, or fail with an error
/// message. Catches: the fold assumes that every end event has a start.
#[test]
fn a_history_of_any_events() {
    let _turn = TURN.lock();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    let _inside = runtime.enter();
    let registry = windlass_workflows::register(Registry::new(), &Arc::new(Cluster::absent()));
    let pool: Vec<Record> = ["eus-update-r1-harsh", "eus-update-r2-windows-canary-harsh"]
        .into_iter()
        .flat_map(readers::recorded)
        .collect();
    let in_order = |skip: usize, take: usize| -> Vec<u8> {
        (skip..skip + take).flat_map(|i| u16::try_from(i).unwrap().to_le_bytes()).collect()
    };
    let first = readers::recorded("eus-update-r1-harsh").len();
    let seeds = [in_order(0, first), in_order(0, 40), in_order(first, 60)];
    fuzz_reader("history", FuzzBudget { cases: 400, most_bytes: 1_000 }, &seeds, |bytes| {
        let chosen = bytes
            .as_chunks()
            .0
            .iter()
            .map(|two| &pool[usize::from(u16::from_le_bytes(*two)) % pool.len()]);
        let place = |(seq, record): (u64, &Record)| {
            let at = Timestamp::from_micros(1_700_000_000_000_000 + i64::try_from(seq).unwrap());
            Record {
                global: seq,
                run: RunId::from_bytes([7; 16]),
                seq,
                at,
                event: record.event.clone(),
            }
        };
        let history: Vec<Record> = (1..).zip(chosen).map(place).collect();
        let view = RunView::fold(&history);
        let state = OpenRun::fold(&history);
        if view.is_some() != state.is_some() {
            return Err("the view and the state do not agree on whether there is a run".to_owned());
        }
        match replay(history, &registry) {
            Err(mismatch) if mismatch.message.is_empty() => {
                Err("a refusal without a word".to_owned())
            }
            Ok(_) | Err(_) => Ok(()),
        }
    });
}

/// Catches: neither links nor signature are checked.
#[test]
fn an_export_of_any_bytes() {
    let _turn = TURN.lock();
    fuzz_reader(
        "export",
        FuzzBudget { cases: 1_000, most_bytes: 1 << 18 },
        &export::seeds(),
        export::verify,
    );
}

#[test]
fn a_plan_file_of_any_bytes() {
    let _turn = TURN.lock();
    fuzz_reader(
        "plan file",
        FuzzBudget { cases: 1_000, most_bytes: 1 << 16 },
        &plan::seeds(),
        plan::verify,
    );
}

/// Catches: aliases are allowed, so seven lines expand to two million entries.
#[test]
fn a_cluster_snapshot_of_any_bytes() {
    let _turn = TURN.lock();
    let storm = FuzzBudget { cases: 150, most_bytes: 1 << 20 };
    fuzz_reader("cluster snapshot", storm, &cluster::snapshots(), cluster::verify_snapshot);
}

/// Catches: an unknown line is assumed valid; rejected text is truncated before it is escaped.
#[test]
fn a_raft_status_of_any_bytes() {
    let _turn = TURN.lock();
    let storm = FuzzBudget { cases: 6_000, most_bytes: 1 << 17 };
    fuzz_reader("raft status", storm, &cluster::raft_statuses(), cluster::verify_raft_status);
}
