//! Benchmark workloads: services with fixed objects, templates and changes. The workloads use no randomness or clocks.

use std::fmt::Write as _;
use std::time::Duration;

use kubesup::bench_harness::{BenchHarness, ObjectUpdate, SERVICE};
use kubesup_render::package::{Package, Source};
use kubesup_settings::Hook;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// The default maximum number of endpoints that the EndpointSlice controller puts in one slice.
const ENDPOINTS_PER_SLICE: usize = 100;
const CONFIG: &str = "demo-config";
/// Longer than the debounce period.
pub const SECOND: Duration = Duration::from_secs(1);

/// A running service and a function that returns the nth change. Consecutive changes always differ.
pub struct Workload {
    pub bench: BenchHarness,
    pub change: Box<dyn Fn(usize) -> ObjectUpdate>,
}

/// Returns a group of `count` members in which one member alternately leaves and returns.
pub fn members(count: usize, template: &str) -> Workload {
    let mut updates: Vec<ObjectUpdate> = (0..count.div_ceil(ENDPOINTS_PER_SLICE))
        .map(|number| slice(number, count, true))
        .collect();
    // Apply the ConfigMap last, so that the incomplete state is not rebuilt for each slice.
    updates.push(config_map(0, 0));
    Workload {
        bench: running(&[("peers", template)], updates),
        change: Box::new(move |number| slice(0, count, number % 2 == 1)),
    }
}

/// Returns a typical package with a peer list and a group of three members.
pub fn typical() -> Workload {
    let templates = [
        (
            "app.toml",
            "greeting = {{toJson cfg.greeting}}\nnumber = {{cfg.number}}\nlisten = \"{{sys.ip}}:{{cfg.server.port}}\"\n\
             {{#if cfg.server.tls}}certificate = \"{{pkg.svc_files_path}}/tls.crt\"\n{{/if}}",
        ),
        (
            "peers.conf",
            "{{#each svc.members as |member|}}{{#if member.alive}}peer {{member.sys.hostname}} {{member.sys.ip}}:{{member.cfg.port}};\n\
             {{/if}}{{/each}}",
        ),
        (
            "limits.conf",
            "{{#each cfg.limits}}{{@key}} = {{this}}\n{{/each}}",
        ),
        ("all.json", "{{toJson cfg}}"),
        (
            "who",
            "{{pkg.ident}} {{svc.service}}.{{svc.group}} {{toUppercase cfg.greeting}}\n",
        ),
    ];
    Workload {
        bench: running(&templates, vec![slice(0, 3, true), config_map(0, 0)]),
        change: Box::new(|number| config_map(number + 1, 0)),
    }
}

/// Returns a ConfigMap of `kib` KiB. Each change edits the one value that a template reads.
pub fn document(kib: usize) -> Workload {
    Workload {
        bench: running(
            &[("app", "{{cfg.number}}")],
            vec![slice(0, 3, true), config_map(0, kib)],
        ),
        change: Box::new(move |number| config_map(number + 1, kib)),
    }
}

/// Returns `count` templates, of which `readers` read the edited value.
pub fn templates(count: usize, readers: usize) -> Workload {
    let files: Vec<(String, String)> = (0..count)
        .map(|number| {
            let read = if number < readers {
                "number"
            } else {
                "greeting"
            };
            let line = format!("{{{{cfg.{read}}}}} {{{{sys.ip}}}} {{{{cfg.server.port}}}}\n");
            (format!("{number}.conf"), line.repeat(5))
        })
        .collect();
    let files: Vec<(&str, &str)> = files
        .iter()
        .map(|(path, text)| (path.as_str(), text.as_str()))
        .collect();
    Workload {
        bench: running(&files, vec![slice(0, 3, true), config_map(0, 0)]),
        change: Box::new(|number| config_map(number + 1, 0)),
    }
}

