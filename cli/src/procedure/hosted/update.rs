//! Arguments of `hosted-update`.

use windlass_runner::Failure;
use windlass_sim::ClusterShape;
use windlass_workflows::hosted::HostedTerms;
use windlass_workflows::hosted::update::HostedUpdate;

use super::terms::{HostedArgs, HostedOptions, HostedTermsArgs};

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct HostedUpdateArgs {
    #[command(flatten)]
    terms: HostedTermsArgs,
}

impl HostedArgs for HostedUpdateArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_UPDATE
    }

    fn terms(&self) -> &HostedTermsArgs {
        &self.terms
    }

    fn input(&self, terms: HostedTerms) -> Result<HostedOptions, Failure> {
        HostedOptions::of(&HostedUpdate { terms })
    }

    fn rehearsal_defaults(&mut self) {
        self.terms.rehearse_on("shop");
    }

    fn suit(&self, _: &mut ClusterShape) {}
}
