//! The real command on a journal in etcd: reading, copying and pruning.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use serde_json::{Value, json};
use windlass_engine::{CommandId, Event, Json, RunId};
use windlass_tests::etcd::EtcdMembers;
use windlass_tests::served::{Served, synthetic};

/// A user with a journal in a directory, and the address of one in etcd.
struct TwoJournals {
    user: Served,
    folder: String,
    shared: String,
    etcd: EtcdMembers,
}

impl TwoJournals {
    fn new() -> Option<Self> {
        let etcd = EtcdMembers::start(1)?;
        let user = Served::new();
        Some(Self {
            folder: user.journal().display().to_string(),
            shared: etcd.journal("windlass"),
            user,
            etcd,
        })
    }

    fn ended(&self, middle: &[Event]) -> RunId {
        let started = Event::RunStarted {
            workflow: "eus-update".to_owned(),
            revision: 1,
            build: "0.1.0".to_owned(),
            input: Json::null(),
            cluster: None,
            by: "ana".to_owned(),
        };
        let completed = Event::RunCompleted { output: Json::null() };
        let history = [&[started], middle, &[completed]].concat();
        synthetic::write(&self.user.journal(), [history])[0]
    }

    fn paused(&self) -> String {
        let run = synthetic::gated(&self.user.journal(), "go on?").to_string();
        self.on(&self.folder, &["pause", &run, "--reason", "moving"]);
        run
    }

    fn on(&self, journal: &str, args: &[&str]) -> String {
        self.user.succeed(&[&["--journal", journal], args].concat())
    }

    fn json(&self, journal: &str, args: &[&str]) -> Value {
        serde_json::from_str(&self.on(journal, &[args, &["-o", "json"]].concat())).unwrap()
    }

    fn open_runs(&self, journal: &str) -> usize {
        let runs = self.json(journal, &["list", "--open"]);
        runs.as_array().unwrap().len()
    }

    fn copy(&self, from: &str, to: &str) -> Vec<String> {
        let rows = self.json(from, &["journal", "copy", from, to]);
        let rows = rows.as_array().unwrap().iter();
        rows.map(|row| row["result"].as_str().unwrap().to_owned()).collect()
    }
}

#[track_caller]
fn refused(user: &Served, args: &[&str], code: i32, expect: &str) -> String {
    let output = user.run(args);
    let error = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(code), "{args:?}: {error}");
    assert!(error.contains(expect), "{args:?}: {error}");
    error
}

fn held() -> Event {
    Event::ChangeHeld {
        command: CommandId(0),
        key: "pool/worker/paused".to_owned(),
        text: "pool worker is paused".to_owned(),
        prior: Json::null(),
    }
}

#[test]
fn the_example_of_the_manual_reads_the_same_from_both_journals() {
    let Some(both) = TwoJournals::new() else {
        return;
    };
    let page = include_str!("../../../docs/teams/serve.md");
    let example = page.split("```sh\n").nth(1).unwrap();
    let lines: Vec<&str> = example.lines().take_while(|line| *line != "```").collect();
    assert_eq!(lines.len(), 5);
    for line in lines {
        let line = line.replace("etcd://127.0.0.1:2379/windlass", &both.shared);
        both.user.succeed(&line.split(' ').skip(1).collect::<Vec<_>>());
    }
    for command in [&["list"][..], &["history"], &["leftovers"], &["check", "latest"]] {
        assert_eq!(both.on(&both.shared, command), both.on("rehearsal", command));
    }
    both.on(&both.shared, &["explain"]);
    both.on(&both.shared, &["export", "latest", "--html", "run.html"]);
    both.on(&both.shared, &["export", "latest", "run.jsonl", "--no-redact"]);
    let proof = both.json(&both.shared, &["verify", "run.jsonl"]);
    let other = both.etcd.journal("other");
    both.on(&other, &["import", "run.jsonl", "--signer", proof["signer"].as_str().unwrap()]);
    assert_eq!(both.on(&other, &["history"]), both.on("rehearsal", &["history"]));
}

#[test]
fn the_notes_of_an_ended_run_go_along_with_its_copy() {
    let Some(both) = TwoJournals::new() else {
        return;
    };
    let run = both.ended(&[]).to_string();
    both.on(&both.folder, &["note", &run, "before the copy"]);
    both.copy(&both.folder, &both.shared);
    both.on(&both.shared, &["note", &run, "in etcd"]);
    both.copy(&both.shared, &both.folder);
    let history = both.on(&both.folder, &["history", &run]);
    for note in ["before the copy", "in etcd"] {
        assert_eq!(history.matches(note).count(), 1, "{history}");
    }
}

