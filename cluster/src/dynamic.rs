//! Objects of kinds without a view: for cluster snapshots, and for steps that treat many kinds
//! alike.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::api::{Fencing, Patch, Query};
use crate::client::Cluster;
use crate::error::CallError;
use crate::transport::{ApiResponse, Projection};
use crate::views::{ApiResource, Condition, ListPage};

/// An object of any kind.
#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct UntypedObject {
    pub metadata: ObjectMeta,
    pub spec: Value,
    pub status: Value,
}

impl UntypedObject {
    pub fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    pub fn uid(&self) -> &str {
        self.metadata.uid.as_deref().unwrap_or_default()
    }

    pub fn label(&self, key: &str) -> Option<&str> {
        self.metadata.labels.as_ref()?.get(key).map(String::as_str)
    }

    pub fn annotation(&self, key: &str) -> Option<&str> {
        let annotations = self.metadata.annotations.as_ref()?;
        annotations.get(key).map(String::as_str)
    }

    pub fn finalizers(&self) -> &[String] {
        self.metadata.finalizers.as_deref().unwrap_or_default()
    }

    /// Leaves out entries of another shape.
    pub fn conditions(&self) -> Vec<Condition> {
        let entries = self.status["conditions"].as_array().into_iter().flatten();
        entries.flat_map(Condition::deserialize).collect()
    }

    pub fn is_terminating(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }
}

impl Cluster {
    /// Lists a kind in one namespace, or a cluster-scoped one; empty if it is not served.
    pub async fn list_untyped(
        &self,
        served: ApiResource<'_>,
        namespace: Option<&str>,
    ) -> Result<Vec<UntypedObject>, CallError> {
        let query = Query { namespace: namespace.map(str::to_owned), ..Query::default() };
        let mut objects = Vec::new();
        let mut on_page = |response: &ApiResponse| {
            let page: ListPage<UntypedObject> =
                response.parse(|text| serde_json::from_str(text))?;
            Ok(page.hand_over(|object| objects.push(object)))
        };
        let listed = self.send_list(served, &query, Projection::Full, &mut on_page);
        match listed.await {
            Err(error) if !error.is_not_found() => Err(error),
            Ok(()) | Err(_) => Ok(objects),
        }
    }

    /// Reads a whole object, cluster-scoped without a namespace; `None` if it does not exist.
    pub async fn get_value(
        &self,
        served: ApiResource<'_>,
        namespace: Option<&str>,
        name: &str,
    ) -> Result<Option<Value>, CallError> {
        let response = self.send_get(served, namespace, name, Projection::Full);
        let response = response.await?;
        response.map(|it| it.parse(str::parse)).transpose()
    }

    /// Like [`Cluster::get_value`] for the metadata; the rest never leaves the server.
    pub async fn get_value_metadata(
        &self,
        served: ApiResource<'_>,
        namespace: Option<&str>,
        name: &str,
    ) -> Result<Option<Value>, CallError> {
        let response = self.send_get(served, namespace, name, Projection::Metadata);
        let response = response.await?;
        response.map(|it| it.parse(str::parse)).transpose()
    }

    /// Patches an object by its name.
    pub async fn patch_value(
        &self,
        served: ApiResource<'_>,
        namespace: Option<&str>,
        name: &str,
        patch: &Patch,
    ) -> Result<(), CallError> {
        let sent = self.send_patch(served, namespace, name, patch, Fencing::Enforced);
        sent.await.map(drop)
    }

    /// Patches an object that was listed. Does nothing if it is gone.
    pub async fn patch_untyped(
        &self,
        served: ApiResource<'_>,
        object: &UntypedObject,
        patch: &Patch,
    ) -> Result<(), CallError> {
        let namespace = object.metadata.namespace.as_deref();
        let sent = self.send_patch(served, namespace, object.name(), patch, Fencing::Enforced);
        unless_gone(sent.await)
    }

    /// Deletes an object that was listed, if its UID still matches. Does nothing if it is gone or
    /// terminating.
    pub async fn delete_untyped(
        &self,
        served: ApiResource<'_>,
        object: &UntypedObject,
    ) -> Result<(), CallError> {
        if object.is_terminating() {
            return Ok(());
        }
        let namespace = object.metadata.namespace.as_deref();
        let sent = self.send_delete(served, namespace, object.name(), object.uid());
        unless_gone(sent.await)
    }

    /// Streams all objects of a kind, holding at most one page. Yields nothing if the kind is not
    /// served.
    pub async fn each_object(
        &self,
        served: ApiResource<'_>,
        labels: Option<&str>,
        mut take: impl FnMut(Value) + Send,
    ) -> Result<(), CallError> {
        let query = Query { labels: labels.map(str::to_owned), ..Query::default() };
        let mut on_page = |response: &ApiResponse| {
            // As a tree, a whole page would take ten times its size.
            response.parse(|text| {
                let mut objects = Vec::new();
                let page: ListPage<&RawValue> = serde_json::from_str(text)?;
                let summary = page.hand_over(|object| objects.push(object));
                for object in objects {
                    take(object.get().parse()?);
                }
                Ok(summary)
            })
        };
        match self.send_list(served, &query, Projection::Full, &mut on_page).await {
            Err(error) if error.is_not_found() => Ok(()),
            outcome => outcome,
        }
    }
}

fn unless_gone(outcome: Result<ApiResponse, CallError>) -> Result<(), CallError> {
    match outcome {
        Err(error) if !error.is_not_found() => Err(error),
        Ok(_) | Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeApiServer, OPERATORS};

    #[tokio::test(start_paused = true)]
    async fn every_page_is_read_and_an_unserved_kind_is_empty() {
        let server = FakeApiServer::healthy();
        server.page(2);
        let cluster = server.cluster().await;
        let count = async |api_version, plural| {
            let mut seen = 0_usize;
            cluster
                .each_object(ApiResource { api_version, plural }, None, |_| seen += 1)
                .await
                .map(|()| seen)
        };
        let operators = count("config.openshift.io/v1", "clusteroperators").await.unwrap();
        assert!(operators > 2, "{operators}");
        let asked = server.requests().iter().filter(|request| request.contains(OPERATORS)).count();
        assert_eq!(asked, operators.div_ceil(2), "{:?}", server.requests());
        assert_eq!(count("example.com/v1", "unicorns").await.unwrap(), 0);
    }
}
