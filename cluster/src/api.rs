//! Typed reads and writes.
//!
//! The generic methods only choose a parser. Requests are built and sent by non-generic functions
//! that return boxed futures, so they are compiled once, and callers' futures stay small.

use std::error::Error;

use futures::future::BoxFuture;
use http::{Request, header};
use kube::core::params::ListParams;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};
use windlass_engine::ActivityError;

use crate::client::Cluster;
use crate::error::{ApiCall, CallError, CallFailure};
pub use crate::ids::FIELD_MANAGER;
use crate::progress::CallEvent;
use crate::read_once::ReadKey;
use crate::transport::{ApiResponse, Projection, unreadable};
use crate::views::{ApiResource, PageSummary, Pod, PodOutline, View};

/// Objects per page, as with kubectl.
const PAGE: u32 = 500;

/// A change to an object: only the fields that change.
#[derive(Clone, PartialEq, Debug)]
pub enum Patch {
    /// A merge patch (RFC 7386).
    Merge(Value),
    /// A JSON patch (RFC 6902); its `test` operations are preconditions.
    Json(Value),
}

/// Which objects to list.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Query {
    pub namespace: Option<String>,
    /// A field selector: `spec.nodeName=worker-0`.
    pub fields: Option<String>,
    /// A label selector: `!olm.copiedFrom`.
    pub labels: Option<String>,
}

impl Query {
    /// The ClusterServiceVersions of all namespaces, without the copies. OLM copies each one into
    /// every namespace that its operator watches.
    pub fn original_csvs() -> Self {
        Self { labels: Some("!olm.copiedFrom".to_owned()), ..Self::default() }
    }
}

const JSON: &str = "application/json";

/// Only the lease's own writes are exempt: they are what the fence checks.
#[derive(Clone, Copy)]
pub(crate) enum Fencing {
    Enforced,
    Exempt,
}

type CallFuture<'a, T> = BoxFuture<'a, Result<T, CallError>>;

/// Consumes a page of a list.
type PageHandler<'a> = dyn FnMut(&ApiResponse) -> Result<PageSummary, CallError> + Send + 'a;

impl Cluster {
    /// Reads one object; `None` if it does not exist.
    pub async fn get<K: View>(
        &self,
        namespace: Option<&str>,
        name: &str,
    ) -> Result<Option<K>, CallError> {
        let response = self.send_get(K::RESOURCE, namespace, name, Projection::Full).await?;
        response.map(|response| self.observe(&response)).transpose()
    }

    /// Fetches only an object's metadata; the rest never leaves the server.
    pub async fn get_metadata<K: View>(
        &self,
        namespace: Option<&str>,
        name: &str,
    ) -> Result<Option<K>, CallError> {
        let response = self.send_get(K::RESOURCE, namespace, name, Projection::Metadata).await?;
        response.map(|response| self.observe(&response)).transpose()
    }

    /// Reads an object that must exist.
    pub async fn must_get<K: View>(
        &self,
        namespace: Option<&str>,
        name: &str,
    ) -> Result<K, ActivityError> {
        match self.send_get(K::RESOURCE, namespace, name, Projection::Full).await? {
            Some(response) => Ok(self.observe(&response)?),
            None => Err(not_found(K::RESOURCE.plural, name)),
        }
    }

    /// Lists objects, page by page.
    pub async fn list<K: View>(&self, query: &Query) -> Result<Vec<K>, CallError> {
        let mut objects = Vec::new();
        self.each(query, &mut |object| objects.push(object)).await?;
        Ok(objects)
    }

    /// Like [`Cluster::list`], but holds only one page at a time.
    pub async fn each<K: View>(
        &self,
        query: &Query,
        take: &mut (dyn FnMut(K) + Send),
    ) -> Result<(), CallError> {
        self.send_list(K::RESOURCE, query, Projection::Full, &mut |page| {
            Ok(page.parse(K::page_from_json)?.hand_over(&mut *take))
        })
        .await
    }

    /// Lists the metadata of objects, page by page.
    pub async fn list_metadata<K: View>(&self, query: &Query) -> Result<Vec<K>, CallError> {
        let mut objects = Vec::new();
        self.send_list(K::RESOURCE, query, Projection::Metadata, &mut |page| {
            let page = page.parse(K::page_from_json)?;
            Ok(page.hand_over(|object| objects.push(object)))
        })
        .await?;
        Ok(objects)
    }

