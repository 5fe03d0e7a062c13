//! Other changes reach the program while the data of one bind is rejected.

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kubesup_render::package::Source;
use kubesup_state::{Delta, TypedDelta, WatchKey};

use super::*;

const APP: &str = "config/app.conf";

/// What rejects the export `invalid`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Validator {
    Template,
    CheckHook,
    CheckSetting,
}

/// A member whose file has the exports of the binds `a`, `b` and `c`, a Secret, a value and the role.
struct Member {
    simulator: Simulator,
    finished_checks: usize,
    /// The file as the program last loaded it.
    loaded: String,
}

impl Member {
    fn follower(validator: Validator) -> Member {
        let mut package = simulator::package();
        let guard = "{{#if (eq cfg.key \"invalid\")}}{{#unless @root.cfg.fixed}}\
            {{required \"invalid\" cfg.nothing}}{{/unless}}{{/if}}";
        let guard = if validator == Validator::Template {
            guard
        } else {
            ""
        };
        let binds = ["a", "b", "c"].map(|name| {
            [
                "{{#each bind.",
                name,
                ".members}}",
                guard,
                "{{cfg.key}} {{/each}}",
            ]
            .concat()
        });
        package.config.get_mut("app.conf").expect("a file").text =
            binds.concat() + "{{cfg.token}} " + CONFIG;
        let mut settings = vec![
            (Key::Topology, "leader"),
            (Key::Service, "db"),
            (Key::Bind, "a:a:address,b:b:address,c:c:address"),
        ];
        match validator {
            Validator::Template => {}
            Validator::CheckHook => {
                let check = Source {
                    origin: "a test".into(),
                    text: "#!/bin/sh\n".into(),
                };
                package.hooks.insert(Hook::Check, check);
            }
            Validator::CheckSetting => settings.push((Key::Check, "validate")),
        }
        let mut member = Member {
            simulator: Simulator::of(package, &settings),
            finished_checks: 0,
            loaded: String::new(),
        };
        member
            .simulator
            .see_pod(json!({"kubesup.dev/secrets": "s"}));
        member.simulator.see_config("old");
        member.set_secret("first");
        member.export(["1", "1", "1"]);
        let mut lease = held("db-1/db/u-1/x", 4);
        lease.duration = 300 * S;
        member.simulator.program.lease = lease.clone();
        member.simulator.see_lease(lease);
        member.run(40);
        assert_eq!(member.simulator.disk[APP], "1 1 1 first old leads=false");
        member
    }

    fn export(&mut self, values: [&str; 3]) {
        let updates = ["a", "b", "c"]
            .into_iter()
            .zip(values)
            .map(|(name, value)| {
                let annotations = json!({"kubesup.dev/export.key": format!("'{value}'")});
                let service = json!({"metadata": {"name": name, "annotations": annotations}});
                let service = serde_json::from_value(service).expect("a Service");
                let watch = WatchKey::BoundService {
                    namespace: None,
                    service: name.into(),
                };
                watch.update(TypedDelta::Services(Delta::Reset(vec![service])))
            });
        self.simulator.send(Input::Observed(updates.collect()));
    }

    fn set_secret(&mut self, token: &str) {
        let mut secret = Secret::default();
        secret.metadata.name = Some("s".into());
        secret.data = Some([("token".into(), ByteString(token.into()))].into());
        let watch = WatchKey::Secret { name: "s".into() };
        let update = watch.update(TypedDelta::Secrets(Delta::Reset(vec![secret])));
        self.simulator.send(Input::Observed(vec![update]));
    }

    /// Advances the clock and finishes each hook within 100 ms.
    fn run(&mut self, seconds: u32) {
        let simulator = &mut self.simulator;
        let is_invalid = |file: &str| file.contains("invalid") && !file.contains("fixed");
        for _ in 0..seconds * 10 {
            simulator.advance(S / 10);
            if let Some(check) = simulator.checks.get(self.finished_checks) {
                self.finished_checks += 1;
                let fails = is_invalid(&check.config.files[APP]);
                simulator.end_check(i32::from(fails), &[]);
            }
            assert!(!simulator.disk.values().any(|file| is_invalid(file)));
            if simulator.program.running.contains(&Hook::Reconfigure) {
                self.loaded.clone_from(&simulator.disk[APP]);
                simulator.end(Hook::Reconfigure, 0);
            }
        }
    }

