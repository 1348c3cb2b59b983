//! A laptop dies mid-update and another continues from the replica. Uses the real CLI over HTTPS,
//! killed with SIGKILL.
//!
//! `WINDLASS_SOAK` multiplies the seeded trials; `WINDLASS_SEED` repeats one.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use serde_json::Value;
use tokio::process::Command;
use windlass_cluster::replica::read_cluster;
use windlass_cluster::{Cluster, Settings};
use windlass_engine::replica::{Adoptable, adoptable, read_directory};
use windlass_engine::{Event, Record};
use windlass_history::report::identity::Identity;
use windlass_sim::Rng;
use windlass_sim::check::{ClusterBaseline, requested_targets};
use windlass_sim::store::resources::LEASES;
use windlass_tests::command::{CommandRun, TIMEOUT, output_of, printed, records};
use windlass_tests::{Fixture, ServedCluster, seeds, soaking, windlass};

use crate::shapes::quick_with_seed;

/// Simulated seconds per second: the update takes about five seconds.
const SPEED: f64 = 900.0;

/// The replica's location.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ReplicaLocation {
    Share,
    Cluster,
}

impl ReplicaLocation {
    /// This location in `tests/run`, and both in the release check.
    fn or_both_when_soaking(self) -> Vec<Self> {
        if soaking() { vec![Self::Share, Self::Cluster] } else { vec![self] }
    }
}

/// Two laptops, a shared replica, and the cluster.
struct TwoLaptops {
    served: ServedCluster,
    mirror: ReplicaLocation,
    before: ClusterBaseline,
    seed: u64,
}

impl TwoLaptops {
    async fn new(seed: u64, mirror: ReplicaLocation) -> Self {
        Self::at_speed(seed, SPEED, mirror).await
    }

    async fn at_speed(seed: u64, times: f64, mirror: ReplicaLocation) -> Self {
        // The build may take minutes. Do it before the cluster's clock starts, and off the
        // runtime's threads.
        tokio::task::spawn_blocking(windlass).await.expect("the command is built");
        let shape = quick_with_seed(seed);
        let sim = Fixture::of(shape).beginning_now().speed(times).sim();
        let before = ClusterBaseline::of(&sim);
        let served = ServedCluster::ready(sim).await;
        std::fs::create_dir(served.path("share")).expect("a folder can be made");
        Self { served, mirror, before, seed }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.served.path(name)
    }

    /// The value for `--replica` and `--from`.
    fn mirror(&self) -> String {
        match self.mirror {
            ReplicaLocation::Share => self.path("share").display().to_string(),
            ReplicaLocation::Cluster => "cluster".to_owned(),
        }
    }

    /// The runs that can be adopted now.
    async fn adoptable(&self) -> Vec<Adoptable> {
        let copies = match self.mirror {
            ReplicaLocation::Share => read_directory(&self.path("share")),
            ReplicaLocation::Cluster => {
                let connection = self.served.connection();
                let cluster = Cluster::connect_with(&connection, Settings::default())
                    .await
                    .expect("the cluster is there");
                read_cluster(&cluster).await
            }
        };
        adoptable(&copies.expect("the replica is readable")).expect("one history")
    }

