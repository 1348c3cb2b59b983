//! Finds out when the login ends, and takes a longer one from the kubeconfig before that.

use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::Deserialize;
use windlass_engine::Timestamp;

use crate::client::Cluster;
use crate::connect::client_source::ClientSource;
use crate::connect::error::ConnectError;
use crate::connect::expiry::LoginExpiry;
use crate::connect::identity::{fresh_client, identify};
use crate::connect::kubeconfig::Connection;
use crate::error::CallError;
use crate::settings::Settings;
use crate::transport::{ApiResponse, ApiTransport, Projection, unreadable};
use crate::views::ApiResource;

/// Each user may read their own, so no role of ours grants that.
const OWN_TOKENS: ApiResource<'static> =
    ApiResource { api_version: "oauth.openshift.io/v1", plural: "useroauthaccesstokens" };

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct UserOAuthAccessToken {
    metadata: TokenMetadata,
    /// Seconds from its creation. It has no end unless they are above 0.
    #[serde(default)]
    expires_in: i64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TokenMetadata {
    creation_timestamp: DateTime<Utc>,
}

impl Cluster {
    /// For a simulator in this process, whose `client` sends the login of this kubeconfig.
    pub async fn from_client_of(
        connection: &Connection,
        client: kube::Client,
        settings: Settings,
    ) -> Result<Self, ConnectError> {
        let access = connection.access().ok();
        let expiry = access.and_then(|access| access.expiry());
        let external = settings.external.serving_http_from(client.clone());
        let mut transport = ApiTransport::new(
            expiry.is_some().then(|| connection.clone()),
            ClientSource::from(client).expiring(expiry),
            settings.clock,
        );
        transport.silence_limit = settings.silence_limit;
        Self::over(transport, external, settings.cloud).await
    }

    /// Whether the server refuses the login now, or that of another management cluster does.
    pub fn has_login_ended(&self) -> bool {
        let peers = self.peers.try_lock();
        self.transport.login_ended().is_some()
            || peers.is_ok_and(|all| all.values().any(|it| it.cluster.has_login_ended()))
    }

    /// When the login ends, if that is known and comes within this time. It first changes to the
    /// kubeconfig's present login, if that lasts longer.
    pub async fn login_end_within(&self, time: Duration) -> Result<Option<Timestamp>, CallError> {
        // A hub renews the logins that it keeps.
        if self.transport.hub_login.is_some() {
            return Ok(None);
        }
        let is_near = |end: &Timestamp| end.since(self.time()) < time;
        let Some(end) = self.end_of(&self.transport.source()).await?.filter(is_near) else {
            return Ok(None);
        };
        if let Some(longer) = Box::pin(self.login_beyond(end)).await {
            self.transport.replace_client(Some(longer));
        }
        Ok(self.end_of(&self.transport.source()).await?.filter(is_near))
    }

    /// A kubeconfig that can't be used is no error here, because the login in use still works.
    async fn login_beyond(&self, end: Timestamp) -> Option<ClientSource> {
        let transport = &self.transport;
        let connection = transport.kubeconfig.as_ref()?;
        if connection.access().ok()?.expiry() == transport.source().expiry {
            return None;
        }
        let fresh = fresh_client(transport, connection).await.ok()?;
        let found = identify(transport, Some(fresh.client())).await.ok()??;
        let is_longer = self.end_of(&fresh).await.ok()?.is_none_or(|it| it > end);
        (found.id == *self.id() && is_longer).then_some(fresh)
    }

    async fn end_of(&self, source: &ClientSource) -> Result<Option<Timestamp>, CallError> {
        match &source.expiry {
            None => Ok(None),
            Some(LoginExpiry::At(end)) => Ok(Some(*end)),
            Some(LoginExpiry::InObject(name)) => {
                let read = || Box::pin(self.read_token_end(source, name));
                source.answered_end.get_or_try_init(read).await.copied()
            }
        }
    }

    async fn read_token_end(
        &self,
        source: &ClientSource,
        name: &str,
    ) -> Result<Option<Timestamp>, CallError> {
        // The name looks like a token, so messages leave it out.
        let call = OWN_TOKENS.call("get", None, None);
        let request = Projection::Full.get(OWN_TOKENS, None, name);
        let request = request.map_err(|error| unreadable(&call, &error))?;
        let client = Some(source.client());
        let answer = self.transport.exchange_unfenced(client, call.clone(), request);
        let body = match answer.await {
            // A token with narrow scopes, or one that impersonates, can't see itself.
            Err(error) if error.is_forbidden() || error.is_not_found() => return Ok(None),
            answer => answer?,
        };
        let token: UserOAuthAccessToken =
            ApiResponse::new(call, body)?.parse(|text| serde_json::from_str(text))?;
        let created = Timestamp::from(token.metadata.creation_timestamp);
        let seconds = u64::try_from(token.expires_in).ok().filter(|it| *it > 0);
        Ok(seconds.map(|seconds| created.plus(Duration::from_secs(seconds))))
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::fixtures::at;
    use crate::testing::{FakeApiServer, clock};

    fn log_in(folder: &tempfile::TempDir, user: &Value) -> Connection {
        let path = folder.path().join("kubeconfig");
        let kubeconfig = json!({
            "clusters": [{"name": "it", "cluster": {"server": "https://lab.invalid"}}],
            "users": [{"name": "it", "user": user}],
            "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
        });
        std::fs::write(&path, kubeconfig.to_string()).unwrap();
        Connection { kubeconfig: Some(path), context: Some("it".to_owned()) }
    }

    fn jwt(minute: i64) -> String {
        let claims = json!({"exp": at(minute).to_datetime().timestamp()});
        format!("e30.{}.c2ln", URL_SAFE_NO_PAD.encode(claims.to_string()))
    }

    /// upstream: oauth-token-expiry
    #[test]
    fn each_kind_of_login_says_where_its_end_is() {
        let folder = tempfile::tempdir().unwrap();
        let expiry = |user: Value| log_in(&folder, &user).access().unwrap().expiry();
        let name = "sha256~ungWv48Bz-pBQUDeXa4iI7ADYaOWF3qctBD_YfIAFa0";
        let in_object = Some(LoginExpiry::InObject(name.to_owned()));
        assert_eq!(expiry(json!({"token": "sha256~abc"})), in_object);
        assert_eq!(expiry(json!({"token": jwt(5)})), Some(LoginExpiry::At(at(5))));
        for token in ["opaque", "e30.e30.c2ln", "e30.W10.c2ln", "one.%%%.three"] {
            assert_eq!(expiry(json!({"token": token})), None, "{token}");
        }

        let file = folder.path().join("token");
        for (token, expected) in [("sha256~abc\n".to_owned(), in_object), (jwt(5), None)] {
            std::fs::write(&file, token).unwrap();
            assert_eq!(expiry(json!({"tokenFile": file})), expected);
        }

        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::default();
        params.not_after = rcgen::date_time_ymd(2026, 3, 2);
        let certificate = json!({
            "client-certificate-data": STANDARD.encode(params.self_signed(&key).unwrap().pem()),
            "client-key-data": STANDARD.encode(key.serialize_pem()),
        });
        assert_eq!(expiry(certificate), Some(LoginExpiry::At(at(12 * 60))));
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_longer_login_replaces_one_that_still_works() {
        let folder = tempfile::tempdir().unwrap();
        let connection = log_in(&folder, &json!({"token": jwt(60)}));
        let client = FakeApiServer::healthy().client();
        let cluster = Cluster::from_client_of(&connection, client, Settings::simulated(clock()));
        let cluster = cluster.await.unwrap();
        for (offered, expected) in [(30, Some(60)), (90, Some(90)), (600, None)] {
            log_in(&folder, &json!({"token": jwt(offered)}));
            let end = cluster.login_end_within(Duration::from_secs(7200)).await;
            assert_eq!(end.unwrap(), expected.map(at), "{offered}");
        }
    }
}
