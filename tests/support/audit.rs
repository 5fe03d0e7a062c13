//! Reads kubesup's requests from the API server's audit log. Requests from the tests are not logged.

use std::fs;

use serde::Deserialize;
use serde_json::{Value, json};

use super::api_server::User;
use super::namespace::Namespace;

/// The namespace whose service accounts are also logged.
pub const AUDITED_NAMESPACE: &str = "audited";

/// Returns an audit policy that logs each kubesup request on completion, and each watch also when it starts.
pub(super) fn policy() -> String {
    let users = [User::Kubesup.name(), User::Second.name()];
    let policy = json!({
        "apiVersion": "audit.k8s.io/v1",
        "kind": "Policy",
        "omitStages": ["RequestReceived"],
        "rules": [
            {"level": "Metadata", "users": users},
            {"level": "Metadata", "userGroups": [format!("system:serviceaccounts:{AUDITED_NAMESPACE}")]},
            {"level": "None"},
        ],
    });
    policy.to_string()
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Event {
    stage: String,
    verb: String,
    user: Value,
    object_ref: Option<Value>,
}

/// Returns the requests of `user` in the namespace in order, such as `list leases`, `update leases` or `watch pods`.
pub fn requests(namespace: &Namespace<'_>, user: User) -> Vec<String> {
    let log = fs::read_to_string(namespace.server.audit_log()).expect("the audit log");
    let events = log
        .lines()
        // Most lines belong to other tests.
        .filter(|line| line.contains(&namespace.name))
        // The last line can be incomplete.
        .filter_map(|line| serde_json::from_str::<Event>(line).ok());
    let matching = events.filter_map(|event| {
        let object = event.object_ref?;
        let matching = event.user["username"] == user.name()
            && object["namespace"] == *namespace.name
            && event.stage
                == if event.verb == "watch" {
                    "ResponseStarted"
                } else {
                    "ResponseComplete"
                };
        let resource = object["resource"].as_str().unwrap_or_default();
        matching.then(|| format!("{} {resource}", event.verb))
    });
    matching.collect()
}
