//! A network namespace for each member, and one for the bridge between them.
//!
//! The machine's own network is not touched, so the addresses can't collide with any other.

use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use windlass_engine::{Clock as _, SystemClock};

use super::programs::{output, program};

/// Dropping it removes the namespaces.
pub(super) struct MemberNamespaces {
    stem: String,
    created: Vec<String>,
}

impl MemberNamespaces {
    pub(super) fn new(members: usize) -> Result<Self, String> {
        static MADE: AtomicU32 = AtomicU32::new(0);
        let count = MADE.fetch_add(1, Ordering::Relaxed);
        let now = SystemClock.now().as_micros();
        let mut network = Self {
            stem: format!("windlass-{}-{count}-{now:x}", std::process::id()),
            created: Vec::new(),
        };
        let hub = network.create("hub")?;
        ip(&format!("-n {hub} link add bridge0 up type bridge"))?;
        for member in 0..members {
            let own = network.create(&member.to_string())?;
            let host = Self::host(member);
            let pair = format!("port{member} type veth peer name eth0 netns {own}");
            ip(&format!("-n {hub} link add {pair}"))?;
            ip(&format!("-n {hub} link set port{member} master bridge0 up"))?;
            ip(&format!("-n {own} address add {host}/24 dev eth0"))?;
            ip(&format!("-n {own} link set eth0 up"))?;
            ip(&format!("-n {own} link set lo up"))?;
        }
        Ok(network)
    }

    pub(super) fn host(member: usize) -> Ipv4Addr {
        let last = u8::try_from(member + 1).expect("there are few members");
        Ipv4Addr::new(192, 0, 2, last)
    }

    /// `ip` replaces itself with the program, so signals reach the program.
    pub(super) fn command(&self, member: usize, file: &Path) -> Command {
        let mut command = Command::new(program("ip"));
        command.args(["netns", "exec", &format!("{}-{member}", self.stem)]);
        command.arg(file);
        command
    }

    /// The member's link stays up, so its packets vanish without an error.
    pub(super) fn unplug(&self, member: usize) {
        self.set_port(member, "nomaster");
    }

    pub(super) fn plug(&self, member: usize) {
        self.set_port(member, "master bridge0");
    }

    fn set_port(&self, member: usize, setting: &str) {
        let line = format!("-n {}-hub link set port{member} {setting}", self.stem);
        ip(&line).expect("the bridge can be changed");
    }

    fn create(&mut self, suffix: &str) -> Result<String, String> {
        let name = format!("{}-{suffix}", self.stem);
        ip(&format!("netns add {name}"))?;
        self.created.push(name.clone());
        Ok(name)
    }
}

impl Drop for MemberNamespaces {
    fn drop(&mut self) {
        for name in &self.created {
            if let Err(error) = ip(&format!("netns delete {name}")) {
                eprintln!("{error}");
            }
        }
    }
}

fn ip(line: &str) -> Result<(), String> {
    let printed = output(Command::new(program("ip")).args(line.split(' ')));
    printed.map(drop).map_err(|why| format!("ip {line}: {why}"))
}