    fn command(&self, laptop: &str, args: &[&str]) -> Command {
        let mut command = self.served.command(&self.path(laptop));
        command.args(args).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    async fn run(&self, laptop: &str, args: &[&str]) -> Output {
        output_of(&mut self.command(laptop, args)).await
    }

    /// Runs and kills the first laptop until the replica has an open run that changed the cluster.
    async fn first_laptop(&self, flags: &[&str]) -> Adoptable {
        let mut rng = Rng::new(self.seed);
        let mut first = CommandRun::new(self.served.home(), "eus-update --to 4.18");
        first.journal = self.path("a");
        // A resume remembers the replica settings from the start.
        first.start.push(format!("--replica={}", self.mirror()));
        first.start.extend(flags.iter().map(|it| (*it).to_owned()));
        for round in 1..40 {
            let life = Duration::from_millis(100 * round + rng.range(0..400));
            // A runner that ends first leaves nothing to adopt, which fails below.
            drop(first.kill_at(tokio::time::sleep(life)).await);
            let run =
                self.adoptable().await.into_iter().next().filter(|_| !self.writes().is_empty());
            // An optional replica can lag by hours of cluster time and miss completed steps. The
            // manual recovery for that is not tested here.
            let steps = |all: &[Record]| all.iter().filter(|it| !it.event.is_observation()).count();
            let whole = |run: &Adoptable| {
                run.required || steps(&run.records) == steps(&records(&self.path("a")))
            };
            if let Some(run) = run.filter(whole) {
                return run;
            }
        }
        panic!("seed {}: no run was under way when the laptop died", self.seed);
    }

    /// As a release without positions leaves the lease.
    fn forget_position(&self, run: &str) {
        let store = self.served.sim.store();
        let forget = |lease: &mut Value| {
            let marks = lease["metadata"]["annotations"].as_object_mut();
            marks.expect("it has some").remove(&format!("windlass.dev/position-{run}"));
        };
        store.modify(&LEASES, Some("windlass"), "windlass", forget).expect("there is a lease");
    }

    fn writes(&self) -> Vec<String> {
        let writes = self.served.sim.audit().records().into_iter().filter(|write| write.code < 300);
        // Lease and replica writes are not part of the maintenance.
        let ours =
            ["/coordination.k8s.io/", "/api/v1/namespaces?", "/api/v1/namespaces/windlass/secrets"];
        let writes = writes.filter(|write| !ours.iter().any(|ours| write.path.contains(ours)));
        writes.map(|write| format!("{} {} {}", write.verb, write.path, write.body)).collect()
    }

    /// Checks that everything completed and no step ran twice.
    fn verify(&self, mirrored: &Adoptable) {
        let seed = self.seed;
        let audit = self.served.sim.audit().records();
        let hops = requested_targets(&audit);
        let hops: Vec<&str> = hops.iter().map(String::as_str).collect();
        let asked = audit
            .iter()
            .filter(|r| r.code < 300 && r.body.to_string().contains("/spec/desiredUpdate\""))
            .count();
        assert_eq!(asked, 2, "seed {seed}: each hop is asked for once");
        let violations = [
            self.before.check_update(&self.served.sim, &hops),
            self.before.check_reverted(&self.served.sim),
        ]
        .concat();
        assert!(violations.is_empty(), "seed {seed}: {violations:?}");
        let ours = records(&self.path("b"));
        let events = |records: &[Record]| -> Vec<Event> {
            records.iter().map(|record| record.event.clone()).collect()
        };
        let ours = events(&ours);
        let known = events(&mirrored.records);
        assert!(
            ours.starts_with(&known),
            "seed {seed}: the history goes on from what the replica had"
        );
        let adoptions =
            ours.iter().filter(|event| matches!(event, Event::RunAdopted { .. })).count();
        assert!(
            adoptions == 1 && matches!(ours[known.len()], Event::RunAdopted { .. }),
            "seed {seed}: {:?}",
            ours[known.len()]
        );
    }
}

fn output_text(output: &Output) -> String {
    format!("{}{}", output.status, printed(output))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn adoption_from_required_replica_resumes_without_repeating_steps() {
    for (seed, mirror) in
        seeds(1).flat_map(|seed| [(seed, ReplicaLocation::Share), (seed, ReplicaLocation::Cluster)])
    {
        let laptops = TwoLaptops::new(seed, mirror).await;
        let run = laptops.first_laptop(&["--replica-required"]).await;
        assert!(run.required, "seed {seed}");
        let status = laptops.run("a", &["status", "-v", &run.run.to_string()]).await;
        assert!(
            output_text(&status).contains(&format!("{}, required: ", laptops.mirror())),
            "seed {seed}: {}",
            output_text(&status)
        );
        let adopted = laptops
            .run("b", &["adopt", "--from", &laptops.mirror(), "--reason", "laptop a is lost"])
            .await;
        assert!(adopted.status.success(), "seed {seed}: {}", output_text(&adopted));
        assert!(
            output_text(&adopted).contains("the replica is complete: it has every change"),
            "seed {seed}: {}",
            output_text(&adopted)
        );
        laptops.verify(&run);
    }
}

/// Only the lease can prove such a replica complete.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn adoption_from_optional_replica_needs_manual_review_without_a_position() {
    let mirrors = ReplicaLocation::Cluster.or_both_when_soaking();
    for (seed, mirror) in seeds(1).flat_map(|seed| mirrors.iter().map(move |it| (seed, *it))) {
        let laptops = TwoLaptops::new(seed, mirror).await;
        let run = laptops.first_laptop(&[]).await;
        assert!(!run.required, "seed {seed}");
        let before = laptops.writes();
        let id = run.run.to_string();
        laptops.forget_position(&id);
        for _ in 0..2 {
            let adopted = laptops.run("b", &["adopt", "--from", &laptops.mirror(), &id]).await;
            assert_eq!(adopted.status.code(), Some(3), "seed {seed}: {}", output_text(&adopted));
            assert!(
                output_text(&adopted).contains(" unpause "),
                "seed {seed}: {}",
                output_text(&adopted)
            );
        }
        assert_eq!(
            laptops.writes(),
            before,
            "seed {seed}: nothing is changed before a person has looked"
        );
        let unpaused = laptops.run("b", &["unpause", &id, "--reason", "looked"]).await;
        assert!(unpaused.status.success(), "seed {seed}: {}", output_text(&unpaused));
        let resumed = laptops.run("b", &["resume", &id, "--yes"]).await;
        assert!(resumed.status.success(), "seed {seed}: {}", output_text(&resumed));
        laptops.verify(&run);
    }
}

/// A third laptop finds the first one's required replica, which lacks the second one's unreplicated
/// work. Catches: the earlier adoption's marker is not checked.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_is_not_authoritative_after_another_adoption() {
    let laptops = TwoLaptops::new(1, ReplicaLocation::Cluster).await;
    let run = laptops.first_laptop(&["--replica-required"]).await;
    let adopted =
        laptops.run("b", &["adopt", "--from", "cluster", "--no-drive", "--replica", "none"]).await;
    assert!(adopted.status.success(), "{}", output_text(&adopted));
    let before = laptops.writes();
    let mark = format!("has since been adopted into journal {}", journal(&laptops.path("b")));
    for _ in 0..2 {
        let adopt = ["adopt", "--from", "cluster", "--replica", "none"];
        let adopted = laptops.run("c", &adopt).await;
        assert_eq!(adopted.status.code(), Some(3), "{}", output_text(&adopted));
        assert!(
            output_text(&adopted).contains(&mark) && output_text(&adopted).contains(" unpause "),
            "{}",
            output_text(&adopted)
        );
    }
    // From here on, its own replica records its work.
    let again = laptops
        .run("c", &["adopt", "--from", "cluster", "--replica", "cluster", "--replica-required"])
        .await;
    assert!(
        output_text(&again).contains("was already adopted into this journal"),
        "{}",
        output_text(&again)
    );
    let adopted = laptops.run("d", &["adopt", "--from", "cluster"]).await;
    assert_eq!(adopted.status.code(), Some(3), "it is still paused: {}", output_text(&adopted));
    assert!(!output_text(&adopted).contains("has since been adopted"), "{}", output_text(&adopted));
    assert_eq!(laptops.writes(), before);
    let events: Vec<Event> = records(&laptops.path("d"))
        .into_iter()
        .skip(run.records.len())
        .map(|record| record.event)
        .collect();
    let [
        Event::RunAdopted { .. },
        first_login,
        Event::RunPaused { .. },
        Event::RunAdopted { from, .. },
        second_login,
    ] = events.as_slice()
    else {
        panic!("{events:?}")
    };
    assert!(from.ends_with(&journal(&laptops.path("c"))), "{from}");
    for event in [first_login, second_login] {
        let username = Identity::of(event).and_then(|it| it.username);
        assert_eq!(username.as_deref(), Some("kube:admin"));
    }
}

