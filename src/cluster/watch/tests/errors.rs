//! Tests error reporting and retries of failing watches.

use kubesup_state::{WatchError, WatchErrorKind};

use super::*;

#[tokio::test]
async fn forbidden_watch_is_isolated_and_recovers_when_granted() {
    let keys = [config_map_key(), WatchKey::Pod];
    script(&keys, |server, mut harness| async move {
        let (mut pods, mut refused, mut held) = (0, 0, Vec::new());
        while pods < 1 || refused < 2 {
            let mut call = server.call().await;
            match (call.is_for("pods"), call.is_watch()) {
                (true, false) => {
                    pods += 1;
                    call.items(&[]).await;
                }
                (true, true) => {
                    call.head(200).await;
                    held.push(call);
                }
                (false, _) => {
                    refused += 1;
                    call.reject(403).await;
                }
            }
        }
        let mut received = [harness.next().await, harness.next().await];
        received.sort_by_key(|update| matches!(update, WatchUpdate::Error { .. }));
        let problem = "cannot watch ConfigMap: shop/conf: 403 forbidden; grant {apiGroups: [\"\"], resources: [configmaps], \
         resourceNames: [\"conf\"], verbs: [list, watch]} (kubesup rbac prints the complete Role)";
        let error_update = WatchUpdate::Error { watch: config_map_key(), error: Some(WatchError { kind: WatchErrorKind::Forbidden, message: problem.into() }) };
        assert_eq!(received, [WatchKey::Pod.update(TypedDelta::Pods(Delta::Reset(vec![]))), error_update]);
        let errors = |all: &Freshness, key| all.watches.get(key).map(|watch| watch.errors);
        assert_eq!(errors(&harness.freshness.borrow(), &WatchKey::Pod), Some(0));
        loop {
            let mut call = server.call().await;
            match (call.is_for("pods"), call.is_watch()) {
                (false, false) => call.items(&[]).await,
                (false, true) => {
                    call.head(200).await;
                    held.push(call);
                    break;
                }
                (true, _) => {
                    call.head(200).await;
                    held.push(call);
                }
            }
        }
        assert_eq!(harness.next_summary().await, "reset ");
        assert_eq!(harness.next_summary().await, "recovered");
    })
    .await;
}

#[tokio::test]
async fn error_lasts_until_watch_is_established() {
    script(&[config_map_key()], |server, mut harness| async move {
        server.list("configmaps").await.items(&[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        server.watch("configmaps").await.reject(403).await;
        harness.expect_error("403").await;
        server.list("configmaps").await.items(&[]).await;
        server.watch("configmaps").await.reject(403).await;
        let _watch = server.list_and_watch("configmaps", &[]).await;
        for expected in ["reset ", "reset ", "recovered"] {
            assert_eq!(harness.next_summary().await, expected);
        }
    })
    .await;
}

#[tokio::test]
async fn down_server_is_signaled_until_first_list() {
    let server = Server::start().await;
    let (address, connection) = (server.address, server.connect(short_timeouts()).await);
    drop(server);
    run_with(&[config_map_key()], connection, |mut harness| async move {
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
async fn error_is_reported_only_when_changed() {
    script(&[config_map_key()], |server, mut harness| async move {
        for code in [503, 503, 401] {
            server.list("configmaps").await.reject(code).await;
        }
        harness.expect_error("503 service unavailable").await;
        harness.expect_error("401 unauthorized").await;
        harness
            .wait_for_freshness(&config_map_key(), |watch| watch.errors >= 3)
            .await;
        assert_eq!(
            harness
                .freshness
                .borrow()
                .watches
                .values()
                .next()
                .unwrap()
                .last_contact,
            None
        );
    })
    .await;
}

#[tokio::test]
async fn backoff_grows_while_lists_fail() {
    script(&[config_map_key()], |server, harness| async move {
        let _keep_alive = harness;
        let mut last: Option<tokio::time::Instant> = None;
        for least in [0, 4, 8, 16, 32, 32] {
            let call = server.list("configmaps").await;
            let delay = last.map_or(Duration::ZERO, |last| last.elapsed());
            assert!(
                delay >= Duration::from_millis(least),
                "{delay:?} < {least} ms"
            );
            last = Some(tokio::time::Instant::now());
            call.reject(500).await;
        }
    })
    .await;
}
