//! Tests that the budget aborts expensive templates and reports the position.
//!
//! Without a budget, these templates would run for more than a day or exhaust memory.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};

use super::binds::thousand_members;
use super::{Budget, Limits, Package, Strictness, compile, lines, render, render_within, source};
use crate::package::{Hook, redaction::SecretPaths};

/// Returns reduced limits, so that debug builds finish quickly.
fn small() -> Limits {
    Limits {
        steps: Limits::default().steps / 20,
        bytes_of_values: (32 << 20) / 5,
        bytes_of_files: (64 << 20) / 20,
    }
}

fn render_small(files: &[(&str, &str)], context: Value) -> Result<(), Vec<String>> {
    let config = files
        .iter()
        .map(|(name, text)| ((*name).to_owned(), source(name, text)));
    let package = Package {
        config: config.collect(),
        ..Package::default()
    };
    let budget = Budget::new(small(), Arc::default());
    render_within(&package, context, Strictness::Lenient, &budget).map(drop)
}

fn fails(files: &[(&str, &str)], context: Value) -> String {
    let errors = render_small(files, context).expect_err("the budget is exceeded");
    assert_eq!(errors.len(), 1, "{errors:#?}");
    errors[0].clone()
}

fn thousand() -> Value {
    let list: Vec<u32> = (0..1_000).collect();
    json!({"cfg": {"l": list, "s": "x".repeat(1 << 18), "big": vec![json!({"a": 1}); 5_000]}})
}

const STEPS: &str = "rendering all files and hooks takes more than 100000 steps";
const VALUES: &str = "helpers and partials hold more than 6 MiB of values";

#[test]
fn loops_without_output_abort_with_template_and_line() {
    let each = |helper: &str, list: &str, inner: &str| {
        format!("{{{{#{helper} {list}}}}}{inner}{{{{/{helper}}}}}")
    };
    let four = |inner: &str| {
        (0..4).fold(inner.to_owned(), |inner, _| {
            each("each", "@root.cfg.l", &inner)
        })
    };
    for inner in [
        "",
        "{{! nothing }}",
        "{{#if @first}}{{/if}}",
        "{{lookup @root.cfg.l 5}}",
    ] {
        let error = fails(&[("app.conf", &format!("\n{}", four(inner)))], thousand());
        assert!(
            error.starts_with("cannot render template: app.conf, line 2, column "),
            "{error}"
        );
        assert!(error.contains(STEPS), "{error}");
    }
}

#[test]
fn unselected_entries_are_charged() {
    let inner = "{{#eachAlive @root.cfg.l}}{{/eachAlive}}";
    let text =
        format!("{{{{#each cfg.l}}}}{{{{#each @root.cfg.l}}}}{inner}{{{{/each}}}}{{{{/each}}}}");
    assert!(
        fails(
            &[("t", &text)],
            json!({"cfg": {"l": vec![json!({"alive": false}); 1_000]}})
        )
        .contains(STEPS)
    );
}

#[test]
fn doubling_partials_exceed_budget() {
    let names: Vec<String> = (0..41).map(|number| format!("p{number:02}")).collect();
    let next = |number: usize| match names.get(number + 1) {
        Some(name) => format!("{{{{> {name}}}}}").repeat(2),
        None => String::new(),
    };
    let texts: Vec<String> = (0..41).map(next).collect();
    let names = names.iter().map(String::as_str);
    let files: Vec<(&str, &str)> = names.zip(texts.iter().map(String::as_str)).collect();
    let error = fails(&files, json!({"cfg": {"a": 1}}));
    assert!(error.contains(STEPS), "{error}");
}