fn journal(dir: &Path) -> String {
    std::fs::read_to_string(dir.join("journal.id")).expect("it has a name").trim().to_owned()
}

/// Flips a byte in a log's middle record.
fn damage(journal: &Path) {
    let file = journal.join("log/00000001.seg");
    let mut bytes = std::fs::read(&file).expect("there is a log");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 4;
    std::fs::write(&file, bytes).expect("it can be written");
}

fn assert_only_run(journal: &Path, run: &Adoptable) {
    let runs: BTreeSet<_> = records(journal).iter().map(|record| record.run).collect();
    assert_eq!(runs, BTreeSet::from([run.run]), "a start that is refused leaves no run behind");
}

#[track_caller]
fn assert_exit(output: &Output, code: i32, message: &str) {
    let text = output_text(output);
    assert_eq!(output.status.code(), Some(code), "{text}");
    assert!(text.contains(message), "{text}");
}

/// A repair loses events that the replica has. The repaired journal must neither overwrite the
/// replica nor drive a run alongside it. Both ways to continue suggest the adopt command, which
/// completes the run in another journal. Catches: a replica that is ahead is treated as in sync, so
/// the run continues.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repaired_journal_behind_its_replica_must_adopt() {
    for mirror in ReplicaLocation::Share.or_both_when_soaking() {
        let laptops = TwoLaptops::new(1, mirror).await;
        let run = laptops.first_laptop(&["--replica-required"]).await;
        let id = run.run.to_string();
        let done = laptops.writes();
        damage(&laptops.path("a"));
        let repaired = laptops.run("a", &["repair", "--yes"]).await;
        assert!(repaired.status.success(), "{}", output_text(&repaired));
        let unpaused = laptops.run("a", &["unpause", &id, "--reason", "looked"]).await;
        assert!(unpaused.status.success(), "{}", output_text(&unpaused));
        let assert_suggests_adopt = |refused: &Output| {
            let next = format!(" adopt --from {}`, or use another replica", laptops.mirror());
            assert_exit(refused, 1, &next);
        };
        for args in [&["resume", &id, "--yes"][..], &["resume", "--yes"]] {
            assert_suggests_adopt(&laptops.run("a", args).await);
        }
        if mirror == ReplicaLocation::Share {
            // A cluster mid-update rejects a second update anyway, so use another cluster.
            let other = TwoLaptops::new(2, mirror).await;
            let a = laptops.path("a").display().to_string();
            assert_suggests_adopt(
                &other.run(&a, &["start", "eus-update", "--to", "4.18", "--yes"]).await,
            );
            assert!(other.writes().is_empty(), "{:?}", other.writes());
        }
        assert_eq!(laptops.writes(), done, "nothing is changed beside the replica");
        assert_only_run(&laptops.path("a"), &run);
        assert_eq!(
            laptops.adoptable().await,
            std::slice::from_ref(&run),
            "the replica is as it was"
        );
        // The repair's record conflicts with the replica's.
        let again = laptops.run("a", &["adopt", "--from", &laptops.mirror()]).await;
        assert_exit(&again, 1, "to adopt into an empty one, use --journal DIR");
        let from = laptops.mirror();
        let adopt = ["adopt", "--from", &from, "--reason", "laptop a was repaired"];
        let adopted = laptops.run("b", &adopt).await;
        assert!(adopted.status.success(), "{}", output_text(&adopted));
        laptops.verify(&run);
    }
}

