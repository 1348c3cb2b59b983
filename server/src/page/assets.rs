//! The stylesheet, the scripts and the icons, compiled in.

use std::sync::LazyLock;

use axum::extract::Path;
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};

pub(super) const STYLE: &str = include_str!("../../assets/page.css");
const SCRIPT: &str = include_str!("../../assets/page.js");
const LOGIN_SCRIPT: &str = include_str!("../../assets/login.js");
const ICON: &str = include_str!("../../assets/icon.svg");
const ALERT_ICON: &str = include_str!("../../assets/icon-alert.svg");

/// Changes with the content, so browsers may cache the files indefinitely.
pub(super) static VERSION: LazyLock<String> = LazyLock::new(|| {
    let all = [STYLE, SCRIPT, LOGIN_SCRIPT, ICON, ALERT_ICON].concat();
    blake3::hash(all.as_bytes()).to_hex()[..12].to_owned()
});

pub(super) fn address(name: &str) -> String {
    format!("/assets/{name}?v={}", *VERSION)
}

pub(crate) async fn asset(Path(name): Path<String>) -> Response {
    let (media, content) = match name.as_str() {
        "page.css" => ("text/css; charset=utf-8", STYLE),
        "page.js" => ("text/javascript; charset=utf-8", SCRIPT),
        "login.js" => ("text/javascript; charset=utf-8", LOGIN_SCRIPT),
        "icon.svg" => ("image/svg+xml", ICON),
        "icon-alert.svg" => ("image/svg+xml", ALERT_ICON),
        _ => return (StatusCode::NOT_FOUND, "not found\n").into_response(),
    };
    ([(CONTENT_TYPE, media), (CACHE_CONTROL, "max-age=31536000, immutable")], content)
        .into_response()
}
