//! A Job in the cluster. Its name is fixed, so it is created at most once. A finalizer keeps it
//! until its result is in the journal.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::hosted::BatchJob;
use windlass_cluster::views::{Conditions as _, Pod, View as _};
use windlass_cluster::{CallError, Cluster, Patch, Query};
use windlass_common::condition::{Severity, find_silence};
use windlass_common::parse::one_or_many;
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck, RunId};

use super::command::refuse_placeholders;
use super::context::{HookContext, HookOutput, Variables};
use super::object::{HookObject, check_name};
use super::wait::await_result;

/// The finalizer, and the label with the hook's name.
const MARK: &str = "windlass.dev/hook";

/// The label with the Job's name, on its pod.
const POD_LABEL: &str = "windlass.dev/job";

/// How long the cluster may take to end a Job after its deadline.
const GRACE: Duration = Duration::from_mins(2);

/// How long a Job and its log stay for a person to read.
const KEPT_SECONDS: u32 = 7 * 24 * 3600;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HookJob {
    namespace: String,
    /// A CronJob whose pod it runs, instead of `image`, `command`, `service_account` and `secrets`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cronjob: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    image: Option<String>,
    #[serde(default, deserialize_with = "one_or_many")]
    command: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    service_account: Option<String>,
    /// Secrets whose keys become variables.
    #[serde(default, deserialize_with = "one_or_many")]
    secrets: Vec<String>,
    #[serde(default)]
    env: BTreeMap<String, String>,
}

impl HookJob {
    pub(super) fn check(&self) -> Result<(), String> {
        if self.cronjob.is_some() == self.image.is_some() {
            return Err("a job needs either image or cronjob".to_owned());
        }
        let has_pod = self.service_account.is_some() || !self.secrets.is_empty();
        if self.cronjob.is_some() && (has_pod || !self.command.is_empty()) {
            let why = "the CronJob has the pod; remove command, service_account and secrets";
            return Err(why.to_owned());
        }
        refuse_placeholders(&self.command)?;
        let names = self.cronjob.iter().chain(&self.service_account);
        let mut names = names.chain(&self.secrets).chain([&self.namespace]);
        names.try_for_each(|name| check_name(name))
    }

