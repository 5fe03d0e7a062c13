//! Tests the migration guides with the real programs: the manifest on each page must work unchanged, and edits must
//! have the documented effect.

use std::fs;

use super::place::{Place, Started};
use super::rules::{How, app, known_commands};
use crate::support::kubesup::http_get;
use crate::support::network::{in_own_network, programs};
use crate::support::{SOON, wait_for, wait_until};

const KUBESUP: &str = "127.0.0.1:9631";

/// Creates a working directory with the page's `app.yaml`.
fn place(page: &str) -> Place {
    let place = Place::new();
    let text = app(page).expect("the page shows app.yaml");
    fs::write(place.path("app.yaml"), text).expect("a file");
    // Replace the nginx stub with the real program.
    fs::remove_file(place.path("bin/nginx")).expect("a file");
    place.program("nginx", &programs().join("nginx"));
    place
}

/// Runs the page's commands in order. The last command keeps running.
fn typed(page: &str, place: &Place, environment: &[(&str, &str)]) -> Started {
    let mut known = known_commands();
    known.retain(|(command, how)| command.file == page && *how == How::Copied);
    let (runs, checks) = known.split_last().expect("commands");
    for (command, _) in checks {
        place
            .run(&command.text, environment)
            .unwrap_or_else(|error| panic!("{}: {error}", command.place));
    }
    let started = place.start(&runs.0.text, environment);
    wait_for(&runs.0.text, SOON, || {
        match http_get(KUBESUP, "/readyz?verbose") {
            Ok((200, _)) => Ok(()),
            other => Err(format!("{other:?}\n{}", started.log())),
        }
    });
    started
}

fn edit(place: &Place, old: &str, new: &str) {
    let text = fs::read_to_string(place.path("app.yaml")).expect("the file");
    assert!(text.contains(old), "{old}");
    fs::write(place.path("app.yaml"), text.replace(old, new)).expect("a file");
}

/// Waits until the output of a command contains `expected`.
fn says(place: &Place, command: &str, expected: &str) {
    wait_until(
        &format!("{command} prints {expected:?}"),
        || place.run(command, &[]).unwrap_or_else(|error| error),
        |said| said.contains(expected),
    );
}

const MAXMEMORY: &str = "redis-cli config get maxmemory";

#[test]
#[ignore = "needs root and Debian programs: run make test"]
fn entrypoint_guide_configures_redis_and_applies_edit() {
    let test =
        "documentation::coming::redis_of_an_entrypoint_script_is_configured_and_an_edit_reaches_it";
    in_own_network(test, || {
        let page = "docs/how-to/coming-from-an-entrypoint.md";
        let place = place(page);
        let mut kubesup = typed(page, &place, &[]);
        says(&place, MAXMEMORY, "67108864");
        edit(&place, "maxmemory: 64mb", "maxmemory: 32mb");
        says(&place, MAXMEMORY, "33554432");
        assert_eq!(kubesup.interrupt(), Some(0), "{}", kubesup.log());
    });
}

/// The bound Service and its endpoint, which the page does not define.
const WEB: &str = "apiVersion: v1\nkind: Service\nmetadata: {name: web}\nspec: {ports: [{port: 9631}]}\n---\n\
    apiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\naddressType: IPv4\nmetadata: {name: web-1, labels: {kubernetes.io/service-name: web}}\n\
    ports: [{port: 9631}]\nendpoints: [{addresses: [10.213.0.1]}]\n---\n";

#[test]
#[ignore = "needs root and Debian programs: run make test"]
fn consul_template_guide_updates_nginx_upstreams() {
    let test = "documentation::coming::nginx_of_a_template_tool_has_the_members_of_the_service_as_they_come";
    in_own_network(test, || {
        let page = "docs/how-to/coming-from-consul-template.md";
        let place = place(page);
        // Use the HTTP server of kubesup as the backend.
        let mut kubesup = typed(page, &place, &[("HAB_LISTEN_HTTP", "[::]:9631")]);
        let answer = || http_get("127.0.0.1:8080", "/livez").map_or(0, |(status, _)| status);
        wait_until("nginx has no backend", answer, |status| *status == 502);
        let manifest = fs::read_to_string(place.path("app.yaml")).expect("the file");
        fs::write(place.path("app.yaml"), format!("{WEB}{manifest}")).expect("a file");
        wait_until("the backend responds", answer, |status| *status == 200);
        let log = kubesup.log();
        assert!(log.contains("reconfigured"), "{log}");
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
#[ignore = "needs root and Debian programs: run make test"]
fn habitat_guide_runs_redis_with_config_map_values() {
    let test = "documentation::coming::redis_of_a_habitat_package_runs_with_what_was_applied";
    in_own_network(test, || {
        let page = "docs/how-to/coming-from-habitat.md";
        let place = place(page);
        place.run(PACKAGE, &[]).expect("a package");
        let root = place.path("hab").display().to_string();
        let mut kubesup = typed(page, &place, &[("KUBESUP_ROOT", &root)]);
        let (_, status) = http_get(KUBESUP, "/v1/status").expect("a response");
        assert!(status.contains("\"redis.blue\""), "{status}");
        says(&place, MAXMEMORY, "67108864");
        assert_eq!(kubesup.interrupt(), Some(0), "{}", kubesup.log());
    });
}
