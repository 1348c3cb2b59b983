//! The commands `ansible` and `ansible-playbook`.

use std::collections::VecDeque;

use windlass_sim_common::containers::Output;
use windlass_sim_common::outside::{OutsideProgram, ProgramExit};
use windlass_sim_common::store::resources::{CLUSTERVERSIONS, NODES};
use windlass_sim_common::world::graph::kubernetes;
use windlass_sim_common::world::json::text;
use windlass_sim_common::world::nodes::kubelet_minor;
use windlass_sim_common::world::rhel::LAST_WITH_RHEL;

use super::{DOMAIN, PlaybookEnd, RUN, RhelHosts, WORKERS};

/// The oldest minor release in the repositories.
const OLDEST: u64 = 12;
/// The word by which the only known script is recognized. It begins that script's output, too.
const REPORT: &str = "windlass-host";
const SUDO_REFUSED: &str = r#"FAILED! => {
    "changed": false,
    "module_stderr": "sudo: a password is required\n",
    "msg": "MODULE FAILURE\nSee stdout/stderr for the exact error",
    "rc": 1
}
"#;

fn exit(end: &ProgramExit, code: i32, output: &str) {
    end.get_or_init(|| Output { code, ..Output::success(output) });
}

/// The value of an option with these spellings.
fn option<'a>(arguments: &'a [String], names: [&str; 2]) -> Option<&'a str> {
    let mut all = arguments.iter().map(String::as_str);
    while let Some(argument) = all.next() {
        match argument.split_once('=') {
            Some((name, value)) if names.contains(&name) => return Some(value),
            _ if names.contains(&argument) => return all.next(),
            _ => {}
        }
    }
    None
}

fn unreachable(node: &str) -> String {
    format!(
        "UNREACHABLE! => {{\n    \"changed\": false,\n    \"msg\": \"Failed to connect to the host \
         via ssh: ssh: connect to host {node}{DOMAIN} port 22: Connection timed out\",\n    \
         \"unreachable\": true\n}}\n"
    )
}

/// `ansible workers -a SCRIPT`, for the script that reports on a host. A file of tasks is not read,
/// and counts as one task that is delegated to localhost.
pub(super) struct AdHoc(pub(super) RhelHosts);

impl OutsideProgram for AdHoc {
    fn is_act(&self, _: &[String]) -> bool {
        false
    }

    fn start(&self, arguments: &[String], end: ProgramExit) {
        let module = option(arguments, ["-m", "--module-name"]).unwrap_or_default();
        if module.ends_with("include_tasks") {
            return self.delegate(&end);
        }
        let script = option(arguments, ["-a", "--args"]).unwrap_or_default();
        if !script.contains(REPORT) || !arguments.iter().any(|one| one == WORKERS) {
            return exit(&end, 2, "the simulator does not know this command\n");
        }
        let mut code = 0;
        let mut output = vec![];
        for (node, _) in self.0.inventory().iter().filter(|(_, is_in)| *is_in) {
            let result = if self.0.units.is_off(node) {
                code = PlaybookEnd::Unreachable.exit_code();
                unreachable(node)
            } else {
                format!("CHANGED | rc=0 >>\n{}\n", self.report(node))
            };
            output.push(format!("{node}{DOMAIN} | {result}"));
        }
        if output.is_empty() {
            output.push("[WARNING]: No hosts matched, nothing to do\n".to_owned());
        }
        exit(&end, code, &output.concat());
    }
}

impl AdHoc {
    fn delegate(&self, end: &ProgramExit) {
        let (code, result) = if self.0.state().refuses_local_become {
            (2, SUDO_REFUSED)
        } else {
            (0, "SUCCESS => {\n    \"changed\": false\n}\n")
        };
        let workers = self.0.inventory().into_iter().filter(|(_, is_in)| *is_in);
        let lines: Vec<String> =
            workers.map(|(node, _)| format!("{node}{DOMAIN} | {result}")).collect();
        exit(end, code, &lines.concat());
    }

