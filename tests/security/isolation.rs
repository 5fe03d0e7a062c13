//! Tests that a malicious program cannot use a kubesup that runs as root. `tests/node/isolation.sh` runs the same
//! program on a real `emptyDir`.
#![expect(clippy::disallowed_methods, reason = "sh is a child of the test")]

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown, symlink};
use std::path::Path;
use std::process::Command;

use crate::support::kubesup::{Builder, Kubesup, binary};
use crate::support::package::{TestDir, demo_package};
use crate::support::{repository, temp_dir_in, wait_until};

const MARKER: &str = "only-root-can-read-this";

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).expect("a mode");
}

fn as_root(package: &TestDir) -> Builder {
    Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
}

fn as_other_user(package: &TestDir) -> Builder {
    as_root(package).flag("--user", "65534:2000")
}

#[test]
#[ignore = "needs root: run make test-system"]
fn hostile_program_gains_nothing_across_container_restarts() {
    assert_attack_fails(as_other_user, "", "");
}

#[test]
#[ignore = "needs root: run make test-system"]
fn hostile_program_that_drops_privileges_itself_gains_nothing() {
    // The entrypoint of an image prepares its data directory in this way before it runs `gosu`.
    // The program stays in the group of the volume.
    let prologue = "[ $(id -u) != 0 ] || { cd {{pkg.svc_var_path}} && chown 65534 . && \
        exec setpriv --reuid 65534 --regid $(stat -c %g .) --clear-groups sh $0; }";
    assert_attack_fails(as_root, prologue, "dropped");
}

/// A Pod whose ConfigMap provides a template and a service file, each in a subdirectory.
const POD: &str = "
apiVersion: v1
kind: Pod
metadata:
  name: demo
  annotations: {kubesup.dev/templates: more=conf.d, kubesup.dev/files: more=conf.d}
