//! A real `sshd` on loopback. Each fake host is a directory with a boot id, armed units and a
//! reboot count.
//!
//! It runs as the test user with its own keys, and is killed by PID.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;

/// If set, as by `tests/run`, tests fail instead of skipping when `sshd` is unavailable.
const MUST: &str = "WINDLASS_REAL_SSHD";

/// Debian's location. `sshd` must be started by absolute path.
const SSHD: &str = "/usr/sbin/sshd";

/// `sshd` needs this directory to start as root; its service normally creates it.
const SEPARATION: &str = "/run/sshd";

/// Another process may take a free port before `sshd` binds it.
const MAX_STARTS: usize = 5;

const MAX_POLLS: usize = 200;
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// The forced command: runs the request on the target host, with that host's programs, and its
/// own `/var/lib` and `/usr/local`.
const FORCED: &str = r#"#!/bin/sh
set -- $SSH_CONNECTION
HOST=ROOT/hosts/$3 PATH=ROOT/bin:$PATH
export HOST PATH
[ -d "$HOST" ] || { echo "no host is at $3" >&2; exit 1; }
sh -c "$(printf %s "$SSH_ORIGINAL_COMMAND" | sed -E "s#/var/lib|/usr/local#$HOST&#g")"
code=$?
if [ -e "$HOST/hangs-up" ] || { [ -e "$HOST/hangs-up-once-armed" ] && [ -n "$(ls "$HOST/units")" ]; }; then
  rm -f "$HOST/hangs-up" "$HOST/hangs-up-once-armed"
  kill -9 $PPID
fi
exit $code
"#;

