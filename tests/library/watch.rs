//! Tests the renewal of watches against a real API server. The watches last seconds instead of minutes.

use std::pin::Pin;
use std::time::Duration;

use kubesup_cluster::client;
use kubesup_cluster::timeouts::Timeouts;
use kubesup_state::{Delta, DesiredWatches, PodIdentity, TypedDelta, WatchKey, WatchUpdate};
use serde_json::json;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::support::api_server::{ApiServer, User};
use crate::support::audit::requests;
use crate::support::namespace::Namespace;
use crate::support::{WAIT_TIMEOUT, block_on, wait_until};

const CONFIG: &str = "demo-config";
const WATCH_SECONDS: u32 = 2;
const WATCH_DURATION: Duration = Duration::from_secs(WATCH_SECONDS as u64);

/// The watch of a ConfigMap. It runs only while the test waits for an update.
struct Watch {
    task: Pin<Box<dyn Future<Output = ()>>>,
    updates: mpsc::Receiver<WatchUpdate>,
    _desired: watch::Sender<DesiredWatches>,
}

impl Watch {
    /// Creates the ConfigMap with the greeting `first`, and waits until the watch has listed it.
    fn start(namespace: &Namespace<'_>) -> Watch {
        namespace.grant(&[CONFIG]);
        namespace.config_map(CONFIG, json!({"greeting": "first"}));
        let kubeconfig = namespace.server.kubeconfig(User::Kubesup);
        let access = client::kubeconfig(&kubeconfig).expect("a kubeconfig");
        let timeouts = Timeouts {
            watch_seconds: WATCH_SECONDS..=WATCH_SECONDS,
            ..Timeouts::default()
        };
        let connection = block_on(client::connect(access, timeouts)).expect("a connection");
        let identity = PodIdentity {
            namespace: namespace.name.clone(),
            ..PodIdentity::default()
        };
        let key = WatchKey::ConfigMap {
            name: CONFIG.into(),
        };
        let (desired, desired_receiver) = watch::channel([(key, 1)].into());
        let (sender, updates) = mpsc::channel(16);
        let task = kubesup_cluster::watch::run(
            connection,
            identity,
            desired_receiver,
            sender,
            watch::Sender::default(),
            CancellationToken::new(),
        );
        let mut watch = Watch {
            task: Box::pin(task),
            updates,
            _desired: desired,
        };
        watch.wait_for("first");
        watch
    }

    fn next(&mut self, timeout: Duration) -> Option<WatchUpdate> {
        block_on(async {
            tokio::select! {
                () = &mut self.task => panic!("the watch ended"),
                update = self.updates.recv() => update,
                () = tokio::time::sleep(timeout) => None,
            }
        })
    }

    /// Waits for a greeting, and returns the errors that came before it.
    fn wait_for(&mut self, greeting: &str) -> Vec<String> {
        let mut errors = Vec::new();
        loop {
            let update = self.next(WAIT_TIMEOUT);
            let object = match update.unwrap_or_else(|| panic!("no {greeting} after {errors:?}")) {
                WatchUpdate::Changed {
                    change: TypedDelta::ConfigMaps(Delta::Reset(mut all)),
                    ..
                } => all.remove(0),
                WatchUpdate::Changed {
                    change: TypedDelta::ConfigMaps(Delta::Apply(object)),
                    ..
                } => *object,
                WatchUpdate::Error { error, .. } => {
                    errors.extend(error.map(|error| error.message));
                    continue;
                }
                other => panic!("{other:?}"),
            };
            assert_eq!(object.data.expect("data")["greeting"], greeting);
            return errors;
        }
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn idle_watch_is_renewed_without_list() {
    let namespace = Namespace::new(ApiServer::shared());
    let mut watch = Watch::start(&namespace);
    // The Role may have taken effect after the first attempt.
    namespace.config_map(CONFIG, json!({"greeting": "second"}));
    watch.wait_for("second");
    let before = requests(&namespace, User::Kubesup).len();

    let sent = wait_until(
        "the watch is renewed three times",
        || {
            assert_eq!(watch.next(WATCH_DURATION), None);
            requests(&namespace, User::Kubesup).split_off(before)
        },
        |sent| sent.len() >= 3,
    );

    assert!(
        sent.iter().all(|request| request == "watch configmaps"),
        "{sent:?}"
    );
    namespace.config_map(CONFIG, json!({"greeting": "third"}));
    assert_eq!(watch.wait_for("third"), [""; 0]);
}

/// The stream ends at its timeout, and the next request succeeds, so kube's watcher sees no error.
#[test]
#[ignore = "needs an API server: run make test"]
fn etcd_restore_between_two_watches_triggers_relist() {
    let server = ApiServer::start();
    let namespace = Namespace::new(&server);
    let mut watch = Watch::start(&namespace);
    server.back_up();
    // Advance the `resourceVersion` further than the startup writes of an API server will.
    for number in 0..300 {
        namespace.config_map("other", json!({"number": number.to_string()}));
    }
    namespace.config_map(CONFIG, json!({"greeting": "second"}));
    watch.wait_for("second");
    // On a busy machine, the watch can have failed and listed again. Until it recovers, it reports no repeated error.
    namespace.config_map(CONFIG, json!({"greeting": "recovered"}));
    watch.wait_for("recovered");

    // The test depends on the duration of the watch.
    std::thread::sleep(2 * WATCH_DURATION);
    server.restore();

    let errors = watch.wait_for("first");
    assert!(
        errors[0].contains("the connection was replaced"),
        "{errors:?}"
    );
    namespace.config_map(CONFIG, json!({"greeting": "third"}));
    watch.wait_for("third");
}
