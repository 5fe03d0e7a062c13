//! Tests that error messages never contain a Secret value, however a template misuses the value.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::{Limits, SecretPaths, Strictness, compile, lines, source};
use crate::package::Package;

const HELPERS: [&str; 25] = [
    "required",
    "default",
    "toToml",
    "toJson",
    "toYaml",
    "toYaml11",
    "strJoin",
    "strConcat",
    "strReplace",
    "toUppercase",
    "toLowercase",
    "b64encode",
    "b64decode",
    "sha256",
    "indent",
    "pkgPathFor",
    "eachAlive",
    "eachReady",
    "lookup",
    "len",
    "eq",
    "gt",
    "each",
    "nope",
    "log",
];

/// Generates secret values, values derived from them, and public values.
fn argument() -> impl Strategy<Value = String> {
    let plain = prop::sample::select(vec![
        "cfg.password",
        "cfg.user.token",
        "cfg.list",
        "cfg.list.[0]",
        "cfg.user",
        "cfg",
        "this",
        "cfg.public",
        "svc.me.cfg.token",
        "missing",
        "5",
        "null",
        "\"text\"",
        "@root.cfg.password",
        "cfg.password.x",
        "cfg.list.x",
    ]);
    let plain = plain.prop_map(str::to_owned);
    let helper = prop::sample::select(HELPERS.to_vec());
    plain.prop_recursive(3, 12, 3, move |inner| {
        (helper.clone(), prop::collection::vec(inner, 1..4))
            .prop_map(|(helper, arguments)| format!("({helper} {})", arguments.join(" ")))
    })
}

fn template() -> impl Strategy<Value = String> {
    let call = (
        prop::sample::select(HELPERS.to_vec()),
        prop::collection::vec(argument(), 1..4),
    );
    (call, 0..6_u8, argument()).prop_map(|((helper, arguments), shape, around)| {
        let call = format!("{helper} {}", arguments.join(" "));
        match shape {
            0 => format!("{{{{#with {around}}}}}{{{{{call}}}}}{{{{/with}}}}"),
            1 => format!("{{{{#each {around} as |password i|}}}}{{{{{call}}}}}{{{{required password i}}}}{{{{/each}}}}"),
            2 => format!("{{{{#{call}}}}}x{{{{else}}}}y{{{{/{helper}}}}}"),
            3 => format!("{{{{log {around} level={around}}}}}{{{{{call}}}}}"),
            4 => format!("{{{{> part {around} password={around}}}}}"),
            _ => format!("{{{{{call}}}}}"),
        }
    })
}

/// Returns the strings that must not appear: the secret and its transformations.
fn forms(secret: &str) -> Vec<String> {
    vec![
        secret.to_owned(),
        secret.to_uppercase(),
        secret.to_lowercase(),
        STANDARD.encode(secret),
        secret[..8].to_owned(),
    ]
}

fn context(secret: &str) -> Value {
    json!({
        "cfg": {
            "password": secret,
            "user": {"token": secret, "none": null},
            "list": [secret, null],
            "public": "not a secret",
        },
        "svc": {"me": {"cfg": {"token": secret}}},
        "pkg": {"deps": []},
    })
}

fn secret_paths() -> SecretPaths {
    let pointers = ["/password", "/user/token", "/list"];
    pointers
        .iter()
        .map(|pointer| (*pointer).to_owned())
        .collect()
}

fn messages(text: &str, part: &str, secret: &str, strictness: Strictness) -> Vec<String> {
    let package = Package {
        config: [
            ("t".to_owned(), source("t", text)),
            ("part".to_owned(), source("part", part)),
        ]
        .into(),
        ..Package::default()
    };
    let errors = match compile(&package, strictness) {
        Ok(templates) => templates
            .render(context(secret), &secret_paths(), &Limits::default())
            .err(),
        Err(errors) => Some(errors),
    };
    lines(&errors.unwrap_or_default())
}

#[test]
fn required_hides_message_that_may_be_secret() {
    for (text, shown) in [
        ("{{required cfg.password \"set it\"}}", None),
        (
            "{{required cfg.password missing}}",
            Some("the message (argument 1) is hidden because it may contain a Secret value"),
        ),
        (
            "{{required (toUppercase cfg.password) missing}}",
            Some("may contain a Secret value"),
        ),
        (
            "{{required svc.me.cfg.token missing}}",
            Some("may contain a Secret value"),
        ),
        ("{{required \"set it\" missing}}", Some("required: set it")),
        (
            "{{required cfg.public missing}}",
            Some("required: not a secret"),
        ),
    ] {
        let messages = messages(text, "", "hunter2hunter2", Strictness::Lenient);
        match shown {
            Some(shown) => assert!(messages[0].contains(shown), "{text}: {messages:?}"),
            None => assert!(messages.is_empty(), "{text}: {messages:?}"),
        }
        assert!(!messages.join("").contains("hunter2"), "{messages:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "needs time for thousands of random cases: run make test"]
    fn messages_never_contain_secret_values(
        secret in "[A-Za-z0-9+/=_!~$-]{12,24}",
        text in template(),
        part in template(),
        strict in any::<bool>(),
    ) {
        let strictness = if strict { Strictness::Strict } else { Strictness::Lenient };
        // A string that appears in the template itself is not secret.
        prop_assume!(forms(&secret).iter().all(|form| !text.contains(form) && !part.contains(form)));
        let messages = messages(&text, &part, &secret, strictness).join("\n");
        for form in forms(&secret) {
            prop_assert!(!messages.contains(&form), "{form} is in {messages}");
        }
    }
}