#[test]
fn doubling_inline_and_block_partials_exceed_budget() {
    let inline = |number: usize| {
        format!(
            "{{{{#*inline \"i{number}\"}}}}{{{{> i{0}}}}}{{{{> i{0}}}}}{{{{/inline}}}}",
            number + 1
        )
    };
    let inlines: String = (0..40).rev().map(inline).collect();
    let text = format!("{{{{#*inline \"i40\"}}}}{{{{/inline}}}}{inlines}{{{{> i0}}}}");
    assert!(fails(&[("t", &text)], json!({})).contains(STEPS));
    // Each partial block prints its enclosing block twice.
    let twice = "{{> @partial-block}}{{> @partial-block}}";
    let names: Vec<String> = (0..41).map(|number| format!("p{number:02}")).collect();
    let texts: Vec<String> = (0..41)
        .map(|number| match names.get(number + 1) {
            Some(name) => format!("{{{{#> {name}}}}}{twice}{{{{/{name}}}}}"),
            None => String::new(),
        })
        .collect();
    let mut files: Vec<(&str, &str)> = names
        .iter()
        .map(String::as_str)
        .zip(texts.iter().map(String::as_str))
        .collect();
    files[0].1 = "{{#> p01}}1234567890{{/p01}}";
    // The partials also fail when rendered alone, because they have no block to print.
    let errors = render_small(&files, json!({})).expect_err("the budget is exceeded");
    assert!(errors[0].contains(VALUES), "{errors:#?}");
}

#[test]
fn doubling_values_exceed_budget() {
    let doubled = (0..40).fold("{{len v}}".to_owned(), |inner, _| {
        format!("{{{{#with (strConcat this this)}}}}{inner}{{{{/with}}}}")
    });
    let text = format!("{{{{#with cfg.v}}}}{doubled}{{{{/with}}}}");
    let error = fails(&[("t", &text)], json!({"cfg": {"v": "0123456789abcdef"}}));
    assert!(
        error.contains(VALUES) && error.contains("t, line 1"),
        "{error}"
    );
    let grows = [
        "strReplace s \"x\" s",
        "strConcat s s s s",
        "strJoin l s",
        "toJson big",
        "toYaml big",
        "toToml this",
        "indent 256 (strReplace s \"x\" \"\\n\")",
        "b64encode s",
        "toUppercase s",
        "sha256 s",
        "default s s",
        "required \"m\" s",
        "lookup this \"s\"",
        "lookup this \"big\"",
    ];
    for call in grows {
        let text = format!(
            "{{{{#each cfg.l}}}}{{{{#with @root.cfg}}}}{{{{#if ({call})}}}}{{{{/if}}}}{{{{/with}}}}{{{{/each}}}}"
        );
        let error = fails(&[("t", &text)], thousand());
        assert!(
            error.contains(VALUES) || error.contains(STEPS),
            "{call}: {error}"
        );
    }
}

#[test]
fn implicit_copies_and_comparisons_exceed_budget() {
    let loops = |inner: &str| {
        format!("{{{{#each cfg.l}}}}{{{{#each @root.cfg.l}}}}{inner}{{{{/each}}}}{{{{/each}}}}")
    };
    for text in [
        loops("{{#if (eq @root.cfg @root.cfg)}}{{/if}}"),
        loops("{{#if (len @root.cfg.s)}}{{/if}}"),
        loops("{{> p @root.cfg}}"),
        loops("{{> p @root.cfg.l a=@root.cfg.s}}"),
        loops("{{> p @root.cfg.s a=1}}"),
        loops("{{#with (lookup @root \"cfg\")}}{{#with this}}{{#if s}}{{/if}}{{/with}}{{/with}}"),
        loops("{{> q this}}"),
        "{{> q cfg}}".to_owned(),
        "{{#> p}}{{#each @root.cfg.l}}{{#each @root.cfg.l}}{{@root.cfg.s}}{{/each}}{{/each}}{{/p}}"
            .to_owned(),
    ] {
        let files = [
            ("p", ""),
            (
                "q",
                "{{#each @root.cfg.l}}{{#each @root.cfg.l}}{{#if ../../s}}{{/if}}{{#with this}}{{/with}}{{/each}}{{/each}}",
            ),
            ("t", &text),
        ];
        // When rendered alone, the partials either succeed or also exceed the budget.
        let errors = render_small(&files, thousand()).expect_err("the budget is exceeded");
        assert!(
            errors
                .iter()
                .any(|error| error.contains(STEPS) || error.contains(VALUES)),
            "{text}: {errors:#?}"
        );
    }
}

