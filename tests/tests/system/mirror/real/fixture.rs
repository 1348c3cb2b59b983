//! Runs the command on a workstation whose `oc` records its arguments, and can be held at its start.

use std::fs::File;
use std::ops::Deref;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use tokio::process::Child;
use windlass_sim::shape::{MirrorShape, PoolShape};
use windlass_sim::{ClusterShape, Sim, SimServer};
use windlass_tests::command::records;
use windlass_tests::mirror::{
    PASSWORD, RealRegistry, SignedRelease, Workstation, encoded_login, real_oc,
};
use windlass_tests::{Fixture, TIMEOUT, serve, windlass};

use super::files_in;

pub(super) const ACCESS: &str = "--registry-auth auth.json --registry-ca ca.crt";

/// Simulated seconds per second. The limits of steps are simulated, and `oc` takes real time.
const SPEED: f64 = 20.0;

/// Everything that the command writes is below this folder, or on the disk.
const WRITTEN: &str = "written";

pub(super) struct MirrorSite {
    pub(super) sim: Sim,
    pub(super) mirror: RealRegistry,
    _server: SimServer,
    workstation: Workstation,
}

impl Deref for MirrorSite {
    type Target = Workstation;

    fn deref(&self) -> &Workstation {
        &self.workstation
    }
}

impl MirrorSite {
    /// With the vendor's registry and its release. Every address that a run meets is on loopback.
    pub(super) async fn start() -> Option<(Self, RealRegistry, SignedRelease)> {
        let site = Workstation::new()?;
        windlass();
        let source = RealRegistry::start(&site, "source").await;
        let mirror = RealRegistry::start(&site, "mirror").await;
        site.log_in("auth.json", &[&source, &mirror], PASSWORD);
        let release = SignedRelease::publish(&site, &source).await;
        let shape = ClusterShape {
            pools: vec![PoolShape::new("worker", 2)],
            workloads_per_node: 0,
            mirrors: vec![MirrorShape {
                source: "quay.io/openshift-release-dev".into(),
                mirrors: vec![format!("{}/installed", mirror.host)],
                policy: false,
            }],
            objects: vec![release.verification.clone()],
            ..ClusterShape::default()
        };
        let sim = Fixture::of(shape).beginning_now().speed(SPEED).sim();
        let server = serve(&sim, &site.path(&format!("{WRITTEN}/sim"))).await;
        let script = format!(
            "#!/bin/sh\ncd \"$HOME\"\necho \"$*\" >>{WRITTEN}/arguments\n\
             if [ -e trap ] && echo \"$*\" | grep -qFf trap; then mv trap sprung; fi\n\
             while [ -e sprung ]; do sleep 0.05; done\nexec '{}' \"$@\"\n",
            real_oc().display()
        );
        site.write("bin/oc", script);
        let executable = std::fs::Permissions::from_mode(0o755);
        std::fs::set_permissions(site.path("bin/oc"), executable).expect("it is ours");
        let site = Self { sim, mirror, _server: server, workstation: site };
        Some((site, source, release))
    }

    /// Only the journal `inner` has a kubeconfig.
    fn spawn(&self, journal: &str, line: &str) -> Child {
        let mut command = self.command(windlass());
        let path = std::env::var("PATH").unwrap_or_default();
        command.env("PATH", format!("{}:{path}", self.path("bin").display()));
        if journal == "inner" {
            command.env("KUBECONFIG", self.path(&format!("{WRITTEN}/sim/kubeconfig")));
            command.env("WINDLASS_SIM_REAL_OUTSIDE", "1");
        }
        command.args(["--journal", &format!("{WRITTEN}/{journal}")]);
        let mut said = File::options();
        let said = said.append(true).create(true).open(self.path(&format!("{WRITTEN}/said")));
        let said = said.expect("a file can be made");
        command.stdout(said.try_clone().expect("a file can be shared"));
        let child = command.stderr(said).args(line.split(' ')).spawn();
        child.expect("the command starts")
    }

    /// The output of all commands so far.
    fn said(&self) -> String {
        std::fs::read_to_string(self.path(&format!("{WRITTEN}/said"))).unwrap_or_default()
    }

    /// Returns its output, on one line.
    async fn finish(&self, journal: &str, line: &str, succeeds: bool) -> String {
        let before = self.said().len();
        let mut child = self.spawn(journal, line);
        let end = tokio::time::timeout(TIMEOUT, child.wait()).await;
        let said = self.said().split_off(before);
        let is_expected = matches!(end, Ok(Ok(status)) if status.success() == succeeds);
        assert!(is_expected, "{line}: {end:?}\n{said}");
        said.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    pub(super) async fn succeed(&self, journal: &str, line: &str) -> String {
        self.finish(journal, line, true).await
    }

    pub(super) async fn fail(&self, journal: &str, line: &str) -> String {
        self.finish(journal, line, false).await
    }

    /// Sends SIGKILL once it has started an `oc` with this text in its arguments. That `oc` goes on.
    pub(super) async fn kill_at(&self, text: &str, journal: &str, line: &str) {
        self.write("trap", text);
        let mut child = self.spawn(journal, line);
        let springing = async {
            while !self.path("sprung").exists() {
                let end = child.try_wait().expect("a child can be asked");
                assert!(end.is_none(), "{line} ended before {text}: {}", self.said());
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let sprung = tokio::time::timeout(TIMEOUT, springing).await;
        assert!(sprung.is_ok(), "{line} hangs: {}", self.said());
        child.kill().await.expect("a running child can be killed");
        std::fs::remove_file(self.path("sprung")).expect("it is there");
    }

    /// Searches the output, `oc`'s arguments and log, the journals, the exports of their runs, the
    /// disk and the cluster's audit log.
    pub(super) async fn assert_no_login(&self, password: &str, journals: &[&str]) {
        for journal in journals {
            let records = records(&self.path(&format!("{WRITTEN}/{journal}")));
            self.write(&format!("{WRITTEN}/{journal}.txt"), format!("{records:?}"));
            let run = records.last().expect("it has a run").run;
            let export = format!("export {run} {WRITTEN}/{journal}.export");
            self.succeed(journal, &export).await;
        }
        let folders = [WRITTEN, "disk"].map(|name| self.path(name));
        let folders = folders.iter().filter(|folder| folder.exists());
        for file in folders.flat_map(|folder| files_in(folder)) {
            // Sockets have no content.
            let bytes = file.is_file().then(|| std::fs::read(&file).expect("it can be read"));
            let text = String::from_utf8_lossy(bytes.as_deref().unwrap_or_default());
            let has_it = text.contains(password) || text.contains(&encoded_login(password));
            assert!(!has_it, "{} has the login", file.display());
        }
    }
}

pub(super) fn start_line(options: &str) -> String {
    format!("start release-mirror {options} {ACCESS} --yes")
}
