//! A machine: its files, its clock, and whether it is awake.

use std::fs::{self, DirBuilder};
use std::future::Future;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use chrono::TimeDelta;
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::watch;
use windlass_cluster::{Connection, Settings};
use windlass_engine::{Clock, Event, Timestamp};
use windlass_rehearsal::sim::cluster::cloud_access;
use windlass_runner::JournalView;
use windlass_sim::{Sim, SimClock};

pub(super) fn context(cluster: usize) -> String {
    format!("sim-{}", cluster + 1)
}

pub(super) fn cluster_of(connection: &Connection) -> usize {
    let name = connection.context.as_deref();
    let number = name.and_then(|name| name.strip_prefix("sim-")?.parse::<usize>().ok());
    number.map_or(0, |number| number - 1)
}

#[derive(Clone, Copy, Default)]
pub(super) struct MachineState {
    pub(super) is_asleep: bool,
    /// How far its clock is ahead of the clusters'.
    pub(super) skew: TimeDelta,
    /// Whether its processes are broken on purpose, so that they see no stop on a lease.
    pub(super) is_blind_to_stops: bool,
    /// Whether its runners have `--notify`.
    pub(super) notifies: bool,
}

pub(super) struct Machine {
    pub(super) name: String,
    dir: PathBuf,
    pub(super) sims: Vec<Arc<Sim>>,
    clock: Arc<MachineClock>,
    /// Of the last `oc login`.
    token: Mutex<Option<String>>,
    /// Each with its time, as `EVENT: TEXT`.
    pub(super) notifications: Mutex<Vec<(Timestamp, String)>>,
}

impl Machine {
    pub(super) fn new(name: &str, scratch: &Path, sims: Vec<Arc<Sim>>) -> Arc<Self> {
        let dir = scratch.join(name);
        create_private(&dir);
        let clock = Arc::new(MachineClock {
            true_time: sims[0].clock().clone(),
            state: watch::Sender::default(),
        });
        let machine = Arc::new(Self {
            name: name.to_owned(),
            dir,
            sims,
            clock,
            token: Mutex::default(),
            notifications: Mutex::default(),
        });
        machine.write_kubeconfig();
        machine
    }

    pub(super) fn kubeconfig(&self) -> PathBuf {
        self.dir.join("kubeconfig")
    }

    /// `oc login` to the first cluster. It lasts for a day.
    pub(super) fn log_in(&self) {
        let token = self.sims[0].service().log_in(TimeDelta::days(1));
        *self.token.lock() = Some(token);
        self.write_kubeconfig();
    }

    pub(super) fn token(&self) -> Option<String> {
        self.token.lock().clone()
    }

    pub(super) fn config(&self) -> PathBuf {
        self.dir.join("config.yaml")
    }

    pub(super) fn journal(&self) -> PathBuf {
        self.dir.join("journal")
    }

    /// What windlass itself has noted in this machine's journal, if it has one.
    pub(super) fn own_notes(&self) -> Vec<String> {
        let Ok(journal) = JournalView::open(&self.journal()) else {
            return Vec::new();
        };
        let mut notes = Vec::new();
        for run in journal.runs().runs {
            for record in journal.records_of(run.run).map_while(Result::ok) {
                if let Event::NoteAdded { by, text } = record.event
                    && by == "windlass"
                {
                    notes.push(text);
                }
            }
        }
        notes
    }

    /// For a context in its kubeconfig.
    pub(super) fn settings(&self, connection: &Connection) -> Settings {
        let cloud = cloud_access(&self.sims[cluster_of(connection)]);
        Settings::simulated(self.clock()).with_cloud(cloud)
    }

    pub(super) fn clock(&self) -> Arc<dyn Clock> {
        self.clock.clone()
    }

    pub(super) fn state(&self) -> MachineState {
        *self.clock.state.borrow()
    }

    pub(super) fn change(&self, change: impl FnOnce(&mut MachineState)) {
        self.clock.state.send_modify(change);
    }

    pub(super) async fn awake(&self) {
        self.clock.awake().await;
    }

    pub(super) fn back_up_journal(&self) {
        if self.journal().exists() {
            remove(&self.dir.join("backup"));
            copy(&self.journal(), &self.dir.join("backup"));
        }
    }

    pub(super) fn has_backup(&self) -> bool {
        self.dir.join("backup").exists()
    }

    pub(super) fn restore_journal(&self) {
        // The old files stay, so that the copies get other inodes on every file system.
        let lost = tempfile::tempdir_in(&self.dir).unwrap().keep();
        fs::rename(self.journal(), lost.join("journal")).unwrap();
        copy(&self.dir.join("backup"), &self.journal());
    }

    pub(super) fn restore_journal_of(&self, other: &Self) {
        copy(&other.dir.join("backup"), &self.journal());
    }

    /// No request goes to these servers: `Process` answers for them.
    fn write_kubeconfig(&self) {
        let names = (0..self.sims.len()).map(context);
        let cluster =
            |name| json!({"name": name, "cluster": {"server": format!("https://{name}.invalid")}});
        let entry = |name| json!({"name": name, "context": {"cluster": name, "user": "admin"}});
        let user = self.token().map_or_else(|| json!({}), |token| json!({"token": token}));
        let document = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": names.clone().map(cluster).collect::<Vec<_>>(),
            "contexts": names.map(entry).collect::<Vec<_>>(),
            "current-context": context(0),
            "users": [{"name": "admin", "user": user}],
        });
        fs::write(self.kubeconfig(), document.to_string()).unwrap();
    }
}

pub(super) fn create_private(dir: &Path) {
    DirBuilder::new().mode(0o700).create(dir).unwrap();
}

pub(super) fn remove(dir: &Path) {
    if dir.exists() {
        fs::remove_dir_all(dir).unwrap();
    }
}

/// Leaves out sockets, and the store, which another thread may be writing.
fn copy(from: &Path, to: &Path) {
    create_private(to);
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let kind = entry.file_type().unwrap();
        let name = entry.file_name();
        if kind.is_dir() && name != "store" {
            copy(&entry.path(), &to.join(name));
        } else if kind.is_file() {
            match fs::copy(entry.path(), to.join(name)) {
                // A draft that has just been renamed.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                copied => drop(copied.unwrap()),
            }
        }
    }
}

/// It may be wrong, and wakes no task while the machine sleeps.
struct MachineClock {
    true_time: SimClock,
    state: watch::Sender<MachineState>,
}

impl MachineClock {
    async fn awake(&self) {
        let mut state = self.state.subscribe();
        let woken = state.wait_for(|state| !state.is_asleep).await;
        woken.map(drop).expect("the clock has the sender");
    }
}

impl Clock for MachineClock {
    fn now(&self) -> Timestamp {
        (self.true_time.now() + self.state.borrow().skew).into()
    }

    fn sleep_until(&self, at: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async move {
            let mut changes = self.state.subscribe();
            loop {
                let state = *changes.borrow_and_update();
                let due = self.true_time.sleep_until(at.to_datetime() - state.skew);
                tokio::select! {
                    biased;
                    _ = changes.changed() => {}
                    () = due, if !state.is_asleep => return,
                }
            }
        })
    }

    fn sleep(&self, pause: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        let by_wall_clock = self.sleep_until(self.now().plus(pause));
        Box::pin(async move {
            tokio::select! {
                biased;
                () = by_wall_clock => {}
                () = tokio::time::sleep(pause) => self.awake().await,
            }
        })
    }
}
