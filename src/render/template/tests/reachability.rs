//! The context contains only the large trees that templates read.

use super::*;

fn reach_of(texts: &[&str]) -> (bool, bool, Bound) {
    let file = |(index, text): (usize, &&str)| (format!("file{index}"), source("a test", text));
    let package = Package {
        config: texts.iter().enumerate().map(file).collect(),
        ..Package::default()
    };
    let templates = compile(&package, Strictness::Lenient);
    let reach = templates.expect("valid templates").reach();
    (reach.svc, reach.kube, reach.bind)
}

#[test]
fn this_inside_loop_reads_only_loop_items() {
    for text in [
        "{{#each cfg.list}}{{this}}{{/each}}",
        "{{#each cfg.list}}{{toJson this}}{{this.name}}{{/each}}",
        "{{#with cfg.table}}{{lookup this \"key\"}}{{/with}}",
        "{{#each cfg.list}}{{@root.cfg.port}}{{/each}}",
    ] {
        assert_eq!(reach_of(&[text]), (false, false, Bound::Nothing), "{text}");
    }
}

#[test]
fn only_named_trees_are_read() {
    use Bound::{Members, Nothing};
    for (text, expected) in [
        ("svc and kube outside {{cfg.port}}", (false, false, Nothing)),
        ("{{! svc }}{{cfg.a}} svc {{cfg.b}}", (false, false, Nothing)),
        ("{{{{raw}}}}{{svc}}{{{{/raw}}}}", (false, false, Nothing)),
        (
            "{{#each svc.members}}{{sys.ip}}{{/each}}",
            (true, false, Nothing),
        ),
        ("{{strConcat \"}}\" svc.group}}", (true, false, Nothing)),
        (
            "{{#each a}}{{@root.svc.group}}{{/each}}",
            (true, false, Nothing),
        ),
        ("{{kube.pod.name}}", (false, true, Nothing)),
        ("{{toJson ../svc}}{{[kube]}}", (true, true, Nothing)),
        ("{{#if bind.db}}x{{/if}}", (false, false, Members)),
        ("{{> part}}", (false, false, Nothing)),
        ("{{> part svc x=kube}}", (true, true, Nothing)),
        ("{{#> part}}{{svc.group}}{{/part}}", (true, false, Nothing)),
        (
            "{{#*inline \"part\"}}{{kube.pod}}{{/inline}}",
            (false, true, Nothing),
        ),
    ] {
        assert_eq!(reach_of(&[text]), expected, "{text}");
    }
}

#[test]
fn leader_and_first_keys_read_bound_leaders() {
    for texts in [
        &["{{bind.db.leader.sys.ip}}"][..],
        &["{{bind.db.first.sys.ip}}"],
        &["{{#if bind.db}}{{bind.db.leader.sys.ip}}{{/if}}"],
        &["{{#with bind.db}}{{#with leader}}{{sys.ip}}{{/with}}{{/with}}"],
        &["{{#each bind as |b name|}}{{b.[first].sys.ip}}{{/each}}"],
        &["{{#with bind.db}}{{toJson this}}{{/with}}"],
        &["{{lookup bind.db cfg.which}}"],
        &["{{> file1 bind.db}}", "{{leader.sys.ip}}"],
    ] {
        assert_eq!(reach_of(texts).2, Bound::Leaders, "{texts:?}");
    }
    for text in [
        "{{svc.leader.sys.ip}}",
        "{{#each bind.db.members}}{{sys.ip}}{{#unless @first}},{{/unless}}{{/each}}",
        "the leader of {{bind.db.members.[0].sys.ip}}",
    ] {
        assert_ne!(reach_of(&[text]).2, Bound::Leaders, "{text}");
    }
}

#[test]
fn whole_context_reads_every_tree() {
    for text in [
        "{{toJson this}}",
        "{{toJson ./this}}",
        "{{#each this}}x{{/each}}",
        "{{#each a}}{{toJson ../this}}{{/each}}",
        "{{lookup this name}}",
        "{{> part ../this}}",
        "{{toJson (default \"\" this)}}",
    ] {
        assert_eq!(reach_of(&[text]), (true, true, Bound::Leaders), "{text}");
    }
}

#[test]
fn environment_is_built_only_if_named() {
    for (text, expected) in [
        ("{{kube.env.HOME}}", true),
        ("{{toJson this}}{{lookup @root.kube.env name}}", true),
        ("{{#with kube as |k|}}{{k.env.HOME}}{{/with}}", true),
        (r#"{{lookup (lookup kube "env") "HOME"}}"#, true),
        (r#"{{lookup kube "pod"}}{{lookup cfg "env"}}"#, false),
        ("{{toJson this}}", false),
        ("{{toJson kube}}{{cfg.env}}{{pkg.env.PATH}}", false),
        (
            "{{kube.pod.labels.env}}{{#with cfg}}{{env}}{{/with}}",
            false,
        ),
    ] {
        let package = Package {
            config: [("t".to_owned(), source("t", text))].into(),
            ..Package::default()
        };
        let templates = compile(&package, Strictness::Lenient).expect("valid templates");
        assert_eq!(templates.reach().named.env, expected, "{text}");
    }
}

#[test]
fn only_values_from_endpoint_slices_need_peers() {
    use crate::template::PeerUse::{Members, Nothing, Zone};
    for (text, expected) in [
        ("{{#eachAlive svc.members as |m|}}x{{/eachAlive}}", Members),
        ("{{svc.first.sys.ip}}", Members),
        ("{{svc.me.cfg.port}}", Members),
        ("{{#with svc.me}}{{cfg.port}}{{/with}}", Members),
        ("{{#with svc}}{{len members}}{{/with}}", Members),
        (
            "{{#each cfg.a}}{{len @root.kube.endpoints}}{{/each}}",
            Members,
        ),
        ("{{lookup kube cfg.key}}", Members),
        ("{{toJson this}}", Members),
        ("{{kube.pod.zone}}", Zone),
        ("{{toJson kube.pod}}", Zone),
        ("{{svc.me.sys.ip}} {{svc.group}} {{kube.pod.name}}", Nothing),
        (
            "{{#eachAlive bind.db.members as |m|}}x{{/eachAlive}}",
            Nothing,
        ),
        ("{{cfg.svc.members}} {{bind.db.first.sys.ip}}", Nothing),
    ] {
        let package = Package {
            hooks: [(crate::package::Hook::Run, source("run", text))].into(),
            ..Package::default()
        };
        let templates = compile(&package, Strictness::Lenient).expect("valid templates");
        assert_eq!(templates.reach().peers, expected, "{text}");
    }
}