/// Returns a running service that has `templates` in `config` and has applied `updates`.
fn running(templates: &[(&str, &str)], updates: Vec<ObjectUpdate>) -> BenchHarness {
    let source = |text: &str| Source {
        origin: "a fixed input".into(),
        text: text.into(),
    };
    let hooks = [
        (Hook::Run, "#!/bin/sh\nexec {{pkg.svc_static_path}}/app\n"),
        (Hook::Reconfigure, "#!/bin/sh\n"),
    ];
    let mut bench = BenchHarness::new(Package {
        default_toml: Some(source(
            "greeting = \"hello\"\nnumber = 0\n[server]\nport = 8080\ntls = true\n[limits]\nfiles = 1024\nclients = 100\n",
        )),
        hooks: hooks.map(|(hook, text)| (hook, source(text))).into(),
        config: templates
            .iter()
            .map(|(path, text)| ((*path).to_owned(), source(text)))
            .collect(),
        ..Package::default()
    });
    bench.apply(pod());
    for updates in updates {
        bench.apply(updates);
    }
    bench.advance(SECOND);
    let errors = bench.problems();
    assert!(errors.is_empty(), "{errors:#?}");
    bench
}

fn object<K: DeserializeOwned>(value: Value) -> K {
    serde_json::from_value(value).expect("a valid API object")
}

fn pod() -> ObjectUpdate {
    ObjectUpdate::Pod(Box::new(object(json!({
        "metadata": {
            "name": "demo-0", "namespace": "shop", "uid": "00000000-0000-0000-0000-000000000000",
            "annotations": {"kubesup.dev/config": CONFIG},
        },
        "spec": {"containers": [{"name": "demo"}], "nodeName": "node-1", "hostname": "demo-0", "subdomain": SERVICE},
        "status": {"podIP": "10.99.0.1", "podIPs": [{"ip": "10.99.0.1"}]},
    }))))
}

/// Returns one EndpointSlice of a group of `count` members. The first endpoint is terminating unless `first_stays` is
/// true.
fn slice(slice: usize, count: usize, first_stays: bool) -> ObjectUpdate {
    let numbers = slice * ENDPOINTS_PER_SLICE..count.min((slice + 1) * ENDPOINTS_PER_SLICE);
    let endpoints: Vec<Value> = numbers
        .map(|number| {
            let (high, low) = (number / 250, number % 250 + 1);
            let stays = number % ENDPOINTS_PER_SLICE > 0 || first_stays;
            json!({
                "addresses": [format!("10.{}.{}.{low}", 100 + high / 250, high % 250)],
                "conditions": {"ready": stays, "serving": stays, "terminating": !stays},
                "hostname": format!("demo-{}", number + 1), "nodeName": "node-1", "zone": "a",
                "targetRef": {
                    "kind": "Pod", "name": format!("demo-{}", number + 1), "namespace": "shop",
                    "uid": format!("00000000-0000-0000-0000-{:012}", number + 1),
                },
            })
        })
        .collect();
    ObjectUpdate::Slice(Box::new(object(json!({
        "metadata": {"name": format!("demo-{slice}"), "labels": {"kubernetes.io/service-name": SERVICE}},
        "addressType": "IPv4", "endpoints": endpoints, "ports": [{"name": "http", "port": 8080, "protocol": "TCP"}],
    }))))
}

/// Returns a ConfigMap with `number` and enough other values to fill `kib` KiB.
fn config_map(number: usize, kib: usize) -> ObjectUpdate {
    const LINE: usize = 64;
    let mut text = format!("number = {number}\n");
    for line in 0..(kib * 1024).saturating_sub(text.len()) / LINE {
        let begin = format!("key_{line:06} = \"");
        let value = "x".repeat(LINE - begin.len() - 2);
        let _ = writeln!(text, "{begin}{value}\"");
    }
    ObjectUpdate::ConfigMap(Box::new(object(json!({
        "metadata": {"name": CONFIG, "namespace": "shop", "resourceVersion": (number + 1).to_string()},
        "data": {"app.toml": text},
    }))))
}
