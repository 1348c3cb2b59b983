//! The `windlass` command.

use std::process::ExitCode;

fn main() -> ExitCode {
    // Only this crate is compiled with the flag; see packaging/build.
    #[cfg(all(target_os = "linux", target_env = "gnu", target_feature = "crt-static"))]
    if let Err(error) = windlass_native::load_no_name_modules() {
        eprintln!("warning: a look-up of a name may crash this static build: {error}");
    }
    windlass::main()
}
