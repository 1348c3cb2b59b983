//! Two servers whose etcd is away, or full.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde_json::json;
use windlass_engine::RunId;
use windlass_etcd::{EtcdOptions, EtcdStore};
use windlass_tests::etcd::{EtcdMembers, EtcdSetup};
use windlass_tests::served::{Served, poll, try_until};

use crate::damaged::write_run;

/// One read that waits for etcd takes this long.
const READ_LIMIT: Duration = Duration::from_secs(10);

struct TwoServers {
    servers: [Served; 2],
    run: RunId,
    sent: PathBuf,
    store: EtcdStore,
    etcd: EtcdMembers,
}

impl TwoServers {
    fn start() -> Option<Self> {
        let etcd =
            EtcdMembers::with(&EtcdSetup { quota_bytes: Some(2 << 20), ..EtcdSetup::default() })?;
        let address = etcd.journal("p");
        let store = EtcdStore::connect(&address.parse().unwrap(), &EtcdOptions::default()).unwrap();
        write_run(&store, true);
        let run = write_run(&store, false);
        let mut servers = [Served::new(), Served::new()];
        let sent = servers[0].path("sent");
        let script = format!("echo $WINDLASS_EVENT $WINDLASS_TEXT >> '{}'", sent.display());
        let events = ["journal-away", "journal-back"];
        let target = json!({"type": "command", "command": script, "events": events});
        let config = json!({"notify": {"targets": {"t": target}}});
        for server in &mut servers {
            std::fs::write(server.path("config.yaml"), config.to_string()).unwrap();
            server.env("WINDLASS_CONFIG", server.path("config.yaml"));
            server.env("WINDLASS_JOURNAL", &address);
            server.serve(&[]);
            poll("the server to be ready", || (server.get("/readyz").status == 200).then_some(()));
        }
        poll("a sender", || store.value("notify/outbox").unwrap());
        Some(Self { servers, run, sent, store, etcd })
    }

    /// Each line starts with the event.
    fn await_sent(&self, count: usize) -> Vec<String> {
        try_until("a notification", || {
            let sent = std::fs::read_to_string(&self.sent).unwrap_or_default();
            let lines: Vec<String> = sent.lines().map(str::to_owned).collect();
            (lines.len() >= count).then_some(lines).ok_or(sent)
        })
    }

    fn assert_reads_are_answered(&self) {
        let run = format!("/runs/{:#}", self.run);
        let api = ["/api/v1/runs", "/api/v1/runs/latest", "/api/v1/runs/latest/explain"];
        let paths = ["/healthz", "/metrics", "/", "/runs", "/clusters", &run];
        for path in paths.into_iter().chain(api) {
            let asked = Instant::now();
            let answer = self.servers[0].get(path);
            assert_eq!(answer.status, 200, "{path}: {}", answer.body);
            assert!(asked.elapsed() < READ_LIMIT, "{path}");
        }
    }

    fn assert_outage(&self, cause: &str) {
        let server = &self.servers[0];
        assert!(self.await_sent(1)[0].contains(cause));
        self.assert_reads_are_answered();
        assert_eq!(server.get("/readyz").status, 503);
        assert!(server.get("/").body.contains(cause));
        assert!(server.get("/metrics").body.contains("\nwindlass_journal_writable 0\n"));
        let note = format!("/api/v1/runs/{}/note", self.run);
        let refused = server.post(&note, &json!({"text": "hi"}));
        assert_eq!(refused.status, 503);
        assert!(refused.body.contains(cause) && refused.body.contains("nothing was recorded"));
    }

    fn assert_back(&self) {
        let server = &self.servers[0];
        let note = format!("/api/v1/runs/{}/note", self.run);
        let sent = self.await_sent(2);
        let events: Vec<_> = sent.iter().map(|line| line.split(' ').next()).collect();
        assert_eq!(events, [Some("journal-away"), Some("journal-back")]);
        try_until("a note to be recorded", || {
            let answer = server.post(&note, &json!({"text": "hi"}));
            (answer.status == 200).then_some(()).ok_or(answer.body)
        });
    }
}

#[test]
fn with_etcd_away_servers_answer_from_memory_and_one_of_them_tells_people() {
    let Some(mut site) = TwoServers::start() else {
        return;
    };
    let metrics = site.servers[0].get("/metrics").body;
    assert!(metrics.contains("\nwindlass_journal_database_bytes "), "{metrics}");
    site.etcd.freeze(0);
    // A history is not in memory. Its reader waits, and no other.
    let history = site.servers[0].request("GET", "/api/v1/runs/latest/history");
    let history = history.bearer(site.servers[0].token());
    let history = std::thread::spawn(move || history.send().status);
    while !history.is_finished() {
        site.assert_reads_are_answered();
        std::thread::sleep(Duration::from_millis(500));
    }
    assert_eq!(history.join().unwrap(), 503);
    site.assert_outage("does not answer");
    site.etcd.thaw(0);
    site.assert_back();
}

#[test]
fn with_etcd_full_no_run_counts_as_running_and_one_server_tells_people() {
    let Some(site) = TwoServers::start() else {
        return;
    };
    let filler = "x".repeat(300_000);
    poll("the alarm", || site.store.put_value("filler", &filler).err());
    let status = site.servers[1].succeed(&["status", &site.run.to_string()]);
    assert!(status.contains("blocked") && status.contains("out of space"), "{status}");
    site.assert_outage("is out of space");
    site.store.delete_value("filler").unwrap();
    site.etcd.free_space();
    site.assert_back();
}
