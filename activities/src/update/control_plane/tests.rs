use windlass_cluster::testing::fixtures::{at, healthy, version};
use windlass_cluster::views::{DesiredUpdate, Status};

use super::*;
use crate::testing::{release, updated_to};

fn request(snapshot: &Snapshot) -> RequestUpdate {
    RequestUpdate {
        release: release("4.17.9"),
        seen: UpdateState::of(snapshot.version().unwrap()),
        accepted_risks: Vec::new(),
    }
}

fn asked_for(text: &str) -> DesiredUpdate {
    DesiredUpdate {
        version: text.to_owned(),
        image: release(text).image,
        ..Default::default()
    }
}

#[test]
fn request_is_recognized_at_every_stage() {
    let check = |edit: &dyn Fn(&mut Snapshot), expect: &dyn Fn(&UpdateRequestState) -> bool| {
        let mut snapshot = healthy();
        let request = request(&snapshot);
        edit(&mut snapshot);
        let standing = request.standing(snapshot.version().unwrap());
        assert!(expect(&standing), "{standing:?}");
    };
    let ours = |standing: &UpdateRequestState| matches!(standing, UpdateRequestState::Ours(_));
    let untouched =
        |standing: &UpdateRequestState| matches!(standing, UpdateRequestState::Untouched(_));
    let foreign =
        |standing: &UpdateRequestState| matches!(standing, UpdateRequestState::Foreign(_));
    check(&|_| {}, &untouched);
    check(
        &|snapshot| {
            version(snapshot, |version| {
                version.spec.desired_update = Some(asked_for("4.17.9"));
            });
        },
        &ours,
    );
    check(
        &|snapshot| {
            version(snapshot, |version| {
                version.spec.desired_update = Some(asked_for("4.17.10"));
            });
        },
        &foreign,
    );
    check(
        &|snapshot| {
            version(snapshot, |version| {
                version.status.desired.image = release("4.17.9").image;
            });
        },
        &ours,
    );
    // Completed, then superseded by a later request: it still happened.
    check(
        &|snapshot| {
            updated_to(snapshot, &release("4.17.9"));
            version(snapshot, |version| {
                version.spec.desired_update = Some(asked_for("4.17.10"));
            });
        },
        &ours,
    );
    // An unrelated spec change does not change the update.
    check(
        &|snapshot| version(snapshot, |version| version.metadata.generation = Some(8)),
        &untouched,
    );
}

#[test]
fn an_older_entry_of_the_history_with_the_same_image_is_an_older_update() {
    let mut snapshot = healthy();
    version(&mut snapshot, |version| {
        let mut older = version.status.history[0].clone();
        older.image = release("4.17.9").image;
        version.status.history.push(older);
    });
    let request = request(&snapshot);
    assert!(matches!(
        request.standing(snapshot.version().unwrap()),
        UpdateRequestState::Untouched(_)
    ));
}

#[test]
fn request_is_a_minimal_patch_conditional_on_the_observed_spec() {
    let mut snapshot = healthy();
    let check = |snapshot: &Snapshot, expect: Value| {
        assert_eq!(
            request(snapshot).request(snapshot.version().unwrap()),
            expect
        );
    };
    let wish = json!({"version": "4.17.9", "image": "registry.example.com/release@sha256:4.17.9"});
    check(
        &snapshot,
        json!([
            {"op": "test", "path": "/metadata/generation", "value": 3},
            {"op": "add", "path": "/spec/desiredUpdate", "value": wish},
        ]),
    );
    version(&mut snapshot, |version| {
        version.spec.desired_update = Some(asked_for("4.16.20"));
    });
    check(
        &snapshot,
        json!([
            {"op": "test", "path": "/metadata/generation", "value": 3},
            {
                "op": "test",
                "path": "/spec/desiredUpdate/image",
                "value": "registry.example.com/release@sha256:4.16.20",
            },
            {"op": "add", "path": "/spec/desiredUpdate", "value": wish},
        ]),
    );
}

/// upstream: `accept-risks-kept`
#[test]
fn risks_that_an_administrator_accepted_stay_accepted() {
    let mut snapshot = healthy();
    let check = |snapshot: &Snapshot, expect: Value| {
        let request = request(snapshot).request(snapshot.version().unwrap());
        assert_eq!(
            request.as_array().unwrap()[1..],
            *expect.as_array().unwrap()
        );
    };
    let risks = json!([{"name": "SlowBoot"}]);
    let image = "registry.example.com/release@sha256:4.17.9";
    let wish = json!({"op": "add", "path": "/spec/desiredUpdate",
        "value": {"version": "4.17.9", "image": image, "acceptRisks": risks}});
    let mut ask = |desired: Value| {
        version(&mut snapshot, |version| {
            version.spec.desired_update = serde_json::from_value(desired).unwrap();
        });
        snapshot.clone()
    };
    check(&ask(json!({"acceptRisks": risks})), json!([wish]));
    let before = json!({"op": "test", "path": "/spec/desiredUpdate/version", "value": "4.16.20"});
    check(
        &ask(json!({"version": "4.16.20", "acceptRisks": risks})),
        json!([before, wish]),
    );
}

#[test]
fn request_ignored_for_five_minutes_fails() {
    let mut snapshot = healthy();
    version(&mut snapshot, |version| {
        version.spec.desired_update = Some(asked_for("4.17.9"));
    });
    let mut take_up = UpdateAcceptance::default();
    let mut check = |minute: i64, snapshot: &Snapshot, expect: Option<&str>| {
        let verdict = take_up.late(snapshot, &release("4.17.9"), at(minute));
        assert_eq!(verdict.as_ref().map(ToString::to_string).as_deref(), expect);
    };
    check(0, &snapshot, None);
    check(4, &snapshot, None);
    check(
        5,
        &snapshot,
        Some(
            "the cluster did not start the update to 4.17.9 within 5 min and is still at 4.16.20; \
             check `oc -n openshift-cluster-version logs deployment/cluster-version-operator`, \
             then retry",
        ),
    );
    // The cluster's reason is reported, and a transient one gets more time.
    let refused = |reason: &str, message: &str| {
        let mut snapshot = snapshot.clone();
        version(&mut snapshot, |version| {
            let accepted = version
                .status
                .conditions
                .iter_mut()
                .find(|condition| condition.kind == "ReleaseAccepted")
                .unwrap();
            (accepted.status, accepted.reason, accepted.message) =
                (Status::False, reason.to_owned(), message.to_owned());
        });
        snapshot
    };
    let away = refused("RetrievePayload", "deadline exceeded");
    let backup =
        "Precondition \"EtcdRecentBackup\" failed because of \"UpgradeBackupInProgress\": running";
    check(14, &away, None);
    check(
        15,
        &away,
        Some(
            "the cluster refuses the update to 4.17.9 (RetrievePayload): deadline exceeded; fix \
             the cause, then retry",
        ),
    );
    check(59, &refused("PreconditionChecks", backup), None);
    version(&mut snapshot, |version| {
        version.status.desired.image = release("4.17.9").image;
    });
    check(60, &snapshot, None);
}

#[test]
fn the_journaled_input_is_stable() {
    let text = serde_json::to_string(&request(&healthy())).unwrap();
    assert_eq!(
        text,
        "{\"release\":{\"version\":\"4.17.9\",\"image\":\"registry.example.com/release@sha256:4.17.9\"},\"seen\":{\"asked\":null,\"head\":{\"version\":\"4.16.20\",\"image\":\"registry.example.com/release@sha256:4.16.20\",\"started_at\":1769940000000000},\"generation\":3}}"
    );
}
