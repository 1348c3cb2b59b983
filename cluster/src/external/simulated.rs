//! Transports that reach nothing but the simulator.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::future::BoxFuture;
use http::{Request, Uri, header};
use kube::Client;
use serde::Deserialize;
use serde_json::json;
use windlass_engine::ActivityError;

use super::{HostTransport, HttpTransport, SshCommand};
use crate::command::CommandOutput;
use crate::error::{ApiCall, CallFailure};
use crate::http_client::Endpoint;
use crate::openstack::CloudAccess;
use crate::plain_http::PlainHttp;
use crate::transport::ApiTransport;

const HOSTS_PATH: &str = "/sim/hosts";

pub(super) struct SimulatedHosts;

#[derive(Deserialize)]
struct SimulatedOutput {
    stdout: String,
    /// For output that is not text.
    stdout_base64: Option<String>,
    stderr: String,
    code: i32,
}

impl HostTransport for SimulatedHosts {
    fn has_ssh(&self) -> bool {
        true
    }

    fn run<'a>(
        &'a self,
        api: &'a ApiTransport,
        command: SshCommand<'a>,
    ) -> BoxFuture<'a, Result<CommandOutput, CallFailure>> {
        let request = Request::post(format!("{HOSTS_PATH}/{}/commands", command.address))
            .header(header::CONTENT_TYPE, "application/json")
            .body(json!({ "words": command.words }).to_string().into());
        Box::pin(async move {
            let body = send(api, "create", command.address, request).await?;
            let SimulatedOutput { stdout, stdout_base64, stderr, code } =
                serde_json::from_slice(&body)
                    .map_err(|error| CallFailure::Unreadable(error.to_string()))?;
            let stdout = stdout_base64.map_or(Ok(stdout.into_bytes()), |it| STANDARD.decode(it));
            Ok(CommandOutput {
                stdout: stdout.map_err(|error| CallFailure::Unreadable(error.to_string()))?,
                stderr: stderr.into_bytes(),
                code,
            })
        })
    }

    fn port_is_open<'a>(
        &self,
        api: Option<&'a ApiTransport>,
        address: SocketAddr,
        _: Duration,
    ) -> BoxFuture<'a, Option<bool>> {
        let request = Request::get(format!("{HOSTS_PATH}/{}/{}", address.ip(), address.port()))
            .body(Vec::new());
        Box::pin(async move { Some(send(api?, "get", address.ip(), request).await.is_ok()) })
    }
}

async fn send(
    api: &ApiTransport,
    verb: &'static str,
    address: IpAddr,
    request: http::Result<Request<Vec<u8>>>,
) -> Result<Vec<u8>, CallFailure> {
    let request = request.map_err(|error| CallFailure::NotSent(error.to_string()))?;
    let call = ApiCall {
        verb,
        group: String::new(),
        resource: "hosts".to_owned(),
        namespace: None,
        name: Some(address.to_string()),
    };
    api.exchange_with_simulator(call, request).await.map_err(|error| error.failure)
}

/// One in-process service answers for every address. The user's credentials are never read.
pub(super) struct InMemoryHttp(pub(super) Client);

impl HttpTransport for InMemoryHttp {
    fn client(&self, _: Endpoint) -> BoxFuture<'_, Result<Client, String>> {
        Box::pin(async { Ok(self.0.clone()) })
    }

    fn mounted_api(&self, path: &str) -> Option<Client> {
        let client = self.0.clone();
        let path = path.to_owned();
        let service = tower::service_fn(move |mut request: Request<kube::client::Body>| {
            let client = client.clone();
            let uri = format!("{path}{}", request.uri()).parse();
            async move {
                *request.uri_mut() = uri?;
                Ok::<_, tower::BoxError>(client.send(request).await?)
            }
        });
        Some(Client::new(service, "default"))
    }

    fn is_api_server(&self, _: &ApiTransport, _: &Uri) -> bool {
        true
    }

    fn check_encrypted(&self, _: &PlainHttp, _: &str) -> Result<(), String> {
        Ok(())
    }

    fn read_token(&self, _: &str) -> Result<Option<String>, String> {
        Ok(None)
    }

    fn cloud_access<'a>(&self, _: &'a str) -> BoxFuture<'a, Result<CloudAccess, ActivityError>> {
        let message = "no OpenStack cloud is configured for this cluster";
        Box::pin(async move { Err(ActivityError::permanent("no-cloud", message)) })
    }
}
