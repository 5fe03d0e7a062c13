//! Generates the JSON Schemas in `config/schemas` for the responses and the render context, and checks that the
//! responses match them.

use std::collections::BTreeMap;
use std::path::Path;

use kubesup_lifecycle::status::{LastProcess, TerminationReason};
use kubesup_render::template::{Bound, Reach, context};
use kubesup_settings::Key;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema};
use serde_json::{Map, Value, json};

use super::TestRouter;
use super::fixture::demo;
use crate::census::{self, Census};
use crate::contract::{self, ITEM, MEMBER, PKG_ITEM, SYS};
use crate::services::Item;

/// The complete template render context.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "used only to generate a schema")]
struct RenderContext {
    sys: context::Sys,
    pkg: context::Pkg,
    cfg: Map<String, Value>,
    svc: context::Svc,
    bind: BTreeMap<String, context::BindGroup>,
    /// kubesup's additions to Habitat's context. The template reference lists the keys.
    kube: Map<String, Value>,
}

/// Generates a draft 7 schema, like Habitat's. Objects with known properties allow no other properties.
fn schema_of<T: JsonSchema>() -> Value {
    let close = |schema: &mut Schema| {
        if schema.get("properties").is_some() && schema.get("additionalProperties").is_none() {
            schema.insert("additionalProperties".to_owned(), false.into());
        }
    };
    let settings = SchemaSettings::draft07()
        .for_serialize()
        .with_transform(RecursiveTransform(close));
    settings
        .into_generator()
        .into_root_schema_for::<T>()
        .to_value()
}

fn all() -> [(&'static str, Value); 3] {
    [
        ("services", schema_of::<Vec<Item<'static>>>()),
        ("census", schema_of::<Census<'static>>()),
        ("render-context", schema_of::<RenderContext>()),
    ]
}

pub(super) fn validation_errors(schema: &Value, value: &Value) -> Vec<String> {
    let validator = jsonschema::validator_for(schema).expect("a schema");
    let errors = validator.iter_errors(value);
    errors
        .map(|error| format!("{}: {error}", error.instance_path()))
        .collect()
}

#[track_caller]
fn assert_valid(schema: &Value, value: &Value) {
    assert_eq!(
        validation_errors(schema, value),
        Vec::<String>::new(),
        "{value:#}"
    );
}

/// Compares a schema with its golden file. `INSTA_UPDATE=always` rewrites the file.
#[track_caller]
pub(super) fn assert_golden(name: &str, schema: &Value) {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../config/schemas");
    let update = std::env::var_os("INSTA_UPDATE").is_some_and(|update| update == "always");
    let path = directory.join(format!("{name}.json"));
    let text = serde_json::to_string_pretty(schema).expect("JSON") + "\n";
    if update {
        std::fs::create_dir_all(&directory).expect("a directory");
        std::fs::write(&path, &text).expect("a file");
    }
    let golden = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        golden == text,
        "{name}.json is out of date; rerun with INSTA_UPDATE=always and review the diff"
    );
}

#[test]
fn schemas_match_golden_files() {
    for (name, schema) in all() {
        assert_golden(name, &schema);
    }
}

/// Returns the definition of a named type in a schema.
fn definition<'a>(schema: &'a Value, name: &str) -> &'a Value {
    &schema["definitions"][name]
}

fn required(schema: &Value) -> Vec<&str> {
    let required = schema["required"].as_array().expect("required keys");
    required
        .iter()
        .map(|key| key.as_str().expect("a key"))
        .collect()
}

#[test]
fn schemas_require_exactly_habitat_keys() {
    let [(_, services), (_, census), (_, context)] = all();
    let item: Vec<&str> = ITEM.into_iter().filter(|key| *key != "cfg").collect();
    for (schema, name, keys) in [
        (&services, "Item", &item[..]),
        (&services, "PkgItem", &PKG_ITEM),
        (&services, "ItemSys", &contract::ITEM_SYS),
        (&services, "Hooks", &contract::HOOKS),
        (&services, "ManagerFsCfg", &contract::MANAGER_FS_CFG),
        (&services, "SpecIdent", &contract::IDENT),
        (&services, "Ident", &contract::IDENT),
        (&census, "Group", &contract::GROUP),
        (&census, "Member", &MEMBER),
        (&census, "MemberSys", &contract::MEMBER_SYS),
        (&context, "Member", &MEMBER),
        (&context, "MemberSys", &contract::MEMBER_SYS),
        (&context, "Ident", &contract::IDENT),
        (&context, "Sys", &SYS),
        (&context, "Pkg", &contract::PKG),
        (&context, "Svc", &contract::SVC),
        (&context, "BindGroup", &contract::BIND),
    ] {
        let schema = definition(schema, name);
        assert_eq!(required(schema), keys, "{name}");
        assert_eq!(schema["additionalProperties"], false, "{name}");
    }
    assert_eq!(
        required(&context),
        ["sys", "pkg", "cfg", "svc", "bind", "kube"]
    );
    assert_eq!(required(&census), contract::CENSUS);
    for schema in [&census, &context] {
        assert_eq!(schema["additionalProperties"], false);
    }
}

