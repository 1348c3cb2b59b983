//! The user, host and build stored in records.

use nix::unistd::{Uid, User};

pub const BUILD: &str = env!("CARGO_PKG_VERSION");

/// The current user and host. Behind `sudo`, the user is the person who typed it.
pub fn current_user() -> String {
    let user = ["SUDO_USER", "USER", "LOGNAME"]
        .iter()
        .find_map(|name| std::env::var(name).ok().filter(|user| !user.is_empty()));
    format!("{}@{}", user.unwrap_or_else(user_of_process), hostname())
}

/// A service or a container often has no `USER`.
fn user_of_process() -> String {
    name_of(Uid::current())
}

/// A container often runs under a number that has no name.
fn name_of(uid: Uid) -> String {
    match User::from_uid(uid) {
        Ok(Some(user)) => user.name,
        Ok(None) | Err(_) => format!("uid-{uid}"),
    }
}

pub(crate) fn hostname() -> String {
    let system = rustix::system::uname();
    match system.nodename().to_string_lossy().trim() {
        "" => "localhost".to_owned(),
        name => name.to_owned(),
    }
}

/// Tells this machine from others, and is confidential. It is empty in many containers.
///
/// It is part of a journal's identity: with another value, a journal looks like its own copy.
pub(crate) fn machine_id() -> String {
    let id = if cfg!(target_os = "macos") {
        sysinfo::Product::uuid().ok()
    } else {
        ["/etc/machine-id", "/var/lib/dbus/machine-id"]
            .iter()
            .find_map(|path| std::fs::read_to_string(path).ok())
    };
    id.unwrap_or_default().trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_has_its_name_or_else_its_number() {
        assert_eq!(name_of(Uid::from_raw(0)), "root");
        assert_eq!(name_of(Uid::from_raw(1_000_650_000)), "uid-1000650000");
    }

    /// Catches: journals of released versions look like copies, and must be adopted.
    #[cfg(target_os = "linux")]
    #[test]
    fn linux_names_the_machine_as_released_versions_did() {
        let read = |path| std::fs::read_to_string(path).map(|text| text.trim().to_owned());
        assert_eq!(hostname(), read("/proc/sys/kernel/hostname").unwrap());
        let id = read("/etc/machine-id").or_else(|_| read("/var/lib/dbus/machine-id"));
        assert_eq!(machine_id(), id.unwrap_or_default());
    }
}
