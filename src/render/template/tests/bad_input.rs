//! Tests for rejected templates and their error messages.

use serde_json::json;

use super::{Strictness, fails, lines, render_files, source};
use crate::package::{Hook, Package};

#[test]
fn syntax_error_includes_line_and_column() {
    for (text, position) in [
        ("fine\n{{#if a}}", "line 2"),
        ("{{/if}}", "line 1"),
        ("{{", "line 1, column 3"),
        ("a\nb {{}}", "line 2, column 5"),
        ("{{#if a}}{{/each}}", "line 1"),
        ("{{a \"}}", "line 1"),
        ("{{.}}", "line 1, column 3"),
    ] {
        let error = fails(text, json!({}));
        assert!(
            error.starts_with(&format!("cannot parse template: t, {position}")),
            "{text:?}: {error}"
        );
        assert_eq!(error.lines().count(), 1, "{error}");
    }
}

#[test]
fn unclosed_block_is_reported_only_when_certain() {
    assert_eq!(
        fails("fine\n{{#if a}}\n\n{{b}}\n", json!({})),
        "cannot parse template: t, line 2: {{#if}} is not closed before the end of the template; add {{/if}}"
    );
    let broken = fails("{{#if a}}\n{{a \"}}\n{{/if}}", json!({}));
    assert!(!broken.contains("is not closed"), "{broken}");
}

#[test]
fn reports_every_invalid_file() {
    let files = [
        ("a", "{{#if}}"),
        ("b", "{{toUppercase 1}}"),
        ("c", "{{"),
        ("d", "fine"),
    ];
    let errors = render_files(&files, json!({}), Strictness::Lenient).expect_err("errors");
    assert_eq!(
        errors.len(),
        2,
        "parse errors are reported first: {errors:#?}"
    );
    let files = [
        ("a", "{{toUppercase 1}}"),
        ("b", "fine"),
        ("c", "\n {{nope 1}}"),
    ];
    let errors = render_files(&files, json!({}), Strictness::Lenient).expect_err("errors");
    assert_eq!(
        errors,
        [
            "cannot render template: a, line 1, column 1: toUppercase: argument 1 must be a string, found a number",
            "cannot render template: c, line 2, column 2: unknown helper nope",
        ]
    );
}

#[test]
fn error_in_partial_has_position_in_partial() {
    let files = [("a", "{{> b}}"), ("b", "\n\n{{#if true}}{{nope 1}}{{/if}}")];
    let errors = render_files(&files, json!({}), Strictness::Lenient).expect_err("errors");
    let error = "cannot render template: b, line 3, column 13: unknown helper nope";
    assert_eq!(errors, [error, error]);
}

#[test]
fn rejects_partial_cycle() {
    let files = [
        ("a", "{{> b}}"),
        ("b", "{{#if x}}{{> a}}{{/if}}"),
        ("c", "fine"),
    ];
    let errors = render_files(&files, json!({}), Strictness::Lenient).expect_err("errors");
    assert_eq!(
        errors,
        [
            "cannot use template: a: partials form a cycle or use a computed name; use literal names and remove \
             the cycle"
        ]
    );
}

#[test]
fn rejects_hook_that_includes_itself() {
    for text in ["{{> run}}", "{{#*inline \"a\"}}{{> a}}{{/inline}}{{> a}}"] {
        let package = Package {
            hooks: [(Hook::Run, source("run", text))].into(),
            ..Package::default()
        };
        let errors = super::compile(&package, Strictness::Lenient).expect_err("errors");
        let errors = lines(&errors);
        assert!(
            errors.len() == 1 && errors[0].contains("form a cycle"),
            "{errors:#?}"
        );
    }
}

#[test]
fn rejects_deep_partial_chain() {
    let names: Vec<String> = (0..300).map(|number| format!("f{number:03}")).collect();
    let text = |number: usize| format!("{{{{> f{:03}}}}}", number + 1);
    let texts: Vec<String> = (0..300)
        .map(|number| {
            if number == 299 {
                "end".to_owned()
            } else {
                text(number)
            }
        })
        .collect();
    let files: Vec<(&str, &str)> = names
        .iter()
        .map(String::as_str)
        .zip(texts.iter().map(String::as_str))
        .collect();
    let errors = render_files(&files, json!({}), Strictness::Lenient).expect_err("errors");
    assert_eq!(errors.len(), 1);
    assert!(
        errors[0].ends_with("nesting with partials exceeds 200 levels; flatten the templates"),
        "{errors:#?}"
    );
    assert!(render_files(&files[200..], json!({}), Strictness::Lenient).is_ok());
}

/// The limit assumes the stack of a main thread, which the render thread also has. A test thread has a quarter of it.
#[test]
fn nesting_renders_at_limit_and_fails_beyond() {
    let half_of_main = std::thread::Builder::new().stack_size(4 << 20);
    let thread = half_of_main.spawn(assert_nesting_limit).expect("a thread");
    thread.join().expect("no panic");
}

fn assert_nesting_limit() {
    let nested = |count: usize| {
        format!(
            "\n{}x{}",
            "{{#if a}}".repeat(count),
            "{{/if}}".repeat(count)
        )
    };
    assert_eq!(
        fails(&nested(5_000), json!({})),
        "cannot parse template: t, line 2: nesting exceeds 200 levels; flatten the template"
    );
    assert_eq!(super::render(&nested(200), json!({"a": true})), "\nx");
    let parameter = |count: usize| {
        format!(
            "{{{{len {}\"\"{}}}}}",
            "(strConcat ".repeat(count),
            ")".repeat(count)
        )
    };
    assert_eq!(super::render(&parameter(200), json!({})), "0");
    assert!(fails(&parameter(10_000), json!({})).contains("nesting exceeds 200 levels"));
    let list = |count: usize| format!("{{{{len {}1{}}}}}", "[".repeat(count), "]".repeat(count));
    assert_eq!(super::render(&list(100), json!({})), "1");
    assert!(fails(&list(200), json!({})).starts_with("cannot parse template: t"));
    assert!(fails(&list(10_000), json!({})).contains("nesting exceeds 200 levels"));
}

#[test]
fn exponential_partials_hit_output_limit() {
    let leaf = "0123456789abcdef".repeat(4096);
    let tens: Vec<String> = (0..12)
        .map(|number| format!("{{{{> p{:02}}}}}", number + 1).repeat(10))
        .collect();
    let names: Vec<String> = (0..13).map(|number| format!("p{number:02}")).collect();
    let texts = tens.iter().chain([&leaf]).map(String::as_str);
    let files: Vec<(&str, &str)> = names.iter().map(String::as_str).zip(texts).collect();
    let errors = render_files(&files, json!({}), Strictness::Lenient).expect_err("errors");
    assert_eq!(
        errors[0],
        "cannot render template: p12, line 1, column 1: the rendered files exceed 16 MiB in total; reduce the \
         output of loops and partials"
    );
    assert!(render_files(&files[11..], json!({}), Strictness::Lenient).is_ok());
}

#[test]
fn errors_omit_values() {
    let secret = json!({"cfg": {"password": "hunter2", "list": ["hunter2"]}});
    for text in [
        "{{strJoin cfg.password 5}}",
        "{{#eachAlive cfg.password}}{{/eachAlive}}",
        "{{b64decode cfg.password}}",
        "{{pkgPathFor cfg.password}}",
        "{{indent cfg.password \"\"}}",
        "{{toUppercase cfg.list}}",
        "{{gt cfg.password}}",
    ] {
        let error = fails(text, secret.clone());
        assert!(!error.contains("hunter2"), "{error}");
    }
}
