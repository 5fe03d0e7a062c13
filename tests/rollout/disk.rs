//! Tests the result of a rollout if the files of one Pod differ from the revision, or cannot be written.

use std::fs;
use std::path::Path;

use serde_json::json;

use super::assert_outcome;
use super::group::Group;
use crate::support::package::TestDir;
use crate::support::tcp_proxy::TcpProxy;

const SUCCESS: &str = "successfully rolled out";

/// Adds a Pod whose greeting is linked to this path.
fn add_linked(group: &mut Group, number: u8, path: &Path) {
    let link = format!("greeting={}", path.display());
    group.arguments = vec!["--link", &*link.leak()].leak();
    group.add(number);
}

/// Waits until the first Pod has found the change, and asserts that the command names the Pod and the path.
#[track_caller]
fn assert_reported(group: &mut Group, path: &str) {
    group.until(
        "the change is reported",
        |group| group.object().metadata.annotations.unwrap_or_default(),
        |annotations| {
            annotations
                .get("kubesup.dev/rollout-phase")
                .is_some_and(|it| it == "Failed")
        },
    );
    let outcome = group.wait("3m");
    assert_outcome(&outcome, 1, "demo-0");
    assert_outcome(&outcome, 1, &format!("has changed {path}"));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn pod_that_cannot_restore_link_keeps_serving_and_follows_later() {
    let mut group = Group::empty();
    let dir = TestDir::new();
    add_linked(&mut group, 0, &dir.path().join("0/greeting"));
    add_linked(&mut group, 1, &dir.path().join("1/greeting"));
    group.settle("Complete", "old");
    // This Pod is the first canary.
    let (directory, pid) = (dir.path().join("1"), group.kubesup(1).main_pid());
    fs::remove_dir_all(&directory).expect("a directory");
    fs::write(&directory, "").expect("a file");
    group.edit("restart");
    group.expect_journal(0, &["old", "restart"]);
    let outcome = group.wait("3m");
    assert_outcome(&outcome, 1, "demo-1");
    assert_outcome(&outcome, 1, "cannot restore the link");
    assert_eq!(group.kubesup(1).get("/readyz").0, 200);
    assert_eq!(group.kubesup(1).main_pid(), pid);

    fs::remove_file(&directory).expect("a file");
    group.settle("Complete", "restart");
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn changed_file_is_reported_until_edit_restores_it() {
    let group = Group::empty();
    group.package.write("config/other", "original\n");
    let mut group = group.with_members(2);
    fs::write(group.kubesup(0).file("config/other"), "changed\n").expect("a file");
    assert_reported(&mut group, "config/other");

    group.edit("new");
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
    assert_eq!(group.kubesup(0).read("config/other"), "original\n");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn edit_restores_changed_file_that_it_does_not_touch() {
    let group = Group::empty();
    group.package.write("config/other", "original\n");
    let mut group = group.with_members(1);
    fs::write(group.kubesup(0).file("config/other"), "changed\n").expect("a file");
    group.edit("new");
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
    assert_eq!(group.kubesup(0).read("config/other"), "original\n");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn program_reloads_restored_file_after_edit_without_effect() {
    let mut group = Group::new(2);
    fs::write(group.kubesup(0).file("config/greeting"), "changed\n").expect("a file");
    group.write_config(&format!("{}\n# A comment.", super::format::config("old")));
    group.expect_journal(0, &["old", "old"]);
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
    assert_eq!(group.journal(1), ["old"]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn link_that_entrypoint_replaces_is_reported() {
    let mut group = Group::empty();
    let dir = TestDir::new();
    let link = dir.path().join("greeting").display().to_string();
    let run = format!("#!/bin/sh\nsed -i s/old/edited/ {link}\nexec sleep 1000\n");
    group.package.write("hooks/run", &run);
    add_linked(&mut group, 0, link.as_ref());
    assert_reported(&mut group, &link);

    group.edit("new");
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
    assert_eq!(fs::read_to_string(link).expect("a link"), "new\n");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn stored_copy_and_cache_restore_live_directory() {
    let mut group = Group::empty();
    group.annotations["kubesup.dev/files"] = json!("volume/conf=*");
    group.volumes = json!([{"name": "conf", "configMap": {"name": "demo-config-2"}}]);
    group.proxy = Some(TcpProxy::to(group.namespace.server));
    group.reads_cache = true;
    group.extend_hook("check", "! grep -Rs typo {{pkg.svc_files_path}} || exit 1");
    let dir = TestDir::new();
    let link = |group: &mut Group, name: &str| {
        let link = format!("files/d/={}/{name}", dir.path().display());
        group.arguments = vec!["--link", &*link.leak()].leak();
    };
    let expect_files = |group: &mut Group, name: &str| {
        let read = |file| fs::read_to_string(dir.path().join(name).join(file)).ok();
        let expected = [Some("good".to_owned()), None];
        group.until(name, |_| ["sub/a", "b"].map(read), |it| *it == expected);
    };
    let edit = |group: &Group, data| group.namespace.config_map("demo-config-2", data);
    edit(&group, json!({"d..sub..a": "good"}));
    link(&mut group, "first");
    group.add(0);
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
    edit(&group, json!({"d..b": "typo"}));
    assert_outcome(&group.wait("3m"), 1, "in ConfigMap demo-config-2");

    link(&mut group, "stored");
    group.add(1);
    expect_files(&mut group, "stored");

    group.until(
        "the cache has the files",
        |group| group.kubesup(0).read("../../cache/state"),
        |cache| cache.contains("d..sub..a"),
    );
    group.proxy.as_ref().expect("a proxy").close();
    link(&mut group, "cached");
    group.restart(0);
    expect_files(&mut group, "cached");
}
