//! The vendor's `cluster-backup.sh` on the control-plane hosts, and the commands around it.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

use chrono::{DateTime, TimeDelta, Utc};
use parking_lot::Mutex;
use serde_json::json;

use super::files::HostFiles;
use super::units::Units;
use super::{archive, frame};
use crate::containers::Output;
use crate::rng::Rng;
use crate::scenario::{BackupFailure, FaultLog, WorldFault};
use crate::store::Store;
use crate::store::resources::{CLUSTEROPERATORS, NODES};
use crate::world::json::{condition_is, label};

/// Stands for the Secrets and keys in a backup. Both files contain it as plain text.
pub const BACKUP_SECRET: &str = "simulated-secret-that-only-a-backup-may-hold";

pub(super) const SCRIPT: &str = "/usr/local/bin/cluster-backup.sh";
const DATABASE: &str = "/var/lib/etcd/member/snap/db";
const DEFAULT_DATABASE_BYTES: usize = 64 << 10;
const FREE_BYTES: u64 = 80 << 30;
const DURATION: TimeDelta = TimeDelta::seconds(20);

/// The static pods that it saves, in its order. Each has an operator of the same name.
const STATIC_PODS: [&str; 4] =
    ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd"];

#[derive(Debug)]
pub struct HostBackups {
    store: Store,
    units: Arc<Units>,
    faults: FaultLog,
    database_bytes: usize,
    hosts: Mutex<BTreeMap<String, HostState>>,
}

#[derive(Debug, Default)]
struct HostState {
    disk: HostFiles,
    /// By the name of the transient unit.
    running: BTreeMap<String, RunningScript>,
}

/// A script whose files appear when it ends.
#[derive(Debug)]
struct RunningScript {
    began: DateTime<Utc>,
    directory: String,
    files: Vec<(String, Vec<u8>)>,
}

impl HostBackups {
    pub fn new(
        store: Store,
        units: Arc<Units>,
        faults: FaultLog,
        database_bytes: Option<usize>,
    ) -> Self {
        Self {
            store,
            units,
            faults,
            database_bytes: database_bytes.unwrap_or(DEFAULT_DATABASE_BYTES),
            hosts: Mutex::default(),
        }
    }

    pub fn files(&self, node: &str) -> BTreeMap<String, Vec<u8>> {
        self.on_host(node, |host| host.disk.files.clone())
    }

    /// Runs a command; `None` if it is none of these.
    pub(super) fn run(&self, node: &str, words: &[&str]) -> Option<Output> {
        self.on_host(node, |host| match *words {
            ["du", "-b", DATABASE] if self.has_etcd(node) => {
                let bytes = self.database_bytes;
                Some(Output::success(format!("{bytes}\t{DATABASE}\n")))
            }
            ["df", "-B1", "--output=avail", _] => {
                let is_full = self.fails(node, BackupFailure::DiskFull);
                let free = if is_full { 4096 } else { FREE_BYTES };
                Some(Output::success(format!("Avail\n{free}\n")))
            }
            [SCRIPT, directory] => {
                let (output, files) = self.script(node, directory);
                host.disk.directories.insert(directory.to_owned());
                host.disk.files.extend(files);
                Some(output)
            }
            ["systemd-run", ref options @ .., "sh", "-c", line] if line.starts_with(SCRIPT) => {
                let unit = options.iter().find_map(|o| o.strip_prefix("--unit="))?;
                self.start(node, host, unit, line)
            }
            ["systemctl", "show", .., unit] if host.running.contains_key(unit) => {
                Some(Output::success("active\n"))
            }
            ["systemctl", "stop", pattern] => {
                let start = pattern.strip_suffix('*');
                host.running.retain(|unit, _| {
                    unit != pattern && start.is_none_or(|start| !unit.starts_with(start))
                });
                Some(Output::default())
            }
            ["dd", ..] => Some(self.disturb_read(node, host.disk.run(words)?)),
            _ => host.disk.run(words),
        })
    }

    /// Ends the scripts that are due, and then acts.
    fn on_host<T>(&self, node: &str, act: impl FnOnce(&mut HostState) -> T) -> T {
        let mut hosts = self.hosts.lock();
        let host = hosts.entry(node.to_owned()).or_default();
        let now = self.store.clock().now();
        let booted = self.units.runs_since(node);
        host.running.retain(|_, script| {
            let ends = script.began + DURATION;
            let was_killed = booted.is_some_and(|at| (script.began..ends).contains(&at));
            if ends <= now && !was_killed && host.disk.directories.contains(&script.directory) {
                host.disk.files.extend(std::mem::take(&mut script.files));
            }
            now < ends
        });
        act(host)
    }

