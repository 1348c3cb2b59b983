//! Accepts connections, within limits on their number and their time. `axum::serve` has neither
//! these limits nor TLS, so this module passes each connection to hyper itself.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use windlass_runner::Failure;

use super::listener::{Arrival, BoundListener, ByteStream};
use super::router;
use super::site::Site;

/// For each listener; further ones wait. Leaves the worker half of the usual 1,024 open files.
const MOST_CONNECTIONS: usize = 256;

/// For the TLS handshake, for a request's headers, and between two requests.
const HEADER_LIMIT: Duration = Duration::from_secs(10);

/// Proxies add large cookies and tokens.
const LARGEST_HEADERS: usize = 64 * 1024;

/// Frees the place of a client that has stopped reading, and makes a stream log in again.
const LONGEST_CONNECTION: Duration = Duration::from_hours(1);

/// For the request that is under way when its connection must end.
const GRACE: Duration = Duration::from_secs(2);

/// After a failed `accept`, which usually means that no file can be opened.
const ACCEPT_PAUSE: Duration = Duration::from_millis(250);

/// Serves until the site stops.
pub(crate) async fn accept(site: Arc<Site>, listener: BoundListener) -> Result<(), Failure> {
    let socket = listener.listen()?;
    let app = router::app(site.clone());
    let mut connections = JoinSet::new();
    let mut stopping = pin!(site.stopping());
    let mut is_failing = false;
    loop {
        tokio::select! {
                    () = &mut stopping => break,
                    // A panic has been printed, and has closed only its own connection.
                    Some(_) = connections.join_next() => {}
                    accepted = socket.accept(), if connections.len() < MOST_CONNECTIONS => match accepted {
                        Ok((stream, local)) => {
                            is_failing = false;
                            let arrival = listener.arrival(local);
        connections.spawn(serve(site.clone(), app.clone(), stream, arrival));
                        }
                        Err(error) => {
                            if !std::mem::replace(&mut is_failing, true) {
                                site.tracker.log(&format!("can't accept a connection: {error}"));
                            }
                            sleep(ACCEPT_PAUSE).await;
                        }
                    },
                }
    }
    let drained = async { while connections.join_next().await.is_some() {} };
    if timeout(GRACE, drained).await.is_err() {
        tracing::debug!("closing connections that are still busy");
    }
    Ok(())
}

async fn serve(site: Arc<Site>, app: Router, mut stream: Box<dyn ByteStream>, arrival: Arrival) {
    let tls = site.credentials.read().tls.clone();
    if let Some(tls) = tls.filter(|_| arrival.is_encrypted) {
        let handshake = timeout(HEADER_LIMIT, tls.accept(stream)).await;
        match handshake.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(encrypted) => stream = Box::new(encrypted),
            Err(error) => return tracing::debug!(%error, "TLS handshake failed"),
        }
    }
    let app = TowerToHyperService::new(app);
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(arrival.clone());
        app.call(request)
    });
    let mut connection = pin!(
        http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEADER_LIMIT)
            .max_buf_size(LARGEST_HEADERS)
            .serve_connection(TokioIo::new(stream), service)
    );
    let outcome = tokio::select! {
        outcome = &mut connection => outcome,
        _ = timeout(LONGEST_CONNECTION, site.stopping()) => {
            connection.as_mut().graceful_shutdown();
            timeout(GRACE, connection).await.unwrap_or(Ok(()))
        }
    };
    if let Err(error) = outcome {
        tracing::debug!(%error, "connection failed");
    }
}
