//! What the monitoring Routes lead to. In memory there are no hosts, so the path tells the Route.

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderValue, Method, Request, header};
use hyper::body::Incoming;

use super::incoming::route_of;
use super::reply::{self, Reply};
use super::request::header_text;
use super::service::{ApiService, ConnectionLost};
use super::{alertmanager, prometheus, token};
use crate::audit::ReadKey;
use crate::monitoring::Monitoring;
use crate::scenario::MonitoringFailure;
use crate::store::ApiError;
use crate::store::resources::ROUTES;
use crate::world::routes::{ALERTMANAGER, MONITORING, THANOS};

/// The router's page for a Route without endpoints.
const UNAVAILABLE: &str = "<html><body><h1>Application is not available</h1></body></html>\n";

impl ApiService {
    /// Handles a request that arrived at a Route's own port.
    pub(crate) async fn handle_route(
        &self,
        route: &str,
        request: Request<Incoming>,
    ) -> Result<Reply, ConnectionLost> {
        if route_of(request.uri().path()) == Some(route) {
            self.handle(request).await
        } else {
            Ok(reply::error(&ApiError::no_such_path()))
        }
    }

    /// Plays the router, the proxy that checks tokens, and the server behind them.
    pub(super) fn answer_route(
        &self,
        monitoring: &Monitoring,
        route: &str,
        parts: &Parts,
        body: &Bytes,
    ) -> Result<Reply, ConnectionLost> {
        let store = self.store();
        let path = parts.uri.path();
        self.audit().read(ReadKey {
            verb: parts.method.as_str().to_lowercase(),
            resource: path.to_owned(),
            unpaged: false,
        });
        if store.get(&ROUTES, Some(MONITORING), route).is_none()
            || monitoring.fails(MonitoringFailure::Unreachable)
            || route == ALERTMANAGER && monitoring.fails(MonitoringFailure::AlertmanagerDown)
        {
            return Ok(page(503, "text/html", UNAVAILABLE));
        }
        if !self.is_authenticated(parts) {
            return Ok(page(401, "text/plain", "Unauthorized\n"));
        }
        if monitoring.fails(MonitoringFailure::Forbidden) {
            return Ok(page(403, "text/plain", "Forbidden\n"));
        }
        if route == THANOS {
            let reply = prometheus::answer(monitoring, path, parts, body, store.clock().now());
            return Ok(reply.unwrap_or_else(|error| reply::error(&error)));
        }
        let mut state = monitoring.state();
        let reply = alertmanager::answer(&mut state.alertmanager, store, parts, body);
        if parts.method != Method::GET && state.replies_to_lose > 0 {
            state.replies_to_lose -= 1;
            return Err(ConnectionLost::Reset);
        }
        Ok(reply)
    }

    fn is_authenticated(&self, parts: &Parts) -> bool {
        let given = header_text(&parts.headers, header::AUTHORIZATION);
        let now = self.store().clock().now();
        let is_issued = |token: &str| {
            // A real control plane in front of the store issues tokens that are unknown here.
            self.store().delegates_pods() || token::is_valid(token, now)
        };
        given.strip_prefix("Bearer ").is_some_and(is_issued)
            || self.auth().is_login(&parts.headers, now)
    }
}

fn page(code: u16, media: &'static str, text: &str) -> Reply {
    reply::raw(code, text.into(), HeaderValue::from_static(media))
}
