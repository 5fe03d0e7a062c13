//! Tests how kubesup handles rendered files that hooks or the program modify.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

use serde_json::{Value, json};

use crate::support::kubesup::{Builder, Kubesup};
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

/// Returns a package with two files in `config/`.
fn package() -> TestDir {
    let package = demo_package();
    package.write("config/other.conf", "0\n");
    package
}

fn builder(package: &TestDir) -> Builder {
    Kubesup::builder()
        .manifests(package.path())
        .package(package.path())
        .flag("--name", "demo")
}

fn wait_text(kubesup: &Kubesup, path: &str, text: &str) {
    wait_until(path, || kubesup.read(path), |read| read == text);
}

/// Returns the mode, UID and GID of a file in the service directory.
fn attributes(kubesup: &Kubesup, path: &str) -> (u32, u32, u32) {
    let metadata = fs::metadata(kubesup.file(path)).expect("a file");
    (
        metadata.permissions().mode() & 0o7777,
        metadata.uid(),
        metadata.gid(),
    )
}

fn drifted(kubesup: &Kubesup) -> Value {
    let status: Value = serde_json::from_str(&kubesup.get("/v1/status").1).expect("JSON");
    status["configuration"]["drifted"].clone()
}

#[test]
fn every_user_of_container_can_read_files() {
    let (package, dir) = (package(), TestDir::new());
    package.write("config/sub/a", "").write("config/key", "");
    package.write("hooks/check", "#!/bin/sh\ncd {{pkg.svc_config_path}}\necho $(stat -c %a .. . sub sub/a key) >$DIR/staged\n");
    let (top, root) = (
        dir.path().display().to_string(),
        tempfile::tempdir().expect("a root"),
    );
    fs::remove_dir(root.path()).expect("an empty directory");
    let kubesup = Kubesup::builder()
        .under(&["sh", "-c", "umask 077; exec \"$0\" \"$@\""])
        .root(root)
        .switch("--no-cluster")
        .package(package.path())
        .env("DIR", &top)
        .flag("--name", "demo")
        .flag("--file-modes", "key=0600")
        .flag("--link", &format!("sub/a={top}/etc/a"))
        .start();
    kubesup.wait_ready();
    let mode = |path| attributes(&kubesup, path).0;
    let etc = format!("{top}/etc");
    let directories = ["../..", "..", ".", "config", "config/sub", "files", &etc];
    assert_eq!(directories.map(mode), [0o755; 7]);
    assert_eq!(
        ["config/sub/a", "config/key", "data"].map(mode),
        [0o644, 0o600, 0o750]
    );
    let staged = fs::read_to_string(dir.path().join("staged"));
    assert_eq!(staged.expect("a file"), "755 755 755 644 600\n");
}

#[test]
fn installed_package_keeps_habitat_modes() {
    let package = package();
    package.write("IDENT", "acme/demo/1.0/20240101000000\n");
    let user = fs::metadata(package.path()).expect("a directory");
    let kubesup = Kubesup::builder()
        .switch("--no-cluster")
        .package(package.path())
        .flag("--user", &format!("{}:{}", user.uid(), user.gid()))
        .start();
    wait_text(&kubesup, "config/other.conf", "0\n");
    let modes = ["config", "files", "config/other.conf"].map(|path| attributes(&kubesup, path).0);
    assert_eq!(modes, [0o750, 0o750, 0o740]);
}

/// Requires root for `chown`.
#[test]
#[ignore = "needs root: run make test-system"]
fn mode_and_owner_from_init_survive_rewrite() {
    let package = package();
    package.write(
        "hooks/init",
        "#!/bin/sh\ncd {{pkg.svc_config_path}}\nchmod 0604 app.conf\nchown 65534:4 app.conf\n",
    );
    package.write("hooks/reconfigure", "#!/bin/sh\n");
    let kubesup = builder(&package).start();
    kubesup.wait_ready();
    let (pid, original) = (
        kubesup.main_pid(),
        attributes(&kubesup, "config/other.conf"),
    );
    assert_eq!(original.0, 0o740);
    for text in ["one\n", "two\n"] {
        package.write("config/app.conf", text);
        package.write("config/other.conf", text);
        wait_text(&kubesup, "config/app.conf", text);
        wait_text(&kubesup, "config/other.conf", text);
        assert_eq!(attributes(&kubesup, "config/app.conf"), (0o604, 65534, 4));
        assert_eq!(attributes(&kubesup, "config/other.conf"), original);
    }
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
fn file_modes_annotation_sets_modes() {
    let package = package();
    package.write("config/tls/key.pem", "key\n").write(
        "demo.yaml",
        "kind: Pod\nmetadata:\n  name: demo-0\n  annotations: {kubesup.dev/file-modes: 'app.conf=0640,tls/*=0600'}\n\
         spec: {containers: [{name: main}]}\n",
    );
    let kubesup = builder(&package).start();
    kubesup.wait_ready();
    let mode = |path: &str| attributes(&kubesup, path).0;
    assert_eq!(mode("config/app.conf"), 0o640);
    assert_eq!(mode("config/tls/key.pem"), 0o600);
    assert_eq!(mode("config/other.conf"), 0o740);
    package.write("config/app.conf", "new\n");
    wait_text(&kubesup, "config/app.conf", "new\n");
    assert_eq!(mode("config/app.conf"), 0o640);
}

#[test]
fn restart_restores_deleted_and_modified_files() {
    let package = package();
    package.write(
        "hooks/run",
        "#!/bin/sh\ncd {{pkg.svc_config_path}}\ncat app.conf other.conf\n[ -e ../var/crashed ] && exec sleep 1000\n\
         touch ../var/crashed\nrm app.conf\necho changed > other.conf\nexit 3\n",
    );
    let kubesup = builder(&package)
        .flag("--service-min-backoff-period", "1ms")
        .start();
    let rendered = "greeting=hello\nport=8080\n0\n";
    kubesup.wait_printed(&rendered.repeat(2));
}

#[test]
fn init_edits_persist_until_next_start() {
    let package = package();
    package
        .write(
            "hooks/init",
            "#!/bin/sh\necho edited >> {{pkg.svc_config_path}}/app.conf\necho >> {{pkg.svc_var_path}}/inits\n",
        )
        .write("hooks/reconfigure", "#!/bin/sh\n");
    let kubesup = builder(&package).start();
    kubesup.wait_ready();
    let edited = "greeting=hello\nport=8080\nedited\n";
    assert_eq!(kubesup.read("config/app.conf"), edited);
    assert_eq!(drifted(&kubesup), json!([]));

    for text in ["1\n", "2\n"] {
        package.write("config/other.conf", text);
        wait_text(&kubesup, "config/other.conf", text);
        assert_eq!(kubesup.read("config/app.conf"), edited);
    }
    wait_until(
        "the drift is reported",
        || drifted(&kubesup),
        |files| *files == json!(["config/app.conf"]),
    );

    // On restart, kubesup restores the rendered file before `init` runs.
    package.write("hooks/run", "#!/bin/sh\nexec sleep 2000\n");
    wait_until(
        "init has run again",
        || kubesup.read("var/inits"),
        |inits| inits == "\n\n",
    );
    wait_text(&kubesup, "config/app.conf", edited);
    wait_until(
        "no drift is reported",
        || drifted(&kubesup),
        |files| *files == json!([]),
    );
}
