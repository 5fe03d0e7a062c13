//! Tests for related objects: ConfigMaps, Services, binds, the Lease, volumes and the service account.

use super::*;

/// Checks the related objects of the valid Pod with these settings.
fn objects(flags: &[(Key, &str)], annotations: Value, available: &Inventory) -> Vec<Finding> {
    let pod = with("/metadata/annotations", annotations);
    let settings = resolved(pod.clone(), flags).settings.expect("settings");
    related_objects(
        &subject(pod),
        &settings,
        "shop",
        available,
        PostStop::NotFound,
    )
}

fn lines(findings: &[Finding]) -> Vec<String> {
    let failed = findings.iter();
    let failed = failed.filter(|finding| finding.severity != Severity::Ok);
    failed
        .map(|finding| {
            format!(
                "{:?} {}: {}",
                finding.severity,
                finding.rule.id(),
                finding.line()
            )
        })
        .collect()
}

#[test]
fn missing_object_is_error_unless_optional() {
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let available = Inventory {
        config_maps: names(&["there"]),
        secrets: names(&[]),
        services: [("shop/other".to_owned(), Service::default())].into(),
        other_groups: ["kubesup.demo.green".to_owned()].into(),
        ..Inventory::default()
    };
    let annotations = json!({
        "kubesup.dev/config": "there, gone, perhaps?",
        "kubesup.dev/secrets": "gone",
        "kubesup.dev/topology": "leader",
    });
    let flags = [(Key::Bind, "db:pg,other:other")];
    let messages = lines(&objects(&flags, annotations, &available));
    let pod = "Pod shop/demo-0: ";
    let starts = [
        format!("Error object-missing: {pod}ConfigMap shop/gone: not found"),
        format!("Error object-missing: {pod}Secret shop/gone: not found"),
        format!("Error service-missing: {pod}Service shop/demo: not found"),
        format!("Warning bind: {pod}bind db: Service shop/pg: not found"),
        "Warning shared-service: Service shop/demo: another group has a Lease for this Service (kubesup.demo.green)".to_owned(),
    ];
    assert_eq!(messages.len(), starts.len(), "{messages:#?}");
    for (text, start) in messages.iter().zip(starts) {
        assert!(text.starts_with(&start), "{start}: {messages:#?}");
    }
}

/// Checks the related objects with these Services. The bind `db` requires these exports.
fn services(flags: &[(Key, &str)], available: (&str, Value), required: &[&str]) -> Vec<String> {
    let (name, service) = available;
    let service = serde_json::from_value(service).expect("a Service");
    let required = required.iter().map(|export| (*export).to_owned());
    let mut inventory = valid_inventory();
    inventory.services.insert(name.to_owned(), service);
    inventory.required_exports = [("db".to_owned(), required.collect())].into();
    let findings = objects(flags, json!({}), &inventory);
    let others = findings
        .iter()
        .filter(|finding| finding.rule != Rule::GracePeriod);
    others
        .map(|finding| format!("{:?} {}", finding.severity, finding.line()))
        .collect()
}

#[test]
fn peer_service_must_select_pod() {
    let own = |spec: Value| services(&[], ("shop/demo", json!({"spec": spec})), &[]);
    let name = "app.kubernetes.io/name";
    for (spec, start) in [
        (
            json!({"clusterIP": "None", "selector": {name: "demo"}, "publishNotReadyAddresses": true}),
            "Ok Service shop/demo: provides the members",
        ),
        (
            json!({"clusterIP": "None", "selector": {name: "demo"}}),
            "Ok Service shop/demo: provides the members; a Pod has a DNS name only when ready",
        ),
        (
            json!({"clusterIP": "None"}),
            "Ok Service shop/demo: provides the members; without a selector",
        ),
        (
            json!({"clusterIP": "None", "selector": {name: "demos", "tier": "db"}}),
            "Error Service shop/demo: the selector does not match this Pod, so other members cannot discover the Pod; \
             missing labels: app.kubernetes.io/name: demos, tier: db",
        ),
        (
            json!({"clusterIP": "10.0.0.7", "selector": {name: "demo"}}),
            "Warning Service shop/demo: not headless",
        ),
        (
            json!({"type": "ExternalName", "externalName": "db.example.com"}),
            "Error Service shop/demo: type ExternalName (db.example.com)",
        ),
    ] {
        let messages = own(spec);
        assert!(
            messages.len() == 1 && messages[0].starts_with(start),
            "{messages:#?}"
        );
    }
}

#[test]
fn controller_labels_satisfy_selector() {
    for label in [
        "statefulset.kubernetes.io/pod-name",
        "apps.kubernetes.io/pod-index",
        "controller-revision-hash",
        "pod-template-hash",
        "job-name",
        "batch.kubernetes.io/job-completion-index",
        "kubesup.dev/role",
    ] {
        let spec = json!({"clusterIP": "None", "selector": {label: "x"}});
        let messages = services(&[], ("shop/demo", json!({"spec": spec})), &[]);
        assert!(
            messages[0].starts_with("Ok Service"),
            "{label}: {messages:#?}"
        );
    }
}

