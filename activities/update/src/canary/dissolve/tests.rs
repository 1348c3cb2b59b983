use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use windlass_cluster::testing::fixtures::{node as change, pool as change_pool};
use windlass_openshift::wave::fixtures::wave;

use super::super::form::tests::{configure, picture};
use super::*;

const LABEL: &str = "node-role.kubernetes.io/workerpool-canary";

fn relabel(snapshot: &mut Snapshot, node: &str, inside: bool) {
    change(snapshot, node, |node| {
        let labels = node.metadata.labels.get_or_insert_default();
        if inside {
            drop(labels.insert(LABEL.to_owned(), String::new()));
        } else {
            drop(labels.remove(LABEL));
        }
    });
}

/// Evaluates the fixture wave on a snapshot modified by `edit`.
fn check_state(edit: impl Fn(&mut Snapshot), expect: &str) {
    let mut snapshot = picture(true);
    edit(&mut snapshot);
    let pools: Vec<MachineConfigPool> =
        snapshot.pools.values().map(|pool| pool.as_ref().clone()).collect();
    let nodes: Vec<Node> = snapshot.nodes.values().map(|node| node.as_ref().clone()).collect();
    let shown = match judge(&pools, &nodes, &wave(), "windlass/1") {
        WaveState::Gone => "gone".to_owned(),
        WaveState::Movable { uid, wave } => {
            let nodes: Vec<String> = wave
                .nodes
                .iter()
                .map(|node| format!("{} in {}", node.name, node.boot_id))
                .collect();
            format!("movable ({}): {}", uid.unwrap_or_default(), nodes.join(", "))
        }
        WaveState::Owed { why } => {
            format!("owed: {}", why.split("; once pools").next().unwrap_or_default())
        }
    };
    assert_eq!(shown, expect);
}

fn pool(snapshot: &mut Snapshot, name: &str, edit: impl Fn(&mut MachineConfigPool)) {
    change_pool(snapshot, name, |pool| edit(pool));
}

#[test]
fn nodes_move_back_only_if_none_reboots_or_breaks() {
    check_state(|_| {}, "movable (uid-1): worker-0 in b0");
    check_state(
        |snapshot| {
            change(snapshot, "worker-0", |node| {
                node.status.node_info.boot_id = "b7".to_owned();
            });
        },
        "movable (uid-1): worker-0 in b7",
    );
    check_state(|snapshot| relabel(snapshot, "worker-0", false), "movable (uid-1): ");
    check_state(
        |snapshot| drop(Arc::make_mut(&mut snapshot.pools).remove("workerpool-canary")),
        "movable (): worker-0 in b0",
    );
    check_state(
        |snapshot| {
            relabel(snapshot, "worker-0", false);
            Arc::make_mut(&mut snapshot.pools).remove("workerpool-canary");
        },
        "gone",
    );
    check_state(
        |snapshot| pool(snapshot, "worker", |pool| pool.spec.paused = true),
        "owed: pool worker is paused and would not take its nodes back",
    );
    check_state(
        |snapshot| {
            relabel(snapshot, "worker-0", false);
            pool(snapshot, "worker", |pool| pool.spec.paused = true);
        },
        "movable (uid-1): ",
    );
    check_state(
        |snapshot| {
            pool(snapshot, "worker", |pool| {
                pool.spec.configuration.name = "rendered-worker-r1".to_owned();
            });
        },
        "owed: pool workerpool-canary renders rendered-workerpool-canary-r0 and pool worker \
         renders rendered-worker-r1: the contents differ, so every node that moves would reboot; \
         look for a MachineConfig, KubeletConfig or ContainerRuntimeConfig that selects only one \
         of the two pools",
    );
    check_state(
        |snapshot| {
            configure(snapshot, "rendered-worker-r0", "rendered-workerpool-canary-r0", "Working");
        },
        "owed: node worker-0 is moving to rendered-workerpool-canary-r0 (working)",
    );
}

#[test]
fn nodes_stay_where_no_pool_would_take_them() {
    for failure in ["Degraded", "Unreconcilable"] {
        check_state(
            |snapshot| {
                change(snapshot, "worker-1", |node| {
                    let state = "machineconfiguration.openshift.io/state".to_owned();
                    let annotations = node.metadata.annotations.get_or_insert_default();
                    annotations.insert(state, failure.to_owned());
                });
            },
            "owed: pool worker can't take nodes back while node worker-1 is degraded",
        );
    }
    check_state(
        |snapshot| change(snapshot, "worker-0", |node| node.spec.unschedulable = true),
        "owed: node worker-0 is cordoned, and a cordoned node can't change pools",
    );
    check_state(
        |snapshot| change(snapshot, "worker-1", |node| node.spec.unschedulable = true),
        "owed: pool worker can't take nodes back: 1 cordoned or not ready (worker-1), \
         maxUnavailable allows 1",
    );
    check_state(
        |snapshot| {
            change(snapshot, "worker-1", |node| node.spec.unschedulable = true);
            pool(snapshot, "worker", |pool| {
                pool.spec.max_unavailable = Some(IntOrString::Int(2));
            });
        },
        "movable (uid-1): worker-0 in b0",
    );
    check_state(
        |snapshot| relabel(snapshot, "worker-1", true),
        "owed: node worker-1 is in pool workerpool-canary but not part of the wave",
    );
    check_state(
        |snapshot| {
            pool(snapshot, "workerpool-canary", |pool| {
                pool.metadata.annotations = None;
            });
        },
        "owed: pool workerpool-canary no longer belongs to this run: its annotation \
         windlass.dev/owner was changed or removed",
    );
}

