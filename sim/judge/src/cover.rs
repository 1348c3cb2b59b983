//! Which decision is about which disruption.

use windlass_sim::disruption::{Cause, Disruption, Kind};

use crate::decisions::Decisions;

const MIGRATIONS: [&str; 3] = ["sdn-to-ovn", "ovn-to-sdn", "kuryr-to-ovn"];
pub(crate) const LIVE: &str = "start-live-migration";
/// The gates that let a migration roll pools.
const PREPARATIONS: [&str; 4] = ["prepare-nodes", LIVE, "take-back-migration", "adopt"];

/// What allows a disruption.
pub(crate) enum Cover<'a> {
    Nothing,
    /// The options that the run was started with.
    Start,
    /// The start of the run, as long as it stands behind its request for this version.
    Request(&'a str),
    /// Whatever allowed the control plane's update.
    Hop,
    /// Any of these gates, for the drain and the reboot that give a RHEL node its packages.
    Playbook(Vec<String>),
    /// Any of these gates. The usual one comes first.
    Gates(Vec<String>),
}

impl<'a> Cover<'a> {
    pub(crate) fn of(run: &Decisions<'_>, disruption: &'a Disruption) -> Self {
        if disruption.hosted != run.start.hosted || disruption.cause == Cause::HealthCheck {
            Self::Nothing
        } else if let Kind::Update(version) = &disruption.kind {
            Self::Request(version)
        } else if let Cause::MirrorRule(_) = disruption.cause {
            Self::gates(&["mirror-rules"])
        } else if let Some(cluster) = &disruption.hosted {
            Self::on_hosted(run, cluster, disruption)
        } else if MIGRATIONS.contains(&run.start.workflow.as_str()) {
            Self::in_migration(disruption)
        } else {
            Self::in_update(run, disruption)
        }
    }

    /// The gates that allow a run to choose a node of this pool; the usual one comes first.
    pub(crate) fn gates_of_pool(run: &Decisions<'_>, pool: &str) -> Vec<String> {
        if MIGRATIONS.contains(&run.start.workflow.as_str()) {
            PREPARATIONS.map(str::to_owned).to_vec()
        } else {
            vec![format!("release-pool-{pool}")]
        }
    }

    fn in_update(run: &Decisions<'_>, disruption: &Disruption) -> Self {
        let drains_waves = run.start.drains_failed_waves;
        match (&disruption.kind, &disruption.cause, &*disruption.pool) {
            (_, Cause::Rollout(_), "master" | "arbiter") => Self::Hop,
            (_, Cause::Rollout(_), pool) => Self::Gates(Self::gates_of_pool(run, pool)),
            (Kind::Drain, Cause::Client, _) if drains_waves => Self::Start,
            // Only a RHEL node has a pool here.
            (Kind::Drain, Cause::Client, pool) | (_, Cause::Playbook, pool) if !pool.is_empty() => {
                Self::Playbook(vec![format!("release-pool-{pool}"), format!("rhel-pool-{pool}")])
            }
            _ => Self::Nothing,
        }
    }

    fn in_migration(disruption: &Disruption) -> Self {
        match (&disruption.kind, &disruption.cause) {
            (Kind::NetworkSwitch, _) => Self::gates(&["switch-network", LIVE, "adopt"]),
            (Kind::Reboot, Cause::Client) => {
                Self::gates(&["switch-network", "reboot-again", "adopt"])
            }
            (_, Cause::Rollout(_)) => Self::gates(&PREPARATIONS),
            _ => Self::Nothing,
        }
    }

    fn on_hosted(run: &Decisions<'_>, cluster: &str, disruption: &Disruption) -> Self {
        match (&disruption.kind, &disruption.cause) {
            (Kind::Drain, Cause::Client) => {
                let wave = run.gates.that_names("drain-wave-", &disruption.node);
                Self::gates(&[wave.unwrap_or("drain-wave-N")])
            }
            (_, Cause::Rollout(_) | Cause::Client) => {
                Self::gates(&[&format!("pool-{}", disruption.pool)])
            }
            (_, Cause::PoolDeleted) => Self::gates(&["delete-pool"]),
            (_, Cause::ClusterDeleted) => Self::gates(&[&format!("destroy-{cluster}")]),
            _ => Self::Nothing,
        }
    }

    fn gates(names: &[&str]) -> Self {
        Self::Gates(names.iter().map(|name| (*name).to_owned()).collect())
    }
}
