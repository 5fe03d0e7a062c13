//! Fuzzes templates. The input is a `run` hook followed by the files `p` and `q`, which the hook can include, separated
//! by NUL bytes.

use kubesup_render::package::redaction::SecretPaths;
use kubesup_render::package::{Package, Source};
use kubesup_render::template::error::ErrorKind;
use kubesup_render::template::test_support::plain;
use kubesup_render::template::{Limits, Rendered, Strictness, TemplateError, compile};
use kubesup_settings::Hook;
use serde_json::{Value, json};

/// Limits far below the production limits, so that small inputs can reach them.
fn limits() -> Limits {
    Limits {
        blocks: 10_000,
        output_bytes: 1 << 20,
        ..Limits::default()
    }
}

fn context() -> Value {
    let member =
        |id: &str, alive: bool| json!({"id": id, "alive": alive, "ready": alive, "ip": "10.0.0.1"});
    let members = json!([member("a-0", true), member("a-1", false)]);
    json!({
        "cfg": {"a": "text", "n": 1, "on": true, "l": ["a", 1, null], "t": {"x": 1.5, "odd key": "ü"}, "lines": "a\nb\n"},
        "svc": {"members": members, "me": member("a-0", true), "leader": null},
        "members": members,
        "bind": {"db": {"members": members}},
        "pkg": {"name": "demo", "deps": [{"origin": "core", "name": "acl", "version": "1", "release": "2"}]},
        "sys": {"ip": "10.0.0.1"},
    })
}

/// Checks that templates render within their limits or produce errors.
pub fn check_invariants(input: &[u8]) {
    let Ok(text) = str::from_utf8(input) else {
        return;
    };
    let mut parts = text.split('\0').map(|text| Source {
        origin: "t".into(),
        text: text.to_owned(),
    });
    let package = Package {
        hooks: parts
            .next()
            .map(|run| (Hook::Run, run))
            .into_iter()
            .collect(),
        config: ["p", "q"]
            .map(str::to_owned)
            .into_iter()
            .zip(parts)
            .collect(),
        ..Package::default()
    };
    let lenient = render(&package, Strictness::Lenient);
    if let Ok(strict) = render(&package, Strictness::Strict) {
        assert_eq!(
            Ok(strict),
            lenient,
            "strict and lenient output must match if all values are defined"
        );
    }
}

fn render(package: &Package, strictness: Strictness) -> Result<Rendered, Vec<TemplateError>> {
    let rendered = compile(package, strictness).and_then(|templates| {
        let rendered = templates.render(context(), &SecretPaths::default(), &limits());
        if let Ok(rendered) = &rendered {
            let bytes: usize = rendered.files.values().map(String::len).sum();
            assert!(bytes <= limits().output_bytes);
            assert_eq!(
                rendered.files.len(),
                package.hooks.len() + package.config.len()
            );
            // The checkpoints must not change the output.
            let plain = plain(package, strictness).expect("the template parses");
            let plain = plain.render(context(), &SecretPaths::default(), &Limits::default());
            let output = plain.as_ref().map(|it| (&it.files, &it.absent));
            assert_eq!(output, Ok((&rendered.files, &rendered.absent)));
        }
        rendered
    });
    if let Err(errors) = &rendered {
        assert!(!errors.is_empty());
        for error in errors {
            assert_ne!(error.kind, ErrorKind::Panic, "{error}");
        }
    }
    rendered
}
