//! Bearer tokens for the cluster's other services, which accept no client certificate.

use http::{Request, header};
use secrecy::{ExposeSecret as _, SecretString};
use serde_json::{Value, json};

use crate::client::Cluster;
use crate::connect::identity::fresh_access;
use crate::error::CallError;
use crate::transport::ApiResponse;
use crate::views::ApiResource;

/// The shortest lifetime that the API server grants.
const LIFETIME_SECONDS: u32 = 600;

const SERVICE_ACCOUNTS: ApiResource<'static> =
    ApiResource { api_version: "v1", plural: "serviceaccounts" };

/// Other crates can only pass it to [`HttpGet`](crate::http_get::HttpGet), which sends it to a
/// verified server.
pub struct BearerToken(SecretString);

impl BearerToken {
    pub(crate) fn expose(&self) -> &str {
        self.0.expose_secret()
    }
}

impl Cluster {
    /// A token of a service account, valid for ten minutes; `None` if there is no such account. The
    /// server stores nothing, so this needs no lease.
    pub async fn request_token(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<Option<BearerToken>, CallError> {
        // Most clusters have no such account, and their audit log should show no attempt to write.
        let account = self.get_value(SERVICE_ACCOUNTS, Some(namespace), name);
        if account.await?.is_none() {
            return Ok(None);
        }
        let mut call = SERVICE_ACCOUNTS.call("create", Some(namespace), Some(name));
        call.resource.push_str("/token");
        let body = json!({
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenRequest",
            "spec": {"expirationSeconds": LIFETIME_SECONDS},
        });
        let path = SERVICE_ACCOUNTS.path(Some(namespace));
        let request = Request::post(format!("{path}/{name}/token"))
            .header(header::CONTENT_TYPE, "application/json")
            .body(body.to_string().into_bytes())
            .map_err(|error| crate::transport::unreadable(&call, &error))?;
        let answer = self.transport.exchange(call.clone(), request).await?;
        let answer: Value = ApiResponse::new(call, answer)?.parse(str::parse)?;
        let token = answer["status"]["token"].as_str();
        Ok(token.map(|token| BearerToken(token.into())))
    }

    /// The token of the login itself; `None` for a simulator in this process, which needs none.
    pub async fn login_token(&self) -> Result<Option<BearerToken>, String> {
        let transport = &self.transport;
        if transport.is_in_memory() {
            return Ok(None);
        }
        let tokenless = || "this login has no token".to_owned();
        let connection = transport.kubeconfig.as_ref().ok_or_else(tokenless)?;
        let access = fresh_access(transport, connection).await;
        let access = access.map_err(|error| error.to_string())?;
        // After a change of context, the token would be that of another cluster.
        if access.server() != transport.address {
            return Err("the kubeconfig now leads to another server".to_owned());
        }
        let token = access.token().await.map_err(|error| error.to_string())?;
        Ok(Some(BearerToken(token.ok_or_else(tokenless)?)))
    }
}
