//! Hides a directory from the current thread and from everything that it starts, with Landlock.

use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use landlock::{
    AccessFs, CompatLevel, Compatible as _, PathBeneath, Ruleset, RulesetAttr as _,
    RulesetCreatedAttr as _, RulesetError,
};
use rustix::fs::{FileType, Mode, OFlags, fstat};
use rustix::process::{DumpableBehavior, set_dumpable_behavior};

/// The reason why a directory is still readable.
#[derive(Debug, thiserror::Error)]
pub enum ConfineError {
    /// The kernel or the seccomp profile does not provide Landlock in the required version.
    #[error("Landlock is not available, which needs Linux 5.19 or later ({0})")]
    Landlock(#[from] RulesetError),
    /// Another system call failed.
    #[error("cannot prepare the Landlock rules: {0}")]
    Io(#[from] io::Error),
}

/// Denies reading the files in `hidden`, which must be directly under `/`. The rule applies to this thread and to the
/// threads and processes that it starts later. Existing threads keep their access.
///
/// All children share one Landlock domain, so they can still inspect each other. A file or directory that is created
/// directly under `/` afterward is unreadable too.
pub fn hide_directory(hidden: &Path) -> Result<(), ConfineError> {
    // Unless a ruleset grants `Refer`, Landlock denies every rename between directories.
    let access = AccessFs::ReadFile | AccessFs::Refer;
    let mut rules = Ruleset::default()
        .set_compatibility(CompatLevel::HardRequirement)
        .handle_access(access)?
        .create()?;
    for entry in fs::read_dir("/")? {
        let path = entry?.path();
        if path == hidden {
            continue;
        }
        rules = match open(&path)? {
            (file, FileType::Directory) => rules.add_rule(PathBeneath::new(file, access))?,
            // The rules apply to the target of a link.
            (_, FileType::Symlink) => rules,
            (file, _) => rules.add_rule(PathBeneath::new(file, AccessFs::ReadFile))?,
        };
    }
    // The children share the domain of this thread, so Landlock does not keep them out of this process's memory.
    set_dumpable_behavior(DumpableBehavior::NotDumpable).map_err(io::Error::from)?;
    rules.restrict_self()?;
    Ok(())
}

fn open(path: &Path) -> io::Result<(OwnedFd, FileType)> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = rustix::fs::open(path, flags, Mode::empty())?;
    let kind = FileType::from_raw_mode(fstat(&file)?.st_mode);
    Ok((file, kind))
}
