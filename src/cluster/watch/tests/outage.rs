//! Tests how watches recover from an outage.

use super::*;

#[tokio::test]
async fn reconnecting_watches_wait_for_first_response() {
    let keys = [config_map_key(), WatchKey::Pod];
    script(&keys, |server, world| async move {
        let _hears_on = world;
        let mut standing = Vec::new();
        while standing.len() < 2 {
            let mut call = server.call().await;
            if call.is_watch() {
                call.head(200).await;
                standing.push(call);
            } else {
                call.items(&[]).await;
            }
        }
        for watch in standing {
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
        answer: Duration::from_secs(15),
        ..impatience()
    };
    let connection = server.connect(timeouts).await;
    beside(&[config_map_key()], connection, |mut world| async move {
        let watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(world.hears().await, "reset ");
        drop(watch);
        let mut watch = server.watch("configmaps").await;
        watch.head(200).await;
        let question = server.list("configmaps").await;
        while !world.hears().await.contains("to report its resourceVersion") {}
        question.answer_at("100").await;
        assert_eq!(world.hears().await, "well");
    })
    .await;
}

/// A delay that outlasts any test.
const FOR_EVER: Duration = Duration::from_secs(3600);

#[tokio::test]
async fn any_response_ends_outage_backoff() {
    let timeouts = Timeouts {
        backoff: FOR_EVER..=FOR_EVER,
        absent: FOR_EVER,
        ..impatience()
    };
    script_in_an_outage(timeouts, |address, plain, mut world| async move {
        world.hears_trouble("connection refused").await;
        let server = Server::at(address).await;
        let version = async { plain.apiserver_version().await.is_ok() };
        let (_, call) = tokio::join!(version, async {
            server.call().await.refuse(404).await;
            server.list("configmaps").await
        });
        call.items(&[]).await;
        assert_eq!(world.hears().await, "reset ");
    })
    .await;
}

#[tokio::test]
async fn one_watch_reconnects_while_others_wait() {
    let server = Server::start().await;
    let timeouts = Timeouts {
        answer: Duration::from_secs(15),
        ..impatience()
    };
    let (address, connection) = (server.address, server.connect(timeouts).await);
    drop(server);
    let keys = [config_map_key(), WatchKey::Pod];
    beside(&keys, connection, |mut world| async move {
        for key in [config_map_key(), WatchKey::Pod] {
            world.fresh(&key, |watch| watch.errors > 0).await;
        }
        // A watch's first failure can take over the reconnect role. The role is stable after one more attempt by each
        // watch.
        let settled = world.freshness.wait_for(|fresh| {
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
        assert!(early.is_err(), "a second request arrived before the first response");
        first.items(&[]).await;
        let _second = server.call().await;
    })
    .await;
}

#[tokio::test]
async fn down_server_is_signaled_until_first_list() {
    script_in_an_outage(impatience(), |address, _, mut world| async move {
        world.hears_trouble("connection refused").await;
        for _ in 0..2 {
            assert_eq!(world.next().await, Observation::ServerAway);
        }
        let server = Server::at(address).await;
        let watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(world.hears().await, "reset ");
        drop((watch, server));
        while !world.hears().await.contains("connection refused") {}
        let failed = world.freshness.borrow().watches[&config_map_key()].errors;
        world
            .fresh(&config_map_key(), |watch| watch.errors > failed + 1)
            .await;
        assert!(world.observations.try_recv().is_err(), "no further update after the first list");
    })
    .await;
}

#[tokio::test]
async fn outage_does_not_increase_error_backoff() {
    let timeouts = Timeouts {
        backoff: Duration::from_millis(20)..=FOR_EVER,
        ..impatience()
    };
    script_in_an_outage(timeouts, |address, _, mut world| async move {
        world
            .fresh(&config_map_key(), |watch| watch.errors >= 7)
            .await;
        let server = Server::at(address).await;
        server.list("configmaps").await.refuse(403).await;
        let refused = tokio::time::Instant::now();
        server.list("configmaps").await.items(&[]).await;
        // The backoff is 20 ms after the first error, but would be 2.56 s ±80% after seven errors.
        assert!(
            refused.elapsed() < Duration::from_millis(1500),
            "{:?}",
            refused.elapsed()
        );
        world.hears_trouble("connection refused").await;
    })
    .await;
}
