//! Addresses that the user gives.

use http::Uri;
use windlass_engine::secrets::remember_address;
use windlass_input::limits::LOGIN;

/// The error omits the URL if it may contain a password.
pub fn check_url(text: &str) -> Result<(), String> {
    let url: Uri = text.parse().map_err(|error| format!("{text:?} is not an address: {error}"))?;
    let Some(authority) = url.authority() else {
        return Err(format!("{text:?} is not a complete address; write https://host/path"));
    };
    if authority.as_str().contains('@') {
        let host = authority.host();
        return Err(format!(
            "the address at {host} contains a password, which would end up in the journal; remove \
             it, and use token_file"
        ));
    }
    match url.scheme_str() {
        Some("http" | "https") => Ok(()),
        Some(_) | None => Err(format!("{text:?} is neither an http nor an https address")),
    }
}

/// Reads an address that is a secret. The error does not quote it.
pub fn read_url(file: &str) -> Result<String, String> {
    let url = LOGIN.value(file, "address")?;
    remember_address(&url);
    check_url(&url).map_err(|_| {
        format!("the address in {file} is not valid; write https://host/path, without a user")
    })?;
    Ok(url)
}

/// The server, and the path with its query.
pub fn split_url(url: &str) -> Result<(Uri, String), String> {
    let invalid = |error| format!("the address is not valid: {error}");
    let address: Uri = url.parse().map_err(invalid)?;
    let server = format!(
        "{}://{}",
        address.scheme_str().unwrap_or("https"),
        address.authority().map_or("", |host| host.as_str())
    );
    let query = address.query().map(|query| format!("?{query}"));
    let path = format!("{}{}", address.path(), query.unwrap_or_default());
    Ok((server.parse().map_err(invalid)?, path))
}
