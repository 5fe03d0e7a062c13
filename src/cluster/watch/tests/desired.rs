//! Tests that watches start and stop when the desired set changes.

use super::*;

#[tokio::test]
async fn removed_watch_closes_and_clears_error() {
    script(&[config_map_key()], |server, mut harness| async move {
        let watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        harness.desired.send_replace(DesiredWatches::new());
        watch.disconnected().await;
        assert_eq!(*harness.freshness.borrow(), Freshness::default());

        harness.desired.send_replace([(config_map_key(), 2)].into());
        server.list("configmaps").await.reject(403).await;
        harness.expect_error("403").await;
        harness.desired.send_replace(DesiredWatches::new());
        assert_eq!(harness.next_summary().await, "recovered");
    })
    .await;
}

#[tokio::test]
async fn briefly_removed_watch_relists() {
    script(&[config_map_key()], |server, mut harness| async move {
        let watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        harness.desired.send_replace([(config_map_key(), 2)].into());
        watch.disconnected().await;
        let _watch = server
            .list_and_watch("configmaps", &[config_map("1", "1")])
            .await;
        assert_eq!(harness.next_summary().await, "reset conf=1");
    })
    .await;
}

#[tokio::test]
async fn watch_clears_error_before_successor_starts() {
    let server = Server::start().await;
    let never = Duration::from_secs(3600);
    let timeouts = Timeouts {
        backoff: never..=never,
        ..short_timeouts()
    };
    let connection = server.connect(timeouts).await;
    let keys = [config_map_key()];
    run_with(&keys, connection, |mut harness| async move {
        server.list("configmaps").await.reject(403).await;
        harness.expect_error("403").await;
        // Let the update channel fill up.
        let pod = (WatchKey::Pod, 1);
        let desired = |number| [(config_map_key(), number), pod.clone()].into();
        harness.desired.send_replace(desired(1));
        let mut pods = server.list_and_watch("pods", &[]).await;
        for version in 101..=120 {
            let pod =
                json!({"metadata": {"name": "web-0", "resourceVersion": version.to_string()}});
            pods.event("MODIFIED", &pod).await;
        }
        within("a full channel", async {
            while harness.updates.len() < 16 {
                tokio::task::yield_now().await;
            }
        })
        .await;
        harness.desired.send_replace(desired(2));
        let soon = Duration::from_millis(300);
        let early = tokio::time::timeout(soon, server.call()).await;
        assert!(
            early.is_err(),
            "the successor started before the error was cleared"
        );
        while !matches!(harness.next().await, WatchUpdate::Error { error: None, .. }) {}
        server.list("configmaps").await.items(&[]).await;
    })
    .await;
}

#[tokio::test]
async fn watches_stop_at_shutdown() {
    script(&[config_map_key()], |server, harness| async move {
        let harness = harness;
        let watch = server.list_and_watch("configmaps", &[]).await;
        harness.shutdown.cancel();
        watch.disconnected().await;
        std::future::pending::<()>().await;
    })
    .await;
}
