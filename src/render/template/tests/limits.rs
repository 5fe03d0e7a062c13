//! Tests that the limits stop endless and enormous renders, and allow large valid renders.

use std::sync::atomic::Ordering;

use serde_json::{Value, json};

use super::binds::thousand_members;
use super::{Limits, Package, Strictness, render_files, render_within, source};
use crate::package::Hook;

/// Returns reduced limits, so that debug builds reach them quickly.
fn small() -> Limits {
    Limits {
        blocks: 2_000,
        output_bytes: 1 << 20,
        ..Limits::default()
    }
}

const BLOCKS: &str = "the templates run more than 2000 loop iterations, blocks and partials";
const OUTPUT: &str = "the rendered files exceed 1 MiB in total";

fn package(files: &[(&str, &str)]) -> Package {
    let config = files
        .iter()
        .map(|(name, text)| ((*name).to_owned(), source(name, text)));
    Package {
        config: config.collect(),
        ..Package::default()
    }
}

fn context() -> Value {
    let list = vec![json!({"alive": true, "ready": true}); 100];
    json!({"list": list, "text": "x".repeat(200_000)})
}

/// Returns the only error. Rendering stops at the first file that exceeds a limit.
fn error_of(package: &Package, limits: &Limits) -> String {
    let rendered = render_within(package, context(), Strictness::Lenient, limits);
    let errors = rendered.expect_err("a limit is exceeded");
    assert_eq!(errors.len(), 1, "{errors:#?}");
    errors.concat()
}

fn nested_loops(helper: &str, depth: usize, body: &str) -> String {
    let open = format!("{{{{#{helper} @root.list}}}}").repeat(depth);
    let close = format!("{{{{/{helper}}}}}").repeat(depth);
    format!("{open}{body}{close}")
}

/// Returns inline partials that each include the next partial twice.
fn doubling_partials() -> String {
    let inline = |number: usize| {
        let next = format!("{{{{> i{}}}}}", number + 1).repeat(2);
        format!("{{{{#*inline \"i{number}\"}}}}{next}{{{{/inline}}}}")
    };
    let inlines: String = (0..40).map(inline).collect();
    format!("{{{{#*inline \"i40\"}}}}{{{{/inline}}}}{inlines}{{{{> i0 1}}}}")
}

#[test]
fn loops_without_output_fail_with_template_and_line() {
    for helper in ["each", "eachAlive", "eachReady"] {
        for body in ["", "{{! nothing }}", "{{#if @first}}{{/if}}"] {
            let text = format!("\n{}", nested_loops(helper, 8, body));
            let error = error_of(&package(&[("a", &text), ("b", &text)]), &small());
            let position = "cannot render template: a, line 2, column ";
            assert!(error.starts_with(position), "{error}");
            assert!(error.contains(BLOCKS), "{error}");
        }
    }
}

#[test]
fn loops_are_limited_in_every_kind_of_block() {
    let loops = nested_loops("each", 8, "");
    for (open, close) in [
        ("{{#if gone}}{{else}}", "{{/if}}"),
        ("{{#if gone}}{{else if list}}", "{{/if}}"),
        ("{{#> gone}}", "{{/gone}}"),
        ("{{#*inline \"i\"}}", "{{/inline}}{{> i}}"),
    ] {
        let text = format!("{open}{loops}{close}");
        let error = error_of(&package(&[("t", &text)]), &small());
        assert!(error.contains(BLOCKS), "{open}: {error}");
    }
}

#[test]
fn doubling_partials_exceed_block_limit() {
    let error = error_of(&package(&[("t", &doubling_partials())]), &small());
    assert!(error.contains(BLOCKS), "{error}");
    let names: Vec<String> = (0..41).map(|number| format!("p{number:02}")).collect();
    let text = |number: usize| match names.get(number + 1) {
        Some(next) => format!("{{{{> {next} 1}}}}").repeat(2),
        None => String::new(),
    };
    let texts: Vec<String> = (0..41).map(text).collect();
    let names = names.iter().map(String::as_str);
    let files: Vec<(&str, &str)> = names.zip(texts.iter().map(String::as_str)).collect();
    let error = error_of(&package(&files), &small());
    assert!(error.contains(BLOCKS), "{error}");
}

#[test]
fn another_thread_cancels_loops_and_partials() {
    for text in [nested_loops("each", 8, ""), doubling_partials()] {
        let limits = Limits {
            blocks: usize::MAX,
            ..Limits::default()
        };
        let package = package(&[("t", &text)]);
        let error = std::thread::scope(|scope| {
            let rendering = scope.spawn(|| error_of(&package, &limits));
            limits.cancel.store(true, Ordering::Relaxed);
            rendering.join().expect("no panic")
        });
        assert!(error.contains("rendering was canceled"), "{error}");
    }
}

