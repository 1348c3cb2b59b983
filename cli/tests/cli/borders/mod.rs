//! Secrets, permissions and untrusted text at each trust boundary of the real binary.

mod files;
mod local;
mod preflight;
mod rights;
mod secrets;
mod text;

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::sync::mpsc::{Receiver, channel};

use tokio::runtime::Runtime;
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock, SimServer};

use crate::support::{CliHarness, CommandOutput};

/// Part of every secret in these tests.
const MARK: &str = "S3CR3T";

/// Secrets as other programs print them.
const SECRETS: &str = "https://ana:S3CR3T@example.com/?sig=S3CR3T password=S3CR3T Bearer \
     S3CR3T0123456789 --token S3CR3T .";

/// A served cluster, and a home in which the command is run against it.
struct TestCluster {
    cli: CliHarness,
    sim: Sim,
    server: SimServer,
    runtime: Runtime,
}

impl TestCluster {
    fn new() -> Self {
        let shape = ClusterShape::default().with_pools("worker=2");
        Self::of(shape.expect("they are pools"), Scenario::calm())
    }

    fn of(shape: ClusterShape, scenario: Scenario) -> Self {
        let cli = CliHarness::new();
        let runtime = Runtime::new().expect("a runtime");
        let (sim, server) = runtime.block_on(async {
            let sim = Sim::start(shape, scenario, SimClock::new(chrono::Utc::now(), 1500.0))
                .expect("a cluster");
            let server = windlass_tests::serve(&sim, &cli.path("sim")).await;
            (sim, server)
        });
        Self { cli, sim, server, runtime }
    }

    /// Runs a command line as it is typed in that home.
    fn run(&self, line: &str) -> CommandOutput {
        run(&self.cli, &format!("--kubeconfig {} {line}", self.server.kubeconfig().display()))
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.cli.path(name), text).expect("the file can be written");
    }
}

fn run(cli: &CliHarness, line: &str) -> CommandOutput {
    let words = shlex::split(line).expect("a command line");
    let output =
        cli.command(&[]).args(words).current_dir(cli.path("")).output().expect("the binary runs");
    let [out, err] =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    CommandOutput { out, err, code: output.status.code().unwrap_or(-1) }
}

#[track_caller]
pub(crate) fn expect(output: &CommandOutput, code: i32, text: &str) {
    assert!(
        output.code == code && output.transcript().contains(text),
        "expected exit {code} and {text:?}:\n{}",
        output.transcript()
    );
}

/// The content of a file, or of all files below a directory.
fn stored(path: &Path) -> String {
    if path.is_dir() {
        let entries = std::fs::read_dir(path)
            .expect("it can be listed")
            .map(|entry| entry.expect("an entry").path());
        return entries
            .filter(|path| path.is_dir() || path.is_file())
            .map(|path| stored(&path))
            .collect();
    }
    String::from_utf8_lossy(&std::fs::read(path).expect("it was written")).into_owned()
}

/// Starts a loopback HTTP server; returns its address and received requests. `answer` supplies each
/// status and body.
fn listen(answer: impl Fn(&str) -> (u16, String) + Send + 'static) -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = format!("http://{}", listener.local_addr().expect("it has one"));
    let (report, requests) = channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let mut reader = BufReader::new(&stream);
            let head: Vec<String> = (&mut reader)
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty())
                .collect();
            let length =
                head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            let mut request = head.join("\n");
            reader
                .take(length.unwrap_or(0))
                .read_to_string(&mut request)
                .expect("the body is text");
            let (status, body) = answer(&request);
            if report.send(request).is_err() {
                return;
            }
            let head = format!(
                "HTTP/1.1 {status} X\r\nx-subject-token: {MARK}\r\nconnection: close\r\n\
                 content-length: {}",
                body.len()
            );
            write!(stream, "{head}\r\n\r\n{body}").expect("the client reads");
        }
    });
    (address, requests)
}
