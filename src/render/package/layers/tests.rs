mod explain;
mod properties;
mod unused;

use serde_json::json;

use super::*;

fn source(text: &str) -> Source {
    Source {
        origin: "/package/default.toml".into(),
        text: text.into(),
    }
}

fn package(text: &str) -> Package {
    Package {
        default_toml: Some(source(text)),
        ..Package::default()
    }
}

fn config_map<const N: usize>(name: &str, data: [(&str, &str); N]) -> Document {
    Document {
        object: format!("ConfigMap shop/{name}"),
        sensitivity: Sensitivity::Public,
        data: data
            .into_iter()
            .map(|(key, value)| (key.into(), value.into()))
            .collect(),
    }
}

/// Merges two TOML documents and serializes the result, so that comparisons include the key order.
fn toml(below: &str, above: &str) -> String {
    let mut layers = Layers::default();
    layers.push_toml(&source(below)).unwrap();
    layers.push_toml(&source(above)).unwrap();
    layers.cfg.to_string()
}

#[test]
fn merging_with_empty_layer_is_identity() {
    assert_eq!(toml("", "fruit = 'apple'"), r#"{"fruit":"apple"}"#);
    assert_eq!(toml("fruit = 'apple'", ""), r#"{"fruit":"apple"}"#);
}

#[test]
fn scalars_are_replaced_and_keys_keep_order() {
    assert_eq!(
        toml(
            "fruit = 'apple'\nveggie = 'carrot'\nn = 10",
            "n = 99\nfruit = 'orange'\nnew = 1"
        ),
        r#"{"fruit":"orange","veggie":"carrot","n":99,"new":1}"#
    );
}

#[test]
fn any_type_can_replace_any_other() {
    assert_eq!(toml("a = [1, 2]", "a = 'x'"), r#"{"a":"x"}"#);
    assert_eq!(toml("a = 1", "a = 'x'"), r#"{"a":"x"}"#);
    assert_eq!(toml("a = [1, 2]", "a = [3]"), r#"{"a":[3]}"#);
    assert_eq!(toml("[a]\nb = 1", "a = 1"), r#"{"a":1}"#);
    assert_eq!(toml("a = 1", "[a]\nb = 1"), r#"{"a":{"b":1}}"#);
    assert_eq!(toml("[[a]]\nb = 1", "[[a]]\nc = 1"), r#"{"a":[{"c":1}]}"#);
}

#[test]
fn tables_merge_key_by_key() {
    assert_eq!(
        toml(
            "[server]\nhost = 'a'\nport = 1\n[server.tls]\non = false",
            "[server]\nport = 2\n[server.tls]\nca = 'x'"
        ),
        r#"{"server":{"host":"a","port":2,"tls":{"on":false,"ca":"x"}}}"#
    );
}

#[test]
fn datetime_merges_as_scalar() {
    let date = r#"{"a":{"$__toml_private_datetime":"1980-01-01"}}"#;
    assert_eq!(toml("a = 1979-05-27", "a = 1980-01-01"), date);
    assert_eq!(toml("[a]\nb = 1", "a = 1980-01-01"), date);
    assert_eq!(toml("a = 1980-01-01", "[a]\nb = 1"), r#"{"a":{"b":1}}"#);
}

#[test]
fn merge_accepts_30_levels_and_rejects_32() {
    let nested =
        |levels: usize, leaf: &str| format!("[{}]\n{leaf} = 1", vec!["t"; levels].join("."));
    let mut layers = Layers::default();
    layers.push_toml(&source(&nested(30, "a"))).unwrap();
    layers.push_toml(&source(&nested(30, "b"))).unwrap();
    assert_eq!(layers.explain().len(), 2);

    let mut layers = Layers::default();
    layers.push_toml(&source(&nested(32, "a"))).unwrap();
    let before = layers.clone();
    let error = layers.push_toml(&source(&nested(32, "b"))).unwrap_err();
    assert!(
        error.reason.contains("maximum merge depth of 30 exceeded"),
        "{error}"
    );
    assert_eq!(
        layers, before,
        "a rejected layer must not change the configuration"
    );
}

#[test]
fn variable_is_parsed_as_toml_then_json() {
    let push = |text: &str| {
        let mut layers = Layers::default();
        let source = Source {
            origin: "environment variable HAB_DEMO".into(),
            text: text.into(),
        };
        layers
            .push_variable(&source, Sensitivity::Public)
            .map(|()| layers.cfg)
    };
    assert_eq!(push("port = 1234").unwrap(), json!({"port": 1234}));
    assert_eq!(push(r#"{"port": 1234}"#).unwrap(), json!({"port": 1234}));
    assert_eq!(push("").unwrap(), json!({}));
    let error = push("{port").unwrap_err().to_string();
    assert!(
        error.starts_with(
            "cannot load environment variable HAB_DEMO: the value is neither TOML (line 1"
        ) && error.contains("nor JSON (line 1"),
        "{error}"
    );
}

#[test]
fn errors_from_all_layers_are_reported_together() {
    let errors = merge(
        &package("= broken"),
        &[
            config_map(
                "one",
                [("a.yaml", "- x"), ("good.toml", "port = 1"), ("port", "x")],
            ),
            config_map("two", [("a", "1"), ("a.b", "2")]),
        ],
    )
    .unwrap_err();
    let all: Vec<_> = errors.iter().map(ToString::to_string).collect();
    assert_eq!(all.len(), 4, "{all:#?}");
    assert!(all[0].starts_with("cannot load /package/default.toml, line 1, column 1: "));
    assert!(all[2].starts_with("cannot load ConfigMap shop/one, key port: "));
    assert!(all[3].starts_with("cannot load ConfigMap shop/two, key a.b: "));
}

/// Builds a ConfigMap and a Secret with `count` documents each. Every document has a shared table and a unique table.
fn many(count: usize) -> Vec<Document> {
    let data = |name: &str| {
        let text = |number: usize| {
            format!("shared = {{ {name}{number} = 1 }}\nown{number} = {{ x = {number} }}\n")
        };
        (0..count)
            .map(|number| {
                (
                    format!("{number:06}.toml"),
                    text(number).into_bytes().into(),
                )
            })
            .collect()
    };
    let object = |object: &str, sensitivity, name: &str| Document {
        object: object.to_owned(),
        sensitivity,
        data: data(name),
    };
    vec![
        object("ConfigMap shop/c", Sensitivity::Public, "c"),
        object("Secret shop/s", Sensitivity::Secret, "s"),
    ]
}

#[test]
fn merge_time_is_linear_in_document_count() {
    // Use thread CPU time, because other tests compete for the CPU.
    let now = || {
        let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
        std::time::Duration::try_from(time).expect("a time")
    };
    let measure = |count: usize| {
        let documents = many(count);
        let once = || {
            let start = now();
            let layers = merge(&Package::default(), &documents).expect("layers");
            assert_eq!(layers.secret_paths().iter().count(), 2 * count);
            now().saturating_sub(start)
        };
        (0..3).map(|_| once()).min().unwrap_or_default()
    };
    // Quadratic time would give a ratio of 16. Retry if other load distorts the measurement.
    let ratio = || measure(1_200).as_secs_f64() / measure(300).as_secs_f64();
    let mut ratios = std::iter::repeat_with(ratio).take(3);
    assert!(
        ratios.any(|ratio| ratio < 9.0),
        "the ratio was too high in all three attempts"
    );
}

#[test]
fn rejects_excessive_total_path_size() {
    let values: serde_json::Map<String, Value> = (0..2_000)
        .map(|number| (format!("k{number}"), json!(1)))
        .collect();
    let text = json!({"x".repeat(4_000): values}).to_string();
    let document = Document {
        object: "ConfigMap shop/c".to_owned(),
        sensitivity: Sensitivity::Public,
        data: [("a.json".to_owned(), text.into_bytes().into())].into(),
    };
    let errors = merge(&Package::default(), &[document]).expect_err("too long");
    assert!(
        errors[0].to_string().contains("key paths are too long"),
        "{errors:?}"
    );
}

fn repeated(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect()
}

#[test]
fn megabyte_of_ordinary_values_is_accepted() {
    let text = repeated(16_000, |number| format!("key_{number:06} = '{:048}'\n", 0));
    let layers = merge(&package(&text), &[]).expect("layers");
    assert_eq!(layers.cfg.as_object().map(Map::len), Some(16_000));
}

#[test]
fn too_many_values_are_rejected_in_every_format() {
    let deep = |number: usize| format!("k{number}{}", ".a".repeat(25));
    let list = |item: &str| item.repeat(1_000_000 / item.len());
    let one = |key: &str, text: String| vec![(key.to_owned(), text)];
    let small_document = |file: usize| {
        let text = repeated(70, |number| deep(file * 70 + number) + "=0\n");
        (format!("{file}.toml"), text)
    };
    let tags = format!(
        "%TAG ! {}\n---\na: [{}]",
        "t".repeat(50_000),
        "!a ,".repeat(4_000)
    );
    let cases = [
        one("list.toml", format!("a=[{}]", list("{},"))),
        one(
            "deep.toml",
            repeated(16_000, |number| deep(number) + "=0\n"),
        ),
        one(
            "list.json",
            format!(r#"{{"a":[{}0]}}"#, list(r#"{"a":0},"#)),
        ),
        one("list.yaml", format!("a: [{}]", list("?,"))),
        one("tags.yaml", tags),
        (0..8_000)
            .map(|number| (deep(number), String::new()))
            .collect(),
        (0..200).map(small_document).collect(),
    ];
    for data in cases {
        let document = Document {
            data: data
                .iter()
                .map(|(key, text)| (key.clone(), text.as_str().into()))
                .collect(),
            ..config_map("large", [])
        };
        let errors = merge(&Package::default(), &[document]).expect_err("too large");
        let error = errors[0].to_string();
        assert!(error.contains("too many values"), "{}: {error}", data[0].0);
    }
}
