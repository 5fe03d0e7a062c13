//! Implements `kubesup install`: copies the running binary into a directory, so that an unmodified image can use
//! kubesup.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use kubesup_cli::StartError;
use tempfile::Builder;

/// The running executable, even if its file was replaced or deleted.
const SELF: &str = "/proc/self/exe";
/// The file name of the copy.
const NAME: &str = "kubesup";
/// The mode of the copy. All users can execute it, because the image usually runs as a different user.
const MODE: u32 = 0o755;

/// Copies this binary to `kubesup` in `directory`, creating the directory if needed.
///
/// The file is replaced atomically, so a restarted init container can safely repeat the installation.
pub fn install(directory: &Path) -> Result<(), StartError> {
    copy(Path::new(SELF), directory).map_err(|error| {
        StartError::Unavailable(format!(
            "cannot install kubesup: {}: {error}; specify a writable directory, such as an emptyDir mount",
            directory.display()
        ))
    })
}

fn copy(program: &Path, directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    let target = directory.join(NAME);
    let mut from = File::open(program)?;
    // Stage in the target directory, because a rename cannot cross file systems and a scratch image has no `/tmp`.
    let mut staged = match Builder::new().prefix(".kubesup-").tempfile_in(directory) {
        // An init container runs again after a node reboot. By then, `kubesup run` may have restricted the directory.
        Err(_) if is_identical(program, &target) => return Ok(()),
        staged => staged?,
    };
    io::copy(&mut from, staged.as_file_mut())?;
    // Set the mode explicitly, so that the umask does not apply.
    staged
        .as_file()
        .set_permissions(Permissions::from_mode(MODE))?;
    staged.persist(&target)?;
    Ok(())
}

fn is_identical(program: &Path, copy: &Path) -> bool {
    matches!((fs::read(program), fs::read(copy)), (Ok(program), Ok(copy)) if program == copy)
}
