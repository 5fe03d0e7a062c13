//! Tests this version with the cache that each version has left after a failed edit.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use k8s_openapi::api::core::v1::Secret;
use serde_json::json;

use super::{CONFIG, Container, kill, peers};
use crate::support::namespace::minimal_rules;
use crate::support::package::TestDir;
use crate::support::{block_on, samples, wait_until};

/// The line that the program prints. It has a value from each kind of source.
const OUTPUT: &str = "old example example example 10.1.0.9\n";

fn container() -> Container {
    let mut container = Container::new(json!({
        "kubesup.dev/config": CONFIG,
        "kubesup.dev/secrets": "demo-secret",
        "kubesup.dev/files": "secret/demo-secret",
        "kubesup.dev/env": "secret/demo-secret",
        "kubesup.dev/bind": "db:demo",
    }));
    container.namespace.role(minimal_rules(&[
        json!({"apiGroups": [""], "resources": ["configmaps", "secrets", "services"], "verbs": ["list", "watch"]}),
        json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["list", "watch"]}),
    ]));
    container.namespace.put::<Secret>(
        json!({"metadata": {"name": "demo-secret"}, "stringData": {"word": "example"}}),
    );
    container.package = TestDir::new();
    container
        .package
        .write("config/peers", "{{#each svc.members}}{{sys.ip}} {{/each}}")
        .write("config/values", "{{cfg.greeting}} {{cfg.word}}")
        .write("hooks/reconfigure", "#!/bin/sh\n! grep -q bad {{pkg.svc_config_path}}/values\n")
        .write(
            "hooks/run",
            "#!/bin/sh\necho $(cat {{pkg.svc_config_path}}/values) $(cat {{pkg.svc_files_path}}/word) $word \
             {{bind.db.first.sys.ip}}\nexec sleep 1000\n",
        );
    container
}

fn record(directory: &Path) {
    let container = container();
    let builder = container.kubesup(tempfile::tempdir().expect("a root"));
    let kubesup = builder.env("KUBESUP_CACHE_SECRETS", "true").start();
    kubesup.wait_printed(OUTPUT);
    let state = kubesup.file("../../cache/state");
    wait_until("the state is cached", || state.exists(), |exists| *exists);
    let edit = json!({"greeting": "bad"});
    container.namespace.config_map(CONFIG, edit);
    wait_until(
        "the failure is recorded",
        || kubesup.read("../../cache/handover"),
        |text| text.contains(r#""reload"]"#),
    );
    let root = kill(kubesup, "cache/handover");
    for file in ["state", "handover"] {
        fs::copy(root.path().join("cache").join(file), directory.join(file)).expect("a file");
    }
}

/// Copies a sample, with the namespace and the UIDs of this Pod and its Secret. Only the API server can choose a UID.
fn adopt(sample: &Path, container: &Container, cache: &Path) {
    let read = |file| fs::read_to_string(sample.join(file)).expect("a sample");
    let state = read("state");
    let content = samples::cache_content(&state);
    let (metadata, namespace) = (&content["pod"]["metadata"], container.namespace.name());
    let rename = |text: &str| samples::replace_pod(text, metadata, namespace, &container.uid);
    // A Secret with another UID would count as a possible fix, and cause a retry.
    let cached = &content["cluster_state"]["inputs"]["objects"][0][1]["uid"];
    let secret = block_on(container.namespace.api::<Secret>().get("demo-secret"));
    let uid = secret.expect("a Secret").metadata.uid.expect("a UID");
    let state = rename(&state).replace(cached.as_str().expect("a UID"), &uid);
    DirBuilder::new()
        .mode(0o700)
        .create(cache)
        .expect("a directory");
    fs::write(cache.join("state"), samples::with_checksum(&state)).expect("a file");
    fs::write(cache.join("handover"), rename(&read("handover"))).expect("a file");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn container_starts_offline_and_avoids_failed_edit_in_samples() {
    for sample in samples::of_all_versions("cache", record) {
        let container = container();
        let edit = json!({"greeting": "bad"});
        container.namespace.config_map(CONFIG, edit);
        let root = tempfile::tempdir().expect("a root");
        adopt(&sample, &container, &root.path().join("cache"));
        container.proxy.close();

        let kubesup = container.kubesup(root).start();
        kubesup.wait_ready();
        kubesup.wait_printed(OUTPUT);
        assert_eq!(peers(&kubesup), ["10.1.0.1", "10.1.0.9"]);

        container.proxy.open();
        kubesup.wait_readyz("[+]watches ok");
        kubesup.wait_readyz("failed in a previous container");
        assert_eq!(kubesup.read("config/values"), "old example");
        assert_eq!(kubesup.output(), OUTPUT);
    }
}
