//! Tests for the helpers that kubesup adds to Habitat's.

use serde_json::json;

use super::{fails, render};

#[test]
fn each_ready_selects_ready_entries_from_index_zero() {
    let context = json!({"kube": {"endpoints": [
        {"name": "a", "ready": false}, {"name": "b", "ready": true}, {"name": "c", "ready": true}, {"name": "d"},
    ]}});
    let text = "{{#eachReady kube.endpoints as |e i|}}{{i}}{{@index}}{{e.name}}{{@first}}{{@last}};{{else}}none{{/eachReady}}";
    assert_eq!(render(text, context), "00btruefalse;11cfalsetrue;");
    assert_eq!(render(text, json!({"kube": {"endpoints": []}})), "none");
    assert!(
        fails("{{#eachReady x}}{{/eachReady}}", json!({"x": 5}))
            .contains("eachReady: Param type is not iterable")
    );
    assert!(
        fails(
            "{{#eachReady x}}{{/eachReady}}",
            json!({"x": [{"ready": 1}]})
        )
        .ends_with("eachReady: `ready` of an entry must be a boolean, found a number")
    );
    assert!(fails("{{#eachReady}}{{/eachReady}}", json!({})).contains("eachReady"));
}

#[test]
fn default_replaces_missing_null_and_empty_values() {
    let context = json!({"null": null, "empty": "", "zero": 0, "no": false, "list": [], "x": "v"});
    for (value, printed) in [
        ("missing", "d"),
        ("null", "d"),
        ("empty", "d"),
        ("zero", "0"),
        ("no", "false"),
        ("list", "[]"),
        ("x", "v"),
    ] {
        assert_eq!(
            render(&format!("{{{{default \"d\" {value}}}}}"), context.clone()),
            printed,
            "{value}"
        );
    }
    assert_eq!(
        render(
            "{{#each (default l missing)}}{{this}}{{/each}}",
            json!({"l": [1, 2]})
        ),
        "12",
        "default preserves the type"
    );
    assert!(fails("{{default \"d\"}}", json!({})).ends_with("default: argument 2 is missing"));
}

#[test]
fn required_returns_value_or_fails_with_message() {
    assert_eq!(render("{{required \"set cfg.x\" x}}", json!({"x": 0})), "0");
    for x in [json!(null), json!("")] {
        assert_eq!(
            fails("{{required \"set cfg.x\" x}}", json!({"x": x})),
            "cannot render template: t, line 1, column 1: required: set cfg.x"
        );
    }
    assert!(
        fails("{{required \"set cfg.x\" missing}}", json!({})).ends_with("required: set cfg.x")
    );
    assert!(fails("{{required \"set cfg.x\"}}", json!({})).ends_with("required: set cfg.x"));
    assert!(
        fails("{{required 5 x}}", json!({"x": 1}))
            .ends_with("required: argument 1 must be a string, found a number")
    );
}

#[test]
fn base64_round_trips() {
    assert_eq!(
        render("{{b64encode \"hällo?\"}}", json!({})),
        "aMOkbGxvPw=="
    );
    assert_eq!(
        render("{{b64decode x}}", json!({"x": "aMOkbGxvPw==\n"})),
        "hällo?"
    );
    assert_eq!(
        render("{{b64encode \"\"}}{{b64decode \"\"}}", json!({})),
        ""
    );
    assert!(
        fails("{{b64decode \"%%\"}}", json!({})).ends_with("b64decode: argument 1 is not base64")
    );
    assert!(
        fails("{{b64decode \"/w==\"}}", json!({}))
            .ends_with("b64decode: argument 1 does not decode to valid UTF-8")
    );
    assert!(
        fails("{{b64decode 5}}", json!({}))
            .ends_with("b64decode: argument 1 must be a string, found a number")
    );
    assert!(
        fails("{{b64encode x}}", json!({"x": [1]}))
            .ends_with("b64encode: argument 1 must be a string, found a list")
    );
}

