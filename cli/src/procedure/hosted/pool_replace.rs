//! Arguments of `hosted-pool-replace`.

use windlass_runner::Failure;
use windlass_sim::ClusterShape;
use windlass_workflows::hosted::HostedTerms;
use windlass_workflows::hosted::pool_replace::HostedPoolReplace;

use super::terms::{HostedArgs, HostedOptions, HostedTermsArgs};

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct HostedPoolReplaceArgs {
    #[command(flatten)]
    terms: HostedTermsArgs,
}

impl HostedArgs for HostedPoolReplaceArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_POOL_REPLACE
    }

    fn terms(&self) -> &HostedTermsArgs {
        &self.terms
    }

    fn input(&self, terms: HostedTerms) -> Result<HostedOptions, Failure> {
        HostedOptions::of(&HostedPoolReplace { terms })
    }

    fn rehearsal_defaults(&mut self) {
        self.terms.rehearse_on("shop");
    }

    fn suit(&self, _: &mut ClusterShape) {}
}
