//! Tests `kubesup init` without a cluster. `tests/node/readme/project.sh` deploys its project.
#![expect(clippy::disallowed_methods, reason = "bash is a child of the test")]

mod components;
mod content;
mod directory;
mod existing;
mod file;
mod image;
mod kind;
mod own_recipe;
mod project;
mod recipe;
mod secret;
mod storage;

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use crate::support::image_tool::with_image;
use crate::support::kubectl::kubectl_program;
use crate::support::kubesup::binary;
use crate::support::package::TestDir;

/// Defines the command `kubesup`. `init` finds only the programs in `tools/`, so it contacts no registry.
const KUBESUP: &str = r#"tools=$PWD/tools; kubesup() { if [ "$1" = init ]; then PATH=$tools "$0" "$@"; else "$0" "$@"; fi; }"#;

/// Runs a script in the directory, and returns its exit status with both output streams. The kubeconfig is the file
/// `kubeconfig` in that directory.
fn bash(dir: &TestDir, script: &str) -> (i32, String) {
    let output = Command::new("bash")
        .args(["-ec", &format!("exec 2>&1; {KUBESUP}; {script}")])
        .arg(binary())
        .current_dir(dir.path())
        .env("KUBECONFIG", dir.path().join("kubeconfig"))
        .env_remove("XDG_RUNTIME_DIR")
        .output()
        .expect("bash");
    (
        output.status.code().expect("a status"),
        String::from_utf8_lossy(&output.stdout).into_owned(),
    )
}

/// Runs a script that needs kubectl and must exit with this status.
#[track_caller]
fn exits(dir: &TestDir, status: i32, script: &str) -> String {
    let tools = kubectl_program().parent().expect("a directory").display();
    let (code, output) = bash(dir, &format!("PATH={tools}:$PATH; {script}"));
    assert_eq!(code, status, "{script}: {output}");
    output
}

#[track_caller]
fn succeeds(dir: &TestDir, script: &str) -> String {
    exits(dir, 0, script)
}

/// Asserts that `kubesup check --strict` fails for a kustomization, and prints each text.
#[track_caller]
fn assert_check_fails(dir: &TestDir, kustomization: &str, texts: &[&str]) {
    let output = exits(
        dir,
        1,
        &format!("kubesup check --strict -k {kustomization}"),
    );
    assert!(texts.iter().all(|text| output.contains(text)), "{output}");
}

/// Creates the project `web`, whose program prints an included file, and the overlay `prod`.
fn project_with_overlay() -> TestDir {
    let dir = TestDir::new();
    dir.write("app.conf", "").write("conf.d/deny.conf", "");
    succeeds(
        &dir,
        "kubesup init web --image app --port 1 --template app.conf --template conf.d/deny.conf -- \
           cat app.conf /kubesup/svc/web/config/conf.d/deny.conf",
    );
    let overlay = "resources: [../web]
namePrefix: prod-
transformers: [../web/names]
configMapGenerator: [{name: web-values, behavior: merge, files: [values.toml]}]";
    dir.write(
        "web/config/conf.d/deny.conf",
        "deny {{cfg.verb}} {{cfg.path}}",
    )
    .write("web/default.toml", "verb = 'GET'\npath = '/default'")
    .write("web/values.toml", "path = '/base'")
    .write("prod/values.toml", "path = '/prod'")
    .write("prod/kustomization.yaml", overlay);
    dir
}

/// Returns the objects of a kustomization.
fn build(dir: &TestDir, kustomization: &str) -> Vec<Value> {
    parse(&succeeds(
        dir,
        &format!("kubectl kustomize {kustomization}"),
    ))
}

fn parse(manifests: &str) -> Vec<Value> {
    serde_yaml::Deserializer::from_str(manifests)
        .map(|document| serde::Deserialize::deserialize(document).expect("YAML"))
        .collect()
}

