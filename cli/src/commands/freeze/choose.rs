//! Finds the cluster that `freeze` means, as other commands find a run.

use std::sync::Arc;

use windlass_cluster::{Cluster, Connection};
use windlass_engine::OpenRun;
use windlass_runner::{ClusterAccess, ClusterEndpoint, Failure, FailureClass};

use crate::app::App;

pub(super) struct ChosenCluster {
    pub(super) cluster: Arc<Cluster>,
    pub(super) access: ClusterAccess,
    /// The word that chooses it again, unless the options do.
    pub(super) selector: Option<String>,
    pub(super) warning: Option<String>,
}

impl ChosenCluster {
    /// Not a look: in an incident the API server may be slow, and a freeze is the last resort.
    async fn at(app: &App, access: ClusterAccess) -> Result<Self, Failure> {
        Ok(Self {
            cluster: app.runner.connect(&access).await?,
            access,
            selector: None,
            warning: None,
        })
    }

    pub(super) async fn name(&self, app: &App) -> String {
        let id = self.cluster.id().as_str();
        let name = match app.runner.cluster_name(id, &self.access.endpoint) {
            Ok(Some(name)) => Some(name),
            // The freeze holds, whatever is wrong with the journal.
            Ok(None) | Err(_) => windlass_cluster::cluster_name(&self.cluster).await,
        };
        name.unwrap_or_else(|| id.to_owned())
    }
}

pub(super) async fn choose_cluster(
    app: &App,
    name: Option<&str>,
) -> Result<ChosenCluster, Failure> {
    let Some(name) = name else {
        return by_default(app).await;
    };
    Ok(ChosenCluster { selector: Some(name.to_owned()), ..by_name(app, name).await? })
}

/// That of the only open run, unless the options name another.
async fn by_default(app: &App) -> Result<ChosenCluster, Failure> {
    let own = ChosenCluster::at(app, app.cluster_access()).await;
    let is_named = app.global.context.is_some() || app.global.kubeconfig.is_some();
    // A journal that is missing or damaged must not hold up a freeze.
    let journal = app.runner.view().ok().filter(|_| !is_named);
    let run = journal.and_then(|journal| journal.state(journal.only_open().ok()?));
    let Some(run) = run.filter(has_cluster) else {
        return own;
    };
    if own.as_ref().is_ok_and(|own| run.cluster.as_deref() == Some(own.cluster.id().as_str())) {
        return own;
    }
    let id = run.run;
    let chosen = of_run(app, &run).await.map_err(|failure| Failure {
        message: format!("the cluster of run {id:#}: {}", failure.message),
        next: "name the cluster that you mean, or give --context".to_owned(),
        ..failure
    })?;
    Ok(ChosenCluster {
        selector: Some(format!("{id:#}")),
        warning: Some(format!(
            "this is the cluster of run {id:#}, the only open one, and not that of the current \
             context; to choose another, name it or give --context"
        )),
        ..chosen
    })
}

async fn by_name(app: &App, name: &str) -> Result<ChosenCluster, Failure> {
    if let Some(journal) = app.runs_if_present().await? {
        match journal.resolve(name) {
            Ok(run) => {
                let run = journal.run(run)?.view.state;
                if has_cluster(&run) {
                    return of_run(app, &run).await;
                }
                return Err(Failure::usage(
                    format!("{name} is a fleet, or a run without a cluster"),
                    "name one cluster, or give a fleet's file with --file",
                ));
            }
            Err(failure) if failure.kind == FailureClass::NotFound => {}
            Err(failure) => return Err(failure),
        }
    }
    let named =
        Connection { kubeconfig: app.global.kubeconfig.clone(), context: Some(name.to_owned()) };
    if app.global.context.is_none() && named.contexts().iter().any(|it| it == name) {
        let access = app.access_to(ClusterEndpoint::Kubeconfig(named));
        return ChosenCluster::at(app, access).await;
    }
    let own = ChosenCluster::at(app, app.cluster_access()).await?;
    let own_name = own.name(app).await;
    if own_name == name {
        return Ok(own);
    }
    Err(Failure::not_found(
        format!(
            "no run, context or cluster is named {name:?}; the current context leads to {own_name}"
        ),
        "choose the cluster with --context; days are written as in 2026-12-24..2027-01-02",
    ))
}

fn has_cluster(run: &OpenRun) -> bool {
    run.cluster.as_deref().is_some_and(|id| id != Cluster::NONE)
}

async fn of_run(app: &App, run: &OpenRun) -> Result<ChosenCluster, Failure> {
    let access = app.runner.access_to_run(app.cluster_access(), run).await?;
    ChosenCluster::at(app, access).await
}
