//! Tests the findings for templates that read endpoints, which the manifests do not contain.

use super::{annotated, findings_in, with_field};
use crate::support::package::TestDir;

const RELOAD: &str = "kubesup.dev/reconfigure: 'signal:HUP'";

/// Returns the rules that a package with this file violates.
fn rules(manifests: &str, path: &str, text: &str) -> Vec<String> {
    let dir = TestDir::new();
    dir.write("all.yaml", manifests)
        .write("default.toml", "port = 1\n")
        .write("hooks/run", "#!/bin/sh\n")
        .write(path, text);
    let rule = |finding: &String| finding.split(':').next().expect("a rule").to_owned();
    findings_in(&dir).iter().map(rule).collect()
}

/// Returns manifests with the binds `db`, whose Service has these annotations and ports, and `other`.
fn bound(annotations: &str, ports: &str) -> String {
    let workload = annotated(&format!(
        "kubesup.dev/bind: 'db:pg,other:demo', kubesup.dev/strict: 'true', {RELOAD}"
    ))
    .replace("clusterIP: None", "ports: [{port: 1}]");
    format!(
        "{workload}---\napiVersion: v1\nkind: Service\nmetadata: {{name: pg, annotations: {{{annotations}}}}}\n\
         spec: {{ports: [{ports}]}}\n"
    )
}

#[test]
fn strict_block_accepts_empty_bind_but_no_typo() {
    let check = |text| rules(&bound("", "{port: 1}"), "config/a", text);
    for text in [
        "{{#eachAlive bind.db.members}}{{sys.ip}}{{/eachAlive}}",
        "{{#with cfg}}{{#each @root.bind.[db].members}}{{sys.ip}}{{/each}}{{/with}}",
        "{{#if cfg.no}}{{else}}{{#with bind.db.first}}{{sys.ip}}{{/with}}{{/if}}",
        "{{#*inline \"p\"}}{{#with bind.db}}{{first.sys.ip}}{{/with}}{{/inline}}{{> p}}",
    ] {
        assert_eq!(check(text), [""; 0], "{text}");
    }
    for text in [
        "{{#eachAlive bind.bd.members}}x{{/eachAlive}}",
        "{{#each bind.db.membres}}x{{/each}}",
        "{{#each bind.db.members}}x{{else}}{{no}}{{/each}}",
        "{{bind.db.first.sys.ip}}",
    ] {
        assert_eq!(check(text), ["configuration"], "{text}");
    }
}

#[test]
fn block_over_bind_is_checked_with_member() {
    let strict = bound("kubesup.dev/export.user: '1'", "{name: sql, port: 1}");
    let lenient = strict.replace("strict: 'true'", "strict: 'false'");
    let check = |manifests, body: &str| {
        let text = [
            "{{#eachAlive bind.db.members as |m|}}",
            body,
            "{{/eachAlive}}",
        ];
        rules(manifests, "config/a", &text.concat())
    };
    for body in [
        "{{joinHostPort m.sys.ip m.cfg.sql}} {{m.cfg.user}} {{@root.cfg.port}}",
        "{{@root.bind.db.leader.sys.ip}}",
    ] {
        assert_eq!(check(&strict, body), [""; 0], "{body}");
    }
    // For a key of `cfg`, a second error names the Service and its ports.
    for (body, errors) in [
        ("{{m.cfg.slq}}", 2),
        ("{{m.sys.pi}}", 1),
        ("{{cfg.own}}", 2),
    ] {
        assert_eq!(
            check(&strict, body),
            vec!["configuration"; errors],
            "{body}"
        );
        assert_eq!(check(&lenient, body), ["render-warning"], "{body}");
    }
    let renamed = "{{joinHostPort m.sys.ip m.cfg.old}}";
    assert_eq!(check(&lenient, renamed), ["configuration"; 2]);
}

#[test]
fn port_chosen_by_order_is_warning_if_read() {
    const LOOP: &str =
        "{{#eachAlive bind.db.members as |m|}}{{joinHostPort m.sys.ip m.cfg.port}}{{/eachAlive}}";
    let two = "{name: metrics, port: 1}, {name: sql, port: 2}";
    let check = |annotations, ports, text| rules(&bound(annotations, ports), "config/a", text);
    for (ports, text) in [
        ("{name: sql, port: 2}", LOOP),
        (two, LOOP),
        (two, "{{#if bind.db}}{{bind.db.first.cfg.port}}{{/if}}"),
        (
            two,
            "{{#with bind.db}}{{#each members}}{{#if @root.bind.other}}{{cfg.port}}{{/if}}{{/each}}{{/with}}",
        ),
        (
            two,
            "{{#if bind.db}}{{#each (sort bind.db.members \"sys.ip\")}}{{this.cfg.port}}{{/each}}{{/if}}",
        ),
    ] {
        assert_eq!(check("", ports, text), ["render-warning"], "{text}");
    }
    for (annotations, ports, text) in [
        ("kubesup.dev/export.port: '2'", two, LOOP),
        ("", "{name: metrics, port: 1}, {name: port, port: 2}", LOOP),
        ("", "{port: 2}", LOOP),
        (
            "",
            two,
            "{{#each bind.db.members}}{{cfg.sql}}{{../cfg.port}}{{#if @root.svc.me.cfg.port}}{{@root.svc.me.cfg.port}}{{/if}}{{/each}}{{cfg.port}}",
        ),
        (
            "",
            two,
            "{{#if bind.db}}{{joinHostPort bind.db.first.sys.ip cfg.port}}{{/if}}",
        ),
        (
            "",
            two,
            "{{#if bind.db}}{{#each bind.other.members}}{{cfg.port}}{{/each}}{{/if}}",
        ),
    ] {
        assert_eq!(check(annotations, ports, text), [""; 0], "{ports}: {text}");
    }
}

