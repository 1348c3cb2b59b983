//! A plan and its run agree on what `--accept-check` passes.

use windlass_cluster::testing::fixtures::condition;
use windlass_common::condition::health::NextStep;
use windlass_common::testing::release;

use super::*;
use crate::verify::CheckHealth;

/// Whether the plan passes with every check accepted, for a minor update, a patch update and a run
/// without a hop. If it does, so must the run's first wait for health.
fn passes(edit: fn(&mut Facts)) -> [bool; 3] {
    let mut facts = facts();
    edit(&mut facts);
    let pool = NextStep::Pool { pool: "worker".into(), max_unavailable: None };
    [("4.17.9", NextStep::Hop), ("4.16.23", NextStep::PatchHop), ("4.16.20", pool)].map(
        |(to, next)| {
            let release = release(to);
            let mut plan = Preflight::new(Minor::of(&release.version), 14);
            plan.hops = vec![plan.target];
            plan.releases = vec![release];
            plan.accepted_checks.extend(CHECKS.iter().map(|row| AcceptedCheck {
                check: row.id.to_owned(),
                reason: "known".to_owned(),
                by: "ana".to_owned(),
            }));
            let report = judge(&facts, &plan);
            let passes = report.refuse_blocked().is_ok();
            let wait = CheckHealth {
                before_hop: next == NextStep::Hop,
                next: Some(next),
                accepted: report.accepted_findings(),
                ..CheckHealth::default()
            };
            let verdict = wait.judge(&facts.snapshot());
            assert_eq!(verdict.is_met(), passes, "to {to}: {verdict}");
            passes
        },
    )
}

#[test]
fn no_acceptance_passes_a_plan_that_the_run_refuses() {
    const DNS: usize = 1;
    const ETCD: usize = 2;
    const MASTER: usize = 0;
    const WORKER: usize = 3;
    type Row = (&'static str, [bool; 3], fn(&mut Facts));
    fn kill(facts: &mut Facts, node: usize) {
        facts.nodes[node].status.conditions[0].status = Status::Unknown;
    }
    let rows: &[Row] = &[
        ("nothing", [true; 3], |_| {}),
        ("degraded operator", [false, true, true], |it| {
            it.operators[DNS].status.conditions[2].status = Status::True;
        }),
        ("degraded etcd", [false; 3], |it| {
            it.operators[ETCD].status.conditions[2].status = Status::True;
        }),
        ("objection", [false, true, true], |it| {
            let objection = condition("Upgradeable", Status::False, "not now");
            it.operators[DNS].status.conditions.push(objection);
        }),
        ("cordoned worker", [true; 3], |it| {
            it.nodes[WORKER].spec.unschedulable = true;
            it.pools[1].status.unavailable_machine_count = 1;
            it.pools[1].status.conditions[0].status = Status::False;
        }),
        ("cordoned master", [false; 3], |it| {
            it.nodes[MASTER].spec.unschedulable = true;
        }),
        ("dead master", [false; 3], |it| kill(it, MASTER)),
        ("dead worker", [false, false, true], |it| kill(it, WORKER)),
        ("dead worker that is behind", [false; 3], |it| {
            kill(it, WORKER);
            it.pools[1].spec.paused = true;
            it.pools[1].spec.configuration.name = "rendered-worker-r1".to_owned();
        }),
        ("degraded pool", [false; 3], |it| {
            let degraded = condition("NodeDegraded", Status::True, "bad file");
            it.pools[1].status.conditions.push(degraded);
        }),
        ("rolling pool", [false; 3], |it| {
            it.pools[1].spec.configuration.name = "rendered-worker-r1".to_owned();
        }),
        ("failing version", [false; 3], |it| {
            it.version.status.conditions[2].status = Status::True;
        }),
    ];
    for (name, expect, edit) in rows {
        assert_eq!(passes(*edit), *expect, "{name}");
    }
}

#[test]
fn a_node_that_no_pool_updates_is_acceptable_only_if_no_step_waits_for_it() {
    type Row = (&'static str, [bool; 3], fn(&mut Facts));
    // Whether it is firm for a minor update, a patch update and a run without a hop.
    let rows: &[Row] = &[
        ("two pools", [true, true, false], |it| {
            for name in ["gpu", "infra"] {
                let mut pool = it.pools[1].clone();
                pool.metadata.name = Some(name.to_owned());
                it.pools.push(pool);
            }
        }),
        ("no network", [true, true, false], |it| {
            let down = condition("NetworkUnavailable", Status::True, "no route");
            it.nodes[3].status.conditions.push(down);
        }),
        ("full disk", [true, true, false], |it| {
            let full = condition("DiskPressure", Status::True, "no space");
            it.nodes[3].status.conditions.push(full);
        }),
        ("no pool", [true, false, false], |it| it.pools.truncate(1)),
    ];
    for (name, expect, edit) in rows {
        let mut facts = facts();
        edit(&mut facts);
        let are_firm = ["4.17.9", "4.16.23", "4.16.20"].map(|to| {
            let release = release(to);
            let mut plan = Preflight::new(Minor::of(&release.version), 14);
            plan.hops = vec![plan.target];
            plan.releases = vec![release];
            let mut found = crate::preflight::nodes::nodes(&facts, &plan).blocks_on;
            found.extend(crate::preflight::releases::images(&facts, &plan).blocks_on);
            found[0].is_firm
        });
        assert_eq!(are_firm, *expect, "{name}");
    }
}
