//! A child process that runs until it is dropped.

use std::fs::{File, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use super::wait::{poll, try_until};
use crate::command::Running;

/// Its output goes to files, so that it never blocks on a pipe.
pub struct Daemon {
    child: Running,
    stdout: PathBuf,
    stderr: PathBuf,
}

impl Daemon {
    /// Replaces `LOG.out`, and appends to `LOG.err`.
    pub fn spawn(mut command: Command, log: &Path) -> Self {
        let stdout = log.with_extension("out");
        let stderr = log.with_extension("err");
        let appended = OpenOptions::new().create(true).append(true).open(&stderr);
        command
            .stdin(Stdio::null())
            .stdout(File::create(&stdout).expect("a file can be created"))
            .stderr(appended.expect("a file can be created"));
        Self { child: Running::spawn(&mut command), stdout, stderr }
    }

    /// Waits for a whole line on stdout that contains `text`. Fails if the program ends first.
    pub fn await_line(&mut self, text: &str) -> Result<String, String> {
        try_until(&format!("a line with {text:?}"), || {
            let printed = std::fs::read_to_string(&self.stdout).expect("stdout is text");
            let mut lines = printed.split_inclusive('\n');
            if let Some(line) = lines.find(|line| line.contains(text) && line.ends_with('\n')) {
                return Ok(Ok(line.trim().to_owned()));
            }
            match self.child.0.try_wait().expect("a child has a status") {
                Some(status) => Ok(Err(format!("{status}: {printed}{}", self.log()))),
                None => Err(self.log()),
            }
        })
    }

    pub fn pid(&self) -> u32 {
        self.child.0.id()
    }

    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.stderr).unwrap_or_default()).into_owned()
    }

    pub fn has_ended(&mut self) -> bool {
        self.child.has_ended()
    }

    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_child(&self.child.0);
        kill_process(pid, signal).expect("it takes a signal");
        if signal == Signal::STOP {
            // Its threads stop one by one, and can answer a request until then.
            let until = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            waitid(WaitId::Pid(pid), until).expect("it stops");
        }
    }

    pub fn terminate(mut self) -> ExitStatus {
        self.signal(Signal::TERM);
        self.wait()
    }

    pub fn wait(&mut self) -> ExitStatus {
        poll("the program to end", || self.child.0.try_wait().expect("a child has a status"))
    }
}
