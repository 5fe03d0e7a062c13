//! Implements `kubesup copy`: fills a volume with the files of the image's directory that the volume will replace.
//!
//! A user other than root can create a link only in a volume. The image may have no `cp`, so kubesup copies the files.

use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown, symlink};
use std::path::{Path, PathBuf};

use super::failure::print_error;
use crate::StartError;

const HELP: &str = "\
A volume hides the files that the image has at its mount path. To keep them, run this command in an
init container with the program's image, and mount the volume at TARGET/DIR there. kubesup init
adds such a container if the program does not start as root.

The copy keeps symbolic links, permissions and modification times. It keeps the owners if the user
may set them. The command skips a DIR that does not exist, and files that the user cannot read.

With --once-into, the copy is the initial content of a persistent volume. The command creates a
subdirectory with the mode and the owner of DIR, which you mount with subPath. If the subdirectory
exists, the command changes nothing.

Examples:
  # Copy /etc/nginx to /copy/etc/nginx
  kubesup copy --to /copy /etc/nginx";

/// The permission bits that a copy keeps. Its owner may differ, so it must not keep the set-ID bits.
const KEPT_MODE: u32 = 0o1777;

/// The owner's permissions for each copied directory, in which kubesup may need to create a link.
const OWNER_ACCESS: u32 = 0o700;

/// The arguments of `kubesup copy`.
#[derive(Debug, clap::Args)]
#[command(about = None, long_about = None, after_help = HELP)]
pub struct Arguments {
    /// Directory under which each copy has the full path of its DIR
    #[arg(long, value_name = "TARGET")]
    to: PathBuf,
    /// Subdirectory of each copy that gets the files, unless it already exists
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    once_into: Option<String>,
    /// Absolute path of a directory to copy
    #[arg(value_name = "DIR", required = true, value_parser = parse_directory)]
    directories: Vec<PathBuf>,
}

fn parse_directory(text: &str) -> Result<PathBuf, &'static str> {
    if !text.starts_with('/') || text.split('/').any(|name| name == "..") {
        return Err("expected an absolute path without .., such as /etc/nginx");
    }
    Ok(text.into())
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || text.starts_with('.') || text.contains('/') {
        return Err("expected the name of a directory, such as content");
    }
    Ok(text.to_owned())
}

/// An entry could not be copied.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot copy {} to {}: {cause}; mount a writable volume with enough space there",
    from.display(),
    to.display()
)]
struct CopyError {
    from: PathBuf,
    to: PathBuf,
    cause: io::Error,
}

/// Copies each directory. It replaces existing files, because an init container runs again after a node reboot.
///
/// # Errors
///
/// Fails if a copy would be inside its own source, or cannot be written.
pub fn copy(arguments: &Arguments) -> Result<(), StartError> {
    for from in &arguments.directories {
        let to = arguments.to.join(from.strip_prefix("/").unwrap_or(from));
        if std::path::absolute(&to).is_ok_and(|to| to.starts_with(from)) {
            return Err(StartError::Usage(vec![format!(
                "cannot copy {} into itself; choose a TARGET outside that directory",
                from.display()
            )]));
        }
        // The volume's own directory belongs to the kubelet, so it keeps its mode and its owner.
        fs::create_dir_all(&to)
            .map_err(failure(from, &to))
            .and_then(|()| match &arguments.once_into {
                Some(name) => copy_once(from, &to, name),
                None => copy_entries(from, &to),
            })
            .map_err(|error| StartError::Unavailable(error.to_string()))?;
    }
    Ok(())
}

fn failure(from: &Path, to: &Path) -> impl Fn(io::Error) -> CopyError {
    move |cause| CopyError {
        from: from.to_owned(),
        to: to.to_owned(),
        cause,
    }
}

/// Copies the directory `from` to `volume/name`, unless that exists. An interrupted copy starts again.
fn copy_once(from: &Path, volume: &Path, name: &str) -> Result<(), CopyError> {
    let to = volume.join(name);
    let failed = failure(from, &to);
    if fs::exists(&to).map_err(&failed)? {
        return Ok(());
    }
    let partial = volume.join(format!(".{name}.partial"));
    if fs::symlink_metadata(&partial).is_ok() {
        fs::remove_dir_all(&partial).map_err(&failed)?;
    }
    fs::create_dir(&partial).map_err(&failed)?;
    // The image's path can be a link to the directory, or may not exist.
    if let Some(directory) = readable(from, fs::canonicalize(from)).map_err(&failed)? {
        copy_entry(&directory, &partial)?;
    }
    fs::rename(&partial, &to).map_err(&failed)
}

/// Copies the content of the directory `from` into the existing directory `to`.
fn copy_entries(from: &Path, to: &Path) -> Result<(), CopyError> {
    let Some(entries) = readable(from, fs::read_dir(from)).map_err(failure(from, to))? else {
        return Ok(());
    };
    for entry in entries {
        let name = entry.map_err(failure(from, to))?.file_name();
        copy_entry(&from.join(&name), &to.join(&name))?;
    }
    Ok(())
}

fn copy_entry(from: &Path, to: &Path) -> Result<(), CopyError> {
    let failed = failure(from, to);
    let Some(source) = readable(from, fs::symlink_metadata(from)).map_err(&failed)? else {
        return Ok(());
    };
    // Remove an earlier copy or link, so that nothing is written through a link.
    if fs::symlink_metadata(to).is_ok_and(|found| !found.is_dir()) {
        fs::remove_file(to).map_err(&failed)?;
    }
    if source.is_dir() {
        fs::create_dir_all(to).map_err(&failed)?;
        copy_entries(from, to)?;
        let mode = Permissions::from_mode((source.mode() & KEPT_MODE) | OWNER_ACCESS);
        fs::set_permissions(to, mode).map_err(&failed)?;
    } else if source.is_symlink() {
        symlink(fs::read_link(from).map_err(&failed)?, to).map_err(&failed)?;
    } else if source.is_file() {
        copy_file(from, to, &source).map_err(&failed)?;
    } else {
        print_error(&format!(
            "warning: skipping {}: it is a socket, a pipe or a device",
            from.display()
        ));
    }
    // Only root can give a file to another user. Any other user owns the copy, and so can still read it.
    let _ = lchown(to, Some(source.uid()), Some(source.gid()));
    Ok(())
}

fn copy_file(from: &Path, to: &Path, source: &Metadata) -> io::Result<()> {
    let Some(mut original) = readable(from, File::open(from))? else {
        return Ok(());
    };
    let mut copy = File::create_new(to)?;
    copy.set_permissions(Permissions::from_mode(source.mode() & KEPT_MODE))?;
    io::copy(&mut original, &mut copy)?;
    // A web server derives its ETag from this time, which must be the same in all Pods.
    copy.set_modified(source.modified()?)
}

/// Returns `None` for a source that the program, which has the same user, could not have read either.
fn readable<T>(path: &Path, opened: io::Result<T>) -> io::Result<Option<T>> {
    match opened {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            print_error(&format!("warning: skipping {}: {error}", path.display()));
            Ok(None)
        }
        Err(error) => Err(error),
    }
}
