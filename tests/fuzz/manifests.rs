//! Fuzzes the manifests for `-f`: parsing, the resulting cluster state, and the output of `kubesup check`.

use serde_json::Value;

use super::is_one_line;
use kubesup_check::{Format, Given as Checked, Manifests, Report, Written};
use kubesup_common::settings::{Key, Layer, Layers, Origin, load};
use kubesup_manifests::files::{Files, Piped};
use kubesup_manifests::yaml;
use kubesup_manifests::{Given, Objects, Survey, survey};
use kubesup_state::{Fold, Kept, PodIdentity, View, World};

const FILE: &str = "-";

/// Checks that manifests either load or produce well-formed errors.
pub fn hold(input: &[u8]) {
    let lines = 2 + input
        .iter()
        .filter(|byte| matches!(byte, b'\n' | b'\r'))
        .count();
    let documents = yaml::read(input);
    for fault in &documents.faults {
        assert!((1..=lines).contains(&fault.line), "{fault:?}");
        assert!(!fault.reason.contains('\n'), "{fault:?}");
    }
    for node in documents.nodes {
        assert!((1..=lines).contains(&node.line));
        if let value @ Value::Object(_) = Value::from(node) {
            let again = yaml::read(value.to_string().as_bytes());
            assert_eq!(again.faults, [], "{value}");
            let again: Vec<Value> = again.nodes.into_iter().map(Value::from).collect();
            assert_eq!(again, [value]);
        }
    }
    let given = Given {
        files: Files {
            paths: vec![FILE.into()],
            piped: Piped::of(FILE, input),
            ..Files::default()
        },
        ..Given::default()
    };
    let survey = survey(&given);
    match kubesup_manifests::load(&given) {
        Ok(objects) => {
            assert!(survey.errors.is_empty(), "{:?}", survey.errors);
            is_kept(seen(&objects));
        }
        Err(errors) => assert!(!errors.is_empty()),
    }
    are_checked(survey, &given);
}

fn layers() -> Layers {
    Layers {
        below_pod: vec![load::defaults()],
        above_pod: vec![Layer::new(Origin::Flag).with(Key::Name, "db")],
    }
}

/// Returns the state that the Pod observes when all of its watches are served from these objects.
fn seen(objects: &Objects) -> View {
    let identity = PodIdentity {
        namespace: "default".to_owned(),
        ..PodIdentity::default()
    };
    let mut fold = Fold::new(identity, layers());
    for _ in 0..3 {
        let wanted = fold.wanted();
        for observation in objects.observations(&wanted) {
            fold.apply(observation);
        }
    }
    fold.view()
}

/// Asserts that the cluster state round-trips through the cache.
fn is_kept(view: View) {
    let Some(world) = view.world else { return };
    let pod = serde_json::json!({"metadata": {"uid": "u-0"}});
    let kept = Kept {
        at: String::new(),
        proved: None,
        pod: serde_json::from_value(pod).expect("a Pod"),
        world,
    };
    let mut bytes = Vec::new();
    kept.write(&mut bytes, u64::MAX).expect("the cache is written");
    let again = Kept::read(&bytes, "u-0").expect("the cache is valid");
    // The cache rebuilds the Pod from its API object, so exclude that field from the comparison.
    let again = World {
        pod: kept.world.pod.clone(),
        ..World::clone(&again.world)
    };
    assert_eq!(again, *kept.world);
}

fn are_checked(survey: Survey, given: &Given) {
    let written = survey.documents.into_iter().map(|document| Written {
        file: document.file,
        text: document.text,
        node: document.node,
    });
    let manifests = Manifests::new(written.collect(), "default".to_owned());
    let Ok(pods) = survey.objects.all_pods(&given.wish) else {
        return;
    };
    let mut findings = kubesup_check::misplaced(&manifests);
    match kubesup_check::subjects(pods, &manifests, None) {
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
    manifests.place(&mut findings);
    let report = Report::new(Vec::new(), findings);
    for line in report.show(Format::Text).lines() {
        is_one_line(line);
    }
    for format in [Format::Json, Format::Sarif] {
        let shown = report.show(format);
        assert!(serde_json::from_str::<Value>(&shown).is_ok(), "{shown}");
    }
}
