//! The command that keeps a journal's runs going without a terminal.

use windlass_cluster::shell::quote;
use windlass_engine::secrets::scrub;
use windlass_runner::Failure;

use crate::app::App;

/// Prints it. It is `serve`, which also stays at gates and through outages. `setsid` keeps the
/// shell's environment, which login plugins and proxies need, and a systemd unit would not.
pub(crate) fn print_hint(app: &App) -> Result<(), Failure> {
    let program = std::env::current_exe().unwrap_or_else(|_| "windlass".into());
    let options = app.global.journal_options();
    let notify = app.notify.command.as_deref().filter(|_| app.notify.is_typed);
    // The address of a webhook must not reach a log.
    let notify = notify.map(|line| if scrub(line) == line { line } else { "…" });
    let options = [
        ("--journal", options.journal.as_deref()),
        ("--allow-http", options.allow_http.as_deref()),
        ("--notify", notify),
    ];
    let options = options.into_iter();
    let options = options.filter_map(|(name, value)| Some(format!(" {name} {}", quote(value?))));
    let log = app.journal()?.join("serve.log");
    let log = std::path::absolute(&log).map_err(|error| Failure::io("finding", &log, &error))?;
    app.ui.info("to keep the run going without this terminal, press Ctrl-C, then run:");
    app.ui.info(&format!(
        "  setsid -f {} serve --listen 127.0.0.1:0 --hide-token{} </dev/null >>{} 2>&1",
        quote(program.display()),
        options.collect::<String>(),
        quote(log.display())
    ));
    Ok(())
}
