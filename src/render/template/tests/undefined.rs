//! Tests for warnings about undefined values.

use serde_json::{Value, json};

use super::{Limits, SecretPaths, Strictness, compile, source};
use crate::package::{Hook, Package};
use crate::template::undefined::locate;

fn package(files: &[(&str, &str)]) -> Package {
    let config = files
        .iter()
        .map(|(name, text)| ((*name).to_owned(), source(name, text)));
    Package {
        config: config.collect(),
        ..Package::default()
    }
}

fn render_warnings(package: &Package, context: Value) -> Vec<String> {
    let templates = compile(package, Strictness::Lenient).expect("templates");
    let rendered = templates
        .render(context, &SecretPaths::default(), &Limits::default())
        .expect("files");
    let values = locate(package, &rendered.absent);
    values.iter().map(ToString::to_string).collect()
}

/// Returns the `file, line N: {{path}}` prefix of each warning.
fn locations(files: &[(&str, &str)], context: Value) -> Vec<String> {
    let lines = render_warnings(&package(files), context);
    let location = |line: &String| line.split(" is not defined").next().map(str::to_owned);
    lines.iter().filter_map(location).collect()
}

fn context() -> Value {
    json!({
        "cfg": {"port": 80, "none": null, "list": ["a"], "server": {"host": "h"}, "a b": {}},
        "svc": {"leader": null, "members": [{"cfg": {}}, {"cfg": {}}]},
        "bind": {},
        "kube": {"binds": {}},
    })
}

#[test]
fn foreign_braces_and_typos_warn_once_with_line() {
    let rules =
        "a\nsummary: {{ $labels.instance }} is down, {{$value}}\nmore: {{ $labels.instance }}\n";
    assert_eq!(
        render_warnings(&package(&[("rules.yml", rules)]), context())[0],
        "rules.yml, line 2: {{$labels.instance}} is not defined in the configuration or the template context; \
         fix the name, or use \\{{$labels.instance}} to output literal braces; provide a file in another template \
         language through kubesup.dev/files, which kubesup does not render"
    );
    let files = [
        ("rules.yml", rules),
        (
            "t",
            "{{#if cfg.prot}}{{/if}}\n{{~cfg.prot~}}\n{{cfg.server.hots}}{{{cfg.[a b].c}}}\n{{#each svc.members}}\n{{cfg.x}}\n{{/each}}\n{{strConcat \"a\" cfg.y}}{{cfg.port.x}}",
        ),
    ];
    assert_eq!(
        locations(&files, context()),
        [
            "rules.yml, line 2: {{$labels.instance}}",
            "rules.yml, line 2: {{$value}}",
            "t, line 2: {{cfg.prot}}",
            "t, line 3: {{cfg.server.hots}}",
            "t, line 3: {{cfg.[a b].c}}",
            "t, line 5: {{cfg.x}}",
            "t, line 7: {{cfg.y}}",
            "t, line 7: {{cfg.port.x}}",
        ]
    );
}

#[test]
fn guarded_and_temporarily_missing_values_do_not_warn() {
    let text = "{{#if cfg.x}}{{cfg.x}}{{else}}{{cfg.port}}{{/if}}{{#unless cfg.x}}{{/unless}}{{#with cfg.x}}{{y}}{{/with}}\
        {{#each cfg.x}}{{y}}{{/each}}{{#eachAlive cfg.x}}{{/eachAlive}}{{default \"d\" cfg.x}}{{#if (eq cfg.x 1)}}{{/if}}\
        {{svc.leader.sys.ip}}{{bind.db.first.sys.ip}}{{kube.binds.db}}{{cfg.none}}{{cfg.none.x}}{{cfg.list.[7]}}{{cfg.list.7.x}}\
        {{lookup cfg \"x\"}}{{toJson cfg.x}}{{toYaml cfg.x}}{{@root.bind.db}}\\{{cfg.x}}{{!-- {{cfg.x}} --}}";
    assert_eq!(locations(&[("t", text)], context()), [""; 0]);
}

#[test]
fn warning_names_hook_or_partial() {
    let mut package = package(&[
        ("a", "{{> part}}{{> part}}"),
        ("part", "\n{{cfg.x}}"),
        ("b", "{{> block}}"),
        (
            "block",
            "\n\n{{#if true}}{{#each cfg.l}}{{y}}{{/each}}{{/if}}",
        ),
    ]);
    let run = source("hooks/run", "#!/bin/sh\nexec {{pkg.nmae}}\n");
    package.hooks.insert(Hook::Run, run);
    let lines = render_warnings(&package, json!({"cfg": {"l": [{}]}, "pkg": {}}));
    assert!(lines[0].starts_with("hooks/run, line 2: {{pkg.nmae}}"));
    assert!(lines[1].starts_with("part, line 2: {{cfg.x}}"));
    assert!(lines[2].starts_with("block, line 3: {{y}}"), "{lines:#?}");
}

#[test]
fn unknown_helpers_are_errors() {
    for text in [
        "{{nope 1}}",
        "{{nope a=1}}",
        "{{len (nope 1)}}",
        "{{#if (nope)}}{{/if}}",
    ] {
        assert!(
            super::fails(text, json!({})).contains("unknown helper nope"),
            "{text}"
        );
    }
}

#[test]
fn reports_at_most_fifty_warnings() {
    let names: Vec<String> = (0..200)
        .map(|number| format!("{{{{x{number}}}}}"))
        .collect();
    let text = format!("{{{{#each l}}}}{}{{{{/each}}}}", names.concat());
    let context = json!({"l": vec![json!({}); 100]});
    assert_eq!(locations(&[("t", &text)], context).len(), 50);
}

