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
        assert_eq!(received, [WatchKey::Pod.update(Change::Pods(Delta::Reset(vec![]))), error_update]);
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
async fn reestablished_idle_watch_clears_error() {
    script(&[config_map_key()], |server, mut harness| async move {
        let watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(harness.next_summary().await, "reset ");
        let address = server.address;
        drop((watch, server));
        // An error about the short-lived watch may come first.
        let refused = format!("connection refused by {address}; ");
        while !harness.next_summary().await.contains(&refused) {}
        let server = Server::at(address).await;
        let mut watch = server.watch("configmaps").await;
        watch.head(200).await;
        server
            .list("configmaps")
            .await
            .respond_with_version("100")
            .await;
        assert_eq!(harness.next_summary().await, "recovered");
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

#[tokio::test]
async fn retry_after_applies_to_one_attempt() {
    script(&[config_map_key()], |server, mut harness| async move {
        server
            .list("configmaps")
            .await
            .reject_with_retry_after(429, 1)
            .await;
        let throttled_at = tokio::time::Instant::now();
        let again = server.list("configmaps").await;
        let delay = throttled_at.elapsed();
        assert!(delay >= Duration::from_millis(990), "{delay:?}");
        harness
            .expect_error("429 too many requests; retrying")
            .await;
        // A response without `Retry-After` uses the normal backoff.
        again.reject(429).await;
        let refused = tokio::time::Instant::now();
        server.list("configmaps").await.items(&[]).await;
        let delay = refused.elapsed();
        assert!(delay < Duration::from_millis(900), "{delay:?}");
        assert_eq!(harness.next_summary().await, "reset ");
    })
    .await;
}
