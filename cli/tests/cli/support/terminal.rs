//! The binary on a pseudo-terminal, with a person who reads before typing.

use std::io::{Read as _, Write as _};
use std::process::{ChildStdin, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use windlass_tests::command::{Running, in_environment_of};

use super::{CliHarness, CommandOutput};

const PROMPTS: [&str; 2] = ["y/n/l: ", "[y/N]"];
const LONGEST_SILENCE: Duration = Duration::from_secs(120);

pub(crate) struct Terminal<'a> {
    cli: &'a CliHarness,
    child: Running,
    keyboard: ChildStdin,
    output: Receiver<Vec<u8>>,
    screen: Vec<u8>,
    /// How much of the screen has been read.
    read: usize,
}

impl<'a> Terminal<'a> {
    pub(crate) fn open(cli: &'a CliHarness, args: &[&str]) -> Self {
        Self::with_columns(cli, 80, args)
    }

    pub(crate) fn with_columns(cli: &'a CliHarness, columns: u16, args: &[&str]) -> Self {
        let plain = cli.command(args);
        let words = std::iter::once(plain.get_program()).chain(plain.get_args());
        let line: Vec<String> = words.map(|word| format!("'{}'", word.to_string_lossy())).collect();
        let line = format!("stty rows 24 cols {columns}; exec {}", line.join(" "));
        let mut child = in_environment_of(&plain, "script")
            .args(["--quiet", "--return", "--command"])
            .args([line.as_str(), "/dev/null"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("util-linux has `script`");
        let mut stdout = child.stdout.take().expect("it is piped");
        let (sender, output) = channel();
        std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(length @ 1..) = stdout.read(&mut buffer) {
                if sender.send(buffer[..length].to_vec()).is_err() {
                    break;
                }
            }
        });
        Self {
            cli,
            keyboard: child.stdin.take().expect("it is piped"),
            child: Running(child),
            output,
            screen: Vec::new(),
            read: 0,
        }
    }

    pub(crate) fn press(&mut self, keys: &str) {
        self.keyboard.write_all(keys.as_bytes()).expect("it reads");
    }

    /// Waits for the next prompt. Returns what was printed since the last one, on one line.
    #[track_caller]
    pub(crate) fn await_prompt(&mut self) -> String {
        loop {
            let unread = &self.screen[self.read..];
            let end_of = |prompt: &str| {
                let mut parts = unread.windows(prompt.len());
                Some(parts.position(|part| part == prompt.as_bytes())? + prompt.len())
            };
            if let Some(end) = PROMPTS.into_iter().filter_map(end_of).min() {
                let text = String::from_utf8_lossy(&unread[..end]);
                let words: Vec<&str> = text.split_whitespace().collect();
                let line = words.join(" ");
                self.read += end;
                return line;
            }
            assert!(self.receive(), "it has ended:\n{}", self.text());
        }
    }

    /// Waits until it prints these words, and then stops it with Ctrl-C.
    #[track_caller]
    pub(crate) fn interrupt_after(mut self, words: &str) -> CommandOutput {
        while !String::from_utf8_lossy(&self.screen[self.read..]).contains(words) {
            assert!(self.receive(), "it has ended:\n{}", self.text());
        }
        self.press("\x03");
        self.finish()
    }

    /// Waits for its end. All output is returned in `out`.
    pub(crate) fn finish(mut self) -> CommandOutput {
        while self.receive() {}
        CommandOutput {
            code: self.child.0.wait().expect("it ends").code().unwrap_or(-1),
            out: self.cli.redacted(&self.text()),
            err: String::new(),
        }
    }

    /// `false` at the end of the output.
    fn receive(&mut self) -> bool {
        match self.output.recv_timeout(LONGEST_SILENCE) {
            Ok(bytes) => self.screen.extend(bytes),
            Err(RecvTimeoutError::Disconnected) => return false,
            Err(RecvTimeoutError::Timeout) => panic!("it prints no more:\n{}", self.text()),
        }
        true
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&self.screen).replace('\r', "")
    }
}
