//! The real command against a simulated vCenter, also on loopback over real TLS.

use std::path::Path;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::time::timeout;
use windlass_sim::vsphere::{PASSWORD, Power, SECRET, SERVER, TEMPLATE, USER};
use windlass_tests::command::{TIMEOUT, command_on, expect_exit, output_of, printed};
use windlass_tests::{Fixture, serve};

fn contents(path: &Path) -> String {
    let Ok(entries) = std::fs::read_dir(path) else {
        // A socket has none.
        return String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned();
    };
    entries.flatten().map(|it| contents(&it.path())).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_login_goes_over_verified_tls_and_appears_nowhere() {
    let scratch = tempfile::tempdir().unwrap();
    let at = |name: &str| scratch.path().join(name);
    let sim = Fixture::of(super::shape()).beginning_now().speed(200.0).sim();
    let _api = serve(&sim, &at("sim")).await;
    let vcenter = sim.vsphere().unwrap();
    let served = vcenter.serve().await.unwrap();
    for vm in vcenter.vms() {
        let is_old = ["worker-0", TEMPLATE].contains(&vm.node.as_str());
        vcenter.change_vm(&vm.node, |vm| vm.version = if is_old { 15 } else { 19 });
    }
    std::fs::write(at("ca.pem"), &served.authority).unwrap();
    std::fs::write(at("password"), format!("{PASSWORD}\n")).unwrap();
    let file = "workflow: vsphere-hardware\noptions:\n  to: 19\napprove: [upgrade-*]\n";
    std::fs::write(at("hardware.yaml"), file).unwrap();

    let mut shown = String::new();
    let mut run = async |arguments: &str, variables: &[(&str, &str)]| {
        let mut command = command_on(scratch.path(), "journal", "sim/kubeconfig");
        command
            .args(arguments.split(' '))
            .env("WINDLASS_SIM_REAL_OUTSIDE", "1")
            .env("NO_PROXY", "127.0.0.1")
            .env("GOVC_URL", format!("{USER}:{PASSWORD}@{}", served.address))
            .envs(variables.iter().copied());
        let output = output_of(&mut command).await;
        let text = printed(&output);
        shown.push_str(&text);
        let words: Vec<&str> = text.split_whitespace().collect();
        (output.status.success(), words.join(" "))
    };
    let start = "start vsphere-hardware --to 19 --yes";
    let trusted = ("GOVC_TLS_CA_CERTS", "ca.pem");

    let (is_ok, text) = run(start, &[("GOVC_INSECURE", "1")]).await;
    assert!(!is_ok && text.contains("is not trusted"), "{text}");
    assert!(vcenter.calls().is_empty());

    let wrong = format!("{SECRET}-typo");
    let (is_ok, text) = run(start, &[trusted, ("GOVC_PASSWORD", &wrong)]).await;
    assert!(!is_ok && text.contains("InvalidLogin"), "{text}");

    let (is_ok, text) = run("plan vsphere-hardware --to 19", &[trusted]).await;
    assert!(is_ok && text.contains("1 node reboots"), "{text}");
    assert!(!text.contains("a hop can't be stopped"), "{text}");

    let apply = "apply -f hardware.yaml --yes -vv";
    let (is_ok, text) = run(apply, &[trusted]).await;
    assert!(is_ok, "{text}");
    assert!(vcenter.vms().iter().all(|vm| vm.version == 19), "{text}");

    let password = at("password").display().to_string();
    let (is_ok, text) = run(apply, &[trusted, ("GOVC_PASSWORD", &password)]).await;
    assert!(is_ok && text.contains("no VM is below"), "{text}");

    let journal = windlass_engine::journal::JournalReader::open(&at("journal")).unwrap();
    let id = journal.records().next().unwrap().unwrap().run;
    let (is_ok, export) = run(&format!("export {id} --no-redact"), &[]).await;
    assert!(is_ok && export.contains("ShutdownGuest"), "{export}");

    let kept = contents(&at("journal"));
    assert!(kept.contains("upgrade-vm"));
    for secret in [SECRET, USER, "vmware_soap_session"] {
        assert!(!shown.contains(secret), "{secret} was shown");
        assert!(!kept.contains(secret), "{secret} is in the journal");
    }
}

/// The guest stops only once the runner has had its signal.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_signal_lets_a_runner_or_a_server_start_the_vm_again() {
    for (is_server, signal) in [(false, Signal::INT), (true, Signal::TERM)] {
        let scratch = tempfile::tempdir().unwrap();
        let sim = Fixture::of(super::shape()).beginning_now().speed(200.0).sim();
        let _api = serve(&sim, &scratch.path().join("sim")).await;
        let vcenter = sim.vsphere().unwrap();
        for vm in vcenter.vms() {
            vcenter.change_vm(&vm.node, |vm| {
                vm.version = if vm.node == "worker-0" { 15 } else { 19 };
                vm.ignores_shutdown = true;
            });
        }
        let windlass = || command_on(scratch.path(), "journal", "sim/kubeconfig");
        let file = format!(
            "workflow: vsphere-hardware\noptions:\n  to: 19\n  vcenter: {SERVER}\napprove: [upgrade-*]\n"
        );
        std::fs::write(scratch.path().join("hardware.yaml"), file).unwrap();
        let apply = ["apply", "-f", "hardware.yaml", "--yes"];
        let mut runner = windlass();
        if is_server {
            runner.args(["serve", "--listen", "127.0.0.1:0"]);
        } else {
            runner.args(apply);
        }
        runner.stdout(Stdio::null()).stderr(Stdio::piped());
        let mut runner = runner.kill_on_drop(true).spawn().unwrap();
        let mut log = BufReader::new(runner.stderr.take().unwrap()).lines();
        let mut await_line = async |part: &str| {
            let mut said = String::new();
            while !said.contains(part) {
                let line = timeout(TIMEOUT, log.next_line()).await;
                let line = line.ok().and_then(Result::unwrap);
                said += &line.unwrap_or_else(|| panic!("no {part:?} in: {said}"));
            }
        };
        if is_server {
            await_line("listening on").await;
            expect_exit(windlass().args(apply).arg("--detach"), 0).await;
        }
        await_line("power-off-worker-0").await;

        let pid = Pid::from_raw(runner.id().unwrap().cast_signed()).unwrap();
        kill_process(pid, signal).unwrap();
        await_line("may be off. The runner finishes that work first").await;
        vcenter.power_off("worker-0");
        let exit = timeout(TIMEOUT, runner.wait()).await.unwrap().unwrap();
        let vm = vcenter.vm("worker-0").unwrap();
        assert_eq!((vm.version, vm.power), (19, Power::On), "{exit}");
    }
}