fn find<'a>(objects: &'a [Value], kind: &str) -> &'a Value {
    let found = objects.iter().find(|object| object["kind"] == kind);
    found.expect(kind)
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn only_values_change_without_new_pod_template() {
    let dir = project_with_overlay();
    let deployment = || find(&build(&dir, "prod"), "Deployment").clone();
    for (edit, is_release) in [
        ("echo >>prod/values.toml", false),
        ("echo >>web/default.toml", true),
        ("echo >>web/config/app.conf", true),
        ("echo >>web/config/conf.d/deny.conf", true),
        (
            "touch web/hooks/check; sed -i 's|# - hooks/check|- hooks/check|' web/kustomization.yaml",
            true,
        ),
    ] {
        let before = deployment();
        succeeds(&dir, edit);
        assert_eq!(deployment() != before, is_release, "{edit}");
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn commands_read_mounted_package_in_overlay() {
    let dir = project_with_overlay();
    for (kustomization, path) in [("web", "/base"), ("prod", "/prod")] {
        let output = succeeds(&dir, &format!("kubesup check --strict -k {kustomization}"));
        assert!(!output.contains("note"), "{output}");
        for command in [
            format!("render -k {kustomization}; cat results/config/conf.d/deny.conf"),
            format!("run -k {kustomization} --once --listen-http none"),
        ] {
            let output = succeeds(&dir, &format!("kubesup {command}"));
            assert!(output.contains(&format!("deny GET {path}")), "{output}");
        }
    }
    dir.write("web/config/conf.d/deny.conf", "\n{{cfg.pth}}");
    assert_check_fails(
        &dir,
        "prod",
        &["config/conf.d/deny.conf", "line 2", "cfg.pth"],
    );
    succeeds(
        &dir,
        "sed -i 's/{name: web-hooks}/{name: web-hoks}/' web/deployment.yaml",
    );
    assert_check_fails(&dir, "prod", &["the manifests lack ConfigMap web-hoks"]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn overlay_overrides_values_under_any_file_name() {
    let dir = project_with_overlay();
    dir.write("web/values.toml", "verb = 'PUT'\npath = '/base'");
    let script = "mv prod/values.toml prod/asia.toml; sed -i s/values.toml/asia.toml/ prod/kustomization.yaml
                  kubesup run -k prod --once --listen-http none";
    let output = succeeds(&dir, script);
    assert!(output.contains("deny PUT /prod"), "{output}");
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn rbac_reads_mounted_package() {
    let dir = project_with_overlay();
    let script =
        "sed -i 's/^kind: Deployment/kind: StatefulSet/' web/deployment.yaml; kubesup rbac -k web";
    assert!(!succeeds(&dir, script).contains("kube.replicas"));
    dir.write("web/config/app.conf", "{{kube.replicas}}");
    assert!(succeeds(&dir, script).contains("kube.replicas"));
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn overlay_has_own_pods_and_needed_permissions() {
    let dir = project_with_overlay();
    succeeds(
        &dir,
        r"echo 'secretGenerator: [{name: live, options: {disableNameSuffixHash: true}}]' >>web/kustomization.yaml
          sed -i 's|kubesup.dev/config:.*|&\n        kubesup.dev/secrets: live\n        kubesup.dev/topology: leader|' web/deployment.yaml
          sed -i 's|tcp://pod-ip:1|http://pod-ip:1/|' web/deployment.yaml
          kubesup rbac -k web >web/rbac.yaml; echo >>prod/kustomization.yaml",
    );
    for (edit, name) in [(":", "prod-web"), ("echo 'nameSuffix: -eu'", "prod-web-eu")] {
        succeeds(
            &dir,
            &format!(
                "{edit} >>prod/kustomization.yaml; kubesup check --strict -k prod; kubesup rbac -k prod >needed"
            ),
        );
        let needed = parse(&fs::read_to_string(dir.path().join("needed")).expect("a file"));
        let objects = build(&dir, "prod");
        assert_eq!(
            find(&objects, "Role")["rules"],
            find(&needed, "Role")["rules"]
        );
        for (kind, selector) in [
            ("Deployment", "/spec/selector/matchLabels"),
            ("PodDisruptionBudget", "/spec/selector/matchLabels"),
            ("Service", "/spec/selector"),
        ] {
            let labels = find(&objects, kind).pointer(selector).expect(kind);
            assert_eq!(labels["app.kubernetes.io/instance"], name, "{kind}");
        }
    }
    succeeds(&dir, "sed -i /^transformers/d prod/kustomization.yaml");
    assert_check_fails(&dir, "prod", &["transformers: [PROJECT_DIR/names]"]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn check_warns_about_file_that_pods_lack() {
    let dir = project_with_overlay();
    for path in [
        "config/extra.conf",
        "config/conf.d/extra.conf",
        "hooks/init",
    ] {
        dir.write(&format!("web/{path}"), "#!/bin/sh");
        for kustomization in ["web", "prod"] {
            assert_check_fails(
                &dir,
                kustomization,
                &["unlisted-file", &format!("web/{path}")],
            );
        }
        fs::remove_file(dir.path().join("web").join(path)).expect("a file");
    }
    // Under the ConfigMap of another directory, the file would lose its path.
    dir.write("web/config/conf.d/extra.conf", "");
    succeeds(
        &dir,
        "sed -i '/- config.app.conf/a\\      - config/conf.d/extra.conf' web/kustomization.yaml",
    );
    assert_check_fails(&dir, "web", &["unlisted-file", "conf.d/extra.conf"]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn check_warns_if_edit_restarts_only_replica() {
    let dir = project_with_overlay();
    succeeds(
        &dir,
        "sed -i 's/replicas: 3/replicas: 1/' web/deployment.yaml; cp web/deployment.yaml single",
    );
    assert_check_fails(&dir, "web", &["single-replica", "kubesup.dev/config"]);
    for fix in [
        r"s/# \(kubesup.dev.\(check\|reconfigure\)\)/\1/",
        "/kubesup.dev.config:/d",
    ] {
        succeeds(
            &dir,
            &format!("sed '{fix}' single >web/deployment.yaml; kubesup check --strict -k web"),
        );
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn check_warns_if_watched_object_has_hashed_name() {
    let dir = project_with_overlay();
    succeeds(
        &dir,
        "sed -i /disableNameSuffixHash/d web/kustomization.yaml",
    );
    assert_check_fails(&dir, "web", &["hashed-name", "ConfigMap web-values-"]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn similar_directories_get_separate_volumes() {
    let dir = TestDir::new();
    let long = format!("{}/a", "d".repeat(80));
    let paths = ["a.b/a", "a-b/a", "A_B/a", "a/b/a", "a_/a", &long];
    for path in paths {
        dir.write(path, &format!("from {path}\n"));
    }
    let flags = paths.join(" --template ");
    let output = succeeds(
        &dir,
        &format!(
            "kubesup init web --image a --port 1 --template {flags} -- cat {}
                  kubesup check --strict -k web; kubesup run -k web --once --listen-http none",
            paths.join(" ")
        ),
    );
    assert!(
        paths
            .iter()
            .all(|path| output.contains(&format!("from {path}\n"))),
        "{output}"
    );
    let objects = build(&dir, "web");
    let volumes = &find(&objects, "Deployment")["spec"]["template"]["spec"]["volumes"];
    for volume in volumes.as_array().expect("volumes") {
        let name = volume["name"].as_str().expect("a name");
        assert!(name.len() <= 63 && !name.ends_with('-'), "{name}");
    }
}

#[test]
fn only_reload_shortens_stability_window() {
    for (flag, window) in [
        ("--reconfigure signal:HUP", Some("10s")),
        ("--reconfigure exec:reload", Some("10s")),
        ("--reconfigure http://:80/reload", Some("10s")),
        // A program that polls its files can load an edit after a short window.
        ("--reconfigure none", None),
        ("--reconfigure restart", None),
        ("", None),
    ] {
        let script =
            format!("kubesup init web --image a {flag} -- app &>output; cat web/deployment.yaml");
        let objects = parse(&bash(&TestDir::new(), &script).1);
        let pod = &find(&objects, "Deployment")["spec"]["template"];
        let actual = &pod["metadata"]["annotations"]["kubesup.dev/stability-window"];
        assert_eq!(actual.as_str(), window, "{flag}");
    }
}

#[test]
fn explains_port_check_unless_given_another() {
    for (flag, setting, is_explained) in [
        ("", "tcp://pod-ip:80", true),
        ("--health-check 'exec:probe #1'", "\"exec:probe #1\"", false),
    ] {
        let script =
            format!("kubesup init web --image a --port 80 {flag} -- app; cat web/deployment.yaml");
        let (_, output) = bash(&TestDir::new(), &script);
        assert!(
            output.contains(&format!("kubesup.dev/health-check: {setting}\n")),
            "{output}"
        );
        assert_eq!(
            output.contains("only that port 80 is open"),
            is_explained,
            "{output}"
        );
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn project_passes_check_and_has_output_of_rbac() {
    let longest = "a".repeat(63);
    for (name, ports) in [
        ("web", "80 --port 80/udp --port 80"),
        ("on", "53/UDP"),
        ("kubesup", "1"),
        (&longest, "8080"),
    ] {
        let output = succeeds(&with_image(&json!({})), &format!(
            "mkdir {name}; cd {name}; kubesup init . --image app --port {ports} -- app
             kubesup check --strict -k .
             cp rbac.yaml first; kubesup rbac -k . | cmp - first; kubesup rbac -k . >rbac.yaml; cmp rbac.yaml first
             for hook in hooks/*; do mv $hook ${{hook%.sample}}; done; touch secrets.toml
             sed -i 's/# - hooks/- hooks/; /^# secretGenerator/,$s/^# //' kustomization.yaml
             sed -i 's/# kubesup.dev/kubesup.dev/; /# env:/,/secretKeyRef/s/# //' deployment.yaml
             kubesup check --strict -k ."
        ));
        assert!(
            !output.contains("warning:") && !output.contains("note"),
            "{output}"
        );
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn local_run_gets_unchanged_files_and_arguments() {
    let dir = TestDir::new();
    let text = "  {{ $labels.x }} \\{{a}} {{{{raw}}}} \r\n\t{{~#if é}}  \n\n";
    dir.write("etc/app.conf", text);
    let run = "kubesup run -k web --once --listen-http none";
    succeeds(
        &dir,
        &format!(
            r#"kubesup init web --image app --port 1 --template etc/app.conf -- \
             sh -c 'cp "${{0#*=}}" copy; printf "%s|" "$@" >words' --file=./etc/app.conf no 010 '' '$$' 'a: b' - 2026-01-01
           {run}"#
        ),
    );
    let read = |name| fs::read_to_string(dir.path().join(name)).expect(name);
    assert_eq!(read("copy"), text);
    assert_eq!(read("words"), "no|010||$$|a: b|-|2026-01-01|");

    dir.write("web/config/etc/app.conf", "{{cfg.a}} {{cfg.b}}");
    dir.write("web/default.toml", "a = 1\nb = 1")
        .write("web/values.toml", "b = 2");
    succeeds(
        &dir,
        "sed -i 's/# kubesup.dev.check: PROGRAM --test/kubesup.dev\\/check: cp -t ./' web/deployment.yaml",
    );
    succeeds(&dir, run);
    assert_eq!(read("app.conf"), "1 2", "the check finds the local file");
    assert_eq!(read("copy"), "1 2");
}

#[test]
fn program_keeps_name_of_template() {
    let script = "touch app; kubesup init web --image a --port 1 --template app -- app app; cat web/deployment.yaml";
    let (_, output) = bash(&TestDir::new(), script);
    let arguments = "- app\n            - /kubesup/svc/web/config/app\n";
    assert!(output.contains(arguments), "{output}");
}

#[test]
fn warns_if_command_does_not_name_template() {
    let script = "touch a.conf; kubesup init web --image app --port 1 --template a.conf -- app -c /etc/a.conf";
    let (code, output) = bash(&TestDir::new(), script);
    assert_eq!(code, 0, "{output}");
    assert!(
        output.contains("may not read a.conf") && output.contains("/kubesup/svc/web/config/a.conf"),
        "{output}"
    );
}

/// The arguments, the exit status, and a part of the fix.
const INVALID_INPUTS: &[(&str, i32, &str)] = &[
    ("My_App", 64, "such as my-app"),
    ("1st", 64, "starting with a letter"),
    ("kubernetes", 64, "its own object"),
    (
        "this-name-has-one-more-than-the-fifty-two-characters0 --kind statefulset",
        64,
        "more than 52 characters",
    ),
    ("web --image app --port 1 -- ''", 64, "name the program"),
    ("web --port 0", 64, "from 1 to 65535"),
    ("web --port 53/sctp", 64, "tcp or udp"),
    ("web --port 9631", 64, "another port"),
    ("web --kubesup-image ''", 64, "an image reference"),
    ("web --template missing", 64, "a readable file"),
    ("web --template b", 64, "a readable file"),
    ("web --template 'a b'", 64, "rename the file"),
    (
        "web --template a.conf --template ./a.conf",
        64,
        "each file once",
    ),
    (
        "web --template /etc/passwd",
        64,
        "pass their relative paths",
    ),
    (
        "web --template b/../a.conf",
        64,
        "pass their relative paths",
    ),
    ("web --health-check /healthz", 64, "exec:COMMAND"),
    ("web --image app -- --verbose", 64, "name the program"),
    ("web --kubesup-image=-x", 64, "an image reference"),
    ("web --user redis", 64, "numeric IDs"),
    ("web --user=-1", 64, "numeric IDs"),
    ("web --check ''", 64, "missing command"),
    ("web --reconfigure HUP", 64, "signal:HUP"),
    (
        "web --reconfigure-confirm workers",
        64,
        "pass a reload to --reconfigure",
    ),
    (
        "web --reconfigure restart --reconfigure-confirm workers",
        64,
        "every edit restarts the program",
    ),
    ("web --stop-signal NOPE", 64, "such as QUIT"),
    ("web --template a.conf=etc/a", 64, "absolute path"),
    ("web --template a.conf=/etc/app/", 64, "absolute path"),
    ("web --template a.conf=/a,b=/b", 64, "absolute path"),
    ("web --template a.conf=/kubesup/a", 64, "outside /kubesup"),
    (
        "web --template a.conf=/a/b --template b/a.conf=/a/b/c",
        64,
        "its own path",
    ),
    (
        "web --template a.conf=/etc/a.conf --user 1",
        64,
        "name the path in the command",
    ),
    ("web --template a.conf:/etc/a", 64, "FILE=PATH"),
    ("web --template binary", 64, "with --file instead"),
    ("web --template large", 64, "in the image"),
    ("web --template endless", 64, "in the image"),
    ("web --file a..b", 64, "stands for a slash"),
    ("web --file b", 64, "write DIRECTORY=PATH"),
    (
        "web --file .=/etc/app",
        64,
        "move the files to a subdirectory",
    ),
    ("web --file b=/etc/", 64, "would hide the image's /etc"),
    ("web --file b=/", 64, "absolute path"),
    ("web --file b=/kubesup-live/0", 64, "outside /kubesup"),
    ("web --file odd=/etc/app", 64, "odd/a b: expected names"),
    (
        "web --file b=/a --file a.conf=/a/x",
        64,
        "move the file into the directory",
    ),
    ("web --file b=/a --file b/a.conf=/x", 64, "each file once"),
    (
        "web --file b=/a --kind statefulset --volume /a/data",
        64,
        "makes it read-only",
    ),
    ("web --file missing", 64, "a readable file"),
    ("web --file large", 64, "remove their comments"),
    ("web --file a.conf --file ./a.conf", 64, "each file once"),
    ("web --file a.conf --template a.conf", 64, "each file once"),
    (
        "web --file a.conf=/a/b --template b/a.conf=/a/b",
        64,
        "its own path",
    ),
    ("web --file a.conf", 64, "use --template instead"),
    ("web --kind job", 64, "deployment, statefulset, daemonset"),
    ("web --kind daemonset --replicas 2", 64, "omit --replicas"),
    ("web --replicas 0", 64, "is not in 1.."),
    ("old", 1, "old/hooks/reconfigure.sample: File exists"),
    ("a.conf/web", 1, "choose a new directory"),
];

#[test]
fn invalid_input_names_fix_and_writes_nothing() {
    let dir = TestDir::new();
    for path in [
        "a.conf",
        "b/a.conf",
        "a b",
        "a..b",
        "odd/a b",
        "old/hooks/reconfigure.sample",
    ] {
        dir.write(path, "mine");
    }
    dir.write("large", &"<".repeat(50_000));
    fs::write(dir.path().join("binary"), [0xff]).expect("a file");
    std::os::unix::fs::symlink("/dev/zero", dir.path().join("endless")).expect("a link");
    let files = || bash(&dir, "find . | sort; cat old/hooks/reconfigure.sample");
    let before = files();
    for &(arguments, status, fix) in INVALID_INPUTS {
        let (code, output) = bash(
            &dir,
            &format!("kubesup init {arguments} --image app --port 1 -- app"),
        );
        assert!(
            code == status && output.contains(fix),
            "{arguments}: {code}: {output}"
        );
        assert_eq!(files(), before, "{arguments}");
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn nested_overlays_both_rename_project() {
    let dir = project_with_overlay();
    dir.write(
        "eu/kustomization.yaml",
        "resources: [../prod]\nnamePrefix: eu-\ntransformers: [../web/names]",
    );
    succeeds(&dir, "kubesup check --strict -k eu");
    let role = find(&build(&dir, "eu"), "Role").to_string();
    assert!(
        role.contains("kubesup.eu-prod-web.default.rollout") && !role.contains("kubesup.prod-web"),
        "{role}"
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn project_without_port_has_headless_service() {
    let dir = TestDir::new();
    let output = succeeds(&dir, "kubesup init worker --image app -- app");
    assert!(output.contains("has no health check"), "{output}");
    assert_eq!(
        find(&build(&dir, "worker"), "Service")["spec"]["clusterIP"],
        "None"
    );
    succeeds(
        &dir,
        "kubesup init job --image app --health-check exec:ping -- app; kubesup check --strict -k job",
    );
}
