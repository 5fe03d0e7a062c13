//! Tests the findings for keys that nothing reads, and for Secrets that are not in the manifests.

use super::{GOOD, annotated, check_in, findings_in, with_memory};
use crate::support::kubesup::command;
use crate::support::package::{TestDir, demo_package};

/// Returns the demo package with these manifests, one more template, and these values in `demo-config`.
fn project(manifests: &str, template: &str, values: &str) -> TestDir {
    let (dir, manifests) = (demo_package(), with_memory(manifests));
    dir.write(
        "all.yaml",
        &format!("{manifests}data: {{values.toml: {values:?}}}\n"),
    )
    .write("config/more.conf", template);
    dir
}

const UNUSED: &str = "render-warning: all.yaml, ConfigMap default/demo-config, values.toml";

#[test]
fn misspelled_key_fails_strict_check() {
    let dir = project(GOOD, "{{cfg.log_level}}", "log_level = 'a'\ngreting = 'hi'");
    assert_eq!(findings_in(&dir), [UNUSED]);
    let outcome = check_in(&dir, &["--strict"]);
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    let expected = "greting has no default, and no template reads it; did you mean greeting?";
    assert!(outcome.stdout.contains(expected), "{outcome:?}");
}

#[test]
fn unused_key_passes_if_templates_may_be_missing() {
    let optional = annotated("kubesup.dev/templates: 'more?'");
    assert_eq!(findings_in(&project(&optional, "", "extra = 1")), [""; 0]);

    let dir = project(GOOD, "", "extra = 1");
    let manifests = TestDir::new();
    let text = std::fs::read_to_string(dir.path().join("all.yaml")).expect("the manifests");
    manifests.write("all.yaml", &text);
    assert_eq!(findings_in(&manifests), [""; 0], "the image has a package");
}

#[test]
fn key_passes_if_object_also_provides_variables() {
    let both = annotated("kubesup.dev/env: demo-config");
    let dir = demo_package();
    dir.write("all.yaml", &format!("{both}data: {{TZ: UTC}}\n"));
    assert_eq!(findings_in(&dir), [""; 0]);
}

#[test]
fn external_secret_passes_strict_check_and_is_named_once() {
    let annotations = "kubesup.dev/secrets: vault, kubesup.dev/files: secret/vault, kubesup.dev/env: secret/vault, \
                       kubesup.dev/link: files/tls.key=/etc/tls.key, kubesup.dev/file-modes: 'tls.key=0600', \
                       kubesup.dev/reconfigure: restart";
    let template = "{{cfg.db.password}} {{required \"set token\" cfg.token}} {{toUppercase (b64decode cfg.key)}} \
                    {{add cfg.base 1}} {{#with cfg.server as |s|}}{{user}} {{s.user}}{{/with}} \
                    {{#each cfg.users}}{{name}}{{/each}} {{kube.env.TOKEN}} {{kube.files.[tls.key]}}";
    for strict in ["false", "true"] {
        let manifests = annotated(&format!("{annotations}, kubesup.dev/strict: '{strict}'"));
        let outcome = check_in(&project(&manifests, template, ""), &["--strict"]);
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        assert_eq!(outcome.stdout.matches("[not-checked]").count(), 1);
        let expected = "Secret default/vault is not in the manifests";
        assert!(outcome.stdout.contains(expected), "{outcome:?}");
    }
}

#[test]
fn external_secret_hides_no_other_mistake() {
    let (error, warning) = (
        "configuration: config/more.conf, 2",
        "render-warning: config/more.conf, 2",
    );
    let values = "kubesup.dev/secrets: vault";
    let strict = "kubesup.dev/secrets: vault, kubesup.dev/strict: 'true'";
    let variables = "kubesup.dev/env: secret/vault";
    let password = "{{required \"set it\" cfg.password}}";
    for (annotations, first, second, expected) in [
        (values, password, "{{#if cfg.x}}", error),
        (values, password, "{{toJsn cfg.x}}", error),
        (values, password, "{{toUppercase cfg.server.port}}", error),
        (values, password, "{{sys.pi}}", warning),
        (values, password, "{{cgf.password}}", warning),
        (values, password, "{{kube.env.TOKEN}}", warning),
        (strict, password, "{{sys.pi}}", error),
        (variables, "", password, error),
        (variables, "{{kube.env.TOKEN}}", "{{cfg.prot}}", warning),
    ] {
        let dir = project(&annotated(annotations), &format!("{first}\n{second}"), "");
        assert_eq!(findings_in(&dir), [expected], "{annotations}: {second}");
    }
    let dir = project(&annotated(values), password, "greting = 'hi'");
    assert_eq!(findings_in(&dir), [UNUSED]);
}

#[test]
fn secret_with_hashed_name_is_missing() {
    let dir = project(&annotated("kubesup.dev/secrets: vault"), "", "");
    let secret = "{apiVersion: v1, kind: Secret, metadata: {name: vault-5g7hk2m9tb}}";
    dir.write("secret.yaml", secret);
    assert_eq!(
        findings_in(&dir),
        ["dependency: all.yaml, StatefulSet default/demo, kubesup.dev/secrets"]
    );
}

#[test]
fn render_omits_external_secret_with_warning() {
    let manifests = annotated(
        "kubesup.dev/secrets: vault, kubesup.dev/files: secret/tls, kubesup.dev/strict: 'true', \
         kubesup.dev/link: files/tls.key=/etc/tls.key",
    );
    let dir = project(&manifests, "{{cfg.user}}:{{cfg.password}}", "user = 'app'");
    let output = TestDir::new();
    let [from, to] = [&dir, &output].map(|it| it.path().display().to_string());
    let outcome = command(&["render", "-f", &from, "-r", &to], &[]);
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    for name in ["vault", "tls"] {
        let warning = format!("warning: the manifests have no Secret {name}");
        assert!(outcome.log.contains(&warning), "{outcome:?}");
    }
    let text = std::fs::read_to_string(output.path().join("config/more.conf"));
    assert_eq!(text.expect("the file"), "app:");
}
