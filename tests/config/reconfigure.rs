//! Tests that a ConfigMap edit reconfigures the program.

use serde_json::json;

use crate::support::api_server::ApiServer;
use crate::support::kubesup::Kubesup;
use crate::support::namespace::Namespace;
use crate::support::package::{RECONFIGURE, TestDir, demo_package};
use crate::support::wait_until;

fn namespace() -> Namespace<'static> {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&["demo-config"]);
    namespace.endpoints(&[]);
    namespace.config_map(
        "demo-config",
        json!({"app.toml": "greeting = \"hi\"\n", "server.port": "9090"}),
    );
    namespace.pod(json!({"kubesup.dev/config": "demo-config"}));
    namespace
}

#[test]
#[ignore = "needs an API server: run make test"]
fn config_map_edit_reconfigures_once_without_restart() {
    let namespace = namespace();
    let package = demo_package();
    package.write("hooks/reconfigure", RECONFIGURE);
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();
    assert_eq!(kubesup.read("config/app.conf"), "greeting=hi\nport=9090\n");
    assert_eq!(
        kubesup.config(),
        json!({"greeting": "hi", "server": {"port": 9090}})
    );

    namespace.config_map(
        "demo-config",
        json!({"app.toml": "greeting = \"hey\"\n", "server.port": "9091"}),
    );

    let hook_output = wait_until(
        "the hook has run",
        || kubesup.read("var/reconfigured"),
        |text| text.ends_with("end\n"),
    );
    assert_eq!(hook_output, "greeting=hey\nport=9091\nend\n");
    assert_eq!(kubesup.read("config/app.conf"), "greeting=hey\nport=9091\n");
    assert_eq!(
        kubesup.config(),
        json!({"greeting": "hey", "server": {"port": 9091}})
    );

    // An edit that does not change the rendered files runs no hook, so the next edit causes the second run.
    namespace.config_map(
        "demo-config",
        json!({"app.toml": "greeting = \"hey\"\n# a remark\n", "server.port": "9091"}),
    );
    namespace.config_map(
        "demo-config",
        json!({"app.toml": "greeting = \"last\"\n", "server.port": "9091"}),
    );
    let hook_output = wait_until(
        "the second run",
        || kubesup.read("var/reconfigured"),
        |text| text.contains("greeting=last\nport=9091\nend\n"),
    );
    assert_eq!(hook_output.matches("end\n").count(), 2, "{hook_output}");
    assert_eq!(kubesup.main_pid(), pid);
    assert_eq!(kubesup.item()["restart_count"], 0);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn edit_without_reconfigure_hook_restarts_once() {
    let namespace = namespace();
    let package = demo_package();
    package.write(
        "hooks/run",
        "#!/bin/sh\necho started >> {{pkg.svc_var_path}}/starts\nexec sleep 1000\n",
    );
    let mut kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    // A running process may not have written its line yet.
    let has_started = |lines: &str| {
        wait_until(
            "the program has recorded its start",
            || kubesup.read("var/starts"),
            |text| text == lines,
        );
    };
    has_started("started\n");
    let pid = kubesup.main_pid();

    namespace.config_map(
        "demo-config",
        json!({"app.toml": "greeting = \"hey\"\n", "server.port": "9090"}),
    );

    wait_until("another process", || kubesup.main_pid(), |new| *new != pid);
    has_started("started\nstarted\n");
    kubesup.wait_ready();
    let item = kubesup.item();
    assert_eq!(
        item["last_process_state"]["termination_reason"],
        "app_config_updated"
    );
    assert_eq!(
        item["restart_count"], 0,
        "a planned restart does not count as a failure"
    );
    // Stop kubesup so that the count includes any additional start.
    kubesup.signal(15);
    assert_eq!(kubesup.wait_exit(), 0);
    assert_eq!(kubesup.read("var/starts"), "started\nstarted\n");
    let log = kubesup.log();
    assert_eq!(log.matches("main process started").count(), 2, "{log}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn rapid_edits_are_debounced_and_last_wins() {
    let namespace = namespace();
    let package = demo_package();
    package.write("hooks/reconfigure", RECONFIGURE);
    // On a loaded machine, each API request can take longer than the default debounce period.
    let kubesup = namespace
        .kubesup()
        .package(package.path())
        .flag("--debounce", "1s")
        .start();
    kubesup.wait_ready();

    for number in 0..40 {
        namespace.config_map(
            "demo-config",
            json!({"app.toml": format!("greeting = \"edit {number}\"\n"), "server.port": "9090"}),
        );
    }

    let hook_output = wait_until(
        "the last edit",
        || kubesup.read("var/reconfigured"),
        |text| text.contains("greeting=edit 39\nport=9090\nend\n"),
    );
    assert!(hook_output.matches("end\n").count() < 20, "{hook_output}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn config_map_hook_overrides_package_and_edit_restarts() {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&["demo-hooks", "demo-templates"]);
    namespace.endpoints(&[]);
    namespace.config_map(
        "demo-hooks",
        json!({"run": "#!/bin/sh\necho first\nexec sleep 1000\n"}),
    );
    namespace.config_map("demo-templates", json!({"more.conf": "{{kube.pod.name}}"}));
    namespace.pod(json!({"kubesup.dev/hooks": "demo-hooks", "kubesup.dev/templates": "demo-templates=sub/dir"}));
    let package = demo_package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();
    assert_eq!(kubesup.read("config/sub/dir/more.conf"), "demo-0");
    kubesup.wait_printed("first\n");

    namespace.config_map(
        "demo-hooks",
        json!({"run": "#!/bin/sh\necho second\nexec sleep 1000\n"}),
    );

    wait_until("another process", || kubesup.main_pid(), |new| *new != pid);
    kubesup.wait_printed("first\nsecond\n");
    assert_eq!(
        kubesup.item()["last_process_state"]["termination_reason"],
        "run_hook_updated"
    );
}

/// Writes manifests for a Pod whose ConfigMap has the given greeting.
fn greet(dir: &TestDir, greeting: &str) {
    dir.write(
        "demo.yaml",
        &format!(
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: demo-config}}\ndata: {{app.toml: 'greeting = \"{greeting}\"'}}\n\
             ---\napiVersion: v1\nkind: Pod\nmetadata: {{name: demo-0, annotations: {{kubesup.dev/config: demo-config}}}}\n\
             spec: {{containers: [{{name: demo}}]}}\n"
        ),
    );
}

#[test]
fn edit_reverted_during_hook_triggers_another_reconfigure() {
    let package = demo_package();
    // The hook waits for one marker file before it reads the configuration, and for another before it exits.
    package.write(
        "hooks/reconfigure",
        "#!/bin/sh\ncd {{pkg.svc_var_path}}\necho x >> begun\nwhile [ ! -e read ]; do sleep 0.02; done\n\
         cat {{pkg.svc_config_path}}/app.conf > taken\nwhile [ ! -e end ]; do sleep 0.02; done\necho x >> ended\n",
    );
    greet(&package, "a");
    let kubesup = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .start();
    kubesup.wait_ready();
    let on_disk = |greeting: &str| {
        greet(&package, greeting);
        wait_until(
            "the file is written",
            || kubesup.read("config/app.conf"),
            |text| text.starts_with(&format!("greeting={greeting}\n")),
        );
    };
    let wait_prefix = |file: &str, text: &str| {
        wait_until(
            file,
            || kubesup.read(&format!("var/{file}")),
            |found| found.starts_with(text),
        );
    };
    on_disk("b");
    wait_prefix("begun", "x\n");
    on_disk("c");
    std::fs::write(kubesup.file("var/read"), "").expect("a file");
    wait_prefix("taken", "greeting=c\n");
    on_disk("b");
    std::fs::write(kubesup.file("var/end"), "").expect("a file");
    wait_prefix("ended", "x\nx\n");
    wait_prefix("taken", "greeting=b\n");
}
