//! Sends arbitrary bytes to the HTTP server.

use std::cell::OnceCell;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::runtime::{Builder, Runtime};

use kubesup_http::test_support::Api;
use kubesup_http::test_support::fixture::demo;
use kubesup_state::{Document, Sensitivity};

/// Without this token, a client may learn only liveness and readiness.
const TOKEN: &[u8] = b"sesame";
/// A value in the served configuration that must not leak.
const SHOWN: &[u8] = b"hunter2";
/// The maximum size of one response.
const MOST: usize = 1024 * 1024;

thread_local! {
    /// Leaked, because a runtime cannot be dropped during thread exit.
    static SERVED: OnceCell<&'static (Runtime, Api)> = const { OnceCell::new() };
}

fn served() -> &'static (Runtime, Api) {
    let document = Document {
        object: "ConfigMap shop/demo".to_owned(),
        sensitivity: Sensitivity::Public,
        data: [("greeting".to_owned(), SHOWN.into())].into(),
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
pub fn hold(input: &[u8]) {
    let answers = SERVED.with(|served_here| {
        let (runtime, api) = served_here.get_or_init(served);
        runtime.block_on(answers(input, api))
    });
    let requests = input.split(|byte| *byte == b'\n').count();
    assert!(answers.len() <= requests * MOST, "{}", answers.len());
    assert!(
        answers.is_empty() || answers.starts_with(b"HTTP/1."),
        "{}",
        answers.escape_ascii()
    );
    for failure in [b"HTTP/1.1 500", b"HTTP/1.1 502", b"HTTP/1.1 501"] {
        assert!(!has(&answers, failure), "{}", answers.escape_ascii());
    }
    if !has(input, TOKEN) && !has(input, SHOWN) {
        assert!(!has(&answers, SHOWN), "{}", answers.escape_ascii());
    }
}

/// Returns all response bytes. Streaming responses end after 60 s of paused time.
async fn answers(input: &[u8], api: &Api) -> Vec<u8> {
    let (mut client, server) = tokio::io::duplex(64 * 1024);
    let service = TowerToHyperService::new(api.service());
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new())
        .header_read_timeout(Duration::from_secs(5))
        .max_buf_size(32 * 1024);
    let mut answers = Vec::new();
    let both = async {
        let serving = async { drop(http.serve_connection(TokioIo::new(server), service).await) };
        let asking = async {
            // The server may close the connection before it reads all input.
            drop(client.write_all(input).await);
            drop(client.read_to_end(&mut answers).await);
        };
        tokio::join!(serving, asking)
    };
    let _late = tokio::time::timeout(Duration::from_secs(60), both).await;
    answers
}
