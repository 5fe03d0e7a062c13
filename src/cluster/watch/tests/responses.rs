//! Tests that invalid and oversized responses are reported and retried with backoff.

use kubesup_os::clock;
use tokio::time::Instant;

use super::*;
use crate::mock_server::Call;

/// Responds to six lists with `respond`, and checks the backoff and the error message.
async fn backs_off<F: Future<Output = ()>>(expected: &str, respond: impl Fn(Call) -> F) {
    script(&[config_map_key()], |server, mut harness| async move {
        let mut last: Option<Instant> = None;
        for least in [0, 4, 8, 16, 32, 32] {
            let call = server.list("configmaps").await;
            let delay = last.map_or(Duration::ZERO, |last| last.elapsed());
            assert!(
                delay >= Duration::from_millis(least),
                "{expected}: {delay:?} < {least} ms"
            );
            last = Some(Instant::now());
            respond(call).await;
        }
        harness.expect_error(expected).await;
    })
    .await;
}

#[tokio::test]
async fn invalid_responses_are_reported_with_backoff() {
    let html = "<html>\u{1b}[2J\nlog in</html>";
    backs_off("200 with text/html instead of JSON", |call| {
        call.page("200 OK\r\nContent-Type: text/html", html)
    })
    .await;
    backs_off("expected value at line 1 column 1 (the body starts with <html>\\u{1b}[2J\\nlog in</html>); check that", |call| {
        call.page("200 OK", html)
    })
    .await;
    backs_off(
        "unexpected status 302 found to http://elsewhere/\\u{9b}x",
        |call| call.page("302 Found\r\nLocation: http://elsewhere/\u{9b}x", ""),
    )
    .await;
    backs_off("unexpected status 101 switching protocols", |call| {
        call.page(
            "101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket",
            "",
        )
    })
    .await;
    backs_off("the body is empty", |call| call.page("200 OK", "")).await;
    backs_off("the body is empty", |call| call.page("204 No Content", "")).await;
    backs_off("EOF while parsing", |call| {
        call.page("200 OK", r#"{"kind":"ConfigMapList","items":[{"#)
    })
    .await;
    let a_status = status(200).to_string();
    backs_off("got a Status (because) instead of ConfigMapList", |call| {
        call.page("200 OK", &a_status)
    })
    .await;
    let others = json!({"kind": "SecretList", "metadata": {"resourceVersion": "1"}, "items": []})
        .to_string();
    backs_off("got a SecretList instead of ConfigMapList", |call| {
        call.page("200 OK", &others)
    })
    .await;
    let versionless = json!({"kind": "ConfigMapList", "metadata": {}, "items": []}).to_string();
    backs_off("has no resourceVersion", |call| {
        call.page("200 OK", &versionless)
    })
    .await;
    backs_off("unexpected Content-Encoding gzip", |call| {
        call.page("200 OK\r\nContent-Encoding: gzip", "\u{1f}")
    })
    .await;
}

#[tokio::test]
async fn empty_list_of_wrong_kind_is_not_deletion() {
    script(&[WatchKey::Pod], |server, mut harness| async move {
        let list =
            json!({"kind": "PodTemplateList", "metadata": {"resourceVersion": "1"}, "items": []});
        server
            .list("pods")
            .await
            .page("200 OK", &list.to_string())
            .await;
        harness
            .expect_error("got a PodTemplateList instead of PodList")
            .await;
    })
    .await;
}

#[tokio::test]
async fn redirect_is_not_followed() {
    let elsewhere = Server::start().await;
    let to = format!("302 Found\r\nLocation: http://{}/api", elsewhere.address);
    tokio::select! {
        () = backs_off("unexpected status 302 found", |call| call.page(&to, "")) => {}
        call = elsewhere.call() => panic!("followed the redirect to {}", call.target),
    }
}

#[tokio::test]
async fn error_response_is_sanitized_and_truncated() {
    script(&[config_map_key()], |server, mut harness| async move {
        let message = format!("no\u{1b}[2J\nFORGED {}", "x".repeat(10_000));
        let long = json!({"kind": "Status", "code": 200, "message": message}).to_string();
        server
            .list("configmaps")
            .await
            .page("409 Conflict", &long)
            .await;
        let summary = harness.next_summary().await;
        let expected = "409 conflict; 127.0.0.1:";
        assert!(
            summary.contains(expected) && summary.contains("responded: no\\u{1b}[2J\\nFORGED xxx"),
            "{summary}"
        );
        assert!(summary.len() < 700, "{} bytes", summary.len());
        let huge = "y".repeat(1 << 20);
        server.list("configmaps").await.page("418 X", &huge).await;
        harness
            .expect_error("responded: the response is too large: the error body exceeds 64 KiB")
            .await;
    })
    .await;
}

#[tokio::test]
async fn watch_error_event_is_sanitized_and_truncated() {
    script(&[config_map_key()], |server, mut harness| async move {
        let mut watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        let mut huge = status(418);
        huge["message"] = json!(format!("\u{1b}{}", "x".repeat(1 << 20)));
        watch.event("ERROR", &huge).await;
        let summary = harness.next_summary().await;
        assert!(
            summary.contains("418") && summary.contains("\\u{1b}xxx") && summary.len() < 700,
            "{summary}"
        );
    })
    .await;
}

#[tokio::test]
async fn oversized_list_is_rejected() {
    script(&[config_map_key()], |server, mut harness| async move {
        let mut call = server.list("configmaps").await;
        call.head(200).await;
        let mebi = "x".repeat(1 << 20);
        call.chunk("{\"kind\":\"").await;
        while call.try_chunk(&mebi).await.is_ok() {}
        harness
            .expect_error("is too large: a list exceeds 8 MiB")
            .await;
    })
    .await;
}

#[tokio::test]
async fn list_with_too_many_pages_is_rejected() {
    script(&[config_map_key()], |server, mut harness| async move {
        let mut pages = 0;
        let reported = loop {
            tokio::select! {
                call = server.list("configmaps") => {
                    pages += 1;
                    let mut list = call.list_at("100", &[]);
                    list["metadata"]["continue"] = json!("more");
                    call.page("200 OK", &list.to_string()).await;
                }
                summary = harness.next_summary() => break summary,
            }
        };
        assert!(reported.contains("a list exceeds 200 pages"), "{reported}");
        assert!(pages <= 202, "{pages}");
    })
    .await;
}

#[tokio::test]
async fn oversized_event_fails_watch() {
    script(&[config_map_key()], |server, mut harness| async move {
        let mut watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        let mebi = "x".repeat(1 << 20);
        watch.chunk("{\"type\":\"").await;
        while watch.try_chunk(&mebi).await.is_ok() {}
        let summary = harness.next_summary().await;
        let (begin, end) = (
            "error: cannot watch ConfigMap: shop/conf: the response from ",
            "a watch event exceeds 8 MiB",
        );
        assert!(
            summary.starts_with(begin) && summary.contains(end),
            "{summary}"
        );
    })
    .await;
}

#[tokio::test]
async fn trickled_event_times_out_without_refreshing_contact() {
    script(&[config_map_key()], |server, mut harness| async move {
        let mut watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        watch.event("ADDED", &config_map("1", "101")).await;
        assert_eq!(harness.next_summary().await, "apply conf=1");
        let contact_before = harness.last_contact(&config_map_key());
        for _ in 0..60 {
            if watch.try_chunk("x").await.is_err() {
                break;
            }
            assert_eq!(harness.last_contact(&config_map_key()), contact_before);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        harness.expect_error("was incomplete after 2 s").await;
    })
    .await;
}

#[tokio::test]
async fn oversized_headers_close_connection() {
    script(&[config_map_key()], |server, mut harness| async move {
        let mut call = server.list("configmaps").await;
        let line = format!("X-Long: {}\r\n", "x".repeat(1 << 12));
        call.raw("HTTP/1.1 200 OK\r\n").await;
        let mut sent = 0;
        while call.try_raw(&line).await.is_ok() {
            sent += line.len();
        }
        // Allow for the socket buffers.
        assert!(sent < 16 << 20, "{sent}");
        harness.expect_error("connection to").await;
    })
    .await;
}

#[tokio::test]
async fn immediately_closed_watches_are_reported_with_backoff() {
    script(&[config_map_key()], |server, mut harness| async move {
        let list = server.list("configmaps").await;
        // Measure from before the first watch request, because a late read would shorten the measured interval.
        let began = Instant::now();
        list.items(&[]).await;
        for least in [0, 100, 260, 420] {
            let mut watch = server.watch("configmaps").await;
            let since = began.elapsed();
            assert!(
                since >= Duration::from_millis(least),
                "{since:?} < {least} ms"
            );
            watch.head(200).await;
            if least > 0 {
                server
                    .list("configmaps")
                    .await
                    .respond_with_version("100")
                    .await;
            }
            watch.end().await;
        }
        assert_eq!(harness.next_summary().await, "reset ");
        harness.expect_error("ended immediately").await;
    })
    .await;
}

#[tokio::test]
async fn event_burst_does_not_starve_other_tasks() {
    // Build the events first, because the client's response timeout is one second.
    let mut lines = String::new();
    for version in 101..10_101 {
        let object = config_map("1", &version.to_string());
        lines += &json!({"type": "MODIFIED", "object": object}).to_string();
        lines.push('\n');
    }
    script(&[config_map_key()], |server, mut harness| async move {
        let mut watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        let mut longest = Duration::ZERO;
        let beat = async {
            loop {
                let began = clock::thread();
                tokio::time::sleep(Duration::from_millis(1)).await;
                longest = longest.max(clock::thread().saturating_sub(began));
            }
        };
        let burst = async {
            let receive = async {
                for _ in 0..10_000 {
                    assert_eq!(harness.next_summary().await, "apply conf=1");
                }
            };
            tokio::join!(watch.chunk(&lines), receive);
        };
        tokio::select! {
            () = beat => {}
            () = burst => {}
        }
        assert!(longest < Duration::from_millis(100), "{longest:?}");
    })
    .await;
}