#[test]
fn nodes_are_back_when_they_took_the_sources_configuration() {
    let check = |edit: &dyn Fn(&mut Snapshot), expect: &str| {
        let mut snapshot = picture(true);
        relabel(&mut snapshot, "worker-0", false);
        configure(&mut snapshot, "rendered-worker-r0", "rendered-worker-r0", "Done");
        change_pool(&mut snapshot, "workerpool-canary", |pool| {
            pool.status.machine_count = 0;
        });
        edit(&mut snapshot);
        assert_eq!(dissolved(&snapshot, &wave()).to_string(), expect);
    };
    let canary = "rendered-workerpool-canary-r0";
    check(&|_| {}, "wave canary: 1 node back in pool worker");
    check(
        &|snapshot| configure(snapshot, canary, canary, "Done"),
        "node worker-0 has not applied rendered-worker-r0 yet",
    );
    check(
        &|snapshot| {
            configure(snapshot, canary, canary, "Done");
            change_pool(snapshot, "worker", |pool| pool.spec.paused = true);
        },
        "!! pool worker is paused, so it does not take the nodes of the wave back; node worker-0 \
         has not applied rendered-worker-r0 yet",
    );
    check(
        &|snapshot| configure(snapshot, canary, "rendered-worker-r0", "Working"),
        "node worker-0 is moving to rendered-worker-r0 (working)",
    );
    check(
        &|snapshot| {
            change_pool(snapshot, "workerpool-canary", |pool| {
                pool.status.machine_count = 1;
            });
        },
        "pool workerpool-canary still has 1 node",
    );
    check(
        &|snapshot| relabel(snapshot, "worker-0", true),
        "node worker-0 is not in pool worker yet",
    );
    check(
        &|snapshot| drop(Arc::make_mut(&mut snapshot.nodes).remove("worker-0")),
        "wave canary: 1 node back in pool worker",
    );
}

#[test]
fn pool_is_deleted_only_when_no_node_uses_it() {
    let check = |edit: &dyn Fn(&mut Snapshot), expect: Option<&str>| {
        let mut snapshot = picture(true);
        relabel(&mut snapshot, "worker-0", false);
        configure(&mut snapshot, "rendered-worker-r0", "rendered-worker-r0", "Done");
        change_pool(&mut snapshot, "workerpool-canary", |pool| {
            pool.status.machine_count = 0;
        });
        edit(&mut snapshot);
        let nodes: Vec<Node> = snapshot.nodes.values().map(|node| node.as_ref().clone()).collect();
        assert_eq!(in_use(&snapshot.pools["workerpool-canary"], &nodes).as_deref(), expect);
    };
    let used = Some(
        "pool workerpool-canary is still used by node worker-0; move it back first, then retry",
    );
    check(&|_| {}, None);
    check(
        &|snapshot| {
            configure(snapshot, "rendered-workerpool-canary-r0", "rendered-worker-r0", "Done");
        },
        used,
    );
    check(
        &|snapshot| {
            configure(snapshot, "rendered-worker-r0", "rendered-workerpool-canary-r0", "Done");
        },
        used,
    );
    check(&|snapshot| relabel(snapshot, "worker-0", true), used);
    check(
        &|snapshot| {
            change_pool(snapshot, "workerpool-canary", |pool| {
                pool.status.machine_count = 2;
            });
        },
        Some("pool workerpool-canary still has 2 nodes; wait until it is empty, then retry"),
    );
}

/// Catches: a cancelled run waits without end for the node to return.
#[test]
fn a_node_that_a_third_pool_selects_is_neither_moved_nor_waited_for() {
    let add_pool = |snapshot: &mut Snapshot| {
        let mut third = snapshot.pools["workerpool-canary"].as_ref().clone();
        third.metadata.name = Some("gpu".to_owned());
        Arc::make_mut(&mut snapshot.pools).insert("gpu".into(), Arc::new(third));
    };
    check_state(add_pool, "owed: node worker-0 has got the label of pool gpu");
    let mut snapshot = picture(true);
    add_pool(&mut snapshot);
    assert!(matches!(dissolved(&snapshot, &wave()), Verdict::Failed { code: "other-pool", .. }));
}

#[test]
fn a_return_that_the_guard_refuses_is_not_waited_for() {
    for (target, is_held, expect) in [("r0", true, false), ("r1", false, false), ("r1", true, true)]
    {
        let mut snapshot = windlass_cluster::testing::fixtures::healthy();
        change_pool(&mut snapshot, "worker", |pool| {
            pool.spec.configuration.name = format!("rendered-worker-{target}");
            pool.metadata.annotations = is_held.then(|| [(HELD.to_owned(), String::new())].into());
        });
        assert_eq!(is_refused(&snapshot, &wave()), expect, "{target} {is_held}");
    }
}
