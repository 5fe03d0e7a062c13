//! Tests that kubesup in a Pod keeps Secrets off the disk. `tests/node/secrets.sh` does so with real volumes.

use std::path::Path;

use k8s_openapi::api::core::v1::{Pod, Secret};
use serde_json::{Value, json};

use crate::support::account::{self, ACCOUNT};
use crate::support::api_server::ApiServer;
use crate::support::kubesup::Kubesup;
use crate::support::namespace::{Namespace, POD, minimal_rules};
use crate::support::package::TestDir;
use crate::support::temp_dir_in;

const PASSWORD: &str = "hunter2";

/// A container whose `init` hook prints a password, and whose Pod can use the Secret `s`.
struct Container {
    kubesup: Kubesup,
    _files: [TestDir; 2],
    _namespace: Namespace<'static>,
}

/// Starts a container with its root directory under `parent`. `mount` names a volume for `/etc/secret`.
fn start(parent: &str, annotations: Value, mount: &str, flags: &[&str]) -> Container {
    let namespace = Namespace::new(ApiServer::shared());
    let rule = json!({"apiGroups": [""], "resources": ["secrets"], "verbs": ["list", "watch"]});
    namespace.role(minimal_rules(&[rule]));
    account::make(&namespace);
    namespace
        .put::<Secret>(json!({"metadata": {"name": "s"}, "stringData": {"password": PASSWORD}}));
    namespace.put::<Pod>(json!({
        "metadata": {"name": POD, "labels": {"app.kubernetes.io/name": "demo"}, "annotations": annotations},
        "spec": {
            "nodeName": "node", "serviceAccountName": ACCOUNT,
            "containers": [{"name": "demo", "image": "demo", "volumeMounts": [{"name": mount, "mountPath": "/etc/secret"}]}],
            "volumes": [{"name": "secret", "secret": {"secretName": "s"}}, {"name": "empty", "emptyDir": {}}],
        },
    }));
    namespace.address(POD, "10.1.0.1");
    let (account_files, package) = (TestDir::new(), TestDir::new());
    package
        .write(
            "config/app.conf",
            "{{#if cfg.password}}{{cfg.password}}{{/if}}",
        )
        .write("hooks/init", "#!/bin/sh\nprintf 'hunter%s\\n' 2\n");
    let kubesup = account::in_pod(&namespace, POD, &account_files)
        .root(temp_dir_in(parent).expect("a directory"))
        .package(package.path())
        .args(flags)
        .command(&["sleep", "1000"])
        .start();
    Container {
        kubesup,
        _files: [account_files, package],
        _namespace: namespace,
    }
}

fn has_password(directory: &Path) -> bool {
    let mut entries = std::fs::read_dir(directory).expect("a directory").flatten();
    entries.any(|entry| match entry.file_type().expect("a type") {
        kind if kind.is_dir() => has_password(&entry.path()),
        kind if kind.is_file() => std::fs::read(entry.path())
            .is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(PASSWORD)),
        _ => false,
    })
}

#[test]
#[ignore = "needs an API server, root, a disk at /var/tmp and a tmpfs at /dev/shm: run make test-system"]
fn secret_is_written_only_to_memory_by_default() {
    for (annotations, file) in [
        (json!({"kubesup.dev/files": "secret/s"}), "files/password"),
        (json!({"kubesup.dev/secrets": "s"}), "config/app.conf"),
    ] {
        let refused = start("/var/tmp", annotations.clone(), "empty", &[]);
        refused
            .kubesup
            .wait_readyz("mount an emptyDir with medium: Memory");
        assert!(!has_password(&refused.kubesup.file("../..")));

        for (parent, flags) in [
            ("/dev/shm", &[][..]),
            ("/var/tmp", &["--cache-secrets", "true"]),
        ] {
            let container = start(parent, annotations.clone(), "empty", flags);
            container.kubesup.wait_ready();
            assert_eq!(container.kubesup.read(file), PASSWORD);
        }
    }
}

#[test]
#[ignore = "needs an API server, root, a disk at /var/tmp and a tmpfs at /dev/shm: run make test-system"]
fn output_of_container_with_secret_is_saved_only_in_memory() {
    for (parent, mount, is_saved) in [
        ("/var/tmp", "secret", false),
        ("/var/tmp", "empty", true),
        ("/dev/shm", "secret", true),
    ] {
        let mut container = start(parent, json!({}), mount, &[]);
        let kubesup = &mut container.kubesup;
        kubesup.wait_ready();
        kubesup.signal(15);
        kubesup.wait_exit();
        assert_eq!(
            has_password(&kubesup.file("")),
            is_saved,
            "{parent} {mount}"
        );
        assert_eq!(
            kubesup.file(".history").exists(),
            is_saved,
            "{parent} {mount}"
        );
    }
}
