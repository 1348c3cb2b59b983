//! Injects marked secrets at every input, then searches all output for them.

use serde_json::json;
use windlass_engine::journal::Journal as _;
use windlass_engine::{Event, Json};
use windlass_sim::store::resources::{CLUSTEROPERATORS, CONFIGMAPS};

use crate::borders::{MARK, SECRETS, TestCluster, expect, listen, run, stored};
use crate::support::{CliHarness, append, crafted, id, open, started};

#[track_caller]
fn expect_no_secret(cli: &str, text: &str) {
    let found = text.split(['\n', '\0']).find(|line| line.contains(MARK));
    assert!(found.is_none(), "{cli} has a secret: {found:?}");
}

#[test]
fn operator_server_and_command_output_is_stored_without_secrets() {
    let cluster = TestCluster::new();
    let degrade = |operator: &mut serde_json::Value| {
        for condition in operator["status"]["conditions"].as_array_mut().unwrap() {
            condition["message"] = json!(SECRETS);
        }
    };
    cluster.sim.store().modify(&CLUSTEROPERATORS, None, "authentication", degrade).unwrap();
    let (echo, requests) = listen(|request| (500, format!("{request} {SECRETS}")));
    cluster.write("token", MARK);
    cluster.write("address", &format!("{echo}/{MARK}\r\n"));
    cluster.write("check.sh", &format!("echo {MARK}; echo {MARK} >&2; exit 3"));
    let probes = json!({
        "prometheus": {"url": echo, "token_file": "token"},
        "http": [{"url": echo}, {"url_file": "address"}],
        "commands": [{"program": "sh", "args": ["check.sh"]}],
    });
    cluster.write("probes.yaml", &probes.to_string());
    std::fs::create_dir(cluster.cli.path("share")).unwrap();
    for (command, code, text) in [
        ("snapshot", 0, "password=REDACTED"),
        (
            "plan cluster-update --to latest --probes probes.yaml --out plan.json",
            0,
            "request the address in /",
        ),
        (
            &format!("start --plan plan.json --yes --replica share --reason '{SECRETS}'"),
            3,
            "sh: ended with exit status: 3",
        ),
        ("export latest export.jsonl --no-redact", 0, ""),
    ] {
        let output = cluster.run(&format!("-vv --allow-http 127.0.0.1 {command}"));
        expect(&output, code, text);
        expect_no_secret(command, &output.transcript());
    }
    assert!(requests.try_iter().any(|request| request.starts_with(&format!("GET /{MARK} "))));
    for name in ["plan.json", "journal", "share", "export.jsonl"] {
        let text = stored(&cluster.cli.path(name));
        assert!(text.contains("password=REDACTED"), "{name}");
        expect_no_secret(name, &text);
    }
}

#[test]
fn user_text_is_stored_without_secrets() {
    let cli = CliHarness::new();
    crafted(&cli.journal());
    for command in [
        "note 2222 TEXT",
        "approve 2222 release-pool-worker --reason TEXT",
        "pause 7777 --reason TEXT",
        "mark-done 3333 1 --evidence TEXT --reason TEXT",
        "cancel 4444 --reason TEXT",
    ] {
        // The pool of that run goes on rolling.
        let code = if command.starts_with("pause") { 3 } else { 0 };
        expect(&run(&cli, &command.replace("TEXT", &format!("'{SECRETS}'"))), code, "");
    }
    expect_no_secret("the journal", &stored(&cli.journal()));
}

#[test]
fn an_input_with_a_secret_is_refused_without_repeating_it() {
    let cluster = TestCluster::new();
    let refused = |options: &str| {
        let output = cluster.run(&format!("plan eus-update --to 4.18 --out plan.json {options}"));
        expect(&output, 2, "");
        expect_no_secret(options, &output.transcript());
        assert!(!cluster.cli.path("plan.json").exists());
    };
    for url in [
        "https://ana:S3CR3T@127.0.0.1:1/",
        "https://ana:S3CR3T@x y/",
        "https://127.0.0.1:1/?sig=S3CR3T",
    ] {
        refused(&format!("--upstream '{url}'"));
        for probes in [
            json!({"http": {"url": url}}),
            json!({"prometheus": {"url": url}}),
            json!({"commands": {"program": "true", "args": url}}),
        ] {
            cluster.write("probes.yaml", &probes.to_string());
            refused("--probes probes.yaml");
            cluster.write(
                "canary.yaml",
                &json!({"waves": [{"name": "a", "select": {"percent": 25}}], "probes": probes})
                    .to_string(),
            );
            refused("--canary canary.yaml");
        }
    }
    refused("--credentials-manifests dir --credentials-commands --ccoctl 'aws --token S3CR3T'");
}

