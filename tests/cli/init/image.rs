//! Tests how `kubesup init` adapts a project to an image.

use serde_json::{Value, json};

use super::{assert_check_fails, bash, build, find, parse, succeeds};
use crate::support::image_tool::{install, with_image};
use crate::support::package::TestDir;

/// A new project.
struct Project {
    dir: TestDir,
    output: String,
    pod: Value,
}

impl Project {
    #[track_caller]
    fn new(image: &Value, arguments: &str) -> Project {
        Project::create_in(with_image(image), arguments)
    }

    #[track_caller]
    fn create_in(dir: TestDir, arguments: &str) -> Project {
        dir.write("app.conf", "").write("files/extra.conf", "");
        let (code, output) = bash(&dir, &format!("kubesup init web --image app {arguments}"));
        assert_eq!(code, 0, "{output}");
        let pod = parse(&bash(&dir, "cat web/deployment.yaml").1)[0]["spec"]["template"].take();
        Project { dir, output, pod }
    }

    fn setting(&self, name: &str) -> Option<&str> {
        self.pod["metadata"]["annotations"][format!("kubesup.dev/{name}")].as_str()
    }

    fn container(&self) -> &Value {
        &self.pod["spec"]["containers"][0]
    }

    fn has_mount(&self, path: &str) -> bool {
        let mounts = self.container()["volumeMounts"].as_array().expect("mounts");
        mounts.iter().any(|mount| mount["mountPath"] == path)
    }

    #[track_caller]
    fn assert_warnings(&self, texts: &[&str]) {
        let warnings: Vec<_> = self
            .output
            .lines()
            .filter(|line| line.contains("warning:"))
            .collect();
        assert_eq!(warnings.len(), texts.len(), "{warnings:#?}");
        for (warning, text) in warnings.iter().zip(texts) {
            assert!(warning.contains(text), "{warning}");
        }
    }
}

const TEMPLATE: &str = "--template app.conf=/etc/app/app.conf";
const SYSTEM_TEMPLATE: &str = "--template app.conf=/etc/app.conf";
const SYSTEM_COMMAND: &str = "-- /start app --config=/etc/app.conf";
const RENDERED: &str = "/kubesup/svc/web/config/app.conf";

fn image(user: &str) -> Value {
    json!({
        "User": user, "Entrypoint": ["/start"], "Cmd": ["app", "--config=/etc/app/app.conf"],
        "ExposedPorts": {"80/tcp": {}}, "StopSignal": "SIGUSR1", "Volumes": null,
    })
}

#[test]
fn root_image_keeps_command_and_gets_link() {
    let project = Project::new(&image(""), TEMPLATE);
    project.assert_warnings(&[]);
    for fact in [
        "with crane",
        "/start",
        "app --config",
        "root",
        "80/tcp",
        "SIGUSR1",
    ] {
        assert!(project.output.contains(fact), "{}", project.output);
    }
    assert_eq!(
        project.container()["args"],
        json!(["/start", "app", "--config=/etc/app/app.conf"])
    );
    assert_eq!(project.setting("stop-signal"), Some("USR1"));
    assert_eq!(project.setting("health-check"), Some("tcp://pod-ip:80"));
    assert_eq!(
        project.setting("link"),
        Some("config/app.conf=/etc/app/app.conf")
    );
    assert_eq!(project.setting("link-replace"), Some("true"));
    assert!(!project.has_mount("/etc/app") && !project.has_mount("/tmp"));
}

