//! Tests how `kubesup init` adapts a project to an image.

use serde_json::{Value, json};

use super::{bash, parse, succeeds};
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
            container["capabilities"].is_object(),
            is_restricted,
            "{user} {flag}"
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
    }
}

#[test]
fn other_user_gets_replaced_path_in_every_command() {
    let flags = "--check 'app -t \"/etc/app/app.conf\"' --reconfigure 'exec:reload -c=app.conf' \
                 --reconfigure-confirm 'output:done: #1' --health-check 'exec:ping app.conf \"a b\"'";
    let project = Project::new(&image("app"), &format!("{TEMPLATE} {flags}"));
    project.assert_warnings(&["but not the image's files in /etc/app"]);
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
    assert!(project.setting("link").is_none() && !project.has_mount("/etc/app"));
}

#[test]
fn warns_if_check_reads_file_of_image() {
    let arguments = format!("{TEMPLATE} --check 'app -t'");
    Project::new(&image("app"), &arguments)
        .assert_warnings(&["instead of", "add that path to --check"]);
    Project::new(&image("root"), &arguments).assert_warnings(&[]);
}

#[test]
fn file_stays_next_to_template_that_it_may_include() {
    let arguments = format!("{TEMPLATE} --template files/extra.conf=/etc/app/extra.conf");
    let project = Project::new(&image("101"), &arguments);
    project.assert_warnings(&["hides the image's files in /etc/app,"]);
    assert_eq!(project.container()["args"][2], "--config=/etc/app/app.conf");
    let links = "config/app.conf=/etc/app/app.conf, config/files/extra.conf=/etc/app/extra.conf";
    assert_eq!(project.setting("link"), Some(links));
    assert!(project.has_mount("/etc/app"));
}

#[test]
fn no_volume_hides_files_of_program() {
    for (command, working_directory, is_hidden) in [
        ("/etc/app/bin/app", "", false),
        ("node server.js", "/etc/app", false),
        ("java -jar /etc/app/app.jar", "/", false),
        ("app --directory /etc/app/", "/", true),
    ] {
        let command: Vec<_> = command.split(' ').collect();
        let image = json!({"User": "1000", "Cmd": command, "WorkingDir": working_directory});
        let project = Project::new(&image, TEMPLATE);
        assert_eq!(project.has_mount("/etc/app"), is_hidden, "{image}");
        assert!(project.setting("link").is_some(), "{image}");
        project.assert_warnings(&[if is_hidden {
            "hides"
        } else {
            "can write to /etc/app"
        }]);
    }
}

#[test]
fn warns_about_volume_and_several_ports() {
    let image = json!({"Cmd": ["app"], "Volumes": {"/data": {}}, "ExposedPorts": {"80/tcp": {}, "443/tcp": {}}});
    let project = Project::new(&image, "");
    project.assert_warnings(&["volume /data", "pass --port"]);
    assert_eq!(project.setting("health-check"), None);
    Project::new(&image, "--port 80").assert_warnings(&["volume /data"]);
}

#[test]
fn kubelet_does_not_expand_command_of_image() {
    let image = json!({"Entrypoint": [""], "Cmd": ["sh", "-c", "echo $$ $(HOME)"]});
    assert_eq!(
        Project::new(&image, "").container()["args"],
        json!(["sh", "-c", "echo $$$$ $$(HOME)"])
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