#[test]
fn a_mistyped_address_is_not_a_directory() {
    let user = Served::new();
    for address in [
        "etcd:/a:1/p",
        "etcd:a",
        "ETCD://a:1/p",
        "etcds://me:hunter2@a:1/p",
        "etcd://me:hunter2@a:1/p",
        "etcd://",
    ] {
        let args = ["--journal", address, "rehearse", "eus-update"];
        assert!(!refused(&user, &args, 2, "etcd://").contains("hunter2"));
    }
    assert_eq!(std::fs::read_dir(user.path("")).unwrap().count(), 0);
}

#[test]
fn what_etcd_lacks_is_refused_with_its_address() {
    let Some(mut both) = TwoJournals::new() else {
        return;
    };
    both.user.env("WINDLASS_JOURNAL", &both.shared);
    for command in ["status", "verify", "check", "leftovers"] {
        refused(&both.user, &[command], 4, &both.shared);
    }
    assert_eq!(both.open_runs(&both.shared), 0);
    for args in [
        &["repair"][..],
        &["adopt", "--from", "mirror"],
        &["resume", "--replica", "mirror"],
        &["rehearse", "eus-update", "--journal", &both.shared],
    ] {
        refused(&both.user, args, 2, &both.shared);
    }
    assert_eq!(both.etcd.keys("/"), Vec::<String>::new());
    both.etcd.kill(0);
    refused(&both.user, &["list"], 1, "etcd does not answer");
}

#[test]
fn a_paused_run_is_open_in_one_journal_only() {
    let Some(both) = TwoJournals::new() else {
        return;
    };
    let TwoJournals { folder, shared, .. } = &both;
    let moving = both.paused();
    let staying = synthetic::long(&both.user.journal(), 3).to_string();
    both.ended(&[]);
    refused(&both.user, &["journal", "copy", folder, shared, &staying], 2, "not paused");
    assert_eq!(both.copy(folder, shared), ["moved", "stays", "copied"]);
    assert_eq!(both.copy(folder, shared), ["already_there", "stays", "already_there"]);
    assert_eq!(both.json(folder, &["list", "--open"])[0]["run"], staying);
    assert_eq!(both.json(shared, &["list", "--open"])[0]["run"], moving);
    assert_eq!(both.json(folder, &["leftovers"]), json!([]));
    // It has no cluster to check the change on.
    let listed = ["--journal", shared, "leftovers"];
    refused(&both.user, &listed, 1, "so its changes stay listed");

    assert_eq!(both.copy(shared, folder), ["stays", "already_there"]);
    assert_eq!(both.copy(shared, "back"), ["moved", "copied"]);
    assert_eq!(both.open_runs(shared), 0);
    both.on("back", &["unpause", &moving]);
    both.on("back", &["verify"]);
}

/// Catches: a repeat revives a run that the target has pruned.
#[test]
fn a_repeat_completes_a_move_only_while_it_is_announced() {
    let Some(both) = TwoJournals::new() else {
        return;
    };
    let TwoJournals { folder, shared, .. } = &both;
    let run = both.paused();
    both.copy(folder, shared);
    for key in both.etcd.keys("/").iter().filter(|key| key.contains(&run)) {
        both.etcd.etcdctl(&["del", key]);
    }
    assert_eq!(both.copy(folder, shared), ["stays"]);
    assert_eq!(both.open_runs(shared), 0);

    // As after a crash between the end in the source and the write to the target.
    let options = windlass_etcd::EtcdOptions::default();
    let store = windlass_etcd::EtcdStore::connect(&shared.parse().unwrap(), &options).unwrap();
    store.put_value(&format!("arriving/{run}"), "copy").unwrap();
    assert_eq!(both.copy(folder, shared), ["moved"]);
    assert_eq!((both.open_runs(folder), both.open_runs(shared)), (0, 1));
    assert!(store.values("arriving/").unwrap().is_empty());
}

