//! Cluster state reaches the program while an edit is rejected.

use kubesup_render::package::{PackageMetadata, Source};
use kubesup_state::{Delta, TypedDelta, WatchKey};

use super::*;

const APP: &str = "config/app.conf";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    Parse,
    Template,
    EnvKey,
    Check,
    Reload,
    Annotation,
    MissingConfigMap,
}

/// A member whose `check` and `reconfigure` hooks fail for one greeting each.
struct Member {
    simulator: Simulator,
    finished_checks: usize,
    /// The file as the program last loaded it.
    loaded: String,
}

impl Member {
    /// Returns a follower that runs with the greeting `a`.
    fn follower() -> Member {
        let mut package = simulator::package();
        let guard = "{{#if cfg.broken}}{{required \"broken\" cfg.nothing}}{{/if}}";
        package.config.get_mut("app.conf").expect("a file").text =
            format!("{guard}{{{{len svc.members}}}} {CONFIG}");
        let check = Source {
            origin: "a test".into(),
            text: "#!/bin/sh\n".into(),
        };
        package.hooks.insert(Hook::Check, check);
        let mut simulator =
            Simulator::of(package, &[(Key::Topology, "leader"), (Key::Service, "db")]);
        simulator.see_pod(json!({}));
        simulator.see_config("a");
        simulator.program.lease = held("db-1/db/u-1/x", 4);
        simulator.see_lease(simulator.program.lease.clone());
        let mut member = Member {
            simulator,
            finished_checks: 0,
            loaded: String::new(),
        };
        member.run(2);
        assert_eq!(member.simulator.started, [Hook::Run]);
        member
    }

    /// Advances the clock and finishes each hook within 100 ms.
    fn run(&mut self, seconds: u32) {
        let simulator = &mut self.simulator;
        for _ in 0..seconds * 10 {
            simulator.advance(S / 10);
            if let Some(check) = simulator.checks.get(self.finished_checks) {
                self.finished_checks += 1;
                let fails = check.config.files[APP].contains("fails-check");
                simulator.end_check(i32::from(fails), &[]);
            }
            if simulator.program.running.contains(&Hook::Reconfigure) {
                let fails = simulator.disk[APP].contains("fails-reload");
                if !fails {
                    self.loaded.clone_from(&simulator.disk[APP]);
                }
                simulator.end(Hook::Reconfigure, i32::from(fails));
            }
        }
    }

    fn edit(&mut self, cause: Cause) {
        let simulator = &mut self.simulator;
        match cause {
            Cause::Parse => simulator.see_config_with("b", "size = ["),
            Cause::Template => simulator.see_config_with("b", "broken = true"),
            Cause::EnvKey => simulator.see_pod(json!({"kubesup.dev/env": "X=c/missing"})),
            Cause::Check => simulator.see_config("fails-check"),
            Cause::Reload => simulator.see_config("fails-reload"),
            Cause::Annotation => simulator.see_pod(json!({"kubesup.dev/debounce": "soon"})),
            Cause::MissingConfigMap => {
                simulator.see_pod(json!({"kubesup.dev/config": "c, missing"}));
                let watch = WatchKey::ConfigMap {
                    name: "missing".into(),
                };
                let update = watch.update(TypedDelta::ConfigMaps(Delta::Reset(Vec::new())));
                simulator.send(Input::Observed(vec![update]));
            }
        }
    }

    fn set_peers(&mut self, count: u8) {
        let endpoint = |peer| json!({"addresses": [format!("10.0.1.{peer}")]});
        let endpoints: Vec<Value> = (1..=count).map(endpoint).collect();
        let slice =
            json!({"metadata": {"name": "db-x"}, "addressType": "IPv4", "endpoints": endpoints});
        let slice = serde_json::from_value(slice).expect("an EndpointSlice");
        let watch = WatchKey::EndpointSlices {
            service: "db".into(),
        };
        let update = watch.update(TypedDelta::EndpointSlices(Delta::Reset(vec![slice])));
        self.simulator.send(Input::Observed(vec![update]));
    }

