//! Serves `/`: a one-line status for probes, or a web page for browsers.
//!
//! The page is static and needs no authentication. Its script fetches all data from the API, with the token if
//! required.
//!
//! The script is a set of JavaScript modules without a build step. Each section of the page is a function from the
//! API's responses to elements.

use std::sync::LazyLock;

use axum::body::Bytes;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::HeaderValue;
use kubesup_service::snapshot::Snapshot;
use ring::digest::{SHA256, digest};

use super::auth::Detail;
use super::readiness;
use super::reply::{self, HttpResponse};

/// Returns a one-line status for probes and `curl`.
pub(super) fn line(snapshot: &Snapshot, detail: Detail) -> String {
    let ready = readiness::is_ready(&readiness::checks(snapshot));
    let ready = if ready { "ready" } else { "not ready" };
    match &snapshot.config {
        Some(service) if detail == Detail::All => {
            format!("kubesup: {} is {ready}\n", service.settings.service_group())
        }
        _ => format!("kubesup: {ready}\n"),
    }
}

const DOCUMENT: &str = include_str!("page/index.html");
const STYLE: &str = include_str!("page/page.css");
/// The JavaScript modules. `main.js` starts the page, so it must be the last.
const MODULES: [&str; 13] = [
    include_str!("page/dom.js"),
    include_str!("page/widgets.js"),
    include_str!("page/time.js"),
    include_str!("page/revisions.js"),
    include_str!("page/diff.js"),
    include_str!("page/health.js"),
    include_str!("page/history.js"),
    include_str!("page/failure.js"),
    include_str!("page/banner.js"),
    include_str!("page/configuration.js"),
    include_str!("page/group.js"),
    include_str!("page/api.js"),
    include_str!("page/main.js"),
];

/// Joins the modules into one, by removing their imports. Their top-level names must therefore be unique.
fn script() -> String {
    let mut lines = MODULES.iter().flat_map(|it| it.split_inclusive('\n'));
    let mut script = String::new();
    while let Some(line) = lines.next() {
        let ends_statement = |line: &str| line.trim_end().ends_with(';');
        if !line.starts_with("import ") {
            script.push_str(line);
        } else if !ends_statement(line) {
            lines.find(|line| ends_statement(line));
        }
    }
    script
}

/// Returns the web page.
pub(super) fn response() -> HttpResponse {
    let (document, policy) = &*PAGE;
    reply::page(document.clone(), policy.clone())
}

/// The page with its style and script inlined, and a Content Security Policy that allows only those two and same-origin
/// requests.
static PAGE: LazyLock<(Bytes, HeaderValue)> = LazyLock::new(|| {
    // The source HTML links to the files, so that any web server can serve it during development.
    let script = script();
    let document = DOCUMENT
        .replace(
            r#"<link rel="stylesheet" href="page.css">"#,
            &format!("<style>{STYLE}</style>"),
        )
        .replace(
            r#"<script type="module" src="main.js"></script>"#,
            &format!(r#"<script type="module">{script}</script>"#),
        );
    let hash = |text: &str| STANDARD.encode(digest(&SHA256, text.as_bytes()));
    let policy = format!(
        "default-src 'none'; script-src 'sha256-{}'; style-src 'sha256-{}'; connect-src 'self'; img-src data:; \
         frame-ancestors 'none'; base-uri 'none'; form-action 'none'",
        hash(&script),
        hash(STYLE)
    );
    let policy = HeaderValue::try_from(policy);
    (
        document.into(),
        policy.expect("invariant: base64 is a valid header value"),
    )
});

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_is_self_contained_and_avoids_html_injection() {
        let document = std::str::from_utf8(&PAGE.0).expect("text");
        assert!(document.contains(STYLE) && document.contains(&script()));
        // The SVG namespace URI is never fetched.
        let document = document.replace("http://www.w3.org/2000/svg", "");
        // Absolute links would break behind `kubectl proxy`.
        assert!(!document.contains("href=\"/"));
        for pattern in [
            " src=",
            "http:",
            "https:",
            "import ",
            ".js'",
            "url(",
            "innerHTML",
            "outerHTML",
            "insertAdjacent",
            "document.write",
            "eval(",
        ] {
            assert!(!document.contains(pattern), "{pattern}");
        }
    }
}
