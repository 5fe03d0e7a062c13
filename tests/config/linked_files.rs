//! Tests that kubesup watches the targets of symbolic links.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use crate::support::kubesup::Kubesup;
use crate::support::package::{RECONFIGURE, TestDir, demo_package};
use crate::support::wait_until;

const MAP: &str = "kind: ConfigMap\nmetadata: {name: demo-config}\ndata: {greeting: ";
const POD: &str = "kind: Pod\nmetadata:\n  name: demo-0\n  annotations: {kubesup.dev/config: demo-config}\nspec: {containers: [{name: main}]}\n";

fn map(greeting: &str) -> String {
    format!("{MAP}{greeting}}}\n")
}

fn wait_greeting(kubesup: &Kubesup, greeting: &str) {
    wait_until(
        greeting,
        || kubesup.read("config/app.conf"),
        |text| text.contains(greeting),
    );
}

/// Atomically replaces a symbolic link, as git-sync and the kubelet do.
fn swap_link(link: &Path, target: &str) {
    let part = link.with_file_name("..part");
    symlink(target, &part).expect("a link");
    fs::rename(part, link).expect("a link");
}

#[test]
fn symlinked_manifest_is_watched() {
    let (package, dir, target_dir) = (demo_package(), TestDir::new(), TestDir::new());
    package.write("hooks/reconfigure", RECONFIGURE);
    dir.write("pod.yaml", POD);
    target_dir.write("shared/map.yaml", &map("first"));
    symlink(
        target_dir.path().join("shared/map.yaml"),
        dir.path().join("map.yaml"),
    )
    .expect("a link");
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .package(package.path())
        .flag("--name", "demo")
        .start();
    kubesup.wait_ready();
    for greeting in ["second", "third"] {
        target_dir.write("shared/map.yaml", &map(greeting));
        wait_greeting(&kubesup, greeting);
    }
}

#[test]
fn symlinked_templates_are_watched() {
    let (package, target_dir) = (demo_package(), TestDir::new());
    package.write("hooks/reconfigure", RECONFIGURE);
    target_dir
        .write("app.conf", "first\n")
        .write("more/sub/deep.conf", "first\n");
    let at = |path: &str| package.path().join(path);
    fs::remove_file(at("config/app.conf")).expect("a file");
    symlink(target_dir.path().join("app.conf"), at("config/app.conf")).expect("a link");
    symlink(target_dir.path().join("more"), at("config/more")).expect("a link");
    let kubesup = Kubesup::builder()
        .manifests(package.path())
        .package(package.path())
        .flag("--name", "demo")
        .start();
    kubesup.wait_ready();
    for path in [
        "app.conf",
        "more/sub/deep.conf",
        "more/new/new.conf",
        "more/new/new.conf",
    ] {
        let text = format!("{}{path}\n", kubesup.read(&format!("config/{path}")));
        target_dir.write(path, &text);
        wait_until(
            path,
            || kubesup.read(&format!("config/{path}")),
            |read| *read == text,
        );
    }
}

#[test]
fn symlinked_user_toml_is_watched() {
    let (package, user, target_dir) = (demo_package(), TestDir::new(), TestDir::new());
    package.write("hooks/reconfigure", RECONFIGURE);
    target_dir.write("shared.toml", "greeting = 'first'\n");
    let path = user.path().join("user.toml");
    symlink(target_dir.path().join("shared.toml"), &path).expect("a link");
    let kubesup = Kubesup::builder()
        .manifests(package.path())
        .package(package.path())
        .flag("--name", "demo")
        .flag("--user-toml", &path.display().to_string())
        .start();
    kubesup.wait_ready();
    for greeting in ["second", "third"] {
        target_dir.write("shared.toml", &format!("greeting = '{greeting}'\n"));
        wait_greeting(&kubesup, greeting);
    }
}

#[test]
fn ancestor_symlink_swap_is_detected() {
    let git = TestDir::new();
    for version in ["first", "second", "third"] {
        let at = |path: &str| format!("trees/{version}/{path}");
        git.write(&at("manifests/pod.yaml"), POD)
            .write(&at("manifests/map.yaml"), &map(version))
            .write(&at("plan/hooks/run"), "#!/bin/sh\nexec sleep 1000\n")
            .write(&at("plan/hooks/reconfigure"), "#!/bin/sh\n")
            .write(
                &at("plan/config/app.conf"),
                &format!("{{{{cfg.greeting}}}} {version} {{{{cfg.user}}}}\n"),
            )
            .write(&at("user.toml"), &format!("user = '{version}'\n"));
    }
    let current = git.path().join("current");
    swap_link(&current, "trees/first");
    let kubesup = Kubesup::builder()
        .manifests(&current.join("manifests"))
        .package(&current.join("plan"))
        .flag("--name", "demo")
        .flag(
            "--user-toml",
            &current.join("user.toml").display().to_string(),
        )
        .start();
    kubesup.wait_ready();
    for version in ["second", "third"] {
        swap_link(&current, &format!("trees/{version}"));
        wait_until(
            version,
            || kubesup.read("config/app.conf"),
            |text| *text == format!("{version} {version} {version}\n"),
        );
    }

    // Removing the old trees must not affect the watch on the current tree.
    for version in ["first", "second"] {
        fs::remove_dir_all(git.path().join("trees").join(version)).expect("a tree");
    }
    git.write("trees/third/user.toml", "user = 'edited'\n");
    wait_until(
        "the edit",
        || kubesup.read("config/app.conf"),
        |text| text == "third third edited\n",
    );
    let log = kubesup.log();
    assert!(!log.contains("cannot watch"), "{log}");
}

#[test]
fn kubelet_updates_do_not_switch_to_polling() {
    let (package, volume) = (demo_package(), TestDir::new());
    package.write("hooks/reconfigure", RECONFIGURE);
    let at = |name: &str| volume.path().join(name);
    let update = |version: u32| {
        let directory = format!("..{version}");
        volume.write(
            &format!("{directory}/user.toml"),
            &format!("greeting = 'v{version}'"),
        );
        swap_link(&at("..data"), &directory);
    };
    update(0);
    symlink("..data/user.toml", at("user.toml")).expect("a link");
    let kubesup = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .flag("--user-toml", &at("user.toml").display().to_string())
        .start();
    kubesup.wait_ready();
    for version in 1..=3000 {
        update(version);
        fs::remove_dir_all(at(&format!("..{}", version - 1))).expect("the previous version");
    }
    wait_greeting(&kubesup, "v3000");
    assert!(!kubesup.log().contains("cannot watch"), "{}", kubesup.log());
}
