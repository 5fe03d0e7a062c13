//! Tests that watches start and stop when the desired set changes.

use super::*;

#[tokio::test]
async fn removed_watch_closes_and_clears_error() {
    script(&[config_map_key()], |server, mut world| async move {
        let watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(world.hears().await, "reset ");
        world.wanted.send_replace(Wanted::new());
        watch.gone().await;
        assert_eq!(*world.freshness.borrow(), Freshness::default());

        world.wanted.send_replace([(config_map_key(), 2)].into());
        server.list("configmaps").await.refuse(403).await;
        world.hears_trouble("403").await;
        world.wanted.send_replace(Wanted::new());
        assert_eq!(world.hears().await, "well");
    })
    .await;
}

#[tokio::test]
async fn briefly_removed_watch_relists() {
    script(&[config_map_key()], |server, mut world| async move {
        let watch = server.list_and_watch("configmaps", &[]).await;
        assert_eq!(world.hears().await, "reset ");
        world.wanted.send_replace([(config_map_key(), 2)].into());
        watch.gone().await;
        let _watch = server
            .list_and_watch("configmaps", &[config_map("1", "1")])
            .await;
        assert_eq!(world.hears().await, "reset conf=1");
    })
    .await;
}

#[tokio::test]
async fn watch_clears_error_before_successor_starts() {
    let server = Server::start().await;
    let never = Duration::from_secs(3600);
    let timeouts = Timeouts {
        backoff: never..=never,
        ..impatience()
    };
    let connection = server.connect(timeouts).await;
    let keys = [config_map_key()];
    beside(&keys, connection, |mut world| async move {
        server.list("configmaps").await.refuse(403).await;
        world.hears_trouble("403").await;
        // Let the update channel fill up.
        let pod = (WatchKey::Pod, 1);
        let wanted = |number| [(config_map_key(), number), pod.clone()].into();
        world.wanted.send_replace(wanted(1));
        let mut pods = server.list_and_watch("pods", &[]).await;
        for version in 101..=120 {
            let pod =
                json!({"metadata": {"name": "web-0", "resourceVersion": version.to_string()}});
            pods.event("MODIFIED", &pod).await;
        }
        within("a full channel", async {
            while world.observations.len() < 16 {
                tokio::task::yield_now().await;
            }
        })
        .await;
        world.wanted.send_replace(wanted(2));
        let soon = Duration::from_millis(300);
        let early = tokio::time::timeout(soon, server.call()).await;
        assert!(early.is_err(), "the successor started before the error was cleared");
        while !matches!(
            world.next().await,
            Observation::Trouble { problem: None, .. }
        ) {}
        server.list("configmaps").await.items(&[]).await;
    })
    .await;
}

#[tokio::test]
async fn watches_stop_at_shutdown() {
    script(&[config_map_key()], |server, world| async move {
        let world = world;
        let watch = server.list_and_watch("configmaps", &[]).await;
        world.shutdown.cancel();
        watch.gone().await;
        std::future::pending::<()>().await;
    })
    .await;
}
