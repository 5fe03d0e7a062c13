//! Tests the limits on response size and rebuild frequency.

use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::Now;
use kubesup_service::history::{Difference, History, Kind, RenderRecord};
use kubesup_state::WatchKey;
use serde_json::json;

use super::fixture::demo;
use super::*;

const MAX_BODY: usize = 1024 * 1024;

fn many(count: usize) -> Vec<String> {
    let line = |number| format!("ConfigMap shop/demo-config: key.{number}: no such key\u{1}\"");
    (0..count).map(line).collect()
}

fn at(seconds: u64) -> Now {
    Now {
        mono: Duration::from_secs(seconds),
        wall: 1_700_000_000 + seconds,
    }
}

/// Returns a history of changes with many errors and long lines.
fn busy_history() -> History {
    let mut history = History::default();
    for edit in 0..150 {
        let mut rejections = many(500);
        rejections[0] = format!("edit {edit}");
        rejections[1] = "\u{1}".repeat(50_000);
        history.record_render(
            RenderRecord {
                cause: "x".repeat(100_000),
                differences: (0..50)
                    .map(|key| Difference {
                        object: "ConfigMap shop/demo-config".to_owned(),
                        key: Some(format!("{key}").repeat(300)),
                        file: None,
                        change: Kind::Changed,
                        diff: Vec::new(),
                        is_user_edit: true,
                    })
                    .collect(),
                rejections,
                ..RenderRecord::default()
            },
            at(edit),
        );
    }
    history
}

#[tokio::test]
async fn native_responses_are_truncated_to_1_mib() {
    let mut snapshot = demo().snapshot();
    snapshot.config_errors = many(80_000);
    snapshot.pending = many(80_000);
    snapshot.status.pid = None;
    snapshot.status.reconfigure_failure = Some("\u{1}".repeat(3_000_000));
    let view = Arc::make_mut(&mut snapshot.observed);
    view.problems = many(80_000)
        .into_iter()
        .map(|pod| kubesup_state::Problem::NoAddress { pod })
        .collect();
    let warning = kubesup_state::Warning {
        kind: kubesup_state::WarningKind::InvalidValue,
        message: "\u{1}".repeat(100_000),
    };
    view.warnings = vec![warning; 100];
    for number in 0..5000 {
        let key = WatchKey::ConfigMap {
            name: format!("config-{number}"),
        };
        view.watch_errors.insert(
            key,
            kubesup_state::WatchError::other("\u{1}".repeat(10_000)),
        );
    }
    let router = TestRouter::with_watches(snapshot, 5000);
    let history = busy_history();
    assert!(history.changes().len() > 5, "{}", history.changes().len());
    router
        .snapshots
        .send_modify(|now| now.history = Arc::new(history));
    for path in [
        "/",
        "/readyz",
        "/readyz?verbose",
        "/v1/status",
        "/v1/history",
    ] {
        let response = router.get(path).await;
        assert!(
            response.body.len() <= MAX_BODY,
            "{path}: {}",
            response.body.len()
        );
    }
    let status = router.get("/v1/status").await.json();
    let rejections = status["configuration"]["rejections"].as_array();
    let last = rejections.expect("a list").last().expect("a line").clone();
    assert_eq!(last, "and 79941 more");
    assert_eq!(status["omitted_watches"], 4900);
    assert!(
        status["last_changes"]
            .as_array()
            .is_some_and(|all| !all.is_empty())
    );
    let readyz = router.get("/readyz?verbose").await;
    assert!(readyz.text().contains("more\n"), "the lists are truncated");
    let history = router.get("/v1/history").await.json();
    let problems = history["changes"][0]["result"]["errors"]
        .as_array()
        .expect("a list");
    assert_eq!(problems.last().expect("a line"), "and 441 more");
    assert_eq!(problems[0], "edit 149");
}

#[tokio::test]
async fn repeated_long_rejection_is_deduplicated() {
    let mut history = History::default();
    for second in 0..3 {
        let rejections = many(80_000);
        let attempt = RenderRecord {
            cause: "ConfigMap shop/demo-config changed".to_owned(),
            rejections,
            ..RenderRecord::default()
        };
        history.record_render(attempt, at(second));
    }
    assert_eq!(history.changes().len(), 1);
}

/// The health check wrote the maximum amount of control characters, and 60 requests read the output.
#[tokio::test]
async fn health_output_is_bounded_and_cached() {
    let text = format!("{}the end", "\u{1}".repeat(64 * 1024));
    let mut snapshot = demo().snapshot();
    snapshot.health_output = Some(Arc::new([text, String::new()]));
    let router = TestRouter::new(snapshot);
    let path = "/services/demo/default/health";
    let first = router.get(path).await;
    assert!(
        first.json()["stdout"]
            .as_str()
            .is_some_and(|text| text.ends_with("the end"))
    );
    assert!(first.body.len() < MAX_BODY / 2, "{}", first.body.len());
    for _ in 0..60 {
        assert_eq!(router.get(path).await.body.as_ptr(), first.body.as_ptr());
    }
}

/// With 10,000 members, a response is built once per change, regardless of the number of requests.
#[tokio::test(start_paused = true)]
async fn large_responses_are_cached_and_rate_limited() {
    crate::test_support::CPU_CLOCK.set(kubesup_os::clock::thread);
    let member = |fixture: fixture::Fixture, number: usize| {
        let address = format!(
            "10.{}.{}.{}",
            number / 65536,
            number / 256 % 256,
            number % 256
        );
        fixture.member(&format!("demo-{number}"), &address, json!({"ready": true}))
    };
    let snapshot = (1..10_000).fold(demo(), member).snapshot();
    let router = TestRouter::new(snapshot.clone());
    let path = "/census";
    let first = router.get(path).await;
    assert!(first.body.len() > 1_000_000, "{path}: {}", first.body.len());
    for query in ["", "?a", "?b=c", "?verbose"] {
        let again = router.get(&format!("{path}{query}")).await;
        assert_eq!(again.body.as_ptr(), first.body.as_ptr(), "{path}{query}");
    }
    // A change of the program's status does not affect group data.
    let mut other = snapshot.clone();
    other.status.restart_count += 1;
    router.snapshots.send_replace(other);
    assert_eq!(
        router.get(path).await.body.as_ptr(),
        first.body.as_ptr(),
        "{path}"
    );
    // A change appears only after the rebuild cooldown.
    let mut other = snapshot.clone();
    let service = other.config.as_deref().cloned();
    other.config = service.map(Arc::new);
    router.snapshots.send_replace(other);
    let again = router.get(path).await;
    assert_eq!(again.body.as_ptr(), first.body.as_ptr(), "{path}");
    tokio::time::advance(Duration::from_mins(1)).await;
    let next = router.get(path).await;
    assert_ne!(next.body.as_ptr(), first.body.as_ptr(), "{path}");
}
