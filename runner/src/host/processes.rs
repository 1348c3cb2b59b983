//! What the operating system says about a process.

use std::time::Duration;

use sysinfo::{Pid, Process, ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System};

/// What this process uses.
pub struct ProcessUsage {
    /// User and system time.
    pub processor: Duration,
    pub resident_bytes: u64,
}

impl ProcessUsage {
    /// `None` if the system does not say.
    pub fn own() -> Option<Self> {
        let wanted = ProcessRefreshKind::nothing().with_cpu().with_memory();
        look_at(std::process::id(), wanted, |process| Self {
            processor: Duration::from_millis(process.accumulated_cpu_time()),
            resident_bytes: process.memory(),
        })
    }
}

/// Neither gone, nor a zombie, nor suspended.
pub(crate) fn is_running(pid: u32) -> bool {
    // On macOS, `Dead` is a process that waits for its disk.
    let idle = [ProcessStatus::Zombie, ProcessStatus::Stop];
    let status = look_at(pid, ProcessRefreshKind::nothing(), Process::status);
    status.is_some_and(|status| !idle.contains(&status))
}

fn look_at<T>(pid: u32, wanted: ProcessRefreshKind, read: impl FnOnce(&Process) -> T) -> Option<T> {
    let pid = Pid::from_u32(pid);
    let mut system = System::new().ok()?;
    let only = ProcessesToUpdate::Some(&[pid]);
    system.refresh_processes_specifics(only, true, wanted.without_tasks());
    system.process(pid).map(read)
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use rustix::process::{
        Resource, Signal, WaitId, WaitIdOptions, getrlimit, kill_process, waitid,
    };

    use super::*;

    /// Catches: a suspended or killed runner is taken for one that will answer.
    #[test]
    fn a_process_runs_until_it_is_suspended_or_ends() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let pid = rustix::process::Pid::from_child(&child);
        let send = |signal, effect| {
            kill_process(pid, signal).unwrap();
            waitid(WaitId::Pid(pid), effect | WaitIdOptions::NOWAIT).unwrap();
        };
        assert!(is_running(child.id()));
        send(Signal::STOP, WaitIdOptions::STOPPED);
        assert!(!is_running(child.id()));
        send(Signal::KILL, WaitIdOptions::EXITED);
        assert!(!is_running(child.id()));
        child.wait().unwrap();
        assert!(!is_running(child.id()));
    }

    /// Catches: a hook's limit depends on whether the metrics have been read.
    #[test]
    fn a_look_leaves_the_limit_of_open_files() {
        const NAME: &str = "host::processes::tests::a_look_leaves_the_limit_of_open_files";
        if std::env::var_os("WINDLASS_LOW_LIMIT").is_some() {
            assert!(ProcessUsage::own().unwrap().resident_bytes > 1 << 20);
            assert_eq!(getrlimit(Resource::Nofile).current, Some(200));
            return;
        }
        // A library would raise it only at its first use, so that needs a new process.
        let again = Command::new("sh")
            .args(["-c", r#"ulimit -Sn 200 && exec "$0" --exact "$1""#])
            .arg(std::env::current_exe().unwrap())
            .arg(NAME)
            .env("WINDLASS_LOW_LIMIT", "1")
            .output();
        let printed = String::from_utf8(again.unwrap().stdout).unwrap();
        assert!(printed.contains("ok. 1 passed"), "{printed}");
    }
}
