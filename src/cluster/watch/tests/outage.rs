//! Tests how watches recover from an outage.

use super::*;

#[tokio::test]
async fn reconnecting_watches_wait_for_first_response() {
    let keys = [config_map_key(), WatchKey::Pod];
    script(&keys, |server, harness| async move {
        let _keep_alive = harness;
        let mut established = Vec::new();
        while established.len() < 2 {
            let mut call = server.call().await;
            if call.is_watch() {
                call.head(200).await;
                established.push(call);
            } else {
                call.items(&[]).await;
            }
        }
        for watch in established {
            watch.end().await;
        }
        let mut first = server.call().await;
        let soon = Duration::from_millis(500);
        let early = tokio::time::timeout(soon, server.call()).await;
        assert!(
            early.is_err(),
            "a second request arrived before the first response"
        );
        first.head(200).await;
        // Both watches share one version probe.
        let calls = [server.call().await, server.call().await];
        let watches = calls.iter().filter(|call| call.is_watch()).count();
        assert_eq!(watches, 1);
    })
    .await;
}

#[tokio::test]
async fn pending_version_probe_is_reported() {
    let server = Server::start().await;
    let timeouts = Timeouts {
        response: Duration::from_secs(15),
        ..short_timeouts()
    };
    let connection = server.connect(timeouts).await;
    run_with(&[config_map_key()], connection, |mut harness| async move {
        let watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        drop(watch);
        let mut watch = server.watch("configmaps").await;
        watch.head(200).await;
        let probe = server.list("configmaps").await;
        while !harness
            .next_summary()
            .await
            .contains("to report its resourceVersion")
        {}
        probe.respond_with_version("100").await;
        assert_eq!(harness.next_summary().await, "recovered");
    })
    .await;
}

/// A delay that outlasts any test.
const FOREVER: Duration = Duration::from_secs(3600);

#[tokio::test]
async fn any_response_ends_outage_backoff() {
    let timeouts = Timeouts {
        backoff: FOREVER..=FOREVER,
        reconnect_period: FOREVER,
        ..short_timeouts()
    };
    script_during_outage(timeouts, |address, plain, mut harness| async move {
        harness.expect_error("connection refused").await;
        let server = Server::at(address).await;
        let version = async { plain.apiserver_version().await.is_ok() };
        let (_, call) = tokio::join!(version, async {
            server.call().await.reject(404).await;
            server.list("configmaps").await
        });
        call.items(&[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
    })
    .await;
}

#[tokio::test]
async fn one_watch_reconnects_while_others_wait() {
    let server = Server::start().await;
    let timeouts = Timeouts {
        response: Duration::from_secs(15),
        ..short_timeouts()
    };
    let (address, connection) = (server.address, server.connect(timeouts).await);
    drop(server);
    let keys = [config_map_key(), WatchKey::Pod];
    run_with(&keys, connection, |mut harness| async move {
        for key in [config_map_key(), WatchKey::Pod] {
            harness
                .wait_for_freshness(&key, |watch| watch.errors > 0)
                .await;
        }
        // A watch's first failure can take over the reconnect role. The role is stable after one more attempt by each
        // watch.
        let settled = harness.freshness.wait_for(|fresh| {
            fresh
                .watches
                .values()
                .map(|watch| watch.errors)
                .sum::<u64>()
                >= 4
        });
        settled.await.unwrap();
        let server = Server::at(address).await;
        let first = server.call().await;
        // Longer than the connect gate's permit wait.
        let soon = Duration::from_millis(1500);
        let early = tokio::time::timeout(soon, server.call()).await;
        assert!(
            early.is_err(),
            "a second request arrived before the first response"
        );
        first.items(&[]).await;
        let _second = server.call().await;
    })
    .await;
}

#[tokio::test]
async fn down_server_is_signaled_until_first_list() {
    script_during_outage(short_timeouts(), |address, _, mut harness| async move {
        harness.expect_error("connection refused").await;
        for _ in 0..2 {
            assert_eq!(harness.next().await, WatchUpdate::ServerUnreachable);
        }
        let server = Server::at(address).await;
        let watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        drop((watch, server));
        while !harness.next_summary().await.contains("connection refused") {}
        let failed = harness.freshness.borrow().watches[&config_map_key()].errors;
        harness
            .wait_for_freshness(&config_map_key(), |watch| watch.errors > failed + 1)
            .await;
        assert!(
            harness.updates.try_recv().is_err(),
            "no further update after the first list"
        );
    })
    .await;
}

#[tokio::test]
async fn outage_does_not_increase_error_backoff() {
    let timeouts = Timeouts {
        backoff: Duration::from_millis(20)..=FOREVER,
        ..short_timeouts()
    };
    script_during_outage(timeouts, |address, _, mut harness| async move {
        harness
            .wait_for_freshness(&config_map_key(), |watch| watch.errors >= 7)
            .await;
        let server = Server::at(address).await;
        server.list("configmaps").await.reject(403).await;
        let rejected_at = tokio::time::Instant::now();
        server.list("configmaps").await.items(&[]).await;
        // The backoff is 20 ms after the first error, but would be 2.56 s ±80% after seven errors.
        assert!(
            rejected_at.elapsed() < Duration::from_millis(1500),
            "{:?}",
            rejected_at.elapsed()
        );
        harness.expect_error("connection refused").await;
    })
    .await;
}
