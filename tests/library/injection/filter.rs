//! Compares the filter of `kubesup inject` with the policy.

use kubesup_manifests::inject::filter::{Filtered, Warning, filter};
use kubesup_manifests::{Files, Piped, yaml};
use kubesup_settings::injection::VARIABLE;
use serde_json::{Value, json};

use super::{Admission, CHECKSUM, MOUNTS, WORKLOADS, assert_warns, canary, injection, workload};

/// Asserts that the policies neither change nor warn about the filter's workloads.
pub fn assert_all(admission: &Admission) {
    let pod = canary(&[
        (CHECKSUM, json!("1")),
        (MOUNTS, json!([{"name": "config", "mountPath": "/etc/web"}])),
    ]);
    for kind in WORKLOADS {
        let filtered = filtered(&workload(kind, &pod)).expect("a workload");
        let metadata = &filtered["spec"]["template"]["metadata"];
        assert_eq!(metadata["annotations"]["checksum/config"], "1");
        let admitted = assert_warns(admission, &filtered, &[]);
        for key in ["labels", "annotations"] {
            assert_eq!(admitted["spec"]["template"]["metadata"][key], metadata[key]);
        }
    }
}

/// Asserts that the filter produces the Pod that the policy admitted, and that the policy then leaves it alone.
pub fn assert_same_pod(admission: &Admission, original: &Value, admitted: &Value) {
    // A Pod that is already injected has nothing to compare.
    if injection(admitted).is_none() || injection(original).is_some() {
        return;
    }
    let message = format!("the filter accepts {original}");
    let filtered = filtered(original).expect(&message);
    let (filtered, _) = admission.admit_in(&admission.0.name, &filtered);
    assert_eq!(injection(&filtered), injection(admitted), "{original}");
    assert_eq!(
        without_binary(&filtered["spec"]),
        without_binary(&admitted["spec"]),
        "{original}"
    );
}

/// Returns whether the filter warns that the program may be unable to bind its port.
pub fn warns_about_low_port(object: &Value) -> bool {
    let warnings = run_filter(object).unwrap_or_default().warnings;
    warnings.iter().any(|it| matches!(it, Warning::LowPort(_)))
}

fn run_filter(object: &Value) -> Option<Filtered> {
    let files = Files {
        paths: vec!["-".into()],
        piped: Piped::of("-", object.to_string().as_bytes()),
        ..Files::default()
    };
    filter(&files, "kubesup").ok()
}

fn filtered(object: &Value) -> Option<Value> {
    let text = run_filter(object)?.text;
    yaml::read(text.as_bytes()).expect("YAML").pop()
}

/// Removes the delivery of the binary, the text of the description and the token, whose name is random.
fn without_binary(value: &Value) -> Value {
    match value {
        Value::Object(fields) => fields
            .iter()
            .map(|(name, field)| (name.clone(), without_binary(field)))
            .filter(|(_, field)| *field != json!([]))
            .collect(),
        Value::Array(items) => {
            let is_compared = |item: &&Value| {
                let name = item["name"].as_str().unwrap_or_default();
                !["kubesup-image", "kubesup-install", VARIABLE].contains(&name)
                    && !name.starts_with("kube-api-access-")
            };
            items
                .iter()
                .filter(is_compared)
                .map(without_binary)
                .collect()
        }
        other => other.clone(),
    }
}
