use windlass_cluster::Cluster;
use windlass_cluster::http_get::HttpResponse;
use windlass_engine::secrets::scrub_output;

use super::finding::ProbeFinding;
use super::request::{ProbeCredentials, ask, trimmed};
use super::spec::HttpProbe;

/// Probes a URL. No response counts as unhealthy.
pub(super) async fn look(cluster: &Cluster, probe: &HttpProbe) -> ProbeFinding {
    let who = format!("http {}", probe.name());
    let allowed = |url: String| {
        if probe.url_file.is_some() {
            cluster.plain_http().check(&url).map(|()| url)
        } else {
            Ok(url)
        }
    };
    let url = match probe.address().and_then(allowed) {
        Ok(url) => url,
        Err(cause) => return ProbeFinding::unknown(who, cause),
    };
    match ask(
        cluster,
        &url,
        ProbeCredentials { token_file: None, ca_file: probe.ca_file.as_deref() },
    )
    .await
    {
        Ok(answer) => judge(who, probe, &answer),
        Err(cause) => ProbeFinding::unhealthy(who, format!("does not answer: {cause}")),
    }
}

fn judge(who: String, probe: &HttpProbe, answer: &HttpResponse) -> ProbeFinding {
    let code = answer.status.as_u16();
    let body = String::from_utf8_lossy(&answer.body);
    // Error pages echo the requested path.
    let shown = if probe.url_file.is_some() {
        String::new()
    } else {
        format!(": {}", trimmed(&scrub_output(&body)))
    };
    if code != probe.expect_status {
        return ProbeFinding::unhealthy(
            who,
            format!("answered {code}, not {}{shown}", probe.expect_status),
        );
    }
    match &probe.contains {
        Some(text) if !body.contains(text) => {
            ProbeFinding::unhealthy(who, format!("answered {code} without {text:?}{shown}"))
        }
        Some(_) | None => ProbeFinding::healthy(who, format!("answered {code}")),
    }
}

#[cfg(test)]
mod tests {
    use http::StatusCode;

    use super::*;

    #[test]
    fn checks_both_status_and_body() {
        let check = |code: u16, body: &str, expect: &str| {
            let url = "https://shop.example.com/".to_owned();
            let probe = HttpProbe {
                url,
                url_file: None,
                expect_status: 200,
                contains: Some("ready".to_owned()),
                ca_file: None,
            };
            let answer = HttpResponse {
                status: StatusCode::from_u16(code).unwrap(),
                body: body.as_bytes().to_vec(),
            };
            assert_eq!(judge("http shop".to_owned(), &probe, &answer).to_string(), expect);
        };
        check(200, "all ready", "http shop: answered 200");
        check(200, "starting", "http shop: answered 200 without \"ready\": starting");
        check(302, "ready", "http shop: answered 302, not 200: ready");
        check(
            500,
            &"x".repeat(1000),
            &format!("http shop: answered 500, not 200: {}…", "x".repeat(300)),
        );
    }

    #[test]
    fn a_body_does_not_show_a_variable_that_is_named_like_a_secret() {
        windlass_engine::secrets::remember_for_output("harbourmaster");
        let probe = serde_json::json!({"url": "https://shop.example.com/healthz"});
        let probe: HttpProbe = serde_json::from_value(probe).unwrap();
        let answer = HttpResponse {
            status: http::StatusCode::FORBIDDEN,
            body: b"harbourmaster has expired".to_vec(),
        };
        let finding = format!("{:?}", judge("shop".to_owned(), &probe, &answer));
        assert!(finding.contains("REDACTED has expired"), "{finding}");
    }
}
