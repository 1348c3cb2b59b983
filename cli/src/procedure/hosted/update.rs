//! Arguments of `hosted-update`.

use std::path::PathBuf;
use std::time::Duration;

use windlass_activities::hosted::update::{HostedPathQuery, HostedTarget, PoolChoice};
use windlass_activities::operators::MULTICLUSTER_ENGINE;
use windlass_activities::update::release::Minor;
use windlass_cluster::Channel;
use windlass_runner::report::format::parse_duration;
use windlass_runner::{Failure, refuse_missing_programs};
use windlass_sim::ClusterShape;
use windlass_workflows::hosted::HostedTerms;
use windlass_workflows::hosted::update::HostedUpdate;

use super::terms::{HostedArgs, HostedOptions, HostedTermsArgs};
use crate::procedure::operators::OperatorArgs;
use crate::procedure::terms::{half_of, read_probes, rehearsal_probes};
use crate::procedure::words::{listed, whole};

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct HostedUpdateArgs {
    /// Target release: 4.18 for the newest that is recommended, or 4.18.9
    #[arg(long, value_name = "RELEASE", value_parser = |text: &str| HostedTarget::try_from(text.to_owned()))]
    to: Option<HostedTarget>,
    /// The node pools to update: all (smallest first), none, or names in this order [default: all]
    #[arg(long, value_name = "all|none|POOL,…")]
    pools: Option<String>,
    /// The update channel [default: the cluster's, or its counterpart for the target]
    #[arg(long, value_name = "NAME")]
    channel: Option<String>,
    /// Accept a risk of a conditional update, by its name; may be repeated
    #[arg(long, value_name = "RISK")]
    accept_risk: Vec<String>,
    /// Read the update graph from this file instead of asking the update service; may be repeated
    #[arg(long, value_name = "FILE")]
    graph: Vec<PathBuf>,
    /// Health probes that must pass before each disruptive step: a YAML file of alerts, URLs and
    /// commands
    #[arg(long, value_name = "FILE")]
    probes: Option<PathBuf>,
    /// Wait this long after each node pool before the next one, e.g. 30m
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    soak: Option<Duration>,
    /// Save a snapshot of etcd beside the journal before each update of the control plane
    #[arg(long)]
    snapshot: bool,
    /// Longest expected control-plane update [default: 1h]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    expect_hop: Option<Duration>,
    /// Longest expected time for one node to be updated or replaced [default: by platform]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    expect_node: Option<Duration>,
    #[command(flatten)]
    operators: OperatorArgs,
    #[command(flatten)]
    terms: HostedTermsArgs,
    /// Whether the cluster is simulated: nothing outside of it is asked then.
    #[arg(skip)]
    simulated: bool,
}

impl HostedUpdateArgs {
    fn pools(&self) -> Result<PoolChoice, Failure> {
        let typed = self.pools.clone().unwrap_or_else(|| "all".to_owned());
        let names = listed(std::slice::from_ref(&typed));
        let is_odd = |(index, name): (usize, &String)| {
            matches!(name.as_str(), "all" | "none") || names[..index].contains(name)
        };
        match &names[..] {
            [only] if only == "all" => Ok(PoolChoice::All),
            [only] if only == "none" => Ok(PoolChoice::Only(Vec::new())),
            _ if names.is_empty() || names.iter().enumerate().any(is_odd) => Err(Failure::usage(
                format!("{typed:?} is not a choice of node pools"),
                "write all, none, or each name once, as in: --pools canary,workers",
            )),
            _ => Ok(PoolChoice::Only(names)),
        }
    }
}

impl HostedArgs for HostedUpdateArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_UPDATE
    }

    fn terms(&self) -> &HostedTermsArgs {
        &self.terms
    }

    fn input(&self, terms: HostedTerms) -> Result<HostedOptions, Failure> {
        let to = self.to.clone().ok_or_else(|| {
            Failure::usage(
                "hosted-update needs the target release",
                "add --to, for instance: --to 4.18, or --to 4.18.9",
            )
        })?;
        let probes = self.probes.as_deref().map(read_probes).transpose()?;
        let mut probes = probes.unwrap_or_default();
        if self.simulated {
            probes = rehearsal_probes(probes);
        }
        refuse_missing_programs(&probes)?;
        let mut operators = self.operators.terms()?;
        if let Some(operators) = &mut operators {
            operators.keep_packages(&[MULTICLUSTER_ENGINE.to_owned()]);
        }
        HostedOptions::of(&HostedUpdate {
            terms,
            query: HostedPathQuery {
                to,
                channel: self.channel.clone().map(Channel::new),
                accepted_risks: listed(&self.accept_risk),
                graphs: self.graph.iter().map(|path| whole(path)).collect(),
            },
            pools: self.pools()?,
            probes,
            soak_seconds: self.soak.map(|soak| soak.as_secs()),
            snapshot: self.snapshot,
            hop_time: self.expect_hop.map(half_of),
            node_time: self.expect_node.map(half_of),
            operators,
        })
    }

    fn rehearsal_defaults(&mut self) {
        self.terms.rehearse_on("shop");
        self.to
            .get_or_insert(HostedTarget::Newest(Minor::new(4, 18)));
        self.simulated = true;
    }

    fn suit(&self, _: &mut ClusterShape) {}
}
