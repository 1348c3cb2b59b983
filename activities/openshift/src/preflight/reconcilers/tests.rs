use super::*;

const OWNED: &str = "block: spec.size of machineconfigpool edge is owned by argocd-controller";
const MANAGED: &str = "warn: machineconfigpool edge is managed by ";
const PASS: &str = "pass: ";

fn edge() -> WriteTarget {
    WriteTarget::named(MachineConfigPool::RESOURCE, None, "edge")
}

fn resize(size: u32) -> LastingWrite {
    edge().set("spec.size", Some(json!(size)))
}

/// The write goes to a pool of size 1 with this metadata.
#[track_caller]
fn assert_judged(write: &LastingWrite, mut metadata: Value, expect: &str) {
    metadata["name"] = json!("edge");
    let pool = json!({"metadata": metadata, "spec": {"size": 1}});
    let mut owners = OwnerFindings::default();
    owners.judge(&write.target.collection, &pool, &[write]);
    let check = owners.conclude();
    let found = format!("{}: {}", check.verdict, check.evidence.join("; "));
    assert!(found.starts_with(expect), "{found}");
    let waives = check.remedy.is_some_and(|it| it.contains("--accept-check"));
    assert_eq!(waives, check.verdict == CheckVerdict::Block, "{found}");
}

fn owning(manager: &str, operation: &str, fields: &Value) -> Value {
    json!({"managedFields": [{"manager": manager, "operation": operation, "fieldsV1": fields}]})
}

fn argo(spec_fields: &Value) -> Value {
    owning("argocd-controller", "Apply", &json!({"f:spec": spec_fields}))
}

fn applied(spec: &Value) -> Value {
    let manifest = json!({"metadata": {"name": "edge"}, "spec": spec}).to_string();
    json!({"annotations": {
        "argocd.argoproj.io/tracking-id": "base:group/Kind:/edge",
        "kubectl.kubernetes.io/last-applied-configuration": manifest,
    }})
}

fn controlled(is_controller: bool) -> Value {
    json!({"ownerReferences": [{"apiVersion": "example.com/v1", "kind": "Site", "name": "main",
        "uid": "1", "controller": is_controller}]})
}

/// upstream: reconcilers-own-fields
#[test]
fn a_tool_blocks_only_if_it_would_restore_another_value() {
    let size = json!({"f:size": {}});
    assert_judged(&resize(2), argo(&size), OWNED);
    assert_judged(&resize(1), argo(&size), MANAGED);
    assert_judged(&edge().set("spec.size", None), argo(&size), OWNED);
    assert_judged(&resize(2), argo(&json!({"f:other": {}})), MANAGED);
    assert_judged(&resize(2), argo(&json!({})), MANAGED);
    // A person has changed the field since the last sync.
    assert_judged(&resize(1), applied(&json!({"size": 4})), OWNED);
    assert_judged(&resize(4), applied(&json!({"size": 4})), MANAGED);
    assert_judged(&resize(2), applied(&json!({"other": 4})), MANAGED);
    let by_hand = owning("kubectl", "Apply", &json!({"f:spec": size}));
    assert_judged(&resize(2), by_hand, PASS);
}

#[test]
fn a_tool_may_own_more_or_less_than_the_field() {
    let image = edge().set("spec.release.image", Some(json!("new")));
    let release = edge().set("spec.release", Some(Value::Null));
    assert_judged(&image, argo(&json!({"f:release": {}})), "block");
    assert_judged(&image, argo(&json!({"f:release": {".": {}}})), MANAGED);
    assert_judged(&image, applied(&json!({"release": null})), "block");
    assert_judged(&release, applied(&json!({"release": {"a": 1}})), "block");
    let label = edge().set("metadata.labels.wave", Some(json!("1")));
    let no_labels = json!({"f:metadata": {"f:labels": {}}});
    assert_judged(&label, owning("fleet-agent", "Apply", &no_labels), MANAGED);
}

/// upstream: operators-restore-fields
#[test]
fn a_suspect_warns_and_blocks_only_a_vital_write() {
    let size = json!({"f:spec": {"f:size": {}}});
    let tuner = || owning("tuner", "Apply", &size);
    let sign = "machineconfigpool edge is applied by tuner, which probably restores spec.size";
    assert_judged(&resize(2), tuner(), &format!("warn: {sign}"));
    assert_judged(&resize(2).vital(), tuner(), &format!("block: {sign}"));
    assert_judged(&resize(1).vital(), tuner(), PASS);
    let sign = "warn: machineconfigpool edge is controlled by Site main, which probably";
    assert_judged(&resize(2), controlled(true), sign);
    assert_judged(&resize(2), controlled(false), PASS);
    assert_judged(&resize(2), owning("tuner", "Update", &size), PASS);
    let operator = owning("cluster-network-operator/operconfig", "Apply", &size);
    assert_judged(&resize(2), operator, PASS);
}

#[test]
fn what_a_tool_would_create_again_is_not_deleted() {
    let delete = edge().delete();
    let again = "block: machineconfigpool edge is applied by argocd-controller";
    assert_judged(&delete, argo(&json!({"f:size": {}})), again);
    assert_judged(&delete, applied(&json!({})), again);
    let label = json!({"f:metadata": {"f:labels": {"f:a": {}}}});
    assert_judged(&delete, owning("fleet-agent", "Apply", &label), MANAGED);
    assert_judged(&delete, controlled(true), PASS);
    assert_judged(&delete.vital(), controlled(true), "block");
}

#[test]
fn an_update_pauses_every_pool_but_those_of_the_control_plane() {
    let paused = || applied(&json!({"paused": false}));
    assert_judged(&pool_pauses(), paused(), "block: spec.paused of");
    let mut required = paused();
    required["labels"] =
        json!({"operator.machineconfiguration.openshift.io/required-for-upgrade": ""});
    assert_judged(&pool_pauses(), required, PASS);
}
