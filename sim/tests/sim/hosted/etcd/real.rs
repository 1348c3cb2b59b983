//! The same procedures on real etcd, and the model's answers beside the real ones.

use std::fmt::Write as _;

use serde_json::Value;
use windlass_sim::hosted::etcd::{EtcdShape, EtcdState, EtcdVersion, real_etcd_missing};

use super::members::{add_a_missing_member, replace_a_broken_member};
use super::restores::{assert_split, restore_all_members, restore_the_first_member_only};
use super::support::{CONNECT, EtcdAdmin, peer_url, text, unattended};

fn real(state: EtcdState) -> Option<EtcdAdmin> {
    if let Some(why) = real_etcd_missing() {
        assert!(std::env::var_os("WINDLASS_REAL_ETCD").is_none(), "{why}");
        eprintln!("skipped, there is no real etcd: {why}");
        return None;
    }
    Some(EtcdAdmin::new(EtcdShape { state, real: true, ..unattended() }))
}

#[tokio::test(start_paused = true)]
async fn restoring_the_first_member_only_leaves_two_empty() {
    if let Some(admin) = real(EtcdState::Healthy) {
        restore_the_first_member_only(&admin).await;
    }
}

#[tokio::test(start_paused = true)]
async fn restoring_all_members_gives_equal_data() {
    if let Some(admin) = real(EtcdState::Healthy) {
        restore_all_members(&admin, "").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_restore_with_default_flags_makes_three_clusters() {
    if let Some(admin) = real(EtcdState::Split) {
        assert_split(&admin);
    }
}

#[tokio::test(start_paused = true)]
async fn an_empty_disk_is_exchanged_while_the_others_answer() {
    if let Some(admin) = real(EtcdState::Healthy) {
        replace_a_broken_member(&admin).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_missing_member_must_be_added_before_its_disk_is_replaced() {
    if let Some(admin) = real(EtcdState::MemberMissing) {
        add_a_missing_member(&admin).await;
    }
}

/// A JSON answer without what differs between two clusters: numbers, durations and list order.
fn outline(value: &Value) -> Value {
    match value {
        Value::Number(_) => Value::from(0),
        Value::Array(items) => {
            let mut items: Vec<Value> = items.iter().map(outline).collect();
            items.sort_by_key(Value::to_string);
            Value::from(items)
        }
        Value::Object(fields) => {
            let stable = fields.iter().filter(|(key, _)| !["took", "version"].contains(&&***key));
            stable.map(|(key, value)| (key.clone(), outline(value))).collect()
        }
        Value::Null | Value::Bool(_) | Value::String(_) => value.clone(),
    }
}

/// Each command's exit code, error lines and answer.
async fn transcribe(admin: &EtcdAdmin, lines: &[&str]) -> String {
    let mut transcript = String::new();
    for line in lines {
        let output = admin.exec("etcd-0", &format!("etcdctl {line} {CONNECT} -w json")).await;
        let answer = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let errors = text(&output.stderr);
        let errors = errors.lines().filter(|e| e.starts_with("Error") || e.starts_with("Failed"));
        // The client and the server have the same deadline, and either may notice it first.
        let plain = |error: &str| match error.rsplit_once(" desc = ") {
            Some((_, late @ "context deadline exceeded")) if error.starts_with("Error: rpc") => {
                format!("Error: {late}")
            }
            Some(_) | None => error.to_owned(),
        };
        let errors: Vec<String> = errors.map(plain).collect();
        writeln!(transcript, "{line}: {} {errors:?} {}", output.code, outline(&answer)).unwrap();
    }
    transcript
}

async fn session(admin: &EtcdAdmin) -> String {
    let add = format!("member add etcd-2 --peer-urls={}", peer_url("etcd-2"));
    let healthy = [
        "put a/1 x",
        "put a/2 y",
        "get a/ --prefix",
        "get a/ --prefix --keys-only --limit=1",
        "get none",
        "endpoint status",
        "endpoint status --cluster",
        "endpoint health",
        "endpoint hashkv",
        "endpoint hashkv --rev=99999999",
        "member list",
        "member remove 12",
        &add,
        "alarm list",
        "snapshot save /tmp/s",
        "snapshot save /tmp/none/s",
        "snapshot status /tmp/s",
        "snapshot status /tmp/none",
        "snapshot restore /tmp/s --data-dir=/tmp/r",
        "snapshot restore /tmp/s --data-dir=/tmp/r",
        "snapshot restore /tmp/s --data-dir=/tmp/q --name=other",
        "snapshot restore /tmp/r/member/snap/db --data-dir=/tmp/q",
        "snapshot restore /tmp/r/member/snap/db --data-dir=/tmp/p --skip-hash-check",
        "snapshot status /tmp/q/member/snap/db",
        "snapshot restore /tmp/s --data-dir=/tmp/o --bump-revision=1",
    ];
    let mut transcript = transcribe(admin, &healthy).await;
    admin.etcd.corrupt("etcd-2").unwrap();
    let degraded = ["put b x", "endpoint status --cluster --command-timeout=2s", &add];
    transcript += &transcribe(admin, &degraded).await;
    admin.etcd.raise_no_space("etcd-0").unwrap();
    transcript += &transcribe(admin, &["put c x", "alarm list", "alarm disarm", "put c x"]).await;
    admin.etcd.corrupt("etcd-1").unwrap();
    let alone = ["get b", "get b --consistency=s", "endpoint hashkv", "snapshot save /tmp/t"];
    transcript + &transcribe(admin, &alone).await
}

#[tokio::test(start_paused = true)]
async fn the_model_answers_like_real_etcd() {
    let Some(real) = real(EtcdState::Healthy) else {
        return;
    };
    let printed = real.run("etcd-0", "etcdctl version").await;
    let minor = printed.split_whitespace().last().unwrap();
    let version: EtcdVersion = serde_json::from_value(Value::from(minor)).unwrap();
    let model = EtcdAdmin::new(EtcdShape { version: Some(version), ..unattended() });
    let expected = session(&real).await;
    let modelled = session(&model).await;
    let differences = expected.lines().zip(modelled.lines()).filter(|(one, other)| one != other);
    let differences: Vec<_> = differences.collect();
    assert!(differences.is_empty(), "real, then model: {differences:#?}");
}
