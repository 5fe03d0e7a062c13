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

#[test]
fn computing_helpers_return_expected_values() {
    let context = json!({
        "three": "3", "hosts": ["b", "c", "a"], "table": {"key": 1},
        "members": [{"sys": {"n": 10}}, {"sys": {"n": 9}}], "ids": [u64::MAX, u64::MAX - 1, 0.5],
    });
    for (text, expected) in [
        ("{{#each (range three)}}{{this}};{{/each}}", "0;1;2;"),
        ("{{len (range 100000)}}", "100000"),
        ("{{#each (range 0)}}x{{else}}none{{/each}}", "none"),
        ("{{add 1 three 5}} {{sub 1 3}} {{mul 4 three}}", "9 -2 12"),
        ("{{div 7 2}} {{mod 7 2}} {{add (div 5 2) 1}}", "3 1 3"),
        ("{{min 4 three}} {{max 4 three}}", "3 4"),
        ("{{#if (sub 1 1)}}true{{else}}false{{/if}}", "false"),
        (r#"{{strJoin (split "a, b, " ", ") "|"}}"#, "a|b|"),
        (r#"{{len (split "" ",")}}"#, "0"),
        (r#"<{{trim " a b\n"}}>"#, "<a b>"),
        (
            r#"{{contains "abc" "bc"}} {{contains "abc" "x"}}"#,
            "true false",
        ),
        (
            r#"{{contains hosts "a"}} {{contains hosts 1}}"#,
            "true false",
        ),
        (
            r#"{{contains table "key"}} {{contains table "x"}}"#,
            "true false",
        ),
        (r#"{{strJoin (sort hosts) ""}}"#, "abc"),
        ("{{lookup (sort ids) 1}}", "18446744073709551614"),
        (
            r#"{{#each (sort members "sys.n")}}{{sys.n}};{{/each}}"#,
            "9;10;",
        ),
        (r#"{{quote "a\"\\\n"}} {{quote 1}}"#, r#""a\"\\\n" "1""#),
        (
            r#"{{shellQuote "a'$b"}} {{shellQuote ""}} {{shellQuote 1}}"#,
            r"'a'\''$b' '' '1'",
        ),
        (r#"{{urlencode "p@ss w/ö~-._"}}"#, "p%40ss%20w%2F%C3%B6~-._"),
        (r#"{{joinHostPort "10.0.0.1" 80}}"#, "10.0.0.1:80"),
        (r#"{{joinHostPort "fd00::5" three}}"#, "[fd00::5]:3"),
        (r#"{{joinHostPort "[::1]" 80}}"#, "[::1]:80"),
    ] {
        assert_eq!(render(text, context.clone()), expected, "{text}");
    }
}

#[test]
fn invalid_arguments_fail_without_showing_values() {
    let context = json!({"word": "hunter2", "mixed": [1, "hunter2"], "tables": [{"a": 1}, {}]});
    for (text, expected) in [
        ("{{div 1 0}}", "div: cannot divide by zero"),
        ("{{mod 1 0}}", "mod: cannot divide by zero"),
        ("{{add 9223372036854775807 1}}", "add: the result overflows"),
        ("{{add 1}}", "add: argument 2 is missing"),
        (
            "{{mul 2 word}}",
            "argument 2 must be an integer, found a string",
        ),
        ("{{mul 2 0.5}}", "argument 2 must be an integer"),
        ("{{max gone 1}}", "found a missing or null value"),
        ("{{range -1}}", "argument 1 must not be negative"),
        ("{{range 100001}}", "argument 1 must not exceed 100000"),
        ("{{range 1 5}}", "argument 2 is unexpected"),
        ("{{#range 3}}x{{/range}}", "range: cannot render a block"),
        (
            r#"{{#contains word "x"}}x{{/contains}}"#,
            "contains: cannot render a block",
        ),
        (r#"{{split word ""}}"#, "argument 2 must not be empty"),
        ("{{contains 1 1}}", "must be a string, a list or a table"),
        ("{{sort word}}", "argument 1 must be a list"),
        ("{{sort mixed}}", "all strings or all numbers"),
        (r#"{{sort tables "a"}}"#, "an item lacks the field"),
        ("{{quote mixed}}", "found a list"),
        ("{{joinHostPort word 65536}}", "must be a port"),
    ] {
        let error = fails(text, context.clone());
        assert!(error.contains(expected), "{text}: {error}");
        assert!(!error.contains("hunter2"), "{text}: {error}");
    }
}

#[test]
fn helper_name_without_arguments_is_value() {
    let context = json!({"pool": {"min": 1, "max": 9}, "list": ["a"]});
    let text =
        "{{#with pool}}{{min}}-{{max}}{{range}}{{/with}} {{#each list as |sort|}}{{sort}}{{/each}}";
    assert_eq!(render(text, context), "1-9 a");
}

#[test]
fn foreign_template_syntax_error_suggests_alternatives() {
    let error = fails("summary: {{ $value | humanize }}", json!({}));
    assert!(error.contains("kubesup.dev/files"), "{error}");
    assert!(error.contains("{{{{raw}}}}"), "{error}");
    assert!(!error.contains("expected"), "{error}");
}