#[test]
fn export_redacts_secrets_recorded_by_earlier_versions() {
    let cli = CliHarness::new();
    let payload = json!({
        "args": [
            "--token",
            "S3CR3T-1",
            "-pS3CR3T-2",
            "-u",
            "ana:S3CR3T-3",
            "-H",
            "Cookie: id=S3CR3T-4",
            "S3CR3T-7",
        ],
        "urls": [
            "https://hooks.slack.com/services/T0/B0/S3CR3T-5",
            "https://example.com/?key=S3CR3T-6",
        ],
    });
    let signal = Event::SignalReceived {
        signal: "plan".to_owned(),
        payload: Json::of(&payload).unwrap(),
        by: "ana".to_owned(),
    };
    let mut journal = open(&cli.journal());
    append(&mut journal, id(1), 1, vec![(0, started()), (1, signal)]);
    Box::new(journal).close().unwrap();
    std::fs::write(cli.path("values"), "S3CR3T-7\r\n\r\n").unwrap();
    let output = run(&cli, "export latest --redact-file values");
    expect(&output, 0, "REDACTED-7");
    expect_no_secret("the export", &output.out);
}

/// Catches: activity reports are not scrubbed.
#[test]
fn the_text_of_an_acknowledgement_is_stored_without_secrets() {
    let cluster = TestCluster::new();
    let ask = |gates: &mut serde_json::Value| {
        gates["data"] = json!({"ack-4.16-example-in-4.17": SECRETS});
    };
    cluster
        .sim
        .store()
        .modify(&CONFIGMAPS, Some("openshift-config-managed"), "admin-gates", ask)
        .unwrap();
    let asked = cluster.run("start eus-update --to 4.18");
    let (_, start) = asked.err.rsplit_once("next: windlass ").unwrap();
    expect(&run(&cluster.cli, start), 3, "waiting for approval at gate ack-hop-1");
    let journal = stored(&cluster.cli.journal());
    expect_no_secret("the journal", &journal);
    assert!(journal.contains("password=REDACTED"));
}

/// Catches: a script with `set -x` prints the passwords that it inherits.
#[test]
fn a_hook_gets_no_password_of_windlass_and_cannot_print_one() {
    let cluster = TestCluster::new();
    let script = "echo \"own: [$GOVC_PASSWORD$ETCDCTL_USER$WINDLASS_TOKEN]\"\n\
                  echo \"copies: $COPIES; stays: vsphere-csi\"\n\
                  set -x; true login \"$TICKET_API_TOKEN\"; exit 1";
    cluster.write("traced.sh", script);
    let command = json!({"program": "sh", "args": ["traced.sh"]});
    let hooks = json!({"hooks": [{"name": "traced", "before": "run", "command": command}]});
    cluster.write("hooks.yaml", &hooks.to_string());
    let mut start = cluster.cli.command(&[]);
    let output = start
        .args("start cluster-update --to latest --yes --hooks hooks.yaml".split(' '))
        .env("KUBECONFIG", cluster.server.kubeconfig())
        .env("GOVC_PASSWORD", "vsphere")
        .env("ETCDCTL_USER", format!("root:{MARK}etcd"))
        .env("WINDLASS_TOKEN", format!("{MARK}person"))
        .env("TICKET_API_TOKEN", format!("{MARK}ticket"))
        .env("COPIES", format!("vsphere {MARK}etcd {MARK}person"))
        .current_dir(cluster.cli.path(""))
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(3), "{output:?}");
    let journal = stored(&cluster.cli.journal());
    assert!(journal.contains("own: []"));
    assert!(journal.contains("true login REDACTED"));
    assert!(journal.contains("copies: REDACTED REDACTED REDACTED; stays: vsphere-csi"));
    expect_no_secret("the journal", &journal);
}
