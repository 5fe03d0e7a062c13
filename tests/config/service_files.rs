//! Tests service files: kubesup writes a ConfigMap or Secret to `files` and runs `file-updated` on changes.

use std::os::unix::fs::PermissionsExt as _;

use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

use crate::support::api_server::ApiServer;
use crate::support::kubesup::{Builder, Kubesup};
use crate::support::namespace::Namespace;
use crate::support::package::{RECONFIGURE, TestDir, demo_package};
use crate::support::wait_until;

/// A hook that appends the service files and an `end` marker to `var/updated` on each run.
const FILE_UPDATED: &str = "#!/bin/sh\ncd {{pkg.svc_files_path}}\n(for f in *; do echo \"$f=$(cat $f)\"; done; echo end) >> {{pkg.svc_var_path}}/updated\n";

fn package() -> TestDir {
    let package = demo_package();
    package
        .write("hooks/file-updated", FILE_UPDATED)
        .write("hooks/reconfigure", RECONFIGURE)
        .write(
            "hooks/init",
            "#!/bin/sh\ncat {{pkg.svc_files_path}}/ca.pem > {{pkg.svc_var_path}}/at-init\n",
        );
    package
}

/// Writes `objects` and a Pod whose `kubesup.dev/files` annotation is `files`.
fn manifests(dir: &TestDir, files: &str, objects: &[&str]) {
    let pod = format!(
        "kind: Pod\nmetadata:\n  name: demo-0\n  labels: {{app.kubernetes.io/name: demo}}\n  annotations: {{kubesup.dev/files: '{files}'}}\n\
         spec: {{containers: [{{name: main}}]}}\n"
    );
    let all: Vec<&str> = objects.iter().copied().chain([pod.as_str()]).collect();
    dir.write("demo.yaml", &all.join("\n---\n"));
}

fn map(data: &str) -> String {
    format!("kind: ConfigMap\nmetadata: {{name: demo-files}}\ndata: {data}")
}

fn local(dir: &TestDir, package: &TestDir) -> Builder {
    Kubesup::builder()
        .manifests(dir.path())
        .package(package.path())
}

fn updated(kubesup: &Kubesup, text: &str) {
    wait_until(
        "file-updated has run",
        || kubesup.read("var/updated"),
        |recorded| recorded == text,
    );
}

#[test]
fn changed_file_restarts_program_without_reload() {
    let (package, dir) = (TestDir::new(), TestDir::new());
    package.write(
        "hooks/run",
        "#!/bin/sh\ncp {{pkg.svc_files_path}}/tls.crt {{pkg.svc_var_path}}/served\nexec sleep 1000\n",
    );
    manifests(&dir, "demo-files", &[&map("{tls.crt: old}")]);
    let kubesup = local(&dir, &package).start();
    let served = || kubesup.read("var/served");
    wait_until("the program has started", served, |it| it == "old");
    manifests(&dir, "demo-files", &[&map("{tls.crt: renewed}")]);
    wait_until("the program has the file", served, |it| it == "renewed");
}

