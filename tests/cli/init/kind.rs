//! Tests the kind and the size of a project's workload.

use serde_json::{Value, json};

use super::{build, find, succeeds};
use crate::support::package::TestDir;

#[test]
#[ignore = "needs kubectl: run make test"]
fn every_file_of_project_follows_kind() {
    for (flags, kind, replicas) in [
        ("", "Deployment", json!(3)),
        ("--replicas 2", "Deployment", json!(2)),
        ("--kind statefulset --replicas 1", "StatefulSet", json!(1)),
        ("--kind daemonset", "DaemonSet", Value::Null),
    ] {
        let dir = TestDir::new();
        dir.write(
            "prod/kustomization.yaml",
            "resources: [../web]\nnamePrefix: prod-\ntransformers: [../web/names]",
        );
        let output = succeeds(
            &dir,
            &format!(
                "kubesup init web --image app --port 1 {flags} -- app; kubesup rbac -k web | cmp - web/rbac.yaml
                 kubesup check --strict -k web; kubesup check --strict -k prod; grep -rh '' web"
            ),
        );
        let resource = kind.to_lowercase();
        assert!(output.contains(&format!("rollout status {resource}/web")));
        assert_eq!(
            output.to_lowercase().contains("deployment"),
            kind == "Deployment",
            "{output}"
        );
        let objects = build(&dir, "prod");
        let spec = &find(&objects, kind)["spec"];
        assert_eq!(spec["replicas"], replicas);
        assert_eq!(
            spec["template"]["metadata"]["annotations"]["kubesup.dev/on-exit"],
            "restart-until-healthy"
        );
        assert_eq!(spec["serviceName"] == "prod-web", kind == "StatefulSet");
        let has_budget = objects.iter().any(|it| it["kind"] == "PodDisruptionBudget");
        assert_eq!(has_budget, kind != "DaemonSet");
        let rules = find(&objects, "Role")["rules"].to_string();
        let reports = rules.matches("kubesup.prod-web.default.rollout.").count();
        assert_eq!(reports, if kind == "DaemonSet" { 32 } else { 0 });
    }
}