#[test]
fn files_and_hooks_share_output_limit() {
    let text = "{{text}}{{text}}";
    let mut package = package(&[("a", text), ("b", text), ("c", text)]);
    package.hooks.insert(Hook::Run, source("run", text));
    let error = error_of(&package, &small());
    assert!(
        error.starts_with("cannot render template: b, line 1"),
        "{error}"
    );
    assert!(error.contains(OUTPUT), "{error}");
}

/// The engine buffers the block even if the partial does not print it.
#[test]
fn block_of_partial_has_output_limit() {
    let loops = nested_loops("each", 1, "{{@root.text}}");
    let text = format!("{{{{#> p}}}}{loops}{{{{/p}}}}");
    let error = error_of(&package(&[("p", ""), ("t", &text)]), &small());
    assert!(error.contains(OUTPUT), "{error}");
}

#[test]
fn nested_partials_can_iterate_thousand_members() {
    let each = "{{#each bind.db.members}}{{sys.ip}}{{/each}}";
    let include = |part: &str| format!("{each}{{{{> {part}}}}}");
    let (a, b, c) = (include("b"), include("c"), include("d"));
    let files = [("a", &*a), ("b", &*b), ("c", &*c), ("d", each)];
    let files = render_files(&files, thousand_members(), Strictness::Lenient).expect("files");
    assert_eq!(files["a"].len(), 4 * files["d"].len());
}

const VALUES: &str = "an intermediate value exceeds the limit of 16 MiB";

/// An expression for a string of 10 MB. Two such strings exceed the limit.
const LARGE: &str =
    r#"(strReplace "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx" "x" @root.text)"#;

/// Asserts that a template without output exceeds the limit for values. `LARGE` in the template is that expression.
fn assert_value_is_rejected(template: &str) {
    let text = format!("\n{}", template.replace("LARGE", LARGE));
    let error = error_of(&package(&[("p", ""), ("t", &text)]), &Limits::default());
    assert!(error.contains("t, line 2, "), "{template}: {error}");
    assert!(error.contains(VALUES), "{template}: {error}");
}

#[test]
fn helper_results_have_size_limit() {
    for expression in [
        r#"strReplace text "" text"#,
        "strJoin (range 100) text",
        "strConcat LARGE",
        "b64encode LARGE",
        "indent 1 LARGE",
        "trim LARGE",
        "quote LARGE",
        "shellQuote LARGE",
        "urlencode LARGE",
        "toUppercase LARGE",
        "toLowercase LARGE",
        "joinHostPort LARGE 1",
        "default 1 LARGE",
        r#"required "" LARGE"#,
        r#"split (strConcat text text text) "x""#,
        "toJson LARGE",
        "toToml LARGE",
        "toYaml LARGE",
        "toYaml11 LARGE",
        r#"lookup (split LARGE ",") 0"#,
    ] {
        assert_value_is_rejected(&format!("{{{{#if ({expression})}}}}{{{{/if}}}}"));
    }
}

#[test]
fn arguments_and_blocks_share_size_limit() {
    let many = |argument: &str| format!("{{{{log {}}}}}", format!("{argument} ").repeat(100));
    for template in [
        many("(range 100000)"),
        many(r#"(lookup this "text")"#),
        many("(default 1 text)"),
        format!("{{{{#with (trim text)}}}}{}{{{{/with}}}}", many("this")),
        "{{#with LARGE}}{{#with LARGE}}{{/with}}{{/with}}".to_owned(),
        "{{#with LARGE as |it|}}{{#if it}}{{/if}}{{/with}}".to_owned(),
    ] {
        assert_value_is_rejected(&template);
    }
}

#[test]
fn contexts_of_partials_have_size_limit() {
    // The context triples at each level.
    let nested = "{{#> p a=this b=this}}".repeat(6) + &"{{/p}}".repeat(6);
    for template in [
        &nested,
        "{{> p LARGE}}",
        "{{> p a=LARGE}}",
        "{{> p text a=1}}",
    ] {
        assert_value_is_rejected(template);
    }
}

#[test]
fn nested_partial_blocks_share_output_limit() {
    let text = "{{#> p}}{{text}}".repeat(6) + &"{{/p}}".repeat(6);
    let error = error_of(&package(&[("p", ""), ("t", &text)]), &small());
    assert!(error.contains(OUTPUT), "{error}");
}

#[test]
fn toml_headers_count_toward_size_limit() {
    let context = json!({"table": {"k".repeat(100_000): vec![json!({}); 200]}});
    let error = super::fails("{{#if (toToml table)}}{{/if}}", context);
    assert!(error.contains(VALUES), "{error}");
}

#[test]
fn dropped_values_do_not_count_toward_size_limit() {
    let chain = format!(
        "{{{{len {}text{}}}}}",
        "(trim ".repeat(100),
        ")".repeat(100)
    );
    assert_eq!(super::render(&chain, context()), "200000");
    let repeated = format!("{{{{#each (range 3)}}}}{{{{len {LARGE}}}}} {{{{/each}}}}");
    assert_eq!(super::render(&repeated, context()), "10000000 ".repeat(3));
}