spec: {containers: [{name: demo, image: demo}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: more}
data: {app.conf: text}
";

/// Adds the permissions that the kubelet adds for `fsGroup` when it mounts a persistent volume in a new Pod. Omits the
/// program's directories, which kubesup leaves as they are.
fn apply_fs_group(root: &Path) {
    let script = "mkdir -p user/demo/config && \
        find . -regex './svc/demo/\\(data\\|logs\\|static\\|var\\)' -prune \
        -o -type d -exec chmod g+rwxs {} + -o -type f -exec chmod g+rw {} +";
    let status = Command::new("sh")
        .args(["-c", script])
        .current_dir(root)
        .status();
    assert!(status.expect("sh").success());
}

/// Runs the hostile program in successive containers on each kind of volume. `prologue` is the first command, and
/// `option` is the program's last argument.
fn assert_attack_fails(builder: fn(&TestDir) -> Builder, prologue: &str, option: &str) {
    let private = TestDir::new();
    private.write("secret.toml", &format!("greeting = '{MARKER}'\n"));
    let secret = private.path().join("secret.toml");
    set_mode(&secret, 0o600);
    // An `emptyDir` on disk, in memory, and with the program's group as the `fsGroup`.
    for (mode, group) in [(0o777, 0), (0o1777, 0), (0o2777, 2000)] {
        // Other users may be able to modify `TMPDIR`.
        let mut root = temp_dir_in("/tmp").expect("a root directory");
        let path = root.path().to_owned();
        fs::create_dir(path.join("cache")).expect("a directory");
        for volume in [&path, &path.join("cache")] {
            chown(volume, None, Some(group)).expect("root");
            set_mode(volume, mode);
        }
        let package = demo_package();
        package.write("pod.yaml", POD);
        let script = fs::read_to_string(repository().join("tests/node/hostile-program.sh"));
        let arguments = format!(
            "\n{prologue}\nset -- {} demo {} {option}\n",
            path.display(),
            secret.display()
        );
        package.write(
            "hooks/run",
            &script.expect("a script").replacen('\n', &arguments, 1),
        );
        // The init container has the same UID as the program.
        let copy = path.join("kubesup").display().to_string();
        let install = format!(
            "[ -e {copy} ] || install -o 65534 {} {copy}; exec {copy} \"$@\"",
            binary().display()
        );
        for container in 0..3 {
            if container == 2 && group != 0 {
                apply_fs_group(&path);
            }
            let builder = builder(&package).under(&["sh", "-c", &install]);
            let mut kubesup = builder.root(root).start();
            let is_done = |output: &String| output.ends_with("done\n");
            let output = wait_until("the attack is over", || kubesup.output(), is_done);
            assert_eq!(
                output, "user 65534\ndone\n",
                "mode {mode:o}, container {container}"
            );
            assert_eq!(kubesup.config()["greeting"], "hello");
            kubesup.kill_all();
            root = kubesup.into_root();
        }
    }
    assert!(fs::read_to_string(secret).expect("a file").contains(MARKER));
}

#[test]
#[ignore = "needs root: run make test-system"]
fn program_does_not_start_if_it_can_modify_trusted_paths() {
    let (package, shared) = (demo_package(), TestDir::new());
    set_mode(shared.path(), 0o777);
    set_mode(&package.path().join("config"), 0o777);
    let at = |name: &str| shared.path().join(name).display().to_string();
    let root = tempfile::tempdir().expect("a root directory");
    set_mode(root.path(), 0o755);
    let kubesup = as_other_user(&package)
        .root(root)
        .flag("--user-toml", &at("user.toml"))
        .flag("--termination-log", &at("termination-log"))
        .flag("--cache", &at("cache"))
        .flag("--reconfigure", "http://:1/")
        .flag("--reconfigure-credentials", &at("token"))
        .start();
    let templates = package.path().join("config").display().to_string();
    for path in [
        at("user.toml"),
        at("termination-log"),
        at("cache"),
        at("token"),
        templates,
    ] {
        kubesup.wait_readyz(&format!("kubesup relies on {path}"));
    }
    assert_eq!(kubesup.output(), "");
}

#[test]
#[ignore = "needs root: run make test-system"]
fn root_program_starts_if_root_directory_cannot_be_protected() {
    let (package, shared) = (demo_package(), TestDir::in_tmp());
    set_mode(shared.path(), 0o777);
    let root = tempfile::tempdir_in(shared.path()).expect("a root directory");
    let kubesup = as_root(&package).root(root).start();
    kubesup.wait_ready();
    let log = kubesup.log();
    assert!(log.contains("another user could gain root access"), "{log}");
}

#[test]
#[ignore = "needs root: run make test-system"]
fn root_does_not_send_credentials_from_writable_directory() {
    let (package, shared, private) = (demo_package(), TestDir::in_tmp(), TestDir::new());
    set_mode(shared.path(), 0o777);
    private.write("token", MARKER);
    let token = shared.path().join("token");
    symlink(private.path().join("token"), &token).expect("a link");
    let kubesup = as_root(&package)
        .flag("--reconfigure", "http://:1/")
        .flag("--reconfigure-credentials", &token.display().to_string())
        .start();
    kubesup.wait_ready();
    package.write("config/app.conf", "changed");
    let shared = shared.path().display();
    kubesup.wait_readyz(&format!("a user other than root can modify {shared}"));
}

#[test]
#[ignore = "needs root: run make test-system"]
fn watch_follows_links_only_inside_writable_directory() {
    let (package, shared, private) = (demo_package(), TestDir::in_tmp(), TestDir::new());
    set_mode(shared.path(), 0o777);
    set_mode(private.path(), 0o700);
    private.write(MARKER, "");
    shared.write("1/a", "1").write("2/a", "2");
    let at = |name: &str| shared.path().join(name);
    // git-sync switches versions in this way.
    symlink("1", at("current")).expect("a link");
    let kubesup = as_root(&package)
        .flag("--watch", &at("current").display().to_string())
        .flag("--reconfigure", "exec:printenv KUBESUP_CHANGED_FILES")
        .start();
    kubesup.wait_printed("started\n");
    symlink(private.path(), at("2/private")).expect("a link");
    symlink("2", at("next")).expect("a link");
    fs::rename(at("next"), at("current")).expect("a swap");

    let has_reloaded = |output: &String| output.contains("current/a");
    wait_until("the program reloads", || kubesup.output(), has_reloaded);
    let log = kubesup.log();
    let exposed = [kubesup.get("/v1/history").1, kubesup.output(), log.clone()].concat();
    assert!(!exposed.contains(MARKER), "{exposed}");
    assert!(log.contains("private does not resolve inside"), "{log}");
}

#[test]
#[ignore = "needs root: run make test-system"]
fn cache_can_share_volume_with_binary() {
    let (package, volume) = (demo_package(), TestDir::new());
    set_mode(volume.path(), 0o777);
    let at = |name: &str| volume.path().join(name).display().to_string();
    let install = format!(
        "cp {} {copy}; exec {copy} \"$@\"",
        binary().display(),
        copy = at("kubesup")
    );
    let root = tempfile::tempdir().expect("a root directory");
    set_mode(root.path(), 0o755);
    let builder = as_other_user(&package).under(&["sh", "-c", &install]);
    let kubesup = builder.root(root).flag("--cache", &at("cache")).start();
    kubesup.wait_ready();
    assert!(!kubesup.log().contains("rejected"), "{}", kubesup.log());
}