#[test]
fn long_keys_in_scope_path_are_charged() {
    let long = "k".repeat(1 << 20);
    let text = format!(
        "{{{{#each cfg.t}}}}{}{{{{/each}}}}",
        "{{#each l}}{{#each ../l}}{{#if a}}{{/if}}{{/each}}{{/each}}"
    );
    let list: Vec<u32> = (0..1_000).collect();
    let error = fails(&[("t", &text)], json!({"cfg": {"t": {long: {"l": list}}}}));
    assert!(error.contains(STEPS), "{error}");
}

#[test]
fn long_names_in_template_are_charged() {
    let long = "k".repeat(1 << 20);
    for read in [
        format!("{{{{#if @root.cfg.[{long}]}}}}{{{{/if}}}}"),
        format!("{{{{> p {long}=1}}}}"),
    ] {
        let text = format!("{{{{#each cfg.l}}}}{read}{{{{/each}}}}");
        assert!(fails(&[("p", ""), ("t", &text)], thousand()).contains(STEPS));
    }
}

/// The loop creates 5 MB in total, but holds only 5 KB at a time.
#[test]
fn values_are_released_after_each_iteration() {
    let member = json!({"sys": {"ip": "10.0.0.1"}, "note": "x".repeat(5_000)});
    let context = json!({"bind": {"db": {"members": vec![member; 1_000]}}});
    let iteration = "{{#with (lookup @root.bind.db.members @index)}}{{sys.ip}}{{/with}}";
    let text = format!("{{{{#each bind.db.members}}}}{iteration}{{{{/each}}}}");
    render_small(&[("a", &text), ("b", &text)], context).expect("files");
}

#[test]
fn failed_file_releases_its_values() {
    let limit = usize::try_from(small().bytes_of_values).expect("a size");
    let text = "{{#with (lookup cfg \"s\")}}{{nope 1}}{{/with}}";
    // The block holds two copies of the value.
    let context = json!({"cfg": {"s": "x".repeat(limit / 8 * 3)}});
    let errors = render_small(&[("a", text), ("b", text)], context).expect_err("no such helper");
    assert_eq!(errors.len(), 2, "{errors:#?}");
    for error in errors {
        assert!(error.ends_with("unknown helper nope"), "{error}");
    }
}

#[test]
fn files_and_hooks_share_one_budget() {
    let files: Vec<(String, String)> = (0..4)
        .map(|number| {
            (
                format!("f{number}"),
                "{{#each cfg.l}}{{@root.cfg.s}}{{/each}}".to_owned(),
            )
        })
        .collect();
    let config = files
        .iter()
        .map(|(name, text)| (name.clone(), source(name, text)));
    let package = Package {
        hooks: [(
            Hook::Run,
            source("run", "{{#each cfg.l}}{{@root.cfg.s}}{{/each}}"),
        )]
        .into(),
        config: config.collect(),
        ..Package::default()
    };
    let budget = Budget::new(
        Limits {
            bytes_of_files: 50_000,
            ..Limits::default()
        },
        Arc::default(),
    );
    let context = json!({"cfg": {"l": [1, 2], "s": "x".repeat(6_000)}});
    let errors = render_within(&package, context.clone(), Strictness::Lenient, &budget)
        .expect_err("too large");
    assert_eq!(errors.len(), 1, "later files are not rendered: {errors:#?}");
    assert!(
        errors[0].starts_with("cannot render template: f3, line 1"),
        "{errors:#?}"
    );
    let ample = Budget::default();
    let templates = compile(&package, Strictness::Lenient).expect("templates");
    let rendered = templates.render(context, &SecretPaths::default(), &ample);
    assert_eq!(
        rendered
            .expect("the files are within the budget")
            .files
            .len(),
        5
    );
}

