use std::sync::Arc;

use windlass_cluster::testing::fixtures::{healthy, node as change, pool as change_pool};
use windlass_openshift::wave::fixtures::{pool_of, wave};

use super::*;

const LABEL: &str = "node-role.kubernetes.io/workerpool-canary";

/// A wave of `worker-0` whose pool rendered the same config as `worker`; the node is in it if
/// `moved`.
pub(in crate::canary) fn picture(moved: bool) -> Snapshot {
    let mut snapshot = healthy();
    let pool = pool_of(&wave(), "windlass/1", "r0", i32::from(moved));
    Arc::make_mut(&mut snapshot.pools).insert("workerpool-canary".to_owned(), Arc::new(pool));
    if moved {
        change(&mut snapshot, "worker-0", |node| {
            node.metadata.labels.get_or_insert_default().insert(LABEL.to_owned(), String::new());
        });
        configure(
            &mut snapshot,
            "rendered-workerpool-canary-r0",
            "rendered-workerpool-canary-r0",
            "Done",
        );
    }
    snapshot
}

pub(in crate::canary) fn configure(
    snapshot: &mut Snapshot,
    current: &str,
    desired: &str,
    state: &str,
) {
    change(snapshot, "worker-0", |node| {
        let annotations = node.metadata.annotations.get_or_insert_default();
        for (key, value) in
            [("currentConfig", current), ("desiredConfig", desired), ("state", state)]
        {
            annotations
                .insert(format!("machineconfiguration.openshift.io/{key}"), value.to_owned());
        }
    });
}

fn shown(verdict: &Verdict) -> String {
    let sort = match verdict {
        Verdict::Met { .. } => "met",
        Verdict::NotYet { .. } => "not yet",
        Verdict::Failed { code, .. } => code,
    };
    format!("{sort}: {verdict}")
}

#[test]
fn rendered_config_is_identified_by_its_suffix() {
    let check =
        |rendered: &str, pool: &str, expect: &str| assert_eq!(suffix(rendered, pool), expect);
    check("rendered-worker-4cec", "worker", "4cec");
    check("rendered-workerpool-canary-4cec", "workerpool-canary", "4cec");
    check("rendered-workerpool-canary-4cec", "workerpool", "canary-4cec");
    check("rendered-workerpool-canary-4cec", "worker", "rendered-workerpool-canary-4cec");
}

#[test]
fn a_pool_that_renders_something_else_is_found_before_a_node_moves() {
    let check = |edit: &dyn Fn(&mut Snapshot), expect: &str| {
        let mut snapshot = picture(false);
        edit(&mut snapshot);
        assert_eq!(shown(&rendered(&snapshot, &wave())), expect);
    };
    let set = |snapshot: &mut Snapshot, config: &str| {
        change_pool(snapshot, "workerpool-canary", |pool| {
            pool.spec.configuration.name = config.to_owned();
        });
    };
    check(
        &|_| {},
        "met: rendered-workerpool-canary-r0 has the same contents as rendered-worker-r0",
    );
    check(&|snapshot| set(snapshot, ""), "not yet: pool workerpool-canary has not rendered yet");
    check(
        &|snapshot| {
            change_pool(snapshot, "workerpool-canary", |pool| {
                pool.metadata.generation = Some(3);
            });
        },
        "not yet: pool workerpool-canary has not rendered yet",
    );
    check(
        &|snapshot| drop(Arc::make_mut(&mut snapshot.pools).remove("workerpool-canary")),
        "not yet: pool workerpool-canary does not exist yet",
    );
    check(
        &|snapshot| set(snapshot, "rendered-workerpool-canary-r9"),
        "renders-differently: pool workerpool-canary renders rendered-workerpool-canary-r9 and \
         pool worker renders rendered-worker-r0: the contents differ, so every node that moves \
         would reboot; look for a MachineConfig, KubeletConfig or ContainerRuntimeConfig that \
         selects only one of the two pools",
    );
}

#[test]
fn a_wave_is_formed_when_its_nodes_took_its_configuration_without_a_reboot() {
    let check = |edit: &dyn Fn(&mut Snapshot), expect: &str| {
        let mut snapshot = picture(true);
        edit(&mut snapshot);
        assert_eq!(shown(&formed(&snapshot, &wave())), expect);
    };
    check(&|_| {}, "met: wave canary: 1 node in pool workerpool-canary, without a reboot");
    let from = "rendered-worker-r0";
    let to = "rendered-workerpool-canary-r0";
    check(&|snapshot| configure(snapshot, from, to, "Working"), &{
        let moving = "node worker-0 is moving to rendered-workerpool-canary-r0 (working)";
        format!("not yet: {moving}; {moving}")
    });
    check(
        &|snapshot| {
            change(snapshot, "worker-0", |node| {
                drop(node.metadata.labels.get_or_insert_default().remove(LABEL));
            });
        },
        "not yet: node worker-0 is not in pool workerpool-canary yet",
    );
    check(
        &|snapshot| {
            change_pool(snapshot, "workerpool-canary", |pool| {
                pool.status.machine_count = 0;
            });
        },
        "not yet: pool workerpool-canary is moving to rendered-workerpool-canary-r0: 1 of 0 nodes \
         updated, 1 ready (since 2026-03-01 10:00:00Z); pool workerpool-canary has 0 of 1 nodes",
    );
    check(
        &|snapshot| {
            change(snapshot, "worker-0", |node| {
                node.status.node_info.boot_id = "b1".to_owned();
            });
        },
        "rebooted: node worker-0 rebooted (boot ID b0 is now b1) while moving to pool \
         workerpool-canary, which must not reboot it; find out why, then start again",
    );
    check(
        &|snapshot| configure(snapshot, from, to, "Rebooting"),
        "rebooted: node worker-0 is rebooting while moving to pool workerpool-canary, which must \
         not reboot it; find out why, then start again",
    );
    check(
        &|snapshot| drop(Arc::make_mut(&mut snapshot.nodes).remove("worker-0")),
        "not-found: node worker-0 of wave canary no longer exists; start again without it",
    );
    check(
        &|snapshot| {
            change(snapshot, "worker-1", |node| {
                node.metadata
                    .labels
                    .get_or_insert_default()
                    .insert(LABEL.to_owned(), String::new());
            });
        },
        "not yet: node worker-1 waits for its turn, at rendered-worker-r0; pool workerpool-canary \
         contains node worker-1, which is not part of the wave; remove its label \
         node-role.kubernetes.io/workerpool-canary",
    );
}

#[test]
fn a_wave_forms_without_a_node_that_is_gone() {
    let mut wave = wave();
    wave.nodes.push(wave.nodes[0].clone());
    wave.nodes[0].name = "worker-9".into();
    assert_eq!(
        shown(&formed(&picture(true), &wave)),
        "met: wave canary: 1 node in pool workerpool-canary, without a reboot"
    );
}
