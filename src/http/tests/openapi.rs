//! Generates `config/schemas/openapi.json` (`OpenAPI` 3.1) from the response types, and checks that the responses match
//! the description.

use std::collections::BTreeSet;

use http::Method;
use kubesup_render::package::values::Values;
use kubesup_service::history::{Change, ChangeAction};
use kubesup_service::snapshot::Snapshot;
use kubesup_service::status_body::{ErrorBody, HistoryBody, StatusBody};
use kubesup_settings::Key;
use schemars::generate::{SchemaGenerator, SchemaSettings};
use schemars::{JsonSchema, Schema};
use serde_json::{Map, Value, json};

use super::fixture::demo;
use super::schemas::{assert_golden, validation_errors};
use super::{Redaction, TestRouter};
use crate::census::Census;
use crate::client::is_public;
use crate::health;
use crate::members::MembersBody;
use crate::services::Item;
use crate::telemetry::ROUTES;

/// A builder for the `OpenAPI` document.
struct DocumentBuilder {
    schemas: SchemaGenerator,
    paths: Map<String, Value>,
}

/// The name, description and schema of a query parameter.
type Parameter = (&'static str, &'static str, Value);
/// The status, description and content of a response. The content is null if the response has no body.
type ResponseSpec = (u16, &'static str, Value);

fn text(content_type: &str) -> Value {
    json!({content_type: {"schema": {"type": "string"}}})
}

impl DocumentBuilder {
    fn new() -> DocumentBuilder {
        let settings = SchemaSettings::draft2020_12().for_serialize();
        let settings = settings.with(|settings| {
            settings.definitions_path = "/components/schemas".into();
            settings.meta_schema = None;
        });
        DocumentBuilder {
            schemas: settings.into_generator(),
            paths: Map::new(),
        }
    }

    fn json<T: JsonSchema>(&mut self) -> Value {
        let schema: Schema = self.schemas.subschema_for::<T>();
        json!({"application/json": {"schema": schema}})
    }

    /// Adds a route. Path parameters are required, and query parameters are optional.
    fn route(&mut self, path: &str, summary: &str, query: &[Parameter], specs: &[ResponseSpec]) {
        let in_path = path.split('/').filter_map(|part| {
            let name = part.strip_prefix('{')?.strip_suffix('}')?;
            let word = json!({"type": "string", "pattern": "^[^#@.]+$"});
            Some(json!({"name": name, "in": "path", "required": true, "schema": word}))
        });
        let in_query = query.iter().map(|(name, description, schema)| {
            // Array values are comma-separated.
            let explode = schema["type"] != "array";
            json!({"name": name, "in": "query", "description": description, "explode": explode, "schema": schema})
        });
        let parameters: Vec<Value> = in_path.chain(in_query).collect();
        let mut responses: Map<String, Value> = specs
            .iter()
            .map(|(status, description, content)| {
                let mut response = json!({"description": description});
                if !content.is_null() {
                    response["content"] = content.clone();
                }
                (status.to_string(), response)
            })
            .collect();
        if !is_public(path) {
            let description = "The client is on the network, and the server has no token";
            responses.insert("403".to_owned(), json!({"description": description}));
        }
        let mut get = json!({"summary": summary, "responses": responses});
        if !parameters.is_empty() {
            get["parameters"] = parameters.into();
        }
        if ["/", "/livez", "/readyz"].contains(&path) {
            get["security"] = json!([]);
        }
        self.paths.insert(path.to_owned(), json!({"get": get}));
    }

    fn finish(mut self) -> Value {
        let schemas = self.schemas.take_definitions(true);
        json!({
            "openapi": "3.1.0",
            "info": {
                "title": "kubesup",
                "version": "v1",
                "description": "The read-only HTTP API of a kubesup supervisor. Later versions may add fields to objects.",
                "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
            },
            "servers": [{"url": "/"}],
            "security": [{}, {"token": []}],
            "paths": self.paths,
            "components": {
                "schemas": schemas,
                "securitySchemes": {"token": {
                    "type": "http", "scheme": "bearer",
                    "description": "The value of HAB_SUP_GATEWAY_AUTH_TOKEN. If the variable is set, requests without this \
                     token get a 401 response.",
                }},
            },
        })
    }
}

const PLAIN: &str = "text/plain; charset=utf-8";
const NOT_RENDERED: ResponseSpec = (503, "No configuration has been rendered yet", Value::Null);

/// Describes a text body with two possible content types.
fn either(one: &str, other: &str) -> Value {
    json!({one: {"schema": {"type": "string"}}, other: {"schema": {"type": "string"}}})
}

fn probes(builder: &mut DocumentBuilder) {
    let verbose: [Parameter; 1] = [(
        "verbose",
        "Include one line for each check",
        json!({"type": "string"}),
    )];
    let page = either(PLAIN, "text/html; charset=utf-8");
    let summary = "Get a one-line status, or the web page if the client accepts text/html";
    builder.route("/", summary, &[], &[(200, "Always", page)]);
    let works = (
        200,
        "kubesup is running, regardless of the state of the cluster",
        text(PLAIN),
    );
    builder.route(
        "/livez",
        "Check whether kubesup is running",
        &verbose,
        &[works],
    );
    let specs = [
        (200, "The program is ready", text(PLAIN)),
        (
            503,
            "The program is not ready. The body lists the reasons, except for a client on the network or without a required token.",
            text(PLAIN),
        ),
    ];
    builder.route(
        "/readyz",
        "Check whether the program is ready",
        &verbose,
        &specs,
    );
    let metrics = text(kubesup_os::metrics::CONTENT_TYPE);
    let summary = "Get the metrics in the OpenMetrics text format";
    builder.route("/metrics", summary, &[], &[(200, "All metrics", metrics)]);
}

fn habitat_routes(builder: &mut DocumentBuilder) {
    let redacted: ResponseSpec = (404, "Disabled by HAB_FEAT_REDACT_HTTP", Value::Null);
    let census = (200, "The census", builder.json::<Census<'static>>());
    let summary = "List the members of the service group and of bound groups (Habitat-compatible)";
    builder.route("/census", summary, &[], &[census, redacted, NOT_RENDERED]);
    let list = (
        200,
        "A list with exactly one service",
        builder.json::<Vec<Item<'static>>>(),
    );
    let summary = "List the supervised services (Habitat-compatible)";
    builder.route("/services", summary, &[], &[list, NOT_RENDERED]);
    let item = builder.json::<Item<'static>>();
    let config = json!({"application/json": {"schema": {"type": ["object", "null"]}}});
    let output = builder.json::<health::Body>();
    let others: [ResponseSpec; 2] = [
        (400, "The service group name is invalid", Value::Null),
        (
            404,
            "This supervisor does not run the service group",
            Value::Null,
        ),
    ];
    for group in ["/services/{svc}/{group}", "/services/{svc}/{group}/{org}"] {
        let specs = |specific: &[ResponseSpec]| [specific, &others].concat();
        let service = specs(&[(200, "The service", item.clone()), NOT_RENDERED]);
        builder.route(group, "Get a service", &[], &service);
        let description = "The cfg values that templates see, or null for an untrusted client or with HAB_FEAT_REDACT_HTTP";
        let merged = specs(&[(200, description, config.clone()), NOT_RENDERED]);
        let path = format!("{group}/config");
        builder.route(
            &path,
            "Get the merged configuration of a service",
            &[],
            &merged,
        );
        let critical = "The health is CRITICAL. An empty body means that no configuration has been rendered yet.";
        let health = specs(&[
            (200, "The health is OK or WARNING", output.clone()),
            (500, "UNKNOWN", output.clone()),
            (503, critical, output.clone()),
        ]);
        let path = format!("{group}/health");
        builder.route(
            &path,
            "Get the result of the last health check",
            &[],
            &health,
        );
    }
}

fn native_routes(builder: &mut DocumentBuilder) {
    let status = (200, "The status", builder.json::<StatusBody<Change>>());
    let summary = "Get the readiness, revisions, watches and recent changes";
    builder.route("/v1/status", summary, &[], &[status]);
    let history = builder.json::<HistoryBody<Change>>();
    let error = builder.json::<ErrorBody>();
    let decision = builder.schemas.subschema_for::<ChangeAction>();
    let ago = json!({"type": "string", "pattern": "^[0-9]{1,9}(s|m|h)$"});
    let query = [
        (
            "limit",
            "Maximum number of changes to return",
            json!({"type": "integer", "minimum": 1}),
        ),
        (
            "action",
            "Return only changes with one of these actions",
            json!({"type": "array", "items": decision, "minItems": 1}),
        ),
        (
            "since",
            "Return only changes since this time, in Unix seconds or as a duration such as 10m",
            json!({"anyOf": [{"type": "integer", "minimum": 0}, ago]}),
        ),
    ];
    let specs = [
        (200, "The changes", history),
        (400, "The query is invalid", error.clone()),
    ];
    let summary = "List the changes and the resulting actions, newest first";
    builder.route("/v1/history", summary, &query, &specs);
    let members = builder.json::<Option<MembersBody<'static>>>();
    let specs = [(
        200,
        "The members, or null if HAB_FEAT_REDACT_HTTP is set",
        members,
    )];
    let summary = "List the observed members of the service group";
    builder.route("/v1/members", summary, &[], &specs);
    let values = builder.json::<Option<Values>>();
    let specs = [(
        200,
        "The values, or null for an untrusted client or with HAB_FEAT_REDACT_HTTP",
        values,
    )];
    let summary = "List the current configuration values and the source of each";
    builder.route("/v1/config", summary, &[], &specs);
    // Register the schema of the event data.
    drop(builder.json::<Change>());
    let specs = [
        (
            200,
            "A stream of change events. The data of each event is a Change object.",
            text("text/event-stream"),
        ),
        (503, "Too many clients are connected", error),
    ];
    let summary = "Stream new and updated changes as server-sent events";
    builder.route("/v1/watch", summary, &[], &specs);
    let object = json!({"application/json": {"schema": {"type": "object"}}});
    let specs = [(200, "An OpenAPI 3.1 document", object)];
    builder.route("/openapi.json", "Get this API description", &[], &specs);
}

fn document() -> Value {
    let mut builder = DocumentBuilder::new();
    probes(&mut builder);
    habitat_routes(&mut builder);
    native_routes(&mut builder);
    builder.finish()
}

#[tokio::test]
async fn served_document_matches_golden_and_covers_routes() {
    let document = document();
    assert_golden("openapi", &document);
    let served = TestRouter::new(Snapshot::default())
        .get("/openapi.json")
        .await;
    assert_eq!(served.status, 200);
    let is_golden = served.json() == document;
    assert!(
        is_golden,
        "the embedded openapi.json is out of date; rebuild"
    );
    let paths = document["paths"].as_object().expect("paths").keys();
    let paths: BTreeSet<&str> = paths.map(String::as_str).collect();
    assert_eq!(paths, ROUTES.into_iter().collect());
}

/// Forbids additional properties in all object schemas, so that undocumented fields fail validation.
fn close(schema: &mut Value) {
    match schema {
        Value::Object(object) => {
            if object.contains_key("properties") && !object.contains_key("additionalProperties") {
                object.insert("additionalProperties".to_owned(), false.into());
            }
            object.values_mut().for_each(close);
        }
        Value::Array(all) => all.iter_mut().for_each(close),
        _ => {}
    }
}

/// Requests a path and validates the response against the description of its route.
async fn check_response(router: &TestRouter, document: &Value, route: &str, path: &str) -> u16 {
    let reply = router.get(path).await;
    let status = reply.status.as_u16();
    let specs = &document["paths"][route]["get"]["responses"][status.to_string()];
    assert!(specs.is_object(), "{path}: {status} is not described");
    let Some(content_type) = &reply.content_type else {
        assert!(reply.body.is_empty(), "{path}");
        return status;
    };
    let specs = &specs["content"][content_type.as_str()]["schema"];
    assert!(
        specs.is_object(),
        "{path}: {content_type} with {status} is not described"
    );
    if content_type == "application/json" {
        let mut schema = specs.clone();
        schema["components"] = document["components"].clone();
        close(&mut schema["components"]["schemas"]);
        assert_eq!(
            validation_errors(&schema, &reply.json()),
            Vec::<String>::new(),
            "{path}"
        );
    }
    status
}

#[tokio::test]
async fn responses_match_description() {
    let document = document();
    let snapshots = [
        Snapshot::default(),
        demo().snapshot(),
        Snapshot {
            config_errors: vec!["port is no integer".to_owned()],
            ..demo()
                .with(Key::Org, "acme")
                .with(Key::Bind, "db:postgres")
                .bound("10.0.1.1", json!({"ready": false}))
                .member("demo-1", "10.0.0.2", json!({"ready": false}))
                .snapshot()
        },
    ];
    let mut seen = BTreeSet::new();
    for snapshot in snapshots {
        for redaction in [Redaction::Plain, Redaction::Redacted] {
            let router = TestRouter::with(snapshot.clone(), None, redaction);
            router.record_change("app.toml");
            for route in ROUTES.into_iter().filter(|route| *route != "/v1/watch") {
                for (svc, org) in [("demo", "acme"), ("other", "acme"), ("a.b", "c")] {
                    let path = route.replace("{svc}", svc).replace("{group}", "default");
                    let path = path.replace("{org}", org);
                    seen.insert(check_response(&router, &document, route, &path).await);
                }
            }
            for query in ["limit=1", "limit=x", "since=1h&action=reject"] {
                let path = format!("/v1/history?{query}");
                seen.insert(check_response(&router, &document, "/v1/history", &path).await);
            }
        }
    }
    assert_eq!(seen, [200, 400, 404, 503].into());
    let router = TestRouter::new(demo().snapshot());
    let rejected = router.call(Method::DELETE, "/openapi.json").await;
    assert_eq!(rejected.allow.as_deref(), Some("GET, HEAD"));
}
