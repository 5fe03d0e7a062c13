//! Tests recovery from interrupted, expired and stalled watches.

use super::*;
use crate::mock_server::Call;

/// Ends a watch with `interrupt`, and expects an error with this text, a new list and a recovery.
async fn assert_relists<F: Future<Output = ()>>(expected: &str, interrupt: impl FnOnce(Call) -> F) {
    script(&[config_map_key()], |server, mut harness| async move {
        let watch = server
            .list_and_watch("configmaps", &[config_map("1", "1")])
            .await;
        assert_eq!(harness.next_summary().await, "reset conf=1");
        interrupt(watch).await;
        harness.expect_error(expected).await;
        let _watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        assert_eq!(harness.next_summary().await, "recovered");
        harness
            .wait_for_freshness(&config_map_key(), |watch| watch.relists == 1)
            .await;
    })
    .await;
}

#[tokio::test]
async fn error_event_triggers_relist() {
    for (code, expected) in [(410, "410 gone"), (500, "500 internal server error")] {
        assert_relists(expected, |mut watch| async move {
            watch.event("ERROR", &status(code)).await;
        })
        .await;
    }
}

#[tokio::test]
async fn early_end_without_error_triggers_relist() {
    assert_relists("the watch ended early", Call::end).await;
}

#[tokio::test]
async fn closed_connection_triggers_relist() {
    assert_relists("lost: ", |watch| async { drop(watch) }).await;
}

#[tokio::test]
async fn unresponsive_server_is_reported_and_retried() {
    let server = Server::start().await;
    let timeouts = Timeouts {
        response: Duration::from_secs(1),
        list: Duration::from_secs(2),
        ..short_timeouts()
    };
    let connection = server.connect(timeouts).await;
    run_with(&[config_map_key()], connection, |mut harness| async move {
        let silent = server.list("configmaps").await;
        harness.expect_error("no response from").await;
        silent.disconnected().await;
        let mut half = server.list("configmaps").await;
        half.head(200).await;
        half.chunk(r#"{"items":["#).await;
        harness.expect_error("was incomplete after 2s").await;
        half.disconnected().await;
        server.list("configmaps").await.items(&[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
    })
    .await;
}

#[tokio::test]
async fn bookmark_updates_last_contact() {
    script(&[config_map_key()], |server, mut harness| async move {
        let mut watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        watch.event("ADDED", &config_map("1", "101")).await;
        assert_eq!(harness.next_summary().await, "apply conf=1");
        let before = harness.last_contact(&config_map_key());
        let bookmark = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"resourceVersion": "200"}});
        watch.event("BOOKMARK", &bookmark).await;
        harness
            .wait_for_freshness(&config_map_key(), |watch| watch.last_contact > before)
            .await;
    })
    .await;
}
