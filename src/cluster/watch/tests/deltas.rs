//! Tests the conversion of lists and events to deltas.

use super::*;

#[tokio::test]
async fn list_and_events_become_deltas() {
    script(&[config_map_key()], |server, mut harness| async move {
        let list = server.list("configmaps").await;
        assert_eq!(
            list.parameter("fieldSelector"),
            Some("metadata.name%3Dconf")
        );
        let managers = json!([
            {"manager": "kubectl", "time": "2026-03-01T10:00:00Z", "fieldsV1": {"f:data": {}}},
            {"manager": "helm", "time": "2026-02-01T10:00:00Z"},
        ]);
        list.items(&[with(config_map("1", "1"), "managedFields", managers)])
            .await;
        match harness.next().await {
            WatchUpdate::Changed {
                watch: WatchKey::ConfigMap { name },
                change: TypedDelta::ConfigMaps(Delta::Reset(all)),
            } => {
                assert_eq!((name.as_str(), all.len()), ("conf", 1));
                let managers = all.first().unwrap().metadata.managed_fields.clone();
                let managers = managers.expect("the last writer");
                assert_eq!((managers.len(), &managers[0].fields_v1), (1, &None));
            }
            other => panic!("{other:?}"),
        }
        let mut watch = server.watch("configmaps").await;
        assert_eq!(watch.parameter("resourceVersion"), Some("100"));
        assert_eq!(watch.parameter("allowWatchBookmarks"), Some("true"));
        let seconds = watch.parameter("timeoutSeconds").unwrap().parse().unwrap();
        assert!((232..=290).contains(&seconds), "{seconds}");
        watch.head(200).await;
        watch.event("MODIFIED", &config_map("2", "101")).await;
        assert_eq!(harness.next_summary().await, "apply conf=2");
        watch.event("DELETED", &config_map("2", "102")).await;
        assert_eq!(harness.next_summary().await, "delete conf");
    })
    .await;
}

#[tokio::test]
async fn selects_pod_by_name_and_slices_by_service() {
    let keys = [
        WatchKey::Pod,
        WatchKey::EndpointSlices {
            service: "db".into(),
        },
    ];
    script(&keys, |server, mut harness| async move {
        for _ in 0..2 {
            let list = server.call().await;
            if list.is_for("pods") {
                assert_eq!(
                    list.parameter("fieldSelector"),
                    Some("metadata.name%3Dweb-0")
                );
            } else {
                assert!(list.is_for("endpointslices"), "{}", list.target);
                let selector = list.parameter("labelSelector");
                assert_eq!(selector, Some("kubernetes.io%2Fservice-name%3Ddb"));
            }
            list.items(&[]).await;
        }
        let mut received = [harness.next().await, harness.next().await];
        received.sort_by_key(|update| {
            matches!(
                update,
                WatchUpdate::Changed {
                    watch: WatchKey::Pod,
                    ..
                }
            )
        });
        let slices = WatchKey::EndpointSlices {
            service: "db".into(),
        }
        .update(TypedDelta::EndpointSlices(Delta::Reset(vec![])));
        assert_eq!(
            received,
            [
                slices,
                WatchKey::Pod.update(TypedDelta::Pods(Delta::Reset(vec![])))
            ]
        );
    })
    .await;
}

#[tokio::test]
async fn undecodable_object_is_reported_and_not_deleted() {
    script(&[config_map_key()], |server, mut harness| async move {
        let mut watch = server
            .list_and_watch("configmaps", &[config_map("1", "1")])
            .await;
        assert_eq!(harness.next_summary().await, "reset conf=1");
        watch.event("MODIFIED", &broken("101")).await;
        harness
            .expect_error("read ConfigMap: shop/conf: invalid type: integer `7`")
            .await;
        server
            .list("configmaps")
            .await
            .items(&[broken("101")])
            .await;
        let mut watch = server
            .list_and_watch("configmaps", &[config_map("2", "102")])
            .await;
        assert_eq!(harness.next_summary().await, "reset conf=2");
        assert_eq!(harness.next_summary().await, "recovered");
        watch.event("DELETED", &broken("104")).await;
        assert_eq!(harness.next_summary().await, "delete conf");
    })
    .await;
}

#[tokio::test]
async fn incomplete_list_deletes_no_objects() {
    script(&[config_map_key()], |server, mut harness| async move {
        let other = with(config_map("9", "9"), "name", json!("other"));
        let first_page =
            json!({"metadata": {"resourceVersion": "100", "continue": "next"}, "items": [other]});
        server.list("configmaps").await.object(&first_page).await;
        server.list("configmaps").await.reject(500).await;
        harness.expect_error("500").await;
        server.list("configmaps").await.object(&first_page).await;
        server
            .list("configmaps")
            .await
            .items(&[config_map("1", "1")])
            .await;
        assert_eq!(harness.next_summary().await, "reset other=9,conf=1");
    })
    .await;
}
