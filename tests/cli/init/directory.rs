//! Tests a project with a live directory, which `kubesup init --file DIRECTORY` writes.

use std::fs;

use serde_json::{Value, json};

use super::project::{Project, assert_rejected, with_known_image};
use super::{assert_check_fails, build, find, succeeds};
use crate::support::image_tool::with_image;

/// Returns the path of each mount of a volume, and whether it is read-only.
fn mounts(project: &Project, volume: &str) -> Value {
    let mounts = project.container()["volumeMounts"]
        .as_array()
        .expect("mounts");
    let own = mounts.iter().filter(|it| it["name"] == volume);
    own.map(|it| json!([it["mountPath"], it["readOnly"] == true]))
        .collect()
}

#[test]
fn directory_is_volume_for_any_user() {
    for flags in [
        "conf.d",
        "./conf.d/=/etc/nginx/conf.d/",
        "conf.d --user 101",
    ] {
        let dir = with_known_image("nginx");
        for path in ["a.conf", "a.conf~", "sub/b.conf", ".git/HEAD"] {
            dir.write(&format!("conf.d/{path}"), "");
        }
        std::os::unix::fs::symlink("gone", dir.path().join("conf.d/.#a.conf")).expect("a link");
        let project = Project::new(&dir, &format!("--image nginx --file {flags}"));
        project.assert_no_warning();
        assert_eq!(
            project.setting("link"),
            Some("files/conf.d/=/kubesup-live/0")
        );
        assert_eq!(
            mounts(&project, "kubesup-live-0"),
            json!([["/kubesup-live/0", false], ["/etc/nginx/conf.d", true]])
        );
        let volume = json!({"name": "kubesup-live-0", "emptyDir": {"medium": "Memory"}});
        assert!(
            project.pod()["volumes"]
                .as_array()
                .expect("volumes")
                .contains(&volume)
        );
        assert!(project.pod()["initContainers"][1].is_null());
        assert!(
            project
                .output
                .contains("Directory:    conf.d at /etc/nginx/conf.d\n")
        );
        assert!(!project.output.contains("OpenShift"));
        let text = fs::read(dir.path().join("web/kustomization.yaml")).expect("a file");
        let kustomization: Value = serde_yaml::from_slice(&text).expect("YAML");
        assert_eq!(
            kustomization["configMapGenerator"][0]["files"],
            json!([
                "conf.d..a.conf=files/conf.d/a.conf",
                "conf.d..sub..b.conf=files/conf.d/sub/b.conf"
            ])
        );
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn added_and_removed_files_keep_pod_template() {
    let dir = with_known_image("nginx");
    dir.write("conf.d/a.conf", "");
    Project::new(&dir, "--image nginx --file conf.d");
    let before = find(&build(&dir, "web"), "Deployment").clone();
    for (edit, unlisted) in [
        ("touch web/files/conf.d/b.conf", Some("b.conf")),
        (
            "sed -i '/- .*conf.d..a.conf/{p;s/a.conf/b.conf/g}' web/kustomization.yaml",
            None,
        ),
        (
            "sed -i '/- .*conf.d..[ab].conf/d' web/kustomization.yaml",
            Some("a.conf"),
        ),
        ("rm -r web/files", None),
    ] {
        succeeds(&dir, edit);
        if let Some(name) = unlisted {
            let line = format!("- conf.d..{name}=files/conf.d/{name}");
            assert_check_fails(&dir, "web", &["unlisted-file", &line]);
        } else {
            succeeds(&dir, "kubesup check --strict -k web");
            assert_eq!(*find(&build(&dir, "web"), "Deployment"), before);
        }
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn empty_directory_can_be_inside_copy_for_linked_file() {
    let dir = with_known_image("nginx");
    fs::create_dir(dir.path().join("conf.d")).expect("a directory");
    let project = Project::new(
        &dir,
        "--image nginx --user 101 --file conf.d --file nginx.conf",
    );
    assert_eq!(
        project.setting("link"),
        Some("files/conf.d/=/kubesup-live/0, files/nginx.conf=/etc/nginx/nginx.conf")
    );
    assert_eq!(mounts(&project, "links-0"), json!([["/etc/nginx", false]]));
    succeeds(&dir, "kubesup check --strict -k web; rm -r web");

    let project = Project::new(&dir, "--image nginx --file conf.d");
    assert_eq!(project.setting("reconfigure"), Some("signal:HUP"));
    succeeds(&dir, "kubesup check --strict -k web; rm -r web");
    assert_rejected(
        &dir,
        "--image nginx --file conf.d --file a.conf",
        &["move the file into the directory"],
    );
}

#[test]
fn main_file_can_be_in_directory() {
    let dir = with_known_image("haproxy");
    dir.write("haproxy/hosts.map", "");
    let arguments = "--image haproxy --file haproxy";
    assert_rejected(
        &dir,
        arguments,
        &["hides the image's", "add haproxy/haproxy.cfg"],
    );
    dir.write("haproxy/haproxy.cfg", "");
    let project = Project::new(&dir, arguments);
    project.assert_no_warning();
    assert_eq!(
        project.setting("link"),
        Some("files/haproxy/=/kubesup-live/0")
    );
    let check = project.setting("check").expect("a check");
    assert!(
        check.contains(" /usr/local/etc/haproxy/haproxy.cfg"),
        "{check}"
    );
}

#[test]
fn directory_replaces_volume_of_image() {
    let dir = with_image(&json!({"Cmd": ["app"], "Volumes": {"/etc/app/": {}, "/data": {}}}));
    dir.write("etc/app.conf", "");
    let project = Project::new(
        &dir,
        "--image app --kind statefulset --file etc=/etc/app --health-check exec:h --reconfigure restart -- app etc/app.conf",
    );
    assert_eq!(
        project.container()["args"],
        json!(["app", "/etc/app/app.conf"])
    );
    assert_eq!(project.pod()["initContainers"][1]["args"], json!(["/data"]));
}
