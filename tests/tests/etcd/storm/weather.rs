//! Seeded disturbances of workers and members. Each one ends again.

use std::fs::File;
use std::io::Write as _;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use windlass_sim::Rng;
use windlass_tests::etcd::EtcdMembers;
use windlass_tests::served::poll;

use super::clusters::StormCluster;
use super::tally::StormTally;
use super::workers::StormWorker;

const PAUSE_MILLIS: Range<u64> = 1_000..6_000;

const BRIEF_MILLIS: Range<u64> = 500..8_000;

/// Longer than etcd's lease of 15 s, the cluster's Lease and the settling time together.
const SLEEP_MILLIS: Range<u64> = 22_000..35_000;

/// What a restore loses: about one hop, and the step after it.
const LOST_MILLIS: Range<u64> = 10_000..16_000;

/// Longer than etcd's lease, so that another worker takes over.
const CUT_MILLIS: Range<u64> = 17_000..25_000;

/// How often a second member is disturbed, which costs etcd its quorum.
const QUORUM_LOSS: f64 = 0.3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StormHarm {
    KillWorker,
    FreezeWorker,
    SuspendWorker,
    CutWorker,
    KillMember,
    FreezeMember,
    CutMember,
}

const HARMS: [StormHarm; 7] = [
    StormHarm::KillWorker,
    StormHarm::FreezeWorker,
    StormHarm::SuspendWorker,
    StormHarm::CutWorker,
    StormHarm::KillMember,
    StormHarm::FreezeMember,
    StormHarm::CutMember,
];

pub(super) struct StormWeather<'a> {
    pub(super) etcd: &'a mut EtcdMembers,
    pub(super) workers: &'a mut [StormWorker],
    pub(super) clusters: &'a [StormCluster],
    pub(super) snapshot: PathBuf,
    /// How many updates are requested before the snapshot.
    pub(super) snapshot_after: usize,
    /// When the restore was over.
    pub(super) restore: &'a OnceLock<Instant>,
    pub(super) rng: Rng,
    pub(super) log: File,
    pub(super) tally: StormTally,
}

struct ActiveHarm {
    harm: StormHarm,
    victim: usize,
    until: Instant,
}

