//! `windlass sim`, `windlass rehearse` and `--from` in a build without the feature `sim`.

pub(crate) use refusal as dump;
pub(crate) use refusal as rehearse;
pub(crate) use refusal as serve;

/// Whether this build has the simulator.
pub(crate) const IS_BUILT: bool = false;

pub(crate) mod refusal {
    use std::path::Path;

    use windlass_apply::Messages;
    use windlass_apply::procedure::Procedure;
    use windlass_runner::{Failure, Planner};

    use crate::app::App;
    use crate::exit::Outcome;

    const CAUSE: &str = "this build of windlass has no simulator";
    const NEXT: &str = "use a build that has it: `cargo install --locked --path cli` in the source \
         makes one; see docs/start/install.md";

    /// Takes any words, so that each command line gets the same answer.
    #[derive(clap::Args)]
    #[command(disable_help_flag = true, override_help = format!("{CAUSE}\nnext: {NEXT}"))]
    pub(crate) struct Args {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        words: Vec<std::ffi::OsString>,
    }

    pub(crate) fn planner(
        _: &dyn Messages,
        _: &Path,
        _: &Procedure,
    ) -> impl Future<Output = Result<Planner, Failure>> {
        let cause = format!("{CAUSE}, which --from needs");
        std::future::ready(Err(Failure::usage(cause, NEXT)))
    }

    pub(crate) fn run<A>(_: &App, _: A) -> impl Future<Output = Outcome> {
        std::future::ready(Err(Failure::usage(CAUSE, NEXT)))
    }
}

#[cfg(test)]
mod tests {
    use clap::Args as _;

    /// Catches: a usage error hides that the simulator is missing.
    #[test]
    fn a_build_without_the_simulator_accepts_any_arguments() {
        for line in ["", "--help", "eus-update --to 4.18", "--faults F1 fleet -h"] {
            let command = super::rehearse::Args::augment_args(clap::Command::new("rehearse"));
            let words = std::iter::once("rehearse").chain(line.split_whitespace());
            assert!(command.try_get_matches_from(words).is_ok(), "{line}");
        }
    }
}
