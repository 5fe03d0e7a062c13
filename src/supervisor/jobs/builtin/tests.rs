//! Tests for built-in reconfiguration with real signals and connections.

use kubesup_os::process::test_support::{sh, until, with_processes};
use kubesup_service::test_support::settings;
use kubesup_settings::Key;
use kubesup_settings::signal::KILL;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::jobs::Running;

/// Sends a POST to a server that writes `response` and then writes `repeated` indefinitely.
async fn posted(response: &'static str, repeated: &'static str) -> ProbeResult {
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
        let _ = stream.write_all(response.as_bytes()).await;
        while !repeated.is_empty() && stream.write_all(repeated.as_bytes()).await.is_ok() {}
        std::future::pending::<()>().await;
    };
    let url = Url {
        is_https: false,
        host: kubesup_settings::supervision::Host::Localhost,
        port,
        path: "/-/reload".to_owned(),
    };
    let posting = async { to_probe_result(post(&url, None).await) };
    tokio::select! {
        mut result = posting => {
            result.reason = result.reason.map(|reason| reason.replace(&port.to_string(), "PORT"));
            result
        }
        () = serve => unreachable!("the server never returns"),
    }
}

#[tokio::test]
async fn post_requires_2xx_and_reports_first_line() {
    for (response, reason) in [
        ("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n", None),
        ("HTTP/1.1 202 Accepted\r\n\r\n", None),
        (
            "HTTP/1.1 302 Found\r\nlocation: /\r\ncontent-length: 0\r\n\r\n",
            Some("status 302 Found"),
        ),
        (
            "HTTP/1.1 500 Oh\r\ncontent-length: 24\r\n\r\n\nline 3: no\u{1b}\nmore\nmore",
            Some("status 500 Internal Server Error: \u{2e04}line 3: no\u{1b}\u{2e05}"),
        ),
    ] {
        let result = posted(response, "").await;
        assert_eq!(result.code, i32::from(reason.is_some()), "{response}");
        let reason =
            reason.map(|reason| format!("POST \u{2e04}/-/reload\u{2e05} on port PORT: {reason}"));
        assert_eq!(result.reason, reason, "{response}");
    }
}

#[tokio::test]
async fn endless_or_stalled_body_is_truncated() {
    let begin = Instant::now();
    let result = posted("HTTP/1.1 500 Oh\r\n\r\n", "no ").await;
    let reason = result.reason.expect("a reason");
    assert!(
        reason.len() < MAX_BODY_BYTES + 100 && reason.contains(": \u{2e04}no no no"),
        "{reason}"
    );
    let silent = posted("HTTP/1.1 503 Busy\r\ncontent-length: 9\r\n\r\nwait", "").await;
    let reason = silent.reason.expect("a reason");
    assert!(
        reason.ends_with("503 Service Unavailable: \u{2e04}wait…\u{2e05}"),
        "{reason}"
    );
    assert!(begin.elapsed() < 10 * BODY_TIMEOUT);
}

#[test]
fn reload_signal_requires_running_main_process() {
    with_processes(async |processes| {
        let mut jobs = Jobs::new(processes.clone(), Vec::new(), None);
        let settings = settings(&[(Key::Reconfigure, "signal:HUP")]);
        let reason = async |jobs: &Jobs| {
            let builtin = jobs.builtin(Hook::Reconfigure, &settings, None);
            builtin.expect("a built-in job").await.reason
        };
        assert_eq!(
            reason(&jobs).await.as_deref(),
            Some(NOT_RUNNING),
            "no main process was started"
        );
        let mut is_main = |pid| {
            jobs.children = vec![Running {
                job: Hook::Run,
                pid,
                killed: false,
                kill_token: CancellationToken::new(),
            }];
        };

        let main = processes.spawn(&sh("exec sleep 600")).expect("a child");
        is_main(main.pid);
        assert_eq!(reason(&jobs).await, None);
        main.finished().await;
        assert_eq!(
            reason(&jobs).await.as_deref(),
            Some(NOT_RUNNING),
            "the main process has exited"
        );
    });
}

#[test]
fn group_signal_reaches_child_of_main_process() {
    const CHILD: &str = "trap 'touch signaled' HUP; touch ready; while :; do sleep 0.05; done";
    with_processes(async |processes| {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().display();
        let script = format!("cd {path}; ({CHILD}) & trap '' HUP; exec sleep 600");
        let main = processes.spawn(&sh(&script)).expect("a child");
        let name = || std::fs::read_to_string(format!("/proc/{}/comm", main.pid));
        until(|| dir.path().join("ready").exists()).await;
        until(|| name().is_ok_and(|name| name == "sleep\n")).await;
        let mut jobs = Jobs::new(processes.clone(), Vec::new(), None);
        jobs.children = vec![Running {
            job: Hook::Run,
            pid: main.pid,
            killed: false,
            kill_token: CancellationToken::new(),
        }];
        let given = [
            (Key::Reconfigure, "signal:HUP"),
            (Key::SignalTarget, "group"),
        ];
        let builtin = jobs.builtin(Hook::Reconfigure, &settings(&given), None);
        assert_eq!(builtin.expect("a built-in job").await.reason, None);
        until(|| dir.path().join("signaled").exists()).await;
        processes.signal_group(main.pid, KILL);
        main.finished().await;
    });
}
