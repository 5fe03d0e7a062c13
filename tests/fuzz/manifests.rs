//! Fuzzes the manifests for `-f`: parsing, the resulting cluster state, and the output of `kubesup check`.

use kubesup_check::{CheckInput as Checked, Format, Manifests, Report};
use kubesup_manifests::files::{Files, Piped};
use kubesup_manifests::yaml;
use kubesup_manifests::{LoadOptions, Objects, ScanResult, scan};
use kubesup_settings::{Key, Layer, Layers, Origin, load};
use kubesup_state::{CachedState, ClusterState, ObservedState, PodIdentity, Store};
use serde_json::Value;

use super::assert_single_line;

const FILE: &str = "-";

/// Checks that manifests either load or produce well-formed errors.
pub fn check_invariants(input: &[u8]) {
    let lines = 2 + input
        .iter()
        .filter(|byte| matches!(byte, b'\n' | b'\r'))
        .count();
    match yaml::read(input) {
        Ok(documents) => {
            for value in documents.into_iter().filter(Value::is_object) {
                let round_trip = yaml::read(value.to_string().as_bytes());
                assert_eq!(round_trip.expect("valid JSON"), [value]);
            }
        }
        Err(error) => {
            assert!(
                error.line().is_none_or(|line| (1..=lines).contains(&line)),
                "{error:?}"
            );
            assert!(!error.to_string().contains('\n'), "{error:?}");
        }
    }
    let given = LoadOptions {
        files: Files {
            paths: vec![FILE.into()],
            piped: Piped::of(FILE, input),
            ..Files::default()
        },
        ..LoadOptions::default()
    };
    let survey = scan(&given);
    match kubesup_manifests::load(&given) {
        Ok(objects) => {
            assert!(survey.errors.is_empty(), "{:?}", survey.errors);
            assert_cache_round_trips(observe(&objects));
        }
        Err(errors) => assert!(!errors.is_empty()),
    }
    assert_check_output_valid(survey, &given);
}

fn layers() -> Layers {
    Layers {
        below_pod: vec![load::defaults()],
        above_pod: vec![Layer::new(Origin::Flag).with(Key::Name, "db")],
    }
}

/// Returns the state that the Pod observes when all of its watches are served from these objects.
fn observe(objects: &Objects) -> ObservedState {
    let identity = PodIdentity {
        namespace: "default".to_owned(),
        ..PodIdentity::default()
    };
    let mut store = Store::new(identity, layers());
    for _ in 0..3 {
        let desired = store.required_watches();
        for update in objects.watch_updates(&desired) {
            store.apply(update);
        }
    }
    store.observed_state()
}

/// Asserts that the cluster state round-trips through the cache.
fn assert_cache_round_trips(observed: ObservedState) {
    let Some(state) = observed.state else { return };
    let pod = serde_json::json!({"metadata": {"uid": "u-0"}});
    let cached = CachedState {
        cached_at: String::new(),
        own_copy: None,
        pod: serde_json::from_value(pod).expect("a Pod"),
        cluster_state: state,
    };
    let mut bytes = Vec::new();
    cached
        .write(&mut bytes, u64::MAX)
        .expect("the cache is written");
    let round_trip = CachedState::read(&bytes, "u-0").expect("the cache is valid");
    // The cache rebuilds the Pod from its API object, so exclude that field from the comparison.
    let round_trip = ClusterState {
        pod: cached.cluster_state.pod.clone(),
        ..ClusterState::clone(&round_trip.cluster_state)
    };
    assert_eq!(round_trip, *cached.cluster_state);
}

fn assert_check_output_valid(survey: ScanResult, given: &LoadOptions) {
    let manifests = Manifests::new(survey.documents, "default");
    let Ok(pods) = survey.objects.all_pods(&given.pod_filter) else {
        return;
    };
    let mut findings = kubesup_check::misplaced_settings(&manifests);
    match kubesup_check::subjects(&pods, &manifests, None) {
        Ok(subjects) => {
            for subject in &subjects {
                let resolved = kubesup_check::resolve_pod(&Checked {
                    subject,
                    identity: &PodIdentity::default(),
                    layers: &layers(),
                    unknown_variables: &[],
                });
                findings.extend(resolved.findings);
            }
        }
        Err(finding) => findings.push(finding),
    }
    manifests.locate(&mut findings);
    let report = Report::new(Vec::new(), findings);
    for line in report.render(Format::Text).lines() {
        assert_single_line(line);
    }
    let output = report.render(Format::Json);
    assert!(serde_json::from_str::<Value>(&output).is_ok(), "{output}");
}
