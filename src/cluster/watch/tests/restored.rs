//! Tests watches after etcd is restored from a backup.

use super::*;

/// Responds to a ConfigMap list at `version`.
async fn listed_at(server: &Server, version: &str, items: &[Value]) {
    let call = server.list("configmaps").await;
    let list = call.list_at(version, items).to_string();
    call.page("200 OK", &list).await;
}

#[tokio::test]
async fn watch_ahead_of_server_relists_restored_content() {
    script(&[config_map_key()], |server, mut harness| async move {
        let mut watch = server
            .list_and_watch("configmaps", &[config_map("1", "99")])
            .await;
        assert_eq!(harness.next_summary().await, "reset conf=1");
        watch.event("MODIFIED", &config_map("2", "207")).await;
        assert_eq!(harness.next_summary().await, "apply conf=2");
        drop(watch);
        let mut silent = server.watch("configmaps").await;
        assert_eq!(silent.parameter("resourceVersion"), Some("207"));
        let before = harness.last_contact(&config_map_key());
        silent.head(200).await;
        // This watch would receive no events until the server reaches version 207 again.
        let probe = server.list("configmaps").await;
        assert_eq!(
            probe.parameter("fieldSelector"),
            Some("metadata.name%3Dconf")
        );
        assert_eq!(
            harness.last_contact(&config_map_key()),
            before,
            "an unverified watch does not count as contact"
        );
        probe.respond_with_version("150").await;
        listed_at(&server, "150", &[config_map("1", "99")]).await;
        let mut summary = harness.next_summary().await;
        while summary.starts_with("error: ") || summary == "recovered" {
            summary = harness.next_summary().await;
        }
        assert_eq!(summary, "reset conf=1");
        let mut watch = server.watch("configmaps").await;
        assert_eq!(watch.parameter("resourceVersion"), Some("150"));
        watch.head(200).await;
        watch.event("MODIFIED", &config_map("3", "151")).await;
        let mut summary = harness.next_summary().await;
        while summary == "recovered" {
            summary = harness.next_summary().await;
        }
        assert_eq!(summary, "apply conf=3");
    })
    .await;
}

#[tokio::test]
async fn detected_restore_relists_all_watches() {
    let keys = [config_map_key(), WatchKey::Pod];
    script(&keys, |server, mut harness| async move {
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
        // Only the ConfigMap watch receives a newer version.
        for watch in &mut established {
            if watch.is_for("configmaps") {
                watch.event("ADDED", &config_map("2", "207")).await;
            }
        }
        drop(established);
        let (mut held, mut lists) = (Vec::new(), Vec::new());
        while lists.len() < 2 {
            let mut call = server.call().await;
            if call.is_watch() {
                call.head(200).await;
                held.push(call);
            } else if call.parameter("limit") == Some("1") {
                call.respond_with_version("150").await;
            } else {
                lists.push(call.is_for("pods"));
                let list = call.list_at("150", &[]).to_string();
                call.page("200 OK", &list).await;
            }
        }
        lists.sort_unstable();
        assert_eq!(lists, [false, true], "each watch relists once");
        harness
            .wait_for_freshness(&WatchKey::Pod, |watch| watch.relists == 1)
            .await;
        harness
            .wait_for_freshness(&config_map_key(), |watch| watch.relists == 1)
            .await;
    })
    .await;
}

#[tokio::test]
async fn watches_resume_after_one_probe_without_restore() {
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
        drop(established);
        let (mut held, mut probes) = (Vec::new(), 0);
        while held.len() < 2 {
            let mut call = server.call().await;
            if call.is_watch() {
                assert_eq!(call.parameter("resourceVersion"), Some("100"));
                call.head(200).await;
                held.push(call);
            } else {
                call.respond_with_version("180").await;
                probes += 1;
            }
        }
        let soon = Duration::from_millis(500);
        while let Ok(call) = tokio::time::timeout(soon, server.call()).await {
            call.respond_with_version("180").await;
            probes += 1;
        }
        assert_eq!(probes, 1);
    })
    .await;
}
