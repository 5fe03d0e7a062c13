//! Tests when the update of a workload has ended, although its status still counts an old Pod.

use std::time::Duration;

use crate::WorkloadKind::{DaemonSet, Deployment, StatefulSet};
use crate::{
    Peer, PodId, Row, TemplateHash, TemplateId, Update, Workload, WorkloadKind, WorkloadRef,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pod {
    New,
    NewUnavailable,
    Old,
    OldTerminating,
    /// It has an old template, but first read the workload after the next release.
    Mistaken,
    /// It has never been healthy.
    WithoutRow,
}

/// Returns whether the update has ended with these Pods, if the status counts this many as updated.
fn has_ended(kind: WorkloadKind, updated_replicas: usize, pods: &[Pod]) -> bool {
    let mut group = super::formats::group();
    let (_, row) = group.rows.pop_first().unwrap();
    group.rows.clear();
    let mut peers = Vec::new();
    for (index, pod) in pods.iter().enumerate() {
        let id = PodId::of(&index.to_string());
        peers.push(Peer {
            name: index.to_string(),
            id,
            serving: matches!(pod, Pod::New | Pod::Old | Pod::Mistaken),
            terminating: *pod == Pod::OldTerminating,
            restarts: None,
        });
        let (template, hash) = match pod {
            Pod::New | Pod::NewUnavailable => ("new", "new"),
            Pod::Old | Pod::OldTerminating => ("old", "old"),
            Pod::Mistaken => ("new", "old"),
            Pod::WithoutRow => continue,
        };
        let row = Row {
            template: Some(TemplateId::of(template)),
            template_hash: Some(TemplateHash::of(hash)),
            ..row
        };
        group.rows.insert(id, row);
    }
    let name = "web".into();
    let workload = Workload {
        reference: WorkloadRef { kind, name },
        template: TemplateId::of("new"),
        replicas: 3,
        min_ready: Duration::ZERO,
        updated_replicas: (kind != Deployment).then_some(updated_replicas),
        update: Some(Update::Progressing),
    };
    workload.unfinished_update(Some(&group), &peers).is_none()
}

#[test]
fn update_ends_if_only_terminating_pods_are_old() {
    use Pod::{Mistaken, New, NewUnavailable, Old, OldTerminating, WithoutRow};
    let cases: &[(WorkloadKind, usize, &[Pod], bool)] = &[
        (DaemonSet, 2, &[New, New, OldTerminating], true),
        (StatefulSet, 2, &[New, New, OldTerminating], true),
        // The old Pod on the dead node has never started.
        (DaemonSet, 2, &[New, New], true),
        // After a surge, the status counts only the old Pod of each node.
        (DaemonSet, 0, &[New, OldTerminating], true),
        (DaemonSet, 2, &[New, WithoutRow, OldTerminating], true),
        (DaemonSet, 1, &[New, WithoutRow, OldTerminating], false),
        (DaemonSet, 1, &[New, Old, OldTerminating], false),
        (DaemonSet, 1, &[New, Mistaken, OldTerminating], false),
        (DaemonSet, 1, &[NewUnavailable, OldTerminating], false),
        (DaemonSet, 1, &[Old, Old], false),
        (DaemonSet, 0, &[OldTerminating], false),
        // These statuses count an old Pod that is pending.
        (StatefulSet, 2, &[New, New], false),
        (Deployment, 2, &[New, New, OldTerminating], false),
    ];
    for (kind, updated, pods, expected) in cases {
        let ended = has_ended(*kind, *updated, pods);
        assert_eq!(ended, *expected, "{kind:?} {updated} {pods:?}");
    }
}
