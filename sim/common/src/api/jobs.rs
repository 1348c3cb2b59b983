//! What the API server does for Jobs and their pods.

use http::HeaderValue;
use serde_json::Value;

use super::read::not_simulated;
use super::reply::{self, Reply};
use super::request::ApiRequest;
use crate::store::resources::{JOBS, PODS};
use crate::store::{ApiError, Preconditions, Store};
use crate::world::json::{label, name, put, text};
use crate::world::script::{ContainerScript, JOB_UID, runs_once};

/// Serves the log of a pod that runs to completion. Other pods have none.
pub(super) fn log(store: &Store, request: &ApiRequest) -> Result<Reply, ApiError> {
    let name = request.target.name()?;
    let pod = store.get(&PODS, request.target.ns(), name);
    let pod = pod.ok_or_else(|| ApiError::not_found(&PODS, name))?;
    if label(&pod, JOB_UID).is_none() && !runs_once(&pod) {
        return Err(not_simulated("log"));
    }
    if pod["status"]["phase"] == "Pending" {
        let container = text(&pod, "/spec/containers/0/name");
        return Err(ApiError::bad_request(format!(
            "container {container:?} in pod {name:?} is waiting to start: ContainerCreating"
        )));
    }
    let last_words = text(&pod, "/status/containerStatuses/0/state/terminated/message");
    let log = ContainerScript::of(&pod).log + last_words;
    let limit = |key| {
        let limit = request.query.number(key)?;
        Ok::<_, ApiError>(limit.map_or(usize::MAX, |n| n.try_into().unwrap_or(usize::MAX)))
    };
    let lines: Vec<&str> = log.split_inclusive('\n').collect();
    let tail = &lines[lines.len().saturating_sub(limit("tailLines")?)..];
    let mut bytes = tail.concat().into_bytes();
    bytes.truncate(limit("limitBytes")?);
    let media = HeaderValue::from_static("text/plain");
    Ok(reply::raw(200, bytes, media))
}

/// Unlike other owners, a Job leaves its pods behind unless the deletion names another policy.
pub(super) fn orphan_pods(
    store: &Store,
    request: &ApiRequest,
    options: Option<&Value>,
    preconditions: &Preconditions,
) -> Result<(), ApiError> {
    let policy = options.and_then(|options| options["propagationPolicy"].as_str());
    let policy = policy.or(request.query.get("propagationPolicy"));
    let ns = request.target.ns();
    let job = store.get(&JOBS, ns, request.target.name()?);
    let Some(job) = job.filter(|_| policy.is_none_or(|policy| policy == "Orphan")) else {
        return Ok(());
    };
    preconditions.check(&JOBS, name(&job), &job)?;
    for pod in store.list_in(&PODS, ns.unwrap_or_default()) {
        if pod["metadata"]["ownerReferences"][0]["uid"] == job["metadata"]["uid"] {
            store.modify(&PODS, ns, name(&pod), |pod| {
                put(&mut pod["metadata"], "ownerReferences", Value::Null);
            })?;
        }
    }
    Ok(())
}