/// A host's programs, by name.
const PROGRAMS: [(&str, &str); 4] = [
    (
        "sudo",
        r#"[ ! -e "$HOST/asks" ] || { echo 'sudo: a password is required' >&2; exit 1; }
[ "$1 $2" = '-n --' ] || exit 1; shift 2; exec "$@""#,
    ),
    (
        "cat",
        r#"[ "$1" = /proc/sys/kernel/random/boot_id ] || exec /bin/cat "$@"; exec /bin/cat "$HOST/boot_id""#,
    ),
    (
        "systemd-run",
        r#"for word; do case $word in --unit=*) unit=${word#--unit=};; esac; script=$word; done
[ ! -e "$HOST/units/$unit" ] || { echo "Failed to start transient timer unit: Unit $unit.timer was already loaded." >&2; exit 1; }
printf '%s' "$script" > "$HOST/units/$unit"; printf '%s\n' "$*" >> "$HOST/told"
case $* in *--on-*) ;; *) (sh -c "$script"; rm "$HOST/units/$unit") </dev/null >/dev/null 2>&1 & esac"#,
    ),
    (
        "systemctl",
        r#"case $1 in
show) for unit; do :; done; if [ -e "$HOST/units/${unit%.timer}" ]; then echo active; else echo inactive; fi;;
reboot) echo x >> "$HOST/reboots"; rm -f "$HOST"/units/*; echo "$NEXT_BOOT" > "$HOST/boot_id";;
esac"#,
    ),
];

/// The server, and the hosts behind it.
pub struct Sshd {
    root: TempDir,
    hosts: BTreeMap<String, Ipv4Addr>,
    _server: Server,
}

impl Sshd {
    /// Starts `sshd` with one host per cluster address; `None` if it is not installed. A `locked`
    /// host rejects all logins.
    ///
    /// # Errors
    /// If it does not start.
    ///
    /// # Panics
    /// If it is missing and `WINDLASS_REAL_SSHD` is set.
    pub fn start(addresses: &[String], locked: Option<&str>) -> Result<Option<Self>> {
        if !Path::new(SSHD).is_file() {
            assert!(
                std::env::var_os(MUST).is_none(),
                "{SSHD} is not here (apt-get install openssh-server)"
            );
            eprintln!("skipped, there is no {SSHD} (apt-get install openssh-server)");
            return Ok(None);
        }
        let root = tempfile::tempdir()?;
        let own = |at: usize| Ipv4Addr::new(127, 0, 91, u8::try_from(at + 1).unwrap_or(u8::MAX));
        let hosts: BTreeMap<String, Ipv4Addr> =
            addresses.iter().enumerate().map(|(at, address)| (address.clone(), own(at))).collect();
        create_files(root.path(), &hosts)?;
        let locked = locked.map(|address| hosts[address]);
        for _ in 0..MAX_STARTS {
            let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
            configure(root.path(), &hosts, port, locked)?;
            let mut server = Server::start(root.path())?;
            let first = hosts.values().next().context("a host")?;
            if server.listens((*first, port).into())? {
                return Ok(Some(Self { root, hosts, _server: server }));
            }
            let output = fs::read_to_string(root.path().join("log"))?;
            ensure!(output.contains("in use"), "sshd does not start: {output}");
        }
        anyhow::bail!("no port is free")
    }

    /// A wrapper around the real `ssh` that maps the cluster's addresses to these hosts.
    pub fn ssh(&self) -> PathBuf {
        self.root.path().join("ssh")
    }

    /// The directory that stands for a host.
    pub fn host(&self, address: &str) -> PathBuf {
        self.root.path().join("hosts").join(self.hosts[address].to_string())
    }

    /// Sets a host's boot id.
    ///
    /// # Errors
    /// If its directory is not writable.
    pub fn set_boot(&self, address: &str, boot_id: &str) -> Result<()> {
        Ok(fs::write(self.host(address).join("boot_id"), format!("{boot_id}\n"))?)
    }

    /// Makes a host drop its next command's response, or require a `sudo` password.
    ///
    /// # Errors
    /// If its directory is not writable.
    pub fn inject_fault(&self, address: &str, how: HostFault) -> Result<()> {
        let name = match how {
            HostFault::HangsUp => "hangs-up",
            HostFault::HangsUpOnceArmed => "hangs-up-once-armed",
            HostFault::AsksForPassword => "asks",
        };
        Ok(fs::write(self.host(address).join(name), "")?)
    }

    /// A host's pending units.
    ///
    /// # Errors
    /// If its directory can't be read.
    pub fn units(&self, address: &str) -> Result<Vec<String>> {
        let entries = fs::read_dir(self.host(address).join("units"))?;
        entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    }

    /// Every `systemd-run` command line that a host accepted.
    pub fn command_log(&self, address: &str) -> String {
        fs::read_to_string(self.host(address).join("told")).unwrap_or_default()
    }

    /// How often a host was rebooted.
    pub fn reboots(&self, address: &str) -> usize {
        fs::read_to_string(self.host(address).join("reboots")).unwrap_or_default().lines().count()
    }

    /// Fires a host's units, running each script in a shell as systemd would. A reboot sets the
    /// boot id to `next`.
    ///
    /// # Errors
    /// If the shell can't start.
    pub fn elapse(&self, address: &str, next: &str) -> Result<()> {
        let host = self.host(address);
        let path = format!("{}:/usr/bin:/bin", self.root.path().join("bin").display());
        for unit in self.units(address)? {
            let script = fs::read_to_string(host.join("units").join(&unit))?;
            let mut shell = Command::new("/bin/sh");
            shell
                .args(["-c", &script])
                .env("PATH", &path)
                .env("HOST", &host)
                .env("NEXT_BOOT", next);
            // On a boot id mismatch the script skips the reboot and reports that in its exit code.
            shell.status().context("a shell")?;
            if host.join("units").join(&unit).exists() {
                fs::remove_file(host.join("units").join(&unit))?;
            }
        }
        Ok(())
    }
}

/// A host fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HostFault {
    /// The connection breaks after the next command was carried out.
    HangsUp,
    /// The same, for the next command that leaves a unit pending.
    HangsUpOnceArmed,
    /// `sudo` requires a password.
    AsksForPassword,
}

/// The process; killed on drop.
struct Server(Child);

impl Server {
    fn start(root: &Path) -> Result<Self> {
        let log = fs::File::create(root.join("log"))?;
        let mut command = Command::new(SSHD);
        command.args(["-D", "-e", "-f"]).arg(root.join("sshd_config"));
        Ok(Self(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn()?))
    }

    /// Waits until it accepts connections; false if it exits instead.
    fn listens(&mut self, at: SocketAddr) -> Result<bool> {
        for _ in 0..MAX_POLLS {
            if self.0.try_wait()?.is_some() {
                return Ok(false);
            }
            if TcpStream::connect(at).is_ok() {
                return Ok(true);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        anyhow::bail!("sshd does not listen")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // These fail only if it has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Creates directories, keys and programs.
fn create_files(root: &Path, hosts: &BTreeMap<String, Ipv4Addr>) -> Result<()> {
    fs::create_dir_all(root.join("bin"))?;
    for own in hosts.values() {
        fs::create_dir_all(root.join("hosts").join(own.to_string()).join("units"))?;
    }
    for (name, body) in PROGRAMS {
        write_program(&root.join("bin").join(name), &format!("#!/bin/sh\n{body}\n"))?;
    }
    let here = root.display().to_string();
    write_program(&root.join("forced"), &FORCED.replace("ROOT", &here))?;
    for name in ["host_key", "key"] {
        let made = Command::new("ssh-keygen")
            .args(["-q", "-t", "ed25519", "-N", "", "-f"])
            .arg(root.join(name))
            .status()?;
        ensure!(made.success(), "no key was made");
    }
    fs::copy(root.join("key.pub"), root.join("authorized_keys"))?;
    let host_key = fs::read_to_string(root.join("host_key.pub"))?;
    fs::write(root.join("known_hosts"), format!("hosts {host_key}"))?;
    let user = Command::new("id").arg("-un").output()?;
    let user = String::from_utf8(user.stdout)?;
    if user.trim() == "root" && !Path::new(SEPARATION).is_dir() {
        fs::create_dir_all(SEPARATION)?;
    }
    write_program(&root.join("ssh"), &SSH.replace("ROOT", &here).replace("ME", user.trim()))
}

/// Writes through a subprocess. Otherwise a child forked by another test could inherit the write
/// handle, and a file open for writing can't be executed.
pub fn write_program(file: &Path, text: &str) -> Result<()> {
    let mut shell = Command::new("sh");
    shell.args(["-c", "printf '%s' \"$1\" > \"$0\" && chmod 700 \"$0\""]).arg(file).arg(text);
    ensure!(shell.status()?.success(), "{} can't be written", file.display());
    Ok(())
}

/// Writes the client and server configs.
fn configure(
    root: &Path,
    hosts: &BTreeMap<String, Ipv4Addr>,
    port: u16,
    locked: Option<Ipv4Addr>,
) -> Result<()> {
    let here = root.display();
    let mut server = vec![format!(
        "HostKey {here}/host_key\nAuthorizedKeysFile {here}/authorized_keys\nPidFile none\nUsePAM \
         no\nStrictModes no\nPasswordAuthentication no\nKbdInteractiveAuthentication no\n\
         PermitRootLogin prohibit-password\nForceCommand {here}/forced"
    )];
    server.extend(hosts.values().map(|own| format!("ListenAddress {own}:{port}")));
    server.extend(locked.map(|own| format!("Match LocalAddress {own}\n  AuthorizedKeysFile none")));
    fs::write(root.join("sshd_config"), server.join("\n") + "\n")?;
    let mut client: Vec<String> =
        hosts.iter().map(|(address, own)| format!("Host {address}\n  HostName {own}")).collect();
    client.push(format!(
        "Host *\n  Port {port}\n  HostKeyAlias hosts\n  UserKnownHostsFile {here}/known_hosts\n  \
         GlobalKnownHostsFile /dev/null\n  StrictHostKeyChecking yes\n  IdentityFile \
         {here}/key\n  IdentitiesOnly yes\n  IdentityAgent none\n"
    ));
    Ok(fs::write(root.join("ssh_config"), client.join("\n"))?)
}

/// A non-root `sshd` accepts only its own user.
const SSH: &str = r#"#!/bin/sh
left=$#
while [ "$left" -gt 0 ]; do
  word=$1; shift; left=$((left - 1))
  set -- "$@" "$word"
  if [ "$word" = -l ]; then shift; left=$((left - 1)); set -- "$@" ME; fi
done
exec ssh -F ROOT/ssh_config "$@"
"#;
