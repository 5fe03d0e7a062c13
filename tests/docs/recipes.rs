//! Tests each recipe of `config/recipes` with its data in `tests/recipes`.

mod chart;
mod clients;
mod edits;
mod project;
mod request;
mod scenarios;
mod workload;

use std::collections::BTreeSet;
use std::process::Command;

use super::rules::{BlockKind, files};
use crate::support::network;
use crate::support::package::TestDir;
use crate::support::recipes::{Case, names};

/// Defines a module with the tests of each recipe, and the list `TESTED`.
macro_rules! recipes {
    ($($module:ident),*) => {
        $(mod $module {
            use super::{Case, name_of, project, scenarios};

            #[test]
            #[ignore = "needs the recipe's program: run make test-system"]
            fn edits_have_expected_outcomes() {
                scenarios::run(&Case::load(&name_of(stringify!($module))));
            }

            #[test]
            fn project_has_settings_of_chart() {
                project::verify(&Case::load(&name_of(stringify!($module))));
            }
        })*

        const TESTED: &[&str] = &[$(stringify!($module)),*];
    };
}

recipes!(
    caddy, coredns, haproxy, httpd, mosquitto, nats, nginx, pgbouncer, php_fpm, postgresql,
    prometheus, squid, traefik, unbound, varnish
);

fn name_of(module: &str) -> String {
    module.replace('_', "-")
}

#[test]
fn every_recipe_has_data_and_tests() {
    let recipes = names("config/recipes");
    assert_eq!(names("tests/recipes"), recipes);
    let tested: BTreeSet<_> = TESTED.iter().copied().map(name_of).collect();
    assert_eq!(tested, recipes);
}

#[test]
#[ignore = "needs nginx: run make test-system"]
#[expect(clippy::disallowed_methods, reason = "sh is a child of the test")]
fn leader_guide_hook_passes_only_valid_staged_file() {
    let blocks = files(BlockKind::Project);
    let hook = blocks.iter().find(|it| it.text.contains("check.conf"));
    let hook = &hook.expect("the leader guide's check hook").text;
    for (directory, staged, error) in [
        ("conf.d", "", None),
        ("conf.d", "typo;", Some("unknown directive")),
        ("http.d", "typo;", Some("does not include")),
    ] {
        let dir = TestDir::new();
        let root = dir.path().display().to_string();
        let main = format!(
            "pid {root}/pid; error_log stderr; events {{}} include {root}/{directory}/*.conf;"
        );
        dir.write("nginx.conf", &main)
            .write(&format!("{directory}/default.conf"), "")
            .write("staged/default.conf", staged);
        let script = hook
            .replace("/etc/nginx", &root)
            .replace("{{pkg.svc_config_path}}", &format!("{root}/staged"));
        let output = Command::new("sh")
            .args(["-c", &script])
            .env("PATH", network::path())
            .output()
            .expect("sh");
        let log = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.success(), error.is_none(), "{log}");
        assert!(log.contains(error.unwrap_or_default()), "{log}");
    }
}
