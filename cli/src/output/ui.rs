//! Output: data on stdout, messages on stderr. No colour or drawing without a terminal.

use std::io::{self, IsTerminal, Write};
use std::sync::Arc;

use clap::ValueEnum;
use console::{Style, Term};
use serde::Serialize;
use windlass_apply::Messages;
use windlass_engine::secrets::scrub;
use windlass_history::report::hints::Hints;
use windlass_history::report::printable::{Printable, TextStyle, visible};
use windlass_history::report::wrap::wrap;
use windlass_runner::{Failure, FailureClass};

use crate::output::question::OpenQuestion;
use crate::output::terminal;

/// Starts the line with the next command.
pub(crate) const NEXT: &str = "next: ";

/// How data is printed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, ValueEnum)]
pub(crate) enum Format {
    /// For people.
    #[default]
    Table,
    /// For programs.
    Json,
    /// For programs and people.
    Yaml,
}

/// Verbosity, apart from data and errors.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) enum Detail {
    /// `--quiet`: results, questions and errors.
    Quiet,
    #[default]
    Normal,
    /// `--verbose`: with the evidence behind it.
    Verbose,
}

/// Where a command's text goes.
pub trait Output: Send + Sync {
    fn stdout(&self, text: &str) -> io::Result<()>;

    /// Adds a line break.
    fn stderr(&self, lines: &str);
}

struct StandardStreams;

impl Output for StandardStreams {
    fn stdout(&self, text: &str) -> io::Result<()> {
        let mut out = io::stdout().lock();
        out.write_all(text.as_bytes()).and_then(|()| out.flush())
    }

    fn stderr(&self, lines: &str) {
        terminal::print(lines, &mut io::stderr());
    }
}

/// Stdout and stderr, and their capabilities.
#[derive(Clone)]
pub(crate) struct Ui {
    pub(crate) format: Format,
    detail: Detail,
    /// Whether stderr is a terminal that may be drawn on.
    pub(crate) draws: bool,
    /// Whether the user can be prompted.
    pub(crate) asks: bool,
    /// Completes commands with this command's own options. A run has hints of its own.
    pub(crate) hints: Hints,
    pub(crate) output: Arc<dyn Output>,
    out: Stream,
    err: Stream,
}

#[derive(Clone, Debug)]
struct Stream {
    term: Term,
    coloured: bool,
}

impl Ui {
    /// Detects capabilities from the streams and the environment.
    pub(crate) fn new(format: Format, detail: Detail, colour: bool) -> Self {
        let colour = colour && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
        let dumb = std::env::var_os("TERM").is_none_or(|term| term == "dumb");
        let of = |term: Term| Stream { coloured: colour && !dumb && term.is_term(), term };
        let out = of(Term::stdout());
        let err = of(Term::stderr());
        let attended = err.term.is_term();
        let draws = attended && !dumb && detail > Detail::Quiet;
        Self {
            format,
            detail,
            draws,
            asks: attended && std::io::stdin().is_terminal(),
            hints: Hints::default(),
            output: Arc::new(StandardStreams),
            out,
            err,
        }
    }

    /// For work in the background: it prints only notices, and never draws or asks.
    pub(crate) fn unattended(&self) -> Self {
        Self { detail: Detail::Quiet, draws: false, asks: false, ..self.clone() }
    }

    pub(crate) fn verbose(&self) -> bool {
        self.detail == Detail::Verbose
    }

    /// Whether only results and errors are wanted (`--quiet`).
    pub(crate) fn quiet(&self) -> bool {
        self.detail == Detail::Quiet
    }

    /// Writes human-readable lines to stdout.
    pub(crate) fn data(&self, lines: &str) -> Result<(), Failure> {
        self.styled(&Printable::of(lines))
    }

    /// Repeats the most important sentence of a page that was too tall for the terminal.
    pub(crate) fn repeat_headline(&self, page: &str, headline: &str) -> Result<(), Failure> {
        let (rows, columns) = self.out.term.size();
        if !self.out.term.is_term() || page.lines().count() < usize::from(rows) {
            return Ok(());
        }
        self.data(&format!("\n{}\n", wrap(headline, usize::from(columns), 2).join("\n")))
    }

    /// Writes coloured lines to stdout.
    pub(crate) fn styled(&self, lines: &Printable) -> Result<(), Failure> {
        self.exact(&lines.to_string())
    }

    /// Writes machine-readable output to stdout unchanged. Exits quietly on a broken pipe
    /// (`| head`).
    pub(crate) fn exact(&self, text: &str) -> Result<(), Failure> {
        match self.output.stdout(text) {
            Ok(()) => Ok(()),
            Err(e) if e.kind() == std::io::ErrorKind::BrokenPipe => std::process::exit(0),
            Err(e) => Err(Failure::new(
                FailureClass::Failed,
                format!("writing to stdout: {e}"),
                "free up disk space or write elsewhere, then retry",
            )),
        }
    }

    /// Writes a value to stdout in the requested format; the table format falls back to JSON.
    pub(crate) fn value<T: Serialize>(&self, value: &T) -> Result<(), Failure> {
        match self.format {
            Format::Yaml => self.yaml(value),
            Format::Table | Format::Json => {
                let text = serde_json::to_string_pretty(value).map_err(|e| unprintable(&e))?;
                self.exact(&format!("{text}\n"))
            }
        }
    }

