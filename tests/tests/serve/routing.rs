//! Unusual and malformed requests, for which axum's defaults differ from what the server promises.

use windlass_engine::Event;
use windlass_tests::served::{Served, synthetic};

use crate::guards::cookie_of;

const HTML: &str = "text/html";
const JSON: &str = "application/json";
const TEXT: &str = "text/plain";

#[test]
fn paths_and_methods_get_their_status_with_and_without_a_login() {
    let mut served = Served::new();
    let run = synthetic::parked(&served.journal(), 1)[0].to_string();
    served.serve(&[]);
    // The request, its status without a login, and its status, type and `Allow` with a login.
    for (line, anonymous, status, media, allow) in [
        ("GET /nowhere", 401, 404, HTML, None),
        ("POST /nowhere", 401, 404, HTML, None),
        ("GET /api", 401, 404, JSON, None),
        ("GET /api/v1/runs/RUN/nowhere", 401, 404, JSON, None),
        ("GET /api/v1/nowhere?x=1", 401, 400, JSON, None),
        ("GET /assets/nowhere.js", 404, 404, TEXT, None),
        ("GET /assets/page.js/more", 401, 404, HTML, None),
        // Only one method of these routes is public.
        ("POST /assets/page.js", 401, 404, HTML, None),
        ("POST /healthz", 401, 405, TEXT, Some("GET")),
        ("GET /login", 401, 303, TEXT, None),
        ("GET /logout", 401, 404, HTML, None),
        // The wrong method.
        ("POST /runs", 401, 404, HTML, None),
        ("POST /events", 401, 405, TEXT, Some("GET")),
        ("POST /api/v1/runs", 401, 405, JSON, Some("GET")),
        ("GET /api/v1/runs/RUN/cancel", 401, 405, JSON, Some("POST")),
        ("HEAD /api/v1/runs/RUN/cancel", 401, 405, JSON, Some("POST")),
        ("PUT /api/v1/runs", 405, 405, JSON, Some("GET, POST")),
        ("OPTIONS *", 405, 405, TEXT, Some("GET, POST")),
        ("HEAD /healthz", 200, 200, TEXT, None),
        ("HEAD /runs/RUN", 401, 200, HTML, None),
        // Other spellings of a path.
        ("GET /healthz/", 200, 200, TEXT, None),
        ("GET /runs/RUN/", 401, 200, HTML, None),
        ("GET /api//v1/runs/", 401, 200, JSON, None),
        ("GET /%61pi/v1/runs", 401, 200, JSON, None),
        ("GET /api%2Fv1%2Fruns", 401, 404, HTML, None),
        // Bad percent escapes, and repeated parameters.
        ("GET /api/v1/runs/%zz", 401, 404, JSON, None),
        ("GET /api/v1/runs/%FF", 401, 404, JSON, None),
        ("GET /runs/%FF", 401, 404, HTML, None),
        ("GET /api/v1/runs?cluster=%FF%", 401, 200, JSON, None),
        ("GET /api/v1/runs?open=true&open=true", 401, 400, JSON, None),
    ] {
        let (method, path) = line.split_once(' ').unwrap();
        let request = served.request(method, &path.replace("RUN", &run));
        let answer = request.send();
        let allowed = allow.filter(|_| anonymous == 405);
        assert_eq!((answer.status, answer.header("allow")), (anonymous, allowed), "{line}");
        let answer = request.bearer(served.token()).send();
        assert_eq!((answer.status, answer.header("allow")), (status, allow), "{line}");
        assert!(answer.header("content-type").unwrap().starts_with(media), "{line}: {answer:?}");
        assert_eq!(answer.header("x-frame-options"), Some("DENY"), "{line}");
    }
}

#[test]
fn a_form_is_read_whatever_its_content_type() {
    let mut served = Served::new();
    let run = synthetic::parked(&served.journal(), 1)[0];
    served.serve(&[]);
    let note = served.request("POST", &format!("/runs/{run}/note")).bearer(served.token());
    let form = note.clone().form(&[]);
    for (request, body, recorded) in [
        (&form, "text=first&text=second", "first"),
        (&form, "text=a+b%0D%0Ac", "a b\nc"),
        (&form, "text=100%+%zz%FF", "100% %zz\u{fffd}"),
        (&note, "text=no+type", "no type"),
        (&note.clone().header("Content-Type", TEXT), "text=plain", "plain"),
    ] {
        assert_eq!(request.clone().body(body).send().status, 303, "{body}");
        let last = served.records(run).pop().unwrap().event;
        assert!(matches!(&last, Event::NoteAdded { text, .. } if text == recorded), "{last:?}");
    }
    for request in [form, served.request("POST", "/login")] {
        assert_eq!(request.body(vec![b'a'; 64 * 1024 + 1]).send().status, 413);
    }
}

#[test]
fn the_login_cookie_is_found_among_other_cookies() {
    let mut served = Served::new();
    served.serve(&[]);
    let login = served.request("POST", "/login").form(&[("token", served.token())]);
    let cookie = cookie_of(&login.send());
    let (name, value) = cookie.split_once('=').unwrap();
    for (header, status) in [
        (format!("a=1; {cookie}; b=2"), 200),
        (format!("nameless;; =x;{cookie}"), 200),
        (format!("{name}=stale; {cookie}"), 200),
        (format!("{cookie}; {name}=stale"), 200),
        (format!("{name}=stale"), 401),
        (format!("{name}0={value}"), 401),
    ] {
        let answer = served.request("GET", "/api/v1/runs").header("Cookie", &header).send();
        assert_eq!(answer.status, status, "{header}");
    }
}
