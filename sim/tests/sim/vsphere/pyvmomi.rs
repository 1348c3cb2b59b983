//! VMware's own client drives the simulated vCenter through every method, over TLS.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};

use chrono::DateTime;
use windlass_sim::store::resources::INFRASTRUCTURES;
use windlass_sim::vsphere::{PASSWORD, TEMPLATE, USER, Vcenter, VsphereShape};
use windlass_sim::{Scenario, Sim, SimClock};

use super::shape;
use crate::support::get;

/// The interpreter that Debian's packages are installed for.
const PYTHON: &str = "/usr/bin/python3";

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sim/vsphere/second_client.py");

/// The number of methods that the vCenter has.
const METHODS: usize = 20;

fn is_installed() -> bool {
    let probe = Command::new(PYTHON).args(["-c", "import pyVmomi"]).output();
    let is_installed = probe.is_ok_and(|output| output.status.success());
    if !is_installed {
        let is_required = std::env::var_os("WINDLASS_REAL_PYVMOMI").is_some();
        assert!(!is_required, "python3-pyvmomi is not installed");
        eprintln!("skipped: python3-pyvmomi is not installed");
    }
    is_installed
}

/// Does what the script asks of the world around it. Returns the answer.
fn obey(sim: &Sim, vcenter: &Vcenter, request: &str) -> String {
    let (verb, word) = request.split_once(' ').expect("two words");
    let vm = || vcenter.vm(word).expect("a virtual machine");
    match verb {
        "uuid" => return vm().uuid,
        "name" => return vm().name,
        "wait" => sim.clock().jump(word.parse::<i64>().expect("seconds") * 1000),
        "copy" => vcenter.copy_vm(word),
        "deny" => vcenter.deny(word),
        "fail" => vcenter.fail_next(word),
        "maintain" => vcenter.change_host(vm().host, |host| host.in_maintenance = true),
        "disconnect" => vcenter.change_host(vm().host, |host| host.is_connected = false),
        _ => panic!("the script asks for {request}"),
    }
    String::new()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn pyvmomi_agrees_with_every_method() {
    if !is_installed() {
        return;
    }
    let shape = shape(VsphereShape {
        hosts: ["8.0.2", "8.0.2", "7.0.3"].map(str::to_owned).into(),
        ..VsphereShape::default()
    });
    // Time passes only when the script asks.
    let clock = SimClock::new(DateTime::from_timestamp(1_772_431_200, 0).unwrap(), 0.001);
    let sim = Sim::start(shape, Scenario::calm(), clock).unwrap();
    let vcenter = sim.vsphere().unwrap();
    let served = vcenter.serve().await.unwrap();
    let infrastructure = get(&sim, &INFRASTRUCTURES, None, "cluster");
    let named = &infrastructure["spec"]["platformSpec"]["vsphere"]["vcenters"][0];
    let address = format!("{}:{}", named["server"].as_str().unwrap(), named["port"]);
    assert_eq!(address, served.address.to_string());
    let mut script = Command::new(PYTHON)
        .args(["-u", SCRIPT, &address])
        .env_clear()
        .envs([("USER", USER), ("PASSWORD", PASSWORD)])
        .env("AUTHORITY", &served.authority)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut answers = script.stdin.take().unwrap();
    for request in BufReader::new(script.stdout.take().unwrap()).lines() {
        writeln!(answers, "{}", obey(&sim, vcenter, &request.unwrap())).unwrap();
    }
    assert!(script.wait().unwrap().success(), "see the script's output");
    let answered = vcenter.calls().into_iter().filter(|it| it.fault.is_none());
    let methods: BTreeSet<String> = answered.map(|call| call.method).collect();
    assert_eq!(methods.len(), METHODS, "{methods:?}");
    assert_eq!(vcenter.vm(TEMPLATE).unwrap().version, 19);
    assert_eq!(vcenter.open_sessions(), 0);
}
