use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_engine::dry_run::{ActivityRequest, DryRunStep, Oracle, PredictedResult, dry_run};
use windlass_engine::{Json, Registry, Timestamp, WorkflowContext};

use super::*;

async fn prepare_hop_1(
    ctx: WorkflowContext,
    input: (Release, CredentialsSpec),
) -> WorkflowResult<()> {
    let run = Run::new(ctx, crate::Extras::default(), None);
    match confirm(&run, "hop-1", &input.0, &input.1).await? {
        Some(version) => declare(&run, "hop-1", version).await,
        None => Ok(()),
    }
}

/// Scripted results for each activity, in order; the last one repeats.
struct Script(BTreeMap<&'static str, Vec<Value>>);

impl Oracle for Script {
    type Error = String;

    async fn answer(
        &mut self,
        asked: &ActivityRequest,
        _: Timestamp,
    ) -> Result<PredictedResult, String> {
        let answers = self
            .0
            .get_mut(asked.activity.as_str())
            .ok_or_else(|| format!("unforeseen: {}", asked.activity))?;
        let answer = if answers.len() > 1 { answers.remove(0) } else { answers[0].clone() };
        Ok(PredictedResult {
            result: Ok(Json::of(&answer).map_err(|error| error.to_string())?),
            takes: Duration::ZERO,
        })
    }
}

fn state(mode: &str, ccoctl: bool) -> Value {
    json!({"mode": mode, "ccoctl": ccoctl, "platform": "AWS", "missing_secrets": [], "at": "4.16"})
}

fn files(changed: &[&str], without_file: &[&str]) -> Value {
    json!({
        "requests": ["ingress", "storage"],
        "changed": changed,
        "without_file": without_file,
        "without_secret": without_file,
    })
}

fn release() -> Release {
    Release { version: "4.17.9".parse().unwrap(), image: "quay.example.com/r@sha256:aa".to_owned() }
}

fn spec(commands: bool) -> CredentialsSpec {
    let ccoctl_arguments = ["aws", "create-iam-roles", "--name=prod"].map(str::to_owned).to_vec();
    CredentialsSpec {
        manifests_dir: Some("/creds".to_owned()),
        use_commands: commands,
        ccoctl_arguments,
    }
}

/// The activities in order, and the gates with their texts.
fn done(
    spec: &CredentialsSpec,
    answers: &[(&'static str, Vec<Value>)],
) -> (Vec<String>, Vec<String>) {
    let mut script: BTreeMap<&'static str, Vec<Value>> = answers.iter().cloned().collect();
    script.insert("set-upgradeable-to", vec![json!({"to": "4.17.9"})]);
    script.insert("await-credentials-upgradeable", vec![json!({"evidence": "yes"})]);
    let registry = Registry::new().workflow("prepare", 1, prepare_hop_1);
    let input = Json::of(&(release(), spec)).unwrap();
    let mut oracle = Script(script);
    let predicted = futures::executor::block_on(dry_run(
        &registry,
        "prepare",
        &input,
        Timestamp::default(),
        &mut oracle,
    ))
    .unwrap();
    predicted.end.unwrap();
    let mut steps = Vec::new();
    let mut gates = Vec::new();
    for timed in predicted.deeds {
        match timed.what {
            DryRunStep::Activity { asked, .. } => steps.push(asked.activity),
            DryRunStep::Gate { gate, text } => {
                steps.push(format!("gate {gate}"));
                gates.push(text);
            }
            DryRunStep::Sleep | DryRunStep::Hold { .. } | DryRunStep::GiveBack { .. } => {}
        }
    }
    (steps, gates)
}

const TOLD: [&str; 2] = ["set-upgradeable-to", "await-credentials-upgradeable"];

#[test]
fn a_cluster_that_makes_its_credentials_itself_is_left_alone() {
    for mode in ["mint", "passthrough"] {
        assert_eq!(
            done(&spec(true), &[("read-credentials", vec![state(mode, false)])]).0,
            ["read-credentials"]
        );
    }
    let mut prepared = state("manual", true);
    prepared["upgradeable_to"] = json!("4.17.0");
    assert_eq!(done(&spec(true), &[("read-credentials", vec![prepared])]).0, ["read-credentials"]);
}

#[test]
fn without_files_the_gate_lists_every_command() {
    let nothing = CredentialsSpec::default();
    let (steps, gates) = done(&nothing, &[("read-credentials", vec![state("manual", true)])]);
    assert_eq!(steps, [&["read-credentials", "gate credentials-hop-1"], TOLD.as_slice()].concat());
    let expect = "Prepare the cloud credentials for 4.17.9: this cluster's are managed manually \
         (AWS, created with ccoctl).\n1. oc adm release extract --credentials-requests \
         --cloud=aws --to=REQUESTS quay.example.com/r@sha256:aa\n2. ccoctl aws create-iam-roles \
         --name=NAME --region=REGION --identity-provider-arn=ARN \
         --credentials-requests-dir=REQUESTS --output-dir=OUTPUT\n3. ls \
         OUTPUT/manifests/*-credentials.yaml | xargs -I{} oc apply -f {}\nApprove once this is \
         done: the run then marks the cluster as ready for 4.17.9. Rejecting ends the run.";
    assert_eq!(gates, [expect]);
}

#[test]
fn with_commands_the_gate_lists_only_manual_work() {
    let answers = |files: Vec<Value>| {
        vec![
            ("read-credentials", vec![state("manual", true)]),
            ("extract-requests", vec![json!({"ran": true, "note": "", "requests": 2})]),
            ("check-credential-files", files),
            ("run-ccoctl", vec![json!({"ran": true, "note": "", "manifests": 2})]),
        ]
    };
    // Nothing changed since the previous release, so there is no gate.
    let (steps, _) = done(&spec(true), &answers(vec![files(&[], &[])]));
    assert_eq!(
        steps,
        [&["read-credentials", "extract-requests", "check-credential-files"], TOLD.as_slice()]
            .concat()
    );
    // A new request: its roles and manifest are created, the user applies it, and the secret is
    // checked.
    let open = files(&["storage"], &["openshift-storage/cloud"]);
    let made = json!({
        "requests": ["storage"],
        "changed": ["storage"],
        "without_file": [],
        "without_secret": ["openshift-storage/cloud"],
    });
    let (steps, gates) = done(&spec(true), &answers(vec![open, made, files(&["storage"], &[])]));
    let looked =
        ["extract-requests", "check-credential-files", "run-ccoctl", "check-credential-files"];
    let asked = ["gate credentials-hop-1", "check-credential-files"];
    assert_eq!(steps, [&["read-credentials"], looked.as_slice(), &asked, &TOLD].concat());
    let expect = "Prepare the cloud credentials for 4.17.9: this cluster's are managed manually \
         (AWS, created with ccoctl).\n1. oc create namespace openshift-storage   (if it does not \
         exist yet)\n2. ls /creds/hop-1/manifests/*-credentials.yaml | xargs -I{} oc apply -f \
         {}\n- new or changed requests: storage\n- not on the cluster: openshift-storage/cloud\n\
         Approve once this is done: the run then marks the cluster as ready for 4.17.9. \
         Rejecting ends the run.\nAn approval in advance does not cover this.";
    assert_eq!(gates, [expect]);
}

#[test]
fn user_provided_files_are_compared_without_running_commands() {
    let open = files(&["storage"], &["openshift-storage/cloud"]);
    let answers = [
        ("read-credentials", vec![state("manual", false)]),
        ("check-credential-files", vec![open, files(&[], &[])]),
    ];
    let (steps, gates) = done(&spec(false), &answers);
    let looked = [
        "read-credentials",
        "check-credential-files",
        "gate credentials-hop-1",
        "check-credential-files",
    ];
    assert_eq!(steps, [looked.as_slice(), &TOLD].concat());
    assert!(
        gates[0].contains(
            "1. for each new or changed request in /creds/hop-1/requests: grant the cloud account"
        ),
        "{}",
        gates[0]
    );
}

#[test]
fn a_directory_is_quoted_in_the_commands_of_the_gate() {
    let spec = CredentialsSpec { manifests_dir: Some("/my creds;id".to_owned()), ..spec(false) };
    let open = files(&["storage"], &["openshift-storage/cloud"]);
    let answers = [
        ("read-credentials", vec![state("manual", false)]),
        ("check-credential-files", vec![open, files(&[], &[])]),
    ];
    let (_, gates) = done(&spec, &answers);
    assert!(
        gates[0].contains("ls '/my creds;id/hop-1'/manifests/*-credentials.yaml |"),
        "{}",
        gates[0]
    );
}