#[test]
fn histories_that_differ_stop_the_whole_copy() {
    let Some(both) = TwoJournals::new() else {
        return;
    };
    let run = both.paused();
    let copied = std::process::Command::new("cp")
        .args(["-a", &both.folder])
        .arg(both.user.path("twin"))
        .status();
    assert!(copied.unwrap().success());
    both.on("twin", &["note", &run, "only here"]);
    both.copy("twin", &both.shared);
    both.ended(&[]);
    let before = both.etcd.revision();
    refused(&both.user, &["journal", "copy", &both.folder, &both.shared], 3, "differ");
    assert_eq!(both.etcd.revision(), before);
    assert_eq!(both.open_runs(&both.folder), 1);
}

#[test]
fn only_exported_runs_are_pruned() {
    let Some(both) = TwoJournals::new() else {
        return;
    };
    let leaving = both.ended(&[held()]).to_string();
    let old = both.ended(&[]).to_string();
    both.copy(&both.folder, &both.shared);
    for (journal, dir) in [(&both.folder, "from-folder"), (&both.shared, "from-etcd")] {
        let prune = |age| ["journal", "prune", "--older-than", age, "--export-to", dir];
        let count = || both.json(journal, &["list"]).as_array().unwrap().len();
        let history = both.on(journal, &["history", &old]);
        assert_eq!(both.json(journal, &prune("1d"))["removed"], json!([]));
        windlass_tests::served::poll("the run to be old enough", || {
            let plan = both.json(journal, &[&prune("1s")[..], &["--dry-run"]].concat());
            (plan["removed"] == json!([old])).then_some(())
        });
        let file = both.user.path(dir).join(format!("{old}.jsonl"));
        std::fs::create_dir(both.user.path(dir)).unwrap();
        both.on(journal, &["export", &leaving, &text(&file)]);
        let args = [&["--journal", journal][..], &prune("1s")].concat();
        refused(&both.user, &args, 1, "not a complete export");
        assert_eq!(count(), 2);

        std::fs::remove_file(&file).unwrap();
        assert_eq!(both.json(journal, &prune("1s"))["kept"][0]["run"], leaving);
        assert_eq!(count(), 1);
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        both.on(journal, &["import", &text(&file)]);
        assert_eq!(both.on(journal, &["history", &old]), history);
    }
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

#[test]
fn a_claimed_run_names_its_worker_and_does_not_move() {
    let Some(both) = TwoJournals::new() else {
        return;
    };
    let TwoJournals { folder, shared, .. } = &both;
    both.paused();
    both.copy(folder, shared);
    let options = windlass_etcd::EtcdOptions::default();
    let store = windlass_etcd::EtcdStore::connect(&shared.parse().unwrap(), &options).unwrap();
    let session = store.session("bastion").unwrap();
    let unit = store.runs().unwrap().remove(0).unit;
    let claim = session.claim(&unit).unwrap().unwrap();
    refused(&both.user, &["--journal", shared, "list"], 0, "on bastion");
    refused(&both.user, &["journal", "copy", shared, "back"], 5, "bastion");
    assert_eq!((both.open_runs(shared), both.open_runs("back")), (1, 0));
    assert!(!both.user.path("back/import.json").exists());
    claim.release().unwrap();
    assert_eq!(both.copy(shared, "back"), ["moved"]);
}

#[test]
fn contexts_travel_with_a_role_for_the_prefix_alone() {
    let Some(mut both) = TwoJournals::new() else {
        return;
    };
    both.ended(&[]);
    let runs = both.json(&both.folder, &["list"]);
    let cluster = runs[0]["cluster"].as_str().unwrap();
    let name = format!("contexts/{}.json", &blake3::hash(cluster.as_bytes()).to_hex()[..16]);
    let known = json!({"cluster": cluster, "kubeconfig": "/k", "context": "shop", "server": "s"});
    std::fs::create_dir(both.user.journal().join("contexts")).unwrap();
    std::fs::write(both.user.journal().join(&name), known.to_string()).unwrap();
    both.etcd.add_user("windlass", "secret", "/windlass/");
    both.user.env("ETCDCTL_USER", "windlass");
    both.user.env("ETCDCTL_PASSWORD", "secret");
    both.copy(&both.folder, &both.shared);
    both.user.env("XDG_STATE_HOME", both.user.path("another-machine"));
    both.copy(&both.shared, "back");
    let arrived = std::fs::read(both.user.path("back").join(name)).unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&arrived).unwrap(), known);
}
