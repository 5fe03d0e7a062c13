//! Tests the retries of several watches while the API server serves none of them.

use tokio::time::Instant;

use super::*;

/// Half of the initial delay in [`short_timeouts`], which is the shortest delay with jitter.
const SHORTEST_DELAY: Duration = Duration::from_millis(20);

fn keys(count: usize) -> Vec<WatchKey> {
    let key = |number| WatchKey::ConfigMap {
        name: format!("conf-{number}"),
    };
    (0..count).map(key).collect()
}

#[tokio::test]
async fn one_watch_retries_for_all_until_server_serves() {
    const WATCHES: usize = 5;
    const RETRIES: u32 = 10;
    for code in [401, 429, 503] {
        script(&keys(WATCHES), |server, harness| async move {
            let mut harness = harness;
            let scenario = async {
                let mut first = Vec::new();
                while first.len() < WATCHES {
                    first.push(server.list("configmaps").await);
                }
                let began = Instant::now();
                for call in first {
                    call.reject(code).await;
                }
                for _ in 0..RETRIES {
                    server.list("configmaps").await.reject(code).await;
                }
                let elapsed = began.elapsed();
                assert!(elapsed >= SHORTEST_DELAY * RETRIES, "{code}: {elapsed:?}");

                let mut established = Vec::new();
                while established.len() < WATCHES {
                    let mut call = server.call().await;
                    if call.is_watch() {
                        call.head(200).await;
                        established.push(call);
                    } else {
                        call.items(&[]).await;
                    }
                }
            };
            tokio::select! {
                () = scenario => {}
                () = async { while harness.updates.recv().await.is_some() {} } => panic!("the watches ended"),
            }
        })
        .await;
    }
}

#[tokio::test]
async fn retry_after_header_delays_next_attempt() {
    script(&[config_map_key()], |server, mut harness| async move {
        let mut call = server.list("configmaps").await;
        let rejected = Instant::now();
        // API Priority and Fairness responds with plain text.
        call.raw("HTTP/1.1 429 X\r\nConnection: close\r\nRetry-After: 1\r\nContent-Length: 5\r\n\r\nlater")
            .await;
        harness.expect_error("429 too many requests").await;
        let _retry = server.list("configmaps").await;
        let elapsed = rejected.elapsed();
        assert!(elapsed >= Duration::from_secs(1), "{elapsed:?}");
    })
    .await;
}

#[tokio::test]
async fn lease_watch_keeps_own_timing_and_ends_outage() {
    let server = Server::start().await;
    let never = Duration::from_secs(3600);
    let timeouts = Timeouts {
        outage_backoff: never..=never,
        ..short_timeouts()
    };
    let connection = server.connect(timeouts).await;
    run_with(&[config_map_key()], connection, |mut harness| async move {
        server.list("configmaps").await.reject(503).await;
        harness.expect_error("503").await;
        let lease = WatchKey::Lease { name: "web".into() };
        let desired = [(config_map_key(), 1), (lease, 1)];
        harness.desired.send_replace(desired.into());
        for _ in 0..3 {
            server.list("leases").await.reject(503).await;
        }
        let _lease = server.list_and_watch("leases", &[]).await;
        server.list("configmaps").await;
    })
    .await;
}
