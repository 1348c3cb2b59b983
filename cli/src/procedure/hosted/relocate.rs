//! Arguments of `hosted-move`.

use windlass_runner::Failure;
use windlass_sim::ClusterShape;
use windlass_workflows::hosted::HostedTerms;
use windlass_workflows::hosted::relocate::HostedMove;

use super::terms::{HostedArgs, HostedOptions, HostedTermsArgs};

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct HostedMoveArgs {
    #[command(flatten)]
    terms: HostedTermsArgs,
}

impl HostedArgs for HostedMoveArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_MOVE
    }

    fn terms(&self) -> &HostedTermsArgs {
        &self.terms
    }

    fn input(&self, terms: HostedTerms) -> Result<HostedOptions, Failure> {
        HostedOptions::of(&HostedMove { terms })
    }

    fn rehearsal_defaults(&mut self) {
        self.terms.rehearse_on("shop");
    }

    fn suit(&self, _: &mut ClusterShape) {}
}
