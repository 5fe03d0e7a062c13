//! Tests a project whose files are live, which `kubesup init --file` writes.

use std::fs;

use serde_json::json;

use super::{assert_check_fails, bash, build, find, parse, succeeds};
use crate::support::image_tool::with_image;
use crate::support::package::TestDir;

/// The flags that `--file` needs.
pub const RELOAD: &str = "--health-check exec:true --check 'cat app.conf' --reconfigure exec:true \
    --reconfigure-confirm exit-status --restart-if-changed none";

/// Creates the project `web`, whose program prints a file and an included file.
fn project(flags: &str) -> TestDir {
    let dir = with_image(&json!({}));
    dir.write("app.conf", "include conf.d/*; {{main}}\n")
        .write("conf.d/deny.conf", "deny all\n");
    let output = succeeds(
        &dir,
        &format!(
            "kubesup init web --image app --port 1 --file app.conf --file conf.d/deny.conf {RELOAD} {flags} -- \
               cat app.conf conf.d/deny.conf"
        ),
    );
    assert!(!output.contains("warning:"), "{output}");
    dir
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn edit_reaches_program_without_new_pod_template() {
    let dir = project("");
    let before = find(&build(&dir, "web"), "Deployment").clone();
    dir.write("web/files/conf.d/deny.conf", "deny some\n");
    assert_eq!(*find(&build(&dir, "web"), "Deployment"), before);
    let output = succeeds(
        &dir,
        "kubesup check --strict -k web; kubesup rbac -k web | cmp - web/rbac.yaml
         kubesup run -k web --once --listen-http none",
    );
    assert!(!output.contains("note"), "{output}");
    for line in ["include conf.d/*; {{main}}\n", "deny some\n"] {
        assert!(output.contains(line), "{output}");
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn program_gets_unchanged_bytes() {
    let text = "  {{ $labels.x }} \\{{a}} \r\n\té  \n\n".as_bytes();
    for content in [text, &[0xff, 0, 1]] {
        let dir = TestDir::new();
        fs::write(dir.path().join("app.conf"), content).expect("a file");
        succeeds(
            &dir,
            &format!(
                "kubesup init web --image app --file app.conf {RELOAD} -- cp app.conf copy
                 kubesup run -k web --once --listen-http none; cmp app.conf web/files/app.conf; cmp app.conf copy"
            ),
        );
    }
}

#[test]
fn project_without_templates_mentions_no_package_or_values() {
    let script = format!(
        "touch a.conf; kubesup init web --image app --file a.conf=/etc/app/a.conf {RELOAD} -- app
         find web -type f; cat web/*.yaml"
    );
    let (code, output) = bash(&with_image(&json!({})), &script);
    assert_eq!(code, 0, "{output}");
    for word in ["package", ".toml", "hooks"] {
        assert!(!output.contains(word), "{word}: {output}");
    }
    for text in [
        "kubesup.dev/link: files/a.conf=/etc/app/a.conf\n",
        "kubectl rollout undo does not restore",
        "revert both together",
        "--template",
    ] {
        assert!(output.contains(text), "{text}: {output}");
    }
}

#[test]
fn needs_means_to_detect_bad_edit() {
    for (flags, missing) in [
        (
            "",
            &[
                "--health-check",
                "--reconfigure",
                "--reconfigure-confirm,",
                "--restart-if-changed",
            ][..],
        ),
        (
            "--reconfigure http://:1/ --restart-if-changed none",
            &["--health-check"],
        ),
        (
            "--health-check exec:h --reconfigure exec:r",
            &["--reconfigure-confirm,", "--restart-if-changed"],
        ),
        ("--reconfigure restart", &["--health-check"]),
        (
            "--health-check exec:h --check t --reconfigure signal:HUP --restart-if-changed none",
            &["--reconfigure-confirm,"],
        ),
    ] {
        let dir = TestDir::new();
        let script =
            format!("touch a; kubesup init web --image app --port 1 --file a {flags} -- app a");
        let (code, output) = bash(&dir, &script);
        let reported: Vec<_> = output
            .split("--file needs ")
            .skip(1)
            .filter_map(|rest| rest.split(' ').next())
            .collect();
        assert_eq!((code, &reported[..]), (64, missing), "{output}");
        assert!(output.contains("use --template") && !dir.path().join("web").exists());
    }
}

#[test]
fn check_is_recommended() {
    for (flag, is_warned) in [
        ("", true),
        ("--check none", false),
        ("--check 'test a'", false),
    ] {
        let script = format!(
            "touch a; kubesup init web --image app --file a --health-check exec:h --reconfigure http://:1/ \
               --restart-if-changed none {flag} -- app a"
        );
        let (code, output) = bash(&with_image(&json!({})), &script);
        assert_eq!(
            (code, output.contains("warning:")),
            (0, is_warned),
            "{output}"
        );
    }
}

#[test]
fn asks_for_path_of_unread_file_but_not_of_script() {
    for (command, status, text) in [
        ("app app.conf extra.conf", 0, "Created"),
        (
            "app app.conf",
            0,
            "warning: the program may not read extra.conf",
        ),
        ("app", 64, "pass --file app.conf=PATH"),
    ] {
        let script = format!(
            "touch app.conf extra.conf test.sh; kubesup init web --image app --file app.conf --file extra.conf \
               --file test.sh --check 'sh test.sh app.conf' --health-check exec:h --reconfigure http://:1/ \
               --restart-if-changed none -- {command}"
        );
        let (code, output) = bash(&with_image(&json!({})), &script);
        assert!(code == status && output.contains(text), "{output}");
        assert!(!output.contains("may not read test.sh"), "{output}");
    }
}

#[test]
fn explicit_restart_or_none_is_allowed_with_warning() {
    for method in ["restart", "none"] {
        let script = format!(
            "touch a; kubesup init web --image app --file a --health-check exec:h --reconfigure {method} \
               --restart-if-changed none -- app a"
        );
        let (code, output) = bash(&TestDir::new(), &script);
        let warning = format!("warning: with --reconfigure {method}");
        assert!(code == 0 && output.contains(&warning), "{output}");
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn overlay_renames_config_map_and_replaces_file_in_subdirectory() {
    for kind in ["Deployment", "StatefulSet", "DaemonSet"] {
        let dir = project(&format!("--kind {kind}"));
        dir.write("prod/deny.conf", "deny in prod\n").write(
            "prod/kustomization.yaml",
            "resources: [../web]\nnamePrefix: prod-\nnameSuffix: -eu\ntransformers: [../web/names]
configMapGenerator: [{name: web-files, behavior: merge, files: [conf.d..deny.conf=deny.conf]}]",
        );
        let output = succeeds(
            &dir,
            "sed -i 's|kubesup.dev/files:.*|&, secret/tls?|' web/*.yaml; kubesup rbac -k web >web/rbac.yaml
             kubesup check --strict -k prod; kubesup rbac -k prod >needed
             kubesup run -k prod --once --listen-http none",
        );
        assert!(output.contains("deny in prod\n"), "{output}");
        let objects = build(&dir, "prod");
        let volumes = find(&objects, kind)["spec"]["template"]["spec"]["volumes"].as_array();
        let volume = json!({"name": "files", "configMap": {"name": "prod-web-files-eu"}});
        assert!(volumes.expect("volumes").contains(&volume));
        let needed = parse(&fs::read_to_string(dir.path().join("needed")).expect("a file"));
        assert_eq!(
            find(&objects, "Role")["rules"],
            find(&needed, "Role")["rules"]
        );
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn check_warns_about_live_file_that_pods_lack() {
    let dir = project("");
    succeeds(
        &dir,
        "touch web/files/app.conf~; kubesup check --strict -k web",
    );
    dir.write("web/files/conf.d/new.conf", "");
    assert_check_fails(
        &dir,
        "web",
        &["unlisted-file", "- conf.d..new.conf=files/conf.d/new.conf"],
    );
    // Without its key, the file would lose its directory.
    succeeds(
        &dir,
        "sed -i '/- files.app.conf/a\\      - files/conf.d/new.conf' web/kustomization.yaml",
    );
    assert_check_fails(&dir, "web", &["unlisted-file", "web/files/conf.d/new.conf"]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn all_files_share_config_map_and_size_limit() {
    let dir = project("");
    let objects = build(&dir, "web");
    let with_data = objects.iter().filter_map(|it| it["data"].as_object());
    let keys: Vec<Vec<_>> = with_data.map(|data| data.keys().collect()).collect();
    assert_eq!(keys, [["app.conf", "conf.d..deny.conf"]]);

    let large = "x".repeat(150_000);
    for path in ["app.conf", "conf.d/deny.conf"] {
        dir.write(path, &large)
            .write(&format!("web/files/{path}"), &large);
    }
    assert_check_fails(&dir, "web", &["apply-size", "ConfigMap default/web-files"]);
    let script = format!(
        "kubesup init big --image app --file app.conf --file conf.d/deny.conf {RELOAD} -- app app.conf"
    );
    let (code, output) = bash(&dir, &script);
    assert!(
        code == 64 && output.contains("all files of --file together exceed"),
        "{output}"
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn earlier_layout_with_config_map_for_each_directory_is_checked() {
    let dir = project("");
    succeeds(
        &dir,
        r"sed -i 's|kubesup.dev/files: .*|kubesup.dev/files: web-files, web-files-conf-d=conf.d|' web/deployment.yaml
          sed -i 's|^      - .*=files/conf.d/deny.conf.*|  - {name: web-files-conf-d, options: {disableNameSuffixHash: true}, files: [files/conf.d/deny.conf]}|' web/kustomization.yaml
          kubesup rbac -k web >web/rbac.yaml; kubesup check --strict -k web",
    );
    dir.write("web/files/conf.d/deny.conf", &"x".repeat(300_000))
        .write("web/files/conf.d/new.conf", "");
    assert_check_fails(
        &dir,
        "web",
        &[
            "apply-size",
            "ConfigMap default/web-files-conf-d",
            "under the ConfigMap of its directory",
        ],
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn check_warns_if_file_restarts_only_replica() {
    let dir = project("--replicas 1");
    succeeds(
        &dir,
        "kubesup check --strict -k web; sed -i 's/reconfigure: exec:true/reconfigure: restart/' web/deployment.yaml",
    );
    assert_check_fails(&dir, "web", &["single-replica", "--template"]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn check_advises_release_for_restart_with_long_grace_period() {
    let dir = TestDir::new();
    dir.write("app.conf", "live\n");
    succeeds(
        &dir,
        &format!(
            "kubesup init web --image app --file app.conf {RELOAD} -- cat app.conf
             sed -i 's/^      containers:/      terminationGracePeriodSeconds: 600\\n&/' web/deployment.yaml
             kubesup check --strict -k web
             sed -i 's/reconfigure: exec:true/reconfigure: restart/' web/deployment.yaml"
        ),
    );
    assert_check_fails(&dir, "web", &["long-drain", "600s", "--template"]);
    succeeds(
        &dir,
        r"sed -i 's|^\( *\)kubesup.dev/reconfigure: restart|\1kubesup.dev/shutdown-timeout: 60s\n&|' web/deployment.yaml
          kubesup check --strict -k web",
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn check_reports_role_that_is_too_small_for_replicas() {
    let dir = TestDir::new();
    dir.write("app.conf", "live\n");
    succeeds(
        &dir,
        &format!(
            "kubesup init web --image app --file app.conf --replicas 200 {RELOAD} -- cat app.conf
             kubesup check --strict -k web
             sed -i 's/replicas: 200/replicas: 201/' web/deployment.yaml"
        ),
    );
    assert_check_fails(&dir, "web", &["large-group-role", "201 Pods"]);
    succeeds(
        &dir,
        "cp web/rbac.yaml small.yaml; kubesup rbac -k web >web/rbac.yaml; kubesup check --strict -k web
         cp small.yaml web/rbac.yaml
         sed -i 's/replicas: 201/replicas: 3/' web/deployment.yaml
         cat >>web/deployment.yaml <<EOF
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  maxReplicas: 500
EOF",
    );
    assert_check_fails(&dir, "web", &["large-group-role", "500 Pods"]);
    succeeds(
        &dir,
        "sed -i 's/rollout: canary/rollout: parallel/' web/deployment.yaml; kubesup check --strict -k web",
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn password_is_released_with_pod_template() {
    let dir = project("");
    succeeds(
        &dir,
        "echo old >web/password; sed -i '/^# secretGenerator/,$s/^# //' web/kustomization.yaml
         sed -i 's/# - {name: secrets/- {name: secrets/' web/deployment.yaml; kubesup check --strict -k web",
    );
    let before = find(&build(&dir, "web"), "Deployment").clone();
    dir.write("web/password", "new");
    assert_ne!(*find(&build(&dir, "web"), "Deployment"), before);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn file_and_template_share_project() {
    let dir = TestDir::new();
    dir.write("main.conf", "").write("app.conf", "live\n");
    succeeds(
        &dir,
        &format!(
            "kubesup init web --image app --template main.conf --file app.conf {RELOAD} -- cat main.conf app.conf"
        ),
    );
    dir.write("web/config/main.conf", "{{cfg.name}}\n")
        .write("web/default.toml", "name = 'rendered'");
    let output = succeeds(
        &dir,
        "kubesup check --strict -k web; kubesup run -k web --once --listen-http none",
    );
    assert!(
        output.contains("rendered\n") && output.contains("live\n"),
        "{output}"
    );
}
