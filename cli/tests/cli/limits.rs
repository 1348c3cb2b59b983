//! Gives each input the same bad files, and compares the limits with the manual.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use windlass_input::Limit;
use windlass_input::limits::{self, count_text, size_text};
use windlass_tests::command::in_environment_of;
use windlass_tests::manual::{assert_generated, table};

use crate::support::CliHarness;

#[derive(Clone, Copy)]
enum Format {
    /// With a text that parses, but is refused or harmless.
    Yaml(&'static str),
    YamlDocuments(&'static str),
    Json(&'static str),
    Other,
}

const SNAPSHOT: &str =
    "windlass: a\nformat: 1\nbuild: a\ntaken: 2026-01-01T00:00:00Z\nobjects: []\n";

/// A kubeconfig for each file that one can name. No test gets as far as the server.
const LOGINS: [(&str, &str, &str); 4] = [
    ("token", "", "tokenFile: input"),
    ("ca", "certificate-authority: input", ""),
    ("key", "", "client-certificate: input, client-key: input"),
    (
        "plugin",
        "",
        "exec: {apiVersion: client.authentication.k8s.io/v1beta1, command: cat, args: [input]}",
    ),
];

/// Command lines that read the file `input`. `PLAN` and `SERVE` are expanded.
const INPUTS: &[(&str, Limit, Format)] = {
    use Format::{Json, Other, Yaml, YamlDocuments};
    use limits::{CERTIFICATES, HAND_WRITTEN, LOGIN};
    &[
        ("WINDLASS_CONFIG=input windlass PLAN", HAND_WRITTEN, Yaml("output: table\n")),
        ("windlass apply -f input", HAND_WRITTEN, Yaml("name: a\n")),
        ("windlass PLAN --windows input", HAND_WRITTEN, Yaml("zone: UTC\n")),
        ("windlass PLAN --probes input", HAND_WRITTEN, Yaml("http: []\n")),
        ("windlass PLAN --canary input", HAND_WRITTEN, Yaml("waves: []\n")),
        ("windlass PLAN --hooks input", HAND_WRITTEN, Yaml("hooks: []\n")),
        ("windlass PLAN --operator-rules input", HAND_WRITTEN, Yaml("operators: {}\n")),
        ("windlass sim --dir sim --faults input", HAND_WRITTEN, Yaml("name: ''\n")),
        (
            "windlass plan hosted-config --cluster a/b --changes input",
            HAND_WRITTEN,
            YamlDocuments("kind: a\n"),
        ),
        ("windlass PLAN --kubeconfig input", limits::KUBECONFIG, YamlDocuments("kind: Config\n")),
        (
            "windlass PLAN --catalog 4.17=input",
            limits::CATALOG_OBJECT,
            YamlDocuments("schema: a\n"),
        ),
        ("windlass rehearse eus-update --from input", limits::SNAPSHOT, Yaml(SNAPSHOT)),
        (
            "windlass sim --dir sim --frozen --from input",
            limits::SNAPSHOT,
            YamlDocuments("kind: a\n"),
        ),
        ("windlass rehearse eus-update --graph input", limits::GRAPH, Json("{\"nodes\": []}\n")),
        ("windlass start --plan input", limits::PLAN, Json("{\"windlass_plan\": 1}\n")),
        ("windlass replay input", limits::EXPORT, Other),
        ("windlass import input", limits::EXPORT, Other),
        ("windlass SERVE --roles-file input", HAND_WRITTEN, Other),
        ("windlass SERVE --token-file input", LOGIN, Other),
        ("windlass SERVE --tls-cert input --tls-key input", CERTIFICATES, Other),
        ("ETCDCTL_CACERT=input windlass list --journal etcd://127.0.0.1:9/a", CERTIFICATES, Other),
        ("windlass PLAN --kubeconfig token", LOGIN, Other),
        ("windlass PLAN --kubeconfig ca", CERTIFICATES, Other),
        ("windlass PLAN --kubeconfig key", CERTIFICATES, Other),
    ]
};

struct InputHarness(CliHarness);

impl InputHarness {
    fn new() -> Self {
        let cli = CliHarness::new();
        for (name, cluster, user) in LOGINS {
            let kubeconfig = format!(
                "current-context: a\ncontexts: [{{name: a, context: {{cluster: a, user: a}}}}]\n\
                 clusters: [{{name: a, cluster: {{server: 'https://127.0.0.1:9', {cluster}}}}}]\n\
                 users: [{{name: a, user: {{{user}}}}}]\n"
            );
            fs::write(cli.path(name), kubeconfig).expect("a writable file");
        }
        Self(cli)
    }

    fn write(&self, text: &str) -> fs::File {
        let path = self.0.path("input");
        fs::write(&path, text).expect("a writable file");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect("it is ours");
        fs::File::options().write(true).open(path).expect("it exists")
    }

    /// What the command says with 2 GB of address space. It must fail without a crash.
    fn refusal(&self, line: &str) -> String {
        let plain = self.0.command(&[]);
        let line = line
            .replace("windlass", "\"$0\"")
            .replace("PLAN", "plan eus-update --to 4.18")
            .replace("SERVE", "serve --listen 127.0.0.1:0");
        let output = in_environment_of(&plain, "sh")
            .args(["-c", &format!("ulimit -v 2000000; {line}")])
            .arg(plain.get_program())
            .current_dir(self.0.path(""))
            .output()
            .expect("a shell");
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(matches!(output.status.code(), Some(1..=9)), "{line}: {said}");
        said
    }

    /// Lists the complaint, unless the command refuses the file in these words.
    fn check(&self, line: &str, expect: &str) -> Option<String> {
        let said = self.refusal(line);
        (!said.contains(expect)).then(|| format!("{line}: no {expect:?} in {said:.400}\n"))
    }
}

#[test]
fn every_input_is_refused_above_its_limit() {
    let cli = InputHarness::new();
    let mut wrong = String::new();
    for &(line, limit, format) in INPUTS {
        let expect = limit.too_large().fault;
        cli.write("").set_len(limit.bytes + 1).expect("a sparse file");
        wrong.extend(cli.check(line, &expect));
        if !matches!(format, Format::Other) {
            wrong.extend(cli.check(&line.replace("input", "/dev/zero"), &expect));
            let lists = "[[[[0]]]],".repeat(limit.values / 41 + 1);
            cli.write(&format!("{{\"a\": [{lists}0]}}"));
            let expect = format!("more than {} values", count_text(limit.values));
            wrong.extend(cli.check(line, &expect));
        }
    }
    cli.write("").set_len(limits::CATALOG.bytes + 1).expect("a sparse file");
    wrong.extend(cli.check("windlass PLAN --catalog 4.17=input", "more than 4 GiB"));
    wrong.extend(cli.check("windlass PLAN --kubeconfig plugin", "longer than a login"));
    let hourly = "- {cron: 0 * * * *, for: 1m}\n".repeat(5);
    cli.write(&format!("zone: UTC\nslots:\n{hourly}"));
    wrong.extend(cli.check("windlass PLAN --windows input", "120 openings a day"));
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn every_input_names_what_pasting_adds() {
    let cli = InputHarness::new();
    let mut wrong = String::new();
    for &(line, limit, format) in INPUTS {
        let mut check = |text: &str, number: usize, fault: &str| {
            cli.write(text);
            wrong.extend(cli.check(line, &format!("line {number}: {fault}")));
        };
        let (Format::Yaml(good) | Format::YamlDocuments(good) | Format::Json(good)) = format else {
            continue;
        };
        let next = good.lines().count() + 1;
        // A graph may have any text around it.
        if limit != limits::GRAPH {
            check(&format!("```\n{good}```\n"), 1, "this is a Markdown fence");
        }
        match format {
            Format::Json(_) if limit == limits::GRAPH => {
                check(&good.repeat(2), next, "a second document");
            }
            Format::Yaml(_) => check(&format!("{good}---\n{good}"), next + 1, "a second document"),
            Format::Json(_) | Format::YamlDocuments(_) | Format::Other => {}
        }
        if matches!(format, Format::Json(_)) {
            check("{\"a\tb\": 1}", 1, "a tab is not allowed");
        } else {
            check(&format!("{good}\ta: 1\n"), next, "it is indented with a tab");
        }
        let pasted = good.replace(": ", ":\u{a0}");
        if limit == limits::HAND_WRITTEN {
            cli.write(good);
            let plain = cli.refusal(line);
            cli.write(&pasted);
            wrong.extend(cli.check(line, &plain));
        } else {
            check(&pasted, 1, "it has a no-break space");
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn the_manual_states_every_limit() {
    let inputs = limits::ALL.map(|limit| {
        let values = match limit.values {
            0 => String::new(),
            values => count_text(values),
        };
        format!("{} | {} | {values}", limit.name, size_text(limit.bytes))
    });
    let sizes = [
        ("one value", limits::STRING_BYTES),
        ("the names and edges of a catalog", limits::CATALOG_KEPT_BYTES),
        ("a must-gather, once decompressed", windlass_sim::DUMP.bytes),
        ("the objects of a must-gather in memory", windlass_sim::DUMP_KEPT_BYTES),
    ];
    let counts = [
        (
            "files in a directory of manifests, kubeconfigs or maintenance files",
            limits::DIRECTORY_FILES,
        ),
        ("hooks", limits::HOOKS),
        ("slots of a calendar", limits::CALENDAR_SLOTS),
        ("openings of all slots in a day", limits::CALENDAR_OPENINGS),
        ("single windows, and also blackouts", limits::CALENDAR_DATES),
        ("releases in an update graph", limits::GRAPH_RELEASES),
        ("releases on the disk of a mirror", limits::MIRROR_RELEASES),
        ("objects in a snapshot", limits::SNAPSHOT_OBJECTS),
        ("files in a must-gather", windlass_sim::DUMP_FILES),
    ];
    let sizes = sizes.map(|(what, bytes)| format!("{what} | {}", size_text(bytes)));
    let counts = counts.map(|(what, count)| format!("{what} | {}", count_text(count)));
    let tables = [
        table("Input | Size | Values", inputs),
        table("Size of | At most", sizes),
        table("Number of | At most", counts),
    ];
    assert_generated("limits.md", "Limits on input", &tables);
}
