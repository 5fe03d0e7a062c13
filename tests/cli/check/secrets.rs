//! Tests the findings of `kubesup check` for Secrets on a disk, and for a program that needs its token.

use super::{annotated, assert_findings, findings, with_field};

/// Returns a workload with these annotations, container fields and volumes.
fn workload(annotations: &str, fields: &[&str], volumes: &str) -> String {
    let volumes = format!("volumes: [{volumes}]\n      containers:");
    let manifests = annotated(annotations).replace("containers:", &volumes);
    fields
        .iter()
        .fold(manifests, |all, field| with_field(&all, field))
}

#[test]
fn written_secret_needs_volume_in_memory() {
    let mount = "volumeMounts: [{name: root, mountPath: /kubesup}]";
    let variable = "env: [{name: KUBESUP_CFG, valueFrom: {secretKeyRef: {name: s, key: k}}}]";
    let accepted = "env: [{name: KUBESUP_CACHE_SECRETS, value: 'true'}]";
    let (disk, memory) = (
        "{name: root, emptyDir: {}}",
        "{name: root, emptyDir: {medium: Memory}}",
    );
    let (files, values) = ("kubesup.dev/files: secret/s", "kubesup.dev/secrets: 's?'");
    for (annotations, fields, volume, is_refused) in [
        (files, &[mount][..], disk, true),
        (files, &[], memory, true),
        (files, &[mount], memory, false),
        (files, &[mount, accepted], disk, false),
        (values, &[mount], disk, true),
        ("", &[mount, variable], disk, true),
        ("", &[mount, variable], memory, false),
        ("kubesup.dev/env: secret/s", &[mount], disk, false),
    ] {
        let found = findings(&workload(annotations, fields, volume));
        let refusals = found.iter().filter(|it| it.starts_with("secret-on-disk"));
        assert_eq!(
            refusals.count(),
            usize::from(is_refused),
            "{annotations} {fields:?} {volume}: {found:?}"
        );
    }
}

#[test]
fn program_with_own_role_needs_its_token() {
    let volume = "{name: token, projected: {sources: [{serviceAccountToken: {path: token}}]}}";
    let private = "volumeMounts: [{name: token, mountPath: /kubesup-token}]";
    for (fields, role, is_lost) in [
        (&[private][..], "discovery", true),
        (&[private], "'kubesup:demo'", false),
        (&[], "discovery", false),
    ] {
        let binding = format!(
            "---\napiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRoleBinding\nmetadata: {{name: b}}\n\
             roleRef: {{kind: ClusterRole, name: {role}}}\nsubjects: [{{kind: ServiceAccount, name: demo}}]\n"
        );
        let manifests = workload("", fields, volume);
        let expected = is_lost.then_some(("hidden-token", "containers[demo].volumeMounts"));
        assert_findings(&(manifests + &binding), expected.as_slice());
    }
}
