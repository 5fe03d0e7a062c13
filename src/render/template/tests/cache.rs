//! Tests that the render cache saves work without changing the result.

use std::sync::Arc;

use serde_json::json;

use super::*;

fn templates(texts: &[&str]) -> Templates {
    let named = texts.iter().enumerate();
    let package = Package {
        config: named
            .map(|(name, text)| (name.to_string(), source("t", text)))
            .collect(),
        ..Package::default()
    };
    compile(&package, Strictness::Lenient).expect("templates")
}

/// Asserts that each context gives the same result and step count with and without the cache.
pub(super) fn assert_same(templates: &Templates, limits: Limits, contexts: &[Value]) {
    let (mut cache, secret_paths) = (RenderCache::default(), SecretPaths::default());
    for context in contexts {
        let [budget, fresh_budget] = [(); 2].map(|()| Budget::new(limits, Arc::default()));
        let mut reuse = cache.begin();
        let cached = templates.render_changed(context.clone(), &secret_paths, &budget, &mut reuse);
        let fresh = templates.render(context.clone(), &secret_paths, &fresh_budget);
        assert_eq!(
            (&cached, budget.steps()),
            (&fresh, fresh_budget.steps()),
            "{context}"
        );
        if let Ok(rendered) = cached {
            cache = reuse.finish(&Arc::new(rendered.files));
        }
    }
}

#[test]
fn template_with_unchanged_inputs_is_not_rendered() {
    let templates = templates(&[
        "{{cfg.a}}",
        "{{cfg.b}}",
        "{{#each svc}}{{this}}{{/each}}",
        "{{len cfg}}",
    ]);
    let render = |a: u8, reuse: &mut CachedRender<'_>| {
        let context = json!({"cfg": {"a": a, "b": 0}, "svc": [1]});
        let rendered =
            templates.render_changed(context, &SecretPaths::default(), &Budget::default(), reuse);
        rendered.expect("files").files
    };
    let cache = RenderCache::default();
    let mut reuse = cache.begin();
    let marked = render(1, &mut reuse)
        .into_keys()
        .map(|path| (path, "taken".to_owned()));
    let cache = reuse.finish(&Arc::new(marked.collect()));
    let files: Vec<String> = render(7, &mut cache.begin()).into_values().collect();
    assert_eq!(files, ["7", "taken", "taken", "2"]);
}

#[test]
fn equal_values_that_print_differently_invalidate_cache() {
    let values = [
        json!({"x": 1, "y": 2}),
        json!({"y": 2, "x": 1}),
        json!(0.0),
        json!(-0.0),
        json!(0),
        json!("0"),
        json!(["a", "b"]),
        json!(["ab", ""]),
        json!([[], []]),
        json!([[[]]]),
        json!(-1),
        json!(u64::MAX),
    ];
    let contexts = values.map(|a| json!({"a": a}));
    assert_same(&templates(&["{{toJson a}}"]), Limits::default(), &contexts);
}

#[test]
fn cached_render_reports_same_undefined_values() {
    let values = [
        json!({}),
        json!({}),
        json!(null),
        json!([]),
        json!({"b": null}),
        json!(1),
    ];
    let contexts = values.map(|a| json!({"a": a}));
    assert_same(&templates(&["{{a.b}}"]), Limits::default(), &contexts);
}

#[test]
fn cached_files_count_against_budget() {
    let templates = templates(&["{{#each a}}x{{/each}}", "\n{{#each b}}x{{/each}}"]);
    let contexts: Vec<Value> = (0..60)
        .map(|a| json!({"a": vec![0; a], "b": vec![0; 20]}))
        .collect();
    let defaults = Limits::default();
    for limits in [
        Limits {
            steps: 100,
            ..defaults
        },
        Limits {
            bytes_of_files: 40,
            ..defaults
        },
    ] {
        assert_same(&templates, limits, &contexts);
    }
}
