//! Tests `kubesup run -f`, which reads manifests instead of connecting to a cluster.

use std::fs::{self, File};
use std::io::Write as _;
use std::time::Duration;

use crate::support::kubesup::{Builder, Kubesup};
use crate::support::package::{RECONFIGURE, TestDir, demo_package};
use crate::support::wait_until;

/// Writes manifests for the StatefulSet `demo`, its Service and its ConfigMap.
fn manifests(dir: &TestDir, greeting: &str) {
    dir.write(
        "demo.yaml",
        &format!(
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: demo-config}}\ndata:\n  app.toml: |\n    greeting = \"{greeting}\"\n\
             ---\napiVersion: v1\nkind: Service\nmetadata: {{name: demo}}\nspec: {{clusterIP: None}}\n\
             ---\napiVersion: apps/v1\nkind: StatefulSet\nmetadata: {{name: demo}}\n\
             spec:\n  serviceName: demo\n  selector: {{}}\n  template:\n    metadata:\n      annotations: {{kubesup.dev/config: demo-config}}\n\
             \x20   spec:\n      containers: [{{name: demo, env: [{{name: FROM_MANIFEST, value: yes it is}}]}}]\n"
        ),
    );
}

fn local(dir: &TestDir) -> Builder {
    Kubesup::builder().manifests(dir.path())
}

#[test]
fn manifest_edit_reconfigures_program() {
    let dir = demo_package();
    dir.write("hooks/reconfigure", RECONFIGURE);
    manifests(&dir, "hi");
    // The manifest directory is also the package directory.
    let kubesup = local(&dir).start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();
    assert_eq!(kubesup.item()["sys"]["hostname"], "demo-0");

    manifests(&dir, "hey");

    wait_until(
        "the hook has run",
        || kubesup.read("var/reconfigured"),
        |text| text == "greeting=hey\nport=8080\nend\n",
    );
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
fn package_edit_reconfigures_or_restarts_program() {
    let dir = demo_package();
    dir.write("hooks/reconfigure", RECONFIGURE);
    manifests(&dir, "hi");
    let kubesup = local(&dir).start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();

    dir.write("config/app.conf", "another={{cfg.greeting}}\n");
    wait_until(
        "the hook has run",
        || kubesup.read("var/reconfigured"),
        |text| text == "another=hi\nend\n",
    );
    assert_eq!(kubesup.main_pid(), pid);

    dir.write("hooks/run", "#!/bin/sh\nexec sleep 2000\n");
    wait_until("another process", || kubesup.main_pid(), |new| *new != pid);
}

#[test]
fn invalid_manifests_are_ignored_until_fixed() {
    let dir = demo_package();
    dir.write("hooks/reconfigure", RECONFIGURE);
    manifests(&dir, "hi");
    let kubesup = local(&dir).start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();

    dir.write("demo.yaml", "kind: ConfigMap\nmetadata: [\n");
    let report = kubesup.wait_readyz("demo.yaml, line 2: ");
    assert!(report.contains("readyz check passed"), "{report}");
    assert_eq!(
        (kubesup.main_pid(), kubesup.config()["greeting"].as_str()),
        (pid, Some("hi"))
    );

    manifests(&dir, "mended");
    wait_until(
        "the fixed manifest is applied",
        || kubesup.read("var/reconfigured"),
        |text| text.contains("greeting=mended"),
    );
    kubesup.wait_readyz("[+]watches ok");
}

#[test]
fn invalid_manifests_block_startup_until_fixed() {
    let dir = demo_package();
    dir.write("demo.yaml", "kind: [\n");
    let kubesup = local(&dir).start();
    kubesup.wait_readyz("demo.yaml, line 1: ");
    manifests(&dir, "mended");
    kubesup.wait_ready();
    assert_eq!(kubesup.config()["greeting"], "mended");
}

#[test]
fn plan_with_inspec_profile_runs() {
    let dir = demo_package();
    manifests(&dir, "hi");
    dir.write(
        "inspec.yml",
        "name: demo\ntitle: A profile\nversion: 0.1.0\n",
    );
    let kubesup = local(&dir).start();
    kubesup.wait_ready();
}

#[test]
fn command_runs_without_pod_manifest() {
    let dir = TestDir::new();
    let kubesup = local(&dir)
        .flag("--name", "demo")
        .command(&["/bin/sh", "-c", "echo a; exec sleep 1000"])
        .start();
    kubesup.wait_ready();
    kubesup.wait_printed("a\n");
}

#[test]
fn literal_container_env_reaches_program() {
    let dir = demo_package();
    dir.write(
        "hooks/run",
        "#!/bin/sh\necho \"$FROM_MANIFEST\"\nexec sleep 1000\n",
    );
    manifests(&dir, "hi");
    let kubesup = local(&dir).start();
    kubesup.wait_printed("yes it is\n");
}

#[test]
fn slowly_written_manifest_is_loaded_on_close() {
    let dir = demo_package();
    dir.write("hooks/reconfigure", RECONFIGURE);
    manifests(&dir, "hi");
    let kubesup = local(&dir).start();
    kubesup.wait_ready();

    let path = dir.path().join("demo.yaml");
    let whole = fs::read_to_string(&path).expect("a manifest");
    let whole = whole.replace("greeting = \"hi\"", "greeting = \"hey\"");
    // Each partial file is a valid but different set of manifests.
    let mut file = File::create(&path).expect("a file");
    for line in whole.split_inclusive('\n') {
        file.write_all(line.as_bytes()).expect("written");
        // Simulate a slow writer.
        std::thread::sleep(Duration::from_millis(30));
    }
    drop(file);

    let text = wait_until(
        "the hook has run",
        || kubesup.read("var/reconfigured"),
        |text| text.ends_with("end\n"),
    );
    assert_eq!(text, "greeting=hey\nport=8080\nend\n");
}

#[test]
fn new_subdirectory_is_read_when_recursive() {
    let dir = demo_package();
    manifests(&dir, "hi");
    let kubesup = local(&dir).switch("--recursive").start();
    kubesup.wait_ready();
    let map =
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: demo-config}\ndata: {greeting: below}\n";
    dir.write("zz/map.yaml", map);
    wait_until(
        "the ConfigMap in the subdirectory is applied",
        || kubesup.config()["greeting"].clone(),
        |greeting| greeting == "below",
    );
}

#[test]
fn canary_annotation_is_ignored_with_one_warning() {
    for (strategy, warnings) in [("canary", 1), ("parallel", 0)] {
        let dir = demo_package();
        manifests(&dir, "hi");
        let manifest = fs::read_to_string(dir.path().join("demo.yaml")).expect("a manifest");
        let annotations = format!("annotations: {{kubesup.dev/rollout: {strategy}, ");
        let manifest = manifest.replace("annotations: {", &annotations);
        dir.write("demo.yaml", &manifest);
        let mut kubesup = local(&dir).start();
        kubesup.wait_ready();

        dir.write("demo.yaml", &manifest.replace("\"hi\"", "\"hey\""));
        wait_until(
            "the edit is applied",
            || kubesup.config()["greeting"].clone(),
            |greeting| greeting == "hey",
        );
        kubesup.signal(15);
        kubesup.wait_exit();

        let log = kubesup.log();
        let matching = log
            .lines()
            .filter(|line| line.contains("WARN") && line.contains("ignoring rollout: canary"));
        assert_eq!(matching.count(), warnings, "{log}");
    }
}
