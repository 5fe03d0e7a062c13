//! Tests recovery from interrupted, expired and stalled watches.

use super::*;

#[tokio::test]
async fn expired_event_triggers_relist_that_shows_deletions() {
    script(&[config_map_key()], |server, mut harness| async move {
        let mut watch = server
            .list_and_watch("configmaps", &[config_map("1", "1")])
            .await;
        assert_eq!(harness.next_summary().await, "reset conf=1");
        watch.event("ERROR", &status(410)).await;
        server.list("configmaps").await.items(&[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        harness
            .wait_for_freshness(&config_map_key(), |watch| watch.relists == 1)
            .await;
    })
    .await;
}

#[tokio::test]
async fn expired_status_triggers_relist() {
    script(&[config_map_key()], |server, mut harness| async move {
        server
            .list("configmaps")
            .await
            .items(&[config_map("1", "1")])
            .await;
        assert_eq!(harness.next_summary().await, "reset conf=1");
        server.watch("configmaps").await.reject(410).await;
        let _watch = server
            .list_and_watch("configmaps", &[config_map("1", "1")])
            .await;
        assert_eq!(harness.next_summary().await, "reset conf=1");
    })
    .await;
}

#[tokio::test]
async fn repeated_expiry_is_reported() {
    script(&[config_map_key()], |server, mut harness| async move {
        for _ in 0..2 {
            server.list("configmaps").await.items(&[]).await;
            assert_eq!(harness.next_summary().await, "reset ");
            server.watch("configmaps").await.reject(410).await;
        }
        harness.expect_error("410 gone; relisting").await;
    })
    .await;
}

#[tokio::test]
async fn resumes_from_last_version_after_partial_event() {
    script(&[config_map_key()], |server, mut harness| async move {
        let mut watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        watch.event("ADDED", &config_map("1", "107")).await;
        assert_eq!(harness.next_summary().await, "apply conf=1");
        watch
            .chunk(r#"{"type":"MODIFIED","object":{"metadata":{"na"#)
            .await;
        drop(watch);
        let mut watch = server.watch("configmaps").await;
        assert_eq!(watch.parameter("resourceVersion"), Some("107"));
        watch.head(200).await;
        server
            .list("configmaps")
            .await
            .respond_with_version("107")
            .await;
        watch.event("MODIFIED", &config_map("2", "108")).await;
        // Depending on how the disconnect is detected, an error and a recovery may come first.
        let mut observed = harness.next_summary().await;
        while observed.starts_with("error: ") || observed == "recovered" {
            observed = harness.next_summary().await;
        }
        assert_eq!(observed, "apply conf=2");
    })
    .await;
}

#[tokio::test]
async fn invalid_stream_data_triggers_relist() {
    script(&[config_map_key()], |server, mut harness| async move {
        let mut watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        watch.chunk("<html>\n").await;
        harness.expect_error("is invalid").await;
        let mut watch = server
            .list_and_watch("configmaps", &[config_map("1", "1")])
            .await;
        assert_eq!(harness.next_summary().await, "reset conf=1");
        assert_eq!(harness.next_summary().await, "recovered");
        watch.event("ERROR", &status(500)).await;
        harness.expect_error("500 internal server error").await;
        server.list("configmaps").await.items(&[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
    })
    .await;
}

#[tokio::test]
async fn unresponsive_server_is_reported_and_retried() {
    script(&[config_map_key()], |server, mut harness| async move {
        let silent = server.list("configmaps").await;
        harness.expect_error("no response from").await;
        silent.disconnected().await;
        let mut half = server.list("configmaps").await;
        half.head(200).await;
        half.chunk(r#"{"items":["#).await;
        harness.expect_error("was incomplete after 2 s").await;
        half.disconnected().await;
        server.list("configmaps").await.items(&[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
    })
    .await;
}

#[tokio::test]
async fn immediately_closed_watch_restarts_after_delay() {
    script(&[config_map_key()], |server, harness| async move {
        let _keep_alive = harness;
        let list = server.list("configmaps").await;
        // The client starts timing later, at the first watch request.
        let began = tokio::time::Instant::now();
        list.items(&[]).await;
        let mut first = server.watch("configmaps").await;
        first.head(200).await;
        first.end().await;
        let _second = server.watch("configmaps").await;
        assert!(
            began.elapsed() >= short_timeouts().steady,
            "{:?}",
            began.elapsed()
        );
    })
    .await;
}

#[tokio::test]
async fn bookmark_updates_last_contact() {
    script(&[config_map_key()], |server, mut harness| async move {
        let mut watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        let observed = |harness: &Harness| {
            let all = harness.freshness.borrow();
            all.watches.get(&config_map_key()).and_then(|watch| watch.last_contact)
        };
        let before = tokio::time::Instant::now();
        let bookmark = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"resourceVersion": "200"}});
        watch.event("BOOKMARK", &bookmark).await;
        watch.end().await;
        let watch = server.watch("configmaps").await;
        assert_eq!(watch.parameter("resourceVersion"), Some("200"));
        assert!(observed(&harness).is_some_and(|at| at >= before));
    })
    .await;
}