    /// Returns the errors that `/readyz?verbose` and `/v1/status` report.
    fn errors(&self) -> Vec<String> {
        let snapshot = self.simulator.service.snapshot();
        let mut errors = snapshot.config_errors;
        errors.extend(snapshot.observed.problem_lines());
        errors.extend(snapshot.status.reconfigure_failure);
        errors
    }

    #[track_caller]
    fn assert_loaded_despite_error(&mut self, expected: &str) {
        self.run(2);
        assert_eq!(self.loaded, expected, "{:?}", self.errors());
        assert_ne!(self.errors(), [""; 0]);
        assert_eq!(
            self.simulator
                .logged("the previous configuration error no longer applies"),
            [""; 0]
        );
    }
}

fn assert_cluster_state_applies(cause: Cause) {
    let mut member = Member::follower();
    member.edit(cause);
    member.run(1);
    assert_ne!(member.errors(), [""; 0]);

    member.set_peers(1);
    member.assert_loaded_despite_error("2 a leads=false");
    member.simulator.edit_lease(released(4));
    member.assert_loaded_despite_error("2 a leads=true");
    member.set_peers(2);
    member.assert_loaded_despite_error("3 a leads=true");
    member.simulator.edit_lease(held("db-1/db/u-1/x", 6));
    member.assert_loaded_despite_error("3 a leads=false");

    member.simulator.see_pod(json!({}));
    member.simulator.see_config("fixed");
    member.run(2);
    assert_eq!(member.loaded, "1 fixed leads=false");
    assert_eq!(member.errors(), [""; 0]);
}

#[test]
fn cluster_state_applies_despite_parse_error() {
    assert_cluster_state_applies(Cause::Parse);
}

#[test]
fn cluster_state_applies_despite_template_error() {
    assert_cluster_state_applies(Cause::Template);
}

#[test]
fn cluster_state_applies_despite_missing_env_key() {
    assert_cluster_state_applies(Cause::EnvKey);
}

#[test]
fn cluster_state_applies_despite_failed_check() {
    assert_cluster_state_applies(Cause::Check);
}

#[test]
fn cluster_state_applies_despite_failed_reload() {
    assert_cluster_state_applies(Cause::Reload);
}

#[test]
fn cluster_state_applies_despite_invalid_annotation() {
    assert_cluster_state_applies(Cause::Annotation);
}

#[test]
fn cluster_state_applies_despite_missing_config_map() {
    assert_cluster_state_applies(Cause::MissingConfigMap);
}

#[test]
fn cluster_state_applies_when_batched_with_invalid_edit() {
    for cause in [Cause::Parse, Cause::Check, Cause::Reload] {
        let mut member = Member::follower();
        member.edit(cause);
        member.set_peers(1);
        member.assert_loaded_despite_error("2 a leads=false");
    }
}

#[test]
fn hanging_recheck_does_not_delay_cluster_state() {
    let mut member = Member::follower();
    member.edit(Cause::Check);
    member.run(1);
    member.simulator.advance(5 * S);
    assert!(member.simulator.service.snapshot().checking);
    member.set_peers(1);
    member.simulator.advance(S);
    assert_eq!(member.simulator.killed, [Hook::Check]);
    member.assert_loaded_despite_error("2 a leads=false");
}

#[test]
fn constant_endpoint_changes_do_not_hide_failed_check() {
    let mut member = Member::follower();
    member.edit(Cause::Check);
    // Each check takes longer than the interval between two changes.
    for peers in 1..=8 {
        member.set_peers(peers);
        member.simulator.advance(S / 10);
        if peers % 2 == 0 && member.simulator.checks.len() > member.finished_checks {
            let check = &member.simulator.checks[member.finished_checks];
            let fails = check.config.files[APP].contains("fails-check");
            member.finished_checks += 1;
            member.simulator.end_check(i32::from(fails), &[]);
        }
    }
    assert_ne!(member.errors(), [""; 0]);
    member.assert_loaded_despite_error("9 a leads=false");
}