    /// Starts `SCRIPT DIRECTORY >LOG 2>&1; echo $? >MARKER` as a unit.
    fn start(&self, node: &str, host: &mut HostState, unit: &str, line: &str) -> Option<Output> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [_, directory, log, "2>&1;", "echo", "$?", marker] = words[..] else {
            return None;
        };
        if host.running.contains_key(unit) {
            let why = format!(
                "Failed to start transient service unit: Unit {unit}.service was already loaded \
                 or has a fragment file.\n"
            );
            return Some(Output::failed(1, why));
        }
        let (output, mut files) = self.script(node, directory);
        let code = format!("{}\n", output.code);
        let log_text = [output.stdout, output.stderr].concat();
        files.push((log.strip_prefix('>')?.to_owned(), log_text));
        files.push((marker.strip_prefix('>')?.to_owned(), code.into()));
        let script = RunningScript {
            began: self.store.clock().now(),
            directory: directory.to_owned(),
            files,
        };
        host.running.insert(unit.to_owned(), script);
        let started = format!("Running as unit: {unit}.service\n");
        Some(Output::failed(0, started))
    }

    /// The script's output, and the files that it leaves.
    fn script(&self, node: &str, directory: &str) -> (Output, Vec<(String, Vec<u8>)>) {
        if let Some(refusal) = self.refusal(node) {
            return (refusal, vec![]);
        }
        let time = self.store.clock().now().format("%F_%H%M%S");
        let revision = self.store.revision();
        let snapshot = format!("{directory}/snapshot_{time}.db");
        if self.fails(node, BackupFailure::DiskFull) {
            let why = format!("Error: write {snapshot}.part: no space left on device\n");
            return (Output::failed(5, why), vec![]);
        }
        if self.fails(node, BackupFailure::ScriptFails) {
            let why = "Error: rpc error: code = Unavailable desc = etcdserver: no leader\n";
            return (Output::failed(5, why), vec![]);
        }
        let saved = STATIC_PODS.len() - usize::from(self.fails(node, BackupFailure::PodMissing));
        let mut log = String::new();
        let mut entries = vec![];
        for pod in &STATIC_PODS[..saved] {
            let path = format!("static-pod-resources/{pod}-pod-9");
            writeln!(log, "found latest {pod}: /etc/kubernetes/{path}")
                .expect("a string takes any text");
            entries.extend([
                (format!("{path}/"), String::new()),
                (format!("{path}/{pod}-pod.yaml"), "kind: Pod\n".to_owned()),
                (format!("{path}/secrets/key"), BACKUP_SECRET.to_owned()),
            ]);
        }
        let mut database = self.snapshot(revision);
        let status = json!({
            "hash": 1_866_667_823,
            "revision": revision,
            "totalKey": 12_828,
            "totalSize": self.database_bytes,
        });
        // The script's own check does not read the checksum, so it passes.
        if self.fails(node, BackupFailure::Corrupt) {
            damage(&mut database);
        }
        let log = format!(
            "{log}Snapshot saved at {snapshot}\n{status}\n\
             snapshot db and kube resources are successfully saved to {directory}\n"
        );
        let resources = format!("{directory}/static_kuberesources_{time}.tar.gz");
        let files = vec![(snapshot, database), (resources, archive::pack(&entries))];
        (Output::success(log), files)
    }

    fn refusal(&self, node: &str) -> Option<Output> {
        if !self.has_etcd(node) {
            let why = format!("sh: {SCRIPT}: No such file or directory\n");
            return Some(Output::failed(127, why));
        }
        let rolling = STATIC_PODS.into_iter().find(|operator| {
            let operator = self.store.get(&CLUSTEROPERATORS, None, operator);
            operator.is_none_or(|operator| !condition_is(&operator, "Progressing", "False"))
        })?;
        let why = format!(
            "Currently the {rolling} operator is progressing. A reliable backup requires that a \
             rollout is not in progress.  Aborting!\n"
        );
        Some(Output { code: 1, ..Output::success(why) })
    }

    /// No two ranges of it are alike, so that a misplaced one shows.
    fn snapshot(&self, revision: u64) -> Vec<u8> {
        let mut rng = Rng::new(revision);
        let mut content = BACKUP_SECRET.as_bytes().to_vec();
        while content.len() + frame::HEADER_BYTES + 8 <= self.database_bytes {
            content.extend(rng.next_u64().to_le_bytes());
        }
        let mut file = frame::wrap(&content, 0);
        file.extend(frame::checksum(&file));
        file
    }

    fn disturb_read(&self, node: &str, mut output: Output) -> Output {
        if output.stdout.is_empty() {
            return output;
        }
        if self.fails(node, BackupFailure::ReadBreaksOff) {
            output.stdout.truncate(output.stdout.len() / 2);
            output.code = 137;
        } else if self.fails(node, BackupFailure::ReadDamaged) {
            damage(&mut output.stdout);
        }
        output
    }

    fn has_etcd(&self, node: &str) -> bool {
        let node = self.store.get(&NODES, None, node);
        node.is_some_and(|node| label(&node, "node-role.kubernetes.io/master").is_some())
    }

    fn fails(&self, host: &str, wanted: BackupFailure) -> bool {
        self.faults.strikes(|fault| {
            matches!(fault, WorldFault::BackupFails { how, node, .. }
                if *how == wanted && node.as_ref().is_none_or(|n| n.replacen('/', "-", 1) == host))
        })
    }
}

fn damage(bytes: &mut [u8]) {
    bytes[bytes.len() / 2] ^= 1;
}
