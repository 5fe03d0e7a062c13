//! Determines whether a directory is in memory, so that kubesup may write the content of a Secret to it.

use std::path::Path;

use kubesup_state::pod::mounts::Mounts;
use rustix::fs::{FsWord, statfs};

/// The `statfs` type of a tmpfs (`linux/magic.h`).
const TMPFS: FsWord = 0x0102_1994;

/// Returns whether an existing directory is in memory. This function can block.
///
/// A sandbox such as gVisor can report another file system type, so the Pod's volumes also count.
pub(crate) fn is_in_memory(directory: &Path, mounts: &Mounts) -> bool {
    directory.canonicalize().is_ok_and(|resolved| {
        mounts.is_in_memory(&resolved) || statfs(&resolved).is_ok_and(|it| it.f_type == TMPFS)
    })
}