/// Returns the warnings about shadowed arguments in a template, which can include `part`.
fn shadowed(text: &str) -> Vec<String> {
    let member = json!({"alive": true, "ready": true, "cfg": {"port": 1}, "sys": {"ip": "b"}});
    let context = json!({
        "cfg": {"tls": false, "port": 2, "hosts": ["a", "b"], "pool": {"max": 1}},
        "sys": {"ip": "a"}, "pkg": {"name": "a"}, "bind": {"db": {}}, "kube": {"pod": {}},
        "svc": {"leader": null, "members": [member, member]},
    });
    let package = package(&[("t", text), ("part", "\n{{#if cfg.tls}}{{/if}}")]);
    let rendered = compile(&package, Strictness::Strict)
        .expect("templates")
        .render(context, &SecretPaths::default(), &Limits::default())
        .expect("files");
    rendered.shadowed.iter().map(ToString::to_string).collect()
}

#[test]
fn shadowed_argument_warns_once_in_every_block() {
    for (helper, argument) in [
        ("each", "cfg.hosts"),
        ("each", "(range 2)"),
        ("with", "cfg.pool"),
        ("eachAlive", "svc.members as |m|"),
        ("eachReady", "svc.members"),
    ] {
        for (body, path) in [
            ("{{#if cfg.tls}}{{/if}}", "cfg.tls"),
            ("{{#if false}}{{else if bind.db}}{{/if}}", "bind.db"),
            ("{{#unless svc.leader}}{{/unless}}", "svc.leader"),
            ("{{quote (default 1 pkg.name)}}", "pkg.name"),
            ("{{#each kube.pod}}{{else}}{{/each}}", "kube.pod"),
            ("{{#with 1}}{{default 1 ../cfg.tls}}{{/with}}", "cfg.tls"),
            ("{{> part}}", "cfg.tls"),
        ] {
            let text = format!("{{{{#{helper} {argument}}}}}\n{body}{{{{/{helper}}}}}");
            let warnings = shadowed(&text);
            assert_eq!(warnings.len(), 1, "{text}: {warnings:?}");
            for part in [", line 2: ", &format!("write @root.{path},")] {
                assert!(warnings[0].contains(part), "{text}: {warnings:?}");
            }
        }
    }
}

#[test]
fn shadowed_argument_has_its_own_location() {
    let text = "{{default 1 sys.ip}}\n{{#each cfg.hosts}}\n{{default 1 sys.ip}}{{> part}}{{/each}}";
    let warnings = shadowed(text);
    assert!(warnings[0].starts_with("t, line 3: sys.ip is undefined"));
    assert!(warnings[1].starts_with("part, line 2: cfg.tls is undefined"));
}

#[test]
fn explicit_and_defined_arguments_are_not_shadowed() {
    let text = "{{#each svc.members as |m|}}{{joinHostPort sys.ip cfg.port}}{{default 1 cfg.optional}}\
        {{default 1 m.cfg.tls}}{{default 1 this.cfg.tls}}{{default 1 ../cfg.tls}}{{default 1 @root.cfg.tls}}{{/each}}\
        {{#with cfg.none}}{{else}}{{default 1 cfg.tls}}{{/with}}{{> part}}";
    assert_eq!(shadowed(text), [""; 0]);
}

/// Returns the undefined `cfg` values of a template, which can include `part`.
fn in_cfg(text: &str) -> Vec<String> {
    let member = json!({"member_id": "a", "cfg": {}});
    let context = json!({
        "cfg": {"none": null, "server": {"host": "h"}, "hosts": ["a"]},
        "svc": {"leader": null, "members": [member], "me": member}, "bind": {}, "sys": {},
    });
    let package = package(&[("t", text), ("part", "{{#if it}}{{cfg.x}}{{/if}}")]);
    let rendered = compile(&package, Strictness::Lenient)
        .expect("templates")
        .render(context, &SecretPaths::default(), &Limits::default())
        .expect("files");
    rendered
        .absent_cfg
        .iter()
        .map(|it| it.name().to_owned())
        .collect()
}

#[test]
fn undefined_cfg_values_are_found_in_blocks_and_partials() {
    for (text, name) in [
        ("{{cfg.x}}", "cfg.x"),
        ("{{strConcat cfg.server.x}}", "cfg.server.x"),
        ("{{#with cfg.server}}{{x}}{{/with}}", "x"),
        ("{{#with cfg.server as |it|}}{{it.x}}{{/with}}", "it.x"),
        (
            "{{#each cfg.hosts}}{{cfg.server.host}}{{/each}}",
            "cfg.server.host",
        ),
        ("{{#each svc.members}}{{../cfg.x}}{{/each}}", "cfg.x"),
        ("{{#each svc.members}}{{@root.cfg.x}}{{/each}}", "cfg.x"),
        ("{{> part it=1}}", "cfg.x"),
    ] {
        assert_eq!(in_cfg(text), [name], "{text}");
    }
    let warnings: Vec<String> = (0..60).map(|it| format!("{{{{x{it}}}}}")).collect();
    assert_eq!(in_cfg(&(warnings.concat() + "{{cfg.x}}")), ["cfg.x"]);
}

#[test]
fn guarded_values_and_cluster_state_are_not_undefined_cfg() {
    for text in [
        "{{#if cfg.x}}{{cfg.x}}{{/if}}{{default 1 cfg.x}}{{toJson cfg.x}}{{cfg.none.x}}",
        "{{svc.leader.cfg.x}}{{bind.db.first.cfg.x}}{{svc.me.cfg.x}}{{sys.x}}{{$value}}",
        "{{#each svc.members}}{{cfg.x}}{{> part it=1}}{{/each}}",
        "{{#with cfg.server}}{{@root.sys.x}}{{../x}}{{@root.x}}{{/with}}",
    ] {
        assert_eq!(in_cfg(text), [""; 0], "{text}");
    }
}
