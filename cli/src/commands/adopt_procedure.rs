//! `windlass adopt-procedure`

use windlass_apply::procedure::ManualProcedure;

use crate::app::App;
use crate::commands::start::{self, Consent};
use crate::exit::Outcome;

/// Continue a network migration that was started by hand, without windlass.
///
/// Reads from the cluster how far the migration is, and shows which steps are left and which are
/// already done. Refuses a cluster in a mixed or contradictory state. From there on it works like
/// `windlass start`. To continue a run of windlass itself, use `windlass resume`, or
/// `windlass adopt` if its machine is lost.
#[derive(clap::Args)]
#[command(
    subcommand_value_name = "WORKFLOW",
    subcommand_help_heading = "Workflows",
    disable_help_subcommand = true
)]
pub(crate) struct Args {
    #[command(subcommand)]
    workflow: ManualProcedure,
    #[command(flatten)]
    consent: Consent,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    Box::pin(start::run(app, &start::Args::adopting(&args.workflow, &args.consent))).await
}