#[test]
fn files_exist_before_init_and_change_runs_hook() {
    let (package, dir) = (package(), TestDir::new());
    manifests(
        &dir,
        "demo-files, missing?",
        &[&map("{ca.pem: one, old: gone soon}")],
    );
    let kubesup = local(&dir, &package).start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();
    assert_eq!(kubesup.read("var/at-init"), "one");
    assert_eq!(
        kubesup.read("var/updated"),
        "",
        "the initial files must not trigger file-updated"
    );
    let mode = std::fs::metadata(kubesup.file("files/ca.pem"))
        .expect("a file")
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o640);

    manifests(
        &dir,
        "demo-files, missing?",
        &[&map("{ca.pem: two, new: x}")],
    );

    updated(&kubesup, "ca.pem=two\nnew=x\nend\n");
    assert!(!kubesup.file("files/old").exists());
    assert_eq!(
        kubesup.read("var/reconfigured"),
        "",
        "the configuration is unchanged"
    );

    // An edit that changes no file does not run the hook, so the next run is the second.
    manifests(
        &dir,
        "demo-files, missing?",
        &[&map("{new: x, ca.pem: two}")],
    );
    manifests(&dir, "demo-files, missing?", &[&map("{ca.pem: three}")]);
    updated(&kubesup, "ca.pem=two\nnew=x\nend\nca.pem=three\nend\n");
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn secret_overrides_config_map_and_is_redacted() {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.role(json!([
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]},
        {"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": ["list", "watch"]},
        {"apiGroups": [""], "resources": ["configmaps"], "resourceNames": ["demo-files"], "verbs": ["list", "watch"]},
        {"apiGroups": [""], "resources": ["secrets"], "resourceNames": ["demo-tls"], "verbs": ["list", "watch"]},
    ]));
    namespace.endpoints(&[]);
    namespace.config_map(
        "demo-files",
        json!({"ca.pem": "public", "tls.key": "below"}),
    );
    let secret = |text: &str| {
        namespace.put::<Secret>(
            json!({"metadata": {"name": "demo-tls"}, "stringData": {"tls.key": text}}),
        );
    };
    secret("hunter2");
    namespace.pod(json!({"kubesup.dev/files": "demo-files,secret/demo-tls"}));
    let package = package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read("files/tls.key"), "hunter2");

    secret("hunter2-rotated");

    updated(&kubesup, "ca.pem=public\ntls.key=hunter2-rotated\nend\n");
    for path in [
        "/services",
        "/readyz?verbose",
        "/census",
        "/v1/status",
        "/v1/history",
    ] {
        assert!(!kubesup.get(path).1.contains("hunter2"), "{path}");
    }
    assert!(!kubesup.log().contains("hunter2"), "{}", kubesup.log());
    let census: Value = serde_json::from_str(&kubesup.get("/census").1).expect("json");
    assert_eq!(
        census["census_groups"]["demo.default"]["service_files"],
        json!({
            "ca.pem": {"filename": "ca.pem", "incarnation": 1, "body": []},
            "tls.key": {"filename": "tls.key", "incarnation": 2, "body": []},
        })
    );

    namespace.delete::<Secret>("demo-tls");
    let message = format!("Secret {}/demo-tls does not exist", namespace.name);
    kubesup.wait_readyz(&message);
    assert_eq!(
        kubesup.read("files/tls.key"),
        "hunter2-rotated",
        "the previous content must remain"
    );
}

#[test]
fn invalid_names_are_all_reported_and_block_update() {
    let (package, dir) = (package(), TestDir::new());
    manifests(&dir, "demo-files", &[&map("{ca.pem: one}")]);
    let kubesup = local(&dir, &package).start();
    kubesup.wait_ready();

    manifests(
        &dir,
        "demo-files",
        &[&map("{ca.pem: two, a/b: x, ../../evil: x}")],
    );

    let report = kubesup.wait_readyz("[-]config failed (informational)");
    for part in [
        "ConfigMap default/demo-files, key a/b: the key contains a slash",
        "ConfigMap default/demo-files, key ../../evil: the path has a `..` segment",
    ] {
        assert!(report.contains(part), "{part} is not in\n{report}");
    }
    assert_eq!(kubesup.read("files/ca.pem"), "one");

    manifests(&dir, "demo-files", &[&map("{ca.pem: mended}")]);
    updated(&kubesup, "ca.pem=mended\nend\n");
}

