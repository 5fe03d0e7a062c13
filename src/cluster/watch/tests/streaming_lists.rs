//! Tests streaming lists and the fallback to regular lists.

use super::*;
use crate::mock_server::Call;

/// Runs the watches for `keys` on a connection that has not yet detected streaming list support.
async fn first<F: Future<Output = ()>>(
    keys: &[WatchKey],
    script: impl FnOnce(Server, Harness) -> F,
) {
    let server = Server::start().await;
    let connection = server.connect_first(short_timeouts()).await;
    run_with(keys, connection, |harness| script(server, harness)).await;
}

/// Expects a streaming list request and sends the response headers.
async fn streamed(server: &Server) -> Call {
    let mut call = server.watch("configmaps").await;
    let parameters = [
        "sendInitialEvents",
        "resourceVersionMatch",
        "allowWatchBookmarks",
        "resourceVersion",
    ];
    assert_eq!(
        parameters.map(|name| call.parameter(name)),
        [Some("true"), Some("NotOlderThan"), Some("true"), None],
        "{}",
        call.target
    );
    call.head(200).await;
    call
}

/// Sends the bookmark that ends a streaming list.
async fn end(watch: &mut Call, version: &str) {
    let annotations = json!({"k8s.io/initial-events-end": "true"});
    let metadata = json!({"resourceVersion": version, "annotations": annotations});
    let bookmark = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
    watch.event("BOOKMARK", &bookmark).await;
}

#[tokio::test]
async fn streaming_list_sends_one_reset_then_continues() {
    first(&[config_map_key()], |server, mut harness| async move {
        let mut watch = streamed(&server).await;
        watch.event("ADDED", &config_map("1", "7")).await;
        let other = with(config_map("9", "9"), "name", json!("other"));
        watch.event("ADDED", &other).await;
        end(&mut watch, "100").await;
        assert_eq!(harness.next_summary().await, "reset conf=1,other=9");
        watch.event("MODIFIED", &config_map("2", "101")).await;
        assert_eq!(harness.next_summary().await, "apply conf=2");
        watch.event("ERROR", &status(410)).await;
        // The next list omits deleted objects.
        let mut watch = streamed(&server).await;
        end(&mut watch, "200").await;
        assert_eq!(harness.next_summary().await, "reset ");
        watch.end().await;
        let watch = server.watch("configmaps").await;
        assert_eq!(watch.parameter("resourceVersion"), Some("200"));
        assert_eq!(watch.parameter("sendInitialEvents"), None);
    })
    .await;
}

#[tokio::test]
async fn streaming_list_with_undecodable_object_deletes_no_objects() {
    first(&[config_map_key()], |server, mut harness| async move {
        let mut watch = streamed(&server).await;
        watch.event("ADDED", &broken("1")).await;
        let other = with(config_map("9", "9"), "name", json!("other"));
        watch.event("ADDED", &other).await;
        end(&mut watch, "100").await;
        assert_eq!(harness.next_summary().await, "apply other=9");
        harness.expect_error("read ConfigMap").await;
        watch.event("MODIFIED", &config_map("2", "102")).await;
        assert_eq!(harness.next_summary().await, "apply conf=2");
        assert_eq!(harness.next_summary().await, "recovered");
        let mut watch = streamed(&server).await;
        watch.event("ADDED", &config_map("2", "102")).await;
        end(&mut watch, "102").await;
        assert_eq!(harness.next_summary().await, "reset conf=2");
    })
    .await;
}

#[tokio::test]
async fn unsupported_streaming_is_detected_once_without_error() {
    for code in [400, 422] {
        let keys = [config_map_key(), WatchKey::Pod];
        first(&keys, |server, mut harness| async move {
            let call = server.call().await;
            assert_eq!(call.parameter("sendInitialEvents"), Some("true"));
            call.reject(code).await;
            let mut established = Vec::new();
            while established.len() < 2 {
                let mut call = server.call().await;
                assert_eq!(call.parameter("sendInitialEvents"), None, "{}", call.target);
                if call.is_watch() {
                    call.head(200).await;
                    established.push(call);
                } else {
                    call.items(&[]).await;
                }
            }
            for _ in 0..2 {
                let update = harness.next().await;
                assert!(!matches!(update, WatchUpdate::Error { .. }), "{update:?}");
            }
        })
        .await;
    }
}

#[tokio::test]
async fn stalled_or_invalid_stream_uses_regular_list() {
    for garbage in [false, true] {
        first(&[config_map_key()], |server, mut harness| async move {
            let mut watch = streamed(&server).await;
            watch.event("ADDED", &config_map("1", "7")).await;
            if garbage {
                watch.chunk("<html>\n").await;
            }
            let list = [config_map("2", "8")];
            let _watch = server.list_and_watch("configmaps", &list).await;
            assert_eq!(harness.next_summary().await, "reset conf=2");
        })
        .await;
    }
}

#[tokio::test]
async fn forbidden_watch_uses_regular_list() {
    first(&[config_map_key()], |server, mut harness| async move {
        server.watch("configmaps").await.reject(403).await;
        server
            .list("configmaps")
            .await
            .items(&[config_map("1", "7")])
            .await;
        assert_eq!(harness.next_summary().await, "reset conf=1");
    })
    .await;
}

#[tokio::test]
async fn interrupted_stream_uses_regular_list_once() {
    first(&[config_map_key()], |server, mut harness| async move {
        let mut watch = streamed(&server).await;
        watch.event("ADDED", &config_map("1", "7")).await;
        watch.end().await;
        let mut watch = server
            .list_and_watch("configmaps", &[config_map("2", "8")])
            .await;
        assert_eq!(harness.next_summary().await, "reset conf=2");
        watch.event("ERROR", &status(410)).await;
        end(&mut streamed(&server).await, "100").await;
        assert_eq!(harness.next_summary().await, "reset ");
    })
    .await;
}

#[tokio::test]
async fn restarted_server_gets_only_streaming_lists_despite_403() {
    first(&[config_map_key()], |server, mut harness| async move {
        let mut watch = streamed(&server).await;
        watch.event("ADDED", &config_map("1", "7")).await;
        end(&mut watch, "100").await;
        assert_eq!(harness.next_summary().await, "reset conf=1");
        let address = server.address;
        drop((server, watch));
        while !harness.next_summary().await.contains("connection refused") {}
        let server = Server::at(address).await;
        // The server has not loaded its RBAC rules yet.
        server.watch("configmaps").await.reject(403).await;
        while !harness.next_summary().await.contains("403") {}
        let mut watch = streamed(&server).await;
        end(&mut watch, "200").await;
        assert_eq!(harness.next_summary().await, "reset ");
        assert_eq!(harness.next_summary().await, "recovered");
    })
    .await;
}
