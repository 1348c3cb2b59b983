//! Calls the activities that compare workloads, on the cluster of `$KUBECONFIG`. The lab has no
//! OpenShift to update, so its scenes `workloads` and `lost-nodes` use this instead of a run.
//!
//! `compare_workloads FILE list|watch|wait NAMESPACE` keeps the comparison in the file, and protects
//! the namespace. It prints the comparison's findings, and what a recheck would ask about. `wait` is
//! the list before a round, which follows the workloads that are about to stop the run.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail};
use serde_json::json;
use windlass_activities::openshift::workloads::{
    Awaited, Comparison, FindWorkloads, Place, WatchWorkloads, WorkloadSettings,
};
use windlass_cluster::{Cluster, Connection};
use windlass_engine::SystemClock;
use windlass_tests::attempt;

fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [file, verb, namespace] = args.as_slice() else {
        bail!("usage: compare_workloads FILE list|watch|wait NAMESPACE");
    };
    tokio::runtime::Runtime::new()?.block_on(compare(Path::new(file), verb, namespace))
}

async fn compare(file: &Path, verb: &str, namespace: &str) -> Result<()> {
    let cluster = Arc::new(Cluster::connect(&Connection::default()).await?);
    let mut comparison = if file.exists() {
        serde_json::from_slice(&std::fs::read(file)?)?
    } else {
        let settings = WorkloadSettings { mode: None, protect: vec![namespace.to_owned()] };
        Comparison::new(settings, Place::Listed)
    };
    let mut is_cut_short = false;
    match verb {
        "list" | "wait" => {
            let step = FindWorkloads {
                comparison: comparison.clone(),
                awaits: (verb == "wait").then_some(Awaited::Stops),
                must_read: true,
            };
            let read = attempt(&cluster, SystemClock, step).await?;
            let read = read.context("the list has no result")?;
            is_cut_short = read.is_cut_short;
            comparison.take_in(read);
        }
        "watch" => {
            let watch = WatchWorkloads { comparison: comparison.clone(), is_beside_list: false };
            let changes = attempt(&cluster, SystemClock, watch).await?;
            let changes = changes.context("the watch has no result")?;
            comparison.worse.apply(changes);
        }
        _ => bail!("{verb} is not list, watch or wait"),
    }
    std::fs::write(file, serde_json::to_vec(&comparison)?)?;
    let stops = comparison.stops(false).find(&cluster).await;
    let asks: Vec<String> = stops.into_iter().map(|it| it.text).collect();
    let report = json!({"worse": comparison.worse, "asks": asks, "is_cut_short": is_cut_short});
    println!("{report}");
    Ok(())
}
