//! Routes requests to the cloud services.

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderName, HeaderValue, Method, Response, StatusCode, header};
use serde_json::Value;
use windlass_sim_common::api::{ConnectionLost, ResponseBody};
use windlass_sim_common::seams::CloudServices;

use super::handle::OpenStack;
use super::protocol::{CloudApi, ServiceError, ServiceRequest, ServiceResponse};
use super::state::{CloudRecord, CloudState};
use super::{catalog, compute, identity, load_balancer, network};

fn service_of(path: &str) -> Option<CloudApi> {
    let first = path.split('/').nth(1)?;
    CloudApi::ALL.into_iter().find(|service| service.prefix() == first)
}

/// The base URL for requests without a host.
const NAMELESS: &str = "http://openstack.sim";

impl CloudServices for OpenStack {
    fn serves(&self, path: &str) -> bool {
        service_of(path).is_some()
    }

    fn answer(
        &self,
        parts: &Parts,
        body: &Bytes,
    ) -> Result<Response<ResponseBody>, ConnectionLost> {
        let path = parts.uri.path();
        let Some(service) = service_of(path) else {
            return Err(ConnectionLost::Reset);
        };
        let mutating = service != CloudApi::Identity
            && !matches!(parts.method, Method::GET | Method::HEAD | Method::OPTIONS);
        let now = self.clock.now();
        let (lost, away) = {
            let mut faults = self.faults();
            faults.calls += usize::from(mutating);
            let away = faults.away.iter().any(|(of, from, to)| {
                of.is_none_or(|of| of == service) && (*from..*to).contains(&now)
            });
            (mutating && faults.lost.contains(&faults.calls), away)
        };
        let mut state = self.lock();
        let body: Value = if body.is_empty() {
            Value::Null
        } else {
            serde_json::from_slice(body).unwrap_or(Value::Null)
        };
        let request_id = format!("req-{}", state.id());
        let (code, reply) = if away {
            (503, unavailable())
        } else {
            let answer = self.ask(&mut state, service, parts, &body, &request_id);
            (answer.code, render(&answer))
        };
        for cycle in state.power_cycles.drain(..) {
            self.machines.power_cycle(&cycle, now);
        }
        if mutating {
            let path =
                parts.uri.path_and_query().map_or_else(|| path.to_owned(), ToString::to_string);
            let method = parts.method.to_string();
            state.audit.push(CloudRecord {
                at: now,
                method,
                path,
                body,
                status: code,
                heard: !lost,
            });
        }
        if lost {
            return Err(ConnectionLost::Reset);
        }
        let mut reply = reply;
        if let Ok(id) = HeaderValue::from_str(&request_id) {
            reply.headers_mut().insert("x-openstack-request-id", id);
        }
        Ok(reply)
    }
}

impl OpenStack {
    fn ask(
        &self,
        state: &mut CloudState,
        service: CloudApi,
        parts: &Parts,
        body: &Value,
        request_id: &str,
    ) -> ServiceResponse {
        let whole_path = parts.uri.path();
        let segments: Vec<&str> =
            whole_path.split('/').filter(|part| !part.is_empty()).skip(1).collect();
        let query = form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes())
            .into_owned()
            .collect::<Vec<_>>();
        let base = base(parts);
        let now = self.clock.now();
        let method = &parts.method;
        let path = segments.as_slice();
        let query = query.as_slice();
        let request =
            ServiceRequest { method, path, query, body, base: &base, whole_path, request_id, now };
        let answered = if let Some(versions) = catalog::versions(service, &request) {
            Ok(versions)
        } else if service == CloudApi::Identity {
            identity::answer(state, &request, &parts.headers)
        } else if !identity::is_authorized(state, &parts.headers, now) {
            Err(ServiceError::unauthorized())
        } else {
            match service {
                CloudApi::Identity => Err(ServiceError::no_such_path()),
                CloudApi::Network => network::answer(state, &request),
                CloudApi::LoadBalancer => load_balancer::answer(state, &request),
                CloudApi::Compute => compute::answer(state, &request),
            }
        };
        answered.unwrap_or_else(|refusal| {
            let mut answer = ServiceResponse::new(refusal.code, service.render(&refusal));
            if refusal.code == 401 && service != CloudApi::Identity {
                answer
                    .headers
                    .push(("www-authenticate", format!("Keystone uri=\"{base}/identity\"")));
            }
            answer
        })
    }
}

/// The request's scheme and host. All but in-memory connections use TLS.
fn base(parts: &Parts) -> String {
    if let (Some(scheme), Some(authority)) = (parts.uri.scheme_str(), parts.uri.authority()) {
        return format!("{scheme}://{authority}");
    }
    let host = parts.headers.get(header::HOST).and_then(|host| host.to_str().ok());
    host.map_or_else(|| NAMELESS.to_owned(), |host| format!("https://{host}"))
}

fn render(answer: &ServiceResponse) -> Response<ResponseBody> {
    let body = if answer.body.is_null() { vec![] } else { answer.body.to_string().into_bytes() };
    let mut reply = plain(answer.code, body, "application/json");
    for (name, value) in &answer.headers {
        if let Ok(value) = HeaderValue::from_str(value) {
            reply.headers_mut().insert(HeaderName::from_static(name), value);
        }
    }
    reply
}

/// The proxy's response when no backend is available.
fn unavailable() -> Response<ResponseBody> {
    let page = "<html><body><h1>503 Service Unavailable</h1>\nNo server is available to handle \
         this request.\n</body></html>\n";
    plain(503, page.as_bytes().to_vec(), "text/html")
}

fn plain(code: u16, body: Vec<u8>, media: &'static str) -> Response<ResponseBody> {
    let empty = body.is_empty();
    let mut reply = Response::new(ResponseBody::whole(body));
    *reply.status_mut() = StatusCode::from_u16(code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    if !empty {
        reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(media));
    }
    reply
}
