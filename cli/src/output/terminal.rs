//! The controlling terminal, regardless of redirection.

use std::fs::OpenOptions;
use std::io::{self, Write};

/// The width of the terminal on which a plan is shown before a question.
pub(crate) fn width_of_stderr() -> Option<usize> {
    let term = console::Term::stderr();
    term.is_term().then(|| usize::from(term.size().1))
}

/// Writes a line to a stream, or to the terminal on a broken pipe. Ctrl-C kills a downstream `tee`
/// before the next command is printed.
pub(crate) fn print(line: &str, stream: &mut dyn Write) {
    print_or(line, stream, || OpenOptions::new().write(true).open("/dev/tty"));
}

fn print_or<T: Write>(
    line: &str,
    stream: &mut dyn Write,
    terminal: impl FnOnce() -> io::Result<T>,
) {
    let line = format!("{line}\n");
    let written = stream.write_all(line.as_bytes()).and_then(|()| stream.flush());
    if written.is_err_and(|error| error.kind() == io::ErrorKind::BrokenPipe) {
        // Without a terminal there is no reader left.
        let _ = terminal().and_then(|mut terminal| terminal.write_all(line.as_bytes()));
    }
}

#[cfg(test)]
mod tests {
    use std::io::PipeReader;

    use super::*;

    #[test]
    fn a_line_reaches_the_terminal_when_the_pipe_has_no_reader() {
        let (reader, mut pipe) = io::pipe().expect("a pipe");
        let mut terminal = Vec::new();
        print_or("one", &mut pipe, || Ok(&mut terminal));
        drop::<PipeReader>(reader);
        print_or("next: windlass resume", &mut pipe, || Ok(&mut terminal));
        assert_eq!(String::from_utf8_lossy(&terminal), "next: windlass resume\n");
    }
}