#[test]
fn another_thread_cancels_render() {
    let cancel = Arc::new(AtomicBool::new(false));
    let budget = Budget::new(
        Limits {
            steps: u64::MAX,
            ..Limits::default()
        },
        Arc::clone(&cancel),
    );
    let text = (0..4).fold(String::new(), |inner, _| {
        format!("{{{{#each @root.cfg.l}}}}{inner}{{{{/each}}}}")
    });
    let package = Package {
        config: [("t".to_owned(), source("t", &text))].into(),
        ..Package::default()
    };
    let templates = compile(&package, Strictness::Lenient).expect("templates");
    let errors = std::thread::scope(|scope| {
        let rendering =
            scope.spawn(|| templates.render(thousand(), &SecretPaths::default(), &budget));
        while budget.steps() == 0 {
            std::thread::yield_now();
        }
        cancel.store(true, Ordering::Relaxed);
        rendering
            .join()
            .expect("no panic")
            .expect_err("the render is canceled")
    });
    assert!(
        lines(&errors)[0]
            .ends_with("rendering was canceled because it took too long; simplify the templates"),
        "{errors:#?}"
    );
}

#[test]
fn fifty_files_with_thousand_members_stay_within_budget() {
    let member =
        json!({"sys": {"ip": "10.0.0.1", "hostname": "a-0"}, "alive": true, "cfg": {"port": 1}});
    let text = "{{#eachAlive svc.members as |m|}}{{m.sys.ip}}:{{m.cfg.port}}{{#unless @last}},{{/unless}}{{/eachAlive}}\n".to_owned()
        + &"a = {{cfg.a}}\n{{#if cfg.b}}b = {{toJson cfg.b}}{{/if}}\n".repeat(50);
    let config = (0..50).map(|number| {
        let name = format!("f{number}");
        (name.clone(), source(&name, &text))
    });
    let package = Package {
        config: config.collect(),
        ..Package::default()
    };
    let budget = Budget::default();
    let context =
        json!({"svc": {"members": vec![member; 1_000]}, "cfg": {"a": 1, "b": {"c": [1, 2]}}});
    render_within(&package, context, Strictness::Lenient, &budget).expect("files");
    assert!(budget.steps() < 1_000_000, "{}", budget.steps());
}

/// The members are held as a parameter, as a scope, and again by each enclosing partial.
#[test]
fn nested_partials_can_iterate_thousand_members() {
    let each = "{{#each bind.db.members}}{{sys.ip}}{{/each}}";
    let include = |part: &str| format!("{each}{{{{> {part}}}}}");
    let (a, b, c) = (include("b"), include("c"), include("d"));
    let files = [
        ("a", a.as_str()),
        ("b", b.as_str()),
        ("c", c.as_str()),
        ("d", each),
    ];
    let package = Package {
        config: files
            .map(|(name, text)| (name.to_owned(), source(name, text)))
            .into(),
        ..Package::default()
    };
    let budget = Budget::new(Limits::of(0, 1_000, 0), Arc::default());
    let files = render_within(&package, thousand_members(), Strictness::Lenient, &budget);
    let files = files.expect("files");
    assert_eq!(files["a"].len(), 4 * files["d"].len());
}

#[test]
fn metering_does_not_change_output() {
    let text = "{{#with (lookup cfg \"a\")}}{{b}}{{#each l}}{{this}}{{@index}}{{/each}}{{#if (eq b 1)}}y{{/if}}{{/with}}";
    assert_eq!(
        render(text, json!({"cfg": {"a": {"b": 1, "l": ["x", "y"]}}})),
        "1x0y1y"
    );
}