impl StormWeather<'_> {
    /// Disturbs for `duration`, and keeps the workers running until `is_over`.
    pub(super) fn blow(mut self, duration: Duration, is_over: impl Fn() -> bool) -> StormTally {
        // Before that, the first two disturbances would spare the worker that gets all clusters.
        poll("a worker for each cluster", || {
            self.clusters.iter().all(|it| it.holder().is_some()).then_some(())
        });
        let calm = Instant::now() + duration;
        let mut active: Vec<ActiveHarm> = Vec::new();
        let mut next = Instant::now() + self.span(PAUSE_MILLIS);
        // Every round has a worker that sleeps through a takeover, and one that is cut off.
        let mut first = vec![StormHarm::CutWorker, StormHarm::SuspendWorker];
        let mut turn_back = Some(Instant::now());
        while !is_over() {
            // This only chooses the moments; every moment must work.
            std::thread::sleep(Duration::from_millis(100));
            for worker in &mut *self.workers {
                worker.revive(&mut self.tally);
            }
            let now = Instant::now();
            for over in active.extract_if(.., |active| active.until <= now) {
                self.undo(&over);
            }
            if turn_back.is_some_and(|due| due <= now) {
                turn_back = self.turn_back(&mut active).map(|wait| Instant::now() + wait);
            }
            if (next..calm).contains(&now) {
                let harm = first.pop().unwrap_or_else(|| HARMS[self.below(7)]);
                let inflicted = self.inflict(harm, &active, calm);
                active.extend(inflicted);
                next = now + self.span(PAUSE_MILLIS);
            }
        }
        for over in &active {
            self.undo(over);
        }
        self.tally
    }

    /// Saves the snapshot when it is due, and restores it the next time. The workers stay as they
    /// are. Returns how long until the next call.
    fn turn_back(&mut self, active: &mut Vec<ActiveHarm>) -> Option<Duration> {
        let requests: usize = self.clusters.iter().map(StormCluster::requests).sum();
        if requests < self.snapshot_after {
            return Some(Duration::from_millis(500));
        }
        for over in active.extract_if(.., |active| active.harm.is_of_etcd()) {
            self.undo(&over);
        }
        let is_saving = !self.snapshot.exists();
        if is_saving {
            self.etcd.save(&self.snapshot);
        } else {
            self.etcd.restore(&self.snapshot);
            self.restore.get_or_init(Instant::now);
        }
        let what = if is_saving { "saved" } else { "restored" };
        writeln!(self.log, "{} the snapshot is {what}", chrono::Utc::now()).unwrap();
        is_saving.then(|| self.span(LOST_MILLIS))
    }

    fn inflict(
        &mut self,
        harm: StormHarm,
        active: &[ActiveHarm],
        calm: Instant,
    ) -> Option<ActiveHarm> {
        let victim = self.victim(harm, active)?;
        let long = [(StormHarm::SuspendWorker, SLEEP_MILLIS), (StormHarm::CutWorker, CUT_MILLIS)];
        let long = long.into_iter().find(|(kind, _)| *kind == harm);
        let until = Instant::now() + self.span(long.map_or(BRIEF_MILLIS, |(_, millis)| millis));
        match harm {
            StormHarm::CutMember if !self.etcd.can_cut() => return None,
            StormHarm::SuspendWorker | StormHarm::CutWorker
                if until > calm + Duration::from_secs(12) =>
            {
                return None;
            }
            StormHarm::KillWorker => self.workers[victim].kill(),
            StormHarm::FreezeWorker | StormHarm::SuspendWorker => {
                self.workers[victim].signal(Signal::STOP);
            }
            StormHarm::CutWorker => self.workers[victim].set_cut(true),
            StormHarm::KillMember => self.etcd.kill(victim),
            StormHarm::FreezeMember => self.etcd.freeze(victim),
            StormHarm::CutMember => self.etcd.cut(victim),
        }
        self.tally.add(harm.label(), 1);
        self.record("begins", harm, victim);
        Some(ActiveHarm { harm, victim, until })
    }

    fn undo(&mut self, &ActiveHarm { harm, victim, .. }: &ActiveHarm) {
        match harm {
            StormHarm::KillWorker => self.workers[victim].start(),
            StormHarm::FreezeWorker | StormHarm::SuspendWorker => {
                self.workers[victim].signal(Signal::CONT);
            }
            StormHarm::CutWorker => self.workers[victim].set_cut(false),
            StormHarm::KillMember => self.etcd.restart(victim),
            StormHarm::FreezeMember => self.etcd.thaw(victim),
            StormHarm::CutMember => self.etcd.heal(victim),
        }
        self.record("ends", harm, victim);
    }

    /// One of the three always stays unharmed. A worker that drives a cluster is preferred.
    fn victim(&mut self, harm: StormHarm, active: &[ActiveHarm]) -> Option<usize> {
        let is_harmed = |index: usize| {
            let mut active = active.iter();
            active
                .any(|other| other.victim == index && other.harm.is_of_etcd() == harm.is_of_etcd())
        };
        let healthy: Vec<usize> = (0..3).filter(|index| !is_harmed(*index)).collect();
        let any = healthy[self.below(healthy.len() as u64)];
        let holder = self.clusters[self.below(self.clusters.len() as u64)].holder();
        let risks_quorum = self.rng.chance(QUORUM_LOSS);
        match (healthy.len(), harm.is_of_etcd()) {
            (1, _) => None,
            (2, true) => risks_quorum.then(|| {
                self.tally.add("quorum losses", 1);
                any
            }),
            (_, true) => Some(any),
            (_, false) => {
                let drives = |index: &usize| self.workers[*index].pid() == holder;
                healthy.into_iter().find(drives).or(Some(any))
            }
        }
    }

    fn record(&mut self, what: &str, harm: StormHarm, victim: usize) {
        let pids: Vec<Option<u32>> = self.workers.iter().map(StormWorker::pid).collect();
        let now = chrono::Utc::now();
        writeln!(self.log, "{now} {harm:?} {victim} {what}; {pids:?}").unwrap();
    }

    fn span(&mut self, millis: Range<u64>) -> Duration {
        Duration::from_millis(self.rng.range(millis))
    }

    fn below(&mut self, limit: u64) -> usize {
        self.rng.range(0..limit).try_into().unwrap()
    }
}

impl StormHarm {
    fn is_of_etcd(self) -> bool {
        matches!(self, Self::KillMember | Self::FreezeMember | Self::CutMember)
    }

    fn label(self) -> &'static str {
        match self {
            Self::KillWorker => "workers killed",
            Self::FreezeWorker => "workers frozen",
            Self::SuspendWorker => "workers frozen beyond their lease",
            Self::CutWorker => "workers cut off from etcd",
            Self::KillMember => "members killed",
            Self::FreezeMember => "members frozen",
            Self::CutMember => "members cut off",
        }
    }
}
