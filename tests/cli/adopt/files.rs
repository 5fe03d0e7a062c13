//! Tests which ConfigMaps become live, and how their files reach the program.

use serde_json::json;

use super::{Workload, assert_contains};

const NON_ROOT: &str = r#"{"runAsUser": 101, "readOnlyRootFilesystem": true}"#;

fn with_sub_path(path: &str) -> Workload {
    let mounts = json!([{"name": "conf", "mountPath": path, "subPath": "default.conf"}]);
    Workload::new().container(json!({"volumeMounts": mounts}))
}

fn without_root(workload: Workload) -> Workload {
    let context: serde_json::Value = serde_json::from_str(NON_ROOT).expect("JSON");
    workload.container(json!({"securityContext": context}))
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn directory_stays_read_only_at_its_path() {
    let adopted = Workload::new().adopt("");
    assert_eq!(adopted.setting("files"), "volume/conf=conf");
    assert_eq!(adopted.setting("link"), "files/conf/=/kubesup-live/0");
    let (own, writable) = (
        adopted.mount("/etc/nginx/conf.d"),
        adopted.mount("/kubesup-live/0"),
    );
    assert_eq!(
        (&own["readOnly"], &own["name"]),
        (&json!(true), &writable["name"])
    );
    assert_eq!(
        adopted.setting("check"),
        "nginx -t -c /etc/nginx/nginx.conf"
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn directory_with_nested_mount_is_writable() {
    let adopted = Workload::new()
        .set(
            "/spec/template/spec/containers/0/volumeMounts/0",
            json!({"readOnly": true}),
        )
        .push(
            "volumes",
            json!({"name": "tls", "secret": {"secretName": "tls"}}),
        )
        .push(
            "containers/0/volumeMounts",
            json!({"name": "tls", "mountPath": "/etc/nginx/conf.d/tls"}),
        )
        .adopt("");
    assert_eq!(adopted.setting("link"), "files/conf/=/etc/nginx/conf.d");
    assert_eq!(
        adopted.mount("/etc/nginx/conf.d"),
        &json!({"name": "kubesup-live-0", "mountPath": "/etc/nginx/conf.d"})
    );
    assert_eq!(adopted.setting("watch"), "/etc/nginx/conf.d/tls");
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn items_keep_their_paths_and_modes() {
    let items = json!([{"key": "default.conf", "path": "site.conf", "mode": 0o600}]);
    let volumes = json!([{"name": "conf", "configMap": {"name": "conf", "defaultMode": 0o444, "items": items}}]);
    let workload = Workload::new()
        .config_map("conf", json!({"default.conf": "", "unused": ""}))
        .pod(json!({"volumes": volumes}));
    let adopted = workload.adopt("");
    assert_eq!(
        adopted.setting("link"),
        "files/conf/default.conf=/kubesup-live/0/site.conf"
    );
    assert_eq!(
        adopted.setting("file-modes"),
        "conf/*=0444, conf/default.conf=0600"
    );
    let adopted = without_root(workload)
        .pod(json!({"securityContext": {"fsGroup": 101}}))
        .adopt("");
    assert_eq!(
        adopted.setting("file-modes"),
        "conf/*=0444, conf/default.conf=0640"
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn sub_path_becomes_link_in_image_or_in_copy() {
    let path = "/etc/nginx/conf.d/site.conf";
    let adopted = with_sub_path(path).adopt("");
    assert_eq!(
        adopted.setting("link"),
        format!("files/conf/default.conf={path}")
    );
    assert!(adopted.mount(path).is_null() && adopted.pod()["initContainers"][1].is_null());

    let adopted = without_root(with_sub_path(path)).adopt("");
    assert_eq!(
        adopted.setting("link"),
        "files/conf/default.conf=/kubesup-live/0/site.conf"
    );
    assert_eq!(adopted.mount("/etc/nginx/conf.d")["readOnly"], true);
    let copy = &adopted.pod()["initContainers"][1];
    assert_eq!(
        json!([
            copy["image"],
            copy["args"],
            copy["securityContext"]["runAsUser"]
        ]),
        json!(["nginx", ["/etc/nginx/conf.d"], 101])
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn file_in_system_directory_moves_only_if_command_names_it() {
    let workload = without_root(with_sub_path("/etc/web.conf"));
    workload.assert_refused(
        "--file /etc/web.conf",
        &[
            "cannot create a link at /etc/web.conf",
            "readOnlyRootFilesystem",
        ],
    );
    let adopted = workload
        .container(json!({"args": ["nginx", "-c", "/etc/web.conf", "-g", "daemon off;"]}))
        .adopt("");
    let written = "/kubesup/svc/web/files/conf/default.conf";
    assert_eq!(adopted.container()["args"][2], written);
    assert_eq!(adopted.setting("check"), format!("nginx -t -c {written}"));
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn only_reloaded_config_maps_become_live() {
    let site = "server { root /srv; include snippets/*.inc; }";
    let annotations = json!({"checksum/config": "1", "checksum/scripts": "2"});
    let workload = Workload::new()
        .config_map("conf", json!({"default.conf": site}))
        .mount("snippets", "/etc/nginx/snippets", json!({"a.inc": ""}))
        .mount("pages", "/srv", json!({"index.html": ""}))
        .mount(
            "templates",
            "/etc/nginx/templates",
            json!({"a.conf.template": ""}),
        )
        .mount("scripts", "/docker-entrypoint.d", json!({"a.sh": ""}))
        .set(
            "/spec/template/metadata",
            json!({"annotations": annotations}),
        );
    let adopted = workload.adopt("");
    assert_eq!(
        adopted.setting("files"),
        "volume/conf=conf, volume/snippets=snippets"
    );
    assert_eq!(adopted.mount("/srv")["name"], "pages");
    let annotations = &adopted.template()["metadata"]["annotations"];
    assert_eq!(
        json!([
            annotations["checksum/config"],
            annotations["checksum/scripts"]
        ]),
        json!([null, "2"])
    );
    assert_contains(
        &adopted.summary,
        &[
            "Unchanged:    ConfigMap templates at /etc/nginx/templates",
            "the annotation checksum/config",
        ],
    );

    assert_eq!(
        workload.adopt("--file /srv").setting("files"),
        "volume/pages=pages"
    );
    workload.assert_refused(
        "--file /srv --file /opt",
        &["no ConfigMap is mounted at /opt"],
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn startup_file_of_live_config_map_needs_restart() {
    let data = json!({"default.conf": "server { root /srv; }", "start.sh": "", "index.html": ""});
    let mount = |path: &str, key: &str| json!({"name": "conf", "mountPath": path, "subPath": key});
    let adopted = with_sub_path("/etc/nginx/conf.d/default.conf")
        .config_map("conf", data)
        .push(
            "containers/0/volumeMounts",
            mount("/docker-entrypoint.d/start.sh", "start.sh"),
        )
        .push(
            "containers/0/volumeMounts",
            mount("/srv/index.html", "index.html"),
        )
        .adopt("");
    assert!(
        adopted
            .setting("restart-if-changed")
            .ends_with("\nfiles: conf/start.sh\ntext: (?s).+\n")
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn restart_rules_follow_renamed_key() {
    let mut workload = Workload::new()
        .config_map("conf", json!({"config": "global"}))
        .container(json!({"image": "haproxy", "volumeMounts": [{"name": "conf", "mountPath": "/opt/lb.cfg", "subPath": "config"}]}));
    workload.image = json!({"Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["haproxy", "-f", "lb.cfg"], "WorkingDir": "/opt"});
    let adopted = workload.adopt("");
    assert_eq!(adopted.setting("check"), "haproxy -c -f /opt/lb.cfg");
    assert_contains(
        adopted.setting("restart-if-changed"),
        &["files: config, *.cfg"],
    );
    workload
        .container(json!({"command": ["haproxy", "-f", "lb.cfg"]}))
        .assert_refused("", &["master-worker mode", "-W"]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn source_of_generated_file_is_not_live() {
    let script = "envsubst </etc/nginx/conf.d/default.conf >/tmp/a.conf && exec nginx -c /tmp/a.conf -g 'daemon off;'";
    let workload = Workload::new().container(json!({"command": ["sh", "-c", script]}));
    workload.assert_refused(
        "",
        &["mounts no ConfigMap that the program is known to reload"],
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn config_map_with_another_user_is_refused() {
    let mounts = json!([{"name": "conf", "mountPath": "/conf"}]);
    let sidecar = json!({"name": "reloader", "image": "reloader", "volumeMounts": mounts});
    Workload::new()
        .push("containers", sidecar)
        .assert_refused("", &["the container reloader also uses ConfigMap conf"]);
    let variables = json!({"envFrom": [{"configMapRef": {"name": "conf"}}]});
    Workload::new()
        .container(variables.clone())
        .assert_refused("", &["a variable of the container nginx also uses"]);
    let container = json!({"name": "a", "image": "a", "envFrom": variables["envFrom"]});
    let job = json!({"spec": {"schedule": "0 0 * * *", "jobTemplate": {"spec": {"template": {"spec": {"containers": [container]}}}}}});
    Workload::new()
        .object("batch/v1", "CronJob", "report", job)
        .assert_refused("", &["CronJob report also uses"]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn mount_that_cannot_be_live_is_refused() {
    let volume = |source| Workload::new().pod(json!({"volumes": [source]}));
    let mount = |field: &str| {
        Workload::new().container(json!({"volumeMounts": [{"name": "conf", "mountPath": "/etc/nginx/nginx.conf", field: "other"}]}))
    };
    let hook = json!({"exec": {"command": ["sh", "-c", "cp /etc/nginx/conf.d/* /tmp"]}});
    let immutable = json!({"immutable": true, "data": {"a.conf": ""}});
    let unused = json!({"default.conf": "", "unused.conf": ""});
    for (workload, text) in [
        (
            volume(json!({"name": "conf", "configMap": {"name": "other"}})),
            "the manifests lack ConfigMap other",
        ),
        (
            volume(
                json!({"name": "conf", "projected": {"sources": [{"configMap": {"name": "conf"}}]}}),
            ),
            "the volume conf is projected",
        ),
        (
            Workload::new().object("v1", "ConfigMap", "conf", immutable),
            "immutable: true",
        ),
        (
            Workload::new().container(json!({"lifecycle": {"postStart": hook}})),
            "lifecycle.postStart names /etc/nginx/conf.d",
        ),
        (mount("subPath"), "a subPath that is not a key"),
        (mount("subPathExpr"), "a subPathExpr"),
        (
            with_sub_path("/etc/nginx/conf.d/default.conf").config_map("conf", unused),
            "no mount has the key unused.conf",
        ),
        (
            Workload::new().push("volumes", json!({"name": "kubesup", "emptyDir": {}})),
            "already has the volume kubesup",
        ),
    ] {
        workload.assert_refused("", &["cannot adopt ", text]);
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn reloader_ignores_live_objects() {
    let adopted = Workload::new()
        .set(
            "/metadata",
            json!({"annotations": {"reloader.stakater.com/auto": "true"}}),
        )
        .adopt("");
    let expected = json!({"reloader.stakater.com/auto": "true", "configmaps.exclude.reloader.stakater.com/reload": "conf"});
    assert_eq!(adopted.objects[0]["metadata"]["annotations"], expected);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn script_of_recipe_gets_volume_and_temporary_directory() {
    let mut workload = Workload::new()
        .config_map("conf", json!({"mosquitto.conf": "listener 1883"}))
        .container(json!({"image": "eclipse-mosquitto", "volumeMounts": [{"name": "conf", "mountPath": "/mosquitto/config"}]}));
    workload.image = json!({"Cmd": ["mosquitto", "-c", "/mosquitto/config/mosquitto.conf"]});
    let adopted = workload.adopt("");
    assert_eq!(
        adopted.setting("check"),
        "sh /kubesup-scripts/check.sh /mosquitto/config/mosquitto.conf"
    );
    assert!(
        super::find(&adopted.objects, "ConfigMap", "web-kubesup")["data"]["check.sh"].is_string()
    );
    assert!(adopted.mount("/tmp").is_null());
    assert_eq!(
        without_root(workload).adopt("").mount("/tmp")["name"],
        "kubesup-tmp"
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn included_directory_becomes_live() {
    let mut workload = Workload::new()
        .config_map("conf", json!({"mosquitto.conf": "listener 1883\ninclude_dir /etc/bridges"}))
        .container(json!({"image": "eclipse-mosquitto", "volumeMounts": [{"name": "conf", "mountPath": "/mosquitto/config"}]}))
        .mount("bridges", "/etc/bridges", json!({"a.conf": ""}));
    workload.image = json!({"Cmd": ["mosquitto", "-c", "/mosquitto/config/mosquitto.conf"]});
    assert_eq!(
        workload.adopt("").setting("files"),
        "volume/bridges=bridges, volume/conf=conf"
    );
}