#[test]
fn bound_service_must_provide_required_exports() {
    let bound = |service: Value, required: &[&str]| {
        let mut messages = services(&[(Key::Bind, "db:data/pg")], ("data/pg", service), required);
        messages.retain(|message| !message.starts_with("Ok Service shop/demo"));
        messages
    };
    let service = json!({
        "metadata": {"annotations": {"kubesup.dev/export.user": "'app'"}},
        "spec": {"ports": [{"name": "sql", "port": 5432}]},
    });
    let pod = "Pod shop/demo-0: bind db: Service data/pg";
    assert_eq!(
        bound(service.clone(), &["port", "sql", "user"]),
        [format!("Ok {pod}")]
    );
    assert_eq!(
        bound(service, &["port", "password", "database"]),
        [format!(
            "Warning {pod}: does not export password, database, which the package requires"
        )]
    );
    let external = json!({"spec": {"type": "ExternalName", "externalName": "pg.example.com"}});
    assert_eq!(
        bound(external, &[]),
        [format!(
            "Warning {pod}: type ExternalName (pg.example.com) has no endpoints to bind"
        )]
    );
}

#[test]
fn suggestion_names_selecting_service() {
    let alone = with("/spec/subdomain", Value::Null);
    let suggestion = |selecting: &[&str]| {
        let available = Inventory {
            selecting_services: selecting.iter().map(|name| (*name).to_owned()).collect(),
            ..Inventory::default()
        };
        let findings = found(alone.clone(), &[], &available, PostStop::NotFound);
        let mut findings = findings.into_iter();
        let finding = findings.find(|finding| finding.rule == Rule::NoService);
        let finding = finding.expect("a finding");
        (finding.severity, finding.suggestion.get(2).cloned())
    };
    assert_eq!(suggestion(&[]), (Severity::Ok, None));
    let warning = |line: &str| (Severity::Warning, Some(line.to_owned()));
    assert_eq!(
        suggestion(&["web"]),
        warning("    kubesup.dev/service: web")
    );
    assert_eq!(
        suggestion(&["a", "b"]),
        warning("    kubesup.dev/service: a   # or b")
    );
}

#[test]
fn accepts_token_from_projected_volume() {
    let off = with("/spec/automountServiceAccountToken", json!(false));
    assert_single(
        off.clone(),
        &[],
        "no-token: automountServiceAccountToken of the Pod is false",
    );
    let volume = json!([{"name": "token", "projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}}]);
    let mount = |path: &str| json!([{"name": "token", "mountPath": path}]);
    let mounted = |path: &str| {
        let pod = changed(off.clone(), "/spec/volumes", volume.clone());
        violations(
            changed(pod, &format!("{CONTAINER}volumeMounts"), mount(path)),
            &[],
        )
    };
    let token_path = "/var/run/secrets/kubernetes.io/serviceaccount";
    assert_eq!(mounted(token_path), Vec::<String>::new());
    assert_eq!(mounted("/elsewhere").len(), 1);
}

#[test]
fn pod_automount_overrides_service_account() {
    let account = json!({"metadata": {"name": "robot"}, "automountServiceAccountToken": false});
    let available = Inventory {
        accounts: vec![serde_json::from_value(account).expect("a ServiceAccount")],
        ..valid_inventory()
    };
    // The deprecated field name.
    let pod = with("/spec/serviceAccount", json!("robot"));
    let rules = |pod: Value| {
        let findings = found(pod, &[], &available, PostStop::NotFound).into_iter();
        let failed = findings.filter(|finding| finding.severity == Severity::Error);
        failed.map(|finding| finding.rule).collect::<Vec<_>>()
    };
    assert_eq!(rules(pod.clone()), [Rule::NoToken]);
    let overridden = changed(pod, "/spec/automountServiceAccountToken", json!(true));
    assert_eq!(rules(overridden), []);
}

#[test]
fn read_only_root_requires_writable_volume() {
    let context = json!({"readOnlyRootFilesystem": true});
    let read_only = with(&format!("{CONTAINER}securityContext"), context);
    assert_single(
        read_only.clone(),
        &[],
        "read-only-root: the root file system",
    );
    let mounted = |path: &str, source: &str, mount_read_only: bool| {
        let volumes = json!([{"name": "v", source: {}}]);
        let mounts = json!([{"name": "v", "mountPath": path, "readOnly": mount_read_only}]);
        let pod = changed(read_only.clone(), "/spec/volumes", volumes);
        changed(pod, &format!("{CONTAINER}volumeMounts"), mounts)
    };
    for path in ["/kubesup", "/kubesup/", "/"] {
        let pod = mounted(path, "emptyDir", false);
        assert_eq!(violations(pod, &[]), Vec::<String>::new(), "{path}");
    }
    let elsewhere = mounted("/data", "emptyDir", false);
    assert_single(elsewhere.clone(), &[], "read-only-root: ");
    assert_eq!(
        violations(elsewhere, &[(Key::Root, "/data/sup")]),
        Vec::<String>::new()
    );
    assert_single(
        mounted("/kubesup", "configMap", false),
        &[],
        "read-only-root: volume v is read-only, but kubesup writes to /kubesup",
    );
    assert_single(
        mounted("/kubesup", "emptyDir", true),
        &[],
        "read-only-root: volume v is read-only, but kubesup writes to /kubesup",
    );
}

#[test]
fn explicit_cache_without_volume_warns() {
    let pod = with(&format!("{CONTAINER}tty"), json!(false));
    assert_eq!(violations(pod.clone(), &[]), Vec::<String>::new());
    let named = [(Key::Cache, "/cache")];
    assert_eq!(
        violations(pod.clone(), &[(Key::Cache, "none")]),
        Vec::<String>::new()
    );
    assert_single(pod.clone(), &named, "cache: no volume is mounted at /cache");
    let mounts = json!([{"name": "v", "mountPath": "/cache"}]);
    let pod = changed(pod, "/spec/volumes", json!([{"name": "v", "emptyDir": {}}]));
    let pod = changed(pod, &format!("{CONTAINER}volumeMounts"), mounts);
    assert_eq!(violations(pod, &named), Vec::<String>::new());
}