#[tokio::test]
async fn responses_match_schemas() {
    let [(_, services), (_, census), _] = all();
    let restarted = |status: &mut kubesup_lifecycle::status::Status| {
        status.pid = None;
        status.next_restart_at = Some(1);
        status.last_process = Some(LastProcess {
            pid: Some(1),
            reason: TerminationReason::InitHookFailed,
            terminated_at: 1,
        });
    };
    for snapshot in [
        demo().snapshot(),
        demo().status(restarted).snapshot(),
        demo()
            .with(Key::Org, "acme")
            .with(Key::Bind, "db:postgres")
            .bound("10.0.1.1", json!({"ready": false}))
            .with(Key::BindingMode, "relaxed")
            .member("demo-1", "10.0.0.2", json!({"ready": false}))
            .member("demo-2", "10.0.0.3", json!({"terminating": true}))
            .snapshot(),
    ] {
        let router = TestRouter::new(snapshot);
        assert_valid(&services, &router.get("/services").await.json());
        assert_valid(&census, &router.get("/census").await.json());
    }
    let redacted = TestRouter::with(demo().snapshot(), None, super::Redaction::Redacted);
    assert_valid(&services, &redacted.get("/services").await.json());
}

#[test]
fn render_context_matches_schema() {
    let [.., (_, schema)] = all();
    let snapshot = demo()
        .member("demo-1", "10.0.0.2", json!({}))
        .with(Key::Bind, "db:postgres")
        .bound("10.0.1.1", json!({}))
        .snapshot();
    let service = snapshot.config.expect("a service");
    let reach = Reach {
        svc: true,
        kube: true,
        named: kubesup_render::template::NamedFields::default(),
        bind: Bound::Leaders,
        peers: kubesup_render::template::PeerUse::Members,
    };
    let context = context::build(&census::input(&service), reach);
    assert!(context["bind"]["db"]["first"].is_object(), "{context:#}");
    assert_valid(&schema, &context);
}

#[tokio::test]
async fn schemas_reject_invalid_documents() {
    let [(_, services), (_, census), _] = all();
    let router = TestRouter::new(demo().snapshot());
    // The invalid documents from Habitat's own schema tests.
    let mut invalid = router.get("/census").await.json();
    invalid["last_election_counter"] = json!("a string");
    assert_ne!(validation_errors(&census, &invalid), Vec::<String>::new());
    assert_ne!(
        validation_errors(&services, &json!([{"lulz": true}])),
        Vec::<String>::new()
    );
    // Extra keys, missing keys and misspelled values.
    let good = router.get("/services").await.json();
    for location in [
        "",
        "/pkg",
        "/sys",
        "/hooks",
        "/hooks/run",
        "/process",
        "/restart_config",
        "/manager_fs_cfg",
        "/spec_ident",
    ] {
        let object = |value: &mut Value| -> Map<String, Value> {
            let found = value
                .pointer_mut(&format!("/0{location}"))
                .expect("an object");
            found.as_object_mut().expect("an object").clone()
        };
        let mut more = good.clone();
        let mut changed = object(&mut more);
        changed.insert("lulz".to_owned(), true.into());
        *more.pointer_mut(&format!("/0{location}")).expect("it") = changed.into();
        assert_ne!(
            validation_errors(&services, &more),
            Vec::<String>::new(),
            "extra key in {location}"
        );
        let mut less = good.clone();
        let mut changed = object(&mut less);
        let first = changed.keys().next().expect("a key").clone();
        changed.remove(&first);
        *less.pointer_mut(&format!("/0{location}")).expect("it") = changed.into();
        assert_ne!(
            validation_errors(&services, &less),
            Vec::<String>::new(),
            "missing key in {location}"
        );
    }
    for (key, value) in [
        ("binding_mode", json!("Strict")),
        ("desired_state", json!("up")),
        ("health_check", json!("OK")),
        ("topology", json!("Leader")),
        ("restart_count", json!("0")),
        ("cfg", json!(null)),
        ("last_election_status", json!("Finished")),
    ] {
        let mut invalid = good.clone();
        invalid[0][key] = value;
        assert_ne!(
            validation_errors(&services, &invalid),
            Vec::<String>::new(),
            "{key}"
        );
    }
}
