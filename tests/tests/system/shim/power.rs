//! Power cuts: synced data survives; the rest is undefined.

use std::fs;
use std::path::Path;

use windlass_engine::journal::verify;
use windlass_engine::{Event, Record};
use windlass_sim::Rng;
use windlass_tests::seeds;
use windlass_tests::shim::{Call, Change, Disk, Fault, FaultKind, Unsynced};

use crate::shim::{StormHarness, assert_nothing_lost, records, text};

/// Maximum crashes per case.
const MAX_CRASHES: u64 = 5;

/// Approximate calls per worker, including its store's.
const CALLS: u64 = 60;

/// Cuts power after each call, losing all unsynced data or keeping seeded parts of it.
///
/// Catches: a commit or the log's directory is not synced; an acknowledgement or effect precedes
/// the commit.
#[test]
fn a_power_cut_after_any_call_loses_nothing_acknowledged() {
    for seed in seeds(2) {
        let storm = StormHarness::new(3, 4);
        let mut disk = Disk::load(&storm.disk());
        let (status, calls) = storm.watch(None);
        assert!(status.success());
        let mut world = ExternalEffects::default();
        let mut rng = Rng::new(seed);
        for (at, call) in calls.iter().enumerate() {
            disk.apply(std::slice::from_ref(call));
            world.apply(call);
            let what = format!(
                "WINDLASS_SEED={seed}, the power is cut after call {at} of {}",
                calls.len()
            );
            check(&disk.cut(Unsynced::Lost), &world, &format!("{what}, nothing unsynced is kept"));
            let cut = disk.cut(Unsynced::Some(rng.fork(&at.to_string())));
            check(&cut, &world, &format!("{what}, some unsynced is kept"));
            // A process for each would take too long, so sample them.
            if rng.chance(0.1) {
                assert_resumes(&cut, &world, &what);
            }
        }
    }
}

/// The state outside the disk.
#[derive(Clone, Default)]
struct ExternalEffects {
    effects: String,
    acknowledged: String,
}

impl ExternalEffects {
    fn apply(&mut self, call: &Call) {
        let Change::Write { bytes, .. } = &call.change else {
            return;
        };
        let line = String::from_utf8_lossy(bytes);
        match call.path.file_name().and_then(|name| name.to_str()) {
            Some("effects") => self.effects.push_str(&line),
            Some("acknowledged") => self.acknowledged.push_str(&line),
            _ => {}
        }
    }
}

fn check(disk: &Disk, world: &ExternalEffects, what: &str) {
    let scratch = tempfile::tempdir().unwrap();
    let journal = scratch.path().join("disk/journal");
    fs::create_dir(scratch.path().join("disk")).unwrap();
    disk.store(&scratch.path().join("disk"));
    let found = sound_records(&journal, what);
    assert_nothing_lost(what, &found, &world.acknowledged);
    for effect in world.effects.lines() {
        let line = format!("\"{effect}\"");
        let intended = |r: &Record| matches!(&r.event, Event::ActivityScheduled { input, .. } if input.to_string().contains(&line));
        assert!(
            found.iter().any(intended),
            "{what}: the intent of {effect:?} is lost, and its effect is there"
        );
    }
}

/// All records; only the log's tail may be torn.
fn sound_records(journal: &Path, what: &str) -> Vec<Record> {
    if let Ok(report) = verify(journal)
        && let Some(damage) = report.damage
    {
        assert!(damage.at_tail, "{what}: {damage:?}");
    }
    records(journal)
}

fn assert_resumes(disk: &Disk, world: &ExternalEffects, what: &str) {
    let storm = StormHarness::new(3, 4);
    disk.store(&storm.disk());
    fs::write(storm.world("effects"), &world.effects).unwrap();
    fs::write(storm.world("acknowledged"), &world.acknowledged).unwrap();
    storm.finish(what);
    assert_eq!(text(&storm.world("effects")).lines().count(), 12, "{what}");
}

/// Repeated kills at random calls, some with a power cut. Unsynced data stays unsynced across
/// restarts.
///
/// Catches, with seed 8: an existing log is opened without syncing its directory.
#[test]
fn crashes_in_a_row_lose_nothing_acknowledged() {
    for seed in seeds(12) {
        let mut rng = Rng::new(seed);
        let storm = StormHarness::new(rng.range(1..6), rng.range(2..8));
        let mut disk = Disk::load(&storm.disk());
        let mut what = format!("WINDLASS_SEED={seed}");
        for crash in 0..=rng.range(0..MAX_CRASHES) {
            let kill = if rng.chance(0.5) { FaultKind::KillBefore } else { FaultKind::KillAfter };
            let fault = Fault { on: "", files: "/disk/", nth: 1 + rng.range(0..CALLS), what: kill };
            let (_, calls) = storm.watch(Some(&fault));
            disk.apply(&calls);
            what = format!("{what}, {kill:?} at call {}", fault.nth);
            if rng.chance(0.5) {
                disk = disk.cut(Unsynced::Some(rng.fork(&crash.to_string())));
                disk.store(&storm.disk());
                what = format!("{what} with the power");
            }
            assert_nothing_lost(
                &what,
                &records(&storm.journal()),
                &text(&storm.world("acknowledged")),
            );
        }
        storm.finish(&what);
    }
}

/// Kills the first start at each call. The second may rely only on data it synced itself.
///
/// Catches: an existing log is opened without syncing its directory.
#[test]
fn restart_syncs_files_left_by_a_killed_start() {
    for nth in 1.. {
        let storm = StormHarness::new(1, 1);
        let mut disk = Disk::load(&storm.disk());
        let (killed, first) =
            storm.watch(Some(&Fault { on: "", files: "/disk/", nth, what: FaultKind::KillAfter }));
        let (status, second) = storm.watch(None);
        assert!(status.success());
        let mut world = ExternalEffects::default();
        for call in first.iter().chain(&second) {
            disk.apply(std::slice::from_ref(call));
            world.apply(call);
        }
        check(
            &disk.cut(Unsynced::Lost),
            &world,
            &format!("killed after call {nth}, then the power is cut"),
        );
        if killed.success() {
            break;
        }
    }
}
