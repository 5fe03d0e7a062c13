//! Tests the commands with a project's Secret, which the Pod reads from `KUBESUP_CFG`.

use super::{exits, project_with_overlay, succeeds};
use crate::support::package::TestDir;

const CHECK: &str = "kubesup check --strict -k prod";
const CONFIG: &str = "kubesup config -k prod";
const RENDER: &str = "kubesup render -k prod --render-dir out";
const RUN: &str = "kubesup run -k prod --once --listen-http none";

/// Follows the starter's comment, and gives the overlay its own password.
fn project_with_secret() -> TestDir {
    let dir = project_with_overlay();
    dir.write("web/config/app.conf", "{{cfg.db.password}}\n")
        .write("web/secrets.toml", "db.password = 'base'")
        .write("prod/secrets.toml", "db.password = 'hunter2'");
    succeeds(
        &dir,
        "sed -i '/^# secretGenerator/,$s/^# //' web/kustomization.yaml
         sed -i '/# env:/,/secretKeyRef/s/# //' web/deployment.yaml
         echo '\nsecretGenerator: [{name: web-secrets, behavior: merge, files: [secrets.toml]}]' >>prod/kustomization.yaml",
    );
    dir
}

/// Asserts that the command prints the text, but not the password.
#[track_caller]
fn assert_prints(dir: &TestDir, status: i32, command: &str, text: &str) {
    let output = exits(dir, status, command);
    assert!(output.contains(text), "{command}: {output}");
    assert!(!output.contains("hunter2"), "{command}: {output}");
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn commands_resolve_and_redact_secret_of_overlay() {
    let dir = project_with_secret();
    assert!(!succeeds(&dir, CHECK).contains("note"));
    assert!(!succeeds(&dir, "kubesup rbac -k prod").contains("secrets"));
    assert_prints(&dir, 0, CONFIG, "password = \"<redacted>\"");
    succeeds(&dir, &format!("{RENDER}; grep -rx hunter2 out"));
    assert!(succeeds(&dir, RUN).contains("hunter2\n"));
    succeeds(&dir, &format!("{RUN} -- printenv KUBESUP_CFG"));

    dir.write("web/config/app.conf", "{{cfg.db.pasword}}");
    assert_prints(&dir, 1, CHECK, "cfg.db.pasword");
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn errors_hide_values_of_secret() {
    let dir = project_with_secret();
    dir.write("prod/values.toml", "db.password = 1");
    assert_prints(&dir, 1, CHECK, "db.password");
    dir.write("prod/secrets.toml", "db.password = hunter2");
    for (status, command) in [(1, CHECK), (1, CONFIG), (1, RENDER), (78, RUN)] {
        assert_prints(&dir, status, command, "details are hidden for Secrets");
    }
    assert_prints(&dir, 1, CHECK, "line 1");
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn commands_warn_if_config_map_overrides_secret() {
    let dir = project_with_secret();
    dir.write("prod/values.toml", "db.password = 'placeholder'");
    let warning = "db.password overrides the value from environment variable KUBESUP_CFG";
    for (status, command) in [(1, CHECK), (0, RENDER), (0, RUN)] {
        assert_prints(&dir, status, command, warning);
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn missing_key_external_secret_and_optional_secret_differ() {
    let dir = project_with_secret();
    let edit = |script| succeeds(&dir, &format!("sed -i '{script}' web/deployment.yaml"));
    edit("s/key: secrets.toml/key: typo/");
    for command in [CHECK, CONFIG, RENDER] {
        assert_prints(&dir, 1, command, "in the key typo");
    }

    edit("s/name: web-secrets/name: vault/");
    assert_prints(&dir, 0, CHECK, "default/vault is not in the manifests");
    for (status, command) in [(0, CONFIG), (0, RENDER), (1, RUN)] {
        assert_prints(&dir, status, command, "the manifests have no Secret vault");
        succeeds(&dir, &format!("KUBESUP_CFG=db.password=1 {command}"));
    }

    // The Pod must work without an optional Secret.
    edit("s/key: typo/&, optional: true/");
    succeeds(&dir, CONFIG);
    assert_prints(&dir, 1, CHECK, "cfg.db.password");
}