#[test]
fn own_readiness_in_restarting_file_is_warning() {
    const READY: &str = "#!/bin/sh\n{{#eachReady kube.endpoints as |e|}}{{e.name}} {{/eachReady}}";
    let probed = |annotations| {
        with_field(
            &annotated(annotations),
            "readinessProbe: {httpGet: {path: /readyz, port: 9631}}",
        )
        .replace(
            "clusterIP: None",
            "clusterIP: None, ports: [{name: http, port: 80}]",
        )
    };
    let restarts = probed("kubesup.dev/bind: 'own:demo'");
    let reloads = probed("kubesup.dev/reconfigure: 'signal:HUP'");
    let published = restarts.replace("clusterIP: None", "publishNotReadyAddresses: true");
    let deployment = probed("kubesup.dev/bind: 'own:demo', kubesup.dev/service: demo")
        .replace("StatefulSet", "Deployment")
        .replace("serviceName: demo", "strategy: {type: Recreate}");
    for (manifests, path, text) in [
        (&restarts, "config/a", READY),
        (&deployment, "config/a", READY),
        (
            &deployment,
            "config/a",
            "{{#eachAlive bind.own.members}}{{joinHostPort sys.ip cfg.http}}{{/eachAlive}}",
        ),
        (&published, "config/a", "{{toJson kube.endpoints}}"),
        (&reloads, "hooks/run", READY),
    ] {
        assert_eq!(rules(manifests, path, text), ["restart-loop"], "{text}");
    }
    for (manifests, path, text) in [
        (&reloads, "config/a", READY),
        (&published, "config/a", READY),
        (&restarts, "hooks/health-check", READY),
        (&restarts, "config/a", "{{toJson svc.members}}"),
    ] {
        assert_eq!(rules(manifests, path, text), [""; 0], "{path}: {text}");
    }
}

#[test]
fn own_value_in_member_loop_is_warning() {
    let manifests = bound("", "{name: sql, port: 1}");
    for (body, is_shadowed) in [
        ("{{#if cfg.tls}}ssl{{/if}}", true),
        ("{{default false cfg.tls}}", true),
        ("{{#if @root.cfg.tls}}ssl{{/if}}", false),
        ("{{default 1 cfg.sql}} {{default 1 cfg.optional}}", false),
    ] {
        let dir = TestDir::new();
        let text = ["{{#each bind.db.members}}", body, "{{/each}}"].join("\n");
        dir.write("all.yaml", &manifests)
            .write("default.toml", "tls = true\nsql = 2")
            .write("hooks/run", "#!/bin/sh\n")
            .write("config/a", &text);
        let expected = is_shadowed.then_some("render-warning: config/a, 2");
        assert_eq!(findings_in(&dir), expected.as_slice(), "{body}");
    }
}

#[test]
fn bound_pods_in_restarting_file_are_warning() {
    const LOOP: &str = "#!/bin/sh\n{{#eachAlive bind.db.members}}{{sys.ip}}{{/eachAlive}}";
    let reloads = bound("", "{port: 1}");
    let restarts = reloads.replace(RELOAD, "");
    for (manifests, path, text) in [
        (&restarts, "config/a", LOOP),
        (&reloads.replace("signal:HUP", "restart"), "config/a", LOOP),
        (&reloads, "hooks/run", LOOP),
        (
            &restarts,
            "config/a",
            "{{#with bind.db}}{{toJson members}}{{/with}}",
        ),
        (
            &restarts,
            "config/a",
            "{{#eachReady kube.binds.db}}{{name}}{{else}}{{/eachReady}}",
        ),
    ] {
        assert_eq!(
            rules(manifests, path, text),
            ["render-warning"],
            "{path}: {text}"
        );
    }
    for (manifests, path) in [
        (&reloads, "config/a"),
        (&restarts.replace("db:pg", "db:pg:address"), "config/a"),
        (&with_field(&restarts, "args: [run, --once]"), "config/a"),
        (&restarts, "hooks/health-check"),
    ] {
        assert_eq!(rules(manifests, path, LOOP), [""; 0], "{path}: {manifests}");
    }
    for leader in [
        "{{#with bind.db.leader}}{{sys.ip}}{{/with}}",
        "{{#with bind.db.first}}{{sys.ip}}{{/with}}",
        "{{#each bind.db.members as |m|}}{{#if m.leader}}{{m.sys.ip}}{{/if}}{{/each}}",
    ] {
        assert_eq!(rules(&restarts, "config/a", leader), [""; 0], "{leader}");
    }
}