#[test]
fn hanging_hook_is_killed_and_reruns_on_change() {
    let (package, dir) = (package(), TestDir::new());
    package.write(
        "hooks/file-updated",
        "#!/bin/sh\ncat {{pkg.svc_files_path}}/ca.pem >> {{pkg.svc_var_path}}/updated\n[ \"$(cat {{pkg.svc_files_path}}/ca.pem)\" = two ] && exec sleep 1000\nexit 0\n",
    );
    manifests(&dir, "demo-files", &[&map("{ca.pem: one}")]);
    let kubesup = local(&dir, &package)
        // Long enough for the hook to record the file, even on a busy machine.
        .flag("--reconfigure-timeout", "5s")
        .start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();

    manifests(&dir, "demo-files", &[&map("{ca.pem: two}")]);
    wait_until(
        "the hook times out",
        || kubesup.log(),
        |log| log.contains("file-updated hook timed out"),
    );
    manifests(&dir, "demo-files", &[&map("{ca.pem: three}")]);
    // The hook is retried with the second version until the third arrives.
    wait_until(
        "file-updated has run",
        || kubesup.read("var/updated"),
        |recorded| {
            recorded.starts_with("two") && recorded.trim_start_matches("two").starts_with("three")
        },
    );
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
fn invalid_annotation_error_shows_expected_syntax() {
    let (package, dir) = (package(), TestDir::new());
    manifests(&dir, "secrets/demo-tls", &[]);
    let kubesup = local(&dir, &package).start();
    let report = kubesup.wait_readyz("kubesup.dev/files");
    assert!(
        report.contains("expected CONFIGMAP, secret/SECRET or volume/VOLUME"),
        "{report}"
    );
}

#[test]
fn reader_never_sees_new_certificate_with_old_key() {
    let (package, dir) = (demo_package(), TestDir::new());
    let renew = |version: u32| {
        // The other files sort between the certificate and the key.
        let others = (0..100).map(|number| format!("tls.d{number}"));
        let keys = others.chain(["tls.crt", "tls.key"].map(str::to_owned));
        let data: Value = keys.map(|key| (key, version.to_string())).collect();
        manifests(&dir, "demo-files", &[&map(&data.to_string())]);
    };
    renew(0);
    let kubesup = local(&dir, &package).start();
    kubesup.wait_ready();
    let read = |name: &str| kubesup.read(&format!("files/tls.{name}")).parse::<u32>();
    for version in 1..=10 {
        renew(version);
        crate::support::wait_for(
            "the files are renewed",
            crate::support::WAIT_TIMEOUT,
            || {
                for _ in 0..20_000 {
                    if read("crt") == Ok(version) {
                        assert_eq!(read("key"), Ok(version));
                        return Ok(());
                    }
                }
                Err(read("crt"))
            },
        );
    }
}

#[test]
fn directories_separate_objects_and_conflicts_are_reported() {
    let dir = demo_package();
    let list = |files: &str| {
        let secret = |name: &str| {
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name},
                "stringData": {"tls.crt": name, "ca.crt": "shared"}})
        };
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "demo", "annotations": {"kubesup.dev/files": files}},
            "spec": {"containers": [{"name": "demo"}]}});
        dir.write(
            "all.json",
            &format!("{}\n{}\n{pod}", secret("server"), secret("client")),
        );
        let path = dir.path().display().to_string();
        crate::support::kubesup::command(&["check", "-f", &path], &[]).stdout
    };
    let conflict = "tls.crt is in both Secret default/server and Secret default/client";
    let findings = list("secret/server, secret/client");
    assert!(findings.contains(conflict), "{findings}");
    assert_eq!(findings.matches("[input-ignored]").count(), 1, "{findings}");
    let builder = Kubesup::builder();
    let kubesup = builder.manifests(dir.path()).start();
    kubesup.wait_ready();
    assert!(kubesup.log().contains(conflict), "{}", kubesup.log());

    let findings = list("secret/server, secret/client=tls.crt");
    assert!(findings.contains("ignoring tls.crt/ca.crt"), "{findings}");
    let findings = list("secret/server=in, secret/client?=out/tls");
    assert!(!findings.contains("[input-ignored]"), "{findings}");
    wait_until(
        "both certificates are written",
        || ["files/in/tls.crt", "files/out/tls/tls.crt"].map(|path| kubesup.read(path)),
        |texts| *texts == ["server", "client"],
    );
}

/// Writes the manifests of the ConfigMap `a`, and of a Pod with this `files` setting.
fn write_manifests(dir: &TestDir, files: &str, data: &serde_json::Value) {
    let metadata = json!({"name": "demo", "annotations": {"kubesup.dev/files": files}});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": [{"name": "main"}]}});
    let object =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": data});
    dir.write("all.json", &format!("{pod}{object}"));
}

#[test]
fn long_key_in_many_directories_does_not_block_start() {
    let (dir, key) = (demo_package(), "a".repeat(250));
    let files: Vec<_> = (0..200).map(|number| format!("a=d{number}")).collect();
    write_manifests(&dir, &files.join(","), &json!({&key: "text"}));
    let kubesup = Kubesup::builder()
        .under(&["sh", "-c", r#"ulimit -n 100 && exec "$@""#, "sh"])
        .manifests(dir.path())
        .flag("--name", "demo")
        .flag("--file-modes", "d0/*a*a*a*a*a*a*a*b=0600")
        .start();
    kubesup.wait_ready();
    for number in 0..200 {
        assert_eq!(kubesup.read(&format!("files/d{number}/{key}")), "text");
    }
}