    fn object<'a>(&'a self, resource: &'a str, name: &'a str) -> HookObject<'a> {
        HookObject {
            api_version: if resource.starts_with("pods") { "v1" } else { "batch/v1" },
            resource,
            namespace: Some(&self.namespace),
            name,
        }
    }

    pub(super) fn template(&self) -> Option<HookObject<'_>> {
        Some(self.object("cronjobs", self.cronjob.as_ref()?))
    }

    pub(super) fn permissions(&self) -> Vec<Permission> {
        let jobs = ["create", "get", "patch"].map(|it| self.object("jobs", "").permission(it));
        let template = self.template().map(|it| it.permission("get"));
        let log = [
            self.object("pods", "").permission("list"),
            self.object("pods/log", "").permission("get"),
        ];
        jobs.into_iter().chain(template).chain(log).collect()
    }

    pub(super) fn describe(&self) -> String {
        let of = self.cronjob.as_ref().map(|it| format!("CronJob {it}"));
        let of = of.as_ref().or(self.image.as_ref()).map_or("", String::as_str);
        format!("create a Job of {of} in namespace {}", self.namespace)
    }

    /// How to release the Jobs of a hook by hand.
    pub fn advice(&self, hook: &str) -> String {
        format!(
            "its Job has the finalizer {MARK}; to remove it: oc edit jobs -n {} -l {MARK}={hook}",
            self.namespace
        )
    }

    /// It deletes the hook's earlier Jobs too.
    pub fn stop_command(&self, hook: &str) -> String {
        format!("oc delete jobs -n {} -l {MARK}={hook}", self.namespace)
    }

    /// As a plan shows it, before there is a run.
    pub(super) fn request(&self, context: &HookContext, limit: Duration) -> Option<String> {
        let variables = context.variables_of(RunId::from_bytes([0; 16]), String::new());
        let job = self.manifest(self.own_pod()?, &variables, limit);
        let path = BatchJob::RESOURCE.path(Some(&self.namespace));
        Some(format!("POST {path} {job}"))
    }

    fn own_pod(&self) -> Option<Value> {
        let secrets = self.secrets.iter();
        let secrets: Value = secrets.map(|it| json!({"secretRef": {"name": it}})).collect();
        Some(json!({"spec": {
            "serviceAccountName": self.service_account.as_deref().unwrap_or("default"),
            "containers": [{
                "name": "hook",
                "image": self.image.as_ref()?,
                "command": self.command,
                "envFrom": secrets,
            }],
        }}))
    }

    pub(super) fn manifest(&self, mut pod: Value, variables: &Variables, limit: Duration) -> Value {
        let name = name_of(variables);
        // The kubelet expands `$(NAME)` in a value, and foreign text must not read a Secret so.
        let ours = variables.environment();
        let ours = ours.map(|(name, value)| (name, value.replace('$', "$$")));
        let added: Vec<Value> = ours
            .chain(self.env.clone())
            .map(|(name, value)| json!({"name": name, "value": value}))
            .collect();
        for container in pod["spec"]["containers"].as_array_mut().into_iter().flatten() {
            let own = container["env"].as_array().into_iter().flatten();
            let env = own.chain(&added).cloned().collect();
            container["env"] = env;
        }
        pod["spec"]["restartPolicy"] = "Never".into();
        pod["metadata"]["labels"][POD_LABEL] = name.as_str().into();
        json!({
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": {"name": name, "labels": {MARK: variables.get("hook")}, "finalizers": [MARK]},
            "spec": {"backoffLimit": 0, "activeDeadlineSeconds": limit.as_secs(), "template": pod},
        })
    }

    async fn get(
        &self,
        cluster: &Cluster,
        variables: &Variables,
    ) -> Result<Option<BatchJob>, ActivityError> {
        Ok(cluster.get(Some(&self.namespace), &name_of(variables)).await?)
    }

    pub(super) async fn start(
        &self,
        cluster: &Cluster,
        variables: &Variables,
        limit: Duration,
    ) -> Result<HookOutput, ActivityError> {
        if self.get(cluster, variables).await?.is_none() {
            let pod = match self.template() {
                None => self.own_pod(),
                Some(cronjob) => cronjob
                    .get(cluster)
                    .await?
                    .and_then(|it| it.pointer("/spec/jobTemplate/spec/template").cloned()),
            };
            let missing = || ActivityError::permanent("not-found", "there is no such CronJob");
            let job = self.manifest(pod.ok_or_else(missing)?, variables, limit);
            let _: BatchJob = cluster.create(Some(&self.namespace), &job).await?;
        }
        let created = format!("Job {}", name_of(variables));
        Ok(HookOutput::of(created.as_bytes()))
    }

    /// If a lost request lands later, it takes the name from the next attempt.
    pub(super) async fn check_outcome(
        &self,
        cluster: &Cluster,
        variables: &Variables,
    ) -> Result<OutcomeCheck<HookOutput>, ActivityError> {
        let name = name_of(variables);
        Ok(match self.get(cluster, variables).await? {
            Some(_) => OutcomeCheck::Happened {
                output: HookOutput::default(),
                evidence: format!("Job {name} exists"),
            },
            None => OutcomeCheck::DidNotHappen(format!("there is no Job {name}")),
        })
    }

    pub(super) async fn wait(
        &self,
        cx: &ActivityContext<Cluster>,
        variables: &Variables,
        limit: Duration,
    ) -> Result<HookOutput, ActivityError> {
        let name = &name_of(variables);
        let look = || async {
            Ok(match self.get(cx.world(), variables).await? {
                None => Ok(Some(format!("there is no Job {name}"))),
                Some(job) if job.holds("Complete").is_some() => Ok(None),
                Some(job) => match job.holds("Failed") {
                    Some(it) => Ok(Some(format!("Job {name} failed: {}", it.explanation()))),
                    None if job.metadata.deletion_timestamp.is_some() => {
                        Ok(Some(format!("Job {name} was deleted before it finished")))
                    }
                    None => Err(self.why_unfinished(cx.world(), name).await),
                },
            })
        };
        let failure = await_result(cx, limit + GRACE, look).await?;
        let log = self.log(cx.world(), name).await;
        let log = log.unwrap_or_else(|why| format!("(no log: {why})").into_bytes());
        let output = HookOutput::of(&log);
        match failure {
            Some(why) => Err(output.failure(&why)),
            None => Ok(output),
        }
    }

    /// Names a silent node that keeps the Job's pod from ending. A role that can't read the pod or
    /// its node only loses that detail.
    pub(super) async fn why_unfinished(&self, cluster: &Cluster, job: &str) -> String {
        let pods = self.pods(cluster, job).await.unwrap_or_default();
        for pod in pods.iter().filter(|pod| !pod.has_ended()) {
            if let Some(node) = &pod.spec.node_name
                && let Ok(Some(silent)) = find_silence(cluster, node).await
            {
                let remedy = silent.force_deletion("oc", &self.namespace, &[pod.name()]);
                let mark = Severity::Problem.mark();
                return format!("{mark}Job {job} can't finish: {silent}; {remedy}");
            }
        }
        format!("Job {job} has not finished")
    }

    async fn pods(&self, cluster: &Cluster, job: &str) -> Result<Vec<Pod>, CallError> {
        let query = Query {
            namespace: Some(self.namespace.clone()),
            labels: Some(format!("{POD_LABEL}={job}")),
            ..Query::default()
        };
        cluster.list(&query).await
    }

    async fn log(&self, cluster: &Cluster, job: &str) -> Result<Vec<u8>, String> {
        let pods = self.pods(cluster, job).await;
        let pods = pods.map_err(|error| error.to_string())?;
        let pod = pods.first().ok_or("it has no pod")?;
        let pod = self.object("pods", pod.name()).path();
        let path = format!("{pod}/log?tailLines=100&limitBytes=65536");
        cluster.get_path("pods/log", path).await
    }

    /// Removes our finalizer, and lets the cluster delete the Job later.
    pub(super) async fn release(
        &self,
        cluster: &Cluster,
        variables: &Variables,
    ) -> Result<HookOutput, ActivityError> {
        let job = self.get(cluster, variables).await?.unwrap_or_default();
        let mut finalizers = job.metadata.finalizers.unwrap_or_default();
        if finalizers.iter().any(|it| it == MARK) {
            finalizers.retain(|it| it != MARK);
            let version = job.metadata.resource_version;
            let patch = Patch::Merge(json!({
                "metadata": {"finalizers": finalizers, "resourceVersion": version},
                "spec": {"ttlSecondsAfterFinished": KEPT_SECONDS},
            }));
            let name = name_of(variables);
            let _: BatchJob = cluster.patch(Some(&self.namespace), &name, &patch).await?;
        }
        Ok(HookOutput::default())
    }
}

/// `windlass-HOOK-RUN-NUMBER`, which fits the 63 characters of a label.
fn name_of(variables: &Variables) -> String {
    let number = variables.get("key").rsplit('-').next().unwrap_or_default();
    let [hook, run] = ["hook", "run"].map(|name| variables.get(name));
    format!("windlass-{hook}-{run}-{number}")
}
