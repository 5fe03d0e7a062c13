//! Serves `…/health`: the status and output of the last health check.

use std::sync::Arc;

use axum::body::Bytes;
use http::StatusCode;
use kubesup_lifecycle::status::Health;
use kubesup_render::package::redaction::Secrets;
use kubesup_service::snapshot::{CurrentConfig, Snapshot};
use kubesup_settings::private::{Audience, HIDDEN};
use serde::Serialize;

use super::reply::{self, HttpResponse, json};
use super::response_cache::CachedResponse;

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "HealthOutput"))]
pub(super) struct Body {
    status: &'static str,
    stdout: String,
    stderr: String,
}

/// The cache key of a health response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct HealthKey {
    status: &'static str,
    output: Option<Arc<[String; 2]>>,
}

pub(super) fn response(
    snapshot: &Snapshot,
    audience: Audience,
    cache: &mut CachedResponse<HealthKey>,
) -> HttpResponse {
    let (status, code) = match snapshot.status.health {
        Health::Ok => ("OK", StatusCode::OK),
        Health::Warning => ("WARNING", StatusCode::OK),
        Health::Critical => ("CRITICAL", StatusCode::SERVICE_UNAVAILABLE),
        Health::Unknown => ("UNKNOWN", StatusCode::INTERNAL_SERVER_ERROR),
    };
    if audience == Audience::Public {
        let (stdout, stderr) = (HIDDEN.to_owned(), String::new());
        return reply::with(
            code,
            reply::JSON,
            json(&Body {
                status,
                stdout,
                stderr,
            }),
        );
    }
    let output = snapshot.health_output.clone();
    let key = HealthKey { status, output };
    let body = cache.get(
        |cached_key| *cached_key == key,
        || {
            let body = build(&key, &secrets(snapshot));
            (key.clone(), body)
        },
    );
    reply::with(code, reply::JSON, body)
}

/// Returns the secret values to redact from the hook's output.
fn secrets(snapshot: &Snapshot) -> Secrets {
    let service = snapshot.config.as_deref();
    let mut secrets = service.map_or_default(CurrentConfig::secrets);
    secrets.join(&snapshot.recent_secrets);
    secrets
}

fn build(key: &HealthKey, secrets: &Secrets) -> Bytes {
    let output = key.output.as_deref().cloned().unwrap_or_default();
    let [stdout, stderr] = output.map(|end| {
        if secrets.is_empty() {
            return end;
        }
        secrets.scrub(end.split('\n')).join("\n")
    });
    json(&Body {
        status: key.status,
        stdout,
        stderr,
    })
}