/// The first laptop is alive and connected. The second is refused while the lease is being renewed.
/// After a forced takeover, the first sends nothing more, exits with code 5 and leaves the run
/// alone. Catches: the fence always passes, so both laptops drive the run.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_live_laptops_never_drive_the_same_run() {
    // Slow enough that the first laptop loses the lease before it finishes.
    let laptops = TwoLaptops::at_speed(1, 180.0, ReplicaLocation::Share).await;
    let share = laptops.mirror();
    let start =
        ["start", "eus-update", "--to", "4.18", "--yes", "--replica", &share, "--replica-required"];
    let mut first = laptops.command("a", &start).spawn().expect("it starts");
    let started = async {
        while laptops.writes().is_empty() {
            let ended = first.try_wait().expect("a child can be asked");
            assert!(
                ended.is_none(),
                "the first laptop ended before it changed anything: {ended:?}"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, started).await.expect("the first laptop begins");
    let refused = laptops.run("b", &["adopt", "--from", &share]).await;
    assert_exit(&refused, 5, "is driven by");
    let by_force = ["adopt", "--from", &share, "--force", "--reason", "laptop a must not go on"];
    let ends = tokio::time::timeout(TIMEOUT, first.wait_with_output());
    let (ousted, adopted) = tokio::join!(ends, laptops.run("b", &by_force));
    let ousted = ousted.expect("it stops by itself").expect("it ends");
    assert_exit(&ousted, 5, "this runner has stopped");
    assert!(adopted.status.success(), "{}", output_text(&adopted));
    let done = laptops.writes();
    for (args, code, text) in [
        (&["resume", "latest", "--yes"][..], 0, "its copy is closed"),
        (&["resume", "--yes"], 0, "no run is open"),
    ] {
        let back = laptops.run("a", args).await;
        assert_exit(&back, code, text);
    }
    assert_eq!(laptops.writes(), done, "the first laptop came back and changed nothing");
    assert_updated_once(&laptops);
}

fn assert_updated_once(laptops: &TwoLaptops) {
    let asked = laptops.served.sim.audit().records();
    assert_eq!(requested_targets(&asked).len(), 2, "each hop is asked for once");
    let hops = requested_targets(&asked);
    let hops: Vec<&str> = hops.iter().map(String::as_str).collect();
    let violations = [
        laptops.before.check_update(&laptops.served.sim, &hops),
        laptops.before.check_reverted(&laptops.served.sim),
    ]
    .concat();
    assert!(violations.is_empty(), "{violations:?}");
}