#[test]
fn failed_refresh_is_reported_and_retried() {
    let mut member = Member::follower();
    member.edit(Cause::Parse);
    member.run(1);
    member.simulator.fails_writes = true;
    member.set_peers(1);
    member.run(1);
    let errors = member.errors();
    assert_eq!(errors.len(), 2, "{errors:?}");
    assert_eq!(errors[1], "the disk is full");
    member.simulator.fails_writes = false;
    member.run(4);
    member.assert_loaded_despite_error("2 a leads=false");
    assert_eq!(member.errors(), errors[..1]);
}

#[test]
fn failed_reload_is_retried_after_rollback() {
    let mut member = Member::follower();
    member.edit(Cause::Reload);
    member.set_peers(1);
    member.assert_loaded_despite_error("2 a leads=false");
    for seconds in [75, 730, 730] {
        member.simulator.writes.clear();
        member.run(seconds);
        let mut writes = member.simulator.writes.iter();
        assert!(writes.any(|it| it.config.files[APP].starts_with("2 fails-reload")));
        assert_ne!(member.errors(), [""; 0]);
    }
}

/// Starts a program whose file prints `cfg.old`, which is never defined, and `cfg.size`. `values` is its ConfigMap.
fn with_values(metadata: PackageMetadata, annotations: Value, values: &str) -> Simulator {
    let mut package = simulator::package();
    package.metadata = metadata;
    package.config.get_mut("app.conf").expect("a file").text =
        "{{cfg.greeting}} {{cfg.old}}{{cfg.size}}{{#if cfg.extra}}{{cfg.extra}}{{/if}}".into();
    let mut simulator = Simulator::of(package, &[]);
    simulator.see_pod(annotations);
    simulator.see_config_with("a", values);
    assert_eq!(simulator.started, [Hook::Run]);
    simulator
}

/// Edits the ConfigMap, and returns the file and the errors.
fn edit_values(simulator: &mut Simulator, greeting: &str, values: &str) -> (String, Vec<String>) {
    simulator.see_config_with(greeting, values);
    simulator.advance(S);
    (
        simulator.disk[APP].clone(),
        simulator.service.snapshot().config_errors,
    )
}

#[test]
fn edit_that_introduces_undefined_value_is_rejected() {
    let mut simulator = with_values(PackageMetadata::default(), json!({}), "size = 1\nextra = 2");
    let (file, errors) = edit_values(&mut simulator, "b", "szie = 1");
    assert_eq!((file.as_str(), errors.len()), ("a 12", 1), "{errors:?}");
    assert!(
        errors[0].contains("line 1: {{cfg.size}} is undefined with this edit"),
        "{errors:?}"
    );
    // `cfg.old` was already undefined, and `cfg.extra` is guarded.
    assert_eq!(
        edit_values(&mut simulator, "b", "size = 3"),
        ("b 3".into(), vec![])
    );
}

#[test]
fn first_revision_starts_with_undefined_value() {
    let mut simulator = with_values(PackageMetadata::default(), json!({}), "szie = 1");
    assert_eq!(
        simulator
            .logged("a test, line 1: {{cfg.size}} is not defined")
            .len(),
        1
    );
    assert_eq!(
        edit_values(&mut simulator, "b", "szie = 2"),
        ("b ".into(), vec![])
    );
}

#[test]
fn habitat_package_and_plan_accept_undefined_value() {
    for (installed, is_habitat_plan) in [(true, false), (false, true)] {
        let metadata = PackageMetadata {
            installed,
            is_habitat_plan,
            ..PackageMetadata::default()
        };
        let mut simulator = with_values(metadata, json!({}), "size = 1");
        assert_eq!(edit_values(&mut simulator, "b", ""), ("b ".into(), vec![]));
    }
}

#[test]
fn deleted_optional_object_removes_printed_value() {
    let optional = json!({"kubesup.dev/config": "c?"});
    let mut simulator = with_values(PackageMetadata::default(), optional, "size = 1");
    simulator.delete_config();
    simulator.advance(10 * S);
    assert_eq!(simulator.disk[APP], "default ");
}
