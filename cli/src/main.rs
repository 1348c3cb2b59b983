//! The `windlass` command: one file per command in `commands/`, everything else serves them.

mod app;
mod apply;
mod args;
mod bug_report;
mod clock;
mod commands;
mod elsewhere;
mod entry;
mod exit;
mod files;
mod fleet;
mod live;
mod located;
mod output;
mod procedure;
mod render;
#[cfg_attr(not(feature = "sim"), path = "sim/absent.rs")]
mod sim;
mod steer;
mod stop;

use std::process::ExitCode;

fn main() -> ExitCode {
    // Only this crate is compiled with the flag; see packaging/build.
    #[cfg(all(target_os = "linux", target_env = "gnu", target_feature = "crt-static"))]
    if let Err(error) = windlass_native::load_no_name_modules() {
        eprintln!("warning: a look-up of a name may crash this static build: {error}");
    }
    entry::main()
}
