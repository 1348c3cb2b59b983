//! The axum application: all routes, behind the middleware of `guards.rs`.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use windlass_runner::unblocked;

use super::site::Site;
use super::{events, guards, session};
use crate::tracker::Tracker;
use crate::{api, metrics, page};

/// A request passes `check_request`, the router, `require_login` and `limit_body`, in that order.
pub(super) fn app(site: Arc<Site>) -> Router {
    let routes = routes(site.clone())
        .layer(from_fn(guards::limit_body))
        .layer(from_fn(guards::require_login));
    // A router's own layers run after it has chosen a route. `check_request` normalizes the path,
    // so it has to wrap the whole router.
    Router::new().fallback_service(routes).layer(from_fn_with_state(site, guards::check_request))
}

/// Every route requires a login, unless `guards::is_public` lists it.
fn routes(site: Arc<Site>) -> Router {
    let monitoring = Router::new()
        // `GET /healthz` says whether the server lives, and needs no token.
        .route("/healthz", get(async || "ok\n"))
        // `GET /readyz` says whether the server can work, and needs no token.
        .route("/readyz", get(readiness))
        // `GET /metrics` has the metrics, in Prometheus' text format.
        .route("/metrics", get(scrape))
        // `GET /events` is a stream of server-sent events. `change` has a `run` and its `seq`,
        // and `reload` means that you must read everything again.
        .route("/events", get(events::stream))
        .method_not_allowed_fallback(async || guards::wrong_method("GET").text())
        .with_state(site);
    let browser = Router::new()
        .route("/assets/{name}", get(page::asset))
        .route("/login", get(session::continue_to_page).post(session::log_in))
        .route("/logout", post(session::log_out))
        .route("/name", post(session::rename))
        .method_not_allowed_fallback(page::not_found);
    page::routes()
        .merge(api::routes())
        .layer(from_fn(read_journal))
        .merge(monitoring)
        .merge(browser)
}

async fn readiness(State(site): State<Arc<Site>>) -> (StatusCode, &'static str) {
    if site.tracker.is_worker_responsive() {
        (StatusCode::OK, "ok\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "not ready\n")
    }
}

async fn scrape(State(site): State<Arc<Site>>, Extension(tracker): Extension<Tracker>) -> Response {
    ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], metrics::render(&tracker, &site.metrics))
        .into_response()
}

/// Middleware for the routes that read the journal. It loads the ended runs first. Reading a
/// history from etcd blocks, so with etcd the handler runs on another thread.
async fn read_journal(
    Extension(tracker): Extension<Tracker>,
    request: Request,
    next: Next,
) -> Response {
    tracker.read_ended().await;
    if !tracker.runner().is_shared() {
        return next.run(request).await;
    }
    let runtime = tokio::runtime::Handle::current();
    unblocked(move || runtime.block_on(next.run(request))).await
}