    fn report(&self, node: &str) -> String {
        let store = &self.0.store;
        let object = store.get(&NODES, None, node).unwrap_or_default();
        let kubelet = kubelet_minor(&object);
        let boot = self.0.units.unreported_boot(node);
        let boot = boot.unwrap_or_else(|| text(&object, "/status/nodeInfo/bootID").to_owned());
        let offers: Vec<String> = (OLDEST..=LAST_WITH_RHEL)
            .filter(|minor| !self.0.lacks_packages(node) || Some(kubernetes(*minor)) == kubelet)
            .map(|minor| format!("4.{minor}.0"))
            .collect();
        let version = store.get(&CLUSTERVERSIONS, None, "version");
        format!(
            "{REPORT} host={node}{DOMAIN} node={node} uid=0 fips=0 boot={boot} offers={} \
             cluster={} playbook= drain= end",
            offers.join(","),
            text(&version.unwrap_or_default(), "/spec/clusterID"),
        )
    }
}

/// `ansible-playbook`, for the vendor's `upgrade.yml`.
pub(super) struct PlaybookProgram(pub(super) RhelHosts);

impl OutsideProgram for PlaybookProgram {
    fn is_act(&self, _: &[String]) -> bool {
        true
    }

    fn start(&self, arguments: &[String], end: ProgramExit) {
        if !arguments.iter().any(|one| one.ends_with("upgrade.yml")) {
            return exit(&end, 1, "ERROR! the playbook could not be found\n");
        }
        let mut hosts = self.0.inventory();
        let limit = option(arguments, ["-l", "--limit"]);
        if let Some(limit) = limit {
            let is_named = |host: String| limit.split(',').any(|one| one == host);
            hosts.retain(|(node, _)| is_named(format!("{node}{DOMAIN}")));
        }
        // The play that refuses an empty group runs on localhost, which a limit leaves out.
        let workers = hosts.iter().filter(|(_, is_in)| *is_in);
        let nodes: VecDeque<String> = workers.map(|(node, _)| node.clone()).collect();
        match (nodes.front().cloned(), limit) {
            (Some(first), _) => {
                let output = "PLAY [upgrade nodes]\n".to_owned();
                self.0.state().plays.push(Play { nodes, output, end });
                self.0.show(&first, RUN);
            }
            (None, None) => exit(&end, 2, "fatal: Detected no workers in inventory.\n"),
            (None, Some(_)) if hosts.is_empty() => exit(
                &end,
                1,
                "ERROR! Specified inventory, host pattern and/or --limit leaves us with no hosts \
                 to target.\n",
            ),
            (None, Some(_)) => {
                exit(&end, 0, "PLAY [upgrade nodes]\nskipping: no hosts matched\n\nPLAY RECAP\n");
            }
        }
    }
}

/// A running `ansible-playbook`. It takes one host at a time, and stops at the first that fails.
#[derive(Debug)]
pub(super) struct Play {
    nodes: VecDeque<String>,
    output: String,
    end: ProgramExit,
}

impl Play {
    /// Takes note of the end of a run on a node; returns whether the process still runs.
    pub(super) fn goes_on(&mut self, hosts: &RhelHosts, node: &str, end: PlaybookEnd) -> bool {
        if self.nodes.front().is_none_or(|current| current != node) {
            return true;
        }
        self.nodes.pop_front();
        let host = format!("{node}{DOMAIN}");
        let line = match end {
            PlaybookEnd::Succeeded => format!("ok: [{host}]\n"),
            PlaybookEnd::Failed(why) => {
                format!("fatal: [{host}]: FAILED! => {{\"changed\": false, \"msg\": \"{why}\"}}\n")
            }
            PlaybookEnd::Unreachable => format!("fatal: [{host}]: {}", unreachable(node)),
        };
        self.output += &line;
        let next = self.nodes.front().filter(|_| end == PlaybookEnd::Succeeded);
        match next {
            Some(next) => hosts.show(next, RUN),
            None => exit(&self.end, end.exit_code(), &self.output),
        }
        next.is_some()
    }
}
