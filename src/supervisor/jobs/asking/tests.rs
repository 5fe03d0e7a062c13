//! Tests for built-in reconfiguration with real signals and connections.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::jobs::Running;
use kubesup_common::settings::Key;
use kubesup_os::process::test_support::{sh, with_processes};
use kubesup_service::test_support::settings;

/// Sends a POST to a server that writes `response` and then writes `repeated` indefinitely.
async fn posted(answer: &'static str, again: &'static str) -> Found {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();
    let serve = async {
        let (mut stream, _) = listener.accept().await.expect("a connection");
        let mut request = vec![0; 1024];
        let length = stream.read(&mut request).await.expect("a request");
        let request = String::from_utf8_lossy(&request[..length]).to_lowercase();
        assert!(
            request.starts_with("post /-/reload http/1.1\r\n"),
            "{request}"
        );
        assert!(request.contains("\r\ncontent-length: 0\r\n"), "{request}");
        let _ = stream.write_all(answer.as_bytes()).await;
        while !again.is_empty() && stream.write_all(again.as_bytes()).await.is_ok() {}
        std::future::pending::<()>().await;
    };
    let asked = async { found(post(Host::Localhost, port, "/-/reload").await) };
    tokio::select! {
        mut found = asked => {
            found.why = found.why.map(|why| why.replace(&port.to_string(), "PORT"));
            found
        }
        () = serve => unreachable!("the server never returns"),
    }
}

#[tokio::test]
async fn post_requires_2xx_and_reports_first_line() {
    for (answer, why) in [
        ("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n", None),
        ("HTTP/1.1 202 Accepted\r\n\r\n", None),
        (
            "HTTP/1.1 302 Found\r\nlocation: /\r\ncontent-length: 0\r\n\r\n",
            Some("status 302 Found"),
        ),
        (
            "HTTP/1.1 500 Oh\r\ncontent-length: 24\r\n\r\n\nline 3: no\u{1b}\nmore\nmore",
            Some("status 500 Internal Server Error: line 3: no\\u{1b}"),
        ),
    ] {
        let found = posted(answer, "").await;
        assert_eq!(found.code, i32::from(why.is_some()), "{answer}");
        let why = why.map(|why| format!("POST /-/reload on port PORT: {why}"));
        assert_eq!(found.why, why, "{answer}");
    }
}

#[tokio::test]
async fn endless_or_stalled_body_is_truncated() {
    let begin = Instant::now();
    let found = posted("HTTP/1.1 500 Oh\r\n\r\n", "no ").await;
    let why = found.why.expect("a reason");
    assert!(
        why.len() < WORDS + 100 && why.contains(": no no no"),
        "{why}"
    );
    let silent = posted("HTTP/1.1 503 Busy\r\ncontent-length: 9\r\n\r\nwait", "").await;
    let why = silent.why.expect("a reason");
    assert!(why.ends_with("503 Service Unavailable: wait"), "{why}");
    assert!(begin.elapsed() < 10 * WORDS_TIME);
}

#[test]
fn reload_signal_is_not_sent_without_handler() {
    with_processes(async |processes| {
        let mut jobs = Jobs::new(processes.clone(), Vec::new(), None);
        let settings = settings(&[(Key::Reconfigure, "signal:HUP")]);
        let why = async |jobs: &Jobs| {
            let asking = jobs.asking(Hook::Reconfigure, &settings);
            asking.expect("a built-in job").await.why
        };
        assert_eq!(why(&jobs).await.as_deref(), Some(GONE), "no main process was started");
        let mut is_main = |pid| {
            jobs.children = vec![Running {
                job: Hook::Run,
                pid,
                killed: false,
                tell_killed: CancellationToken::new(),
            }];
        };

        let unprepared = processes.spawn(&sh("exec sleep 600")).expect("a child");
        is_main(unprepared.pid);
        let refused = why(&jobs).await.expect("a reason");
        assert!(
            refused.contains("cannot send signal 1 (HUP): the main process has not installed a handler"),
            "{refused}"
        );
        assert!(processes.signal(unprepared.pid, 9), "the process is still running");
        unprepared.finished().await;
        assert_eq!(why(&jobs).await.as_deref(), Some(GONE), "the main process has exited");
    });
}
