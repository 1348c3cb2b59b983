//! The locally installed Open vSwitch and OVN programs.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use windlass_sim_common::processes::{find, run, tethered, unsupported};

use crate::backend::Database;

/// All required programs. `setpriv` ensures that no process outlives the thread that started it.
const NEEDED: [&str; 8] = [
    "ovsdb-server",
    "ovsdb-tool",
    "ovsdb-client",
    "ovn-appctl",
    "ovs-appctl",
    "ovn-nbctl",
    "ovn-sbctl",
    "setpriv",
];

/// Describes what this machine lacks to run real Raft servers; `None` if nothing.
pub fn missing() -> Option<String> {
    if let Some(why) = unsupported() {
        return Some(why);
    }
    let program =
        NEEDED.iter().find(|name| find(name).is_none()).map(|name| format!("the program {name}"));
    let schema = || {
        let schema = Database::BOTH.map(schema).into_iter().find(|path| !path.is_file())?;
        Some(format!("the file {}", schema.display()))
    };
    let what = program.or_else(schema)?;
    Some(format!(
        "{what} is missing: install the Debian packages ovn-central and util-linux (apt-get \
         install ovn-central util-linux)"
    ))
}

/// A database's schema from the OVN package.
pub(super) fn schema(database: Database) -> PathBuf {
    Path::new("/usr/share/ovn").join(match database {
        Database::Northbound => "ovn-nb.ovsschema",
        Database::Southbound => "ovn-sb.ovsschema",
    })
}

/// Runs `ovsdb-tool`, which works on files and needs no server.
///
/// # Errors
/// Returns the tool's error output.
pub(super) fn ovsdb_tool(words: &[&OsStr]) -> io::Result<String> {
    const LIMIT: Duration = Duration::from_secs(20);
    let mut command = tethered("ovsdb-tool")?;
    command.args(["-vconsole:off", "-vsyslog:off"]).args(words);
    let output = run(command, LIMIT)?;
    let printed = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.code == 0 {
        Ok(printed(&output.stdout))
    } else {
        Err(io::Error::other(printed(&output.stderr)))
    }
}
