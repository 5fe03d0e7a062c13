use super::*;
use kubesup_manifests::yaml;

/// The fields that are refused of one object.
fn fields(text: &str) -> Vec<String> {
    let documents = yaml::read(text.as_bytes());
    assert_eq!(documents.faults, []);
    let written = documents.nodes.into_iter().map(|node| Written {
        file: "a.yaml".to_owned(),
        text: text.as_bytes().into(),
        node,
    });
    let manifests = Manifests::new(written.collect(), "shop".to_owned());
    let refused = refused(&manifests).into_iter();
    refused
        .filter_map(|finding| Some(finding.problem.split_once(": ")?.0.to_owned()))
        .collect()
}

const DEPLOYMENT: &str = "apiVersion: apps/v1
kind: Deployment
metadata: {name: a, labels: {app.kubernetes.io/name: a}}
spec:
  selector: {matchLabels: {a: b}, matchExpressions: [{key: c, operator: DoesNotExist}]}
  template:
    metadata: {labels: {a: b}}
    spec:
      containers:
      - {name: a, image: x, ports: [{containerPort: 80, name: http}], volumeMounts: [{name: v, mountPath: /v}]}
      volumes: [{name: v, emptyDir: {}}]
";

#[test]
fn what_is_well_is_not_refused() {
    for text in [
        DEPLOYMENT,
        "apiVersion: v1\nkind: Service\nmetadata: {name: a}\nspec: {clusterIP: None}\n",
        "apiVersion: v1\nkind: Pod\nmetadata: {generateName: a-}\nspec: {containers: [{name: a, image: x}]}\n",
        "apiVersion: serving.knative.dev/v1\nkind: Service\nmetadata: {name: a}\n",
        "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: a}\nspec:\n  selector: {matchLabels: {a: b}}\n  template:\n    metadata: {labels: {a: b}}\n    spec: {containers: [{name: a, image: x, volumeMounts: [{name: data, mountPath: /d}]}]}\n  volumeClaimTemplates: [{metadata: {name: data}}]\n",
    ] {
        assert_eq!(fields(text), Vec::<String>::new(), "{text}");
    }
}

#[test]
fn each_refusal_names_its_field() {
    for (from, to, field) in [
        ("{name: a, labels", "{name: A_b, labels", "metadata.name"),
        ("{name: a, labels", "{labels", "metadata.name"),
        (
            "name: a}}",
            "name: a b}}",
            "metadata.labels[app.kubernetes.io/name]",
        ),
        (
            "matchLabels: {a: b}",
            "matchLabels: {a: c}",
            "spec.template.metadata.labels",
        ),
        ("DoesNotExist", "Exists", "spec.template.metadata.labels"),
        ("  selector:", "  selektor:", "spec.selector"),
        (
            "{name: a, image: x,",
            "{image: x,",
            "spec.template.spec.containers[0].name",
        ),
        (
            "{name: a, image: x,",
            "{name: a,",
            "spec.template.spec.containers[0].image",
        ),
        (
            "containerPort: 80",
            "containerPort: 80000",
            "spec.template.spec.containers[0].ports[0].containerPort",
        ),
        (
            "[{name: v, emptyDir",
            "[{name: w, emptyDir",
            "spec.template.spec.containers[0].volumeMounts[0].name",
        ),
        (
            "      volumes",
            "      restartPolicy: Never\n      volumes",
            "spec.template.spec.restartPolicy",
        ),
    ] {
        let text = DEPLOYMENT.replacen(from, to, 1);
        assert_ne!(text, DEPLOYMENT, "{from}");
        assert_eq!(fields(&text), [field], "{text}");
    }
}
