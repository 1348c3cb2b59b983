//! An in-cluster update service. It sits behind the ingress, so its host and CA differ from the
//! API's.

use http::{HeaderValue, Request, Response, StatusCode, header};
use serde_json::{Value, json};
use windlass_sim_common::api::{ResponseBody, UPDATE_SERVICE_PATH};

/// Serves the output of `document` for a channel and architecture.
pub fn answer<B>(
    request: &Request<B>,
    document: &impl Fn(&str, &str) -> Value,
) -> Response<ResponseBody> {
    let query: Vec<(String, String)> =
        form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes())
            .into_owned()
            .collect();
    let parameter =
        |key: &str| query.iter().find(|(known, _)| known == key).map(|(_, value)| value.as_str());
    let media = request
        .headers()
        .get(header::ACCEPT)
        .and_then(|media| media.to_str().ok())
        .unwrap_or("*/*");
    let takes_json =
        ["application/json", "application/*", "*/*"].iter().any(|known| media.contains(known));
    let refusal = |kind: &str, value: &str| json!({ "kind": kind, "value": value }).to_string();
    match parameter("channel") {
        _ if request.uri().path() != UPDATE_SERVICE_PATH => {
            reply(StatusCode::NOT_FOUND, String::new())
        }
        _ if !takes_json => reply(
            StatusCode::NOT_ACCEPTABLE,
            refusal("invalid_content_type", "invalid Content-Type requested"),
        ),
        None => reply(
            StatusCode::BAD_REQUEST,
            refusal("missing_params", "mandatory client parameters missing: channel"),
        ),
        Some(channel) => reply(
            StatusCode::OK,
            document(channel, parameter("arch").unwrap_or("amd64")).to_string(),
        ),
    }
}

fn reply(status: StatusCode, body: String) -> Response<ResponseBody> {
    let mut reply = Response::new(ResponseBody::whole(body));
    *reply.status_mut() = status;
    reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    reply
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_answers_as_cincinnati_does() {
        for (uri, accept, expected) in [
            ("/api/upgrades_info/v1/graph?channel=stable-4.16&arch=multi", "application/json", 200),
            ("/api/upgrades_info/v1/graph?channel=stable-4.16", "*/*", 200),
            ("/api/upgrades_info/v1/graph", "application/json", 400),
            ("/api/upgrades_info/v1/graph?channel=stable-4.16", "text/html", 406),
            ("/apis/config.openshift.io/v1/clusterversions", "application/json", 404),
        ] {
            let request =
                Request::get(uri).header(header::ACCEPT, accept).body(()).expect("a request");
            let reply = answer(&request, &|channel, arch| json!([channel, arch]));
            assert_eq!(reply.status(), expected, "{uri}");
        }
    }
}
