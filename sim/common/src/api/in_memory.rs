//! The API server as a `tower::Service`, for clients in the same process.

use std::task::{Context, Poll};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response};
use http_body::Body;
use http_body_util::{BodyExt, Empty};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;

use super::body::ResponseBody;
use super::exec;
use super::reply::Reply;
use super::service::{ApiService, ConnectionLost};

impl<B> tower::Service<Request<B>> for ApiService
where
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    type Response = Response<ResponseBody>;
    type Error = ConnectionLost;
    type Future = BoxFuture<'static, Result<Response<ResponseBody>, ConnectionLost>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ConnectionLost>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let service = self.clone();
        let (parts, body) = request.into_parts();
        let is_upgrade = exec::is_upgrade(&parts);
        let request = Request::from_parts(parts, body);
        if is_upgrade {
            return Box::pin(serve_in_memory(service, request));
        }
        Box::pin(async move { service.handle(request).await })
    }
}

/// Sends a request over an in-memory connection, because only a connection can be upgraded.
async fn serve_in_memory<B>(
    service: ApiService,
    request: Request<B>,
) -> Result<Reply, ConnectionLost>
where
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let (ours, theirs) = tokio::io::duplex(exec::CHUNK_BYTES);
    let handler = service_fn(move |request| {
        let service = service.clone();
        async move { service.handle(request).await }
    });
    let server = hyper::server::conn::http1::Builder::new()
        .serve_connection(TokioIo::new(theirs), handler)
        .with_upgrades();
    tokio::spawn(async move {
        if let Err(error) = server.await {
            tracing::debug!(%error, "an in-memory connection failed");
        }
    });
    let (parts, _) = request.into_parts();
    let request = Request::from_parts(parts, Empty::<Bytes>::new());
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(ours))
        .await
        .map_err(|_| ConnectionLost::Reset)?;
    tokio::spawn(async move {
        if let Err(error) = connection.with_upgrades().await {
            tracing::debug!(%error, "an in-memory connection failed");
        }
    });
    let reply = sender.send_request(request).await.map_err(|_| ConnectionLost::Reset)?;
    let (parts, body) = reply.into_parts();
    let switched = parts.status == http::StatusCode::SWITCHING_PROTOCOLS;
    let body = if switched {
        Bytes::new()
    } else {
        body.collect().await.map_err(|_| ConnectionLost::Reset)?.to_bytes()
    };
    Ok(Response::from_parts(parts, ResponseBody::whole(body)))
}
