//! Tests the `link` setting, which creates symbolic links from a program's usual paths to the rendered files.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use serde_json::json;

use crate::support::kubesup::{Builder, Kubesup, signal_process};
use crate::support::namespace::Namespace;
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

/// Returns a package whose program reads a fixed path.
fn package(path: &Path) -> TestDir {
    let package = demo_package();
    let path = path.display();
    package.write(
        "hooks/run",
        &format!("#!/bin/sh\ncat {path} >> {{{{pkg.svc_var_path}}}}/read\nexec sleep 1000\n"),
    );
    package
}

fn wait_read(kubesup: &Kubesup, text: &str) {
    wait_until(
        "the program has read the expected content",
        || kubesup.read("var/read"),
        |read| read == text,
    );
}

const FIRST: &str = "greeting=hello\nport=8080\n";

#[test]
#[ignore = "needs an API server: run make test"]
fn program_reads_rendered_file_through_link() {
    let namespace = Namespace::new(crate::support::api_server::ApiServer::shared());
    namespace.grant(&["demo-config"]);
    namespace.endpoints(&[]);
    namespace.config_map("demo-config", json!({}));
    let dir = TestDir::new();
    let path = dir.path().join("etc/app.conf");
    namespace.pod(json!({"kubesup.dev/config": "demo-config"}));
    let package = package(&path);
    dir.write("etc", "");
    let link = format!("app.conf={}", path.display());
    let kubesup = namespace
        .kubesup()
        .package(package.path())
        .flag("--link", &link)
        .start();
    kubesup.wait_readyz("etc is not a directory");
    fs::remove_file(dir.path().join("etc")).expect("a file");
    kubesup.wait_ready();
    wait_read(&kubesup, FIRST);

    // kubesup restores a removed link before the next start.
    fs::remove_file(&path).expect("a link");
    namespace.config_map("demo-config", json!({"greeting": "again"}));
    wait_read(&kubesup, &format!("{FIRST}greeting=again\nport=8080\n"));

    // Even without `link-replace`, kubesup also replaces a file that was written in place of the link.
    fs::remove_file(&path).expect("a link");
    fs::write(&path, "mine\n").expect("a file");
    let pid = kubesup.main_pid();
    signal_process(i32::try_from(pid).expect("a pid"), 9);
    // The exit also rolls the edit back.
    wait_read(
        &kubesup,
        &format!("{FIRST}greeting=again\nport=8080\n{FIRST}"),
    );
}

fn local(package: &TestDir, link: &str) -> Builder {
    // The package directory contains no manifests.
    let kubesup = Kubesup::builder().manifests(package.path());
    kubesup
        .flag("--name", "demo")
        .package(package.path())
        .flag("--link", link)
}

#[test]
fn existing_file_is_replaced_only_with_link_replace() {
    let dir = TestDir::new();
    dir.write("app.conf", "theirs\n");
    let path = dir.path().join("app.conf");
    let package = package(&path);
    let link = format!("app.conf={}", path.display());
    let kubesup = local(&package, &link).start();
    kubesup.wait_readyz(
        "a file already exists; remove it from the image, or set kubesup.dev/link-replace",
    );
    drop(kubesup);
    let kubesup = local(&package, &link)
        .flag("--link-replace", "true")
        .start();
    kubesup.wait_ready();
    wait_read(&kubesup, FIRST);
    drop(kubesup);

    let kubesup = local(&package, &format!("app.cnf={}", path.display())).start();
    kubesup.wait_readyz("the file app.cnf does not exist; did you mean app.conf?");
}

#[test]
fn link_is_replaced_only_if_its_target_changes() {
    let (package, dir) = (demo_package(), TestDir::new());
    package
        .write("config/other.conf", "")
        .write("hooks/reconfigure", "#!/bin/sh\n");
    let links =
        ["app.conf", "other.conf"].map(|name| format!("{name}={}/{name}", dir.path().display()));
    let kubesup = local(&package, &links.join(",")).start();
    kubesup.wait_ready();
    let inode = |name: &str| {
        dir.path()
            .join(name)
            .symlink_metadata()
            .expect("a link")
            .ino()
    };
    let before = (inode("app.conf"), inode("other.conf"));
    package.write("config/app.conf", "new");
    wait_until(
        "the link is replaced",
        || inode("app.conf"),
        |now| *now != before.0,
    );
    assert_eq!(
        fs::read(dir.path().join("app.conf")).expect("a file"),
        b"new"
    );
    assert_eq!(inode("other.conf"), before.1);
}

#[test]
fn annotations_change_no_files_of_workstation() {
    let dir = TestDir::new();
    dir.write("app.conf", "theirs\n");
    let package = package(&dir.path().join("app.conf"));
    let links = format!(
        "app.conf={0}/app.conf,app.conf={0}/new/a",
        dir.path().display()
    );
    let annotations = json!({"kubesup.dev/link": links, "kubesup.dev/link-replace": "true"});
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "demo", "annotations": annotations},
        "spec": {"containers": [{"name": "demo"}]},
    });
    package.write("pod.yaml", &pod.to_string());
    let kubesup = Kubesup::builder().manifests(package.path()).start();
    wait_read(&kubesup, "theirs\n");
    assert!(!dir.path().join("new").exists());
    wait_until(
        "the log names the flags",
        || kubesup.log(),
        |log| log.contains("pass --link and --link-replace"),
    );
    local(&package, &links)
        .start()
        .wait_readyz("a file already exists");
}
