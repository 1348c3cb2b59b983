//! Every recorded history decodes and replays under today's code.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::json;
use windlass_activities::windows::{FindWindow, MissedWindow, Placement};
use windlass_cluster::{Cluster, Settings};
use windlass_engine::journal::{JournalReader, verify};
use windlass_engine::{Effect, Event, Json, OpenCommand, Record, Registry, replay};
use windlass_tests::prose::{assert_no_compared_prose, compared_prose};
use windlass_workflows::PATCHES;

fn corpus() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("histories");
    let entries = std::fs::read_dir(folder).expect("the corpus is there");
    let mut histories: Vec<PathBuf> = entries
        .map(|entry| entry.expect("it can be listed").path())
        .filter(|path| path.is_dir())
        .collect();
    histories.sort();
    histories
}

/// Whether a recorded run was left unfinished, to be resumed.
fn is_half_way(dir: &Path) -> bool {
    dir.file_name().is_some_and(|name| name.to_string_lossy().ends_with("half-way"))
}

/// The CLI's registry. Replay contacts no cluster.
fn registry() -> Registry {
    let cluster = Cluster::none(Settings::default());
    windlass_workflows::register(Registry::new(), &Arc::new(cluster))
}

/// Every corpus file and its digest, one per line.
fn digests(folder: &Path, below: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for entry in std::fs::read_dir(folder).expect("the corpus can be listed") {
        let entry = entry.expect("it can be listed");
        let name = format!("{below}{}", entry.file_name().to_string_lossy());
        if entry.path().is_dir() {
            lines.extend(digests(&entry.path(), &format!("{name}/")));
        } else if !below.is_empty() {
            let bytes = std::fs::read(entry.path()).expect("it can be read");
            lines.push(format!("{}  {name}", blake3::hash(&bytes).to_hex()));
        }
    }
    lines.sort_by(|a, b| a[64..].cmp(&b[64..]));
    lines
}

/// Catches: a history is changed by one byte, removed, or added without its digest.
#[test]
fn recorded_histories_are_immutable() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("histories");
    let known = std::fs::read_to_string(folder.join("DIGESTS")).expect("the digests are there");
    let found = digests(&folder, "").join("\n") + "\n";
    assert!(
        found == known,
        "the corpus is append-only; if a history was added, append its line to DIGESTS:\n{found}"
    );
}

#[tokio::test(start_paused = true)]
async fn every_recorded_history_replays() {
    let registry = registry();
    let corpus = corpus();
    assert!(corpus.len() >= 2, "the corpus only grows: {corpus:?}");
    let mut old_sides = BTreeSet::new();
    for dir in corpus {
        let name = dir.display();
        let report = verify(&dir).expect("it can be read");
        assert!(report.damage.is_none(), "{name}: {:?}", report.damage);
        let reader = JournalReader::open(&dir).expect("it can be opened");
        for head in reader.runs().runs {
            let history: Vec<Record> =
                reader.records_of(head.run).map(|record| record.expect("it decodes")).collect();
            assert_no_compared_prose(&name.to_string(), &history);
            let mut step =
                replay(history, &registry).unwrap_or_else(|mismatch| panic!("{name}: {mismatch}"));
            if dir.ends_with("cluster-update-r1-0.5-stale-yes-half-way") {
                // The gate that the stale yes has passed is still shown, and is closed next.
                let asked = std::mem::take(&mut step.asked);
                let [Event::PatchMarked { .. }, Event::CommandCancelled { target, .. }] =
                    &asked[..]
                else {
                    panic!("{name}: {asked:?}");
                };
                assert!(matches!(step.state.open[target], OpenCommand::Gate { .. }));
            }
            assert!(
                step.asked.is_empty(),
                "{name}: the code asks for more than is on record: {:?}",
                step.asked
            );
            assert_eq!(
                step.ended.is_some(),
                !is_half_way(&dir),
                "{name}: the run stands elsewhere than it stood"
            );
            old_sides.extend(step.old_sides);
        }
    }
    assert_new_patches_are_replayed(&old_sides);
}

/// Catches: a patch is added without a history on its old side, which no test would then run.
fn assert_new_patches_are_replayed(old_sides: &BTreeSet<String>) {
    const EXEMPT_RELEASES: [&str; 6] = ["0.1", "0.2", "0.3", "0.4", "0.5", "0.6"];
    let untested = PATCHES
        .iter()
        .filter(|(id, release)| !EXEMPT_RELEASES.contains(release) && !old_sides.contains(*id));
    let untested: Vec<_> = untested.collect();
    assert!(
        untested.is_empty(),
        "no history takes the old side of {untested:?}; record one with the release before the \
         patch, as tests/histories/README.md says"
    );
}

/// Release 0.4 put Vancouver an hour off. Two inputs show that: a missed window's local time, and
/// the blackout that a preflight warns about.
#[tokio::test(start_paused = true)]
async fn a_run_replays_under_other_time_zone_rules() {
    let dir = windlass_tests::readers::corpus("cluster-update-r1-0.4-stops");
    let reader = JournalReader::open(&dir).unwrap();
    let records = reader.records_of(reader.runs().runs[0].run);
    let mut history: Vec<Record> = records.map(Result::unwrap).collect();

    let find: FindWindow = input_of(&mut history, "find-window").to().unwrap();
    let missed: MissedWindow = input_of(&mut history, "find-window-missed").to().unwrap();
    let found = history.iter().find_map(|record| {
        let Event::ActivityCompleted { output, .. } = &record.event else {
            return None;
        };
        output.to::<Placement>().ok()
    });
    let today = find.missed(found.unwrap().latest_start);
    assert_ne!(today.latest_start, missed.latest_start);

    let preflight = input_of(&mut history, "preflight");
    let mut in_blackout = preflight.to_value();
    in_blackout["blackout"] = json!("2027-01-01");
    *preflight = Json::of(&in_blackout).unwrap();
    assert!(replay(history, &registry()).unwrap().ended.is_some());
}

