//! A proxy that gives the API server's answers the simulated time as their `Date`. A run with windows
//! compares that header with its own clock, which is fast here. All else passes unchanged.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::Result;
use http::{Request, Response, header};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use kube::client::Body;
use tokio::net::TcpListener;
use windlass_sim::SimClock;

/// Serves on loopback until the runtime ends, with the login of `client`.
pub async fn serve(client: kube::Client, clock: SimClock) -> Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    let answer = service_fn(move |request| forward(client.clone(), clock.clone(), request));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            stream.set_nodelay(true).expect("it is a TCP socket");
            // windlass reports a connection that fails.
            let stream = TokioIo::new(stream);
            tokio::spawn(http1::Builder::new().serve_connection(stream, answer.clone()));
        }
    });
    Ok(address)
}

async fn forward(
    client: kube::Client,
    clock: SimClock,
    request: Request<Incoming>,
) -> Result<Response<Body>> {
    let (mut head, body) = request.into_parts();
    head.headers.remove(header::HOST);
    let body = Body::from(body.collect().await?.to_bytes());
    let mut response = client.send(Request::from_parts(head, body)).await?;
    let date = clock.now().format("%a, %d %b %Y %T GMT").to_string();
    response.headers_mut().insert(header::DATE, date.parse()?);
    Ok(response)
}
