//! Tests the Habitat guide with the real program: the manifest on the page must work unchanged, and edits must
//! have the documented effect.

use std::fs;

use super::rules::{Mode, app, known_commands};
use super::workdir::{RunningCommand, Workdir};
use crate::support::kubesup::http_get;
use crate::support::network::in_own_network;
use crate::support::{WAIT_TIMEOUT, wait_for, wait_until};

const KUBESUP: &str = "127.0.0.1:9631";

/// Creates a working directory with the page's `app.yaml`.
fn workdir(page: &str) -> Workdir {
    let workdir = Workdir::new();
    let text = app(page).expect("the page shows app.yaml");
    fs::write(workdir.path("app.yaml"), text).expect("a file");
    workdir
}

/// Returns the page's commands that need no cluster, with `/hab` moved into the working directory.
fn local_commands(page: &str) -> Vec<String> {
    known_commands()
        .into_iter()
        .filter(|(command, mode)| command.file == page && *mode == Mode::WithAppManifest)
        .map(|(command, _)| command.text.replace(" /hab", " \"$PWD\"/hab"))
        .collect()
}

/// Runs the page's commands in order. The last command keeps running.
fn run_page(page: &str, workdir: &Workdir, environment: &[(&str, &str)]) -> RunningCommand {
    let commands = local_commands(page);
    let (run, checks) = commands.split_last().expect("commands");
    for check in checks {
        workdir
            .run(check, environment)
            .unwrap_or_else(|error| panic!("{page}: {check}: {error}"));
    }
    let started = workdir.start(run, environment);
    wait_for(run, WAIT_TIMEOUT, || {
        match http_get(KUBESUP, "/readyz?verbose") {
            Ok((200, _)) => Ok(()),
            other => Err(format!("{other:?}\n{}", started.log())),
        }
    });
    started
}

fn edit(workdir: &Workdir, old: &str, new: &str) {
    let text = fs::read_to_string(workdir.path("app.yaml")).expect("the file");
    assert!(text.contains(old), "{old}");
    fs::write(workdir.path("app.yaml"), text.replace(old, new)).expect("a file");
}

/// Waits until the output of a command contains `expected`.
fn wait_for_output(workdir: &Workdir, command: &str, expected: &str) {
    wait_until(
        &format!("{command} prints {expected:?}"),
        || workdir.run(command, &[]).unwrap_or_else(|error| error),
        |output| output.contains(expected),
    );
}

/// Creates a package with the structure of the installed `core/redis`, and a stub for `hab pkg path`. Like the real
/// package, it has a `run` file without execute permission, and a template for Habitat 1.
const PACKAGE: &str = r#"
package=$PWD/hab/pkgs/core/redis/7.0.0/20240101000000
mkdir -p "$package/config"
echo core/redis/7.0.0/20240101000000 >"$package/IDENT"
printf 'tcp-keepalive = 0\nrequirepass = ""\n' >"$package/default.toml"
cat >"$package/config/redis.config" <<END
tcp-keepalive {{cfg.tcp-keepalive}}
# The password is optional.
{{~#if cfg.requirepass}}
requirepass {{cfg.requirepass}}
{{~/if}}
save ""
END
printf '#!/bin/sh\nexec redis-server "%s/hab/svc/redis/config/redis.config"\n' "$PWD" >"$package/run"
printf '#!/bin/sh\necho "%s"\n' "$package" >bin/hab
chmod +x bin/hab
"#;

#[test]
#[ignore = "needs root and Debian programs: run make test-system"]
fn habitat_guide_fixes_template_and_runs_redis() {
    let test = "docs::migration::habitat_guide_fixes_template_and_runs_redis";
    in_own_network(test, || {
        let page = "docs/how-to/migrate-from-habitat.md";
        let workdir = workdir(page);
        workdir.run(PACKAGE, &[]).expect("a package");
        let commands = local_commands(page);
        let check = commands.first().expect("the check");
        let report = workdir.run(check, &[]).expect_err("a warning");
        assert!(report.contains("redis.config, line 3"), "{report}");
        let fix = "sed -i 's/~//' hab/pkgs/core/redis/*/*/config/redis.config";
        workdir.run(fix, &[]).expect("an edit");

        let mut kubesup = run_page(page, &workdir, &[]);
        let (_, status) = http_get(KUBESUP, "/v1/status").expect("a response");
        assert!(status.contains("\"redis.blue\""), "{status}");
        wait_for_output(&workdir, "redis-cli ping", "NOAUTH");
        let keepalive = "redis-cli -a change-me config get tcp-keepalive";
        wait_for_output(&workdir, keepalive, "tcp-keepalive\n60\n");
        edit(&workdir, "tcp-keepalive = 60", "tcp-keepalive = 45");
        wait_for_output(&workdir, keepalive, "tcp-keepalive\n45\n");
        assert_eq!(kubesup.interrupt(), Some(0), "{}", kubesup.log());
    });
}