    /// Lists the pods of all namespaces, with only what decides how their nodes drain: labels,
    /// owners, placement, requests, claims, phase and readiness.
    pub async fn list_pods_for_drains(&self) -> Result<Vec<Pod>, CallError> {
        self.select_pods_for_drains(&Query::default()).await
    }

    /// The same for some pods.
    pub async fn select_pods_for_drains(&self, query: &Query) -> Result<Vec<Pod>, CallError> {
        let mut pods = Vec::new();
        let mut keep = |pod: PodOutline| pods.push(pod.into());
        self.each(query, &mut keep).await?;
        Ok(pods)
    }

    /// Lists one node's pods from the API server's cache, which has an index for that. Without it,
    /// an older server reads all pods from etcd. The cache may be a moment behind, and has no pages.
    ///
    /// upstream: api-server-lists-from-cache
    pub async fn list_on_node<K: View>(&self, node: &str) -> Result<Vec<K>, CallError> {
        let mut objects = Vec::new();
        let page = self.send_list_on_node(K::RESOURCE, node).await?;
        page.parse(K::page_from_json)?.hand_over(|object| objects.push(object));
        Ok(objects)
    }

    fn send_list_on_node(
        &self,
        resource: ApiResource<'_>,
        node: &str,
    ) -> CallFuture<'_, ApiResponse> {
        let params = ListParams {
            field_selector: Some(format!("spec.nodeName={node}")),
            resource_version: Some("0".to_owned()),
            ..ListParams::default()
        };
        let request = kube::core::Request::new(resource.path(None)).list(&params);
        self.send(resource.call("list", None, None), request)
    }

    /// Lists an optional kind; empty if the cluster does not serve it.
    pub async fn list_if_served<K: View>(&self, query: &Query) -> Result<Vec<K>, CallError> {
        match self.list(query).await {
            Err(error) if error.is_not_found() => Ok(Vec::new()),
            outcome => outcome,
        }
    }

    /// Patches an object and returns the result.
    pub async fn patch<K: View>(
        &self,
        namespace: Option<&str>,
        name: &str,
        patch: &Patch,
    ) -> Result<K, CallError> {
        self.observe(
            &self.send_patch(K::RESOURCE, namespace, name, patch, Fencing::Enforced).await?,
        )
    }

    /// Patches an object without a namespace, so that another field `manager` owns what changes.
    pub async fn patch_as<K: View>(
        &self,
        manager: &str,
        name: &str,
        patch: &Patch,
    ) -> Result<K, CallError> {
        let sent = self.send_patch_as(manager, K::RESOURCE, None, name, patch, Fencing::Enforced);
        self.observe(&sent.await?)
    }

    /// Like [`Cluster::patch`], but bypasses the fence. For the lease itself.
    pub(crate) async fn patch_unfenced<K: View>(
        &self,
        namespace: Option<&str>,
        name: &str,
        patch: &Patch,
    ) -> Result<K, CallError> {
        self.send_patch(K::RESOURCE, namespace, name, patch, Fencing::Exempt)
            .await?
            .parse(K::from_json)
    }

    /// Creates an object from its manifest and returns it.
    pub async fn create<K: View>(
        &self,
        namespace: Option<&str>,
        object: &Value,
    ) -> Result<K, CallError> {
        self.send_create(K::RESOURCE, namespace, object, Fencing::Enforced)
            .await?
            .parse(K::from_json)
    }

    /// Like [`Cluster::create`], but bypasses the fence. For the lease itself.
    pub(crate) async fn create_unfenced<K: View>(
        &self,
        namespace: Option<&str>,
        object: &Value,
    ) -> Result<K, CallError> {
        self.send_create(K::RESOURCE, namespace, object, Fencing::Exempt).await?.parse(K::from_json)
    }

    /// Deletes the object only if its UID matches.
    pub async fn delete<K: View>(
        &self,
        namespace: Option<&str>,
        name: &str,
        uid: &str,
    ) -> Result<(), CallError> {
        self.send_delete(K::RESOURCE, namespace, name, uid).await?.parse(ignore)
    }

    /// Evicts the pod if its UID matches and its PDBs allow.
    pub async fn evict(&self, namespace: &str, name: &str, uid: &str) -> Result<(), CallError> {
        let eviction = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"namespace": namespace, "name": name},
            "deleteOptions": {"preconditions": {"uid": uid}},
        });
        let url = format!("{}/{name}/eviction?{STRICT}", Pod::RESOURCE.path(Some(namespace)));
        let request = with_body(Request::post(url), JSON, &eviction);
        let mut call = Pod::RESOURCE.call("create", Some(namespace), Some(name));
        call.resource.push_str("/eviction");
        self.send(call, request).await?.parse(ignore)
    }

    /// Posts a `SelfSubjectRulesReview`. It changes nothing, so it needs no lease.
    pub async fn review_rules<T: DeserializeOwned>(&self, spec: &Value) -> Result<T, CallError> {
        self.send_review("SelfSubjectRulesReview", spec)
            .await?
            .parse(|text| serde_json::from_str(text))
    }

    /// Posts a `SelfSubjectAccessReview`. It changes nothing, so it needs no lease.
    pub async fn review_access<T: DeserializeOwned>(&self, spec: &Value) -> Result<T, CallError> {
        self.send_review("SelfSubjectAccessReview", spec)
            .await?
            .parse(|text| serde_json::from_str(text))
    }

    /// The cluster's name for this login, as `oc whoami` prints it. Every login may ask for it.
    /// upstream: who-am-i
    pub async fn username(&self) -> Result<String, CallError> {
        let reviews =
            ApiResource { api_version: "authentication.k8s.io/v1", plural: "selfsubjectreviews" };
        let review = json!({"apiVersion": reviews.api_version, "kind": "SelfSubjectReview"});
        let request = with_body(Request::post(reviews.path(None)), JSON, &review);
        let answer = self.send(reviews.call("create", None, None), request).await;
        let (response, pointer) = match answer {
            Ok(response) => (response, "/status/userInfo/username"),
            // Releases before 4.15 don't serve the review.
            Err(refusal) => {
                let users = ApiResource { api_version: "user.openshift.io/v1", plural: "users" };
                let user = self.send_get(users, None, "~", Projection::Full).await?;
                (user.ok_or(refusal)?, "/metadata/name")
            }
        };
        response.parse(|text| {
            let object: Value = serde_json::from_str(text)?;
            serde_json::from_value(object.pointer(pointer).cloned().unwrap_or_default())
        })
    }

    /// Parses an object and records its generation, so that waits ignore older snapshots.
    fn observe<K: View>(&self, response: &ApiResponse) -> Result<K, CallError> {
        let object = response.parse(K::from_json)?;
        self.transport.read_your_writes.note(K::RESOURCE.plural, object.meta());
        Ok(object)
    }

    pub(crate) fn send_get(
        &self,
        resource: ApiResource<'_>,
        namespace: Option<&str>,
        name: &str,
        projection: Projection,
    ) -> CallFuture<'_, Option<ApiResponse>> {
        let request = projection.get(resource, namespace, name);
        let response = self.send(resource.call("get", namespace, Some(name)), request);
        Box::pin(async move {
            match response.await {
                Err(error) if error.is_not_found() => Ok(None),
                outcome => outcome.map(Some),
            }
        })
    }

    pub(crate) fn send_list<'a>(
        &'a self,
        resource: ApiResource<'a>,
        query: &'a Query,
        projection: Projection,
        on_page: &'a mut PageHandler<'a>,
    ) -> CallFuture<'a, ()> {
        let namespace = query.namespace.as_deref();
        let base = kube::core::Request::new(resource.path(namespace));
        let mut params = ListParams {
            limit: Some(PAGE),
            field_selector: query.fields.clone(),
            label_selector: query.labels.clone(),
            ..ListParams::default()
        };
        let call = resource.call("list", namespace, None);
        Box::pin(async move {
            let mut read = 0;
            let mut is_token_fresh = false;
            loop {
                let request = match projection {
                    Projection::Full => base.list(&params),
                    Projection::Metadata => base.list_metadata(&params),
                };
                let page = match self.send(call.clone(), request).await {
                    Ok(page) => on_page(&page)?,
                    Err(error) => {
                        let token = fresh_token(&error).filter(|_| !is_token_fresh);
                        params.continue_token = Some(token.ok_or(error)?);
                        is_token_fresh = true;
                        continue;
                    }
                };
                if page.next.is_none() {
                    return Ok(());
                }
                params.continue_token = page.next;
                is_token_fresh = false;
                read += page.objects;
                let total = page.remaining.map(|rest| read.saturating_add(rest));
                let listener = &self.transport.listener;
                listener.notify(&call, CallEvent::Listed { read, total });
            }
        })
    }

    pub(crate) fn send_patch(
        &self,
        resource: ApiResource<'_>,
        namespace: Option<&str>,
        name: &str,
        patch: &Patch,
        fencing: Fencing,
    ) -> CallFuture<'_, ApiResponse> {
        self.send_patch_as(FIELD_MANAGER, resource, namespace, name, patch, fencing)
    }

    fn send_patch_as(
        &self,
        manager: &str,
        resource: ApiResource<'_>,
        namespace: Option<&str>,
        name: &str,
        patch: &Patch,
        fencing: Fencing,
    ) -> CallFuture<'_, ApiResponse> {
        let (content_type, body) = match patch {
            Patch::Merge(body) => ("application/merge-patch+json", body),
            Patch::Json(body) => ("application/json-patch+json", body),
        };
        let url = format!("{}/{name}?fieldManager={manager}&{STRICT}", resource.path(namespace));
        let request = with_body(Request::patch(url), content_type, body);
        self.send_with(resource.call("patch", namespace, Some(name)), request, fencing)
    }

    fn send_create(
        &self,
        resource: ApiResource<'_>,
        namespace: Option<&str>,
        object: &Value,
        fencing: Fencing,
    ) -> CallFuture<'_, ApiResponse> {
        let url = format!("{}?fieldManager={FIELD_MANAGER}&{STRICT}", resource.path(namespace));
        self.send_with(
            resource.call("create", namespace, None),
            with_body(Request::post(url), JSON, object),
            fencing,
        )
    }

    pub(crate) fn send_delete(
        &self,
        resource: ApiResource<'_>,
        namespace: Option<&str>,
        name: &str,
        uid: &str,
    ) -> CallFuture<'_, ApiResponse> {
        let options =
            json!({"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": {"uid": uid}});
        let url = format!("{}/{name}", resource.path(namespace));
        self.send(
            resource.call("delete", namespace, Some(name)),
            with_body(Request::delete(url), JSON, &options),
        )
    }

    fn send_review(&self, kind: &str, spec: &Value) -> CallFuture<'_, ApiResponse> {
        let plural = format!("{}s", kind.to_lowercase());
        let resource = ApiResource { api_version: "authorization.k8s.io/v1", plural: &plural };
        let review = json!({"apiVersion": resource.api_version, "kind": kind, "spec": spec});
        self.send(
            resource.call("create", None, None),
            with_body(Request::post(resource.path(None)), JSON, &review),
        )
    }

    fn send(
        &self,
        call: ApiCall,
        request: Result<Request<Vec<u8>>, impl Error>,
    ) -> CallFuture<'_, ApiResponse> {
        self.send_with(call, request, Fencing::Enforced)
    }

    fn send_with(
        &self,
        call: ApiCall,
        request: Result<Request<Vec<u8>>, impl Error>,
        fencing: Fencing,
    ) -> CallFuture<'_, ApiResponse> {
        let request = request.map_err(|error| unreadable(&call, &error));
        Box::pin(async move {
            let request = request?;
            let key = ReadKey::before(&self.transport, &call, &request);
            if let Some(known) = key.as_ref().and_then(|key| key.recall(&call)) {
                return ApiResponse::new(call, known?);
            }
            let body = match fencing {
                Fencing::Enforced => self.transport.exchange(call.clone(), request).await,
                Fencing::Exempt => {
                    self.transport.exchange_unfenced(None, call.clone(), request).await
                }
            };
            if let Some(key) = key {
                key.keep(&self.transport, &body);
            }
            if body.as_ref().is_err_and(CallError::is_unauthorized) {
                self.renew_login().await;
            } else if body.is_ok() {
                // A server also refuses a valid token while it can't verify it.
                self.transport.note_login(false);
            }
            ApiResponse::new(call, body?)
        })
    }
}

/// Without it, the server drops a field that it does not know, and reports success.
pub(crate) const STRICT: &str = "fieldValidation=Strict";

fn with_body(
    request: http::request::Builder,
    content_type: &str,
    body: &Value,
) -> http::Result<Request<Vec<u8>>> {
    request.header(header::CONTENT_TYPE, content_type).body(body.to_string().into_bytes())
}

/// The token with which a list goes on after its own has expired, as on a slow link. The later
/// pages are then newer than the first ones, but no object comes twice, and no old one is missed.
///
/// upstream: api-server-list-expires
fn fresh_token(error: &CallError) -> Option<String> {
    let CallFailure::Answered { status, .. } = &error.failure else {
        return None;
    };
    let token = status.metadata.as_ref()?.continue_.clone();
    token.filter(|token| status.code == 410 && !token.is_empty())
}

fn ignore(text: &str) -> serde_json::Result<()> {
    serde_json::from_str(text).map(|_: IgnoredAny| ())
}

fn not_found(plural: &str, name: &str) -> ActivityError {
    ActivityError::permanent("not-found", format!("{plural}/{name} does not exist on this cluster"))
}
