//! Which options the commands about a run need.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use windlass_cluster::Connection;
use windlass_engine::{OpenRun, RunId};
use windlass_history::report::hints::{ClusterOptions, Hints, JournalOptions};
use windlass_history::run::fleet_input::fleet_input;
use windlass_workflows::HOSTED_MOVE;
use windlass_workflows::recorded::NEXT_CLUSTER;

use crate::connect::contexts::KnownContext;
use crate::runner::Runner;

/// Pages show many commands, and a kubeconfig is slow to read.
const OPTIONS_AGE: Duration = Duration::from_secs(30);

impl Runner {
    /// Sets the options that all suggested commands get.
    #[must_use]
    pub fn hinting(mut self, options: JournalOptions) -> Self {
        self.journal_options = Arc::new(options);
        self
    }

    /// Like [`hints`](Self::hints), for a run that the journal may lack.
    pub fn hints_by_id(&self, run: RunId) -> Hints {
        let state = self.first_state(run);
        state.map_or_else(Hints::default, |state| self.hints(&state))
    }

    /// Completes the commands in the texts of a run.
    pub fn hints(&self, run: &OpenRun) -> Hints {
        let journal = JournalOptions::clone(&self.journal_options);
        let runner = self.clone();
        let Some(fleet) = fleet_input(run) else {
            // The texts of a move are about either of two clusters.
            let is_move = run.workflow == HOSTED_MOVE;
            let cluster = run.cluster.clone();
            return Hints::new(journal, move |_| {
                let options = runner.cluster_options(cluster.as_ref());
                ClusterOptions {
                    with_run: options.with_run && (!is_move || runner.is_visit),
                    is_visited: runner.is_visit,
                    only_find_run: is_move,
                    ..options
                }
            });
        };
        let members: BTreeMap<String, String> = fleet
            .members()
            .map(|(_, member)| (format!("{}:", member.name), member.id.clone()))
            .collect();
        // A fleet reports on its clusters as in `east: WHY | west: WHY`.
        Hints::new(journal, move |before| {
            let entry = before.rsplit(NEXT_CLUSTER).next().unwrap_or_default();
            let cluster = entry.split(' ').find_map(|word| members.get(word));
            ClusterOptions { with_run: false, ..runner.cluster_options(cluster) }
        })
    }

    fn cluster_options(&self, cluster: Option<&String>) -> ClusterOptions {
        let Some(known) = cluster.and_then(|cluster| self.known_context(cluster)) else {
            return ClusterOptions::default();
        };
        let mut cache = self.cluster_options.lock();
        match cache.get(&known.cluster) {
            Some((at, options)) if at.elapsed() < OPTIONS_AGE => options.clone(),
            Some(_) | None => {
                let options = options_for(&known);
                cache.insert(known.cluster, (Instant::now(), options.clone()));
                options
            }
        }
    }
}

/// The current context may change before a command is pasted, so a context is left out only if its
/// kubeconfig has no other.
fn options_for(known: &KnownContext) -> ClusterOptions {
    if let Some(login) = &known.hub {
        // Without such a context the command fails. Without the option it would go to the hub.
        return ClusterOptions { context: Some(login.name.clone()), ..ClusterOptions::default() };
    }
    let mut connection = Connection { kubeconfig: None, context: Some(known.context.clone()) };
    let is_default = KnownContext::server_of(&connection).as_ref() == Some(&known.server);
    if !is_default {
        connection.kubeconfig = Some(known.kubeconfig.clone());
    }
    let is_only = connection.contexts() == [known.context.as_str()];
    ClusterOptions {
        kubeconfig: connection.kubeconfig.map(|file| file.display().to_string()),
        context: connection.context.filter(|_| !is_only),
        with_run: is_default,
        is_visited: false,
        only_find_run: false,
    }
}
