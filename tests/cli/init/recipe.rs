//! Tests how `kubesup init`, `kubesup recipes` and `kubesup check` use the built-in recipes.

use std::fs;

use serde_json::{Value, json};

use super::project::{Project, assert_rejected, with_known_image};
use super::{assert_check_fails, bash, parse, succeeds};
use crate::support::image_tool::with_image;
use crate::support::package::TestDir;
use crate::support::repository;

fn word_after<'a>(text: &'a str, prefix: &str) -> &'a str {
    let (_, rest) = text.split_once(prefix).expect(prefix);
    rest.split([' ', '\n']).next().expect("a word")
}

fn recipe_of(project: &Project) -> Value {
    let name = word_after(&project.output, "Used the recipe ").trim_end_matches(':');
    let path = repository().join(format!("config/recipes/{name}.yaml"));
    parse(&fs::read_to_string(path).expect("a recipe")).remove(0)
}

#[track_caller]
fn assert_has_restart_rules(project: &Project) {
    let recipe = recipe_of(project);
    let main = recipe["files"].as_object().and_then(|it| it.keys().next());
    let rules = recipe["restart-if-changed"].as_str();
    let rules = rules.map(|rules| rules.replace("{{name}}", main.expect("a main file")));
    // No caller's image has the tag of a later version.
    let older = recipe["older-versions"]["restart-if-changed"].as_str();
    let rules = rules.map(|rules| rules + &older.map_or_default(|it| format!("{it}\n")));
    assert_eq!(project.setting("restart-if-changed"), rules.as_deref());
}

