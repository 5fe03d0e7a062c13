//! Reads small regular files with a size limit. Opens files in nonblocking mode, because opening a FIFO without a
//! writer would block forever.

use std::fs::OpenOptions;
use std::io::{self, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use rustix::fs::OFlags;

/// Reads a UTF-8 file of at most `bound` bytes.
pub(super) fn read(path: &Path, bound: u64) -> io::Result<String> {
    let flags = i32::try_from(OFlags::NONBLOCK.bits()).unwrap_or_default();
    let file = OpenOptions::new()
        .read(true)
        .custom_flags(flags)
        .open(path)?;
    if !file.metadata()?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    let mut text = String::new();
    let read = file.take(bound + 1).read_to_string(&mut text)?;
    if u64::try_from(read).is_ok_and(|read| read > bound) {
        return Err(io::Error::other(format!("file exceeds {bound} bytes")));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_large_or_special_files_without_blocking() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("token");
        std::fs::write(&file, "abcd").unwrap();
        assert_eq!(read(&file, 4).unwrap(), "abcd");
        let error = |path: &Path, bound| read(path, bound).unwrap_err().to_string();
        assert_eq!(error(&file, 3), "file exceeds 3 bytes");
        let pipe = directory.path().join("pipe");
        rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, rustix::fs::Mode::RWXU).unwrap();
        assert_eq!(error(&pipe, 4), "not a regular file");
        assert_eq!(error(directory.path(), 4), "not a regular file");
        assert!(read(Path::new("/proc/self/mountinfo"), 1 << 24).is_ok());
    }
}
