//! Sends arbitrary bytes to the HTTP server.

use std::cell::OnceCell;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use kubesup_http::test_support::Api;
use kubesup_http::test_support::fixture::demo;
use kubesup_state::{Document, Sensitivity};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::runtime::{Builder, Runtime};

/// Without this token, a client may learn only liveness and readiness.
const TOKEN: &[u8] = b"sesame";
/// A value in the served configuration that must not leak.
const CONFIG_VALUE: &[u8] = b"hunter2";
/// The maximum size of one response.
const MAX_RESPONSE: usize = 1024 * 1024;

thread_local! {
    /// Leaked, because a runtime cannot be dropped during thread exit.
    static SERVED: OnceCell<&'static (Runtime, Api)> = const { OnceCell::new() };
}

fn served() -> &'static (Runtime, Api) {
    let document = Document {
        object: "ConfigMap shop/demo".to_owned(),
        sensitivity: Sensitivity::Public,
        data: [("greeting".to_owned(), CONFIG_VALUE.into())].into(),
    };
    let snapshot = demo().applied(vec![document]).snapshot();
    let runtime = Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build();
    let api = Api::with_token(snapshot, TOKEN);
    Box::leak(Box::new((runtime.expect("a runtime"), api)))
}

fn has(text: &[u8], part: &[u8]) -> bool {
    text.windows(part.len()).any(|window| window == part)
}

/// Checks that the server responds within its size limit and reveals no configuration without the token.
pub fn check_invariants(input: &[u8]) {
    let responses = SERVED.with(|served_here| {
        let (runtime, api) = served_here.get_or_init(served);
        runtime.block_on(responses(input, api))
    });
    let requests = input.split(|byte| *byte == b'\n').count();
    assert!(
        responses.len() <= requests * MAX_RESPONSE,
        "{}",
        responses.len()
    );
    assert!(
        responses.is_empty() || responses.starts_with(b"HTTP/1."),
        "{}",
        responses.escape_ascii()
    );
    for failure in [b"HTTP/1.1 500", b"HTTP/1.1 502", b"HTTP/1.1 501"] {
        assert!(!has(&responses, failure), "{}", responses.escape_ascii());
    }
    if !has(input, TOKEN) && !has(input, CONFIG_VALUE) {
        assert!(
            !has(&responses, CONFIG_VALUE),
            "{}",
            responses.escape_ascii()
        );
    }
}

/// Returns all response bytes. Streaming responses end after 60 s of paused time.
async fn responses(input: &[u8], api: &Api) -> Vec<u8> {
    let (mut client, server) = tokio::io::duplex(64 * 1024);
    let service = TowerToHyperService::new(api.service());
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new())
        .header_read_timeout(Duration::from_secs(5))
        .max_buf_size(8 * 1024);
    let mut responses = Vec::new();
    let both = async {
        let serving = async { drop(http.serve_connection(TokioIo::new(server), service).await) };
        let requesting = async {
            // The server may close the connection before it reads all input.
            drop(client.write_all(input).await);
            drop(client.read_to_end(&mut responses).await);
        };
        tokio::join!(serving, requesting)
    };
    let _late = tokio::time::timeout(Duration::from_secs(60), both).await;
    responses
}