    fn errors(&self) -> Vec<String> {
        self.simulator.service.snapshot().config_errors
    }

    /// Asserts that the program has the file within the bind guide's limit, and that the error was never withdrawn.
    #[track_caller]
    fn assert_loaded_despite_error(&mut self, expected: &str) {
        let has_check_setting = self
            .simulator
            .service
            .configuration
            .settings()
            .check
            .is_some();
        self.run(if has_check_setting { 12 } else { 2 });
        assert_eq!(self.loaded, expected, "{:?}", self.errors());
        assert_ne!(self.errors(), [""; 0]);
        let withdrawn = self
            .simulator
            .logged("the previous configuration error no longer applies");
        assert_eq!(withdrawn, [""; 0]);
    }

    #[track_caller]
    fn assert_recovers(&mut self, expected: &str) {
        self.run(12);
        assert_eq!(
            (self.loaded.as_str(), self.errors()),
            (expected, Vec::new())
        );
    }
}

fn members() -> [Member; 3] {
    [
        Validator::Template,
        Validator::CheckHook,
        Validator::CheckSetting,
    ]
    .map(Member::follower)
}

#[test]
fn each_bind_keeps_its_last_valid_data() {
    for mut member in members() {
        member.export(["2", "invalid", "2"]);
        member.assert_loaded_despite_error("2 1 2 first old leads=false");
        member.export(["invalid", "invalid", "3"]);
        member.assert_loaded_despite_error("2 1 3 first old leads=false");
        member.export(["invalid", "4", "3"]);
        member.assert_loaded_despite_error("2 4 3 first old leads=false");
        member.export(["5", "4", "3"]);
        member.assert_recovers("5 4 3 first old leads=false");
    }
}

#[test]
fn secret_and_promotion_apply() {
    for mut member in members() {
        member.export(["1", "invalid", "1"]);
        member.set_secret("second");
        member.assert_loaded_despite_error("1 1 1 second old leads=false");
        member.set_secret("third");
        member.assert_loaded_despite_error("1 1 1 third old leads=false");
        member.simulator.edit_lease(released(4));
        member.assert_loaded_despite_error("1 1 1 third old leads=true");
    }
}

#[test]
fn edit_must_be_valid_with_latest_binds() {
    for mut member in members() {
        member.export(["2", "invalid", "1"]);
        member.simulator.see_config("new");
        member.assert_loaded_despite_error("2 1 1 first old leads=false");
        member.simulator.see_config_with("fixed", "fixed = true");
        member.assert_recovers("2 invalid 1 first fixed leads=false");
    }
}

#[test]
fn rollback_does_not_write_rejected_bind() {
    for mut member in members() {
        member.simulator.see_config("new");
        member.run(6);
        member.export(["1", "invalid", "1"]);
        member.assert_loaded_despite_error("1 1 1 first new leads=false");
        member.simulator.end(Hook::Run, 1);
        member.run(2);
        assert_eq!(member.simulator.disk[APP], "1 1 1 first old leads=false");
    }
}

#[test]
fn unchanged_binds_are_retried_with_backoff() {
    let mut member = Member::follower(Validator::CheckHook);
    member.export(["invalid", "invalid", "1"]);
    member.run(120);
    let before = member.finished_checks;
    member.run(60);
    assert_eq!(member.finished_checks - before, 3, "both binds, and each");
}

#[test]
fn check_setting_does_not_expose_rejected_bind_to_reload() {
    let mut member = Member::follower(Validator::CheckSetting);
    member.export(["2", "invalid", "1"]);
    member.run(1);
    assert_eq!(member.loaded, "2 1 1 first old leads=false");
    let before = member.finished_checks;
    member.export(["3", "invalid", "1"]);
    member.run(2);
    assert_eq!(member.finished_checks, before);
    member.assert_loaded_despite_error("3 1 1 first old leads=false");
}

#[test]
fn errors_name_only_rejected_binds() {
    for mut member in members() {
        member.export(["invalid", "2", "invalid"]);
        member.assert_loaded_despite_error("1 2 1 first old leads=false");
        let errors = member.simulator.service.snapshot().new_pod_errors.concat();
        let is_named = |name| errors.contains(&format!("bind {name} keeps its previous data"));
        assert_eq!(
            ["a", "b", "c"].map(is_named),
            [true, false, true],
            "{errors}"
        );
    }
}
