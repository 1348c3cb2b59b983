//! Arguments of `hosted-etcd-replace`.

use windlass_runner::Failure;
use windlass_sim::ClusterShape;
use windlass_workflows::hosted::HostedTerms;
use windlass_workflows::hosted::etcd_replace::HostedEtcdReplace;

use super::terms::{HostedArgs, HostedOptions, HostedTermsArgs};

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct HostedEtcdReplaceArgs {
    #[command(flatten)]
    terms: HostedTermsArgs,
}

impl HostedArgs for HostedEtcdReplaceArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_ETCD_REPLACE
    }

    fn terms(&self) -> &HostedTermsArgs {
        &self.terms
    }

    fn input(&self, terms: HostedTerms) -> Result<HostedOptions, Failure> {
        HostedOptions::of(&HostedEtcdReplace { terms })
    }

    fn rehearsal_defaults(&mut self) {
        self.terms.rehearse_on("shop");
    }

    fn suit(&self, _: &mut ClusterShape) {}
}