#[test]
fn sha256_returns_lowercase_hex() {
    assert_eq!(
        render("{{sha256 \"abc\"}}", json!({})),
        "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
    );
    assert!(
        fails("{{sha256 x}}", json!({"x": {}}))
            .ends_with("sha256: argument 1 must be a string, found a table")
    );
}

#[test]
fn indent_prefixes_non_empty_lines() {
    assert_eq!(
        render("{{indent 2 x}}|", json!({"x": "a\n\n b\n"})),
        "  a\n\n   b\n|"
    );
    assert_eq!(
        render("x:\n{{indent 4 (toYaml x)}}", json!({"x": {"a": [1]}})),
        "x:\n    a:\n    - 1\n"
    );
    assert_eq!(
        render("{{indent 0 \"a\"}}{{indent 3 \"\"}}", json!({})),
        "a"
    );
    for invalid in ["-1", "1.5", "257", "\"2\"", "missing"] {
        assert!(
            fails(&format!("{{{{indent {invalid} \"a\"}}}}"), json!({}))
                .ends_with("indent: argument 1 must be a number of spaces, at most 256"),
            "{invalid}"
        );
    }
    assert!(
        fails("{{indent 2 5}}", json!({}))
            .ends_with("indent: argument 2 must be a string, found a number")
    );
    assert!(fails("{{indent 2}}", json!({})).ends_with("indent: argument 2 is missing"));
}

#[test]
fn to_yaml_11_quotes_only_ambiguous_strings() {
    let texts = [
        "no",
        "on",
        "off",
        "Yes",
        "y",
        "12:30:45",
        "1_000",
        "2024-01-01",
        "0b10",
        "<<",
        "=",
    ];
    let printed = render("{{toYaml11 x}}", json!({"x": texts}));
    let quoted: Vec<String> = texts.iter().map(|text| format!("- '{text}'\n")).collect();
    assert_eq!(printed, quoted.concat());
    // These values are quoted exactly as in Habitat's `toYaml`.
    let others = json!({
        "on": 1, "t": [true, null, 1.0, "true", "1", "", "~", "a b", "a: b", "x\n  y\n", "qq0q1q", "it's", "1st", "node-1"],
        "empty": {}, "deep": {"l": [{"a": 1, "b": []}]},
    });
    let context = json!({ "x": others });
    assert_eq!(
        render("{{toYaml11 x}}", context.clone()),
        render("{{toYaml x}}", context).replacen("on:", "'on':", 1)
    );
}

#[test]
fn serializers_preserve_toml_datetimes() {
    let date = json!({"$__toml_private_datetime": "1979-05-27T07:32:00Z"});
    let context = json!({"x": {"at": date, "l": [date]}});
    for (text, printed) in [
        (
            "{{toToml x}}",
            "at = 1979-05-27T07:32:00Z\nl = [1979-05-27T07:32:00Z]\n",
        ),
        ("{{toToml x.at}}", "1979-05-27T07:32:00Z"),
        ("{{toJson x.at}}", "\"1979-05-27T07:32:00Z\""),
        (
            "{{toYaml x}}",
            "at: 1979-05-27T07:32:00Z\nl:\n- 1979-05-27T07:32:00Z\n",
        ),
        ("{{toYaml11 x.at}}", "1979-05-27T07:32:00Z\n"),
    ] {
        assert_eq!(render(text, context.clone()), printed, "{text}");
    }
}

#[test]
fn to_toml_error_names_path_of_null() {
    let context = json!({"x": {"a": {"l": [1, null]}}, "n": null});
    for (text, reason) in [
        (
            "{{toToml x}}",
            "x.a.l.1 is null, which TOML does not support",
        ),
        ("{{toToml x.a.l}}", "x.a.l.1 is null"),
        ("{{toToml n}}", "n is null"),
    ] {
        let error = fails(text, context.clone());
        let expected = format!("toToml: Can't serialize parameter to TOML: {reason}");
        assert!(error.contains(&expected), "{text}: {error}");
    }
}