#[test]
fn arguments_override_image() {
    let project = Project::new(&image(""), "--port 81 --stop-signal INT --user 7:0 -- app");
    project.assert_warnings(&["the image's SIGUSR1", "start the command with /start"]);
    assert_eq!(project.container()["args"], json!(["app"]));
    assert_eq!(project.setting("stop-signal"), Some("INT"));
    assert_eq!(project.setting("health-check"), Some("tcp://pod-ip:81"));
    let context = &project.pod["spec"]["securityContext"];
    assert_eq!(
        json!([context["runAsUser"], context["runAsGroup"]]),
        json!([7, 0])
    );
    Project::new(&image(""), "--stop-signal usr1 -- /start app").assert_warnings(&[]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn user_determines_security_context_and_token() {
    for (user, flag, is_root, is_restricted) in [
        ("root:app", "", true, false),
        ("0:0", "", true, false),
        ("app", "--user 0", true, false),
        ("app", "", false, false),
        ("101:app", "", false, true),
        ("", "--user 101", false, true),
    ] {
        let arguments =
            format!("{flag} {TEMPLATE} --template files/extra.conf=/opt/app/extra.conf");
        let project = Project::new(&image(user), &arguments);
        let (pod, container) = (
            &project.pod["spec"]["securityContext"],
            &project.container()["securityContext"],
        );
        assert_eq!(pod["runAsUser"].is_null(), flag.is_empty(), "{user} {flag}");
        assert_eq!(pod["runAsNonRoot"] == true, is_restricted, "{user} {flag}");
        assert_eq!(
            container["capabilities"]["drop"][0] == "ALL",
            is_restricted,
            "{user} {flag}"
        );
        let printed = &project.output;
        assert_eq!(printed.contains("The program starts as root"), is_root);
        assert_eq!(
            printed.contains("The program cannot read the Pods' token"),
            !is_root
        );
        assert_eq!(pod["seccompProfile"]["type"], "RuntimeDefault");
        assert_eq!(container["allowPrivilegeEscalation"], false);
        let output = succeeds(
            &project.dir,
            "kubesup check --strict -k web; kubectl kustomize web",
        );
        assert_eq!(
            output.contains(&format!("defaultMode: {}", 0o400)),
            is_root,
            "{user} {flag}"
        );
        assert_eq!(output.contains("mountPath: /kubesup-token"), !is_root);
    }
}

#[test]
fn path_in_system_directory_is_replaced_in_every_command() {
    let flags = "--check 'app -t \"/etc/app.conf\"' --reconfigure 'exec:reload -c=app.conf' \
                 --reconfigure-confirm 'output:done: #1' --health-check 'exec:ping app.conf \"a b\"'";
    let arguments = format!("{SYSTEM_TEMPLATE} {flags} {SYSTEM_COMMAND}");
    let project = Project::new(&image("app"), &arguments);
    project.assert_warnings(&["but not the image's files in /etc"]);
    assert_eq!(
        project.container()["args"][2],
        format!("--config={RENDERED}")
    );
    for (name, value) in [
        ("check", "app -t FILE"),
        ("reconfigure", "exec:reload -c=FILE"),
        ("health-check", "exec:ping FILE 'a b'"),
        ("reconfigure-confirm", "output:done: #1"),
        ("reconfigure-timeout", "10s"),
    ] {
        assert_eq!(
            project.setting(name),
            Some(&*value.replace("FILE", RENDERED))
        );
    }
    assert!(project.setting("link").is_none() && !project.has_mount("/etc"));
}

#[test]
fn warns_if_check_reads_file_of_image() {
    let arguments = format!("{SYSTEM_TEMPLATE} --check 'app -t' {SYSTEM_COMMAND}");
    Project::new(&image("app"), &arguments)
        .assert_warnings(&["instead of", "add that path to --check"]);
    Project::new(&image("root"), &arguments).assert_warnings(&[]);
}

#[test]
fn other_user_gets_links_in_copy_of_directory() {
    let arguments = format!("--template files/extra.conf=/etc/app/conf.d/extra.conf {TEMPLATE}");
    let project = Project::new(&image("101"), &arguments);
    project.assert_warnings(&[]);
    assert_eq!(project.container()["args"][2], "--config=/etc/app/app.conf");
    let links =
        "config/files/extra.conf=/etc/app/conf.d/extra.conf, config/app.conf=/etc/app/app.conf";
    assert_eq!(project.setting("link"), Some(links));
    assert!(project.has_mount("/etc/app") && !project.has_mount("/etc/app/conf.d"));

    let copy = &project.pod["spec"]["initContainers"][1];
    assert_eq!(copy["image"], "app");
    assert_eq!(copy["args"], json!(["/etc/app"]));
    assert_eq!(copy["volumeMounts"][1]["mountPath"], "/copy/etc/app");
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn upgrade_of_image_reaches_copy() {
    let dir = Project::new(&image("101"), TEMPLATE).dir;
    let images = |kustomization| {
        let objects = build(&dir, kustomization);
        let pod = &find(&objects, "Deployment")["spec"]["template"]["spec"];
        json!([
            pod["initContainers"][1]["image"],
            pod["containers"][0]["image"]
        ])
    };
    succeeds(
        &dir,
        "sed -i '/- name: main/,$s/image: app$/image: app:2/' web/deployment.yaml",
    );
    assert_eq!(images("web"), json!(["app:2", "app:2"]));

    dir.write(
        "prod/kustomization.yaml",
        "resources: [../web]\nimages: [{name: app, newTag: '3'}]",
    );
    assert_eq!(images("prod"), json!(["app:3", "app:3"]));
    succeeds(&dir, "kubesup check --strict -k prod");

    let patch = json!([{"op": "replace", "path": "/spec/template/spec/containers/0/image", "value": "other"}]);
    dir.write(
        "prod/kustomization.yaml",
        &format!(
            "resources: [../web]\npatches: [{{target: {{kind: Deployment}}, patch: '{patch}'}}]"
        ),
    );
    assert_check_fails(&dir, "prod", &["copy-image", "copy-files"]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn reload_signal_does_not_stop_at_shell() {
    let reload =
        "--port 80 --check 'app -t' --reconfigure signal:HUP --reconfigure-confirm workers";
    let simple = json!({"Cmd": ["/bin/sh", "-c", "app -g 'daemon off;'"]});
    let project = Project::new(&simple, reload);
    project.assert_warnings(&[]);
    assert_eq!(project.container()["args"][2], "exec app -g 'daemon off;'");
    succeeds(&project.dir, "kubesup check --strict -k web");

    let compound = json!({"Cmd": ["/bin/sh", "-c", "prepare && app"]});
    let project = Project::new(&compound, reload);
    project.assert_warnings(&["goes to the shell"]);
    assert_check_fails(&project.dir, "web", &["shell-command", "exec PROGRAM"]);
    succeeds(
        &project.dir,
        "sed -i 's/&& app/\\&\\& exec app/' web/deployment.yaml; kubesup check --strict -k web",
    );
    Project::new(&compound, "--reconfigure exec:reload").assert_warnings(&[]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn check_reports_expression_that_is_not_rendered() {
    for (arguments, fix) in [
        ("-- /start '--memory={{cfg.memory}}'", "hooks/run"),
        (
            "--health-check 'exec:ping {{ sys.ip }}'",
            "hooks/health-check",
        ),
    ] {
        let project = Project::new(&image(""), arguments);
        assert_check_fails(&project.dir, "web", &["template-in-command", fix]);
    }
    let own_syntax = Project::new(&image(""), "-- /start '{{ GetPrivateIP }}'");
    succeeds(&own_syntax.dir, "kubesup check --strict -k web");
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn check_reports_sysctl_and_probes_with_host_network() {
    let dir = Project::new(&image(""), "--user 1000 --port 53").dir;
    succeeds(
        &dir,
        "kubesup check --strict -k web; sed -i 's/enableServiceLinks: false/hostNetwork: true/' web/deployment.yaml",
    );
    assert_check_fails(&dir, "web", &["host-network-sysctl", "hostPort"]);
    succeeds(&dir, "sed -i '/sysctls:/,+1d' web/deployment.yaml");
    let fix = "exec: {command: [/kubesup/kubesup, probe, /readyz]}";
    assert_check_fails(&dir, "web", &["host-network-probe", fix]);
    succeeds(
        &dir,
        "sed -Ei 's|httpGet: .path: (/[a-z]+),.*|exec: {command: [/kubesup/kubesup, probe, \\1]}|' web/deployment.yaml; \
         kubesup check --strict -k web",
    );
}

#[test]
fn explains_that_links_of_root_project_need_root() {
    let is_explained = |user| {
        Project::new(&image(user), TEMPLATE)
            .output
            .contains("OpenShift")
    };
    assert!(is_explained("root") && !is_explained("101"));
}

#[test]
fn warns_about_several_ports() {
    let image = json!({"Cmd": ["app"], "ExposedPorts": {"80/tcp": {}, "443/tcp": {}}});
    let project = Project::new(&image, "");
    project.assert_warnings(&["pass --port"]);
    assert_eq!(project.setting("health-check"), None);
    Project::new(&image, "--port 80").assert_warnings(&[]);
}

#[test]
fn kubelet_does_not_expand_command_of_image() {
    let image = json!({"Entrypoint": [""], "Cmd": ["sh", "-c", "echo $$ $(HOME)"]});
    assert_eq!(
        Project::new(&image, "").container()["args"],
        json!(["sh", "-c", "exec echo $$$$ $$(HOME)"])
    );
}

#[test]
fn pulls_image_if_no_tool_has_it() {
    let dir = TestDir::new();
    install(&dir, "skopeo", "echo '{}'");
    install(
        &dir,
        "docker",
        r#"[ $1 != pull ] || : >pulled; [ -e pulled ] && echo '[{"Config": {"Cmd": ["app"]}}]'"#,
    );
    assert_eq!(
        Project::create_in(dir, "").container()["args"],
        json!(["app"])
    );
}

#[test]
fn empty_configuration_of_docker_is_not_root_image() {
    for config in ["{}", "null", r#"{"User": "", "Tty": false, "Env": null}"#] {
        let dir = TestDir::new();
        install(
            &dir,
            "docker",
            &format!(r#"echo '[{{"Config": {config}}}]'"#),
        );
        let project = Project::create_in(dir, "-- app");
        project.assert_warnings(&["docker: the local image has no configuration"]);
        assert!(project.output.contains("running docker pull"));
        assert!(project.output.contains("may start as root"));
    }
}

#[test]
fn pulls_only_for_fact_that_flags_lack() {
    let facts = "--user 1000 --port 80 --stop-signal TERM";
    for (flags, calls, warning) in [
        ("--storage none", "", None),
        ("--kind statefulset --volume /data", "", None),
        ("", "image\n", Some("its volumes are unknown")),
        (
            "--kind statefulset",
            "image\npull\n",
            Some("has no volume claim"),
        ),
    ] {
        let dir = TestDir::new();
        install(&dir, "docker", "echo $1 >>calls; exit 1");
        let script = format!("touch calls; kubesup init web --image app {facts} {flags} -- app");
        let (code, output) = bash(&dir, &script);
        assert_eq!(code, 0, "{output}");
        assert_eq!(bash(&dir, "cat calls").1, calls, "{flags}");
        assert_eq!(output.matches("warning:").count(), warning.iter().len());
        assert!(warning.is_none_or(|it| output.contains(it)), "{output}");
    }
}

#[test]
fn unreadable_image_needs_command() {
    let dir = TestDir::new();
    install(&dir, "skopeo", "echo access denied >&2; exit 1");
    let (code, output) = bash(&dir, "kubesup init web --image app");
    for text in [
        "skopeo: access denied",
        "docker: not in PATH",
        "podman",
        "crane",
        "after --",
    ] {
        assert!(code == 1 && output.contains(text), "{code}: {output}");
    }
    assert!(!dir.path().join("web").exists());
    Project::create_in(dir, "-- app").assert_warnings(&["its stop signal"]);
}

#[test]
fn unusable_image_writes_nothing() {
    for (image, fix) in [
        (json!({}), "name the program"),
        (
            json!({"Cmd": ["app"], "StopSignal": "SIGNOPE"}),
            "stop-signal",
        ),
    ] {
        let dir = with_image(&image);
        let (code, output) = bash(
            &dir,
            &format!("touch app.conf; kubesup init web --image app {TEMPLATE}"),
        );
        assert!(code != 0 && output.contains(fix), "{code}: {output}");
        assert!(!dir.path().join("web").exists());
    }
}
