use windlass_tests::served::Served;

use super::support::{stderr, write};

/// Its servers are never contacted: every case is refused before that.
const KUBECONFIG: &str = "contexts: [{name: harbour}, {name: quay}]\n";

const GOOD: &str = "workflow: eus-update\nclusters:\n- contexts: '*'\n";

/// What follows [`GOOD`], the error, and the advice.
const MISTAKES: [(&str, &str, &str); 18] = [
    (
        "options: {to: 4.18, max-unavailable: {worker: 2}}",
        "line 4: max-unavailable takes POOL=N",
        "max-unavailable: [worker=2]",
    ),
    ("stratgy: {}", "line 4: there is no key stratgy", "did you mean strategy?"),
    ("strategy:\n  max_failures: 1", "line 5: there is no key", "mean maxFailures?"),
    ("strategy:\n  maxConcurrency: 0", "line 5: \"0\" is not a number", "maxConcurrency: 5"),
    ("strategy: {maxFailures: 120%}", "line 4: \"120%\" is not", "maxFailures: 5"),
    ("strategy: {minSuccessTime: 4}", "line 4: \"4\" has no unit", "minSuccessTime: 12h"),
    ("options:\n  to: 4.18\n  windw: x", "line 6: eus-update has no option", "mean window?"),
    ("options:\n  to: 4.18\n  pause-days: 0.10", "line 6: invalid value '0.10'", "--help"),
    ("options:\n  window: Sat 1:00-2:00 Europe/Berln\n  to: 4.18", "line 5: there", "Berlin?"),
    (
        "options: {journal: elsewhere}",
        "line 4: eus-update has no option journal",
        "windlass plan eus-update --help",
    ),
    (
        "reason: x\noptions: {to: 4.18, accept-check: P12}",
        "line 5: the check etcd can't be accepted",
        "preflight",
    ),
    ("name: a", "line 1: eus-update needs the target", "--to 4.18"),
    ("waves:\n- {name: a, clusters: harbor}", "line 5: the fleet has no cluster", "harbour?"),
    ("waves:\n- {name: a, selector: x=y}", "line 5: no cluster matches x=y", "selector"),
    ("waves:\n- {name: a, count: 1}\n- {name: b, canary: yes}", "line 6: the canary", "first"),
    ("waves:\n- {name: a}\n- {name: b}", "line 5: wave a leaves no cluster", "percentage"),
    ("- {acm: hub}", "line 4: acm needs the key serviceAccount", "docs/reference/files.md"),
    ("- contexts: pier", "line 4: the kubeconfig has no context pier", "get-contexts"),
];

#[test]
fn a_mistake_is_refused_with_its_line_however_the_file_was_saved() {
    let served = Served::new();
    write(&served, ".kube/config", KUBECONFIG);
    for (more, error, advice) in MISTAKES {
        let text = format!("\u{feff}{GOOD}{more}\n").replace('\n', "\r\n");
        write(&served, "fleet.yaml", &text);
        let output = served.run(&["start", "fleet", "--file", "fleet.yaml", "--yes"]);
        let printed = stderr(&output);
        assert_eq!(output.status.code(), Some(2), "{more}: {printed}");
        assert!(printed.contains(&format!("fleet.yaml {error}")), "{more}: {printed}");
        assert!(printed.contains(advice), "{more}: {printed}");
    }
    assert_eq!(served.runs(), []);
}

#[test]
fn a_file_without_its_option_gets_a_hint() {
    let served = Served::new();
    for command in ["plan", "apply"] {
        let printed = stderr(&served.run(&[command, "update.yaml"]));
        assert!(printed.contains("plan -f update.yaml"), "{printed}");
    }
}

#[test]
fn a_file_that_is_no_fleet_is_refused() {
    let served = Served::new();
    for (text, error) in [
        ("", "fleet.yaml"),
        ("- a\n", "takes `key: value` lines"),
        ("name: a\nname: b\n", "line 2"),
        ("workflow: eus-updat\n", "did you mean eus-update?"),
        ("workflow: fleet\n", "there is no workflow fleet"),
        ("clusters: {contexts: *}\n", "needs quotes"),
        ("name: a\n---\nreason: b\n", "line 3: a second document"),
        ("options:\n\tto: 4.18\n", "line 2: it is indented with a tab"),
        ("```yaml\nname: a\n```\n", "line 1: this is a Markdown fence"),
        ("name: a\n", "line 1: the file needs the key workflow"),
        ("name: a\nhooks: a.yaml\n", "line 2: hooks is an option"),
        ("name: a\nwaves: {name: a}\n", "line 2: waves needs clusters"),
        ("cluster: a\nwaves: {name: a}\n", "did you mean clusters?"),
        ("workflow: eus-update\nclusters: [a]\n", "- contexts: [a]"),
        ("workflow: eus-update\nname: \"a\\nb\"\n", "line 2: the name must"),
        (
            "workflow: eus-update\noptions:\n  hooks:\n  - name: a\n",
            "line 4: hooks takes the path of a file",
        ),
        (
            "workflow: eus-update\noptions:\n  accept-check: P12\n",
            "line 3: accepting a check needs a reason",
        ),
    ] {
        write(&served, "fleet.yaml", text);
        let output = served.run(&["plan", "fleet", "--file", "fleet.yaml"]);
        assert_eq!(output.status.code(), Some(2), "{text}");
        assert!(stderr(&output).contains(error), "{text}: {}", stderr(&output));
    }
}
