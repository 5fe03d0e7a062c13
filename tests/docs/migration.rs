//! Tests the migration guides with the real programs: the manifest on each page must work unchanged, and edits must
//! have the documented effect.

use std::fs;

use super::rules::{Mode, app, known_commands};
use super::workdir::{RunningCommand, Workdir};
use crate::support::kubesup::http_get;
use crate::support::network::{in_own_network, programs};
use crate::support::{WAIT_TIMEOUT, wait_for, wait_until};

const KUBESUP: &str = "127.0.0.1:9631";

/// Creates a working directory with the page's `app.yaml`.
fn workdir(page: &str) -> Workdir {
    let workdir = Workdir::new();
    let text = app(page).expect("the page shows app.yaml");
    fs::write(workdir.path("app.yaml"), text).expect("a file");
    // Replace the nginx stub with the real program.
    fs::remove_file(workdir.path("bin/nginx")).expect("a file");
    workdir.program("nginx", &programs().join("nginx"));
    workdir
}

/// Runs the page's commands in order. The last command keeps running.
fn run_page(page: &str, workdir: &Workdir, environment: &[(&str, &str)]) -> RunningCommand {
    let mut known = known_commands();
    known.retain(|(command, how)| command.file == page && *how == Mode::WithAppManifest);
    let (runs, checks) = known.split_last().expect("commands");
    for (command, _) in checks {
        workdir
            .run(&command.text, environment)
            .unwrap_or_else(|error| panic!("{}: {error}", command.location));
    }
    let started = workdir.start(&runs.0.text, environment);
    wait_for(&runs.0.text, WAIT_TIMEOUT, || {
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

const MAXMEMORY: &str = "redis-cli config get maxmemory";

#[test]
#[ignore = "needs root and Debian programs: run make test-system"]
fn entrypoint_guide_configures_redis_and_applies_edit() {
    let test = "docs::migration::entrypoint_guide_configures_redis_and_applies_edit";
    in_own_network(test, || {
        let page = "docs/how-to/migrate-from-an-entrypoint.md";
        let workdir = workdir(page);
        let mut kubesup = run_page(page, &workdir, &[]);
        wait_for_output(&workdir, MAXMEMORY, "67108864");
        edit(&workdir, "maxmemory: 64mb", "maxmemory: 32mb");
        wait_for_output(&workdir, MAXMEMORY, "33554432");
        assert_eq!(kubesup.interrupt(), Some(0), "{}", kubesup.log());
    });
}

/// The bound Service and its endpoint, which the page does not define.
const WEB: &str = "apiVersion: v1\nkind: Service\nmetadata: {name: web}\nspec: {ports: [{port: 9631}]}\n---\n\
    apiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\naddressType: IPv4\nmetadata: {name: web-1, labels: {kubernetes.io/service-name: web}}\n\
    ports: [{port: 9631}]\nendpoints: [{addresses: [10.213.0.1]}]\n---\n";

#[test]
#[ignore = "needs root and Debian programs: run make test-system"]
fn consul_template_guide_updates_nginx_upstreams() {
    let test = "docs::migration::consul_template_guide_updates_nginx_upstreams";
    in_own_network(test, || {
        let page = "docs/how-to/migrate-from-consul-template.md";
        let workdir = workdir(page);
        // Use the HTTP server of kubesup as the backend.
        let mut kubesup = run_page(page, &workdir, &[("HAB_LISTEN_HTTP", "[::]:9631")]);
        let get_status = || http_get("127.0.0.1:8080", "/livez").map_or(0, |(status, _)| status);
        wait_until("nginx has no backend", get_status, |status| *status == 502);
        let manifest = fs::read_to_string(workdir.path("app.yaml")).expect("the file");
        fs::write(workdir.path("app.yaml"), format!("{WEB}{manifest}")).expect("a file");
        wait_until("the backend responds", get_status, |status| *status == 200);
        let log = kubesup.log();
        assert!(log.contains("signaled the program to reload"), "{log}");
        assert_eq!(kubesup.interrupt(), Some(0), "{}", kubesup.log());
    });
}

/// Creates the files that `hab pkg install core/redis` would install.
const PACKAGE: &str = r"
package=hab/pkgs/core/redis/7.0.0/20240101000000
mkdir -p $package/config $package/hooks
echo core/redis/7.0.0/20240101000000 >$package/IDENT
printf 'port = 6379\nmaxmemory = \x220\x22\n' >$package/default.toml
printf 'port {{cfg.port}}\nmaxmemory {{cfg.maxmemory}}\nsave \x22\x22\n' >$package/config/redis.config
printf '#!/bin/sh\nexec redis-server {{pkg.svc_config_path}}/redis.config\n' >$package/hooks/run
";

#[test]
#[ignore = "needs root and Debian programs: run make test-system"]
fn habitat_guide_runs_redis_with_config_map_values() {
    let test = "docs::migration::habitat_guide_runs_redis_with_config_map_values";
    in_own_network(test, || {
        let page = "docs/how-to/migrate-from-habitat.md";
        let workdir = workdir(page);
        workdir.run(PACKAGE, &[]).expect("a package");
        let root = workdir.path("hab").display().to_string();
        let mut kubesup = run_page(page, &workdir, &[("KUBESUP_ROOT", &root)]);
        let (_, status) = http_get(KUBESUP, "/v1/status").expect("a response");
        assert!(status.contains("\"redis.blue\""), "{status}");
        wait_for_output(&workdir, MAXMEMORY, "67108864");
        assert_eq!(kubesup.interrupt(), Some(0), "{}", kubesup.log());
    });
}
