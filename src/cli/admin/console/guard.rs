//! Keeps other sites from using the console through an operator's browser.
//!
//! Invariant: every API call is a JSON POST. Browsers send those cross-origin only with CORS consent, which the console
//! never gives. DNS rebinding is blocked by checking the host name.

use std::net::IpAddr;

use http::header::{self, HeaderName};
use http::uri::Authority;
use http::{HeaderMap, HeaderValue};

use super::api_error::ApiError;

/// Only the console's own files are loaded. With trusted types, a browser refuses to turn any text into markup.
const CONTENT_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

/// Adds the security headers to a response.
pub fn protect(headers: &mut HeaderMap) {
    for (name, value) in [
        ("content-security-policy", CONTENT_POLICY),
        ("x-content-type-options", "nosniff"),
        ("referrer-policy", "same-origin"),
        ("cross-origin-opener-policy", "same-origin"),
        ("cross-origin-resource-policy", "same-origin"),
        ("cache-control", "no-store"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
}

/// Validates the `Host` header, to prevent DNS rebinding.
pub fn check_host(headers: &HeaderMap, names: &[String]) -> Result<(), ApiError> {
    let authority = text(headers, header::HOST).parse::<Authority>();
    let authority = authority.map_err(|_| ApiError::invalid("the request names no host"))?;
    let host = authority.host();
    let is_address = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    let mut known = names.iter().map(String::as_str).chain(["localhost"]);
    if is_address || known.any(|name| name.eq_ignore_ascii_case(host)) {
        return Ok(());
    }
    Err(ApiError::forbidden(format!(
        "the console is not known as {host}: use its address, or start it with --hostName"
    )))
}

/// Checks that a call is JSON, and is same-origin or has no `Origin` header.
pub fn check_call(headers: &HeaderMap) -> Result<(), ApiError> {
    let origin = text(headers, header::ORIGIN).split_once("://").map(|(_, authority)| authority);
    if headers.contains_key(header::ORIGIN) && origin != Some(text(headers, header::HOST)) {
        return Err(ApiError::forbidden(
            "the call comes from another site, or a proxy has changed its Host header",
        ));
    }
    match text(headers, header::CONTENT_TYPE).split(';').next() {
        Some("application/json") => Ok(()),
        _ => Err(ApiError::forbidden("a call needs Content-Type: application/json")),
    }
}

/// Returns the session's bearer token. Cookies are avoided because browsers send them automatically, to every port.
pub fn token(headers: &HeaderMap) -> &str {
    text(headers, header::AUTHORIZATION).strip_prefix("Bearer ").unwrap_or_default()
}

fn text(headers: &HeaderMap, name: HeaderName) -> &str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
