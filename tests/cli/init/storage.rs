//! Tests the volume claims of a project.

use serde_json::{Value, json};

use super::project::{Project, assert_rejected, with_known_image};
use super::{build, find, succeeds};
use crate::support::image_tool::with_image;
use crate::support::package::TestDir;

fn with_volumes(user: &str) -> TestDir {
    with_image(&json!({"User": user, "Cmd": ["app"], "Volumes": {"/data/": {}, "/etc/app": {}}}))
}

/// Returns the mount path and the size of each claim.
fn claims(project: &Project) -> Value {
    let templates = project.workload["spec"]["volumeClaimTemplates"].as_array();
    let mounts = project.container()["volumeMounts"]
        .as_array()
        .expect("mounts");
    let claims = templates.into_iter().flatten().map(|claim| {
        let mount = mounts
            .iter()
            .find(|it| it["name"] == claim["metadata"]["name"]);
        let mount = mount.expect("a mount");
        assert_eq!(
            mount["subPath"], "content",
            "the root of a volume has lost+found"
        );
        json!([
            mount["mountPath"],
            claim["spec"]["resources"]["requests"]["storage"]
        ])
    });
    claims.collect()
}

#[test]
fn stateful_set_gets_claim_for_each_volume() {
    for (flags, expected) in [
        ("", json!([["/data", "1Gi"], ["/etc/app", "1Gi"]])),
        ("--storage 20Gi --volume /db", json!([["/db", "20Gi"]])),
        ("--storage none", json!([])),
    ] {
        let project = Project::new(
            &with_volumes(""),
            &format!("--image app --kind statefulset {flags}"),
        );
        project.assert_no_warning();
        assert_eq!(claims(&project), expected);
    }
}

#[test]
fn other_kinds_need_decision() {
    for kind in ["deployment", "daemonset"] {
        let (dir, arguments) = (with_volumes(""), format!("--image app --kind {kind}"));
        let texts = ["/data, /etc/app", "--kind statefulset", "--storage none"];
        assert_rejected(&dir, &arguments, &texts);
        assert_rejected(&dir, &format!("{arguments} --storage 5Gi"), &texts);
        Project::new(&dir, &format!("{arguments} --storage none")).assert_no_warning();
    }
}

#[test]
fn recipe_keeps_data_and_skips_disposable_volumes() {
    for (image, file, expected) in [
        (
            "postgres",
            "postgresql.conf",
            json!([["/var/lib/postgresql/data", "1Gi"]]),
        ),
        (
            "eclipse-mosquitto",
            "mosquitto.conf",
            json!([["/mosquitto/data", "1Gi"]]),
        ),
        ("ubuntu/squid", "squid.conf", json!([])),
    ] {
        let project = Project::new(
            &with_known_image(image),
            &format!("--image {image} --file {file}"),
        );
        assert_eq!(claims(&project), expected);
    }
}

#[test]
fn unknown_volume_needs_decision_if_data_matters() {
    let postgres = "--image postgres --file postgresql.conf";
    let texts = ["--volume PATH", "--storage none"];
    assert_rejected(&TestDir::new(), postgres, &texts);
    assert_rejected(&with_image(&json!({})), postgres, &texts);
    let project = Project::new(&TestDir::new(), &format!("{postgres} --volume /db"));
    assert_eq!(claims(&project), json!([["/db", "1Gi"]]));
    let project = Project::new(&TestDir::new(), "--image app --kind statefulset -- app");
    assert!(
        project.output.contains("has no volume claim"),
        "{}",
        project.output
    );
}

#[test]
fn invalid_storage_writes_nothing() {
    for flags in [
        "--storage 10",
        "--storage 1GB",
        "--volume data",
        "--volume /kubesup/a",
        "--volume /a --storage none",
    ] {
        let flag = flags.split(' ').next().expect("a flag");
        assert_rejected(
            &with_volumes(""),
            &format!("--image app --kind statefulset {flags}"),
            &[flag],
        );
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn claim_is_writable_without_exposing_token() {
    for (user, group) in [
        ("", json!(null)),
        ("app", json!(9631)),
        ("1000", json!(9631)),
    ] {
        let dir = with_volumes(user);
        let flags =
            "--kind statefulset --port 8080 --template a=/etc/app/a --template b=/opt/app/b";
        let project = Project::new(&dir, &format!("--image app {flags}"));
        assert_eq!(project.pod()["securityContext"]["fsGroup"], group);
        // The claim replaces the writable copy of its directory.
        let mounts = project.container()["volumeMounts"]
            .as_array()
            .expect("mounts");
        assert_eq!(
            mounts
                .iter()
                .filter(|it| it["mountPath"] == "/etc/app")
                .count(),
            1
        );
        succeeds(
            &dir,
            "sed -i '/name: main/,$s/image: app/image: app:2/' web/statefulset.yaml; kubesup check --strict -k web",
        );
        let objects = build(&dir, "web");
        let containers =
            &find(&objects, "StatefulSet")["spec"]["template"]["spec"]["initContainers"];
        let last = containers
            .as_array()
            .and_then(|all| all.last())
            .expect("a container");
        assert_eq!(
            json!([last["name"], last["image"], last["args"]]),
            json!(["prepare-volumes", "app:2", ["/data", "/etc/app"]])
        );
    }
}