/// Catches: a nested text is compared again, or the check for prose misses a compared text.
#[tokio::test(start_paused = true)]
async fn replay_ignores_a_reworded_display_field_and_the_check_reports_any_other() {
    let dir = windlass_tests::readers::corpus("eus-update-r2-0.8-half-way");
    let reader = JournalReader::open(&dir).unwrap();
    let records = reader.records_of(reader.runs().runs[0].run);
    let history: Vec<Record> = records.map(Result::unwrap).collect();
    let with_words_in = |field: &str| {
        let mut history = history.clone();
        let preflight = input_of(&mut history, "preflight");
        let mut input = preflight.to_value();
        input["longest_step"][field] = json!("other words");
        *preflight = Json::of(&input).unwrap();
        history
    };

    let reworded = with_words_in("name");
    assert_eq!(compared_prose(&reworded), [""; 0]);
    replay(reworded, &registry()).unwrap();

    let compared = with_words_in("remark");
    let found = "activity preflight, path longest_step.remark: \"other words\"";
    assert_eq!(compared_prose(&compared), [found]);
    let mismatch = replay(compared, &registry()).err().unwrap();
    assert!(mismatch.message.contains("input.longest_step.remark"), "{mismatch}");
}

/// The input of the first step of this name.
fn input_of<'a>(history: &'a mut [Record], name: &str) -> &'a mut Json {
    for record in history {
        if let Event::ActivityScheduled { activity, input, .. } = &mut record.event
            && activity.as_str() == name
        {
            return input;
        }
    }
    panic!("no step {name} is recorded");
}

/// These steps have changed; a run left open at any old step must still resume.
#[tokio::test(start_paused = true)]
async fn migrations_and_hosted_runs_replay_wherever_they_were_left() {
    let registry = registry();
    let migrations = corpus().into_iter().filter(|dir| {
        let name = dir.file_name().unwrap().to_string_lossy();
        name.contains("ovn") || name.starts_with("hosted-")
    });
    for dir in migrations {
        let reader = JournalReader::open(&dir).unwrap();
        let history: Vec<Record> =
            reader.records_of(reader.runs().runs[0].run).map(Result::unwrap).collect();
        for length in 1..history.len() {
            let step = replay(history[..length].to_vec(), &registry);
            assert!(step.is_ok(), "{} after {length} events: {:?}", dir.display(), step.err());
        }
    }
}

/// Wherever a run of an earlier release was left with an approval that no worker has acted on.
#[tokio::test(start_paused = true)]
async fn a_cancel_stops_the_step_behind_each_recorded_approval() {
    let registry = registry();
    let mut stopped = 0;
    for dir in corpus() {
        let reader = JournalReader::open(&dir).unwrap();
        let run = reader.runs().runs[0].run;
        let history: Vec<Record> = reader.records_of(run).map(Result::unwrap).collect();
        for (index, approval) in history.iter().enumerate() {
            if !matches!(approval.event, Event::GateApproved { .. }) {
                continue;
            }
            let mut left = history[..=index].to_vec();
            let mut writes = replay(left.clone(), &registry).unwrap().asked;
            writes.retain(
                |it| matches!(it, Event::ActivityScheduled { class, .. } if *class != Effect::Observe),
            );
            left.push(Record {
                global: approval.global + 1,
                seq: approval.seq + 1,
                event: Event::CancelRequested { by: "ana".to_owned(), reason: None },
                ..approval.clone()
            });
            let asked = replay(left, &registry).unwrap().asked;
            for write in &writes {
                assert!(!asked.contains(write), "{}: {write:?}", dir.display());
            }
            stopped += writes.len();
        }
    }
    assert!(stopped > 0);
}

/// No wait is open during the last unpause, so only the first pool's wait gets the cancel.
#[tokio::test(start_paused = true)]
async fn a_cancel_during_the_last_unpause_awaits_no_pool() {
    let dir = windlass_tests::readers::corpus("ovn-to-sdn-r1-adopted");
    let reader = JournalReader::open(&dir).unwrap();
    let records = reader.records_of(reader.runs().runs[0].run);
    let mut history: Vec<Record> = records.map(Result::unwrap).collect();
    let is_step = |event: &Event, name: &str| matches!(event, Event::ActivityScheduled { activity: it, .. } if it == name);
    let unpause = history.iter().rposition(|it| is_step(&it.event, "release-pool"));
    history.truncate(unpause.unwrap() + 2);
    let mut unpaused = history.last().unwrap().clone();
    assert!(matches!(unpaused.event, Event::ActivityCompleted { .. }));
    history.last_mut().unwrap().event =
        Event::CancelRequested { by: "ana".to_owned(), reason: None };
    unpaused.seq += 1;
    history.push(unpaused);
    let asked = replay(history, &registry()).unwrap().asked;
    let waits = asked.iter().any(|it| is_step(it, "await-pool"));
    assert!(!waits, "{asked:?}");
}
