//! Tests that a malicious program cannot use a kubesup that runs as root. `tests/node/isolation.sh` runs the same
//! program on a real `emptyDir`.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::Path;

use crate::support::kubesup::{Builder, Kubesup, binary};
use crate::support::package::{TestDir, demo_package};
use crate::support::{repository, wait_until};

const MARKER: &str = "only-root-can-read-this";

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).expect("a mode");
}

fn as_other_user(package: &TestDir) -> Builder {
    Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .flag("--user", "65534:2000")
}

#[test]
#[ignore = "needs root: run make test"]
fn hostile_program_gains_nothing_across_container_restarts() {
    let private = TestDir::new();
    private.write("secret.toml", &format!("greeting = '{MARKER}'\n"));
    let secret = private.path().join("secret.toml");
    set_mode(&secret, 0o600);
    // An `emptyDir` on disk, in memory, and with the program's group as the `fsGroup`.
    for (mode, group) in [(0o777, 0), (0o1777, 0), (0o2777, 2000)] {
        let mut root = tempfile::tempdir().expect("a root directory");
        let path = root.path().to_owned();
        fs::create_dir(path.join("cache")).expect("a directory");
        for volume in [&path, &path.join("cache")] {
            chown(volume, None, Some(group)).expect("root");
            set_mode(volume, mode);
        }
        let package = demo_package();
        let script = fs::read_to_string(repository().join("tests/node/hostile-program.sh"));
        let arguments = format!("\nset -- {} demo {}\n", path.display(), secret.display());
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
        for _container in 0..2 {
            let builder = as_other_user(&package).under(&["sh", "-c", &install]);
            let mut kubesup = builder.root(root).start();
            let is_done = |output: &String| output.ends_with("done\n");
            let output = wait_until("the attack is over", || kubesup.output(), is_done);
            assert_eq!(output, "user 65534\ndone\n", "mode {mode:o}");
            assert_eq!(kubesup.config()["greeting"], "hello");
            kubesup.kill_all();
            root = kubesup.into_root();
        }
    }
    assert!(fs::read_to_string(secret).expect("a file").contains(MARKER));
}

#[test]
#[ignore = "needs root: run make test"]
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
        .start();
    let templates = package.path().join("config").display().to_string();
    for path in [
        at("user.toml"),
        at("termination-log"),
        at("cache"),
        templates,
    ] {
        kubesup.wait_readyz(&format!("kubesup relies on {path}"));
    }
    assert_eq!(kubesup.output(), "");
}
