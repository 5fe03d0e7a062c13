//! Defines the ConfigMap values and the images, and how a program behaves with them.

use std::sync::LazyLock;

use crate::tests::snapshot;
use crate::{ConfigMapSnapshot, MAX_SNAPSHOT_BYTES, SnapshotId, TemplateHash, TemplateId};

/// The content of the ConfigMap, named after its effect on a program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Edit {
    Old,
    New,
    Newer,
    /// It works, but is too large for the state object.
    Huge,
    /// It works, but exists only in a forged state.
    Forged,
    /// The program is unhealthy with the image `V1`.
    NeedsV2,
    /// A program starts with it, but refuses it on a reload.
    StartOnly,
    /// The program becomes unhealthy after 55 s.
    SlowlyHarmful,
    /// The check rejects it.
    Rejected,
    /// A start exits, a confirming reload fails, and a signal has no effect.
    Typo,
    Unhealthy,
    /// The program passes kubesup's checks, but the kubelet finds the Pod unready.
    Unready,
    /// The container is OOM-killed after 8 s.
    OutOfMemory,
}

/// The names that the ConfigMap can have.
pub const NAMES: [&str; 2] = ["web", "web-renamed"];

static SNAPSHOTS: LazyLock<Vec<(Edit, usize, ConfigMapSnapshot)>> = LazyLock::new(|| {
    use Edit::*;
    let good = [Old, New, Newer, Huge, Forged, NeedsV2, StartOnly];
    let bad = [
        SlowlyHarmful,
        Rejected,
        Typo,
        Unhealthy,
        Unready,
        OutOfMemory,
    ];
    let mut snapshots = Vec::new();
    for edit in good.into_iter().chain(bad) {
        let value = match edit {
            Huge => "x".repeat(MAX_SNAPSHOT_BYTES),
            _ => format!("{edit:?}"),
        };
        for (index, name) in NAMES.iter().enumerate() {
            snapshots.push((edit, index, snapshot(name, &value)));
        }
    }
    snapshots
});

impl Edit {
    pub fn of(revision: SnapshotId) -> Edit {
        let mut all = SNAPSHOTS.iter();
        all.find(|it| it.2.revision() == revision).unwrap().0
    }

    /// Returns the snapshot of the ConfigMap with this index in [`NAMES`].
    pub fn snapshot(self, name: usize) -> ConfigMapSnapshot {
        let mut all = SNAPSHOTS.iter();
        let found = all.find(|it| (it.0, it.1) == (self, name));
        found.unwrap().2.clone()
    }

    /// Returns whether no program passes the stability window with the edit.
    pub fn is_bad(self) -> bool {
        self >= Edit::Rejected
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Image {
    V1,
    V2,
    /// It is healthy only with [`Edit::NeedsV2`].
    StrictV2,
    /// It is never healthy.
    Broken,
    /// Its Pods stay Pending.
    Missing,
}

impl Image {
    /// Returns whether a program that has just loaded the edit is healthy.
    pub fn accepts(self, edit: Edit) -> bool {
        match self {
            _ if matches!(edit, Edit::Rejected | Edit::Typo | Edit::Unhealthy) => false,
            Image::V1 => edit != Edit::NeedsV2,
            Image::V2 => true,
            Image::StrictV2 => edit == Edit::NeedsV2,
            Image::Broken | Image::Missing => false,
        }
    }
}

/// A Pod template.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Template {
    pub image: Image,
    /// The index of the ConfigMap in [`NAMES`].
    pub name: usize,
    /// The number of times that `kubectl rollout restart` has run.
    pub restarts: u8,
}

impl Template {
    pub fn id(self) -> TemplateId {
        TemplateId::of(format!("{self:?}"))
    }

    pub fn hash(self) -> TemplateHash {
        TemplateHash::of(&format!("{self:?}"))
    }
}

/// How the service applies an edit to a running program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Reload {
    Confirming,
    Signal,
    Restart,
    /// The service only writes the files. This requires the label.
    None,
}
