//! A wait for an object's condition or fields.

use std::sync::OnceLock;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use windlass_cluster::Cluster;
use windlass_cluster::views::{Condition, Status};
use windlass_common::poll::{self, Limit, Look};
use windlass_engine::{ActivityContext, ActivityError, FailureKind};

use super::context::HookOutput;
use super::field_path::FieldPath;
use super::object::HookObject;
use super::patch::{contains, replaced};

const INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HookWait {
    #[serde(alias = "apiVersion")]
    api_version: String,
    resource: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    namespace: Option<String>,
    name: String,
    /// The type of a condition that must be true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    condition: Option<String>,
    /// Fields that must have these values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    until: Option<Value>,
    /// A field that must get a new value during the wait, such as the time of the status:
    /// `status.reconciledAt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    changes: Option<String>,
}

impl HookWait {
    pub(super) fn object(&self) -> HookObject<'_> {
        HookObject {
            api_version: &self.api_version,
            resource: &self.resource,
            namespace: self.namespace.as_deref(),
            name: &self.name,
        }
    }

    pub(super) fn check(&self) -> Result<(), String> {
        let until = self.until.as_ref();
        if !until.map_or(self.condition.is_some(), Value::is_object) {
            let why =
                "it waits for nothing; add condition: Ready, or until: {status: {phase: Done}}";
            return Err(why.to_owned());
        }
        self.changing_field()?;
        self.object().check()
    }

    fn changing_field(&self) -> Result<Option<FieldPath>, String> {
        let parsed = self.changes.as_deref().map(str::parse).transpose();
        parsed.map_err(|why| format!("`changes` is not a valid field path: {why}"))
    }

    pub(super) fn describe(&self) -> String {
        let condition = self.condition.iter().map(|it| format!("is {it}"));
        let until = self.until.iter().map(|it| format!("has {it}"));
        let changes = self.changes.iter().map(|it| format!("has a new {it}"));
        let goal: Vec<String> = condition.chain(until).chain(changes).collect();
        format!("wait until {} {}", self.object(), goal.join(" and "))
    }

    pub(super) async fn run(
        &self,
        cx: &ActivityContext<Cluster>,
        limit: Duration,
    ) -> Result<HookOutput, ActivityError> {
        // A run that an older release planned can have a path that the plan would now refuse.
        let field = self.changing_field().map_err(|why| HookOutput::default().failure(&why))?;
        let first = OnceLock::new();
        let look = || async {
            let object = self.object().get(cx.world()).await?;
            Ok(object.map_or(Err("there is no such object".to_owned()), |it| {
                self.judge_change(field.as_ref(), &it, &first)?;
                self.judge(&it)
            }))
        };
        await_result(cx, limit, look).await.map(|()| HookOutput::default())
    }

    /// Compares the field of `changes` with its `first` value, so that no two clocks are compared.
    fn judge_change(
        &self,
        field: Option<&FieldPath>,
        object: &Value,
        first: &OnceLock<Value>,
    ) -> Result<(), String> {
        let Some((path, field)) = self.changes.as_ref().zip(field) else {
            return Ok(());
        };
        let now = field.read(object)?;
        if *first.get_or_init(|| now.clone()) == now {
            return Err(format!("its {path} is still {now}"));
        }
        Ok(())
    }

    /// The error says why not yet.
    pub(super) fn judge(&self, object: &Value) -> Result<(), String> {
        let generation = object["metadata"]["generation"].as_i64();
        let is_old = |seen: Option<i64>| seen.is_some() && seen < generation;
        let old = || Err("its status is not yet about its latest change".to_owned());
        if is_old(object["status"]["observedGeneration"].as_i64()) {
            return old();
        }
        if let Some(kind) = &self.condition {
            let entries = object["status"]["conditions"].as_array().into_iter().flatten();
            let mut conditions = entries.flat_map(Condition::deserialize);
            match conditions.find(|it| it.kind.eq_ignore_ascii_case(kind)) {
                None => return Err(format!("it has no condition {kind}")),
                Some(found) if is_old(found.observed_generation) => return old(),
                Some(found) if found.status == Status::True => {}
                Some(found) => return Err(format!("it is not {kind}: {}", found.explanation())),
            }
        }
        match self.until.as_ref().filter(|it| !contains(object, it)) {
            Some(wanted) => Err(format!("it has {}", replaced(wanted, object))),
            None => Ok(()),
        }
    }
}

/// Repeats `look` until it has a result, also through an outage. Its inner error says why not yet.
pub(super) async fn await_result<T, F>(
    cx: &ActivityContext<Cluster>,
    limit: Duration,
    look: impl Fn() -> F,
) -> Result<T, ActivityError>
where
    F: Future<Output = Result<Result<T, String>, ActivityError>>,
{
    poll::until(cx, INTERVAL, Limit::After(limit), || async {
        let why = match look().await {
            Ok(Ok(result)) => return Ok(Look::Done(result)),
            Ok(Err(why)) => why,
            Err(error) if error.kind == FailureKind::Permanent => return Err(error),
            Err(error) => error.message,
        };
        let seconds = limit.as_secs();
        let seen = HookOutput::of(why.as_bytes());
        Ok(Look::NotYet {
            why,
            at_limit: Err(seen.failure(&format!("it timed out after {seconds} s"))),
        })
    })
    .await
}