    /// Writes a value to stdout as YAML.
    pub(crate) fn yaml<T: Serialize>(&self, value: &T) -> Result<(), Failure> {
        self.exact(&serde_saphyr::to_string(value).map_err(|e| unprintable(&e))?)
    }

    /// Writes a line to stderr; with `--quiet`, nothing.
    pub(crate) fn info(&self, line: &str) {
        if !self.quiet() {
            self.notice(line);
        }
    }

    /// Writes a line to stderr even with `--quiet`: a result, a prompt and its context, or an
    /// error. The commands of a `next:` line are completed.
    pub(crate) fn notice(&self, line: &str) {
        if line.starts_with(NEXT) {
            self.page(&visible(&self.hints.complete(line)));
        } else {
            self.page(&visible(line));
        }
    }

    /// Like [`info`](Self::info), for another line that suggests a command.
    pub(crate) fn hint(&self, line: &str) {
        self.info(&self.hints.complete(line));
    }

    /// Writes preformatted lines to stderr, even with `--quiet`.
    pub(crate) fn page(&self, lines: &str) {
        self.print(&Printable::of(lines));
    }

    fn print(&self, lines: &Printable) {
        self.output.stderr(&lines.to_string());
    }

    /// Writes prose to stderr even with `--quiet`, word-wrapped on a terminal.
    pub(crate) fn prose(&self, text: &str) {
        let width = self.err.term.is_term().then(|| usize::from(self.err.term.size().1));
        for line in &wrap(text, width.unwrap_or(usize::MAX), 2) {
            self.notice(line);
        }
    }

    /// The same for several paragraphs.
    pub(crate) fn paragraphs(&self, paragraphs: &[String]) {
        for text in paragraphs {
            self.prose(text);
        }
    }

    /// Writes an input prompt. Only what is typed after it answers it.
    pub(crate) fn prompt(&self, text: &'static str) -> OpenQuestion {
        let question = OpenQuestion::open();
        // There are no prompts without a terminal.
        let _ = self.err.term.write_str(text).and_then(|()| self.err.term.flush());
        question
    }

    /// Rings the terminal's bell, if there is a terminal.
    pub(crate) fn ring(&self) {
        if self.err.term.is_term() {
            let _ = self.err.term.write_str("\x07");
        }
    }

    /// Prompts for confirmation; only an explicit yes that is typed after the question counts.
    pub(crate) async fn confirm(&self, question: &str) -> bool {
        let mut open = OpenQuestion::open();
        self.notice(question);
        let answer = self.answer_to(&mut open).await;
        answer.is_some_and(|line| matches!(line.trim(), "y" | "Y" | "yes"))
    }

    /// `None` if the terminal is closed or can't be read, which is no decision.
    pub(crate) async fn answer_to(&self, question: &mut OpenQuestion) -> Option<String> {
        question.answer().await.unwrap_or_else(|error| {
            self.notice(&format!("can't read the answer from the terminal: {error}"));
            None
        })
    }

    /// Prints an error and its suggested fix.
    pub(crate) fn fail(&self, failure: &Failure) {
        let red = self.on_err(Style::new().red().bold());
        let width = self.err.term.is_term().then(|| usize::from(self.err.term.size().1));
        let message =
            wrap(&format!("error: {}", scrub(&failure.message)), width.unwrap_or(usize::MAX), 7)
                .join("\n");
        self.print(
            &Printable::default()
                .styled("error:", &red)
                .plain(message.trim_start_matches("error:")),
        );
        self.notice(&format!("{NEXT}{}", scrub(&failure.next)));
    }

    /// Applies the style only if stderr supports colour.
    pub(crate) fn on_err(&self, style: Style) -> Style {
        style.for_stderr().force_styling(self.err.coloured)
    }

    /// The layout of text on stdout.
    pub(crate) fn text_style(&self) -> TextStyle {
        TextStyle { width: self.out_width(), coloured: self.out.coloured, verbose: self.verbose() }
    }

    /// Wraps nothing from now on, also if the tests run at a terminal.
    #[cfg(feature = "sim")]
    pub(crate) fn leave_terminal(&mut self) -> io::Result<()> {
        let null = || std::fs::File::open("/dev/null");
        self.out = Stream { term: Term::read_write_pair(null()?, null()?), coloured: false };
        self.err = self.out.clone();
        (self.asks, self.draws) = (false, false);
        Ok(())
    }

    /// Terminal width of stdout; `None` without a terminal, so nothing is truncated.
    pub(crate) fn out_width(&self) -> Option<usize> {
        self.out.term.is_term().then(|| usize::from(self.out.term.size().1))
    }
}

impl Messages for Ui {
    fn info(&self, line: &str) {
        Self::info(self, line);
    }

    fn notice(&self, line: &str) {
        Self::notice(self, line);
    }

    fn next(&self, command: &str) {
        Self::notice(self, &format!("{NEXT}{command}"));
    }

    fn can_ask(&self) -> bool {
        self.asks
    }
}

fn unprintable(error: &dyn std::fmt::Display) -> Failure {
    Failure::new(
        FailureClass::Failed,
        format!("the data can't be printed: {error}"),
        "try another format with -o",
    )
}