#[test]
fn image_and_file_suffice_for_both_nginx_layouts() {
    for (image, port, has_copy) in [
        ("nginx", 80, false),
        ("nginxinc/nginx-unprivileged", 8080, true),
    ] {
        let user = if has_copy { "101" } else { "" };
        let ports = json!({format!("{port}/tcp"): {}});
        let dir = with_image(&json!({"Cmd": ["nginx"], "User": user, "ExposedPorts": ports}));
        let project = Project::new(&dir, &format!("--image {image}:1.30 --file default.conf"));
        project.assert_no_warning();
        for (setting, value) in [
            ("link", "files/default.conf=/etc/nginx/conf.d/default.conf"),
            ("health-check", &format!("http://pod-ip:{port}/")),
            ("check", "nginx -t -c /etc/nginx/nginx.conf"),
            ("reconfigure", "signal:HUP"),
            ("reconfigure-confirm", "workers"),
        ] {
            assert_eq!(project.setting(setting), Some(value));
        }
        assert_has_restart_rules(&project);
        let copy = &project.pod()["initContainers"][1];
        assert_eq!(copy["args"] == json!(["/etc/nginx/conf.d"]), has_copy);
        assert!(!project.output.contains("rollout restart"));
        let manifest = fs::read_to_string(dir.path().join("web/deployment.yaml"));
        assert!(
            manifest
                .expect("a file")
                .contains("restart-if-changed: |\n")
        );
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn each_documented_command_passes_strict_check() {
    let page = fs::read_to_string(repository().join("docs/reference/recipes.md")).expect("a page");
    let commands: Vec<_> = page
        .lines()
        .filter(|it| it.starts_with("kubesup init"))
        .collect();
    let recipes = fs::read_dir(repository().join("config/recipes")).expect("a directory");
    assert_eq!(commands.len(), recipes.count());
    for command in commands {
        let dir = with_known_image(word_after(command, "--image "));
        let project = Project::from_command(&dir, command);
        project.assert_no_warning();
        assert_has_restart_rules(&project);
        succeeds(&dir, "kubesup check --strict -k app");
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn command_with_all_flags_keeps_them_and_gains_restart_rules() {
    let commands = include_str!("full-commands.txt").lines();
    for command in commands.filter(|line| !line.starts_with('#')) {
        let dir = with_known_image(word_after(command, "--image "));
        let project = Project::from_command(&dir, command);
        assert_has_restart_rules(&project);
        let method = word_after(command, "--reconfigure ").trim_start_matches('\'');
        assert!(
            project
                .setting("reconfigure")
                .expect("a method")
                .starts_with(method)
        );
        let is_loose = command.contains("'output:");
        assert_eq!(project.output.contains("output: confirmation"), is_loose);
        succeeds(
            &dir,
            &format!("kubesup check -k {}", word_after(command, "init ")),
        );
    }
}

#[test]
fn unknown_image_gets_one_list_of_flags_and_recipes() {
    let dir = with_known_image("nginx");
    let texts = [
        "default.conf=PATH",
        "needs --health-check",
        "needs --reconfigure ",
        "needs --reconfigure-confirm",
        "needs --restart-if-changed",
    ];
    let output = assert_rejected(&dir, "--image bitnami/nginx --file default.conf", &texts);
    assert!(
        output.contains("--recipe NAME if it contains one of these programs: caddy, coredns, "),
        "{output}"
    );
    assert_rejected(
        &dir,
        "--image nginx --recipe none --file default.conf",
        &texts,
    );
    assert_rejected(
        &dir,
        "--image nginx --recipe ngnix",
        &["did you mean nginx?"],
    );
    let project = Project::new(
        &dir,
        "--image bitnami/nginx --recipe nginx --file default.conf",
    );
    assert_has_restart_rules(&project);
}

#[test]
fn flags_override_their_parts() {
    let project = Project::new(
        &with_known_image("nats"),
        "--image nats --file nats-server.conf=/conf/n.conf --kind daemonset --port 5222 --check none \
         --reconfigure-error '^\\d \"no\"' --restart-if-changed 'files: *.conf' --restart-if-changed 'settings: a, b'",
    );
    assert_eq!(project.workload["kind"], "DaemonSet");
    assert_eq!(
        project.container()["args"],
        json!(["nats-server", "-c", "/conf/n.conf"])
    );
    for (setting, value) in [
        ("health-check", Some("tcp://pod-ip:5222")),
        ("check", None),
        ("reconfigure", Some("signal:HUP")),
        ("reconfigure-error", Some("^\\d \"no\"")),
        (
            "restart-if-changed",
            Some("files: *.conf\nsettings: a, b\n"),
        ),
    ] {
        assert_eq!(project.setting(setting), value);
    }
}

#[test]
fn other_reload_method_does_not_inherit_messages() {
    let nats = "--image nats --file nats-server.conf --reconfigure";
    for method in ["signal:USR1", "'exec:nats-server --signal reload'"] {
        let texts = ["needs --reconfigure-confirm", "only for its own reload"];
        assert_rejected(
            &with_known_image("nats"),
            &format!("{nats} {method}"),
            &texts,
        );
    }
    for (method, has_messages, has_rules) in [
        ("signal:1", true, true),
        ("exec:reload --reconfigure-confirm exit-status", false, true),
        ("http://:8222/reload", false, true),
        ("restart", false, false),
    ] {
        let project = Project::new(&with_known_image("nats"), &format!("{nats} {method}"));
        let settings = [
            "reconfigure-confirm",
            "reconfigure-error",
            "restart-if-changed",
        ];
        let found = settings.map(|name| project.setting(name).is_some());
        assert_eq!(found, [has_messages, has_messages, has_rules], "{method}");
    }
}

#[test]
fn asks_for_path_of_unknown_file() {
    for (image, flags, text) in [
        (
            "nginx",
            "--file default.conf --file a.lua",
            "--file a.lua=PATH",
        ),
        (
            "nginx",
            "--file snippets/a.conf",
            "--file snippets/a.conf=PATH",
        ),
        ("nginx", "--template site", "--template site=PATH"),
        (
            "haproxy",
            "--file my.cfg",
            "such as /usr/local/etc/haproxy/haproxy.cfg",
        ),
        ("nginx", "--file a.conf --file conf.d/a.conf", "overlaps"),
    ] {
        assert_rejected(
            &with_known_image(image),
            &format!("--image {image} {flags}"),
            &[text],
        );
    }
    let project = Project::new(
        &with_known_image("haproxy"),
        "--image haproxy --file haproxy.cfg --file maps/hosts --file probe.sh --health-check 'exec:sh probe.sh'",
    );
    let links = project.setting("link").expect("links");
    assert!(
        links.ends_with("files/maps/hosts=/usr/local/etc/haproxy/maps/hosts"),
        "{links}"
    );
}

#[test]
fn check_tests_file_that_program_reads() {
    for (flags, main) in [
        (
            "--file my.conf=/etc/nginx/nginx.conf",
            "/etc/nginx/nginx.conf",
        ),
        (
            "--file nginx.conf=/srv/n.conf -- nginx -c nginx.conf",
            "/srv/n.conf",
        ),
        (
            "--file my.conf -- nginx -c my.conf",
            "/kubesup/svc/web/files/my.conf",
        ),
        (
            "--file nginx.conf=/etc/nginx/conf.d/site.conf",
            "/etc/nginx/nginx.conf",
        ),
        (
            "--file a.conf --file start.sh -- sh start.sh",
            "/etc/nginx/nginx.conf",
        ),
    ] {
        let project = Project::new(
            &with_known_image("nginx"),
            &format!("--image nginx {flags}"),
        );
        let check = format!("nginx -t -c {main}");
        assert_eq!(project.setting("check"), Some(&*check), "{flags}");
    }
}

#[test]
fn chart_guide_has_rules_of_recipe() {
    let page = repository().join("docs/how-to/use-helm-and-gitops.md");
    let page = fs::read_to_string(page).expect("a page");
    let block = page.split("```").find_map(|it| it.strip_prefix("yaml\n"));
    let (_, printed) = bash(&TestDir::new(), "kubesup recipes nginx");
    let [shown, printed] = [block.expect("values"), &printed].map(|it| parse(it).remove(0));
    for name in ["restart-if-changed", "reconfigure-error"] {
        let key = format!("kubesup.dev/{name}");
        assert_eq!(
            shown["podAnnotations"][&key],
            printed["podAnnotations"][&key]
        );
    }
}

#[test]
fn asks_for_port_that_image_does_not_tell() {
    let dir = with_image(&json!({"Cmd": ["nginx"]}));
    assert_rejected(&dir, "--image nginx --file a.conf", &["pass --port"]);
}

#[test]
fn script_is_added_only_if_command_uses_it() {
    let mosquitto = "--image eclipse-mosquitto";
    for (flags, path, is_own) in [
        ("--file mosquitto.conf", Some("files"), false),
        ("--template mosquitto.conf", Some("config"), false),
        ("--file mosquitto.conf --file check.sh", Some("files"), true),
        ("--file mosquitto.conf --check true", None, false),
    ] {
        let dir = with_known_image("eclipse-mosquitto");
        let project = Project::new(&dir, &format!("{mosquitto} {flags}"));
        project.assert_no_warning();
        let script = fs::read_to_string(
            dir.path()
                .join(format!("web/{}/check.sh", path.unwrap_or("files"))),
        );
        assert_eq!(
            script.ok().map(|text| text.is_empty()),
            path.map(|_| is_own),
            "{flags}"
        );
        if let Some(path) = path {
            let check =
                format!("sh /kubesup/svc/web/{path}/check.sh /mosquitto/config/mosquitto.conf");
            assert_eq!(project.setting("check"), Some(&*check));
        }
    }
}

#[test]
fn project_without_files_gets_only_workload() {
    let project = Project::new(&with_image(&json!({"Cmd": ["program"]})), "--image nats");
    assert_eq!(project.workload["spec"]["replicas"], 1);
    assert_eq!(project.container()["args"], json!(["program"]));
    assert_eq!(project.setting("reconfigure"), None);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn check_names_each_missing_protection() {
    for (edit, setting) in [
        (
            "s/kubesup.dev.restart-if-changed/example.test\\/old/",
            "restart-if-changed is not set",
        ),
        ("/reconfigure-error:/d", "reconfigure-error is not set"),
        ("/reconfigure-confirm:/d", "reconfigure-confirm is not set"),
        (
            "s/reconfigure-confirm:.*/reconfigure-confirm: output:Reloaded/",
            "reconfigure-confirm matches anywhere",
        ),
    ] {
        let dir = with_known_image("nats");
        Project::new(&dir, "--image nats --file nats-server.conf");
        succeeds(&dir, &format!("sed -i '{edit}' web/statefulset.yaml"));
        assert_check_fails(&dir, "web", &[setting, "kubesup recipes nats"]);
        let output = succeeds(
            &dir,
            "sed -i 's/image: nats/image: own/' web/statefulset.yaml; kubesup check -k web",
        );
        assert!(!output.contains("kubesup recipes"), "{output}");
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn only_later_version_of_own_image_omits_rule_for_older_versions() {
    for (image, is_later) in [
        ("klutchell/unbound:1.25", true),
        ("docker.io/klutchell/unbound:v1.100.2-alpine", true),
        ("klutchell/unbound:1.24.9", false),
        ("klutchell/unbound:1.9", false),
        ("klutchell/unbound:1", false),
        ("klutchell/unbound:main", false),
        ("klutchell/unbound", false),
        ("own:2.0 --recipe unbound", false),
    ] {
        let dir = with_known_image("klutchell/unbound");
        let project = Project::new(&dir, &format!("--image {image} --file unbound.conf"));
        let rules = project.setting("restart-if-changed").expect("rules");
        assert_eq!(rules.contains("\nalways: "), !is_later, "{image}");
        succeeds(&dir, "kubesup check --strict -k web");
        if is_later {
            succeeds(
                &dir,
                "sed -i 's/unbound:v\\?1[.0-9]*/unbound:1.22/' web/deployment.yaml",
            );
            assert_check_fails(&dir, "web", &["older versions", "kubesup recipes unbound"]);
        } else if image.starts_with("klutchell/") {
            succeeds(&dir, "sed -i 's/always: /# always: /' web/deployment.yaml");
            assert_check_fails(&dir, "web", &["older versions"]);
        }
    }
}

#[test]
fn recipes_lists_all_and_prints_chart_values() {
    let dir = TestDir::new();
    let (code, list) = bash(&dir, "kubesup recipes");
    assert_eq!(code, 0, "{list}");
    for entry in fs::read_dir(repository().join("config/recipes")).expect("a directory") {
        let path = entry.expect("a file").path();
        let name = path.file_stem().expect("a name").to_string_lossy();
        assert!(
            list.lines()
                .any(|line| line.starts_with(&format!("{name} "))),
            "{name}"
        );
        let (_, output) = bash(&dir, &format!("kubesup recipes {name}"));
        assert_eq!(
            parse(&output)[0]["command"][0],
            "/kubesup/kubesup",
            "{output}"
        );
        assert!(
            !output.contains("{{file}}") && !output.contains("{{port}}"),
            "{output}"
        );
    }
    let (_, output) = bash(&dir, "kubesup recipes mosquitto --file m.conf --port 8883");
    let values = parse(&output).remove(0);
    let setting = |name: &str| &values["podAnnotations"][format!("kubesup.dev/{name}")];
    assert_eq!(setting("health-check"), "tcp://pod-ip:8883");
    assert_eq!(
        setting("check"),
        "sh /kubesup/svc/app/files/check.sh /kubesup/svc/app/files/m.conf"
    );
    assert!(
        values["scripts"]["check.sh"]
            .as_str()
            .expect("a script")
            .starts_with("#!/bin/sh\n")
    );
}
