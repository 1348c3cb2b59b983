//! The stylesheet, the scripts and the icons, compiled in.

use std::sync::LazyLock;

use http::header::CACHE_CONTROL;
use http::{HeaderValue, StatusCode};

use crate::call::{HttpReply, reply};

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

pub(super) fn asset(name: &str) -> HttpReply {
    let (media, content) = match name {
        "page.css" => ("text/css; charset=utf-8", STYLE),
        "page.js" => ("text/javascript; charset=utf-8", SCRIPT),
        "login.js" => ("text/javascript; charset=utf-8", LOGIN_SCRIPT),
        "icon.svg" => ("image/svg+xml", ICON),
        "icon-alert.svg" => ("image/svg+xml", ALERT_ICON),
        _ => return reply(StatusCode::NOT_FOUND, "text/plain", "no such file\n"),
    };
    let mut answer = reply(StatusCode::OK, media, content);
    let cache = HeaderValue::from_static("max-age=31536000, immutable");
    answer.headers_mut().insert(CACHE_CONTROL, cache);
    answer
}
