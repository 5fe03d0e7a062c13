//! Tests a recipe file of the user.

use std::fs;

use serde_json::json;

use super::project::{Project, assert_rejected};
use super::{bash, succeeds};
use crate::support::image_tool::with_image;
use crate::support::package::TestDir;
use crate::support::repository;

const MINIMAL: &str =
    "health-check: exec:ping\nreconfigure: exec:reload {{file}}\nrestart-if-changed: none\n";
const ARGUMENTS: &str = "--image app --recipe r.yaml --file a=/etc/a";

fn with_recipe(text: &str) -> TestDir {
    let dir = with_image(&json!({"Cmd": ["app"]}));
    dir.write("r.yaml", text);
    dir
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn guide_creates_project() {
    let page =
        fs::read_to_string(repository().join("docs/how-to/write-a-recipe.md")).expect("a page");
    let block = page.split("```").find_map(|it| it.strip_prefix("yaml\n"));
    let dir = with_recipe("");
    dir.write("my-app.yaml", block.expect("a recipe"))
        .write("app.conf", "");
    let commands: Vec<_> = page
        .lines()
        .filter(|it| it.starts_with("   kubesup "))
        .collect();
    let output = succeeds(
        &dir,
        &format!("{}; kubesup check --strict -k my-app", commands.join(";")),
    );
    assert!(!output.contains("warning:"), "{output}");
    for text in [
        "kubesup.dev/restart-if-changed: |",
        "app --test --config /etc/app/app.conf",
    ] {
        assert!(output.contains(text), "{text}: {output}");
    }
}

#[test]
fn three_keys_suffice() {
    let project = Project::new(&with_recipe(MINIMAL), ARGUMENTS);
    project.assert_no_warning();
    assert_eq!(project.setting("reconfigure"), Some("exec:reload /etc/a"));
    assert_eq!(project.setting("reconfigure-confirm"), None);
    assert_eq!(project.setting("restart-if-changed"), Some("none"));
}

#[test]
fn only_listed_command_needs_no_confirmation() {
    let dir = with_recipe(&format!("{MINIMAL}confirming-commands: [ctl]\n"));
    let other = format!("{ARGUMENTS} --reconfigure 'exec:kill -HUP 1'");
    assert_rejected(&dir, &other, &["needs --reconfigure-confirm"]);
    let project = Project::new(
        &dir,
        &format!("{ARGUMENTS} --reconfigure 'exec:/bin/ctl load'"),
    );
    assert_eq!(project.setting("reconfigure"), Some("exec:/bin/ctl load"));
}

#[test]
fn invalid_value_is_reported_with_line_and_key() {
    for (line, text) in [
        ("chek: a", "r.yaml:4: unknown key `chek`"),
        ("kind: job", "r.yaml:4: kind: invalid value \"job\""),
        ("ports:\n  - 80\n  - 0", "r.yaml:6: ports[1]: invalid value"),
        ("user: nobody", "r.yaml:4: user: "),
        ("storage: 5", "r.yaml:4: storage: "),
        ("replicas: 0", "r.yaml:4: replicas: "),
        ("command: app -c a", "r.yaml:4: command: "),
        ("command: [-c]", "r.yaml:4: command: expected a program"),
        ("files: {a: etc/a}", "r.yaml:4: files: invalid path"),
        ("scripts: {../a: b}", "r.yaml:4: scripts: invalid name"),
        (
            "check: a {{path}}",
            "r.yaml:4: check: unknown placeholder {{path}}",
        ),
        (
            "check: \"a 'b\"",
            "r.yaml:4: check: expected a closing quote",
        ),
        ("reconfigure-error: '^(a'", "r.yaml:4: reconfigure-error: "),
        (
            "reconfigure-confirm: 'line:['",
            "r.yaml:4: reconfigure-confirm: ",
        ),
        ("stop-signal: QUITE", "r.yaml:4: stop-signal: "),
        ("check: a: b", "r.yaml:4: "),
    ] {
        let dir = with_recipe(&format!("{MINIMAL}{line}\n"));
        assert_rejected(&dir, ARGUMENTS, &[text]);
        let (code, output) = bash(&dir, "kubesup recipes r.yaml");
        assert!(code == 64 && output.contains(text), "{output}");
    }
}

#[test]
fn all_missing_keys_are_reported_together() {
    let texts = [
        "r.yaml: health-check: missing key",
        "r.yaml: reconfigure-confirm: missing key",
        "r.yaml:2: restart-if-changed: ",
        "line 2",
    ];
    let recipe = "reconfigure: signal:HUP\nrestart-if-changed: |\n  settings: a\n  text: (\n";
    assert_rejected(&with_recipe(recipe), ARGUMENTS, &texts);
    assert_rejected(&with_recipe(""), ARGUMENTS, &["reconfigure: missing key"]);
    assert_rejected(&TestDir::new(), ARGUMENTS, &["cannot read recipe r.yaml"]);
}

#[test]
fn rules_for_older_versions_are_validated_and_replace_none() {
    let with_older = |version: &str, rule: &str| {
        with_recipe(&format!(
            "{MINIMAL}older-versions: {{before: '{version}', restart-if-changed: '{rule}'}}\n"
        ))
    };
    let project = Project::new(&with_older("2", "settings: a"), ARGUMENTS);
    assert_eq!(project.setting("restart-if-changed"), Some("settings: a\n"));
    for (version, rule, text) in [
        ("2.x", "settings: a", "invalid version"),
        ("2", "a", "invalid rule"),
    ] {
        assert_rejected(
            &with_older(version, rule),
            ARGUMENTS,
            &["older-versions: ", text],
        );
    }
}

#[test]
fn invalid_flag_writes_nothing() {
    for (flags, text) in [
        ("--reconfigure-error '('", "--reconfigure-error"),
        ("--reconfigure-confirm 'line:('", "--reconfigure-confirm"),
        (
            "--restart-if-changed 'settings: a' --restart-if-changed 'text: ('",
            "line 2",
        ),
        ("--restart-if-changed port", "invalid --restart-if-changed"),
        (
            "--reconfigure signal:HUP --reconfigure-confirm exit-status",
            "only an exec: reload",
        ),
        (
            "--reconfigure restart --reconfigure-error no",
            "every edit restarts",
        ),
    ] {
        assert_rejected(
            &with_recipe(MINIMAL),
            &format!("{ARGUMENTS} {flags}"),
            &[text],
        );
    }
}
